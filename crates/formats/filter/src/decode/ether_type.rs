//! Which EtherType hides the IP packet of a unicast frame. Multicasts do not count, because switches send them in many
//! protocols of their own.

use super::header::{MAX_802_3_LENGTH, Next};
use super::undecoded::{WITHOUT_IP, is_link_control};
use super::{Packets, mirrored_frame, vlans};
use crate::view::{ARP, IP4, IP6, be16};

/// Stands for all frames that have the length of 802.3 in the place of an EtherType.
pub const LLC: u16 = 0;
/// What Suricata 7 and 8 decode behind Ethernet and VLAN tags: IP, MPLS, PPPoE, PBB, FabricPath, VN-Tag and NSH.
const KNOWN_TO_SURICATA: [u16; 9] = [IP4, IP6, 0x8847, 0x8848, 0x8864, 0x88e7, 0x8903, 0x8926, 0x894f];
/// Suricata gives up at the fourth.
const MAX_TAGS_OF_SURICATA: usize = 3;

/// The EtherType at which decoding ends without an IP packet, unless its protocol never carries one.
#[must_use]
pub fn undecoded_ether_type(frame: &[u8]) -> Option<u16> {
    let frame = unicast(frame)?;
    let (mut packets, mut last_header) = (Packets::of(frame), None);
    let first = packets.next_visiting(|header, at, next| last_header = Some((header, at, next)));
    if first.is_some_and(|packet| packet.is_ip()) || packets.problem().is_some() {
        return None;
    }
    match last_header? {
        (_, _, Next::EtherType(other)) => {
            (![IP4, IP6].contains(&other) && !ARP.contains(&other) && !WITHOUT_IP.contains(&other))
                .then_some(other)
        }
        (header, at, _) if is_link_control(header, frame.get(at..)?) => None,
        _ => behind_tags(frame, vlans(frame).count()),
    }
}

/// The same for a Suricata that reads the link itself, and so lacks the headers that only Trawl decodes.
#[must_use]
pub fn ether_type_unknown_to_suricata(frame: &[u8]) -> Option<u16> {
    undecoded_ether_type(frame).or_else(|| {
        let frame = unicast(frame)?;
        behind_tags(frame, vlans(frame).count().min(MAX_TAGS_OF_SURICATA))
            .filter(|found| !KNOWN_TO_SURICATA.contains(found) && Packets::of(frame).innermost_ip().is_some())
    })
}

/// The frame, or the one that a remote mirror carries in it.
fn unicast(frame: &[u8]) -> Option<&[u8]> {
    let frame = mirrored_frame(frame).unwrap_or(frame);
    (frame.first()? & 1 == 0).then_some(frame)
}

fn behind_tags(frame: &[u8], tags: usize) -> Option<u16> {
    be16(frame, 12 + 4 * tags).map(|value| if value <= MAX_802_3_LENGTH { LLC } else { value })
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::encapsulations::{Conversation, tagged};

    use super::*;

    fn of_both(frame: &[u8]) -> [Option<u16>; 2] {
        [undecoded_ether_type(frame), ether_type_unknown_to_suricata(frame)]
    }

    /// An IPv4 frame with these bytes before its EtherType.
    fn behind(header: &[u8]) -> Vec<u8> {
        let frame = Conversation::IP4.frames(&[]).remove(0);
        [&[2; 12], header, &frame[12..]].concat()
    }

    #[test]
    fn unknown_headers_are_named_also_behind_a_vlan_tag() {
        for (header, expected) in [
            (&[0x88, 0xe5, 0x0c, 0, 0, 0, 0, 1][..], 0x88e5),
            (&[0x88, 0xb5], 0x88b5),
            (&[0, 60, 0x12, 0x34, 3], LLC),
        ] {
            let mut frame = behind(header);
            assert_eq!(of_both(&frame), [Some(expected); 2]);
            assert_eq!(of_both(&tagged(&frame, 7)), [Some(expected); 2]);
            frame[0] = 1;
            assert_eq!(of_both(&frame), [None; 2], "a multicast");
        }
    }

    #[test]
    fn ip_and_protocols_without_ip_hide_nothing() {
        let (arp, lldp, loopback, spanning_tree) = ([8, 6], [0x88, 0xcc], [0x90, 0], [0, 38, 0x42, 0x42, 3]);
        for header in [&[][..], &[0x81, 0, 0, 7], &arp, &lldp, &loopback, &spanning_tree] {
            assert_eq!(of_both(&behind(header)), [None; 2], "{header:?}");
        }
    }

    #[test]
    fn headers_that_only_trawl_decodes_are_unknown_to_suricata() {
        assert_eq!(
            of_both(&behind(&[0x89, 0x3f, 0, 0, 0, 0, 0, 0])),
            [None, Some(0x893f)]
        );
        assert_eq!(of_both(&behind(&[0x81, 0, 0, 7].repeat(4))), [None, Some(0x8100)]);
    }
}
