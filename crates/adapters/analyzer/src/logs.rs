//! Turns the logs of one analyzer into observations, and keeps their volume from filling up.

mod diagnostic;
mod directory;
mod mutes;
mod output;
#[cfg(test)]
mod tests;
mod volume;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trawl_api::Suppressions;
use trawl_config::pods::Analyzer;
use trawl_events::details::ObservationType;
use trawl_events::{Counters, Format, Normalized, Normalizer, Origin, Rejection, Retained};
use trawl_tail::Line;

pub use crate::statistics::{Sign, StatisticsTotals};
use crate::timed_message::TimedMessage;
use diagnostic::Report;
pub(crate) use diagnostic::content_file;
use directory::LogDirectory;
pub(crate) use mutes::Mutes;
pub use output::{Output, Sink};
use volume::LogVolume;

/// The alerts of drills, beside Suricata's log.
pub const DRILL_LOG: &str = "drill.json";
/// The used share of the volume from which a reader that is behind skips protocol records. They share a file with the
/// alerts, and any host can cause one with each packet. Alerts would wait behind them, and be lost with a full volume.
const OVERLOAD_USAGE: f64 = 0.25;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The progress of a [`LogReader`].
#[derive(Clone, Debug, Default)]
pub struct LogState {
    pub records: Counters,
    /// When the newest observation was read.
    pub last_record: Option<Timestamp>,
    /// The time of the newest alert on IP traffic.
    pub last_alert: Option<Timestamp>,
    /// Those that hide the alerts that are read now.
    pub mutes: Arc<Suppressions>,
    /// When a malformed record was read last, and what was wrong with it.
    pub last_malformed: Option<TimedMessage>,
    /// When Zeek has last reported an input file that it cannot read, an error in the content, and anything else.
    pub last_unreadable_input: Option<TimedMessage>,
    pub last_error: Option<TimedMessage>,
    pub last_warning: Option<TimedMessage>,
    /// When Zeek has last reported that the writer of a log has ended.
    pub last_stopped_log: Option<TimedMessage>,
    /// The name of the unreadable input file. A script may have taken it from traffic.
    pub unreadable_file: Option<String>,
    pub statistics: StatisticsTotals,
    /// When the newest statistics were read.
    pub statistics_at: Option<Instant>,
    /// When nothing was left to read.
    pub caught_up_at: Option<Instant>,
    pub volume_full_at: Option<Instant>,
    /// When a protocol record was last skipped, so that alerts did not wait.
    pub skipped_at: Option<Instant>,
    /// Used share of the volume, from 0 to 1.
    pub volume_usage: Option<f64>,
    /// Whether Suricata still writes to a renamed file.
    pub needs_reopen: bool,
    /// Files that are no readable logs, when the volume is half full or one of them cannot be opened.
    pub to_remove: Vec<OsString>,
    /// Why logs cannot be read or removed.
    pub problem: Option<String>,
}

impl LogState {
    /// The time from a last sign of life until the logs were last read to their end. Newer signs may still be unread.
    pub(crate) fn silence_since(&self, alive: Instant) -> Duration {
        self.caught_up_at.map_or(Duration::ZERO, |at| at - alive)
    }
}

/// Reads the logs of one analyzer.
pub struct LogReader<W> {
    /// One for each process. All are on the same volume.
    directories: Vec<LogDirectory>,
    records: Records<W>,
    mutes: Option<Mutes>,
}

struct Records<W> {
    normalizer: Normalizer,
    output: Output<W>,
    state: LogState,
    is_overloaded: bool,
}

impl<W: Write> LogReader<W> {
    /// Continues where `cursor_file` says. Writes observations to `output`, and passes them to `sink`.
    pub fn new(
        analyzer: Analyzer,
        directory: PathBuf,
        cursor_file: PathBuf,
        origin: Origin,
        output: W,
        sink: Box<dyn Sink>,
    ) -> Self {
        let volume = LogVolume { analyzer, directory };
        let state = LogState {
            statistics: StatisticsTotals::new(volume.has_logs()),
            ..LogState::default()
        };
        Self {
            directories: vec![LogDirectory::new(volume, PathBuf::new(), cursor_file)],
            records: Records {
                normalizer: Normalizer::new(origin),
                output: Output::new(output, sink),
                state,
                is_overloaded: false,
            },
            mutes: None,
        }
    }

    /// Also reads the logs of a further process, whose container has the directory at `mounted`.
    pub(crate) fn add_worker(&mut self, directory: PathBuf, mounted: PathBuf) {
        let (first, number) = (&self.directories[0], self.directories.len());
        let cursor_file = first.cursor_file.with_extension(format!("{number}.json"));
        let analyzer = first.volume.analyzer;
        self.directories.push(LogDirectory::new(
            LogVolume { analyzer, directory },
            mounted,
            cursor_file,
        ));
    }

    pub(crate) fn set_mutes(&mut self, mutes: Mutes) {
        self.mutes = Some(mutes);
    }

    /// Chooses the further logs that become observations.
    pub(crate) fn retaining(mut self, retained: Retained) -> Self {
        self.records.normalizer = self.records.normalizer.retaining(retained);
        self
    }

    /// Also reads Suricata's records of connections and protocols.
    pub(crate) fn adding_protocols(mut self) -> Self {
        self.records.normalizer = self.records.normalizer.adding_protocols();
        self
    }

    /// Blocks until `stop`, and until all that was written before it is read.
    pub(crate) fn run(
        mut self,
        version: impl Fn() -> Option<String>,
        state: &watch::Sender<LogState>,
        stop: &CancellationToken,
    ) -> io::Result<()> {
        loop {
            let is_last = stop.is_cancelled();
            self.records.normalizer.origin.source.version = version().map(Into::into);
            let has_more = self.read()?;
            state.send_replace(self.records.state.clone());
            match (has_more, is_last) {
                (true, _) => {}
                (false, true) => return Ok(()),
                (false, false) => thread::sleep(POLL_INTERVAL),
            }
        }
    }

    /// Processes what is new, up to a megabyte of each log. Returns whether more is waiting.
    ///
    /// # Errors
    /// The output cannot be written.
    pub fn read(&mut self) -> io::Result<bool> {
        let (began, now) = (Instant::now(), Timestamp::now());
        if let Some(mutes) = &mut self.mutes {
            self.records.state.mutes = mutes.update(now);
        }
        let mut read = Ok(false);
        for directory in &mut self.directories {
            let own = directory
                .tailer
                .read(|format, line| self.records.process(format, line, now));
            read = read.and_then(|has_more| Ok(has_more | own?));
        }
        self.records.output.sink.end_read(now);
        // In this order, a crash repeats records and loses none.
        self.records.output.flush()?;
        self.directories.iter_mut().for_each(LogDirectory::save_cursors);
        let released = self.release_space();

        let (state, has_more) = (&mut self.records.state, matches!(read, Ok(true)));
        if matches!(read, Ok(false)) {
            state.caught_up_at = Some(began);
        }
        let error = read.and(released).err().map(|error| error.to_string());
        state.problem = error.or_else(|| {
            self.directories
                .iter()
                .find_map(|own| own.tailer.unreadable())
                .map(str::to_owned)
        });
        state.records = self.records.normalizer.counters;
        self.records.is_overloaded = has_more && state.volume_usage.is_some_and(|used| used > OVERLOAD_USAGE);
        Ok(has_more)
    }

    fn release_space(&mut self) -> io::Result<()> {
        // Only the sensor frees space, so a volume that was full since the last look still is.
        let (state, usage) = (&mut self.records.state, self.directories[0].volume.usage()?);
        state.volume_usage = Some(usage);
        if usage > 0.99 {
            state.volume_full_at = Some(Instant::now());
        }
        state.to_remove.clear();
        for directory in &mut self.directories {
            directory.tailer.release()?;
            if usage > 0.5 || directory.tailer.unreadable().is_some() {
                state.to_remove.extend(directory.other_files()?);
            }
        }
        state.needs_reopen = self.directories[0].volume.rotate()?;
        Ok(())
    }
}

impl<W: Write> Records<W> {
    fn process(&mut self, format: &mut Format, line: Line<'_>, now: Timestamp) {
        let Line::Complete(bytes) = line else {
            self.normalizer.count_incomplete();
            return self.report_malformed(
                if line == Line::Partial {
                    "incomplete"
                } else {
                    "longer than 1 MiB"
                },
                None,
            );
        };
        if self.is_overloaded
            && let Some(time) = self.normalizer.time_of_protocol_record(bytes)
        {
            let last = self.state.skipped_at.replace(Instant::now());
            if last.is_none_or(|last| last.elapsed() > Duration::from_secs(60)) {
                tracing::warn!(since = %time, "skipping protocol records until the log is read, so that alerts do not wait");
            }
            return self.output.sink.skip(time);
        }
        let counters = self.normalizer.counters;
        match self.normalizer.normalize(format, bytes, now) {
            Ok(Normalized::Observation(mut observation)) => {
                let payload = self.normalizer.take_payload();
                if crate::mutes::is_muted(&self.state.mutes, &observation) {
                    self.normalizer.counters = counters;
                    return;
                }
                if observation.observation_type == ObservationType::Signature && !observation.is_drill() {
                    self.state.last_alert = Some(observation.event_time.min(now));
                }
                self.output.sink.enrich(&mut observation);
                if !observation.is_drill() {
                    self.state.last_record = Some(now);
                }
                self.output.write(&observation, payload);
            }
            Ok(Normalized::Statistics(statistics)) => {
                self.state.statistics.add(statistics);
                self.state.statistics_at = Some(Instant::now());
            }
            Ok(Normalized::CaptureLoss { gaps, acks }) => self.state.statistics.add_capture_loss(gaps, acks),
            Ok(Normalized::Diagnostic(diagnostic)) => {
                let (last, message) = match Report::of(&diagnostic) {
                    Report::UnreadableInput { message, file } => {
                        self.state.unreadable_file = Some(file);
                        (&mut self.state.last_unreadable_input, message)
                    }
                    Report::StoppedLog(message) => (&mut self.state.last_stopped_log, message),
                    Report::ScriptError(message) => (&mut self.state.last_error, message),
                    Report::Warning(message) => (&mut self.state.last_warning, message),
                };
                *last = Some(TimedMessage::new(Instant::now(), message));
            }
            Ok(Normalized::Header) | Err(Rejection::Unsupported) => {}
            Err(rejection) => self.report_malformed(&rejection.to_string(), Some(bytes)),
        }
    }

    /// Logs the first few, then ever fewer.
    fn report_malformed(&mut self, problem: &str, line: Option<&[u8]>) {
        self.state.last_malformed = Some(TimedMessage::new(Instant::now(), problem));
        let total = self.normalizer.counters.malformed;
        if total <= 16 || total.is_power_of_two() {
            let (analyzer, hash) = (
                self.normalizer.origin.source.kind,
                line.map(|line| self.normalizer.id(line)),
            );
            tracing::warn!(?analyzer, problem, hash, total, "rejected a malformed record");
        }
    }
}
