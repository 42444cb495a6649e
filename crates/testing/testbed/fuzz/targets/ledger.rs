//! Any bytes as a ledger: no panic, and what holds as a whole holds again when it is cut after its last whole line.
#![no_main]

use libfuzzer_sys::fuzz_target;
use trawl_audit::verify_reader;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(report) = verify_reader(bytes) {
        assert_eq!(report.bytes + report.unfinished, bytes.len() as u64);
        let whole = verify_reader(&bytes[..report.bytes as usize]).expect("whole lines");
        assert_eq!(
            (whole.records, whole.unfinished, whole.last_hash),
            (report.records, 0, report.last_hash)
        );
    }
});
