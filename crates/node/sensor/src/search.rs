//! Delivers observations to the search engine through the worker, and reports what became of them.

use std::path::Path;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use reqwest::StatusCode;
use trawl_api::counter;
use trawl_api::{SearchDelivery, TargetStatus};
use trawl_control::{Client, ShareDisk};
use trawl_search::delivery::{CHECK_PATH, Check, Checked, INSERT_PATH, Inserted, Receipt, Span};
use trawl_search_engine::outbox::{Destination, Outbox, OutboxState, Undelivered};
use trawl_worker_client::{Refused, WorkerClient};

/// Longer than a batch waits while delivery works.
const TOLERANCE: SignedDuration = SignedDuration::from_secs(5);

const SHARE_INTERVAL: Duration = Duration::from_secs(20);

/// Tells the capture daemon what the engine needs of its disk, which they may share. Never returns.
pub(crate) async fn share_disk(daemon: &Client, outbox: &Outbox) {
    let mut last = None;
    loop {
        tokio::time::sleep(SHARE_INTERVAL).await;
        // An engine that is down will need its room again.
        last = outbox
            .state()
            .usage
            .map_or(last, |usage| usage.disk)
            .filter(|_| outbox.may_have_engine());
        if let Some(disk) = last {
            let request = ShareDisk {
                disk_bytes: disk.total_bytes,
                keep_free_bytes: disk.keep_free_bytes,
                growth_bytes: disk.growth_bytes,
            };
            // The status of the interface shows a daemon that does not answer.
            let _ = daemon.share_disk(request).await;
        }
    }
}

/// The way to the engine.
pub struct ThroughWorker(WorkerClient);

impl ThroughWorker {
    /// `directory` has the address, CA and token for the worker.
    pub fn new(directory: &Path) -> Self {
        Self(WorkerClient::new(directory))
    }
}

impl Destination for ThroughWorker {
    async fn insert(&mut self, gzip: Vec<u8>) -> Result<Receipt, Undelivered> {
        let inserted: Inserted = self.0.post(INSERT_PATH, &gzip).await.map_err(undelivered)?;
        Ok(inserted.receipt)
    }

    async fn check(&mut self, check: &Check) -> Result<Checked, Undelivered> {
        let body = serde_json::to_vec(check).expect("all keys are strings");
        self.0.post(CHECK_PATH, &body).await.map_err(undelivered)
    }
}

fn undelivered(error: anyhow::Error) -> Undelivered {
    match error.downcast_ref::<Refused>() {
        Some(refused) if refused.status == StatusCode::NOT_FOUND => Undelivered::NoEngine,
        Some(refused) if refused.status == StatusCode::BAD_GATEWAY => {
            Undelivered::Engine(refused.text.clone())
        }
        _ => Undelivered::Worker(error.root_cause().to_string()),
    }
}

/// The field `search` of the sensor's report.
pub(crate) fn status(state: &OutboxState) -> Option<SearchDelivery> {
    (state.has_engine == Some(true)).then(|| SearchDelivery {
        stored_observations: counter(state.stored),
        lost_observations: counter(state.lost),
        waiting_observations: counter(state.waiting),
        waiting_since: state.waiting_since.map(Time),
        last_loss_time: state.last_loss.map(|(time, _)| Time(time)),
        last_loss_reason: state.last_loss.map(|(_, loss)| loss.to_string()),
        oldest_time: state.usage.and_then(|usage| usage.stored_since.map(Time)),
        expected_reach_seconds: state
            .usage
            .and_then(|usage| usage.expected_reach_seconds.map(counter)),
        problem: state
            .problem
            .as_ref()
            .map(|problem| trawl_api::clean(problem, 256)),
    })
}

/// Continues after the report of the sensor before this one, and counts what that could not deliver if its spool went
/// with its pod. While delivery works, the few observations that wait at the time of a report are delivered a second later.
pub(crate) fn resume(outbox: &Outbox, previous: &TargetStatus, now: Timestamp) {
    let Some(search) = &previous.search else { return };
    outbox.expect_engine();
    let reported = previous.heartbeat_time.0;
    let since = search.waiting_since.as_ref().map_or(reported, |time| time.0);
    if search.problem.is_some() || reported.duration_since(since) > TOLERANCE {
        let span = Span::at(since).union(Span::at(now));
        // The gap rows of its own losses were in that spool too.
        let has_unsent_gaps = search
            .last_loss_time
            .as_ref()
            .is_some_and(|time| since.duration_since(time.0) <= TOLERANCE);
        let lost = if has_unsent_gaps {
            search.lost_observations
        } else {
            0
        };
        outbox.count_abandoned(
            search.waiting_observations.saturating_add(lost).unsigned_abs(),
            span,
        );
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use trawl_search_engine::outbox::Loss;

    use super::*;

    fn report(search: Value) -> TargetStatus {
        let mut report = json!({
            "nodeName": "n", "interface": "mirror0", "reporterInstance": "old/1", "heartbeatTime": "2026-08-29T12:00:00Z",
            "packetsObserved": 1, "duplication": "Unknown", "rejectedRecords": 0,
            "search": {"storedObservations": 5, "lostObservations": 0, "waitingObservations": 70},
        });
        for (name, value) in search.as_object().unwrap() {
            report["search"][name] = value.clone();
        }
        serde_json::from_value(report).unwrap()
    }

    #[test]
    fn backlog_of_a_deleted_pod_is_counted_as_lost() {
        let directory = tempfile::tempdir().unwrap();
        let failing = json!({"problem": "the search engine is unreachable"});
        for (spool, previous, lost) in [
            ("a", json!({"waitingSince": "2026-08-29T11:59:59Z"}), 0),
            ("b", json!({"waitingSince": "2026-08-29T11:50:00Z"}), 70),
            (
                "d",
                json!({"problem": "", "lostObservations": 5, "lastLossTime": "2026-08-29T12:00:00Z"}),
                75,
            ),
            ("c", failing.clone(), 70),
            // The spool has outlived the pod.
            ("c", failing, 0),
        ] {
            let outbox = Outbox::open(&directory.path().join(spool), 16 << 20);
            resume(&outbox, &report(previous), Timestamp::now());
            let state = outbox.state();
            assert_eq!(status(&state).unwrap().lost_observations, lost, "{spool}");
            assert_eq!(
                state.last_loss.map(|(_, loss)| loss),
                (lost > 0).then_some(Loss::SpoolDeleted)
            );
        }
    }

    #[test]
    fn delivery_is_reported_only_where_there_is_an_engine() {
        for has_engine in [None, Some(false)] {
            assert_eq!(
                status(&OutboxState {
                    has_engine,
                    ..OutboxState::default()
                }),
                None
            );
        }
    }
}
