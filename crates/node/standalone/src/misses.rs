//! What the archive has missed, kept in `.state` for the next start and for `export`.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::ops::RangeInclusive;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use trawl_api::FlowArchive;
use trawl_clock::ClockFile;
use trawl_control::ArchiveStatus;
use trawl_coverage::{Problem, storage};
use trawl_recorder::archive::ArchiveDelivery;
use trawl_tap::ArchiveState;

use crate::directory::STATE;

const FILE: &str = "misses.json";
/// The file is padded to this size and overwritten in place, because flows are missed when the disk is full.
const FILE_BYTES: usize = 4096;
/// The shortest time between two writes, and the pause before a failed one is repeated.
const SAVE_INTERVAL: Duration = Duration::from_millis(200);
/// How long the archive may take to open before that is a problem.
const MAX_OPENING: Duration = Duration::from_secs(15);

/// The fields of [`ArchiveDelivery`] that outlast a process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Misses {
    last_missing: Option<Timestamp>,
    last_not_stored: Option<Timestamp>,
    not_stored: Vec<RangeInclusive<Timestamp>>,
}

impl Misses {
    /// A file that cannot be read may have named any alert up to its last change.
    pub fn load(output: &Path, now: Timestamp) -> Self {
        let file = output.join(STATE).join(FILE);
        let mut misses = match fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(misses) => misses,
            Err(error) if error.kind() == ErrorKind::NotFound => Self::default(),
            Err(error) => {
                tracing::warn!(file = %file.display(), %error, "cannot read which alerts were not stored");
                let changed = file.metadata().and_then(|file| file.modified()).ok();
                let until = changed.and_then(|time| time.try_into().ok()).unwrap_or(now);
                Self {
                    not_stored: vec![Timestamp::UNIX_EPOCH..=until],
                    ..Self::default()
                }
            }
        };
        let mut clock = ClockFile::new(&output.join(STATE)).read();
        clock.advance(now.into());
        misses.not_stored.retain(|period| {
            let age = Duration::try_from(now.duration_since(*period.end())).unwrap_or_default();
            age.saturating_sub(clock.skipped_since((*period.end()).into())) < trawl_api::limits::RETENTION.max
        });
        misses
    }

    /// A line for each period with alerts from `since` on that the archive did not store.
    pub fn warnings(&self, since: Option<Timestamp>) -> Vec<String> {
        let periods = self
            .not_stored
            .iter()
            .filter(|period| Some(*period.end()) >= since);
        Vec::from_iter(periods.map(|period| {
            format!(
                "alerts from {:.0} to {:.0} were missed and may be absent; the log of trawl-standalone marks them as NotStored",
                period.start(),
                period.end()
            )
        }))
    }
}

/// Joins the misses of this process with the earlier ones, and saves them. Cheap to clone.
#[derive(Clone)]
pub struct MissRecord {
    file: PathBuf,
    earlier: Misses,
    delivery: watch::Receiver<ArchiveDelivery>,
    saved: Arc<Mutex<Option<Misses>>>,
}

/// Setting the clock back must not hide a miss.
fn clamp_to_now(times: [&mut Option<Timestamp>; 2], now: Timestamp) {
    for time in times {
        *time = (*time).min(Some(now));
    }
}

impl MissRecord {
    pub fn open(output: &Path, delivery: watch::Receiver<ArchiveDelivery>) -> Self {
        let now = Timestamp::now();
        let mut earlier = Misses::load(output, now);
        clamp_to_now([&mut earlier.last_missing, &mut earlier.last_not_stored], now);
        Self {
            file: output.join(STATE).join(FILE),
            earlier,
            delivery,
            saved: Arc::default(),
        }
    }

    /// The delivery of this process, with the misses of earlier ones.
    pub fn delivery(&self) -> ArchiveDelivery {
        let mut delivery = self.delivery.borrow().clone();
        delivery.last_missing = delivery.last_missing.or(self.earlier.last_missing);
        delivery.last_not_stored = delivery.last_not_stored.or(self.earlier.last_not_stored);
        for period in &self.earlier.not_stored {
            delivery.add_not_stored(period.clone());
        }
        delivery
    }

    /// The problems of the archive. An opening archive is one only after [`MAX_OPENING`], because events wait for it.
    pub fn problems(
        &self,
        status: Option<&ArchiveStatus>,
        opening_for: Duration,
        now: Timestamp,
    ) -> Vec<Problem> {
        let archive = self.judge(status, now);
        match archive.events.is_none() && archive.problem.is_none() && opening_for < MAX_OPENING {
            true => Vec::new(),
            false => storage::of_archive(&archive),
        }
    }

    /// Judges the archive with these misses.
    pub fn judge(&self, status: Option<&ArchiveStatus>, now: Timestamp) -> FlowArchive {
        let mut delivery = self.delivery();
        clamp_to_now([&mut delivery.last_missing, &mut delivery.last_not_stored], now);
        let state = ArchiveState {
            delivery,
            ..ArchiveState::default()
        };
        state.judge(status, now)
    }

    /// Saves each change until it is dropped.
    pub async fn save_on_change(&self) {
        let mut delivery = self.delivery.clone();
        let mut is_failing = false;
        loop {
            is_failing = !self.save(is_failing).await;
            tokio::time::sleep(SAVE_INTERVAL).await;
            if !is_failing && delivery.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Returns whether the file is current.
    pub async fn save(&self, is_quiet: bool) -> bool {
        let record = self.clone();
        let written = tokio::task::spawn_blocking(move || record.write()).await;
        let written = written.unwrap_or_else(|error| Err(error.into()));
        if let (Err(error), false) = (&written, is_quiet) {
            tracing::warn!(%error, "cannot record missed alerts; export and the next start may not know of them");
        }
        written.is_ok()
    }

    fn write(&self) -> io::Result<()> {
        let mut saved = self.saved.lock();
        let delivery = self.delivery();
        let misses = Misses {
            last_missing: delivery.last_missing,
            last_not_stored: delivery.last_not_stored,
            not_stored: delivery.not_stored,
        };
        if saved.as_ref() != Some(&misses) {
            let text = format!("{:FILE_BYTES$}", serde_json::to_string(&misses)?);
            let mut file = File::options()
                .write(true)
                .create(true)
                .truncate(false)
                .mode(0o600)
                .open(&self.file)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            *saved = Some(misses);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// A directory in which a process with this delivery has run, and then one without a miss.
    fn after_restart(delivery: ArchiveDelivery) -> (tempfile::TempDir, MissRecord) {
        let output = tempfile::tempdir().unwrap();
        fs::create_dir(output.path().join(STATE)).unwrap();
        let [_, last] = [delivery, ArchiveDelivery::default()].map(|delivery| {
            let record = MissRecord::open(output.path(), watch::channel(delivery).1);
            record.write().unwrap();
            record
        });
        (output, last)
    }

    #[test]
    fn miss_is_a_problem_for_fifteen_minutes_despite_a_restart() {
        let now = Timestamp::now();
        for (last_missing, last_not_stored) in [(Some(now), None), (None, Some(now))] {
            let (_output, record) = after_restart(ArchiveDelivery {
                last_missing,
                last_not_stored,
                ..ArchiveDelivery::default()
            });
            let status = ArchiveStatus::default();
            let after = |minutes: u32| record.judge(Some(&status), now + minutes * MINUTE);
            assert!(after(14).problem.is_some() && after(15).problem.is_none());
            assert!(record.judge(Some(&status), now - 60 * MINUTE).problem.is_some());
        }
    }

    #[test]
    fn archive_that_opens_is_a_problem_only_after_a_while() {
        let (_output, record) = after_restart(ArchiveDelivery::default());
        let problems = |time| {
            record
                .problems(Some(&ArchiveStatus::default()), time, Timestamp::now())
                .len()
        };
        assert_eq!([Duration::from_secs(1), MINUTE].map(problems), [0, 1]);
    }

    #[test]
    fn export_learns_of_the_periods_that_were_not_stored() {
        let (now, mut delivery) = (Timestamp::now(), ArchiveDelivery::default());
        for time in (1..100u32).map(|number| now - 10 * number * MINUTE) {
            delivery.add_not_stored(time..=time);
        }
        let (output, record) = after_restart(delivery);
        assert_eq!(record.file.metadata().unwrap().len(), FILE_BYTES as u64);
        let warnings = |since| Misses::load(output.path(), now).warnings(Some(since)).len();
        assert_eq!(
            [9u32, 10, 25].map(|minutes| warnings(now - minutes * MINUTE)),
            [0, 1, 2]
        );
        let later = now + trawl_api::limits::RETENTION.max;
        assert_eq!(Misses::load(output.path(), later).warnings(None), [""; 0]);
        fs::write(&record.file, "damaged").unwrap();
        assert_eq!(warnings(now - MINUTE), 1);
    }

    #[test]
    fn clock_jump_forgets_no_period() {
        let (now, mut delivery) = (Timestamp::now(), ArchiveDelivery::default());
        delivery.add_not_stored(now..=now);
        let (output, _) = after_restart(delivery);
        ClockFile::new(&output.path().join(STATE)).advance(now.into());
        let future = now + 10 * trawl_api::limits::RETENTION.max;
        assert_eq!(Misses::load(output.path(), future).warnings(None).len(), 1);
    }
}
