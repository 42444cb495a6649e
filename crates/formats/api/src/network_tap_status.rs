//! What was observed of a NetworkTap.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::FlowArchive;
use crate::common::LocalRef;

/// State of the tap. Pending: the workload is not ready or no node has reported yet. Active: every node reports and
/// every analyzer is healthy. Degraded: a node or an analyzer is unhealthy or does not report, or a link is down or
/// silent. Error: the tap cannot work as specified. Written by the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum TapPhase {
    /// The workload is not ready, or no target reported yet.
    Pending,
    /// Every target reports and every analyzer is healthy.
    Active,
    /// A target or an analyzer is unhealthy or does not report.
    Degraded,
    /// The tap cannot work as specified.
    Error,
}

trawl_text::wire_names!(TapPhase: Pending Active Degraded Error);

/// Observed state of the tap. The operator writes the summary; each sensor writes its own entry of targets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkTapStatus {
    /// Generation of the spec that the operator evaluated last. If it is lower than metadata.generation, the status
    /// describes an older spec. Written by the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// State of the tap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<TapPhase>,
    /// Number of nodes that the selector matches. Written by the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matched_targets: Option<i32>,
    /// Number of nodes whose report is fresh and healthy. Written by the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_targets: Option<i32>,
    /// Time of the newest packet on any node. Absent: no packet was received. Written by the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_packet_time: Option<Time>,
    /// One report for each node, written by the sensor on that node. On a tap with more than 16 nodes, the event worker
    /// writes them for the sensors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<TargetStatus>,
    /// Conditions: Accepted, TargetsResolved, WorkloadReady, AnalyzersHealthy, PacketsObserved. A condition that is
    /// missing or of an older generation is stale.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// One node's report, owned by the sensor there.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TargetStatus {
    /// Node that reports; the key of the list.
    pub node_name: String,
    /// Name of the observed interface on the node; the first one, if the tap has several.
    pub interface: String,
    /// One entry for each interface, if the tap has several. The other fields describe all interfaces together. Absent:
    /// the tap has one interface.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interfaces: Vec<TargetInterface>,
    /// Pod of the sensor that reports. Absent: the sensor does not know its pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_ref: Option<LocalRef>,
    /// Identity of the reporting process; changes when the sensor restarts.
    pub reporter_instance: String,
    /// Time of this report. A report older than 90 seconds is stale.
    pub heartbeat_time: Time,
    /// Time of the newest packet on this interface. Absent: no packet was received.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_packet_time: Option<Time>,
    /// Packets that arrived on the interface since the tap was attached to it.
    pub packets_observed: i64,
    /// Packets that the kernel or the NIC lost before Trawl received them. 0: none. Absent: not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel_drops: Option<i64>,
    /// Packets of bulk that nothing wants, which the kernel has cut since trawl-captured attached the interface. They count
    /// as observed, and not as lost. Absent: there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets_cut_in_kernel: Option<i64>,
    /// Bytes of the packets observed. Absent: not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_observed: Option<i64>,
    /// What neverRecord leaves out. Absent: the tap has no such filter, or that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclusion: Option<TargetExclusion>,
    /// Whether packets seem to arrive more than once, for example from a misconfigured mirror. Unknown: not enough
    /// traffic to decide. NotDetected: no duplicates found. Suspected: duplicates found.
    pub duplication: Duplication,
    /// Earliest time at which a capture could begin without a gap, at heartbeatTime. Absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_from: Option<Time>,
    /// How far back the history in memory and on disk reaches at heartbeatTime. Absent: it is not full yet,
    /// or that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_reach_milliseconds: Option<i64>,
    /// How far back the starts of flows and slow flows reach at heartbeatTime. Absent: the node keeps no flow history, or
    /// that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow_history: Option<FlowHistory>,
    /// The packet history on the node's disk. Absent: the node keeps none, or that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_history: Option<DiskHistory>,
    /// The archive of alert flows on the node. Absent: no policy archives flows of this tap, and the node has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<FlowArchive>,
    /// The delivery of observations to the search engine. Absent: the installation has no search engine, or the sensor
    /// has not reached the worker yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search: Option<SearchDelivery>,
    /// Number of analyzer records that were malformed and not passed on.
    pub rejected_records: i64,
    /// Health of each analyzer on this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub analyzers: Vec<AnalyzerStatus>,
    /// The problems of this node at heartbeatTime, the gravest first; at most 16.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problems: Option<Vec<TargetProblem>>,
}

/// The packets that neverRecord has left out on a node, since the filter was set or the interface was reopened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TargetExclusion {
    /// Packets that the filter has tested.
    pub tested_packets: i64,
    /// The part of testedPackets that was not recorded.
    pub excluded_packets: i64,
    /// The part of excludedPackets that was left out because Trawl could not decode it.
    pub undecoded_packets: i64,
    /// Why the node applies a wider filter than neverRecord; at most 256 characters. Absent: it applies that filter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A problem of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TargetProblem {
    /// Kind of problem, such as LinkDown, Silent or NoRules. Later versions may add kinds.
    pub kind: String,
    /// The analyzer that has the problem, Suricata or Zeek. Absent: it is no problem of an analyzer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analyzer: Option<AnalyzerName>,
    /// What was found, at most 256 characters. Absent: the field analyzers, exclusion, diskHistory, flowHistory, archive or search
    /// of this report says it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// When the problem began, or when the sensor first found it.
    pub since: Time,
    /// Whether acceptedProblems of the tap has its kind. Absent: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accepted: bool,
}

/// One of several interfaces of a tap on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TargetInterface {
    /// Name of the interface; the key of the list.
    pub name: String,
    /// Packets that arrived on the interface since trawl-captured attached it.
    pub packets_observed: i64,
    /// Why its packets are missing: its link is down, or it receives nothing while the other interfaces do. At most 256
    /// characters. Absent: nothing is wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// The starts of flows and the slow flows of one tap on a node, in memory and on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FlowHistory {
    /// Earliest time from which the flow history has the start of every flow. A flood of new flows moves it forward.
    pub from: Time,
    /// Earliest time from which the flow history has the starts of the flows that are still open.
    pub open_flows_from: Time,
    /// The part on disk. Absent: the armed policies of the tap or the settings of the node turn it off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<FlowHistoryDisk>,
}

/// The part of a flow history that is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FlowHistoryDisk {
    /// Disk space that it uses, in bytes.
    pub bytes: i64,
    /// Maximum disk space that it may use, in bytes.
    pub limit_bytes: i64,
    /// How many seconds back it will reach at the present rate, within its age limit. Absent: not known yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_reach_seconds: Option<i64>,
    /// Why it is not recording, has a recent gap, or reaches less far than Suricata's timeout; at most 256 characters.
    /// Absent: there is no problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Which flows have given way to the limit on writes in the last 20 minutes; at most 256 characters. Absent: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gave_way: Option<String>,
}

/// The packet history of one tap on the disk of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiskHistory {
    /// Disk space that the history uses, in bytes.
    pub bytes: i64,
    /// Maximum disk space that the history may use, in bytes.
    pub limit_bytes: i64,
    /// How many seconds back it will reach at the present rate, within its age limit. Absent: not known yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_reach_seconds: Option<i64>,
    /// Packets that were received but not stored since trawl-captured started, because the disk or the CPU was too slow
    /// or a write failed.
    pub lost_packets: i64,
    /// Number of bytes that the history keeps from the start of each flow. Absent: it has no such limit, or the limit
    /// is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_off_bytes: Option<i64>,
    /// Packets of TLS, QUIC and SSH flows that the history has left out since trawl-captured started. They do not count
    /// as lost. Absent: the history does not cut encrypted bulk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets_cut_encrypted: Option<i64>,
    /// Why the history is not recording or cannot reach its configured size, at most 256 characters. Absent: there is
    /// no problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// Delivery of the observations of one sensor to the search engine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SearchDelivery {
    /// Observations confirmed as stored by the search engine since the sensor started.
    pub stored_observations: i64,
    /// Observations lost since the sensor started. No search will find them.
    pub lost_observations: i64,
    /// Observations that wait in the spool of the sensor. No search finds them yet.
    pub waiting_observations: i64,
    /// When the oldest waiting observation was added to the spool. Absent: the search engine has accepted every batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_since: Option<Time>,
    /// When observations were last lost. Absent: none were lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_loss_time: Option<Time>,
    /// Why observations were last lost, at most 256 characters. Absent: none were lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_loss_reason: Option<String>,
    /// The time of the oldest observation in the search engine, of any sensor. Absent: it has none, or not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_time: Option<Time>,
    /// How far back the search engine will reach at its present rate. Absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_reach_seconds: Option<i64>,
    /// Why delivery fails now, at most 256 characters. Absent: it works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// Whether packets seem to arrive more than once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Duplication {
    /// Not enough traffic to decide.
    Unknown,
    /// Fewer than 5 % of the sampled frames were duplicates.
    NotDetected,
    /// At least 5 % were duplicates.
    Suspected,
}

trawl_text::wire_names!(Duplication: Unknown NotDetected Suspected);

/// Name of an analyzer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum AnalyzerName {
    /// Suricata.
    Suricata,
    /// Zeek.
    Zeek,
}

trawl_text::wire_names!(AnalyzerName: Suricata Zeek);

/// Health of one analyzer on one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AnalyzerStatus {
    /// Name of the analyzer; the key of the list.
    pub name: AnalyzerName,
    /// Whether the analyzer runs and produces records.
    pub healthy: bool,
    /// Version that the analyzer reports. Absent: none reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Time of its newest record. Absent: no record yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_record_time: Option<Time>,
    /// When the rules or scripts in use were fetched from upstream. Absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upstream_fetched_at: Option<Time>,
    /// Digest of the site-specific content in use, as sha256:<64 hex digits>. Absent: none is in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub custom_content_digest: Option<String>,
    /// Why the analyzer is unhealthy, or a warning about a healthy analyzer; at most 256 bytes and without secrets.
    /// Absent: nothing is wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// State of the analyzer. Starting: it has not reported statistics yet. Running: it analyzes packets. ContentStale:
    /// it runs, but its rules or scripts are outdated or incomplete. Degraded: it runs, and packets or records are lost
    /// or wrong. Failed: it analyzes nothing. Absent: not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<AnalyzerState>,
    /// Packets that the analyzer has received since the sensor started, according to its own statistics. Absent: not
    /// measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets: Option<i64>,
    /// Packets lost since the sensor started in the socket of a veth feed, because the analyzer was too slow. Absent: not
    /// measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel_drops: Option<i64>,
    /// Packets lost between trawl-captured and the analyzer since the sensor started. With a shared-memory feed, they
    /// are lost because the analyzer was too slow. Absent: not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feed_drops: Option<i64>,
    /// Packets that arrived on the tap while the analyzer was starting or down, since the sensor started. The estimate
    /// is accurate to a few seconds of traffic for each start. Absent: not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets_missed: Option<i64>,
    /// Number of rules that Suricata reports as loaded. Absent: not reported; Zeek has no rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules_loaded: Option<i64>,
    /// Identifies the mutes that the sensor applies; trawlctl compares it with the spec. Absent: it applies none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutes_digest: Option<String>,
    /// Up to 16 signature IDs in mutes, thresholds or disabledRules that no rule of the content has. Absent: none is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown_rules: Vec<i64>,
    /// What became of the last hunt with new rules, in one sentence of at most 512 bytes. Absent: there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_rule_hunt: Option<String>,
    /// How the analyzer gets its packets. SharedMemory: through ring buffers, without privileges. Veth: through an
    /// interface, as root with NET_RAW. Absent: not decided yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feed: Option<FeedKind>,
    /// Why the analyzer uses a veth feed instead of shared memory; at most 256 bytes. Absent: it does not use a veth
    /// feed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feed_reason: Option<String>,
    /// Threads of Suricata or processes of Zeek that analyze packets. Absent: not decided yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub threads: Option<i64>,
    /// Age of the oldest packet that waits for the analyzer in shared memory. Absent: not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feed_lag_milliseconds: Option<i64>,
    /// Packets that the analyzer's filter has excluded since the sensor started. They do not count as lost. Absent: the
    /// analyzer has no filter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets_filtered: Option<i64>,
    /// Packets that the analyzer's cutOff has excluded since the sensor started. They do not count as lost. Absent: the
    /// analyzer has no cutOff.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets_cut_off: Option<i64>,
    /// Packets that the analyzer's cutEncrypted has excluded since the sensor started. They do not count as lost. Absent:
    /// cutEncrypted is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets_cut_encrypted: Option<i64>,
    /// TCP segments that the feed has left out since the sensor started, because their receiver discards them for a wrong
    /// checksum. They do not count as lost. Absent: there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets_wrong_checksum: Option<i64>,
    /// Sessions, segments, flows and fragments that Suricata has not inspected since the sensor started, because a memory
    /// cap was reached. Absent: not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memcap_drops: Option<i64>,
    /// Gaps in TCP streams since the sensor started, according to the analyzer's statistics. Absent: not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reassembly_gaps: Option<i64>,
}

impl AnalyzerStatus {
    /// Begins the reason of a Suricata whose home networks are wrong.
    pub const NO_HOME_TRAFFIC: &str =
        "almost no traffic is to or from its home networks, so most rules cannot fire";

    /// An analyzer of which nothing is known.
    #[must_use]
    pub fn unknown(name: AnalyzerName) -> Self {
        Self {
            name,
            healthy: false,
            version: None,
            last_record_time: None,
            upstream_fetched_at: None,
            custom_content_digest: None,
            reason: None,
            state: None,
            packets: None,
            kernel_drops: None,
            feed_drops: None,
            packets_missed: None,
            rules_loaded: None,
            mutes_digest: None,
            unknown_rules: Vec::new(),
            new_rule_hunt: None,
            feed: None,
            feed_reason: None,
            threads: None,
            feed_lag_milliseconds: None,
            packets_filtered: None,
            packets_cut_off: None,
            packets_cut_encrypted: None,
            packets_wrong_checksum: None,
            memcap_drops: None,
            reassembly_gaps: None,
        }
    }
}

/// How an analyzer gets its packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum FeedKind {
    /// Rings in shared memory, which a preloaded library reads.
    SharedMemory,
    /// An interface in the network namespace of the pod.
    Veth,
}

trawl_text::wire_names!(FeedKind: SharedMemory Veth);

/// State of an analyzer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AnalyzerState {
    /// It has not reported statistics yet.
    Starting,
    /// It analyzes its feed.
    Running,
    /// It runs, but its rules or scripts are outdated or incomplete.
    ContentStale,
    /// It runs, and packets or records are lost or wrong.
    Degraded,
    /// It analyzes nothing.
    Failed,
}

trawl_text::wire_names!(AnalyzerState: Starting Running ContentStale Degraded Failed);
