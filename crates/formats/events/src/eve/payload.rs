//! The parts of an alert that only go to the archive, because they are payload.

use std::borrow::Cow;

use trawl_artifact::alert_match::{AlertMatch, Direction};

use super::LoggedFrame;
use crate::details::Signature;
use crate::fields::{Fields, Raw};

/// With the rest of its alert, a match of this size fits into a description of the archive.
const MAX_MATCH_BYTES: usize = 6 << 10;
/// The objects and lists of an alert that describe no transaction.
const ENVELOPE: [&str; 10] = [
    "alert",
    "ether",
    "firewall",
    "flow",
    "frame",
    "metadata",
    "packet_info",
    "tunnel",
    "verdict",
    "vlan",
];

#[derive(Debug, Default)]
pub struct AlertPayload {
    pub frame: Option<LoggedFrame>,
    pub matched: Option<Box<AlertMatch>>,
}

pub(super) fn alert_match(record: &Fields, signature: &Signature) -> Box<AlertMatch> {
    let mut matched = AlertMatch {
        rule: signature.rule.as_ref().map(|text| text.as_str().into()),
        rule_truncated: signature.rule_truncated == Some(true),
        direction: record
            .if_valid::<Cow<str>>("direction")
            .and_then(|text| match text.as_ref() {
                "to_server" => Some(Direction::ToServer),
                "to_client" => Some(Direction::ToClient),
                _ => None,
            }),
        flow_start: signature.flow_start,
        ..AlertMatch::default()
    };
    // For a rule on the raw stream, Suricata logs whichever transaction is open.
    if record.if_valid("tx_guessed") != Some(true) {
        matched.tx_id = record.if_valid("tx_id");
        let objects = record.iter().filter_map(|(name, raw)| match raw {
            Raw::Json(text) if text.starts_with(['{', '[']) && !ENVELOPE.contains(&name) => {
                Some((name.to_owned(), serde_json::from_str(text).ok()?))
            }
            _ => None,
        });
        matched.transaction = objects.collect();
    }
    matched.shorten_to(MAX_MATCH_BYTES);
    Box::new(matched)
}
