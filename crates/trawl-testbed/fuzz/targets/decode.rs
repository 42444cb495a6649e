//! Any bytes as a frame: the decoder ends, each packet lies behind the one before, and flow, hash and index agree with it.
#![no_main]

use trawl_filter::decode::{self, MAX_DEPTH, Packets};
use trawl_filter::{Conversation, Flow, IndexKey};

libfuzzer_sys::fuzz_target!(|frame: &[u8]| {
    for packets in [Packets::of(frame), Packets::of_ip(frame)] {
        let rests: Vec<_> = packets.map(|packet| packet.network().len()).collect();
        assert!(rests.len() <= MAX_DEPTH + 1 && rests.is_sorted_by(|outer, inner| outer > inner));
    }
    let _ = decode::problem(frame, frame.len() as u32);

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
