//! Remembers since when each tap had which `neverRecord` filter, so that a file from its past names the filters of that time.
//!
//! Each directory that keeps packets has a copy, because the others may be absent or be replaced.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread::Thread;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use trawl_control::{ExcludedPeriod, TapIdentity};
use trawl_dataplane::clock;
use trawl_util::{Flush, replace_file};

const FILE: &str = "never-record.json";
/// Beyond this, the oldest changes that are no longer in force are forgotten.
const MAX_CHANGES: usize = 1024;
/// A new filter also judges the frames that still wait in the ring, so both filters are named around a change.
const OVERLAP_NS: u64 = 1_000_000_000;
/// A directory is created with its first packets, and then needs the file.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
const LOAD_TIMEOUT: Duration = Duration::from_secs(2);

/// The filter of a change that belongs to no tap. It says that the changes before it are lost.
const UNKNOWN: &str = "unknown";

/// Its fields are a stored format.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Change {
    namespace: String,
    tap: String,
    from_ns: u64,
    /// Empty when the filter was removed.
    filter: String,
}

impl Change {
    fn owner(&self) -> (&str, &str) {
        (&self.namespace, &self.tap)
    }
}

/// Sorted by tap and time.
#[derive(Debug, Default)]
struct Changes(Vec<Change>);

impl Changes {
    fn of(&self, tap: &TapIdentity) -> impl Iterator<Item = &Change> {
        self.0
            .iter()
            .filter(|change| change.owner() == (&tap.namespace, &tap.name))
    }

    /// Returns whether that is a change. After the clock was set back, the later changes are not in force.
    fn set(&mut self, tap: &TapIdentity, filter: &str, now_ns: u64) -> bool {
        let in_force = self.of(tap).take_while(|change| change.from_ns <= now_ns).last();
        let is_change = in_force.is_none_or(|change| change.filter != filter);
        if is_change {
            self.merge([Change {
                namespace: tap.namespace.clone(),
                tap: tap.name.clone(),
                from_ns: now_ns,
                filter: filter.into(),
            }]);
        }
        is_change
    }

    fn merge(&mut self, more: impl IntoIterator<Item = Change>) {
        self.0.extend(more);
        self.0.sort();
        self.0
            .dedup_by(|later, earlier| (later.owner(), &later.filter) == (earlier.owner(), &earlier.filter));
        while self.0.len() > MAX_CHANGES {
            let is_in_force = |at: usize| {
                let next = self.0.get(at + 1).map(Change::owner);
                next != Some(self.0[at].owner()) && !self.0[at].filter.is_empty()
            };
            let oldest = (0..self.0.len()).min_by_key(|at| (is_in_force(*at), self.0[*at].from_ns));
            self.0.remove(oldest.unwrap_or(0));
        }
    }

    /// Without the taps that never had a filter.
    fn to_store(&self) -> Vec<Change> {
        let taps = self.0.chunk_by(|one, other| one.owner() == other.owner());
        taps.flat_map(|own| own.iter().skip_while(|change| change.filter.is_empty()))
            .cloned()
            .collect()
    }

    fn within(&self, tap: &TapIdentity, window: &Range<u64>) -> Vec<ExcludedPeriod> {
        let ends = self.of(tap).skip(1).map(|next| next.from_ns).chain([u64::MAX]);
        let periods = self.of(tap).zip(ends).map(|(change, until_ns)| ExcludedPeriod {
            filter: change.filter.clone(),
            from_ns: change.from_ns.saturating_sub(OVERLAP_NS).max(window.start),
            until_ns: until_ns.saturating_add(OVERLAP_NS).min(window.end),
        });
        let lost = self.0.iter().filter(|change| change.tap.is_empty());
        let lost = lost.map(|change| ExcludedPeriod {
            filter: UNKNOWN.into(),
            from_ns: window.start,
            until_ns: change.from_ns.min(window.end),
        });
        let mut periods = Vec::from_iter(
            lost.chain(periods)
                .filter(|period| !period.filter.is_empty() && period.from_ns < period.until_ns),
        );
        periods.drain(..periods.len().saturating_sub(ExcludedPeriod::MAX_COUNT));
        periods
    }
}

pub(crate) struct ExclusionLog {
    changes: Arc<Mutex<Changes>>,
    /// One for each directory, so that a disk that hangs holds up nothing else.
    writers: Vec<Thread>,
}

impl ExclusionLog {
    /// Reads the copies in these directories, and keeps them up to date from then on. Blocks.
    pub fn open(directories: impl IntoIterator<Item = PathBuf>) -> io::Result<Self> {
        let (changes, mut writers) = (Arc::<Mutex<Changes>>::default(), Vec::new());
        for directory in directories {
            let (changes, (loaded, has_loaded)) = (Arc::clone(&changes), mpsc::channel());
            let writer =
                std::thread::Builder::new().spawn(move || keep_in_sync(&changes, &directory, loaded))?;
            let _ = has_loaded.recv_timeout(LOAD_TIMEOUT);
            writers.push(writer.thread().clone());
        }
        Ok(Self { changes, writers })
    }

    /// Notes the filter that a tap has from now on, which is empty for none. Repeat it once a second, because the clock can
    /// be set back.
    pub fn set(&self, tap: &TapIdentity, filter: &str, now_ns: u64) {
        if self.changes.lock().set(tap, filter, now_ns) {
            self.writers.iter().for_each(Thread::unpark);
        }
    }

    pub fn within(&self, tap: &TapIdentity, window: &Range<u64>) -> Vec<ExcludedPeriod> {
        self.changes.lock().within(tap, window)
    }
}

fn keep_in_sync(changes: &Mutex<Changes>, directory: &Path, loaded: mpsc::Sender<()>) {
    let (mut loaded, mut has_failed, path) = (Some(loaded), false, directory.join(FILE));
    note_damage(changes, &path, clock::realtime_ns());
    loop {
        let result = sync(changes, &path);
        drop(loaded.take());
        if let Some(error) = result.as_ref().err().filter(|_| !has_failed) {
            tracing::warn!(directory = %directory.display(), %error, "cannot update {FILE}, so later manifests may not name earlier neverRecord filters");
        }
        has_failed = result.is_err();
        std::thread::park_timeout(SYNC_INTERVAL);
    }
}

/// Only a file that is unreadable at the start has changes that the memory lacks.
fn note_damage(changes: &Mutex<Changes>, path: &Path, now_ns: u64) {
    let is_readable =
        || std::fs::read(path).is_ok_and(|bytes| serde_json::from_slice::<Vec<Change>>(&bytes).is_ok());
    if path.exists() && !is_readable() {
        changes.lock().merge([Change {
            namespace: String::new(),
            tap: String::new(),
            from_ns: now_ns,
            filter: UNKNOWN.into(),
        }]);
    }
}

/// Also fails if it has replaced a damaged file.
fn sync(changes: &Mutex<Changes>, path: &Path) -> io::Result<()> {
    use io::ErrorKind::{NotADirectory, NotFound};
    let is_absent = |error: &io::Error| matches!(error.kind(), NotFound | NotADirectory);
    let parsed = match std::fs::read(path) {
        Err(error) if is_absent(&error) => Ok(Vec::new()),
        bytes => serde_json::from_slice::<Vec<Change>>(&bytes?),
    };
    let stored = parsed.as_deref().unwrap_or_default();
    let mut changes = changes.lock();
    changes.merge(stored.iter().cloned());
    let wanted = changes.to_store();
    drop(changes);
    if wanted != stored {
        replace_file(
            path,
            &serde_json::to_vec(&wanted)?,
            0o600,
            Flush::FileAndDirectory,
        )
        .or_else(|error| if is_absent(&error) { Ok(()) } else { Err(error) })?;
    }
    Ok(parsed.map(drop)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn tap(name: &str) -> TapIdentity {
        TapIdentity {
            namespace: "local".into(),
            name: name.into(),
            uid: String::new(),
        }
    }

    fn named(changes: &Changes, name: &str) -> Vec<(String, u64, u64)> {
        let periods = changes.within(&tap(name), &(0..100 * SECOND)).into_iter();
        periods
            .map(|period| (period.filter, period.from_ns / SECOND, period.until_ns / SECOND))
            .collect()
    }

    #[test]
    fn first_version_opens_also_after_the_tap_has_attached_without_a_filter() {
        let directory = tempfile::tempdir().unwrap();
        let (path, stored) = (
            directory.path().join(FILE),
            trawl_fixtures::stored::document("never-record-v1/never-record.json"),
        );
        std::fs::write(&path, stored.to_string()).unwrap();
        let changes = Mutex::<Changes>::default();
        changes.lock().set(&tap("mirror0"), "", 50 * SECOND);
        changes.lock().set(&tap("other"), "", 50 * SECOND);
        sync(&changes, &path).unwrap();
        let expected = [("net 10.9.0.0/24".into(), 9, 21), ("port 445".into(), 29, 51)];
        assert_eq!(named(&changes.lock(), "mirror0"), expected);

        let restarted = Mutex::default();
        sync(&restarted, &path).unwrap();
        assert_eq!(named(&restarted.lock(), "mirror0"), expected);
        assert_eq!(restarted.lock().of(&tap("other")).count(), 0);
    }

    #[test]
    fn filter_in_force_outlasts_restarts_and_the_changes_of_other_taps() {
        let mut changes = Changes::default();
        for number in 0..2 * MAX_CHANGES as u64 {
            changes.set(&tap("steady"), "port 445", 10 * SECOND + number);
            changes.set(&tap("busy"), &format!("port {number}"), 20 * SECOND + number);
        }
        assert_eq!(named(&changes, "steady"), [("port 445".into(), 9, 100)]);
        assert_eq!(changes.0.len(), MAX_CHANGES);
    }

    #[test]
    fn filter_is_named_after_the_clock_was_set_back() {
        let mut changes = Changes::default();
        changes.set(&tap("mirror0"), "port 445", 5000 * SECOND);
        changes.set(&tap("mirror0"), "port 445", 10 * SECOND);
        assert_eq!(named(&changes, "mirror0"), [("port 445".into(), 9, 100)]);
    }

    #[test]
    fn filter_of_the_time_before_a_damaged_file_stays_unknown() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE);
        std::fs::write(&path, "").unwrap();
        for start in [20, 40] {
            let changes = Mutex::default();
            note_damage(&changes, &path, start * SECOND);
            assert_eq!(sync(&changes, &path).is_ok(), start == 40);
            assert_eq!(named(&changes.lock(), "mirror0"), [(UNKNOWN.into(), 0, 20)]);
        }
    }

    #[test]
    fn writes_nothing_without_a_filter_and_reports_a_damaged_file() {
        let directory = tempfile::tempdir().unwrap();
        let (path, changes) = (directory.path().join(FILE), Mutex::<Changes>::default());
        changes.lock().set(&tap("mirror0"), "", SECOND);
        sync(&changes, &path).unwrap();
        assert!(!path.exists());
        changes.lock().set(&tap("mirror0"), "port 445", 2 * SECOND);
        std::fs::write(&path, "[{").unwrap();
        assert!(sync(&changes, &path).is_err());
        sync(&changes, &path).unwrap();
    }
}
