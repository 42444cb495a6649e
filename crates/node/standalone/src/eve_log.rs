//! Follows Suricata's logs through rotation and restarts, and never changes them.

mod cursor_file;
mod fault;
mod file_name;
mod files;
pub mod line;
mod pattern;
mod records;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use anyhow::bail;
use jiff::Timestamp;
use trawl_analyzer::logs::LogState;
use trawl_api::Suppressions;
use trawl_coverage::{Kind, Problem};
use trawl_events::event::Event;
use trawl_events::{AlertPayload, Origin};
use trawl_policy::sources::SHOWN_FOR;
use trawl_tail::{Cursor, Line};

pub use cursor_file::CursorFile;
use fault::LogFault;
pub use files::{LogFiles, Start};
pub use pattern::LogPattern;
pub use records::Activity;
use records::Records;

/// How long a Suricata that this program starts may take to create its log.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// A rotation looks like a fault for a moment.
const ROTATION_TIME: Duration = Duration::from_secs(2);

pub struct EveLog {
    /// Whether only the Suricata of this tap writes it.
    pub is_private: bool,
    files: LogFiles,
    /// With the time until which it is shown.
    last_loss: Option<(Instant, Problem)>,
    faulty_since: Option<Instant>,
    /// From when on it is a problem that no log was ever found.
    expected_at: Instant,
    records: Records,
    /// Whether the lines from before the start are read. They do not show that Suricata runs.
    has_caught_up: bool,
}

impl EveLog {
    /// Continues where `cursor_file` says. Without the file it begins at the end, and with a damaged one at the start.
    /// The log must exist unless `may_be_missing`, or `path` is a pattern.
    pub fn open(
        path: &Path,
        may_be_missing: bool,
        cursor_file: PathBuf,
        origin: Origin,
    ) -> anyhow::Result<Self> {
        let saved: Option<Vec<Cursor>> = fs::read(&cursor_file)
            .ok()
            .map(|bytes| serde_json::from_slice(&bytes).unwrap_or_default());
        let saved_at = fs::metadata(&cursor_file).and_then(|file| file.modified());
        let now = Instant::now();
        let start = saved.map_or(Start::End, |cursors| {
            Start::Saved(cursors, saved_at.unwrap_or_else(|_| SystemTime::now()))
        });
        let log = Self {
            is_private: false,
            files: LogFiles::open(path, start, now)?,
            last_loss: None,
            faulty_since: None,
            expected_at: if may_be_missing { now + START_TIMEOUT } else { now },
            records: Records::new(origin),
            has_caught_up: false,
        };
        log.check_start(may_be_missing)?;
        // A full disk must not prevent the start. The first read tries again, and warns.
        let _ = cursor_file::write(&cursor_file, &log.cursors());
        Ok(log)
    }

    fn check_start(&self, may_be_missing: bool) -> anyhow::Result<()> {
        if self.files.set.members().any(|member| member.error().is_none()) {
            return Ok(());
        }
        if let Some(problem) = self.files.unreadable() {
            bail!("{problem}");
        }
        if may_be_missing || self.files.pattern.plain_path().is_none() {
            return Ok(());
        }
        match LogFault::find(&self.files.pattern, &self.files.set) {
            Some(LogFault::Superseded(other)) => bail!(
                "does not exist, but {} does; start Suricata first, or name the filename of its eve-log with its date fields, \
                 such as eve-%Y%m%d.json",
                other.display()
            ),
            _ => bail!("does not exist; start Suricata first, or name the file of its eve-log"),
        }
    }

    /// Takes the last problems of an earlier process. The cursor is past a loss, so this one would not find it again.
    pub fn resume(&mut self, earlier: Vec<Problem>, now: Instant) {
        let missed = earlier
            .into_iter()
            .find(|problem| problem.kind == Kind::EventsMissed);
        self.last_loss = missed.and_then(|problem| {
            let age = Duration::try_from(Timestamp::now().duration_since(problem.since?));
            Some((now + SHOWN_FOR.saturating_sub(age.unwrap_or_default()), problem))
        });
    }

    pub fn pattern(&self) -> &LogPattern {
        &self.files.pattern
    }

    /// Passes on the new alerts. Returns whether more lines are waiting.
    pub fn read(&mut self, now: Instant, mut on_alert: impl FnMut((Event, AlertPayload))) -> bool {
        let on_line = |line: Line<'_>| self.records.parse(line, now).into_iter().for_each(&mut on_alert);
        let has_more = self.files.read(now, u64::MAX, on_line);
        for message in self.files.take_losses() {
            tracing::warn!("{message}");
            self.last_loss = Some((now + SHOWN_FOR, Problem::new(Kind::EventsMissed, message)));
        }
        if !self.has_caught_up {
            self.has_caught_up = !has_more;
            self.records.forget_activity();
        }
        self.records.update_state(now);
        if !has_more {
            self.records.state.caught_up_at = Some(now);
        }
        has_more
    }

    /// Hides the alerts that these mutes cover from the next reads.
    pub fn set_mutes(&mut self, mutes: Arc<Suppressions>) {
        self.records.state.mutes = mutes;
    }

    pub fn state(&self) -> &LogState {
        &self.records.state
    }

    /// What was read since the last call.
    pub fn take_activity(&mut self) -> Activity {
        std::mem::take(&mut self.records.activity)
    }

    /// The position after the alerts that were read. Save it when they are decided.
    pub fn cursors(&self) -> Vec<Cursor> {
        self.files.cursors()
    }

    /// Finds out whether the log is unreadable, gone, superseded or malformed.
    pub fn check(&mut self, now: Instant) -> Vec<Problem> {
        // A log that is newer than the last listing would look like one that is not followed.
        self.files.list(now);
        let is_expected = now >= self.expected_at || self.files.set.members().next().is_some();
        let fault = LogFault::find(&self.files.pattern, &self.files.set).filter(|_| is_expected);
        self.faulty_since = fault.as_ref().map(|_| self.faulty_since.unwrap_or(now));
        let lasting = fault.filter(|_| {
            self.faulty_since
                .is_some_and(|since| now >= since + ROTATION_TIME)
        });
        let cause = self.files.unreadable().or(lasting.map(|fault| fault.to_string()));
        let unreadable = cause.map(|cause| Problem::new(Kind::LogUnreadable, cause));
        let loss = self.last_loss.clone().filter(|(until, _)| now < *until);
        let missed = loss.map(|(_, problem)| problem).or(self.records.problem(now));
        unreadable.into_iter().chain(missed).collect()
    }
}
