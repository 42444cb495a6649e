//! NetworkTap: where to watch.

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ByteSize, GoDuration, LocalRef, Mute, NetworkTapStatus};

/// Where to observe traffic, and which analyzers process it. Observation is passive: no field can change, delay or drop
/// the traffic.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "trawl.cloud",
    version = "v1alpha1",
    kind = "NetworkTap",
    namespaced,
    category = "trawl",
    selectable = ".status.phase",
    status = "NetworkTapStatus",
    shortname = "tap",
    shortname = "taps",
    doc = "A place where Trawl observes traffic: one interface of one sensor node (a mirror port), or the same interface of a set of nodes.",
    printcolumn = r#"{"name":"Type","type":"string","description":"Kind of source.","jsonPath":".spec.type"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","description":"State that was observed last.","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Targets","type":"integer","description":"Nodes that report packets and healthy analyzers.","jsonPath":".status.readyTargets"}"#,
    printcolumn = r#"{"name":"Matched","type":"integer","description":"Nodes that the selector matches.","jsonPath":".status.matchedTargets"}"#,
    printcolumn = r#"{"name":"Last Packet","type":"date","description":"Time since the newest packet on any target.","jsonPath":".status.lastPacketTime"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
pub struct NetworkTapSpec {
    /// Mode of the tap. Passive, the only mode and the default: the tap observes and never changes, delays or drops a
    /// packet.
    #[serde(default)]
    pub mode: TapMode,
    /// Kind of source. MirrorInterface: a dedicated interface of one node that receives a copy of traffic.
    /// NodeInterface: an interface that nodes themselves communicate through. Selects which one of mirrorInterface and
    /// nodeInterface is set. Immutable.
    #[serde(rename = "type")]
    pub type_: TapType,
    /// The interface that receives a copy of traffic and carries no other traffic. Required when type is
    /// MirrorInterface, forbidden otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror_interface: Option<InterfaceSource>,
    /// The interface that the nodes communicate through, observed without affecting its traffic. Required when type is
    /// NodeInterface, forbidden otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_interface: Option<InterfaceSource>,
    /// The analyzers that process the traffic. At least one must be enabled. Both may be changed at any time. A change
    /// restarts the pods of the tap, unless it concerns only homeNetworks, externalNetworks, disabledRules, thresholds,
    /// mutes or configMap.
    pub analyzers: AnalyzerSelection,
    /// How long the link may carry no unicast frame before the tap counts as blind, as a Go duration from 10s to 8760h.
    /// Raise it for a quiet link. A change restarts the pods of the tap. Absent: 5m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_silence: Option<GoDuration>,
    /// Kinds of problems that are normal on this link, such as OneDirection. They stay listed, but change no phase
    /// or exit code, and send no notification. A change restarts the pods of the tap. Absent: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted_problems: Option<Vec<String>>,
    /// Packets that match this BPF filter, such as "net 10.9.0.0/24", enter no history, archive or capture, also when they are
    /// inside a tunnel. Packets that Trawl cannot decode are left out too. The analyzers still get them. It erases nothing that was recorded before. A change restarts the pods
    /// of the tap. Absent: all packets may be recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub never_record: Option<String>,
}

/// Mode of a tap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TapMode {
    /// Observes; never changes, delays or drops.
    #[default]
    Passive,
}

trawl_text::wire_names!(TapMode: Passive);

/// Kind of source of a tap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum TapType {
    /// A dedicated interface that receives mirrored traffic.
    MirrorInterface,
    /// An interface that the node itself uses.
    NodeInterface,
}

trawl_text::wire_names!(TapType: MirrorInterface NodeInterface);

/// One interface on the nodes that a selector matches.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InterfaceSource {
    /// Name of the interface on the node: 1 to 15 bytes, for example enp5s0. Immutable.
    pub interface: String,
    /// Up to 7 more interfaces of the same node, such as the second port of a network TAP, which delivers each direction on
    /// its own NIC. The packets of all interfaces are merged in time order into one history, one capture and one feed. A
    /// change restarts the pods of the tap, and its history begins anew. Absent: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub additional_interfaces: Option<Vec<String>>,
    /// Whether the interface also accepts frames that are not addressed to it. Absent: false; admission sets true for a
    /// mirror interface, which receives almost nothing otherwise.
    #[serde(default)]
    pub promiscuous: bool,
    /// Labels of the nodes to observe traffic on. It must name at least one label. A mirror interface needs exactly one
    /// matching node before the tap becomes active; a node interface is observed on every matching node.
    pub node_selector: LabelSelector,
}

impl InterfaceSource {
    /// The names of all interfaces, beginning with `interface`.
    pub fn interfaces(&self) -> impl Iterator<Item = &str> {
        let all = std::iter::once(&self.interface).chain(self.additional_interfaces.iter().flatten());
        all.map(String::as_str)
    }
}

/// The analyzers of a tap.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AnalyzerSelection {
    /// Suricata: an IDS that matches traffic against signatures, and is the source of SuricataAlert triggers. Absent:
    /// disabled.
    #[serde(default)]
    pub suricata: AnalyzerConfig,
    /// Zeek: logs connections, protocols and files. Absent: disabled.
    #[serde(default)]
    pub zeek: AnalyzerConfig,
    /// The networks that this site defends, as addresses or CIDR blocks: HOME_NET of Suricata, and Site::local_nets of
    /// Zeek. Most rules fire only on traffic to or from them. An address family that is absent has its private ranges
    /// in HOME_NET, and IPv6 also all global addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub home_networks: Option<Vec<String>>,
    /// The networks that attacks come from: EXTERNAL_NET of Suricata. With 0.0.0.0/0 and ::/0, rules also fire on
    /// traffic within the home networks. Absent: all addresses outside the home networks, or all addresses if the home
    /// networks include 0.0.0.0/0 or ::/0. Global IPv6 addresses are external too, until a list has an IPv6 network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_networks: Option<Vec<String>>,
}

impl AnalyzerSelection {
    /// Whether Suricata writes the records of connections and protocols, in the place of Zeek.
    #[must_use]
    pub fn suricata_logs_protocols(&self) -> bool {
        let is_declined = self.suricata.extra_logs.as_ref().is_some_and(Vec::is_empty);
        self.suricata.enabled && !self.zeek.enabled && !is_declined
    }
}

/// One analyzer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AnalyzerConfig {
    /// Whether the analyzer runs. Absent: false.
    #[serde(default)]
    pub enabled: bool,
    /// CPU and memory of the analyzer on each node, as Kubernetes quantities. Required when enabled: a request and a
    /// limit of each, no request above its limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// Site-specific rules or scripts, applied on top of the content that ships with the analyzer. Absent: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub custom_content: Option<CustomContentRef>,
    /// A ConfigMap in the namespace of the tap whose keys are files of rules or scripts. They are applied on top of
    /// customContent, and changes to them are loaded while the pod runs. Absent: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map: Option<LocalRef>,
    /// Signature IDs of rules that are not loaded. Absent: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled_rules: Option<Vec<i64>>,
    /// Lines of Suricata's threshold.config, such as "suppress gen_id 1, sig_id 2008983, track by_src, ip 10.0.0.5". Absent:
    /// none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thresholds: Option<Vec<String>>,
    /// Suppressions with a reason and an expiry. The sensor drops the alerts that they cover, in both directions. A muted
    /// rule raises no alerts and starts no captures, but still sets its flowbits. Absent: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutes: Option<Vec<Mute>>,
    /// Whether Suricata runs the new and changed rules of an update over the flow history and the archive. Absent: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hunt_new_rules: Option<bool>,
    /// The analyzer gets only packets that match this BPF filter, such as "not port 2049". Captures and history are not
    /// affected. Absent: the analyzer gets all packets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Payload limit for each TCP or UDP flow, 1Ki to 1Gi. The analyzer gets the flow up to this limit, and the packets
    /// that end the flow. Captures and history are not affected. Absent: it gets whole flows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_off: Option<ByteSize>,
    /// Whether the analyzer gets only the handshake, the first few kilobytes and the end of each TLS, QUIC or SSH flow.
    /// The protocols are recognized by content, on any port. Captures and history are not affected. Absent: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_encrypted: Option<bool>,
    /// Further logs of Zeek or EVE types of Suricata that become observations, such as ssh or intel; "*" means all, and an
    /// empty list none. Absent: the most useful logs of Zeek. Without Zeek, Suricata also logs connections, DNS, HTTP, TLS,
    /// files and DHCP, unless its list is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra_logs: Option<Vec<String>>,
    /// Whether observations of extraLogs keep fields that can contain credentials or payload. Absent: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include_sensitive_fields: Option<bool>,
}

impl AnalyzerConfig {
    /// The CPU limit, rounded up to whole CPUs.
    #[must_use]
    pub fn cpu_limit(&self) -> Option<u32> {
        self.limit("cpu")?.try_into().ok()
    }

    /// The memory limit in bytes.
    #[must_use]
    pub fn memory_limit(&self) -> Option<u64> {
        self.limit("memory")?.try_into().ok()
    }

    fn limit(&self, resource: &str) -> Option<u128> {
        let limit = self.resources.as_ref()?.limits.as_ref()?.get(resource)?;
        Some(crate::quantities::nanos(&limit.0)?.div_ceil(1_000_000_000))
    }
}

/// Site-specific content, pinned by digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CustomContentRef {
    /// OCI artifact as repository@sha256:<64 lower-case hex digits>, at most 512 characters. Tags are refused, because
    /// a tag can be moved to other content.
    pub reference: String,
}
