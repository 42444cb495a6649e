//! Any bytes as the answer of a switch over REST and SSH, as its Secret, as its published counters and as an annex: no panic.
#![no_main]

use jiff::Timestamp;
use libfuzzer_sys::fuzz_target;
use trawl_api::{ManagedMirror, MirrorProvider};
use trawl_artifact::annex::Annex;
use trawl_lifecycle::mirror::counters::Series;
use trawl_lifecycle::mirror::{Identity, plan};
use trawl_routeros::Credential;
use trawl_routeros::parsers::{Tables, counters, parse_output, parse_response, parse_rows};

const KEYS: [&str; 6] = [
    "address",
    "username",
    "password",
    "ca.crt",
    "sshHostKey",
    "sshPrivateKey",
];

fuzz_target!(|bytes: &[u8]| {
    assert!(parse_response(400, bytes).is_err());
    let over_ssh = parse_output(bytes).ok().and_then(|text| parse_rows(&text).ok());
    for rows in [parse_response(200, bytes).ok(), over_ssh].into_iter().flatten() {
        counters(&rows);
        for id in rows.iter().filter_map(|row| row.id().ok()) {
            assert!(id.as_str()[1..].bytes().all(|byte| byte.is_ascii_hexdigit()));
        }
        let version = rows
            .iter()
            .find_map(|row| row.text("version"))
            .unwrap_or_default()
            .into();
        let tables = Tables {
            switches: rows.clone(),
            ports: rows.clone(),
            rules: rows.clone(),
            bridge_ports: rows,
        };
        if let Ok(switch) = tables.switch(&Identity {
            version,
            ..Identity::default()
        }) {
            assert!(!switch.to_string().contains(char::is_control));
            assert_eq!(plan::revert(&switch, &ManagedMirror::default()), []);
        }
    }
    for &provider in MirrorProvider::ALL {
        let _ = Credential::parse(provider, "switch", KEYS.map(|key| (key.into(), bytes.into())));
    }
    let window = Timestamp::UNIX_EPOCH..Timestamp::UNIX_EPOCH;
    let _ = serde_json::from_slice(bytes).map(|series: Series| series.loss(&window).to_string());
    let _ = Annex::from_json(bytes, "0").map(|annex| annex.mirror_loss.to_string());
});
