use proptest::prelude::*;
use trawl_fixtures::encapsulations::Encapsulation::{self, *};
use trawl_fixtures::encapsulations::{Conversation, MARK, fragments, tagged};

use super::Role::{Carrier, Inspected};
use super::*;

fn request(nesting: &[Encapsulation]) -> Vec<u8> {
    Conversation::IP4.frames(nesting).swap_remove(3)
}

fn push(tunnels: &mut Tunnels, bytes: &[u8]) -> Vec<(Role, Vec<u8>)> {
    let mut all = Vec::new();
    let frame = Frame {
        bytes,
        wire_length: bytes.len() as u32,
        stamp_ns: 1,
    };
    tunnels.push(frame, |frame, role| {
        assert_eq!(
            (frame.wire_length as usize, frame.stamp_ns),
            (frame.bytes.len(), 1)
        );
        all.push((role, frame.bytes.to_vec()));
    });
    all
}

fn delivered(bytes: &[u8]) -> Vec<(Role, Vec<u8>)> {
    push(&mut Tunnels::default(), bytes)
}

#[test]
fn frames_that_suricata_decodes_pass_unchanged() {
    for nesting in [
        &[][..],
        &[QinQ],
        &[Mpls],
        &[Gre],
        &[Erspan, Vxlan],
        &[Geneve],
        &[Teredo],
        &[Tzsp],
    ] {
        let frame = request(nesting);
        assert_eq!(delivered(&frame), [(Inspected, frame)], "{nesting:?}");
    }
}

#[test]
fn link_tags_are_removed_and_vlan_tags_kept() {
    let frame = request(&[Vlan, SecurityGroupTag, TimeTag]);
    assert_eq!(delivered(&frame), [(Inspected, request(&[Vlan]))]);
}

#[test]
fn carrier_is_delivered_before_its_content_and_without_that_payload() {
    let frame = request(&[Vlan, Gtp]);
    let [(role, carrier), content] = delivered(&frame).try_into().unwrap();
    assert_eq!((role, content), (Carrier, (Inspected, request(&[Vlan]))));
    assert_eq!((&carrier[..44], carrier.len()), (&frame[..44], frame.len()));
    assert!(carrier.ends_with(&[0; MARK.len() + 1]));
}

#[test]
fn mirrored_frame_lacks_the_tags_of_its_carrier() {
    let frame = tagged(&request(&[Erspan3, Vlan]), 7);
    assert_eq!(delivered(&frame)[1], (Inspected, request(&[Vlan])));
}

#[test]
fn sealed_carrier_keeps_its_headers_and_its_sum() {
    let frame = request(&[LinuxVxlan]);
    let (role, sealed) = delivered(&frame).swap_remove(0);
    let sum = |frame: &[u8]| {
        let bytes = frame.iter().zip([256, 1].into_iter().cycle());
        bytes.map(|(byte, weight)| u32::from(*byte) * weight).sum::<u32>() % 0xffff
    };
    let headers = 50..frame.len() - MARK.len() - 1;
    assert_eq!(
        (role, sealed[49], &sealed[headers.clone()]),
        (Carrier, 1, &frame[headers])
    );
    assert_eq!(sum(&sealed), sum(&frame));
}

#[test]
fn payload_without_a_packet_is_no_tunnel() {
    let mut frame = request(&[LinuxVxlan]);
    frame[64] = 0x11;
    assert_eq!(delivered(&frame), [(Inspected, frame)]);
}

#[test]
fn fragments_are_reassembled_in_any_order() {
    for tunnel in [Gtp, LinuxVxlan, Erspan3, InIp4] {
        let parts = fragments(&request(&[tunnel]));
        for [one, other] in [[0, 1], [1, 0]] {
            let mut tunnels = Tunnels::default();
            assert_eq!(push(&mut tunnels, &parts[one]).len(), 1);
            assert_eq!(
                push(&mut tunnels, &parts[other])[1..],
                [(Inspected, request(&[]))]
            );
            assert_eq!(tunnels.take_errors(u64::MAX), 0);
        }
    }
}

#[test]
fn missing_fragment_counts_only_for_an_unwrapped_tunnel() {
    for (tunnel, errors) in [(Gtp, 1), (Vxlan, 0)] {
        let mut tunnels = Tunnels::default();
        push(&mut tunnels, &fragments(&request(&[tunnel]))[0]);
        assert_eq!(tunnels.take_errors(u64::MAX), errors);
    }
}

proptest! {
    #[test]
    fn damaged_frame_is_delivered_in_some_form(
        nesting in prop::collection::vec(prop::sample::select(&Encapsulation::ALL[..]), 0..6),
        changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..4),
        length in 0..400_usize,
    ) {
        let mut frame = request(&nesting);
        for (place, value) in changes {
            *place.get_mut(&mut frame) = value;
        }
        frame.truncate(length);
        prop_assert!(!delivered(&frame).is_empty());
    }
}
