//! CaptureJob: one bounded capture.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use trawl_artifact::keys::uid_in;

use crate::CaptureJobStatus;
use crate::common::LocalRef;
use crate::names::CAPTURE_UID_ANNOTATION;
use crate::quantities::{ByteSize, GoDuration};

/// One bounded capture. Every field except retention is immutable; create a new CaptureJob for a different capture.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "trawl.cloud",
    version = "v1alpha1",
    kind = "CaptureJob",
    namespaced,
    category = "trawl",
    derive = "PartialEq",
    status = "CaptureJobStatus",
    shortname = "capture",
    shortname = "captures",
    selectable = ".spec.tapRef.name",
    selectable = ".spec.targetNode",
    selectable = ".status.phase",
    doc = "One bounded capture of packets, and its result.",
    printcolumn = r#"{"name":"Type","type":"string","description":"Who requested the capture: a person or a policy.","jsonPath":".spec.requestType"}"#,
    printcolumn = r#"{"name":"Tap","type":"string","description":"NetworkTap that is captured from.","jsonPath":".spec.tapRef.name"}"#,
    printcolumn = r#"{"name":"Node","type":"string","description":"Node that captures.","jsonPath":".spec.targetNode"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","description":"Phase of the capture.","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Size","type":"integer","description":"Bytes of the capture file.","jsonPath":".status.sizeBytes"}"#,
    printcolumn = r#"{"name":"Expires","type":"string","description":"When the artifact will be deleted.","jsonPath":".status.retentionDeadline"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name":"Created","type":"string","priority":1,"description":"When the capture was requested.","jsonPath":".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name":"Event","type":"string","description":"Whether the packets of the event are in the file, or why not.","jsonPath":".status.conditions[?(@.type==\"EventCaptured\")].reason"}"#,
    printcolumn = r#"{"name":"Window","type":"string","priority":1,"description":"Whether the capture covers its window, or why not.","jsonPath":".status.conditions[?(@.type==\"WindowCovered\")].reason"}"#,
    printcolumn = r#"{"name":"Packets","type":"integer","priority":1,"description":"Packets in the capture file.","jsonPath":".status.packetCount"}"#,
    printcolumn = r#"{"name":"Stop","type":"string","priority":1,"description":"Why the capture ended.","jsonPath":".status.runnerResult.stopReason"}"#,
    printcolumn = r#"{"name":"Reason","type":"string","priority":1,"description":"Why the capture failed.","jsonPath":".status.failure.reason"}"#,
    printcolumn = r#"{"name":"Requester","type":"string","priority":1,"description":"User who requested the capture.","jsonPath":".metadata.annotations.trawl\\.cloud/requester"}"#,
    printcolumn = r#"{"name":"SHA256","type":"string","priority":1,"description":"SHA-256 of the capture file.","jsonPath":".status.sha256"}"#,
    printcolumn = r#"{"name":"Mirror","type":"string","priority":1,"description":"Whether the switch lost frames during the capture.","jsonPath":".status.conditions[?(@.type==\"MirrorComplete\")].reason"}"#
)]
#[serde(rename_all = "camelCase")]
pub struct CaptureJobSpec {
    /// Who requested the capture. Manual, the default: a person. Policy: a CapturePolicy, through the event worker;
    /// only the event worker may set this value. Immutable.
    #[serde(default)]
    pub request_type: RequestType,
    /// The NetworkTap to capture from. Immutable.
    pub tap_ref: LocalRef,
    /// Name of the node that captures, one of the nodes of the tap. Required when requestType is Manual. Absent: the
    /// event worker found no node for the event, so the capture fails. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_node: Option<String>,
    /// Capture filter in pcap syntax with numeric addresses, for example host 10.0.0.50 and tcp port 443; printable
    /// ASCII, at most 1024 bytes. Absent or empty: all packets. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Whether the filter also matches packets inside tunnels, as it always does when requestType is Policy. Absent:
    /// capture.filterTunnels of the installation decides, which is true by default. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter_tunnels: Option<bool>,
    /// Maximum duration of the capture, 1s to 1h in Go form, for example 90s or 5m. Immutable.
    pub duration: GoDuration,
    /// Bytes kept of each packet: 0, the default, for whole packets, or 64 to 262144. Immutable.
    #[serde(default)]
    pub snaplen: i32,
    /// Maximum size of the file as a quantity of whole bytes, 1Mi to 1Gi. The file never exceeds it, and its last
    /// packet is whole. Immutable.
    pub max_size: ByteSize,
    /// How much earlier traffic the capture includes, 0s to 30d. The time counts back from the event, or from startTime or
    /// the request when requestType is Manual. The histories and the archive of the node limit it. Absent: 0s. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_trigger: Option<GoDuration>,
    /// A past time from which duration and preTrigger count, so that the capture is of a stored period; RFC 3339. It has no
    /// effect with fromArchive, or when requestType is Policy. Absent: the time of the request. Immutable.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "optional_with_fraction"
    )]
    pub start_time: Option<Time>,
    /// How much earlier traffic the capture includes of other flows than the event's, 0s to 24h. The event worker sets it
    /// when it extends preTrigger to the start of the event's flow. It has no effect when requestType is Manual. Absent: the
    /// same as preTrigger. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_flows_pre_trigger: Option<GoDuration>,
    /// How long the artifact is kept after the capture was completed: 1h to 30d, in Go form (12h) or whole days (7d).
    /// Absent: 30d, or the retention ceiling of the installation if that is lower. This is the only mutable field:
    /// retention administrators may change it until the retention deadline has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<GoDuration>,
    /// The policy that requested the capture. Required when requestType is Policy, forbidden otherwise. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy_ref: Option<ImmutablePolicyReference>,
    /// The event that triggered the capture. Required when requestType is Policy, forbidden otherwise. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<TriggerSnapshot>,
    /// The event that a person requests the capture for. The file names it as the requester's statement, marks its packet
    /// and gets a verdict. It does not change the window, and has no effect when requestType is Policy. Absent: none.
    /// Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_event: Option<Box<TriggerSnapshot>>,
    /// If true, the job reads the flow of forEvent from the node's archive. The capture spans that flow, so duration and
    /// preTrigger have no effect. It needs requestType Manual, and forEvent with both addresses, or with an alert and no
    /// flow. Absent: false. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_archive: Option<bool>,
    /// If true, the file also has the starts of the other flows of the hosts of forEvent, from ten minutes before it to ten
    /// minutes after it. It has no effect without fromArchive. Absent: false. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with_context: Option<bool>,
    /// Filter in tcpdump syntax for the flows that the context leaves out, also inside tunnels. The manifest states it. It
    /// has no effect without withContext, and none on the flow of forEvent. Absent: none. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclude_from_context: Option<String>,
    /// Key that identifies duplicate requests for the same evidence, as sha256:<64 lower-case hex digits>. Required
    /// when requestType is Policy, forbidden otherwise. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deduplication_key: Option<String>,
}

/// The UID of the earlier CaptureJob whose capture the one with this metadata adopts, in place of capturing.
pub fn adopted_uid(metadata: &ObjectMeta) -> Option<&str> {
    let uid = metadata.annotations.as_ref()?.get(CAPTURE_UID_ANNOTATION)?;
    (Some(uid) != metadata.uid.as_ref()).then_some(uid)
}

/// Whether a manual CaptureJob is deleted together with its file. A longer retention or a legal hold makes it evidence.
pub fn is_temporary(metadata: &ObjectMeta, retention: Option<&GoDuration>) -> bool {
    let annotation = metadata
        .annotations
        .as_ref()
        .and_then(|all| all.get(crate::names::TEMPORARY_ANNOTATION));
    annotation.is_some_and(|value| value == "true")
        && retention.is_some_and(|retention| retention.get() <= crate::limits::RETENTION.min)
        && crate::LegalHold::of(metadata).is_none()
}

impl CaptureJob {
    /// See [`is_temporary`].
    pub fn is_temporary(&self) -> bool {
        self.spec.policy_ref.is_none() && is_temporary(&self.metadata, self.spec.retention.as_ref())
    }
}

/// The UID that the capture of the CaptureJob with this metadata is stored under, if there is one.
pub fn capture_uid(metadata: &ObjectMeta) -> &str {
    adopted_uid(metadata)
        .or(metadata.uid.as_deref())
        .unwrap_or_default()
}

impl CaptureJob {
    /// The UID in the keys of the stored objects that this job may serve and delete. Those of an earlier job become its
    /// own when they were verified.
    pub fn stored_uid(&self) -> &str {
        let namespace = self.metadata.namespace.as_deref().unwrap_or_default();
        let verified = self
            .status
            .as_ref()
            .and_then(|status| uid_in(&status.artifact.as_ref()?.key, namespace));
        let adopted = adopted_uid(&self.metadata).filter(|uid| verified == Some(uid));
        adopted.or(self.metadata.uid.as_deref()).unwrap_or_default()
    }
}

/// Who requested a capture.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum RequestType {
    /// A person.
    #[default]
    Manual,
    /// A CapturePolicy, through the event worker.
    Policy,
}

trawl_text::wire_names!(RequestType: Manual Policy);

/// The policy as it was when it requested the capture.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImmutablePolicyReference {
    /// Name of the CapturePolicy.
    pub name: String,
    /// UID of the CapturePolicy.
    pub uid: String,
    /// Generation of its spec.
    pub generation: i64,
}

/// Where a trigger event came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum TriggerSource {
    /// An alert of Suricata.
    SuricataAlert,
    /// A flow that Cilium dropped.
    HubbleDrop,
}

trawl_text::wire_names!(TriggerSource: SuricataAlert HubbleDrop);

/// The event that triggered the capture, stored with the evidence.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TriggerSnapshot {
    /// Where the event came from. SuricataAlert: an alert of Suricata. HubbleDrop: a flow that Cilium dropped. Selects
    /// which one of suricata and hubble is set.
    pub source: TriggerSource,
    /// Identity of the event as sha256:<64 hex digits>; it stays the same when the event is read again.
    pub fingerprint: String,
    /// When the event happened, by the clock of its source; RFC 3339, from 1970 to 9998.
    #[serde(serialize_with = "with_fraction")]
    pub event_time: Time,
    /// When Trawl received it; RFC 3339, from 1970 to 9998.
    #[serde(serialize_with = "with_fraction")]
    pub observed_at: Time,
    /// The network flow of the event. Absent: the event has no flow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow: Option<FlowSnapshot>,
    /// The alert. Required when source is SuricataAlert, forbidden otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suricata: Option<SuricataSnapshot>,
    /// The drop. Required when source is HubbleDrop, forbidden otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hubble: Option<HubbleSnapshot>,
}

/// `Time` would write whole seconds, which do not tell a packet.
fn with_fraction<S: serde::Serializer>(time: &Time, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&time.0)
}

fn optional_with_fraction<S: serde::Serializer>(
    time: &Option<Time>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    time.as_ref().map(|time| time.0.to_string()).serialize(serializer)
}

/// One network flow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FlowSnapshot {
    /// Source address, IPv4 or IPv6. Absent: the event does not contain one.
    #[serde(rename = "sourceIP", default, skip_serializing_if = "Option::is_none")]
    pub source_ip: Option<String>,
    /// Source port, 0 to 65535. Absent: the protocol has no ports.
    #[serde(rename = "sourcePort", default, skip_serializing_if = "Option::is_none")]
    pub source_port: Option<i32>,
    /// Destination address, IPv4 or IPv6. Absent: the event does not contain one.
    #[serde(rename = "destinationIP", default, skip_serializing_if = "Option::is_none")]
    pub destination_ip: Option<String>,
    /// Destination port, 0 to 65535. Absent: the protocol has no ports.
    #[serde(rename = "destinationPort", default, skip_serializing_if = "Option::is_none")]
    pub destination_port: Option<i32>,
    /// Name of the transport protocol as the event source reports it, for example TCP. Absent: not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
    /// Community ID of the flow, as the analyzer reports it. Absent: not reported.
    #[serde(rename = "communityID", default, skip_serializing_if = "Option::is_none")]
    pub community_id: Option<String>,
}

/// One alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SuricataSnapshot {
    /// Signature id, 0 to 4294967295.
    #[serde(rename = "ruleID")]
    pub rule_id: u32,
    /// Revision of the signature, 0 to 4294967295. Absent: not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u32>,
    /// Severity, 1 (highest) to 4, which includes the priorities from 5 on.
    pub severity: i32,
    /// Classification of the signature, at most 128 characters. Absent: it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// Message of the signature, at most 512 characters. Absent: not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Text of the rule, at most 4096 characters. A longer rule is cut. Absent: not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// Hash of the headers of the packet that raised the alert, at most 16 characters. Absent: not reported.
    #[serde(rename = "packetDigest", default, skip_serializing_if = "Option::is_none")]
    pub packet_digest: Option<String>,
    /// When the flow of the alert began; RFC 3339, from 1970 to 9998. Absent: not reported.
    #[serde(rename = "flowStart", default, skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "optional_with_fraction")]
    pub flow_start: Option<Time>,
    /// Whether Suricata raised the alert at the timeout of its flow, so that eventTime is later than its packets. Absent:
    /// false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late: Option<bool>,
    /// The source or destination address that may not be in the packets, because Suricata may have copied it from an
    /// HTTP X-Forwarded-For header. Absent: both addresses are in the packets.
    #[serde(rename = "unverifiedIP", default, skip_serializing_if = "Option::is_none")]
    pub unverified_ip: Option<String>,
    /// VLAN IDs of the flow, the outermost first; at most 8, each 0 to 4095. Absent: untagged, or not reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vlans: Vec<i32>,
    /// UDP port of the tunnel that carries the flow, 0 to 65535. Absent: the alert names no such tunnel.
    #[serde(rename = "tunnelPort", default, skip_serializing_if = "Option::is_none")]
    pub tunnel_port: Option<i32>,
    /// Whether the rule or its protocol involves other flows, as a threshold or an FTP transfer does. Absent: not known.
    #[serde(rename = "needsOtherFlows", default, skip_serializing_if = "Option::is_none")]
    pub needs_other_flows: Option<bool>,
}

/// One dropped flow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HubbleSnapshot {
    /// Why Cilium dropped it, for example POLICY_DENIED.
    pub drop_reason: String,
    /// Namespace of the source. Absent: the source is outside the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_namespace: Option<String>,
    /// Namespace of the destination. Absent: the destination is outside the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination_namespace: Option<String>,
    /// Where the packet was dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drop_point: Option<DropPoint>,
}

/// Where the packet was dropped. Ingress: after it had arrived at the node. Egress: before it left the node. WithinNode:
/// between two pods of the node. Absent: not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum DropPoint {
    /// After it had arrived at the node.
    Ingress,
    /// Before it left the node.
    Egress,
    /// Between two pods of the node.
    WithinNode,
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn job_owns_the_capture_of_another_only_after_its_verification() {
        let stored_uid = |artifact: Value| {
            let job = json!({
                "metadata": {"namespace": "ns", "uid": "own", "annotations": {CAPTURE_UID_ANNOTATION: "earlier"}},
                "spec": {"tapRef": {"name": "t"}, "duration": "1s", "maxSize": "1Mi"}, "status": {"artifact": artifact},
            });
            serde_json::from_value::<CaptureJob>(job)
                .unwrap()
                .stored_uid()
                .to_owned()
        };
        let of = |uid| json!({"profile": "p", "key": format!("captures/ns/{uid}/capture.pcapng"), "verifiedAt": "2026-01-01T00:00:00Z"});
        assert_eq!(stored_uid(of("earlier")), "earlier");
        // An operator of version 0.1 ignores the annotation, and captures.
        assert_eq!([Value::Null, of("own"), of("third")].map(stored_uid), ["own"; 3]);
    }
}
