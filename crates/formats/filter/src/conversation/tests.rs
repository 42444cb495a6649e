use proptest::prelude::*;

use super::*;
use crate::view::GRE;

const GTP_PORT: u16 = 2152;
const TEREDO_PORT: u16 = 3544;
const SEED: [u64; 2] = [0x9e37_79b9_7f4a_7c15, 0xbf58_476d_1ce4_e5b9];

fn ethernet(ethertypes: &[u8], packet: &[u8]) -> Vec<u8> {
    [&[2; 12], ethertypes, packet].concat()
}

fn ip4([from, to]: [u8; 2], protocol: u8, fragment: u16, payload: &[u8]) -> Vec<u8> {
    let length = (20 + payload.len() as u16).to_be_bytes();
    let rest = [64, protocol, 0, 0, 10, 0, 0, from, 10, 0, 0, to];
    [
        &[0x45, 0][..],
        &length,
        &[0, 7],
        &fragment.to_be_bytes(),
        &rest,
        payload,
    ]
    .concat()
}

fn ip6([from, to]: [u8; 2], protocol: u8, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u16).to_be_bytes();
    [
        &[0x60, 0, 0, 0][..],
        &length,
        &[protocol, 64],
        &[from; 16],
        &[to; 16],
        payload,
    ]
    .concat()
}

fn udp([from, to]: [u16; 2], payload: &[u8]) -> Vec<u8> {
    let fields = [from, to, 8 + payload.len() as u16, 0].map(u16::to_be_bytes);
    [fields.as_flattened(), payload].concat()
}

fn tcp([from, to]: [u16; 2]) -> Vec<u8> {
    let rest = [0, 0, 0, 1, 0, 0, 0, 2, 0x50, 0x18, 0, 0, 0, 0, 0, 0];
    [&from.to_be_bytes()[..], &to.to_be_bytes(), &rest, b"hello"].concat()
}

/// An IPv6 packet in every wrapping, with outer headers that depend on `variant`.
fn wrappings(packet: &[u8], variant: u8) -> Vec<Vec<u8>> {
    let frame = ethernet(&[0x86, 0xdd], packet);
    let outer = |protocol, payload: &[u8]| ethernet(&[8, 0], &ip4([variant, 9], protocol, 0, payload));
    let over_udp = |port, header: &[u8], inner: &[u8]| {
        outer(
            UDP,
            &udp([50_000 + u16::from(variant), port], &[header, inner].concat()),
        )
    };
    let vxlan = over_udp(4789, &[8, 0, 0, 0, 0, 0, variant, 0], &frame);
    vec![
        ethernet(
            &[0x88, 0xa8, 0, variant, 0x81, 0, 0, 2, 0x81, 0, 0, 3, 0x86, 0xdd],
            packet,
        ),
        ethernet(&[0x89, 0x26, 0, 0, 0, variant, 0x86, 0xdd], packet),
        ethernet(&[0x88, 0x47, 0, variant, 0, 64, 0, 1, 1, 64], packet),
        ethernet(&[0x88, 0x64, 0x11, 0, 0, variant, 0, 0, 0, 0x57], packet),
        outer(41, packet),
        outer(GRE, &[&[0x20, 0, 0x86, 0xdd, 0, 0, 0, variant], packet].concat()),
        outer(GRE, &[&[0, 0, 0x88, 0xbe], &vxlan[..]].concat()),
        over_udp(6081, &[0, 0, 0x65, 0x58, 0, 0, variant, 0], &frame),
        over_udp(GTP_PORT, &[0x30, 0xff, 0, 0, 0, 0, 0, variant], packet),
        over_udp(
            GTP_PORT,
            &[0x34, 0xff, 0, 0, 0, 0, 0, variant, 0, 0, 0, 0x85, 1, 0, 0, 0],
            packet,
        ),
        over_udp(TEREDO_PORT, &[], packet),
        vxlan,
        frame,
    ]
}

#[test]
fn both_directions_have_one_hash_in_every_wrapping() {
    let there = wrappings(&ip6([1, 2], TCP, &tcp([40_000, 80])), 1);
    let back = wrappings(&ip6([2, 1], TCP, &tcp([80, 40_000])), 2);
    let expected = Conversation::of(there.last().unwrap()).hash(SEED);
    for (number, (there, back)) in there.iter().zip(&back).enumerate() {
        assert_eq!(Conversation::of(there).hash(SEED), expected, "{number}");
        assert_eq!(
            Conversation::of(back).hash(SEED),
            ConversationHash {
                direction: 1 - expected.direction,
                ..expected
            },
            "{number}"
        );
        assert_eq!(
            Conversation::of(there).segment.unwrap().payload_bytes,
            5,
            "{number}"
        );
    }
}

#[test]
fn flows_between_two_hosts_spread_evenly() {
    let mut counts = [0; 4];
    for port in 40_000..44_000 {
        let frame = ethernet(&[8, 0], &ip4([1, 2], TCP, 0, &tcp([port, 443])));
        counts[(Conversation::of(&frame).hash(SEED).value >> 62) as usize] += 1;
    }
    assert!(
        counts.iter().all(|count| (900..1100).contains(count)),
        "{counts:?}"
    );
}

#[test]
fn fragments_of_a_datagram_name_the_same_one() {
    let options_and_fragment = |offset: u8| [44, 0, 0, 0, 0, 0, 0, 0, UDP, 0, 0, offset | 1, 0, 0, 0, 7];
    let datagram = udp([53, 5353], b"12345678");
    let four = [0x2000, 2].map(|fragment| ethernet(&[8, 0], &ip4([1, 2], UDP, fragment, &datagram)));
    let six = [0, 16].map(|offset| {
        let payload = [&options_and_fragment(offset)[..], &datagram].concat();
        ethernet(&[0x86, 0xdd], &ip6([1, 2], 0, &payload))
    });
    let wholes = [
        ethernet(&[8, 0], &ip4([1, 2], UDP, 0, &datagram)),
        ethernet(&[0x86, 0xdd], &ip6([1, 2], UDP, &datagram)),
    ];
    for (frames, whole) in [four, six].into_iter().zip(wholes) {
        let mut found = Vec::new();
        for frame in &frames {
            assert!(Conversation::of(frame).is_fragment && Conversation::of(frame).segment.is_none());
            Fragment::visit(frame, |fragment| found.push(fragment));
        }
        assert_eq!(
            found.iter().map(|f| f.is_first).collect::<Vec<_>>(),
            [true, false]
        );
        assert_eq!(found[0].datagram, found[1].datagram);
        assert!(!Conversation::of(&whole).is_fragment);
        assert_eq!(
            Conversation::of(&frames[0]).hash(SEED),
            Conversation::of(&whole).hash(SEED)
        );
    }
}

proptest! {
    #[test]
    fn shortcut_finds_what_the_whole_parser_finds(
        length in 40usize..160, changes in proptest::collection::vec((12usize..48, any::<u8>()), 0..3),
    ) {
        let plain = [(TCP, tcp([40_000, 80])), (UDP, udp([40_000, 53], &[0; 20]))];
        let plain = plain.map(|(protocol, segment)| ethernet(&[8, 0], &ip4([1, 2], protocol, 0, &segment)));
        let tagged = plain.each_ref().map(|frame| ethernet(&[0x81, 0, 0, 7], &frame[12..]));
        let plain = [plain, tagged].concat();
        prop_assert!(plain.iter().all(|frame| Conversation::of_plain(frame).is_some()));
        for mut frame in wrappings(&ip6([1, 2], TCP, &tcp([40_000, 80])), 1).into_iter().chain(plain) {
            for (at, byte) in &changes {
                frame[*at] = *byte;
            }
            frame.truncate(length);
            prop_assert_eq!(Conversation::of(&frame), Conversation::of_any(&frame));
            let (mut keys, mut all) = (Vec::new(), Vec::new());
            crate::IndexKey::visit(&frame, |key| keys.push(key));
            crate::IndexKey::visit_any(&frame, |key| all.push(key));
            prop_assert_eq!(keys, all);
        }
    }

    #[test]
    fn damaged_frames_are_fragments_exactly_when_they_name_a_datagram(
        length in 0usize..200, changes in proptest::collection::vec((12usize..120, any::<u8>()), 0..4),
    ) {
        for mut frame in wrappings(&ip6([1, 2], TCP, &tcp([40_000, 80])), 1) {
            for (at, byte) in &changes {
                frame.get_mut(*at).into_iter().for_each(|old| *old = *byte);
            }
            frame.truncate(length);
            let mut fragments = 0;
            Fragment::visit(&frame, |_| fragments += 1);
            prop_assert_eq!(Conversation::of(&frame).is_fragment, fragments > 0);
        }
    }
}
