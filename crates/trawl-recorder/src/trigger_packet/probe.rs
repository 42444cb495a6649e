//! Tests the filter of a capture on made-up packets of the event's flow.

use std::net::IpAddr;

use etherparse::PacketBuilder;
use trawl_config::pods::{RecordingSpec, TriggerFlow};

const TCP: u8 = 6;
const UDP: u8 = 17;

/// Whether the filter rejects the packet of the event; for a late alert, the packets of both directions.
pub(super) fn is_excluded(spec: &RecordingSpec) -> bool {
    let excludes = || {
        let wanted = spec.trigger_packet.as_ref()?;
        let filter = super::compile(spec.filter.as_deref()?, spec.filter_tunnels)?;
        let rejects = |flow| frame(flow).is_some_and(|frame| !filter.matches(&frame, frame.len() as u32));
        let flow = wanted.details.flow?;
        Some(rejects(flow) && (!wanted.details.is_late || rejects(flow.reversed())))
    };
    excludes().unwrap_or(false)
}

/// A frame of the flow without payload. `None` when the event does not say enough to make one.
fn frame(flow: TriggerFlow) -> Option<Vec<u8>> {
    let link = PacketBuilder::ethernet2([2; 6], [4; 6]);
    let network = match flow.addresses {
        [IpAddr::V4(from), IpAddr::V4(to)] => link.ipv4(from.octets(), to.octets(), 64),
        [IpAddr::V6(from), IpAddr::V6(to)] => link.ipv6(from.octets(), to.octets(), 64),
        _ => return None,
    };
    let mut frame = Vec::new();
    let written = match (flow.protocol, flow.ports) {
        (TCP, Some([from, to])) => network.tcp(from, to, 1, 1024).ack(1).write(&mut frame, &[]),
        (UDP, Some([from, to])) => network.udp(from, to).write(&mut frame, &[]),
        (protocol, ports) => {
            let header = ports.unwrap_or_default().map(u16::to_be_bytes).concat();
            network.write(&mut frame, protocol.into(), &[&header[..], &[0; 16]].concat())
        }
    };
    written.ok().map(|()| frame)
}
