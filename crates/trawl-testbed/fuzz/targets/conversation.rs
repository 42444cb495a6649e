//! Any bytes as a frame of a feed: it is a fragment exactly when it names a datagram, and only the last can be a later one.
#![no_main]

use trawl_filter::{Conversation, Fragment};

libfuzzer_sys::fuzz_target!(|frame: &[u8]| {
    let (conversation, mut firsts) = (Conversation::of(frame), Vec::new());
    Fragment::visit(frame, |fragment| firsts.push(fragment.is_first));
    assert_eq!(conversation.is_fragment, !firsts.is_empty());
    assert!(firsts.iter().rev().skip(1).all(|is_first| *is_first));
    assert!(conversation.hash([1, 2]).direction <= 1);
});
