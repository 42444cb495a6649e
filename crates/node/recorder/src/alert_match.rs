//! Writes what an alert has matched into each file of the alert.
//!
//! The rule comes with the recording's spec. The transaction is payload, which no CaptureJob or pod spec may have, so
//! only the archive stores the transaction.

use std::fs::File;
use std::io;
use std::time::Duration;

use serde::Deserialize;
use trawl_artifact::alert_match::{AlertMatch, COMMENT_PREFIX};
use trawl_artifact::archive::ArchiveRequest;
use trawl_artifact::verify::timestamp;
use trawl_config::pods::RecordingSpec;
use trawl_control::validation::MAX_DESCRIPTION_BYTES;
use trawl_control::{Client, ListArchive};

use crate::request::tap_identity;

const MEMBER: &str = r#","match":"#;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct Description {
    #[serde(rename = "match")]
    matched: AlertMatch,
}

/// The request's description with the match as a further member. A snaplen limits payload, so a request with a snaplen
/// gets no transaction.
pub(crate) fn describe(request: &ArchiveRequest, matched: &AlertMatch) -> Option<String> {
    let (members, mut matched) = (request.description.strip_suffix('}')?, matched.clone());
    if request.snaplen > 0 {
        matched.transaction.clear();
    }
    matched.shorten_to(MAX_DESCRIPTION_BYTES.checked_sub(request.description.len() + MEMBER.len())?);
    Some([members, MEMBER, &matched.to_json(), "}"].concat())
        .filter(|text| text.len() <= MAX_DESCRIPTION_BYTES)
}

/// Asks the archive for the match of an event. The file is complete without the match, so a failure is only logged.
pub(crate) async fn fetch_from_archive(
    daemon: &Client,
    spec: &RecordingSpec,
    fingerprint: &str,
) -> Option<AlertMatch> {
    let pages = async {
        let (mut cursor, mut best) = (Some(0), None::<AlertMatch>);
        while let Some(next) = cursor.filter(|_| best.as_ref().is_none_or(|best| best.transaction.is_empty()))
        {
            let request = ListArchive {
                tap: tap_identity(&spec.tap),
                fingerprint: Some(fingerprint.into()),
                since_ns: 0,
                until_ns: None,
                cursor: next,
            };
            let page = daemon
                .list_archive(request)
                .await
                .map_err(|error| error.to_string())?;
            // Two policies may have stored the event, and only one with the transaction.
            let stored = page
                .events
                .iter()
                .filter_map(|event| serde_json::from_str::<Description>(&event.description).ok());
            best = stored
                .map(|stored| stored.matched)
                .chain(best)
                .max_by_key(|matched| matched.transaction.len());
            cursor = page.next;
        }
        Ok(best)
    };
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, pages).await;
    found
        .unwrap_or_else(|_| Err("timed out".to_owned()))
        .unwrap_or_else(|error: String| {
            tracing::warn!(error, "cannot read from the archive what the alert has matched");
            None
        })
}

/// What the archive has of the alert, with the rule of the spec unless the archive has that text whole.
pub(crate) fn of_recording(spec: &RecordingSpec, archived: Option<AlertMatch>) -> Option<AlertMatch> {
    let details = spec.trigger_packet.as_ref().map(|packet| &packet.details);
    let lacks_rule = archived
        .as_ref()
        .is_none_or(|matched| matched.rule.is_none() || matched.rule_truncated);
    let Some(details) = details.filter(|details| details.rule.is_some() && lacks_rule) else {
        return archived;
    };
    Some(AlertMatch {
        rule: details.rule.clone(),
        rule_truncated: details.is_rule_truncated,
        flow_start: details.flow_start_ns.and_then(timestamp),
        ..archived.unwrap_or_default()
    })
}

/// Adds the comment, shortened to the room in the file. A file that may not have the alert's payload gets no transaction.
pub(crate) fn add_to_file(
    file: &File,
    spec: &RecordingSpec,
    matched: &AlertMatch,
    has_event: bool,
) -> io::Result<()> {
    /// The header and the padding of an option.
    const OPTION_BYTES: u64 = 8;
    let mut matched = matched.clone();
    if spec.snaplen > 0 || !has_event {
        matched.transaction.clear();
    }
    let used = file.metadata()?.len() + OPTION_BYTES + COMMENT_PREFIX.len() as u64;
    let room = spec
        .max_size_bytes
        .saturating_sub(used)
        .min(MAX_DESCRIPTION_BYTES as u64) as usize;
    matched.shorten_to(room);
    if matched.to_json().len() > room {
        return Ok(());
    }
    let comment = matched.to_comment();
    crate::join::append_if_possible(file, &[comment], "what the alert has matched")
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_artifact::verdict::Verdict;
    use trawl_config::pods::TriggerPacket;
    use trawl_pcapng::write::{self, FileHeader};

    use super::*;
    use crate::{Recording, capture_file, run_record_path};

    const RULE: &str = r#"alert tcp any any -> any any (content:"bot_id="; sid:1;)"#;

    fn spec(rule: &str) -> RecordingSpec {
        let identity = json!({"namespace": "n", "name": "x", "uid": "u"});
        let spec = json!({"job": identity, "tap": identity, "node": "n", "durationMs": 1000, "maxSizeBytes": 1 << 20,
            "snaplen": 0, "triggerNs": 1});
        RecordingSpec {
            trigger_packet: Some(TriggerPacket {
                filter: "tcp".into(),
                digest: None,
                details: serde_json::from_value(json!({"rule": rule})).unwrap(),
            }),
            ..serde_json::from_value(spec).unwrap()
        }
    }

    /// Finishes a file without a daemon, and so without an archive. `room` is the distance to its size limit.
    fn match_in_file(rule: &str, room: u64) -> Option<AlertMatch> {
        let mut bytes = write::header(&FileHeader {
            comments: &[Verdict::placeholder().to_comment()],
            ..FileHeader::default()
        });
        write::packet_head(&mut bytes, 1, 60, 60, None);
        bytes.extend([0; 60]);
        write::packet_tail(&mut bytes, 60, None);
        let started = json!({"interface": "i", "mode": "af-packet", "startedAtNs": 1, "requestedFromNs": 1, "coveredFromNs": 1});
        let record =
            json!({"started": started, "capturedVersion": "0", "leadMs": 0, "notes": {"omissions": []}});
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("capture");
        std::fs::write(&path, &bytes).unwrap();
        std::fs::write(run_record_path(&path), record.to_string()).unwrap();
        let spec = RecordingSpec {
            max_size_bytes: bytes.len() as u64 + room,
            ..spec(rule)
        };
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(Recording::salvage(&spec, &path)).unwrap();
        let file = capture_file::measure(&mut capture_file::open(&path).unwrap()).unwrap();
        assert!(file.measured.size_bytes <= spec.max_size_bytes);
        AlertMatch::of_file(&file.measured.salvageable.comments)
    }

    #[test]
    fn file_has_the_rule_without_an_archive_as_far_as_it_fits() {
        let whole = match_in_file(RULE, 9000).unwrap();
        assert_eq!((whole.rule.as_deref(), whole.rule_truncated), (Some(RULE), false));
        assert!(match_in_file(&RULE.repeat(9), 200).unwrap().rule_truncated);
        assert_eq!(match_in_file(RULE, 0), None);
    }

    #[test]
    fn transaction_of_the_archive_joins_the_rule_of_the_spec() {
        let archived = json!({"rule": "alert", "ruleTruncated": true, "transaction": {"http": {"url": "/"}}});
        let matched = of_recording(&spec(RULE), serde_json::from_value(archived).ok());
        assert_eq!(
            json!(matched),
            json!({"rule": RULE, "transaction": {"http": {"url": "/"}}})
        );
    }
}
