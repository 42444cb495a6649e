//! Follows Suricata's logs through rotation and restarts, and never changes them.

mod cursor_file;
mod file_name;
mod health;
mod pattern;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::bail;
use jiff::Timestamp;
use trawl_events::event::{Event, REPLAY_BOUND};
use trawl_events::{Format, Normalized, Normalizer, Origin, Rejection};
use trawl_tail::{Cursor, FileSet, Line};

pub use cursor_file::CursorFile;
use health::{CHECK_INTERVAL, Health, Problem, Report};
pub use pattern::LogPattern;

/// How long a Suricata that this program starts may take to create its log.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two listings is this many times as long as a listing takes, so that a large archive costs little.
const LISTING_PAUSE_FACTOR: u32 = 20;
const MAX_LISTING_PAUSE: Duration = Duration::from_secs(1);

pub struct EveLog {
    pattern: LogPattern,
    files: FileSet,
    listing_due: Instant,
    listing_problem: Option<String>,
    health: Health,
    check_due: Instant,
    /// From when on it is a problem that no log was ever found.
    expected_at: Instant,
    normalizer: Normalizer,
    problem: Option<String>,
}

impl EveLog {
    /// Continues where `cursor_file` says. Without the file it begins at the end, and with a damaged one at the start.
    /// The log must exist unless `is_to_come`, or `path` is a pattern.
    pub fn open(path: &Path, is_to_come: bool, cursor_file: PathBuf, origin: Origin) -> anyhow::Result<Self> {
        let saved: Option<Vec<Cursor>> = fs::read(&cursor_file)
            .ok()
            .map(|bytes| serde_json::from_slice(&bytes).unwrap_or_default());
        let now = Instant::now();
        let mut log = Self {
            pattern: LogPattern::parse(path)?,
            files: FileSet::new(saved.clone().unwrap_or_default()),
            listing_due: now,
            listing_problem: None,
            health: Health::default(),
            check_due: now,
            expected_at: if is_to_come { now + START_TIMEOUT } else { now },
            normalizer: Normalizer::new(origin),
            problem: None,
        };
        log.list(now);
        let (is_first_start, horizon) = (saved.is_none(), horizon());
        log.files
            .skip_unread(|modified| is_first_start || modified < horizon);
        log.add_rotated();
        log.files.open_latest();
        log.check_start(is_to_come)?;
        // A full disk must not prevent the start. The first read tries again, and warns.
        let _ = cursor_file::write(&cursor_file, &log.cursors());
        Ok(log)
    }

    /// Finds the logs that were renamed while the program did not run.
    fn add_rotated(&mut self) {
        let latest = pattern::latest_files(&self.files)
            .into_iter()
            .map(|member| member.path.clone());
        let logs: Vec<_> = latest.chain(self.pattern.plain_path()).collect();
        for path in logs.iter().flat_map(|log| pattern::generations(log)) {
            self.files.add_if_renamed(path);
        }
    }

    fn check_start(&self, is_to_come: bool) -> anyhow::Result<()> {
        if self.files.members().any(|member| member.error().is_none()) {
            return Ok(());
        }
        if let Some(problem) = self.unreadable() {
            bail!("{problem}");
        }
        if is_to_come || self.pattern.plain_path().is_none() {
            return Ok(());
        }
        match Problem::find(&self.pattern, &self.files) {
            Some(Problem::Superseded(other)) => bail!(
                "does not exist, but {} does; start Suricata first, or name the filename of its eve-log with its date fields, \
                 such as eve-%Y%m%d.json",
                other.display()
            ),
            _ => bail!("does not exist; start Suricata first, or name the file of its eve-log"),
        }
    }

    pub fn pattern(&self) -> &LogPattern {
        &self.pattern
    }

    /// Passes on the new alerts. Returns whether more lines are waiting.
    pub fn read(&mut self, now: Instant, mut on_alert: impl FnMut(Event)) -> bool {
        if now >= self.listing_due {
            self.list(now);
        }
        self.files.read(SystemTime::now(), |line| {
            match parse(&mut self.normalizer, line) {
                Ok(event) => event.into_iter().for_each(&mut on_alert),
                Err(problem) if self.normalizer.counters.malformed.is_power_of_two() => {
                    tracing::warn!(
                        problem,
                        total = self.normalizer.counters.malformed,
                        "rejected a malformed record"
                    );
                }
                Err(_) => {}
            }
        })
    }

    /// The position after the alerts that were read. Save it when they are decided.
    pub fn cursors(&self) -> Vec<Cursor> {
        self.files.cursors(horizon())
    }

    /// Warns when the log is unreadable, gone or superseded.
    pub fn check(&mut self, now: Instant) {
        let problem = self.unreadable();
        if problem.is_some() && problem != self.problem {
            tracing::warn!(problem, "cannot read the log of Suricata; retrying");
        }
        self.problem = problem;
        if now >= self.check_due {
            self.check_health(now);
        }
    }

    fn list(&mut self, now: Instant) {
        let began = Instant::now();
        let listing = self.pattern.list();
        self.files.update(listing.files);
        self.listing_problem = listing.problem;
        self.listing_due = now + (began.elapsed() * LISTING_PAUSE_FACTOR).min(MAX_LISTING_PAUSE);
    }

    /// The latest log that cannot be read, or else a directory, and why.
    fn unreadable(&self) -> Option<String> {
        let failed = self
            .files
            .members()
            .filter_map(|member| Some((member, member.error()?)));
        let latest = failed.max_by_key(|(member, _)| member.modified());
        latest
            .map(|(member, error)| format!("{}: {error}", member.path.display()))
            .or_else(|| self.listing_problem.clone())
    }

    fn check_health(&mut self, now: Instant) {
        self.check_due = now + CHECK_INTERVAL;
        // A log that is newer than the last listing would look like one that is not followed.
        self.list(now);
        let is_expected = now >= self.expected_at || self.files.members().next().is_some();
        let found = Problem::find(&self.pattern, &self.files).filter(|_| is_expected);
        match self.health.update(found, now) {
            Some(Report::Problem(problem)) => tracing::warn!("{problem}"),
            Some(Report::Recovered) => tracing::info!("the log of --eve is followed again"),
            None => {}
        }
    }
}

/// A log that was last written before this time holds no alert that could still start a capture.
fn horizon() -> SystemTime {
    SystemTime::now() - REPLAY_BOUND
}

fn parse(normalizer: &mut Normalizer, line: Line<'_>) -> Result<Option<Event>, String> {
    let Line::Complete(bytes) = line else {
        normalizer.count_incomplete();
        return Err("incomplete, or longer than 1 MiB".into());
    };
    match normalizer.normalize(&mut Format::Eve, bytes, Timestamp::now()) {
        Ok(Normalized::Observation(mut observation)) => {
            // The log is the spool: an old alert has waited since it was written, and starts no capture.
            if observation.event_time < observation.observed_at - REPLAY_BOUND {
                observation.observed_at = observation.event_time;
            }
            Ok(Event::from_observation(observation))
        }
        Ok(_) | Err(Rejection::Unsupported) => Ok(None),
        Err(rejection) => Err(rejection.to_string()),
    }
}
