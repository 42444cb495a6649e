//! Decides whether a capture that a restart has ended goes on in another file.

use jiff::Timestamp;
use trawl_api::{CaptureJob, JobPhase};

use crate::directory::name;

const SUFFIX: &str = "-continued";
/// Maximum number of follow-up captures, so that a lasting fault cannot create files without end.
const MAX_CONTINUATIONS: usize = 4;

/// The job that records the rest of the window. It begins at the alert, and so states the gap of the restart.
pub fn of(ended: &CaptureJob, now: Timestamp) -> Option<CaptureJob> {
    let until = ended
        .spec
        .trigger
        .as_ref()?
        .event_time
        .0
        .checked_add(ended.spec.duration.get())
        .ok()?;
    if ended.status.as_ref()?.phase != Some(JobPhase::Failed) || now >= until {
        return None;
    }
    let mut job = CaptureJob {
        status: None,
        ..ended.clone()
    };
    job.metadata.name = Some(next_name(name(ended))?);
    (job.spec.pre_trigger, job.spec.other_flows_pre_trigger) = (None, None);
    Some(job)
}

fn next_name(name: &str) -> Option<String> {
    let (first, number) = match name.rsplit_once(SUFFIX) {
        Some((first, "")) => (first, 1),
        Some((first, rest)) => rest
            .strip_prefix('-')
            .and_then(|number| number.parse().ok())
            .map_or((name, 0), |number| (first, number)),
        None => (name, 0),
    };
    match number {
        0 => Some(format!("{first}{SUFFIX}")),
        1..MAX_CONTINUATIONS => Some(format!("{first}{SUFFIX}-{}", number + 1)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capture_goes_on_four_times_whatever_its_policy_is_called() {
        for first in ["scan-0a1b2c", "to-be-continued-0a1b2c"] {
            let names = std::iter::successors(next_name(first), |name| next_name(name));
            let suffixes = Vec::from_iter(names.map(|name| name.strip_prefix(first).unwrap().to_owned()));
            assert_eq!(
                suffixes,
                ["-continued", "-continued-2", "-continued-3", "-continued-4"]
            );
        }
    }
}
