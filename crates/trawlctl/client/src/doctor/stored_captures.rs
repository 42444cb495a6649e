//! Says how far back the stored captures reach, and for how long the room of a directory store suffices.

use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::limits::RETENTION;
use trawl_api::{CaptureJob, JobPhase};
use trawl_disk::{StoredCaptures, describe_expected_reach};
use trawl_view::table::age;

#[derive(Default)]
pub struct CaptureReach {
    stored: StoredCaptures,
    /// The room that the newest job has reported, with the time of that job.
    room: Option<(Timestamp, i64)>,
}

impl CaptureReach {
    pub fn add(&mut self, job: &CaptureJob, now: Timestamp) {
        let (Some(status), Some(created)) = (&job.status, job.creation_timestamp()) else {
            return;
        };
        let Some(result) = &status.runner_result else {
            return;
        };
        self.room = self
            .room
            .max(result.store_room_bytes.map(|bytes| (created.0, bytes)));
        if status.phase == Some(JobPhase::Completed) {
            let age = Duration::try_from(now.duration_since(created.0)).unwrap_or_default();
            self.stored.add(
                age,
                status
                    .size_bytes
                    .or(result.size_bytes)
                    .unwrap_or(0)
                    .unsigned_abs(),
            );
        }
    }

    /// `None` without a stored capture.
    pub fn describe(&self, now: Timestamp) -> Option<String> {
        let oldest = now.checked_sub(self.stored.max_age?).ok()?;
        let expected = self
            .room
            .and_then(|(_, bytes)| self.stored.reach(bytes.unsigned_abs(), RETENTION.max));
        let expected = describe_expected_reach(expected.map(|reach| reach.as_secs()));
        Some(format!("the store reaches {} back{expected}", age(oldest, now)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_testbed::reports::ago;

    use super::*;

    #[test]
    fn room_of_the_newest_job_lasts_at_the_rate_of_the_last_day() {
        let mut reach = CaptureReach::default();
        assert_eq!(reach.describe(ago(0)), None);
        for (hours, phase, room) in [
            (12, "Completed", 400),
            (9 * 24, "Completed", 9000),
            (40 * 24, "Expired", 9999),
        ] {
            let job = json!({
                "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
                "metadata": {"name": "j", "creationTimestamp": ago(hours * 3600)},
                "spec": {"tapRef": {"name": "t"}, "duration": "10m", "maxSize": "1Mi"},
                "status": {"phase": phase, "runnerResult": {"outcome": "Succeeded", "exitCode": 0, "sizeBytes": 100, "storeRoomBytes": room}},
            });
            reach.add(&serde_json::from_value(job).unwrap(), ago(0));
        }
        assert_eq!(
            reach.describe(ago(0)).unwrap(),
            "the store reaches 9d back, and holds 6 days at the present rate"
        );
    }
}
