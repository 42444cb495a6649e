//! Decodes packets: protocol and flow.

use std::net::IpAddr;

use trawl_filter::decode::{Packets, Problem, mirrored_frame, vlans};
pub use trawl_filter::summary::{DecodedPacket, Endpoint, FlowKey, decode};

/// The first VLAN ids of a frame and of the frames in its tunnels, the outermost first. Unused places are 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Vlans([u16; 3]);

impl Vlans {
    pub fn of(frame: &[u8]) -> Self {
        let frames =
            Packets::of(mirrored_frame(frame).unwrap_or(frame)).filter_map(|packet| packet.ethernet());
        // A tag with the id 0 has only a priority.
        let mut ids = frames.flat_map(vlans).filter(|id| *id != 0);
        Self(std::array::from_fn(|_| ids.next().unwrap_or(0)))
    }

    /// Keeps as many ids as a flow has.
    pub fn from_ids(ids: &[u16]) -> Self {
        Self(std::array::from_fn(|place| ids.get(place).copied().unwrap_or(0)))
    }

    pub fn ids(&self) -> &[u16] {
        &self.0[..self.0.partition_point(|id| *id != 0)]
    }
}

/// What is wrong with the headers of a packet. `frame` is the packet as Ethernet, whose header may have another length.
pub fn problem(packet: &trawl_pcapng::Packet, frame: &[u8]) -> Option<Problem> {
    trawl_filter::decode::problem(frame, wire_length(packet, frame))
}

/// The length on the wire of `frame`, which is the packet as Ethernet.
pub fn wire_length(packet: &trawl_pcapng::Packet, frame: &[u8]) -> u32 {
    let missing = packet.wire_length.saturating_sub(packet.data.len() as u32);
    missing.saturating_add(frame.len() as u32)
}

/// `address:port`, or the address alone.
pub fn format_endpoint((address, port): Endpoint) -> String {
    match (address, port) {
        (address, 0) => address.to_string(),
        (IpAddr::V4(address), port) => format!("{address}:{port}"),
        (IpAddr::V6(address), port) => format!("[{address}]:{port}"),
    }
}

/// The key of a test.
#[cfg(test)]
pub fn key(number: u32) -> (FlowKey, Endpoint) {
    use std::net::Ipv4Addr;
    let from = (IpAddr::V4(Ipv4Addr::from(0x0a00_0000 + number)), 1000);
    let to = (IpAddr::V4(Ipv4Addr::from(0xc0a8_0001)), 443);
    (FlowKey::between(6, from, to), from)
}

#[cfg(test)]
mod tests {
    use etherparse::PacketBuilder;
    use trawl_fixtures::encapsulations::{Conversation, Encapsulation, frames_of};

    use super::*;

    fn tcp() -> Vec<u8> {
        let packet = PacketBuilder::ethernet2([1; 6], [2; 6])
            .ipv4([10, 0, 0, 1], [10, 0, 0, 2], 64)
            .tcp(40_000, 443, 1, 1024);
        let mut frame = Vec::new();
        packet.write(&mut frame, &[7; 100]).expect("frame");
        frame
    }

    #[test]
    fn both_directions_of_a_conversation_are_one_flow() {
        let there = decode(&tcp());
        let mut frame = tcp();
        let (addresses, ports) = frame.split_at_mut(34);
        addresses[26..34].rotate_left(4);
        ports[..4].rotate_left(2);
        let back = decode(&frame);
        let ((one, from), (other, to)) = (there.flow.expect("flow"), back.flow.expect("flow"));
        assert_eq!(one, other);
        assert_eq!(
            (format_endpoint(from), format_endpoint(to)),
            ("10.0.0.1:40000".into(), "10.0.0.2:443".into())
        );
        assert_eq!(one.peer(from), to);
        assert_eq!(there.protocol, "TCP");
    }

    #[test]
    fn truncated_packet_keeps_its_ports_and_later_fragment_has_none() {
        let flow = decode(&tcp()).flow;
        assert_eq!(decode(&tcp()[..38]).flow, flow, "the ports and no more");
        assert_eq!(
            decode(&tcp()[..36]).flow.expect("flow").1.1,
            0,
            "not even both of them"
        );
        let mut later = tcp();
        later[21] = 8;
        assert_eq!(decode(&later).flow.expect("flow").1.1, 0);
    }

    #[test]
    fn tags_are_seen_through() {
        let mut tagged = tcp();
        tagged.splice(12..12, [0x81, 0x00, 0, 42, 0x88, 0xa8, 0, 7]);
        tagged[12..14].copy_from_slice(&[0x88, 0xa8]);
        tagged[16..18].copy_from_slice(&[0x81, 0x00]);
        assert_eq!(decode(&tagged), decode(&tcp()));
    }

    #[test]
    fn flow_is_that_of_the_innermost_packet() {
        let plain = decode(&Conversation::IP4.frames(&[])[0]);
        for encapsulation in Encapsulation::ALL {
            let frames = Conversation::IP4.frames(&[encapsulation]);
            assert_eq!(decode(&frames[0]), plain, "{encapsulation:?}");
        }
    }

    #[test]
    fn only_later_fragments_lack_ports() {
        let frames = frames_of(include_bytes!("../tests/data/fragments.pcap"));
        let ports: Vec<_> = frames
            .iter()
            .map(|frame| decode(frame).flow.unwrap().1.1)
            .collect();
        assert_eq!(ports, [5060, 0, 5060, 0]);
    }

    #[test]
    fn length_of_802_3_is_no_ethertype() {
        let mut frames = frames_of(include_bytes!("../tests/data/llc.pcap"));
        let names: Vec<_> = frames.iter().map(|frame| decode(frame).protocol).collect();
        assert_eq!(names[..2], ["STP", "TCP"]);
        frames[0][14..16].fill(0xf0);
        assert_eq!(decode(&frames[0]).protocol, "LLC");
    }

    #[test]
    fn no_frame_is_too_short_or_too_strange() {
        let frame = tcp();
        for length in 0..frame.len() {
            decode(&frame[..length]);
        }
        for at in 0..frame.len() {
            for value in [0, 0xff, frame[at] ^ 0x40] {
                let mut strange = frame.clone();
                strange[at] = value;
                decode(&strange);
            }
        }
        assert_eq!(decode(&[0; 10]).protocol, "not decoded");
        let mut lldp = vec![0; 60];
        lldp[12..14].copy_from_slice(&[0x88, 0xcc]);
        assert_eq!(decode(&lldp).protocol, "EtherType 0x88cc");
    }
}
