//! CapturePolicy: what should trigger evidence.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::LocalRef;
use crate::quantities::{ByteSize, GoDuration};

/// Which events start a capture on which tap, and how much is captured.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "trawl.cloud",
    version = "v1alpha1",
    kind = "CapturePolicy",
    plural = "capturepolicies",
    namespaced,
    category = "trawl",
    selectable = ".spec.tapRef.name",
    selectable = ".status.phase",
    derive = "PartialEq",
    status = "CapturePolicyStatus",
    shortname = "cpolicy",
    shortname = "cpolicies",
    doc = "A rule that turns detections into bounded captures while it is armed.",
    printcolumn = r#"{"name":"Armed","type":"boolean","description":"Whether the policy may start captures.","jsonPath":".spec.armed"}"#,
    printcolumn = r#"{"name":"Trigger","type":"string","description":"Kind of event.","jsonPath":".spec.trigger.type"}"#,
    printcolumn = r#"{"name":"Tap","type":"string","description":"NetworkTap that is captured from.","jsonPath":".spec.tapRef.name"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","description":"State that was observed last.","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Captures","type":"integer","description":"Captures that the policy has started.","jsonPath":".status.totalCaptures"}"#,
    printcolumn = r#"{"name":"Active","type":"integer","description":"Captures that are running.","jsonPath":".status.activeCaptures"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
pub struct CapturePolicySpec {
    /// The NetworkTap whose traffic is captured. It need not exist yet; until it does the policy is Degraded.
    pub tap_ref: LocalRef,
    /// Whether the policy may start captures. Absent: false.
    #[serde(default)]
    pub armed: bool,
    /// The events that start a capture: a type, and the settings for that type.
    pub trigger: Trigger,
    /// Bounds of each capture. A capture ends at the first bound that it reaches.
    pub capture: CaptureBounds,
    /// How long each artifact is kept after its capture was completed: 1h to 30d, in Go form (12h) or whole days (7d).
    /// Absent: 30d, or the retention ceiling of the installation if that is lower. It applies to captures made from now
    /// on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<GoDuration>,
    /// How often the policy may start captures.
    pub rate_limit: RateLimit,
    /// Whether the sensor archives the flow of every matching event while the policy is armed, whatever rateLimit decides.
    /// The flows obey retention and capture.snaplen, but not capture.filterTemplate. Absent: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_flows: Option<bool>,
    /// How much of a flow is archived for one event, as a quantity of whole bytes, 64Ki to 16Mi. A larger flow keeps its
    /// start and the packets around the event. Absent: 4Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_flow_size: Option<ByteSize>,
    /// Whether matching events start CaptureJobs. With false, the policy only archives flows, and archiveFlows must not be
    /// false. Absent: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create_jobs: Option<bool>,
    /// Whether the sensor keeps the starts of all flows of the tap on disk while the policy is armed. This stores payload of
    /// hosts that raised no alert. With archiveFlows, alerts of severity 1 also keep their context. Absent: true on a
    /// MirrorInterface tap and on one machine, and false on a NodeInterface tap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow_history_on_disk: Option<bool>,
}

impl CapturePolicy {
    /// The stored conditions.
    pub fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }
}

/// Whether a policy uses a store on the sensor's disk. Among the policies of a tap, the greatest value counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoreUse {
    /// The policy does not use the store.
    #[default]
    Off,
    /// The policy uses the store by default, so a node whose settings turn the store off has no problem.
    Optional,
    /// The policy asks for the store, or does nothing without it.
    Required,
}

/// Kind of trigger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum TriggerType {
    /// An alert of Suricata on the tap.
    SuricataAlert,
    /// A flow that Cilium dropped.
    HubbleDrop,
}

trawl_text::wire_names!(TriggerType: SuricataAlert HubbleDrop);

/// The events that start a capture: a type, and the settings for that type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Trigger {
    /// Kind of event. SuricataAlert: an alert of Suricata on the tap. HubbleDrop: a flow that Cilium dropped. Selects
    /// which one of suricataAlert and hubbleDrop is set.
    #[serde(rename = "type")]
    pub type_: TriggerType,
    /// The alerts that start a capture. Required when type is SuricataAlert, forbidden otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suricata_alert: Option<SuricataAlertTrigger>,
    /// The dropped flows that start a capture. Required when type is HubbleDrop, forbidden otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hubble_drop: Option<HubbleDropTrigger>,
}

/// Alerts that start a capture. An alert must match every list that is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SuricataAlertTrigger {
    /// Severities that match, 1 (highest) to 4, each once. 4 also matches the priorities from 5 on. An alert must match
    /// this list and every other list that is set.
    pub severities: Vec<i32>,
    /// Signature ids that match, 0 to 4294967295, at most 256, each once. Absent or empty: every signature.
    #[serde(rename = "ruleIDs", default, skip_serializing_if = "Vec::is_empty")]
    pub rule_ids: Vec<u32>,
    /// Classifications that match, by their short name (trojan-activity) or their description; at most 64 of at most
    /// 128 characters, each once. Absent or empty: every classification.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub categories: Vec<String>,
}

/// Dropped flows that start a capture.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HubbleDropTrigger {
    /// Names of the drop reasons that match, for example POLICY_DENIED; 1 to 64, each once.
    pub reasons: Vec<String>,
    /// Namespaces that the flow must come from, at most 64, each once. Absent or empty: every source, including sources
    /// outside the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source_namespaces: Vec<String>,
    /// How many drops between the same two hosts, in either direction, start a capture. Absent: one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub threshold: Option<Threshold>,
}

/// A number of events within a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Threshold {
    /// Number of drops, 1 to 10000.
    pub count: i32,
    /// Time within which they must be observed, 1s to 15m.
    pub window: GoDuration,
}

/// Bounds of each capture of a policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CaptureBounds {
    /// Maximum duration of a capture, 1s to 1h in Go form, for example 90s or 5m.
    pub duration: GoDuration,
    /// Capture filter in pcap syntax with placeholders that are filled from the event; printable ASCII, at most 1024
    /// bytes. For both types of trigger: {{source.ip}}, {{source.port}}, {{destination.ip}}, {{destination.port}},
    /// {{protocol}}. For alerts also {{suricata.ruleID}} and {{suricata.severity}}. The free text of an event
    /// ({{suricata.category}}, {{hubble.dropReason}}, {{hubble.sourceNamespace}}, {{hubble.destinationNamespace}}) is
    /// refused by admission, because no packet carries it. An event that has no value for a placeholder starts no
    /// capture. Absent: all packets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter_template: Option<String>,
    /// Bytes kept of each packet: 0, the default, for whole packets, or 64 to 262144.
    #[serde(default)]
    pub snaplen: i32,
    /// Maximum size of the file as a quantity of whole bytes, 1Mi to 1Gi. The file never exceeds it, and its last
    /// packet is whole.
    pub max_size: ByteSize,
    /// How long before the event the capture begins, 0s to 24h. The packet history of the node limits it. Absent: 10s.
    /// An event is raised after the packet that caused it, so a capture always begins at least 0.5s before the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_trigger: Option<GoDuration>,
    /// Whether the capture of an alert includes the alert's own flow from its start, within the packet history of the node
    /// and at most 24h before the alert. Other flows begin at preTrigger. With false, only an alert that was raised at the
    /// timeout of its flow reaches back that far. It has no effect on dropped flows, whose start Hubble does not report.
    /// Absent: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole_flow: Option<bool>,
}

/// How often a policy may start captures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RateLimit {
    /// Maximum number of captures that the policy starts within any 60 minutes, 1 to 100. Further events count as
    /// rateLimited.
    pub max_captures_per_hour: i32,
    /// How many of these captures one Suricata rule, or one drop reason, may start, 1 to 100. Further events count as
    /// rateLimited. Absent: all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_captures_per_rule: Option<i32>,
    /// How many of these captures the events of one source address may start, 1 to 100. Further events count as
    /// rateLimited. Absent: all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_captures_per_source: Option<i32>,
    /// After a capture, events of the same rule and flow within this time before or after its event start no new capture,
    /// 1s to 1h. They count as duplicate if a capture has their packets, and otherwise as cooldown.
    pub cooldown: GoDuration,
}

/// State of the policy. Disarmed: starts no captures. Armed: watches for events. Degraded: armed, but the tap, the
/// source of events or the worker is not available. RateLimited: armed, but the hourly limit is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum PolicyPhase {
    /// Not armed.
    Disarmed,
    /// Watching for events.
    Armed,
    /// Armed, but the tap or the source of events is not available.
    Degraded,
    /// Armed, but the hourly limit is reached.
    RateLimited,
}

trawl_text::wire_names!(PolicyPhase: Disarmed Armed Degraded RateLimited);

/// What the event worker observed. When the worker stops reporting, the operator sets the phase and the conditions that
/// report this, and no other field.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CapturePolicyStatus {
    /// Generation of the spec that the event worker evaluated last. If it is lower than metadata.generation, the status
    /// describes an older spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// State of the policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<PolicyPhase>,
    /// UID of the NetworkTap that tapRef names. Absent: there is no such tap.
    #[serde(rename = "resolvedTapUID", default, skip_serializing_if = "Option::is_none")]
    pub resolved_tap_uid: Option<String>,
    /// Number of captures that the policy has started since it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_captures: Option<i64>,
    /// Number of its captures that have not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active_captures: Option<i32>,
    /// Time of the newest event that matched. Absent: none has matched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_trigger_time: Option<Time>,
    /// The newest CaptureJob of this policy. Absent: there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_capture_ref: Option<LocalRef>,
    /// Number of events by decision since the policy was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decisions: Option<Decisions>,
    /// Conditions: Accepted, TapResolved, SourceConnected, WithinRateLimit, HistorySufficient, CapturesComplete,
    /// FlowsArchived, Ready. A condition that is missing or of an older generation is stale.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// Number of events by decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Decisions {
    /// Events that led to a capture.
    #[serde(default)]
    pub matched: i64,
    /// Events that the trigger does not select.
    #[serde(default)]
    pub not_matched: i64,
    /// Events whose packets the capture of another event or policy has.
    #[serde(default)]
    pub duplicate: i64,
    /// Repeats of a rule on a flow within the cooldown, which no capture is known to have.
    #[serde(default)]
    pub cooldown: i64,
    /// Events refused by the hourly limit, or by the share of their rule or source.
    #[serde(default)]
    pub rate_limited: i64,
    /// Events that matched and could not be captured.
    #[serde(default)]
    pub failed: i64,
    /// Events that matched while createJobs was false.
    #[serde(default)]
    pub archive_only: i64,
}
