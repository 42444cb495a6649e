//! Keeps a copy of the worker's table of pods, and names the pods in the records of a node tap.

use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use parking_lot::RwLock;
use reqwest::StatusCode;
use trawl_config::pods::SensorSource;
use trawl_coverage::{Kind, Problem};
use trawl_events::Observation;
use trawl_pods::PodTable;
use trawl_pods::sync::{Cursor, PATH, Update};
use trawl_worker_client::{Refused, WorkerClient};

use crate::context::Sensor;

/// Bounds the requests while many pods change.
const POLL_PAUSE: Duration = Duration::from_millis(200);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const DISABLED_PAUSE: Duration = Duration::from_secs(30);
/// A restart of the worker takes less, and is no problem of the tap.
const REPORT_AFTER: SignedDuration = SignedDuration::from_secs(15);

/// Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct PodNames(Arc<RwLock<Option<Enabled>>>);

#[derive(Debug, Default)]
struct Enabled {
    table: PodTable,
    cursor: Cursor,
    problem: Option<(Timestamp, String)>,
}

impl PodNames {
    /// Runs until it is dropped. Returns at once for a mirror tap, whose network may use the same addresses for other hosts.
    pub async fn follow(&self, sensor: &Sensor) {
        if sensor.spec.source != SensorSource::NodeInterface {
            return;
        }
        let mut worker = WorkerClient::new(&sensor.volumes.worker());
        loop {
            let cursor = self.0.read().as_ref().map(|own| own.cursor).unwrap_or_default();
            let answer = worker
                .post(PATH, serde_json::json!(cursor).to_string().as_bytes())
                .await;
            tokio::time::sleep(self.apply(answer, Timestamp::now())).await;
        }
    }

    pub fn add_to(&self, observation: &mut Observation) {
        if let (Some(own), Some(flow)) = (&*self.0.read(), &mut observation.flow) {
            flow.pods = Some(Box::new(own.table.pods_of(flow, observation.event_time)));
        }
    }

    pub fn problem(&self, now: Timestamp) -> Option<Problem> {
        let (since, message) = self.0.read().as_ref()?.problem.clone()?;
        (now.duration_since(since) >= REPORT_AFTER)
            .then(|| Problem::new(Kind::PodNamesMissing, message).since(since))
    }

    /// Returns the pause before the next request.
    fn apply(&self, answer: anyhow::Result<Update>, now: Timestamp) -> Duration {
        let mut state = self.0.write();
        let is_disabled = |refused: &Refused| refused.status == StatusCode::NOT_FOUND;
        let (problem, pause) = match answer {
            Ok(update) => {
                let own = state.get_or_insert_default();
                own.table.apply(&update);
                own.cursor = update.cursor;
                if update.has_more {
                    return Duration::ZERO;
                }
                let is_outdated = !own.table.is_complete_at(now);
                let skew = is_outdated.then(|| {
                    "the worker's watch of pods is behind, or its clock differs from this node's".into()
                });
                (update.problem.or(skew), POLL_PAUSE)
            }
            Err(error) if error.downcast_ref().is_some_and(is_disabled) => {
                *state = None;
                return DISABLED_PAUSE;
            }
            Err(error) => (
                Some(format!("cannot ask the worker for pods: {}", error.root_cause())),
                RETRY_PAUSE,
            ),
        };
        if let Some(own) = &mut *state {
            let since = own.problem.take().map_or(now, |(since, _)| since);
            own.problem = problem.map(|message| (since, message));
        }
        pause
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::observations::alert;
    use trawl_pods::Assignment;

    use super::*;

    #[test]
    fn names_records_and_reports_when_it_cannot() {
        let at = |second: i64| Timestamp::from_second(1_800_000_000 + second).unwrap();
        let names = PodNames::default();
        let flow = |second| {
            let mut record = serde_json::from_value(alert(1, at(second))).unwrap();
            names.add_to(&mut record);
            record.flow.unwrap()
        };
        let mut table = PodTable::default();
        table.insert(Assignment {
            address: flow(0).source.ip.get(),
            pod: "shop/a".parse().unwrap(),
            from: at(0),
            until: None,
        });
        table.confirm(at(0)..=at(10));
        names.apply(Ok(table.changes(1, Cursor::default(), None)), at(10));
        assert_eq!(
            json!(flow(11).pods),
            json!({"lookup": "Complete", "source": {"namespace": "shop", "name": "a"}})
        );

        names.apply(Err(anyhow::anyhow!("connection refused")), at(20));
        assert!(names.problem(at(21)).is_none());
        assert!(
            names
                .problem(at(40))
                .unwrap()
                .message
                .contains("connection refused")
        );
        assert_eq!(json!(flow(40).pods), json!({"lookup": "Incomplete"}));

        let disabled = Refused {
            status: StatusCode::NOT_FOUND,
            text: String::new(),
        };
        names.apply(Err(anyhow::Error::msg(disabled)), at(50));
        assert!(flow(50).pods.is_none() && names.problem(at(90)).is_none());
    }
}
