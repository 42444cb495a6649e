//! Decides whether a capture that a restart has ended goes on in another file.

use jiff::Timestamp;
use trawl_api::{CaptureJob, JobPhase};

use crate::directory::name;
use crate::disk_budget::was_cut;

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
    let status = ended.status.as_ref()?;
    // A capture that was cut to spare the disk has not been interrupted.
    if status.phase != Some(JobPhase::Failed) || was_cut(status) || now >= until {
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
    use serde_json::json;
    use trawl_config::installation::CaptureDefaults;
    use trawl_fixtures::capture::{manifest, pcapng};
    use trawl_lifecycle::capture::recording;
    use trawl_recorder::Recording;

    use super::*;
    use crate::directory::Directory;
    use crate::disk_budget::CUT_SHORT;

    #[tokio::test]
    async fn stored_end_of_each_job_decides_whether_it_goes_on() {
        let (output, alert) = (tempfile::tempdir().unwrap(), Timestamp::UNIX_EPOCH);
        let directory = Directory::open(output.path()).unwrap();
        let spec = json!({"tapRef": {"name": "t"}, "duration": "5m", "maxSize": "1Mi",
            "trigger": {"source": "SuricataAlert", "fingerprint": "", "eventTime": alert, "observedAt": alert}});
        for (name, problem, goes_on) in [
            ("cut", CUT_SHORT, false),
            ("interrupted", "the capture was cancelled", true),
        ] {
            let mut job = CaptureJob::new(name, serde_json::from_value(spec.clone()).unwrap());
            let file = pcapng(1);
            let ended = Recording {
                manifest: manifest("ns", name, "uid", &file),
                problem: Some(problem.into()),
                verdict: None,
            };
            let spec = recording(&job, ended.manifest.tap.clone(), CaptureDefaults::default());
            let recorded = directory.record(&mut job, &spec, async move |path| {
                std::fs::write(path, file).unwrap();
                Ok(ended)
            });
            recorded.await.unwrap();
            let stored = directory.job(name).unwrap();
            assert_eq!(of(&stored, alert).is_some(), goes_on, "{name}");
        }
    }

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
