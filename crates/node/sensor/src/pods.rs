//! Keeps a copy of the worker's table of pods, and names the pods in the records of a node tap.

use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use parking_lot::RwLock;
use reqwest::StatusCode;
use trawl_config::pods::SensorSource;
use trawl_coverage::{Kind, Problem};
use trawl_events::Observation;
use trawl_events::details::Details;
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
            let time = packet_time(&observation.details, observation.event_time);
            flow.pods = Some(Box::new(
                time.map(|time| own.table.pods_of(flow, time)).unwrap_or_default(),
            ));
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
        // During a rollout, one replica may have pod names and another not.
        let has_lasted = |(since, _): &(Timestamp, String)| now.duration_since(*since) >= REPORT_AFTER / 2;
        let is_settled = state
            .as_ref()
            .is_none_or(|own| own.problem.as_ref().is_some_and(has_lasted));
        let is_disabled = |refused: &Refused| is_settled && refused.status == StatusCode::NOT_FOUND;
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

/// A time at which the flow had a packet. Suricata stamps some records at the timeout of their flow, when another pod
/// may have the address.
fn packet_time(details: &Details, event_time: Timestamp) -> Option<Timestamp> {
    match details {
        Details::Signature(alert) if alert.late == Some(true) => alert.flow_start,
        Details::Log(log) if matches!(log.name.as_str(), "flow" | "netflow") => {
            log.fields.get(log.name.as_str())?["start"].as_str()?.parse().ok()
        }
        _ => Some(event_time),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::observations::alert;
    use trawl_pods::Assignment;

    use super::*;

    #[test]
    fn records_of_a_timeout_use_the_start_of_their_flow() {
        let (start, now) = (Timestamp::UNIX_EPOCH, Timestamp::now());
        let time = |details| packet_time(&serde_json::from_value(details).unwrap(), now);
        let mut late = alert(1, now)["details"].take();
        late["signature"]["late"] = true.into();
        for known in [Some(start), None] {
            late["signature"]["flow_start"] = json!(known);
            assert_eq!(time(late.clone()), known);
        }
        let fields = json!({"flow": {"start": "1970-01-01T00:00:00.000000+0000"}});
        assert_eq!(
            time(json!({"log": {"name": "flow", "fields": fields}})),
            Some(start)
        );
    }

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

        let disabled = || {
            anyhow::Error::msg(Refused {
                status: StatusCode::NOT_FOUND,
                text: String::new(),
            })
        };
        names.apply(Err(disabled()), at(19));
        assert!(flow(19).source_pod().is_some());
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

        names.apply(Err(disabled()), at(50));
        assert!(flow(50).pods.is_none() && names.problem(at(90)).is_none());
    }
}
