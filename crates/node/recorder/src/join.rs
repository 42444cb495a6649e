//! Lets an event join a capture, and names the joined events in the finished file.

use std::fs::File;
use std::io;
use std::time::Duration;

use jiff::Timestamp;
use trawl_artifact::join::{ALWAYS_NAMED, COMMENT_PREFIX, Coverage, JoinRequest};
use trawl_artifact::verify::timestamp;
use trawl_config::pods::ObjectIdentity;
use trawl_control::validation::{MAX_JOINED, MAX_JOINED_BYTES};
use trawl_control::{Client, Join};
use trawl_text::clean;

use crate::request::tap_identity;

/// The daemon waits a second for a capture that lags. Later events wait for the answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);

/// Asks the daemon what a capture covers. `None` when it does not know the capture, or does not answer.
pub async fn join(daemon: &Client, tap: &ObjectIdentity, request: &JoinRequest) -> Option<Coverage> {
    let nanoseconds = |time: Timestamp| u64::try_from(time.as_nanosecond()).ok();
    let join = Join {
        tap: tap_identity(tap),
        capture: request.capture.clone(),
        is_same_flow: request.is_same_flow,
        from_ns: nanoseconds(request.from)?,
        until_ns: nanoseconds(request.until)?,
        comment: request
            .description
            .as_ref()
            .map(|text| clean(&format!("{COMMENT_PREFIX}{text}"), MAX_JOINED_BYTES)),
    };
    let answer = daemon
        .clone()
        .with_answer_timeout(ANSWER_TIMEOUT)
        .join(join)
        .await;
    let coverage = answer
        .inspect_err(|error| tracing::warn!(capture = request.capture, %error, "cannot ask whether a capture covers an event"))
        .ok()??;
    Some(Coverage {
        from: timestamp(coverage.from_ns)?,
        until: timestamp(coverage.until_ns)?,
        is_final: coverage.is_final,
    })
}

/// Adds the comments to the file, for which the daemon has left room.
pub(crate) fn name_in_file(file: &File, joined: &[String]) -> io::Result<()> {
    // Other clients of the daemon wrote them, and must not be able to add a verdict or a requester.
    let valid = joined
        .iter()
        .filter(|text| text.starts_with(COMMENT_PREFIX))
        .take(MAX_JOINED);
    let mut comments = Vec::from_iter(valid.map(|text| clean(text, MAX_JOINED_BYTES)));
    match comments.len() {
        0 => return Ok(()),
        ALWAYS_NAMED.. => comments.push(format!(
            "{COMMENT_PREFIX}perhaps by further events, which only their decisions name"
        )),
        _ => {}
    }
    append_if_possible(file, &comments, "the joined events")
}

/// A file that cannot grow stays as it is, and is no error.
pub(crate) fn append_if_possible(file: &File, comments: &[String], what: &str) -> io::Result<()> {
    let length = file.metadata()?.len();
    match trawl_pcapng::comment::append(file, comments) {
        Err(error) if file.metadata()?.len() == length => {
            tracing::warn!(%error, "cannot name {what} in the capture file");
            Ok(())
        }
        result => result,
    }
}
