//! Any bytes as a block of the archive, and so as the frames of a flow: the export stays within its size, and its counts add up.
#![no_main]

use trawl_control::{Authentication, ChecksumAlgorithm};
use trawl_dataplane::{CaptureSpec, export_flow};
use trawl_filter::Filter;
use trawl_history::archive::{FlowPart, StoredFlow};

const MAX_SIZE: u64 = 2000;

libfuzzer_sys::fuzz_target!(|block: &[u8]| {
    let parts = FlowPart::decode(block, 0).unwrap_or_default();
    let Some(event) = parts.iter().find_map(|part| part.events.first().cloned()) else {
        return;
    };
    let spec = CaptureSpec {
        filter: Filter::Everything,
        filter_text: String::new(),
        trigger_ns: None,
        pre_trigger_ns: 0,
        duration_ns: 1,
        max_size: MAX_SIZE,
        snaplen: 0,
        drop_duplicates: false,
        comments: Vec::new(),
        interface: "mirror0".into(),
        application: "fuzz".into(),
        speed: None,
        checksum: ChecksumAlgorithm::Crc32,
        event: None,
        flow_starts: false,
    };
    let flow = StoredFlow {
        event,
        parts,
        is_cut: false,
        authentication: Authentication::NoKey,
    };
    let ended = export_flow(
        &flow,
        None,
        &spec,
        tempfile::tempfile().expect("a temporary file"),
        1,
    )
    .ended;
    assert!(ended.bytes <= MAX_SIZE && ended.balance.adds_up() && ended.balance.written == ended.packets);
});
