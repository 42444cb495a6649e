//! Notices that the files that are followed are no longer those that Suricata writes.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use trawl_tail::{FileSet, Member};

use super::pattern::{LogPattern, generations, latest_files};

const MAX_AGE: Duration = Duration::from_hours(24);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogFault {
    NotFound,
    Stale,
    Gone(PathBuf),
    /// By this newer file, which is not followed.
    Superseded(PathBuf),
}

impl fmt::Display for LogFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound => {
                f.write_str("the log of --eve does not exist; name the file of Suricata's eve-log")
            }
            Self::Stale => f.write_str(
                "the log of --eve was not written for more than a day; if it is the right one, add stats to its types",
            ),
            Self::Gone(log) => write!(
                f,
                "the log {} is gone; check that Suricata runs, and send it SIGHUP after a rotation",
                log.display()
            ),
            Self::Superseded(newer) => write!(
                f,
                "the log of --eve is superseded by the newer {}, which is not followed; give --eve the \
                 filename of Suricata's eve-log with its date fields, such as eve-%Y%m%d.json",
                newer.display()
            ),
        }
    }
}

impl LogFault {
    pub fn find(pattern: &LogPattern, files: &FileSet) -> Option<Self> {
        let latest = latest_files(files);
        if latest.is_empty() {
            let other = pattern
                .plain_path()
                .and_then(|log| newer_generation(&log, SystemTime::UNIX_EPOCH, files));
            return Some(other.map_or(Self::NotFound, Self::Superseded));
        }
        let is_stale = latest
            .iter()
            .all(|log| log.modified().elapsed().is_ok_and(|age| age > MAX_AGE));
        let fault = latest.into_iter().find_map(|latest| Self::of_log(latest, files));
        fault.or(is_stale.then_some(Self::Stale))
    }

    /// `latest` is the latest file of one log.
    fn of_log(latest: &Member, files: &FileSet) -> Option<Self> {
        if let Some(newer) = newer_generation(&latest.path, latest.modified(), files) {
            return Some(Self::Superseded(newer));
        }
        let is_gone = latest.is_deleted || !files.members().any(|member| member.is_listed);
        is_gone.then(|| Self::Gone(latest.path.clone()))
    }
}

/// The latest generation of a log that is not followed, if it was written after this time.
fn newer_generation(log: &Path, after: SystemTime, files: &FileSet) -> Option<PathBuf> {
    let dated = generations(log)
        .into_iter()
        .filter_map(|path| Some((path.metadata().ok()?.modified().ok()?, path)));
    let newer = dated.filter(|(modified, path)| *modified > after && !files.contains(path));
    newer.max().map(|(_, path)| path)
}
