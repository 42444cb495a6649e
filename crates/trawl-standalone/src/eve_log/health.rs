//! Notices that the files that are followed are no longer those that Suricata writes.

use std::fmt;
use std::mem::discriminant;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use trawl_tail::{FileSet, Member};

use super::pattern::{LogPattern, generations, latest_files};

/// A problem is reported when two checks in a row find it, because a rotation looks like one for a moment.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    NotFound,
    Gone(PathBuf),
    /// By this newer file, which is not followed.
    Superseded(PathBuf),
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound => f.write_str(
                "no alert can be read: the log of --eve does not exist; name the file of Suricata's eve-log",
            ),
            Self::Gone(log) => write!(
                f,
                "alerts may be missed: the log {} is gone; check that Suricata runs, and send it SIGHUP after a rotation",
                log.display()
            ),
            Self::Superseded(newer) => write!(
                f,
                "alerts may be missed: the log of --eve is superseded by the newer {}, which is not followed; give --eve the \
                 filename of Suricata's eve-log with its date fields, such as eve-%Y%m%d.json",
                newer.display()
            ),
        }
    }
}

impl Problem {
    pub fn find(pattern: &LogPattern, files: &FileSet) -> Option<Self> {
        let latest = latest_files(files);
        if latest.is_empty() {
            let other = pattern
                .plain_path()
                .and_then(|log| newer_generation(&log, SystemTime::UNIX_EPOCH, files));
            return Some(other.map_or(Self::NotFound, Self::Superseded));
        }
        latest.into_iter().find_map(|latest| Self::of_log(latest, files))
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

#[derive(Debug, PartialEq, Eq)]
pub enum Report {
    Problem(Problem),
    Recovered,
}

/// Decides when a problem is reported.
#[derive(Default)]
pub struct Health {
    last: Option<Problem>,
    reported: Option<(Problem, Instant)>,
}

impl Health {
    /// Takes the result of a check.
    pub fn update(&mut self, found: Option<Problem>, now: Instant) -> Option<Report> {
        let last = std::mem::replace(&mut self.last, found.clone());
        let Some(problem) = found else {
            return self.reported.take().map(|_| Report::Recovered);
        };
        let is_known = self.reported.as_ref().is_some_and(|(reported, at)| {
            discriminant(reported) == discriminant(&problem) && now < *at + REPEAT_INTERVAL
        });
        if last.is_none() || is_known {
            return None;
        }
        self.reported = Some((problem.clone(), now));
        Some(Report::Problem(problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_a_lasting_problem_once_a_minute_and_its_end() {
        let (mut health, start) = (Health::default(), Instant::now());
        let mut check = |second, is_bad: bool| {
            health.update(
                is_bad.then_some(Problem::NotFound),
                start + Duration::from_secs(second),
            )
        };
        let report = || Some(Report::Problem(Problem::NotFound));
        assert_eq!([check(0, true), check(2, false)], [None, None]);
        assert_eq!(
            [check(4, true), check(6, true), check(8, true)],
            [None, report(), None]
        );
        assert_eq!(
            [check(66, true), check(68, false)],
            [report(), Some(Report::Recovered)]
        );
    }
}
