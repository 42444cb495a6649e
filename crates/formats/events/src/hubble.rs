//! Flows of Hubble as events, and the lines that `hubble observe -o jsonpb` prints.

use jiff::Timestamp;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::event::{DroppedPacket, Event, EventKind, Peer};
use crate::observation::{Endpoint, Flow};
use crate::pod::{FlowPods, Pod, PodLookup};
use crate::values::{Address, Protocol};
use crate::{Rejection, drop_reason};

/// `verdict` of a dropped packet.
pub const VERDICT_DROPPED: i32 = 2;
/// `event_type.type` of a drop. A denied packet is also reported as a policy verdict, which would count it twice.
pub const TYPE_DROP: i32 = 1;

/// A drop event, whichever encoding it came in.
#[derive(Debug)]
pub struct DropRecord<'a> {
    pub uuid: &'a str,
    pub time: Timestamp,
    /// `node`, or `cluster/node` in a cluster with a name.
    pub node_name: &'a str,
    /// Source and destination.
    pub addresses: [&'a str; 2],
    pub transport: Option<Transport>,
    pub packet: DroppedPacket,
}

#[derive(Clone, Copy, Debug)]
pub struct Transport {
    pub protocol: Protocol,
    /// Source and destination; 0 where the protocol has no ports.
    pub ports: [u32; 2],
}

/// The name of the Node in a node name of Hubble.
pub fn node_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

impl DropRecord<'_> {
    /// The pods are no part of the record, because they would change the ids that earlier releases derived from it.
    pub fn into_event(self, [source, destination]: [Option<Pod>; 2], observed_at: Timestamp) -> Event {
        // Hubble can know the namespace of a pod from its identity alone.
        let ends = [
            (&self.packet.source, &source),
            (&self.packet.destination, &destination),
        ];
        let lookup = match ends
            .iter()
            .any(|(peer, pod)| peer.namespace.is_some() && pod.is_none())
        {
            true => PodLookup::Incomplete,
            false => PodLookup::Complete,
        };
        let pods = Some(Box::new(FlowPods {
            lookup,
            source,
            destination,
        }));
        let hash = match self.uuid {
            // Before Cilium 1.13.
            "" => Sha256::digest(format!("{self:?}")),
            uuid => Sha256::digest(uuid),
        };
        Event {
            id: hash
                .iter()
                .take(16)
                .fold(0, |id, byte| id << 8 | u128::from(*byte)),
            time: self.time,
            observed_at,
            node: node_name(self.node_name).into(),
            flow: self.flow().map(|flow| Flow { pods, ..flow }),
            drill: None,
            kind: EventKind::Drop(self.packet),
        }
    }

    fn flow(&self) -> Option<Flow> {
        let endpoint = |side: usize| {
            let port = self
                .transport
                .and_then(|transport| transport.ports[side].try_into().ok());
            Some(Endpoint::new(Address::parse(self.addresses[side]).ok()?, port))
        };
        Some(Flow::new(
            endpoint(0)?,
            endpoint(1)?,
            self.transport.map(|transport| transport.protocol),
        ))
    }
}

/// A message of Hubble that matters to policies.
#[derive(Debug, PartialEq)]
pub enum Message {
    Drop(Box<Event>),
    /// Hubble lost this many events of any kind.
    Lost(u64),
}

/// Parses a line of `hubble observe -o jsonpb` or of Hubble's exporter. Its event counts as observed when it happened.
/// `None` for a line of another program.
pub fn parse_line(line: &[u8]) -> Option<Result<Message, Rejection>> {
    let response: Value = serde_json::from_slice(line).ok()?;
    // Records of EVE have a `flow` too.
    let is_response = response.get("event_type").is_none()
        && ["flow", "lost_events", "node_status"]
            .iter()
            .any(|key| response.get(key).is_some());
    is_response.then(|| parse_response(&response))
}

fn parse_response(response: &Value) -> Result<Message, Rejection> {
    if let Some(lost) = response.get("lost_events") {
        return Ok(Message::Lost(text(&lost["num_events_lost"]).parse().unwrap_or(0)));
    }
    let flow = &response["flow"];
    if flow["verdict"] != "DROPPED" || flow["event_type"]["type"] != TYPE_DROP {
        return Err(Rejection::Unsupported);
    }
    let time = crate::time::from_iso(text(&flow["time"])).ok_or(Rejection::Field("time"))?;
    let peer = |side: &str| Peer::new(number(&flow[side]["ID"]), text(&flow[side]["namespace"]));
    let transport = flow["l4"].as_object().and_then(|layers| {
        let (name, header) = layers.iter().next()?;
        Some(Transport {
            protocol: Protocol::parse(name).ok()?,
            ports: ["source_port", "destination_port"].map(|port| number(&header[port])),
        })
    });
    let reason = match &flow["drop_reason_desc"] {
        Value::String(name) => name.as_str().into(),
        Value::Null => drop_reason::name(number(&flow["drop_reason"])),
        unknown => drop_reason::name(number(unknown)),
    };
    let record = DropRecord {
        uuid: text(&flow["uuid"]),
        time,
        node_name: text(&flow["node_name"]),
        addresses: ["source", "destination"].map(|side| text(&flow["IP"][side])),
        transport,
        packet: DroppedPacket {
            reason,
            source: peer("source"),
            destination: peer("destination"),
            is_egress: flow["traffic_direction"] == "EGRESS",
        },
    };
    let pods = [&flow["source"], &flow["destination"]].map(|end| {
        let workload = &end["workloads"][0];
        let workload = (text(&workload["kind"]), text(&workload["name"]));
        Pod::new(text(&end["namespace"]), text(&end["pod_name"]), Some(workload))
    });
    Ok(Message::Drop(Box::new(record.into_event(pods, time))))
}

/// Protobuf leaves out empty texts and zeros.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn number(value: &Value) -> u32 {
    value
        .as_u64()
        .and_then(|number| number.try_into().ok())
        .unwrap_or(0)
}
