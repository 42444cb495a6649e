//! The flow of an event, and made-up packets of it on which a filter can be tried.

use std::net::IpAddr;

use etherparse::PacketBuilder;
use serde::{Deserialize, Serialize};

const TCP: u8 = 6;
const UDP: u8 = 17;
const EXPERIMENTAL: u8 = 253;
const MAC_ADDRESSES: usize = 12;
const IP6_NEXT_HEADER: usize = 20;
/// A filter that matches a flow with these payloads is taken to match all of its packets.
const PAYLOADS: [&[u8]; 3] = [&[], &[0xa5; 500], &[0xa5; 9216]];

/// The flow of an event, each pair with the source first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TriggerFlow {
    pub addresses: [IpAddr; 2],
    /// The number in the IP header.
    pub protocol: u8,
    pub ports: Option<[u16; 2]>,
}

impl TriggerFlow {
    /// The other direction.
    #[must_use]
    pub fn reversed(self) -> Self {
        let [source, destination] = self.addresses;
        Self {
            addresses: [destination, source],
            ports: self.ports.map(|[source, destination]| [destination, source]),
            ..self
        }
    }

    /// An empty, a medium and a jumbo frame of the flow, with these VLAN tags. `None` when the event does not say enough.
    pub fn frames(self, vlans: &[u16]) -> Option<Vec<Vec<u8>>> {
        PAYLOADS
            .iter()
            .map(|payload| self.frame(payload, vlans))
            .collect()
    }

    fn frame(self, payload: &[u8], vlans: &[u16]) -> Option<Vec<u8>> {
        let link = PacketBuilder::ethernet2([2; 6], [4; 6]);
        let network = match self.addresses {
            [IpAddr::V4(from), IpAddr::V4(to)] => link.ipv4(from.octets(), to.octets(), 64),
            [IpAddr::V6(from), IpAddr::V6(to)] => link.ipv6(from.octets(), to.octets(), 64),
            _ => return None,
        };
        let (mut frame, is_ip6) = (Vec::new(), self.addresses[0].is_ipv6());
        let written = match (self.protocol, self.ports) {
            (TCP, Some([from, to])) => network.tcp(from, to, 1, 1024).ack(1).write(&mut frame, payload),
            (UDP, Some([from, to])) => network.udp(from, to).write(&mut frame, payload),
            (protocol, ports) => {
                let header = ports.unwrap_or_default().map(u16::to_be_bytes).concat();
                // etherparse 0.21 panics when it is to write IPv6 with the number of hop-by-hop options.
                let number = if is_ip6 { EXPERIMENTAL } else { protocol };
                network.write(
                    &mut frame,
                    number.into(),
                    &[&header[..], &[0; 16], payload].concat(),
                )
            }
        };
        written.ok()?;
        if is_ip6 {
            frame[IP6_NEXT_HEADER] = self.protocol;
        }
        let tags = vlans
            .iter()
            .flat_map(|id| [0x8100, *id])
            .flat_map(u16::to_be_bytes);
        frame.splice(MAC_ADDRESSES..MAC_ADDRESSES, tags);
        Some(frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_have_any_protocol_in_both_families() {
        for (address, place) in [("192.0.2.1", 23), ("2001:db8::1", IP6_NEXT_HEADER)] {
            for (protocol, ports) in
                (0..=255).flat_map(|protocol| [(protocol, None), (protocol, Some([1, 2]))])
            {
                let addresses = [address.parse().unwrap(); 2];
                let flow = TriggerFlow {
                    addresses,
                    protocol,
                    ports,
                };
                assert!(
                    flow.frames(&[])
                        .unwrap()
                        .iter()
                        .all(|frame| frame[place] == protocol),
                    "{flow:?}"
                );
            }
        }
    }
}
