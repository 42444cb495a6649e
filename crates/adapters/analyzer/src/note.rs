//! Keeps a text for the next sensor, such as a report that the running Zeek makes only once.

use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use crate::timed_message::TimedMessage;

pub struct Note {
    path: PathBuf,
    opened: Instant,
    stored: Option<String>,
}

impl Note {
    pub fn open(path: PathBuf) -> Self {
        Self {
            stored: fs::read_to_string(&path).ok(),
            opened: Instant::now(),
            path,
        }
    }

    /// The report, as if it had been read when the sensor started.
    pub fn report(&self) -> Option<TimedMessage> {
        Some(TimedMessage::new(self.opened, self.stored.clone()?))
    }

    /// Writes the report to the file, or deletes the file for `None`. After a failure the next call tries again.
    pub fn save(&mut self, report: Option<&str>) {
        if self.stored.as_deref() == report {
            return;
        }
        let written = match report {
            Some(text) => fs::write(&self.path, text),
            None => fs::remove_file(&self.path),
        };
        if written.is_ok() {
            self.stored = report.map(str::to_owned);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_sensor_has_the_report_until_it_is_withdrawn() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Note::open(directory.path().join("note"));
        open().save(Some("cannot open intel.dat"));
        assert_eq!(open().report().unwrap().message, "cannot open intel.dat");
        open().save(None);
        assert_eq!(open().report(), None);
    }
}
