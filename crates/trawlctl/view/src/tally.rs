//! Counters over all packets of a file.

use std::collections::BTreeMap;

use crate::ether_types::UnknownEtherTypes;
use crate::flow::{self, DecodedPacket, Vlans};
use crate::flows::{Count, Flows};
use crate::link::{self, LinkCounts};
use crate::mirror::{Directions, Duplicates, Slicing};
use crate::timeline::Timeline;
use trawl_filter::Segment;
use trawl_filter::decode::{Packets, Problem, unknown_tunnel_port};
use trawl_pcapng::Packet;

/// Most protocols that are counted apart; further ones are counted together.
const MAX_PROTOCOLS: usize = 64;
/// Most packet comments that are kept.
const MAX_COMMENTS: usize = 8;
/// Most ports of undecoded tunnels that are named.
const MAX_TUNNEL_PORTS: usize = 4;
const TCP: u8 = 6;
const UDP: u8 = 17;

/// Counters over all packets. Their size does not depend on the file.
#[derive(Debug, Default)]
pub struct Tally {
    pub count: Count,
    /// Packets of which the file does not hold all bytes.
    pub cut: u64,
    pub protocols: BTreeMap<String, Count>,
    pub link_types: LinkCounts,
    /// Packets that could not be translated into an Ethernet frame.
    pub untranslated: LinkCounts,
    /// Packets whose headers could not be decoded to their end.
    pub undecoded: BTreeMap<Problem, u64>,
    pub unknown_ether_types: UnknownEtherTypes,
    /// Packets in tunnels that are not decoded, by their UDP port.
    pub unknown_tunnels: BTreeMap<u16, u64>,
    pub directions: Directions,
    pub duplicates: Duplicates,
    pub slicing: Slicing,
    /// The earliest and the latest time of a packet. A merged file is not in order.
    pub first_ns: Option<u64>,
    pub last_ns: Option<u64>,
    pub flows: Flows,
    pub timeline: Timeline,
    /// The first comments on packets.
    pub comments: Vec<PacketComment>,
}

/// The comment on a packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PacketComment {
    /// The timestamp of the packet.
    pub time_ns: Option<u64>,
    pub text: String,
}

impl Tally {
    /// Counts one packet.
    pub fn add(&mut self, packet: &Packet) {
        let bytes = u64::from(packet.wire_length);
        self.count.add(bytes);
        self.cut += u64::from((packet.data.len() as u64) < bytes);
        self.link_types.add(packet.link_type);
        let seen = match link::to_ethernet(packet.link_type, &packet.data) {
            Some(frame) => self.add_frame(packet, &frame.bytes),
            None => {
                self.untranslated.add(packet.link_type);
                DecodedPacket {
                    protocol: link::name(packet.link_type),
                    flow: None,
                }
            }
        };
        let full = self.protocols.len() >= MAX_PROTOCOLS;
        let word = match full && !self.protocols.contains_key(seen.protocol.as_ref()) {
            true => "others",
            false => seen.protocol.as_ref(),
        };
        match self.protocols.get_mut(word) {
            Some(count) => count.add(bytes),
            None => self.protocols.entry(word.to_owned()).or_default().add(bytes),
        }
        if let Some(time) = packet.time_ns {
            self.first_ns = Some(self.first_ns.map_or(time, |first| first.min(time)));
            self.last_ns = self.last_ns.max(Some(time));
            self.timeline.add(time, bytes);
        }
        if let Some(comment) = &packet.comment
            && !packet.is_context()
            && self.comments.len() < MAX_COMMENTS
        {
            self.comments.push(PacketComment {
                time_ns: packet.time_ns,
                text: comment.clone(),
            });
        }
    }

    /// Counts what the headers say. `frame` is the packet as Ethernet.
    fn add_frame(&mut self, packet: &Packet, frame: &[u8]) -> DecodedPacket {
        let (problem, decoded) = (flow::problem(packet, frame), flow::decode(frame));
        if let Some(problem) = problem {
            *self.undecoded.entry(problem).or_default() += 1;
        }
        self.slicing.add(frame, flow::wire_length(packet, frame), problem);
        let Some(((key, from), ip)) = decoded.flow.zip(Packets::of(frame).innermost_ip()) else {
            self.unknown_ether_types.add(frame);
            return decoded;
        };
        self.flows.add(
            key,
            Vlans::of(frame),
            from,
            packet.wire_length.into(),
            packet.time_ns,
        );
        if key.protocol == TCP {
            self.directions
                .add(key, from, Segment::of(&ip).and_then(|segment| segment.tcp));
        }
        // Different packets look alike when their headers are cut off.
        if let Some(time_ns) = packet.time_ns.filter(|_| problem != Some(Problem::Truncated)) {
            self.duplicates.add(frame, &ip, time_ns);
        }
        if key.protocol == UDP
            && let Some(port) = unknown_tunnel_port(frame)
            && (self.unknown_tunnels.len() < MAX_TUNNEL_PORTS || self.unknown_tunnels.contains_key(&port))
        {
            *self.unknown_tunnels.entry(port).or_default() += 1;
        }
        decoded
    }

    /// Protocols by bytes, the largest first.
    pub fn by_protocol(&self) -> Vec<(&str, Count)> {
        let mut all: Vec<_> = self
            .protocols
            .iter()
            .map(|(word, count)| (word.as_str(), *count))
            .collect();
        all.sort_by_key(|(word, count)| (std::cmp::Reverse(count.bytes), *word));
        all
    }
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::encapsulations::{Conversation, Encapsulation};

    use super::*;

    #[test]
    fn counts_packets_whose_headers_cannot_be_decoded() {
        let nested = |tunnels| {
            Conversation::IP4
                .frames(&vec![Encapsulation::Gre; tunnels])
                .remove(0)
        };
        let (whole, mut lying) = (nested(1), nested(1));
        lying[16] = 0xff;
        let mut tally = Tally::default();
        for (frame, captured) in [
            (&whole, 82),
            (&whole, 50),
            (&whole, 40),
            (&lying, 82),
            (&nested(30), 894),
        ] {
            tally.add(&Packet {
                link_type: link::ETHERNET,
                wire_length: frame.len() as u32,
                data: frame[..captured].to_vec(),
                time_ns: None,
                comment: None,
            });
        }
        let expected = [
            (Problem::TooDeep, 1),
            (Problem::Truncated, 2),
            (Problem::Malformed, 1),
        ];
        assert_eq!((tally.count.packets, tally.undecoded), (5, expected.into()));
    }

    #[test]
    fn unsorted_packets_give_the_earliest_and_the_latest_time() {
        let (mut tally, frames) = (Tally::default(), Conversation::IP4.frames(&[]));
        for (frame, time_ns) in [(1, Some(5)), (2, Some(9)), (1, None), (0, Some(2)), (1, Some(3))] {
            tally.add(&Packet {
                link_type: link::ETHERNET,
                wire_length: frames[frame].len() as u32,
                data: frames[frame].clone(),
                time_ns,
                comment: None,
            });
        }
        let flow = tally.flows.largest(1).0.remove(0);
        assert_eq!([tally.first_ns, tally.last_ns], [Some(2), Some(9)]);
        assert_eq!([flow.first_ns, flow.last_ns], [Some(2), Some(9)]);
        assert_eq!(flow.initiator.1, Conversation::IP4.client.port());
    }

    #[test]
    fn counts_all_packets_in_a_bounded_number_of_protocols() {
        let mut tally = Tally::default();
        for ether_type in 0x0900..0x1900_u16 {
            let mut data = vec![0; 60];
            data[12..14].copy_from_slice(&ether_type.to_be_bytes());
            tally.add(&Packet {
                link_type: link::ETHERNET,
                wire_length: 60,
                data,
                time_ns: None,
                comment: None,
            });
        }
        assert!(tally.protocols.len() <= MAX_PROTOCOLS + 1);
        let sum: u64 = tally.by_protocol().iter().map(|(_, count)| count.packets).sum();
        assert_eq!(sum, 0x1000);
        assert_eq!(tally.count.packets, 0x1000);
    }
}
