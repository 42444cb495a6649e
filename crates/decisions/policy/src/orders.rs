//! What sensors are told about policies: by the operator in the tap's ConfigMap, and by the worker in its answers.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_api::{CaptureJob, CapturePolicy, StoreUse, TapType, TriggerType};
use trawl_artifact::archive::ArchiveRequest;
pub use trawl_artifact::join::{Coverage, JoinRequest};
use trawl_config::installation::CaptureDefaults;
use trawl_events::observation::Flow;
use trawl_search::archives::ArchiveQuery;

use crate::{Policy, ResolvedTap};

/// Key of [`ArmedPolicies`] in the tap's ConfigMap. The other keys are names of nodes, which have no underscore.
pub const POLICIES_KEY: &str = "_policies";
/// Path to which a sensor posts a [`Poll`]. The answer is a list of [`NumberedOrder`].
pub const PATH: &str = "/v1/orders";
/// How long the worker waits for an order before it answers with none.
pub const POLL_TIME: Duration = Duration::from_secs(8);
/// Half of what a ConfigMap holds. Further policies get their reservations by order of the worker.
const MAX_POLICY_BYTES: usize = 512 << 10;

/// What a sensor needs to place reservations and to archive flows without the worker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ArmedPolicies {
    pub defaults: CaptureDefaults,
    /// Those for the alerts of this tap. Each states `archiveFlows` and `flowHistoryOnDisk`.
    pub policies: Vec<CapturePolicy>,
    /// Present if a policy on alerts or drops archives flows of this tap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveSettings>,
    /// Whether a policy on alerts or drops keeps the flow history on disk.
    #[serde(default, rename = "flowsOnDisk", skip_serializing_if = "std::ops::Not::not")]
    pub flows_on_disk: bool,
    /// Whether they do so only by default.
    #[serde(
        default,
        rename = "flowsOnDiskOptional",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub flows_on_disk_optional: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveSettings {
    /// A stored policy keeps its longer retention when the ceiling is lowered.
    pub retention_ceiling: Duration,
    /// Policies that archive the flows of alerts, and do not fit into the ConfigMap.
    pub omitted_policies: usize,
}

impl ArmedPolicies {
    /// Takes the armed policies of one tap, in the order of their names.
    pub fn new(
        mut armed: Vec<&CapturePolicy>,
        tap: TapType,
        defaults: CaptureDefaults,
        retention_ceiling: Duration,
    ) -> Self {
        let archives = armed.iter().any(|policy| policy.spec.archives_flows());
        let uses = armed.iter().map(|policy| policy.spec.flow_history_use(tap));
        let flow_history = uses.max().unwrap_or_default();
        armed.retain(|policy| policy.spec.trigger.type_ == TriggerType::SuricataAlert);
        // No order of the worker makes up for an archiving policy that is left out.
        armed.sort_by_key(|policy| !policy.spec.archives_flows());
        let mut bytes = 0;
        let policies = Vec::from_iter(
            armed
                .iter()
                .map(|policy| {
                    let mut bare = for_sensors(policy);
                    bare.spec.flow_history_on_disk = Some(policy.spec.flow_history_use(tap) != StoreUse::Off);
                    bare
                })
                .take_while(|policy| {
                    bytes += serde_json::json!(policy).to_string().len();
                    bytes <= MAX_POLICY_BYTES
                }),
        );
        let omitted = armed[policies.len()..].iter();
        let settings = ArchiveSettings {
            retention_ceiling,
            omitted_policies: omitted.filter(|policy| policy.spec.archives_flows()).count(),
        };
        Self {
            defaults,
            policies,
            archive: archives.then_some(settings),
            flows_on_disk: flow_history != StoreUse::Off,
            flows_on_disk_optional: flow_history == StoreUse::Optional,
        }
    }

    pub fn flow_history_use(&self) -> StoreUse {
        match (self.flows_on_disk, self.flows_on_disk_optional) {
            (false, _) => StoreUse::Off,
            (true, true) => StoreUse::Optional,
            (true, false) => StoreUse::Required,
        }
    }

    /// The valid policies. A list that 0.4.0 has written omits the stores that are off.
    pub fn valid_policies(&self, tap: &ResolvedTap) -> Vec<Policy> {
        let valid = self.policies.iter().cloned().filter_map(|mut policy| {
            policy.spec.archive_flows.get_or_insert(false);
            policy.spec.flow_history_on_disk.get_or_insert(false);
            Policy::new(&policy, Ok(tap.clone())).ok()
        });
        valid.collect()
    }
}

/// A sensor's request for orders, which also shows that it reaches the worker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Poll {
    /// Number of the last order that it got.
    pub after: u64,
    /// Alerts that it lost since it started; 0 when the last loss is long ago.
    pub lost_alerts: u64,
    pub drills: Vec<DrillReport>,
    /// The answers to [`Order::Join`], each with the number of its order.
    pub joins: Vec<(u64, Option<Coverage>)>,
    /// Number of the last [`Order::Archive`] that it got, or 0.
    pub archive_after: u64,
    /// Sent as `true`, and never read.
    #[serde(skip_deserializing, serialize_with = "serialize_true")]
    pub searches_archive: (),
}

/// During a rolling upgrade, a worker of 0.4.0 sends [`Order::SearchArchive`] only to sensors that state this.
fn serialize_true<S: serde::Serializer>((): &(), serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(true)
}

/// An order and its number, which grows.
pub type NumberedOrder = (u64, Order);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Order {
    /// Place the reservation for this job.
    // The wire protocol keeps the name that 0.4.0 uses.
    #[serde(rename = "Hold")]
    Reserve(Box<CaptureJob>),
    /// Find a flow that the policy's filter would capture; for a policy on alerts, also log an alert about it.
    Drill { id: String, policy: Box<CapturePolicy> },
    /// Ask the capture daemon, and answer in the next poll.
    Join(JoinRequest),
    /// Archive the flow of a dropped packet. These orders have their own queue and numbers.
    Archive(Box<ArchiveRequest>),
    /// Find events in the archive, and post them to [`trawl_search::archives::ANSWER_PATH`].
    SearchArchive(Box<ArchiveQuery>),
    /// Fetch the hunt with this ID from [`trawl_search::hunt::FETCH_PATH`], and run it.
    Hunt(String),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DrillReport {
    pub id: String,
    /// The flow that the sensor found, or why there is none.
    pub sample: Result<FlowSample, String>,
}

/// A flow, and the time of one of its packets. The protocol sends it as an array of the two.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "(Flow, Timestamp)", into = "(Flow, Timestamp)")]
pub struct FlowSample {
    pub flow: Flow,
    pub time: Timestamp,
}

impl From<(Flow, Timestamp)> for FlowSample {
    fn from((flow, time): (Flow, Timestamp)) -> Self {
        Self { flow, time }
    }
}

impl From<FlowSample> for (Flow, Timestamp) {
    fn from(sample: FlowSample) -> Self {
        (sample.flow, sample.time)
    }
}

/// A policy without what sensors do not need. It states `archiveFlows`, so that sensors of all versions agree.
pub fn for_sensors(policy: &CapturePolicy) -> CapturePolicy {
    let mut bare = CapturePolicy::new(
        policy.metadata.name.as_deref().unwrap_or_default(),
        policy.spec.clone(),
    );
    bare.metadata.uid.clone_from(&policy.metadata.uid);
    bare.spec.archive_flows = Some(policy.spec.archives_flows());
    bare
}

#[cfg(test)]
mod tests {
    use trawl_events::observation::Endpoint;

    use super::*;
    use crate::Address;

    #[test]
    fn order_to_reserve_keeps_its_released_name_in_json() {
        let sent = serde_json::json!({"Hold": trawl_fixtures::cases::sample("capturejob-manual")});
        let order: Order = serde_json::from_value(sent).unwrap();
        assert!(matches!(order, Order::Reserve(_)), "{order:?}");
        assert_eq!(serde_json::to_value(order).unwrap()["Hold"]["kind"], "CaptureJob");
    }

    #[test]
    fn flow_sample_is_an_array_in_json() {
        let end = Endpoint::new(Address::parse("192.0.2.1").unwrap(), None);
        let sample = FlowSample {
            flow: Flow::new(end, end, None),
            time: Timestamp::UNIX_EPOCH,
        };
        let json = serde_json::json!([sample.flow, "1970-01-01T00:00:00Z"]);
        assert_eq!(serde_json::to_value(&sample).unwrap(), json);
        assert_eq!(
            serde_json::from_str::<FlowSample>(&json.to_string()).unwrap(),
            sample
        );
    }

    /// A worker of 0.4.0 withholds joins, archive orders and searches from a sensor whose poll lacks their fields.
    #[test]
    fn every_poll_has_the_fields_that_released_workers_ask_for() {
        let released = serde_json::json!({"after": 0, "lostAlerts": 0, "drills": [], "joins": [], "archiveAfter": 0,
            "searchesArchive": true});
        assert_eq!(serde_json::json!(Poll::default()), released);
        assert_eq!(Poll::deserialize(&released).unwrap(), Poll::default());
    }
}

#[cfg(test)]
mod stored {
    use serde_json::json;
    use trawl_fixtures::stored::{assert_whole, document};

    use super::*;

    #[test]
    fn policies_on_a_sensors_disk_stay_whole_and_valid() {
        for version in ["d7bf8c57", "0.4.0", "0.5.0"] {
            let released = document(&format!("{version}/sensor/policies.json"));
            let armed = ArmedPolicies::deserialize(&released).unwrap();
            assert_whole(&json!(armed), &released);
            let valid = armed.valid_policies(&ResolvedTap::on_node("1", "sensor-1"));
            assert_eq!(valid.len(), armed.policies.len());
            for (policy, stored) in valid.iter().zip(&armed.policies) {
                assert_eq!(
                    policy.spec.archives_flows(),
                    stored.spec.archive_flows == Some(true)
                );
            }
        }
    }
}
