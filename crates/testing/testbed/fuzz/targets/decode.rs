//! Any bytes as a frame: the decoder ends, each packet lies behind the one before, and flow, hash and index agree with it.
//! The same bytes as a sequence of frames: unwrapping TZSP ends, and agrees with the decoder. Unwrapping for
//! Suricata ends, and delivers something for each frame.
#![no_main]

use trawl_filter::decode::{self, MAX_DEPTH, Packets};
use trawl_filter::{Conversation, Flow, IndexKey, TzspUnwrapper};
use trawl_inspection::Frame;
use trawl_inspection::tunnels::Tunnels;

/// Separates the frames of a sequence.
const SEPARATOR: u8 = 0xfa;

libfuzzer_sys::fuzz_target!(|frame: &[u8]| {
    decode::configure_ports(&[10_801]);
    let on_port = Packets::of(frame).with_tunnel_port(Some(10_800));
    for packets in [Packets::of(frame), on_port, Packets::of_ip(frame)] {
        let rests: Vec<_> = packets.map(|packet| packet.network().len()).collect();
        assert!(rests.len() <= MAX_DEPTH + 1 && rests.is_sorted_by(|outer, inner| outer > inner));
    }
    let _ = decode::problem(frame, frame.len() as u32);
    let _ = decode::sliced_length(frame, frame.len() as u32);
    let _ = (decode::unknown_tunnel_port(frame), decode::vlans(frame).count());
    unwrap_tzsp(frame.split(|byte| *byte == SEPARATOR));
    unwrap_tunnels(frame.split(|byte| *byte == SEPARATOR).chain([frame]));

    let addresses = Packets::of(frame)
        .innermost_ip()
        .and_then(|packet| packet.addresses());
    assert_eq!(Conversation::of(frame).ip_addresses(), addresses);
    let ends = Flow::of(frame).map(|(flow, _)| flow.endpoints.map(|end| end.address));
    assert_eq!(ends, addresses.map(|[a, b]| [a.min(b), a.max(b)]));
    let mut keys = Vec::new();
    IndexKey::visit(frame, |key| keys.push(key));
    assert!(
        addresses
            .iter()
            .flatten()
            .all(|address| keys.contains(&IndexKey::Address(*address)))
    );
});

fn unwrap_tunnels<'a>(frames: impl Iterator<Item = &'a [u8]>) {
    let mut tunnels = Tunnels::default();
    for bytes in frames {
        let (frame, mut count) = (
            Frame {
                bytes,
                wire_length: bytes.len() as u32,
                stamp_ns: 0,
            },
            0,
        );
        tunnels.push(frame, |frame, _| {
            assert_eq!(frame.bytes.len(), frame.wire_length as usize);
            count += 1;
        });
        assert!((1..=MAX_DEPTH + 2).contains(&count));
    }
}

fn unwrap_tzsp<'a>(frames: impl Iterator<Item = &'a [u8]>) {
    let mut unwrapper = TzspUnwrapper::default();
    for frame in frames {
        let unwrapped = unwrapper.push(frame, 0);
        if let Some(mirrored) = unwrapped.mirrored {
            assert!(mirrored.bytes.len() <= mirrored.wire_length as usize && mirrored.wire_length >= 14);
            let mut is_fragment = false;
            trawl_filter::Fragment::visit(frame, |_| is_fragment = true);
            assert!(is_fragment || decode::mirrored_frame(frame) == Some(mirrored.bytes));
        }
    }
}
