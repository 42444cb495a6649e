//! Stores what an alert has matched with its archived flow, and copies that into the files of the alert.

use std::fs::File;
use std::io;
use std::time::Duration;

use serde::Deserialize;
use trawl_artifact::alert_match::AlertMatch;
use trawl_artifact::archive::ArchiveRequest;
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

/// The request's description with the match as a further member. A snaplen is a limit on payload, so it costs the
/// transaction.
pub(crate) fn describe(request: &ArchiveRequest, matched: &AlertMatch) -> Option<String> {
    let (members, mut matched) = (request.description.strip_suffix('}')?, matched.clone());
    if request.snaplen > 0 {
        matched.transaction.clear();
    }
    matched.shorten_to(MAX_DESCRIPTION_BYTES.checked_sub(request.description.len() + MEMBER.len())?);
    Some([members, MEMBER, &matched.to_json(), "}"].concat())
        .filter(|text| text.len() <= MAX_DESCRIPTION_BYTES)
}

/// Asks the archive for the match of an event. The file is complete without it, so a failure is only logged.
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
            // Two policies may have stored the event, and only one with its transaction.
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

/// Adds the comment if the file has room for it. A file that may not have the alert's payload gets no transaction.
pub(crate) fn add_to_file(
    file: &File,
    spec: &RecordingSpec,
    matched: &AlertMatch,
    has_event: bool,
) -> io::Result<()> {
    /// The header and the padding of an option.
    const OPTION_BYTES: u64 = 8;
    let (mut matched, length) = (matched.clone(), file.metadata()?.len());
    if spec.snaplen > 0 || !has_event {
        matched.transaction.clear();
    }
    matched.shorten_to(MAX_DESCRIPTION_BYTES);
    let comment = matched.to_comment();
    if length + comment.len() as u64 + OPTION_BYTES > spec.max_size_bytes {
        return Ok(());
    }
    crate::join::append_if_possible(file, &[comment], "what the alert has matched")
}
