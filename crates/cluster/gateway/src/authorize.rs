//! Whether a caller may download an artifact now.
//!
//! Each step needs what the step before it returned, so that their order cannot change by accident.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use k8s_openapi::api::authentication::v1::TokenReviewStatus;
use k8s_openapi::api::authorization::v1::SubjectAccessReviewStatus;
use k8s_openapi::jiff::Timestamp;
use parking_lot::Mutex;
use trawl_api::CaptureJob;
use trawl_artifact::keys::manifest_key;
use trawl_audit::Entry;

use crate::audit::RequestContext;
use crate::checks::{self, Artifact, Identity, Trust};
use crate::error::{ApiError, ErrorCode};
use crate::rate_limit::RateLimits;
use crate::request::{Access, BearerToken, Part, Target};

/// The API server, the store, the audit ledger and the clock. An `Err` is an outage, described for the log.
pub trait Backend: Send + Sync + 'static {
    fn now(&self) -> Timestamp;
    fn review_token(
        &self,
        token: &BearerToken,
    ) -> impl Future<Output = Result<TokenReviewStatus, String>> + Send;
    /// Uses up the ticket `name`, and returns its user if it is valid for `access`.
    fn redeem_ticket(
        &self,
        name: &str,
        access: Access<'_>,
    ) -> impl Future<Output = Result<Identity, ApiError>> + Send;
    fn review_access(
        &self,
        caller: &Identity,
        access: Access<'_>,
    ) -> impl Future<Output = Result<SubjectAccessReviewStatus, String>> + Send;
    /// The job, or `None` when it does not exist.
    fn get_job(&self, target: &Target) -> impl Future<Output = Result<Option<CaptureJob>, String>> + Send;
    /// Size of an object in bytes, or `None` when it does not exist. Without `version` that of the newest.
    fn object_size(
        &self,
        key: &str,
        version: Option<&str>,
    ) -> impl Future<Output = Result<Option<u64>, String>> + Send;
    /// The bytes of a manifest, or `None` when it does not exist.
    fn read_manifest(&self, key: &str) -> impl Future<Output = Result<Option<Vec<u8>>, String>> + Send;
    /// Commits a record to the audit ledger.
    fn record(&self, entry: Entry) -> impl Future<Output = Result<(), String>> + Send;
}

/// Permission to download one artifact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    pub artifact: Artifact,
    pub size: u64,
    /// How long a link to the artifact may be valid.
    pub ttl: Duration,
}

/// The result of a request, and the caller if the token was valid.
#[derive(Debug)]
pub struct Decision {
    pub caller: Option<Identity>,
    pub outcome: Result<Grant, ApiError>,
}

/// Decides on a request from `source` for `target`. One without a token counts against no limit.
pub async fn authorize<B: Backend>(
    backend: &B,
    limits: &Mutex<RateLimits>,
    trust: &Trust,
    target: &Target,
    request_id: &str,
    source: IpAddr,
    token: Result<BearerToken, ApiError>,
) -> Decision {
    let access = Access::Download(target);
    let caller = match authenticate(backend, limits, access, source, token).await {
        Ok(caller) => caller,
        Err(error) => {
            return Decision {
                caller: None,
                outcome: Err(error),
            };
        }
    };
    let outcome = match check_identity(limits, &caller, access, source) {
        Ok(()) => grant(backend, trust, target, request_id, &caller).await,
        Err(error) => Err(error),
    };
    Decision {
        caller: Some(caller),
        outcome,
    }
}

pub(crate) async fn authenticate<B: Backend>(
    backend: &B,
    limits: &Mutex<RateLimits>,
    access: Access<'_>,
    source: IpAddr,
    token: Result<BearerToken, ApiError>,
) -> Result<Identity, ApiError> {
    let token = token?;
    limits
        .lock()
        .check_review(source, Instant::now())
        .map_err(|wait| ApiError::rate_limited("too many requests to this gateway", wait))?;
    if let Some(name) = trawl_ticket::name_of(token.expose()) {
        return backend.redeem_ticket(&name, access).await;
    }
    let review = backend.review_token(&token).await;
    let identity = review
        .map_err(|cause| ApiError::unavailable("the API server", cause))
        .and_then(checks::identity);
    // An authenticator may quote the token in its error.
    identity.map_err(|error| ApiError {
        cause: error.cause.map(|cause| cause.replace(token.expose(), "[token]")),
        ..error
    })
}

/// Counts a request against the limit of its user.
pub(crate) fn check_identity(
    limits: &Mutex<RateLimits>,
    caller: &Identity,
    access: Access<'_>,
    source: IpAddr,
) -> Result<(), ApiError> {
    let (mut limits, user, now) = (limits.lock(), &caller.username, Instant::now());
    let (taken, message) = match access {
        Access::Download(_) | Access::Unverified(_) => (
            limits.check_identity(user, now),
            "too many requests of this user: 30 a minute and 10 at once are allowed",
        ),
        Access::Search { .. } | Access::Hunt { .. } => (
            limits.check_search(user, now),
            "too many searches of this user: 120 a minute and 30 at once are allowed",
        ),
    };
    taken.map_err(|wait| ApiError::rate_limited(message, wait))?;
    limits.refund(source);
    Ok(())
}

async fn grant<B: Backend>(
    backend: &B,
    trust: &Trust,
    target: &Target,
    request_id: &str,
    caller: &Identity,
) -> Result<Grant, ApiError> {
    let context = || RequestContext {
        request_id,
        caller,
        target,
        now: backend.now(),
    };
    let unverified = target.wants_unverified().then_some(Access::Unverified(target));
    for access in [Access::Download(target)].into_iter().chain(unverified) {
        let review = backend.review_access(caller, access).await;
        let review = review.map_err(|cause| ApiError::unavailable("the API server", cause))?;
        if let Err(error) = checks::access(&review, access) {
            record_denial(backend, context().denied(&error)).await;
            return Err(error);
        }
    }

    let job = backend
        .get_job(target)
        .await
        .map_err(|cause| ApiError::unavailable("the API server", cause))?;
    let job = job.ok_or_else(|| ApiError::new(ErrorCode::NotFound, "CaptureJob not found"))?;
    let artifact = checks::artifact(&job, &trust.store_profile, target, backend.now())?;

    let store_unavailable = |cause| ApiError::unavailable("the artifact store", cause);
    let not_found = || ApiError::new(ErrorCode::NotFound, "artifact not found in the store");
    let size = backend
        .object_size(&artifact.key, artifact.version.as_deref())
        .await;
    let size = size.map_err(store_unavailable)?.ok_or_else(not_found)?;
    if !target.wants_unverified() {
        let manifest = backend
            .read_manifest(&manifest_key(target.namespace(), job.stored_uid()))
            .await;
        let manifest = manifest.map_err(store_unavailable)?.ok_or_else(not_found)?;
        checks::manifest(
            &job,
            &manifest,
            &trust.keys,
            (target.part() == Part::Capture).then_some(size),
        )?;
    }

    record_grant(backend, context().allowed(&artifact)).await?;
    // After the store and the ledger, whose answers may have taken long.
    let ttl = checks::link_ttl(artifact.deadline, backend.now())?;
    Ok(Grant { artifact, size, ttl })
}

/// Records that a request is allowed. A request that cannot be recorded fails.
pub(crate) async fn record_grant<B: Backend>(backend: &B, entry: Entry) -> Result<(), ApiError> {
    let recorded = backend.record(entry).await;
    recorded.map_err(|cause| ApiError::unavailable("the audit ledger", cause))
}

/// Records that a request is denied. A failure is only logged, because the denial stands without its record.
pub(crate) async fn record_denial<B: Backend>(backend: &B, entry: Entry) {
    let request_id = entry.request_id.clone();
    if let Err(cause) = backend.record(entry).await {
        tracing::error!(request_id, cause, "cannot record a denial");
    }
}

#[cfg(test)]
mod tests;
