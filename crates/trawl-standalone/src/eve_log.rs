//! Follows Suricata's log through rotation and restarts, and never changes it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use jiff::Timestamp;
use trawl_events::event::{Event, REPLAY_BOUND};
use trawl_events::{Format, Normalized, Normalizer, Origin, Rejection};
use trawl_tail::{Cursor, Line, LogName, Logs, Tailer};

/// The file with this name. One that is renamed stays open until it is deleted.
struct OneFile(String);

impl Logs for OneFile {
    type Format = ();

    fn name(&self, file: &str) -> Option<LogName> {
        (file == self.0).then(|| LogName {
            log: file.into(),
            is_current: true,
            file: file.into(),
        })
    }

    fn writes_after_rename(&self) -> bool {
        true
    }

    fn format(&self, _: &LogName, _: &[u8]) {}
}

pub struct EveLog {
    tailer: Tailer<OneFile>,
    normalizer: Normalizer,
    cursor_file: PathBuf,
    saved: Option<Vec<Cursor>>,
    problem: Option<String>,
}

impl EveLog {
    /// Continues where `cursor_file` says. Without the file it begins at the end, and with a damaged one at the start.
    /// The log must exist unless `is_to_come`.
    pub fn open(path: &Path, is_to_come: bool, cursor_file: PathBuf, origin: Origin) -> anyhow::Result<Self> {
        let in_its_directory = || {
            let path = std::path::absolute(path).ok().filter(|_| is_to_come)?;
            Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
        };
        let path = (path
            .canonicalize()
            .or_else(|error| in_its_directory().ok_or(error)))
        .context("start Suricata first, or name the file of its eve-log")?;
        let (directory, name) = path
            .parent()
            .zip(path.file_name().and_then(|name| name.to_str()))
            .context("not a file")?;
        let saved: Option<Vec<Cursor>> = fs::read(&cursor_file)
            .ok()
            .map(|bytes| serde_json::from_slice(&bytes).unwrap_or_default());
        let mut tailer = Tailer::new(directory, OneFile(name.into()), saved.clone().unwrap_or_default());
        if saved.is_none() {
            tailer.skip_to_end()?;
        }
        if let Some(problem) = tailer.unreadable() {
            bail!("{problem}");
        }
        Ok(Self {
            tailer,
            normalizer: Normalizer::new(origin),
            cursor_file,
            saved,
            problem: None,
        })
    }

    /// Whether the log has been found.
    pub fn exists(&self) -> bool {
        !self.tailer.cursors().is_empty()
    }

    /// Passes on the new alerts, then saves the cursor. Returns whether more lines are waiting.
    pub fn read(&mut self, mut on_alert: impl FnMut(Event)) -> bool {
        let read = self
            .tailer
            .read(|(), line| match parse(&mut self.normalizer, line) {
                Ok(event) => event.into_iter().for_each(&mut on_alert),
                Err(problem) if self.normalizer.counters.malformed.is_power_of_two() => {
                    tracing::warn!(
                        problem,
                        total = self.normalizer.counters.malformed,
                        "rejected a malformed record"
                    );
                }
                Err(_) => {}
            });
        self.tailer.close_finished();
        let has_more = matches!(read, Ok(true));
        let error = read.and(self.save_cursors()).err().map(|error| error.to_string());
        let problem = error.or_else(|| self.tailer.unreadable().map(str::to_owned));
        if problem.is_some() && problem != self.problem {
            tracing::warn!(
                problem,
                "cannot read the log of Suricata, or save the position in it; retrying"
            );
        }
        self.problem = problem;
        has_more
    }

    fn save_cursors(&mut self) -> std::io::Result<()> {
        let cursors = self.tailer.cursors();
        if self.saved.as_ref() != Some(&cursors) {
            let partial = self.cursor_file.with_extension("partial");
            fs::write(&partial, serde_json::to_vec(&cursors)?)?;
            fs::rename(partial, &self.cursor_file)?;
            self.saved = Some(cursors);
        }
        Ok(())
    }
}

fn parse(normalizer: &mut Normalizer, line: Line<'_>) -> Result<Option<Event>, String> {
    let Line::Complete(bytes) = line else {
        normalizer.counters.malformed += 1;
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
