//! Decodes the flows of Relay, and encodes those of drills.

use jiff::Timestamp;
use prost::Message;
use trawl_events::drop_reason;
use trawl_events::event::{DroppedPacket, Event, Peer};
use trawl_events::hubble::{DropRecord, TYPE_DROP, Transport, VERDICT_DROPPED};
use trawl_events::observation::Flow;
use trawl_events::pod::Pod;
use trawl_events::values::Protocol;

use crate::proto::transport::Header;
use crate::proto::{self, Icmp, Ports};

pub(crate) fn from_proto_time(time: Option<prost_types::Timestamp>) -> Option<Timestamp> {
    time.filter(|time| time.seconds > 0)
        .and_then(|time| Timestamp::new(time.seconds, time.nanos).ok())
}

pub(crate) fn to_proto_time(time: Timestamp) -> prost_types::Timestamp {
    prost_types::Timestamp {
        seconds: time.as_second(),
        nanos: time.subsec_nanosecond(),
    }
}

/// The event of an encoded response; `None` when it has no drop.
pub fn decode(response: &[u8], now: Timestamp) -> Option<Event> {
    to_event(proto::FlowsResponse::decode(response).ok()?.flow?, now)
}

/// A flow without a valid time counts as one of `now`.
pub(crate) fn to_event(flow: proto::Flow, now: Timestamp) -> Option<Event> {
    // A server ignores filters that it does not know.
    if flow.verdict != VERDICT_DROPPED || flow.event_type?.r#type != TYPE_DROP {
        return None;
    }
    let addresses = flow.ip.unwrap_or_default();
    let pods = [&flow.source, &flow.destination].map(|end| {
        let end = end.as_ref()?;
        let workload = end.workloads.first().map(|own| (&*own.kind, &*own.name));
        Pod::new(&end.namespace, &end.pod_name, workload)
    });
    let peer = |end: Option<proto::Endpoint>| {
        end.map_or_else(Peer::default, |end| Peer::new(end.id, &end.namespace))
    };
    let transport = flow.l4.and_then(|l4| l4.header).map(|header| match header {
        Header::Tcp(ports) => Transport {
            protocol: Protocol::Tcp,
            ports: [ports.source, ports.destination],
        },
        Header::Udp(ports) => Transport {
            protocol: Protocol::Udp,
            ports: [ports.source, ports.destination],
        },
        Header::Sctp(ports) => Transport {
            protocol: Protocol::Sctp,
            ports: [ports.source, ports.destination],
        },
        Header::Icmp(_) => Transport {
            protocol: Protocol::Icmp,
            ports: [0; 2],
        },
        Header::Icmp6(_) => Transport {
            protocol: Protocol::Icmp6,
            ports: [0; 2],
        },
    });
    let record = DropRecord {
        uuid: &flow.uuid,
        time: from_proto_time(flow.time).unwrap_or(now),
        node_name: &flow.node_name,
        addresses: [&addresses.source, &addresses.destination],
        transport,
        packet: DroppedPacket {
            reason: drop_reason::name(flow.drop_reason_desc),
            source: peer(flow.source),
            destination: peer(flow.destination),
            is_egress: flow.traffic_direction == proto::EGRESS,
        },
    };
    Some(record.into_event(pods, now))
}

/// The response that Relay would send if `node` had dropped a packet of `flow`.
pub fn encode(node: &str, time: Timestamp, flow: &Flow, reason: u32, source_namespace: &str) -> Vec<u8> {
    let [source, destination] =
        [flow.source, flow.destination].map(|end| end.port.map_or(0, |port| port.get().into()));
    let ports = Ports { source, destination };
    let header = flow.known_protocol().and_then(|protocol| {
        Some(match protocol {
            Protocol::Tcp => Header::Tcp(ports),
            Protocol::Udp => Header::Udp(ports),
            Protocol::Sctp => Header::Sctp(ports),
            Protocol::Icmp => Header::Icmp(Icmp {}),
            Protocol::Icmp6 => Header::Icmp6(Icmp {}),
            Protocol::Other(_) => return None,
        })
    });
    let flow = proto::Flow {
        time: Some(to_proto_time(time)),
        verdict: VERDICT_DROPPED,
        ip: Some(proto::Addresses {
            source: flow.source.ip.to_string(),
            destination: flow.destination.ip.to_string(),
        }),
        l4: Some(proto::Transport { header }),
        source: Some(proto::Endpoint {
            namespace: source_namespace.into(),
            ..proto::Endpoint::default()
        }),
        node_name: node.into(),
        event_type: Some(proto::EventType { r#type: TYPE_DROP }),
        drop_reason_desc: reason,
        ..proto::Flow::default()
    };
    proto::FlowsResponse {
        flow: Some(flow),
        ..proto::FlowsResponse::default()
    }
    .encode_to_vec()
}

#[cfg(test)]
mod tests {
    use trawl_events::observation::Endpoint;
    use trawl_events::values::Address;

    use super::*;

    #[test]
    fn drop_keeps_its_pod_and_workload() {
        let (end, now) = (
            Endpoint::new(Address::parse("10.0.0.1").unwrap(), None),
            Timestamp::now(),
        );
        let mut response = encode("node", now, &Flow::new(end, end, None), 133, "shop");
        // Protobuf merges this into flow.source, by Cilium's field numbers.
        response.extend(b"\x0a\x0f\x42\x0d\x2a\x01p\x32\x08\x0a\x01w\x12\x03Job");
        let flow = decode(&response, now).unwrap().flow.unwrap();
        assert_eq!(flow.source_pod().unwrap().with_workload(), "shop/p (Job/w)");
    }
}
