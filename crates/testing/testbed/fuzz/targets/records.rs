//! Any bytes as a log of each kind, and as pushed alerts: every observation is one bounded line that reads back valid.
#![no_main]

use libfuzzer_sys::fuzz_target;
use serde_json::{from_value, json};
use trawl_events::{Format, Normalized, Normalizer, Observation, Origin};

const ZEEK_LOGS: [&str; 9] = [
    "conn", "dns", "http", "ssl", "x509", "files", "notice", "weird", "stats",
];

fuzz_target!(|bytes: &[u8]| {
    let _ = serde_json::from_slice::<Observation>(bytes).map(|pushed| pushed.validate());
    let mut normalizer = Normalizer::new(Origin {
        source: from_value(json!({"kind": "Zeek"})).unwrap(),
        tap: from_value(json!({"namespace": "n", "name": "t", "uid": "u"})).unwrap(),
        target: from_value(json!({"node": "n", "interface": "i"})).unwrap(),
    });
    for mut format in ZEEK_LOGS.map(Format::zeek).into_iter().chain([Format::Eve]) {
        for line in bytes.split(|byte| *byte == b'\n') {
            if let Ok(Normalized::Observation(found)) =
                normalizer.normalize(&mut format, line, jiff::Timestamp::MAX)
            {
                let mut written = Vec::new();
                found.write_line(&mut written);
                assert!(written.len() < 32 << 10 && trawl_events::push::count_lines(&written) == 1);
                serde_json::from_slice::<Observation>(&written)
                    .unwrap()
                    .validate()
                    .unwrap();
            }
        }
    }
});
