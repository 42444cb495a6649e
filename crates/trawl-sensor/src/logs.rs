//! Turns the logs of one analyzer into observations, and keeps their volume from filling up.

mod output;
mod statistics;
#[cfg(test)]
mod tests;
mod volume;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use jiff::Timestamp;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trawl_config::pods::Analyzer;
use trawl_events::details::ObservationType;
use trawl_events::{Counters, Format, Normalized, Normalizer, Origin, Rejection};
use trawl_tail::{Cursor, Line, Tailer};

use crate::alerts::AlertQueue;
use crate::holds::Holds;
use output::Output;
pub use statistics::StatisticsTotals;
use volume::LogVolume;

/// The alerts of drills, beside Suricata's log.
pub(crate) const DRILL_LOG: &str = "drill.json";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The progress of a [`LogReader`].
#[derive(Clone, Debug, Default)]
pub struct LogState {
    pub records: Counters,
    /// When the newest observation was read.
    pub last_record: Option<Timestamp>,
    /// When a malformed record was read last, and what was wrong with it.
    pub last_malformed: Option<(Instant, String)>,
    pub statistics: StatisticsTotals,
    /// When the newest statistics were read.
    pub statistics_at: Option<Instant>,
    /// When nothing was left to read.
    pub caught_up_at: Option<Instant>,
    pub volume_full_at: Option<Instant>,
    /// Used share of the volume, from 0 to 1.
    pub volume_usage: Option<f64>,
    /// Whether Suricata still writes to a renamed file.
    pub needs_reopen: bool,
    /// Files that are no readable logs, when the volume is half full or one of them cannot be opened.
    pub to_remove: Vec<OsString>,
    /// Why logs cannot be read or removed.
    pub problem: Option<String>,
}

/// Reads the logs of one analyzer.
pub struct LogReader<W> {
    volume: LogVolume,
    tailer: Tailer<LogVolume>,
    cursor_file: PathBuf,
    saved: Vec<Cursor>,
    records: Records<W>,
}

struct Records<W> {
    normalizer: Normalizer,
    output: Output<W>,
    holds: Option<Holds>,
    state: LogState,
}

impl<W: Write> LogReader<W> {
    /// Continues where `cursor_file` says. Writes observations to `output`, and alerts to `alerts` too.
    pub fn new(
        analyzer: Analyzer,
        directory: PathBuf,
        cursor_file: PathBuf,
        origin: Origin,
        output: W,
        alerts: Arc<AlertQueue>,
    ) -> Self {
        let saved: Vec<Cursor> =
            serde_json::from_slice(&fs::read(&cursor_file).unwrap_or_default()).unwrap_or_default();
        let volume = LogVolume { analyzer, directory };
        let state = LogState {
            statistics: StatisticsTotals::new(volume.has_logs()),
            ..LogState::default()
        };
        Self {
            tailer: Tailer::new(&volume.directory, volume.clone(), saved.clone()),
            records: Records {
                normalizer: Normalizer::new(origin),
                output: Output::new(output, alerts),
                holds: None,
                state,
            },
            volume,
            cursor_file,
            saved,
        }
    }

    /// Passes alerts to `holds` as well.
    pub(crate) fn with_holds(mut self, holds: Holds) -> Self {
        self.records.holds = Some(holds);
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
        let read = self
            .tailer
            .read(|format, line| self.records.process(format, line, now));
        // In this order, a crash repeats records and loses none.
        self.records.output.flush()?;
        self.save_cursors();
        let released = self.release_space();

        let (state, has_more) = (&mut self.records.state, matches!(read, Ok(true)));
        if matches!(read, Ok(false)) {
            state.caught_up_at = Some(began);
        }
        let error = read.and(released).err().map(|error| error.to_string());
        state.problem = error.or_else(|| self.tailer.unreadable().map(str::to_owned));
        state.records = self.records.normalizer.counters;
        Ok(has_more)
    }

    /// A failure is no reason to stop: all it can cause is repeated records after a restart.
    fn save_cursors(&mut self) {
        let cursors = self.tailer.cursors();
        if cursors != self.saved {
            let partial = self.cursor_file.with_extension("partial");
            let written = fs::write(&partial, serde_json::json!(cursors).to_string());
            if written
                .and_then(|()| fs::rename(partial, &self.cursor_file))
                .is_ok()
            {
                self.saved = cursors;
            }
        }
    }

    fn release_space(&mut self) -> io::Result<()> {
        // Only the sensor frees space, so a volume that was full since the last look still is.
        let (state, usage) = (&mut self.records.state, self.volume.usage()?);
        state.volume_usage = Some(usage);
        if usage > 0.99 {
            state.volume_full_at = Some(Instant::now());
        }
        self.tailer.release()?;
        state.needs_reopen = self.volume.rotate()?;
        state.to_remove = if usage > 0.5 || self.tailer.unreadable().is_some() {
            self.volume.other_files()?
        } else {
            Vec::new()
        };
        Ok(())
    }
}

impl<W: Write> Records<W> {
    fn process(&mut self, format: &mut Format, line: Line<'_>, now: Timestamp) {
        let Line::Complete(bytes) = line else {
            self.normalizer.counters.malformed += 1;
            return self.report_malformed(
                if line == Line::Partial {
                    "incomplete"
                } else {
                    "longer than 1 MiB"
                },
                None,
            );
        };
        match self.normalizer.normalize(format, bytes, now) {
            Ok(Normalized::Observation(observation)) => {
                if !observation.is_drill() {
                    self.state.last_record = Some(now);
                }
                self.output.write(&observation);
                if let (Some(holds), ObservationType::Signature) = (&self.holds, observation.observation_type)
                {
                    holds.add_alert(observation, now);
                }
            }
            Ok(Normalized::Statistics(statistics)) => {
                self.state.statistics.add(statistics);
                self.state.statistics_at = Some(Instant::now());
            }
            Ok(Normalized::Header) | Err(Rejection::Unsupported) => {}
            Err(rejection) => self.report_malformed(&rejection.to_string(), Some(bytes)),
        }
    }

    /// Logs the first few, then ever fewer.
    fn report_malformed(&mut self, problem: &str, line: Option<&[u8]>) {
        self.state.last_malformed = Some((Instant::now(), problem.into()));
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
