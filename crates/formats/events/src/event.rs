//! The events that policies decide on: alerts and dropped packets.

use std::time::Duration;

use jiff::Timestamp;

use crate::details::{ClusterFlow, Details, Signature};
use crate::observation::{Flow, SchemaVersion, Source, SourceKind, Tap, Target};
use crate::text::Text;
use crate::{AddresslessAlert, Observation};

/// How long an event may wait for its decision, in a spool or in Hubble. By then the longest window is over.
pub const REPLAY_BOUND: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// The same when the event is read again.
    pub id: u128,
    /// By the clock of the node.
    pub time: Timestamp,
    /// When Trawl read it.
    pub observed_at: Timestamp,
    pub node: Text,
    /// Absent when the event has no usable addresses.
    pub flow: Option<Flow>,
    /// Id of the drill that made it up.
    pub drill: Option<Text<32>>,
    pub kind: EventKind,
}

#[derive(Clone, Debug, PartialEq)]
#[expect(
    clippy::large_enum_variant,
    reason = "an event is kept only until it is decided"
)]
pub enum EventKind {
    Alert { tap: Tap, signature: Signature },
    Drop(DroppedPacket),
}

/// A packet that Cilium dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DroppedPacket {
    /// The name of the reason, or its number where Trawl knows no name.
    pub reason: Text<128>,
    pub source: Peer,
    pub destination: Peer,
    pub is_egress: bool,
}

/// Sender or receiver of a dropped packet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peer {
    /// Absent for what is no pod.
    pub namespace: Option<Text>,
    /// Whether it is a pod on the node that dropped the packet.
    pub is_local: bool,
}

impl Peer {
    /// From an endpoint of Hubble, which has an id only on its own node.
    pub fn new(endpoint_id: u32, namespace: &str) -> Self {
        Self {
            namespace: (!namespace.is_empty()).then(|| namespace.into()),
            is_local: endpoint_id != 0,
        }
    }
}

impl Event {
    /// The ID of the rule that raised an alert. `None` for a dropped packet.
    pub fn rule_id(&self) -> Option<u32> {
        match &self.kind {
            EventKind::Alert { signature, .. } => Some(signature.rule_id),
            EventKind::Drop(_) => None,
        }
    }

    /// Whether a hunt has raised it from stored packets.
    pub fn is_found_later(&self) -> bool {
        matches!(&self.kind, EventKind::Alert { signature, .. } if signature.found_later == Some(true))
    }

    /// A dropped packet as an observation of the installation in `namespace`. No tap has seen it, so the name and uid of
    /// its tap and its interface are empty. `None` for an alert, and for a packet without IP addresses.
    pub fn drop_observation(&self, namespace: &str) -> Option<Observation> {
        let EventKind::Drop(packet) = &self.kind else {
            return None;
        };
        let details = Details::ClusterFlow(ClusterFlow {
            verdict: "DROPPED".into(),
            drop_reason: Some(packet.reason.clone()),
            source_namespace: packet.source.namespace.clone(),
            destination_namespace: packet.destination.namespace.clone(),
        });
        let tap = Tap {
            namespace: namespace.into(),
            name: Text::default(),
            uid: Text::default(),
        };
        self.flow
            .is_some()
            .then(|| self.to_observation(SourceKind::Hubble, tap, "", details))
    }

    /// The observation that it comes from, as far as it tells. `None` for a dropped packet without IP addresses.
    pub fn observation(&self, namespace: &str, interface: &str) -> Option<Observation> {
        let EventKind::Alert { tap, signature } = &self.kind else {
            return self.drop_observation(namespace);
        };
        let details = match self.flow {
            Some(_) => Details::Signature(signature.clone()),
            None => Details::Log(AddresslessAlert::log(signature.clone())),
        };
        Some(self.to_observation(SourceKind::Suricata, tap.clone(), interface, details))
    }

    fn to_observation(&self, kind: SourceKind, tap: Tap, interface: &str, details: Details) -> Observation {
        Observation {
            schema_version: SchemaVersion::V1Alpha1,
            id: format!("{:032x}", self.id),
            event_time: self.time,
            observed_at: self.observed_at,
            source: Source { kind, version: None },
            tap,
            target: Target {
                node: self.node.clone(),
                interface: interface.into(),
            },
            observation_type: details.observation_type(),
            details,
            flow: self.flow.clone(),
            duplication: None,
        }
    }

    /// An alert without addresses, which only the archive takes. `None` for every other observation.
    pub fn from_addressless(observation: &Observation) -> Option<Self> {
        let Details::Log(log) = &observation.details else {
            return None;
        };
        let signature = AddresslessAlert::signature(log)?;
        Some(Self {
            id: u128::from_str_radix(&observation.id, 16).ok()?,
            time: observation.event_time,
            observed_at: observation.observed_at,
            node: observation.target.node.clone(),
            flow: None,
            drill: None,
            kind: EventKind::Alert {
                tap: observation.tap.clone(),
                signature,
            },
        })
    }

    /// An alert with or without addresses. `None` for every other observation.
    pub fn from_alert(observation: &Observation) -> Option<Self> {
        Self::from_addressless(observation).or_else(|| Self::from_observation(observation.clone()))
    }

    /// `None` for an observation that is invalid, or no alert with addresses.
    pub fn from_observation(observation: Observation) -> Option<Self> {
        observation.validate().ok()?;
        let Details::Signature(mut signature) = observation.details else {
            return None;
        };
        Some(Self {
            id: u128::from_str_radix(&observation.id, 16).ok()?,
            time: observation.event_time,
            observed_at: observation.observed_at,
            node: observation.target.node,
            flow: observation.flow,
            drill: signature.drill.take(),
            kind: EventKind::Alert {
                tap: observation.tap,
                signature,
            },
        })
    }
}
