//! Any text as the file of `trawlctl restore`: what is accepted keeps its holds, and no job of it would capture again.
#![no_main]

use trawl_api::{LegalHold, adopted_uid};
use trawl_client::backup::file::Backup;
use trawl_client::backup::object::Kind;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Ok(backup) = Backup::parse(&String::from_utf8_lossy(bytes)) else {
        return;
    };
    for item in &backup.items {
        let request = item.to_request();
        assert_eq!(LegalHold::of(&request.metadata), item.hold());
        assert!(item.kind != Kind::CaptureJob || adopted_uid(&request.metadata).is_some());
        serde_json::to_vec(&request).unwrap();
    }
});
