//! Any bytes as what a program sends to the audit sink: no panic, and what is taken is kept as it was said.
#![no_main]

use libfuzzer_sys::fuzz_target;
use trawl_audit::Entry;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(entry) = serde_json::from_slice::<Entry>(bytes) {
        let kept = serde_json::to_vec(&entry).expect("an entry is JSON");
        assert_eq!(
            serde_json::from_slice::<Entry>(&kept).expect("the same entry"),
            entry
        );
    }
});
