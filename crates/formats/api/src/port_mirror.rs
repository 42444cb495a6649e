//! PortMirror: which switch ports to mirror; the only kind that writes to hardware outside the cluster.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::LocalRef;

/// The switch, the ports whose traffic is mirrored (SPAN), and the port that receives the copies.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "trawl.cloud",
    version = "v1alpha1",
    kind = "PortMirror",
    namespaced,
    category = "trawl",
    selectable = ".status.phase",
    status = "PortMirrorStatus",
    shortname = "mirror",
    shortname = "mirrors",
    doc = "A port mirror that Trawl configures on a switch and verifies by reading it back. The only kind that writes to hardware outside the cluster.",
    printcolumn = r#"{"name":"Provider","type":"string","description":"Driver for the device.","jsonPath":".spec.provider"}"#,
    printcolumn = r#"{"name":"Target","type":"string","description":"Port that receives the copies.","jsonPath":".spec.target"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","description":"State that the device reported last.","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Verified","type":"date","description":"Time since the last successful read-back.","jsonPath":".status.lastVerifiedTime"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
pub struct PortMirrorSpec {
    /// Driver for the device. MikroTikRouterOS7: RouterOS 7 over its HTTPS REST interface. MikroTikRouterOS7SSH: the same
    /// over SSH, for the CRS328 profile. Immutable: delete the PortMirror, which reverts the device, and create
    /// another.
    pub provider: MirrorProvider,
    /// Secret in the same namespace with the address and the credential of the device. Immutable, because deleting the
    /// PortMirror reverts the device that this Secret names.
    pub device_ref: LocalRef,
    /// Names of the ports whose traffic is copied, as the device calls them: 1 to 48, each once.
    pub sources: Vec<String>,
    /// Name of the port that receives the copies, as the device calls it; it must not be one of the sources.
    pub target: String,
    /// Which traffic of the sources is copied. Ingress: what they receive. Egress: what they send. Both, the default:
    /// both directions.
    #[serde(default)]
    pub direction: MirrorDirection,
}

/// Driver for a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum MirrorProvider {
    /// MikroTik RouterOS 7 over its HTTPS REST interface.
    MikroTikRouterOS7,
    /// MikroTik RouterOS 7 over SSH, for the CRS328 profile.
    MikroTikRouterOS7SSH,
}

trawl_text::wire_names!(MirrorProvider: MikroTikRouterOS7 MikroTikRouterOS7SSH);

impl std::str::FromStr for MirrorProvider {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = || Vec::from_iter(Self::ALL.iter().map(|provider| provider.as_str())).join(" or ");
        let found = Self::ALL.iter().find(|provider| provider.as_str() == text.trim());
        found.copied().ok_or_else(|| format!("must be {}", names()))
    }
}

/// Which traffic of a port is copied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum MirrorDirection {
    /// Received and sent.
    #[default]
    Both,
    /// Received by the port.
    Ingress,
    /// Sent by the port.
    Egress,
}

trawl_text::wire_names!(MirrorDirection: Both Ingress Egress);

impl MirrorDirection {
    /// Whether what a port receives is copied.
    pub fn has_ingress(self) -> bool {
        self != Self::Egress
    }

    /// Whether what a port sends is copied.
    pub fn has_egress(self) -> bool {
        self != Self::Ingress
    }
}

/// State of the port mirror. Pending: a change is being written. Active: the configuration read back from the device
/// matches the requested mirror. Degraded: the mirror configured on the device differs from the requested one. Error:
/// the device cannot be used or refused the change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum MirrorPhase {
    /// A change is being written.
    Pending,
    /// The configuration read back from the device matches the requested mirror.
    Active,
    /// The mirror configured on the device differs from the requested one.
    Degraded,
    /// The device cannot be used or refused the change.
    Error,
}

trawl_text::wire_names!(MirrorPhase: Pending Active Degraded Error);

/// What the device reports, read back by trawl-mirror. Where it differs from the spec, the device has drifted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PortMirrorStatus {
    /// Generation of the spec that trawl-mirror evaluated last. If it is lower than metadata.generation, the status
    /// describes an older spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// State of the port mirror. Absent: trawl-mirror has not reconciled it yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<MirrorPhase>,
    /// Names of the mirrored ports, as the device reports them. Absent: none, or not read yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observed_sources: Vec<String>,
    /// Name of the port that receives the copies, as the device reports it. Absent: none, or not read yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_target: Option<String>,
    /// Direction that the device reports for each source port, by the name of the port.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub observed_directions: BTreeMap<String, MirrorDirection>,
    /// Model and firmware, as the device reports them. Absent: not read yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_identity: Option<String>,
    /// Time of the last successful read-back. Absent: there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified_time: Option<Time>,
    /// Identifies the device, so that only one PortMirror configures it. Absent: the Secret was not read yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<MirrorDevice>,
    /// What this PortMirror has set or adopted on the device, stored before each write. Absent: nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub managed: Option<ManagedMirror>,
    /// Conditions: Accepted, DeviceReachable, MirrorConfigured. A condition that is missing or of an older
    /// generation is stale.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// Identifies a device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MirrorDevice {
    /// Digest of the host and port in the Secret.
    pub address_digest: String,
    /// Serial number, as the device reports it. Absent: the device has none, or it has not been read yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial_number: Option<String>,
}

/// What a PortMirror has set on its device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ManagedMirror {
    /// Description of the mirror that the device had before Trawl first changed it. Deleting the PortMirror does not
    /// restore it.
    pub previous: String,
    /// Source ports whose mirroring is turned off when the PortMirror is deleted. After an unfinished change, the list
    /// includes the sources of the earlier spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<String>,
    /// Ports that are unset as mirror target when the PortMirror is deleted. After an unfinished change, the list
    /// includes the target of the earlier spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<String>,
    /// Number of changes that were begun. The audit records of a change have the request ID UID/NUMBER.
    pub changes: i64,
    /// The last change, while its outcome is not in the audit ledger: Configure or Revert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_change: Option<MirrorChange>,
    /// Digest of the mirror that a pending Configure sets. The spec may have changed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_digest: Option<String>,
}

/// A series of writes to a device: Configure sets the declared mirror, Revert removes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum MirrorChange {
    /// Sets the declared mirror.
    Configure,
    /// Removes it.
    Revert,
}

trawl_text::wire_names!(MirrorChange: Configure Revert);
