//! One log line per decision: user, artifact and reason; never a token or a presigned URL.

use trawl_text::clean;
use trawl_text::sanitize;

use crate::authorize::Grant;
use crate::checks::Identity;
use crate::error::{ApiError, ErrorCode};
use crate::request::Target;

const TARGET: &str = "trawl_gateway::decision";
/// Longest cause of an outage in the log, in bytes.
const MAX_CAUSE_BYTES: usize = 512;

/// Logs a granted download. `delivery` is redirect or stream.
pub fn allowed(request_id: &str, caller: Option<&Identity>, target: &Target, grant: &Grant, delivery: &str) {
    tracing::info!(
        target: TARGET,
        request_id,
        decision = "allowed",
        action = "artifact.download",
        part = target.part().as_str(),
        namespace = target.namespace(),
        name = target.name(),
        job_uid = grant.artifact.job_uid,
        sha256 = grant.artifact.sha256,
        size = grant.size,
        ttl_seconds = grant.ttl.as_secs(),
        delivery,
        username = caller.map(|c| c.username.as_str()),
        user_uid = caller.and_then(|c| c.uid.as_deref()),
        "download decision"
    );
}

/// Refusals of unknown callers and those of rate limits have no bound, so they are only counted, unless the log level is
/// debug.
fn is_logged(caller: Option<&Identity>, error: &ApiError) -> bool {
    let is_unbounded =
        error.code == ErrorCode::RateLimited || caller.is_none() && error.code != ErrorCode::Unavailable;
    !is_unbounded || tracing::enabled!(target: TARGET, tracing::Level::DEBUG)
}

fn cause(error: &ApiError) -> Option<String> {
    error
        .cause
        .as_deref()
        .map(|cause| clean(&sanitize(cause), MAX_CAUSE_BYTES))
}

/// Logs a search, without its terms.
pub fn searched(request_id: &str, caller: Option<&Identity>, kind: &str, error: Option<&ApiError>) {
    if error.is_some_and(|error| !is_logged(caller, error)) {
        return;
    }
    tracing::info!(
        target: TARGET,
        request_id,
        decision = error.map_or("allowed", |error| error.code.decision()),
        kind,
        code = error.map(|error| error.code.as_str()),
        reason = error.map(|error| error.message.as_str()),
        cause = error.and_then(cause),
        username = caller.map(|c| c.username.as_str()),
        user_uid = caller.and_then(|c| c.uid.as_deref()),
        "search decision"
    );
}

/// Logs a download that ended with an error.
pub fn failed(request_id: &str, caller: Option<&Identity>, target: Option<&Target>, error: &ApiError) {
    if !is_logged(caller, error) {
        return;
    }
    tracing::info!(
        target: TARGET,
        request_id,
        decision = error.code.decision(),
        action = "artifact.download",
        code = error.code.as_str(),
        reason = error.message,
        cause = cause(error),
        part = target.map(|t| t.part().as_str()),
        namespace = target.map(Target::namespace),
        name = target.map(Target::name),
        username = caller.map(|c| c.username.as_str()),
        user_uid = caller.and_then(|c| c.uid.as_deref()),
        "download decision"
    );
}
