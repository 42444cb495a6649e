//! Arguments of the pods that the operator creates, one JSON text each. None of them is secret.

use serde::{Deserialize, Serialize};
pub use trawl_artifact::manifest::ObjectIdentity;
pub use trawl_artifact::trigger_flow::TriggerFlow;

use crate::analyzers::{AnalyzerSettings, ContentSettings};
use crate::store::StoreConfig;

/// `trawl-runner --spec`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RunnerSpec {
    #[serde(flatten)]
    pub recording: RecordingSpec,
    /// Time limit of the upload with all retries, in milliseconds.
    pub upload_budget_ms: u64,
    /// Public keys whose signatures the operator accepts, 32 bytes in base64 each.
    pub public_keys: Vec<String>,
    pub store: StoreConfig,
}

/// How the packet that caused an event is recognised.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TriggerPacket {
    /// Matches the packets of its flow in its direction. Empty for an archived alert without addresses.
    pub filter: String,
    /// See [`trawl_artifact::trigger_packet::digest`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// Reaches the runner in [`FLOW_DETAILS_VARIABLE`].
    #[serde(skip)]
    pub details: FlowDetails,
}

/// The runner's environment variable with the [`FlowDetails`] as JSON. A runner of 0.4.0 would refuse them in its
/// `--spec`.
pub const FLOW_DETAILS_VARIABLE: &str = "TRAWL_FLOW_DETAILS";

/// What else is known of the flow of an event. Fields of later versions are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FlowDetails {
    /// Matches the packets of the flow in the other direction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverse_filter: Option<String>,
    /// Absent when the event names no protocol that Trawl knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow: Option<TriggerFlow>,
    /// Whether the alert was raised at the timeout of its flow, and so has no packet of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_late: bool,
    /// In nanoseconds since the epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow_start_ns: Option<u64>,
    /// The time of the event that a manual capture is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_ns: Option<u64>,
    /// The pre-trigger time of other flows in milliseconds, if it is shorter than the capture's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub others_pre_trigger_ms: Option<u64>,
    /// The UDP port of the tunnel that carries the flow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tunnel_port: Option<u16>,
    /// Absent for an event that is no alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub severity: Option<u8>,
    /// The outermost first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vlans: Vec<u16>,
    /// The fingerprint of the event, if its flow is to be taken from the archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archived: Option<String>,
    /// The hosts whose other flows are added to such a file. Empty for none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub context_hosts: Vec<std::net::IpAddr>,
    /// Matches the flows of these hosts that are left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context_exclusion: Option<String>,
    /// Whether the rule or its protocol involves other flows. Absent when that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_other_flows: Option<bool>,
    /// The text of the alert's rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rule_truncated: bool,
}

/// What to capture, and what the file says about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordingSpec {
    pub job: ObjectIdentity,
    pub tap: ObjectIdentity,
    pub node: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Whether the filter also matches packets inside tunnels.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub filter_tunnels: bool,
    /// Whether frames that arrive twice are stored once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drop_duplicates: bool,
    pub duration_ms: u64,
    pub max_size_bytes: u64,
    pub snaplen: u32,
    /// Time of the event that triggered the capture, in nanoseconds since the epoch; absent for a manual capture.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger_ns: Option<u64>,
    /// Time of a manual request, in nanoseconds since the epoch. The capture includes what arrived since then, and still runs
    /// for its whole duration after its start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked_ns: Option<u64>,
    /// The past time from which the window of a manual capture counts, in nanoseconds since the epoch. It replaces `asked_ns`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_ns: Option<u64>,
    #[serde(default)]
    pub pre_trigger_ms: u64,
    /// Description of the event, for the comments of the capture file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trigger: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger_packet: Option<TriggerPacket>,
    /// Requesting user, when known, for the comments of the capture file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requester: Option<String>,
}

impl RecordingSpec {
    /// The fingerprint of the event whose archived flow is recorded, in place of a window of the tap.
    pub fn archived_event(&self) -> Option<&str> {
        self.trigger_packet.as_ref()?.details.archived.as_deref()
    }

    /// The time of the event that triggered the capture, or that it was requested for.
    pub fn event_ns(&self) -> Option<u64> {
        self.trigger_ns
            .or_else(|| self.trigger_packet.as_ref()?.details.event_ns)
    }
}

/// The sensor's environment variable with `sensor.searchSpoolMiB`. A sensor of 0.4.0 would refuse it in its `--spec`.
pub const SEARCH_SPOOL_VARIABLE: &str = "TRAWL_SEARCH_SPOOL_MIB";

/// `trawl-sensor run --spec`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SensorSpec {
    pub tap: ObjectIdentity,
    pub source: SensorSource,
    pub interface: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub additional_interfaces: Vec<String>,
    pub promiscuous: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_silence_seconds: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_problems: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub never_record: Option<String>,
    /// The analyzers that the tap enables; the sensor reports on each of them.
    pub analyzers: Vec<AnalyzerSpec>,
    pub content: ContentSettings,
    /// Most bytes of alerts that wait for the worker.
    pub spool_bytes: u64,
}

/// One enabled analyzer of a tap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AnalyzerSpec {
    pub name: Analyzer,
    pub settings: AnalyzerSettings,
    /// Threads of Suricata, or processes of Zeek, that analyze packets.
    pub threads: u32,
    /// The tap's own content, as `repository@sha256:...`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlay: Option<String>,
    /// The memory limit of its container.
    pub memory_bytes: u64,
    /// Whether its container can read a veth feed.
    pub has_net_raw: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_off_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut_encrypted: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra_logs: Option<Vec<String>>,
    /// Whether this Suricata writes the records of connections and protocols, in the place of Zeek.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub logs_protocols: bool,
    pub include_sensitive_fields: bool,
}

impl AnalyzerSpec {
    /// One thread, 1 GiB, and no further settings.
    pub fn new(name: Analyzer, settings: AnalyzerSettings) -> Self {
        Self {
            name,
            settings,
            threads: 1,
            overlay: None,
            memory_bytes: 1 << 30,
            has_net_raw: false,
            filter: None,
            cut_off_bytes: None,
            cut_encrypted: false,
            extra_logs: None,
            logs_protocols: false,
            include_sensitive_fields: false,
        }
    }

    /// Memory for the ring of each thread. It counts for the sensor's container.
    pub fn ring_mib(&self) -> u32 {
        let default = (256 / self.threads.max(1)).clamp(8, 32);
        self.settings.ring_mib.unwrap_or(default)
    }

    /// The numbers of the processes beside the first, each of which has a log directory of its own.
    pub fn further_workers(&self) -> std::ops::Range<u32> {
        match self.name {
            Analyzer::Suricata => 1..1,
            Analyzer::Zeek => 1..self.threads,
        }
    }
}

/// An analyzer. In lower case, it names its container, its volumes and its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Analyzer {
    Suricata,
    Zeek,
}

trawl_text::wire_names!(Analyzer: Suricata = "suricata", Zeek = "zeek");

/// State of a sensor for which the tap's status has no field: one JSON text per node in the ConfigMap
/// [`tap_objects_name`]. The operator derives conditions from it, and ignores fields of later versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SensorNote {
    /// The pod that wrote it. The note of a deleted pod is ignored.
    pub pod: String,
    /// zero-copy, copy, generic or af-packet, as captured reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    /// Why each better mode was refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refusals: Vec<String>,
    /// Problems of the NIC or its settings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nic: Vec<String>,
    /// Whether frames arrive in ERSPAN.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub erspan: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<SensorProblem>,
}

/// Why no frame can arrive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SensorProblem {
    pub kind: SensorProblemKind,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SensorProblemKind {
    InterfaceMissing,
    /// captured is unavailable.
    Unreachable,
    Other,
}

/// Name of all objects that the operator creates for a tap.
pub fn tap_objects_name(uid: &str) -> String {
    format!("trawl-tap-{uid}")
}

/// Name of the ConfigMap for the notes of the sensors of a NodeInterface tap. No sensor watches it.
pub fn tap_notes_name(uid: &str) -> String {
    format!("trawl-tap-{uid}-notes")
}

/// Name of all objects that the operator creates for a capture.
pub fn capture_objects_name(uid: &str) -> String {
    format!("trawl-capture-{uid}")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SensorSource {
    MirrorInterface,
    NodeInterface,
}
