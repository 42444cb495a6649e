//! Any bytes as a frame of a feed: it is a fragment exactly when it names a datagram, and only the last can be a later one.
//! The flow table takes it, and the frames that it has between separators. The first frame of a flow is never cut.
//! The proof takes the same frames, and claims neither an unrecorded period nor a close without a connection.
#![no_main]

use trawl_filter::flow_table::{FlowMark, FlowTable, TrackingOptions};
use trawl_filter::{Conversation, Fragment, IndexKey};
use trawl_proof::{FlowEnd, FlowKind, Frame, Periods, prove};

libfuzzer_sys::fuzz_target!(|frame: &[u8]| {
    let (conversation, mut firsts) = (Conversation::of(frame), Vec::new());
    Fragment::visit(frame, |fragment| firsts.push(fragment.is_first));
    assert_eq!(conversation.is_fragment, !firsts.is_empty());
    assert!(firsts.iter().rev().skip(1).all(|is_first| *is_first));
    assert!(conversation.hash([1, 2]).direction <= 1);

    let (mut table, mut keys) = (FlowTable::new(0), Vec::<Vec<IndexKey>>::new());
    table.prepare(TrackingOptions {
        routes: true,
        streams: true,
        verdicts: false,
    });
    let frames = std::iter::once(frame).chain(frame.split(|byte| *byte == 0xfe));
    check_proof(frames.clone());
    for (number, frame) in frames.enumerate() {
        let tracked = table.track(&table.decode(frame, 1500, 1), number as u64);
        assert!(number > 0 || tracked.mark == FlowMark::of(frame));
        let mut own = Vec::new();
        IndexKey::visit(frame, |key| own.push(key));
        if tracked.keys_age < u16::MAX {
            let earlier = &keys[number - usize::from(tracked.keys_age)];
            assert!(own.iter().all(|key| earlier.contains(key)));
        }
        keys.push(own);
    }
});

fn check_proof<'a>(frames: impl Iterator<Item = &'a [u8]>) {
    let mut stamp_ns = 0;
    let frames = Vec::from_iter(frames.map(|bytes| {
        // The first byte of the MAC address chooses a pause of up to five hours.
        stamp_ns += bytes.first().map_or(0, |byte| u64::from(*byte).pow(5) * 16);
        Frame::whole(stamp_ns, bytes)
    }));
    let window = 0..stamp_ns + 2;
    for kind in [FlowKind::Tcp, FlowKind::Connectionless] {
        for until_ns in [window.end, window.end / 2] {
            let recorded = Periods::from_iter(std::iter::once(0..until_ns));
            let proof = prove(kind, frames.iter().copied(), &window, &recorded);
            assert_eq!(proof.unrecorded.is_empty(), until_ns == window.end);
            assert!(proof.holes.iter().all(|hole| hole.start <= hole.end));
            assert!(kind == FlowKind::Tcp || proof.end != FlowEnd::Closed);
        }
    }
}
