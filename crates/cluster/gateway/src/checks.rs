//! Checks of what the API server answered: the token, the permission, the state of the CaptureJob, and its manifest.

use std::time::Duration;

use k8s_openapi::api::authentication::v1::{TokenReviewStatus, UserInfo};
use k8s_openapi::api::authorization::v1::SubjectAccessReviewStatus;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::names::GATEWAY_AUDIENCE;
use trawl_api::{CaptureJob, ConditionType, JobPhase, Outcome, conditions};
use trawl_artifact::keys;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::TrustedKeys;
use trawl_text::is_sha256;

use crate::error::{ApiError, ErrorCode};
use crate::request::{Access, Part, Target};

/// Longest validity of a presigned URL.
pub const MAX_TTL: Duration = Duration::from_secs(300);

/// An authenticated user, as the API server describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub username: String,
    pub uid: Option<String>,
    pub groups: Vec<String>,
    pub extra: std::collections::BTreeMap<String, Vec<String>>,
}

/// The user of a reviewed token, which must be valid for the audience of this gateway.
pub fn identity(status: TokenReviewStatus) -> Result<Identity, ApiError> {
    let no = || {
        let message = format!("the token is invalid, or not issued for the audience {GATEWAY_AUDIENCE}");
        ApiError::new(ErrorCode::Unauthenticated, message)
    };
    let audience = status.audiences.iter().flatten().any(|a| a == GATEWAY_AUDIENCE);
    if status.authenticated != Some(true) || !audience {
        return Err(ApiError {
            cause: status.error,
            ..no()
        });
    }
    status.user.and_then(user).ok_or_else(no)
}

/// The identity of a user that has a name.
pub fn user(user: UserInfo) -> Option<Identity> {
    Some(Identity {
        username: user.username.filter(|name| !name.is_empty())?,
        uid: user.uid,
        groups: user.groups.unwrap_or_default(),
        extra: user.extra.unwrap_or_default(),
    })
}

/// Whether a SubjectAccessReview grants the permission.
pub fn access(status: &SubjectAccessReviewStatus, access: Access<'_>) -> Result<(), ApiError> {
    if status.allowed && status.denied != Some(true) {
        return Ok(());
    }
    let message = match access {
        Access::Download(_) => "forbidden: needs the verb get on capturejobs/download in this namespace",
        Access::Unverified(_) => {
            "forbidden: an unverified file also needs the verb create on capturejobs/adopt, which the Role trawl-admin grants"
        }
        Access::Search { .. } => "forbidden: needs the verb list on observations in this namespace",
        Access::Hunt { .. } => "forbidden: needs the verb create on hunts in this namespace",
    };
    Err(ApiError::new(ErrorCode::Forbidden, message))
}

/// An artifact that may be downloaded until `deadline`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Artifact {
    pub job_uid: String,
    pub key: String,
    /// The verified version, if the store keeps versions. Absent for a manifest.
    pub version: Option<String>,
    /// SHA-256 in lower-case hex. Absent for a manifest and an unverified file, whose hashes are not in the status.
    pub sha256: Option<String>,
    pub deadline: Timestamp,
    /// Whether the operator has measured the loss at the switch.
    pub has_annex: bool,
    /// Whether the capture has failed.
    pub is_partial: bool,
    /// Whether nothing vouches for the bytes.
    pub is_unverified: bool,
}

/// What this gateway serves: artifacts in one store, whose manifests are signed with one of some keys.
#[derive(Clone, Debug)]
pub struct Trust {
    /// Name of the store in `status.artifact.profile`.
    pub store_profile: String,
    pub keys: TrustedKeys,
}

/// The artifact of a job, which must not be expired, and must be verified and downloadable unless an unverified one is
/// requested.
pub fn artifact(
    job: &CaptureJob,
    profile: &str,
    target: &Target,
    now: Timestamp,
) -> Result<Artifact, ApiError> {
    let generation = job.metadata.generation.unwrap_or_default();
    let status = job.status.clone().unwrap_or_default();
    let deadline = status.retention_deadline.as_ref().map(|time| time.0);
    if status.is_past_retention(now) {
        return Err(ApiError::new(
            ErrorCode::Expired,
            "the retention period of this capture has ended",
        ));
    }
    if target.wants_unverified() {
        let deadline = deadline.filter(|_| status.has_unverified_file());
        let deadline = deadline.ok_or_else(|| not_downloadable("the capture has no unverified file"))?;
        return Ok(unverified(job, target.part(), deadline));
    }
    if status.has_unverified_file() {
        return Err(not_downloadable(
            "the capture has Failed, and its stored file is unverified; an administrator can ask for that with --unverified, or ?unverified=true",
        ));
    }
    let is_partial = status.phase == Some(JobPhase::Failed) && status.artifact.is_some();
    if is_partial && !target.accepts_partial() {
        return Err(not_downloadable(
            "the capture has Failed, and only a part of it is stored; ask for that with --partial, or ?partial=true",
        ));
    }
    if !is_partial && status.phase != Some(JobPhase::Completed) {
        let phase = status.phase.map_or("not reported yet", JobPhase::as_str);
        return Err(not_downloadable(format!(
            "the capture is not Completed: its phase is {phase}"
        )));
    }
    let required = if is_partial {
        ConditionType::ArtifactVerified
    } else {
        ConditionType::Downloadable
    };
    if !conditions::is_true(&status.conditions, required, generation) {
        return Err(not_downloadable(format!(
            "the capture is not marked {required} at its current generation"
        )));
    }
    let (Some(reference), Some(sha256), Some(deadline)) = (status.artifact, status.sha256, deadline) else {
        return Err(not_downloadable(
            "the status has no artifact with hash and retention deadline",
        ));
    };
    let job_uid = job.uid().unwrap_or_default();
    let namespace = job.namespace().unwrap_or_default();
    let key = keys::capture_key(&namespace, job.stored_uid());
    // The key is derived again: write access to the status of one job must not open the artifacts of others.
    if job_uid.is_empty() || reference.key != key || reference.profile != profile {
        return Err(not_downloadable(
            "the artifact in the status belongs to another job or another store",
        ));
    }
    if !is_sha256(&sha256) {
        return Err(not_downloadable("the status has no SHA-256 in lower-case hex"));
    }
    let (key, version, sha256) = match target.part() {
        Part::Capture => (key, reference.version_id, Some(sha256)),
        Part::Manifest => (keys::manifest_key(&namespace, job.stored_uid()), None, None),
        Part::Annex => (keys::annex_key(&namespace, job.stored_uid()), None, None),
    };
    let has_annex = status
        .conditions
        .iter()
        .any(|c| c.type_ == ConditionType::MirrorComplete.as_str());
    Ok(Artifact {
        job_uid,
        key,
        version,
        sha256,
        deadline,
        has_annex,
        is_partial,
        is_unverified: false,
    })
}

/// An object under the job's own UID, as it is stored.
fn unverified(job: &CaptureJob, part: Part, deadline: Timestamp) -> Artifact {
    let key = match part {
        Part::Capture => keys::capture_key,
        Part::Manifest => keys::manifest_key,
        Part::Annex => keys::annex_key,
    };
    Artifact {
        job_uid: job.uid().unwrap_or_default(),
        key: key(&job.namespace().unwrap_or_default(), job.stored_uid()),
        version: None,
        sha256: None,
        deadline,
        has_annex: false,
        is_partial: false,
        is_unverified: true,
    }
}

/// Checks that the status of a job says what its signed manifest says, for a status can be forged. `capture_size` is
/// that of the stored capture, if that is requested.
pub fn manifest(
    job: &CaptureJob,
    json: &[u8],
    keys: &TrustedKeys,
    capture_size: Option<u64>,
) -> Result<(), ApiError> {
    let refuse = |problem: &str| not_downloadable(format!("{problem}; tell the administrator"));
    let manifest = Manifest::from_json(json).map_err(|_| refuse("the stored manifest cannot be read"))?;
    keys.check(&manifest)
        .map_err(|error| refuse(&error.to_string()))?;
    let status = job.status.clone().unwrap_or_default();
    let agrees = manifest.belongs_to(&job.namespace().unwrap_or_default(), job.stored_uid())
        && manifest.job.name == job.name_any()
        && status.sha256.as_ref() == Some(&manifest.sha256)
        && (status.phase == Some(JobPhase::Failed) || manifest.outcome == Outcome::Succeeded);
    if !agrees {
        return Err(refuse("the status differs from the signed manifest"));
    }
    if capture_size.is_some_and(|size| size != manifest.size_bytes) {
        return Err(refuse(
            "the stored file is not the capture that was signed: its size differs",
        ));
    }
    Ok(())
}

fn not_downloadable(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::NotDownloadable, message)
}

/// Validity of a link that is made at `now`: whole seconds, never past the deadline.
pub fn link_ttl(deadline: Timestamp, now: Timestamp) -> Result<Duration, ApiError> {
    let left = u64::try_from(deadline.as_second().saturating_sub(now.as_second())).unwrap_or_default();
    // Rounding must not exceed the deadline.
    let left = if deadline.subsec_nanosecond() < now.subsec_nanosecond() {
        left.saturating_sub(1)
    } else {
        left
    };
    if left == 0 {
        return Err(ApiError::new(
            ErrorCode::Expired,
            "the retention period of this capture has ended",
        ));
    }
    Ok(Duration::from_secs(left).min(MAX_TTL))
}

#[cfg(test)]
mod tests;
