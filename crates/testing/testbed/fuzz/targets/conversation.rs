//! Any bytes as a frame of a feed: it is a fragment exactly when it names a datagram, and only the last can be a later one.
//! The flow table takes it, and the frames that it has between separators. The first frame of a flow is never cut.
#![no_main]

use trawl_filter::flow_table::{FlowMark, FlowTable, TrackingOptions};
use trawl_filter::{Conversation, Fragment, IndexKey};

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
