use trawl_fixtures::encapsulations::Encapsulation::{Erspan, Tzsp, Vxlan};
use trawl_fixtures::encapsulations::{Conversation, fragments};

use super::*;
use crate::decode::{Problem, problem};

/// The frames that an analyzer gets, and the number of errors.
fn unwrapped(frames: &[Vec<u8>]) -> (Vec<Vec<u8>>, u64) {
    let (mut unwrapper, mut all) = (TzspUnwrapper::default(), Vec::new());
    for frame in frames {
        let result = unwrapper.push(frame, 0);
        all.extend(result.keeps_original.then(|| frame.clone()));
        all.extend(result.mirrored.map(|mirrored| mirrored.bytes.to_vec()));
    }
    (all, unwrapper.take_errors(u64::MAX))
}

/// The same fragment between two IPv6 hosts.
fn over_ip6(fragment: Vec<u8>) -> Vec<u8> {
    let (word, data) = (be16(&fragment, 20).unwrap(), &fragment[34..]);
    let header = [IP6, 0x6000, 0, data.len() as u16 + 8, 0x2c40].map(u16::to_be_bytes);
    let extension = [0x1100, word << 3 | word >> 13 & 1, 0, 7].map(u16::to_be_bytes);
    [
        &fragment[..12],
        header.as_flattened(),
        &fragment[26..34].repeat(4),
        extension.as_flattened(),
        data,
    ]
    .concat()
}

#[test]
fn keeps_one_carrier_a_minute_for_each_sender() {
    let (carrier, plain) = (
        &Conversation::IP4.frames(&[Tzsp])[0],
        &Conversation::IP4.frames(&[])[0],
    );
    let mut unwrapper = TzspUnwrapper::default();
    for (seconds, is_kept) in [(0, true), (59, false), (60, true), (61, false)] {
        let result = unwrapper.push(carrier, seconds * 1_000_000_000);
        assert_eq!(
            (result.keeps_original, result.mirrored.unwrap().bytes),
            (is_kept, &plain[..])
        );
    }
}

#[test]
fn reassembles_fragments_of_both_families_in_any_order() {
    let (parts, plain) = (
        fragments(&Conversation::IP4.frames(&[Tzsp])[3]),
        &Conversation::IP4.frames(&[])[3],
    );
    for [first, later] in &[parts.clone(), parts.map(over_ip6)] {
        let received = [first, later, first, later, later, first].map(Vec::clone);
        let expected = [first, later, plain, plain, later, plain].map(Vec::clone);
        assert_eq!(unwrapped(&received), (expected.into(), 0));
    }
}

#[test]
fn counts_every_datagram_that_lacks_a_fragment() {
    let [first, _] = fragments(&Conversation::IP4.frames(&[Tzsp])[3]);
    let numbered = |id: u16| [&first[..18], &id.to_be_bytes(), &first[20..]].concat();
    assert_eq!(
        unwrapped(&Vec::from_iter((0..3000).map(numbered))),
        (vec![numbered(0)], 3000)
    );
}

#[test]
fn damaged_tzsp_is_counted_and_passed_on() {
    for (what, at, byte) in [
        ("version", 42, 2),
        ("type", 43, 9),
        ("link type", 45, 18),
        ("length of a field", 48, 255),
        ("no end of the fields", 39, 19),
        ("frame of 5 bytes", 39, 25),
        ("header of 2 bytes", 39, 10),
    ] {
        let mut frames = vec![Conversation::IP4.frames(&[Tzsp]).remove(0)];
        frames[0][at] = byte;
        assert_eq!(problem(&frames[0], 0), Some(Problem::Tzsp), "{what}");
        assert_eq!(unwrapped(&frames), (frames, 1), "{what}");
    }
}

#[test]
fn other_traffic_is_unchanged() {
    let mut frames = [&[][..], &[Erspan], &[Vxlan]]
        .map(|nesting| Conversation::IP4.frames(nesting))
        .concat();
    frames.extend(fragments(&Conversation::IP4.frames(&[Vxlan])[3]));
    // A keepalive, and a DNS response to a client that has the port by chance.
    for start in [[1, 4, 0, 0], [1, 0, 0x81, 0x80]] {
        let mut frame = Conversation::IP4.frames(&[Tzsp]).remove(0);
        frame[42..46].copy_from_slice(&start);
        assert_eq!(problem(&frame, 0), None);
        frames.push(frame);
    }
    assert_eq!(unwrapped(&frames), (frames, 0));
}
