//! The file through which `trawl-standalone`, which has no network, informs `trawl-notify`, which cannot read captures.

use std::fs;
use std::io;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_coverage::{Kind, Problem};

use crate::{AlertDigest, Message};

const MAX_CAPTURES: usize = 500;
const STALE: SignedDuration = SignedDuration::from_secs(30);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SensorReport {
    /// When the problems were found.
    pub time: Timestamp,
    pub problems: Vec<Problem>,
    /// The last captures, in the order of their ends.
    pub captures: Vec<Message>,
    #[serde(default)]
    pub alerts: AlertDigest,
}

impl SensorReport {
    pub fn add_capture(&mut self, message: Message) {
        let place = self
            .captures
            .partition_point(|earlier| earlier.time <= message.time);
        self.captures.insert(place, message);
        if self.captures.len() > MAX_CAPTURES {
            self.captures.remove(0);
        }
    }

    /// A report that is unreadable or stale has the problem [`Kind::NoReport`].
    pub fn read(path: &Path, now: Timestamp) -> Self {
        let read = fs::read(path).and_then(|bytes| Ok(serde_json::from_slice::<Self>(&bytes)?));
        let problem = match &read {
            Ok(report) => (now.duration_since(report.time).abs() > STALE)
                .then(|| Problem::new(Kind::NoReport, "trawl-standalone has stopped reporting")),
            Err(error) => Some(Problem::new(
                Kind::NoReport,
                format!("cannot read {}: {error}", path.display()),
            )),
        };
        let mut report = read.unwrap_or_default();
        if let Some(problem) = problem {
            report.problems = vec![problem.since(Some(report.time).filter(|time| !time.is_zero()))];
        }
        report
    }

    /// Replaces the file, which its group may read.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        replace_file(path, &serde_json::to_vec(self)?)
    }
}

/// Readers see the old or the new content, also after a crash.
pub(crate) fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    trawl_util::replace_file(path, bytes, 0o640, trawl_util::Flush::File)
}
