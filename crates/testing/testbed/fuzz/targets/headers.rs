//! Any text as a range header: the gateway never promises bytes that are not there, trawlctl never believes it.
#![no_main]

use libfuzzer_sys::fuzz_target;
use trawl_artifact::range::{ContentRange, Selection, content_range, select, unsatisfied_range};

fuzz_target!(|input: (u64, &str)| {
    let (size, text) = input;
    if let Selection::Part(part) = select(text, size) {
        assert!(part.start < part.end && part.end <= size, "{part:?} of {size}");
        let answer = format!("bytes {}-{}/{size}", part.start, part.end - 1);
        let expected = ContentRange {
            first: part.start,
            total: size,
        };
        assert_eq!(content_range(&answer), Some(expected));
    }
    if let Some(ContentRange { first, total }) = content_range(text) {
        assert!(first < total);
    }
    let _ = unsatisfied_range(text);
});
