//! The two requests that the reporter's Role allows: get the status of its CaptureJob, and apply its own fields there.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use kube::core::Status;
use trawl_api::CaptureJob;
use trawl_api::names::REPORTER_FIELD_MANAGER;

use crate::{Arguments, OwnedStatus};

/// Why the status was not written.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    #[error(
        "CaptureJob {name} was re-created: its UID is {found}, not {expected}; its status is not changed"
    )]
    OtherJob {
        name: String,
        expected: String,
        found: String,
    },
    #[error("another pod has already started the capture of CaptureJob {name}; its status is not changed")]
    OtherPod { name: String },
    #[error("CaptureJob {name} not found")]
    NotFound { name: String },
    #[error("cannot apply the status: {0}")]
    Api(#[source] Box<kube::Error>),
}

impl ReportError {
    /// Whether the same request may succeed later.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Api(_))
    }

    /// Whether the reporter's identity is refused, as it is when its capture has ended.
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self, Self::Api(error) if matches!(&**error, kube::Error::Api(answer) if matches!(answer.code, 401 | 403)))
    }

    /// Whether the job was changed between the two requests. A field of another owner is a conflict as well, but one
    /// that a retry does not solve.
    pub(crate) fn is_outdated(&self) -> bool {
        matches!(self, Self::Api(error) if matches!(&**error, kube::Error::Api(answer)
            if answer.code == 409 && !is_field_conflict(answer)))
    }
}

/// Whether a server-side apply was refused because another manager owns a field. The code and the reason are the same as
/// for an outdated resource version; only the causes differ.
fn is_field_conflict(answer: &Status) -> bool {
    let mut causes = answer.details.iter().flat_map(|details| &details.causes);
    causes.any(|cause| cause.reason == "FieldManagerConflict")
}

/// The version of a job that a status is applied to.
#[derive(Clone, Debug)]
pub(crate) struct JobVersion {
    pub(crate) generation: i64,
    resource_version: String,
    started_at: Option<Time>,
}

/// The CaptureJob that the reporter may change.
pub(crate) struct JobClient {
    api: Api<CaptureJob>,
    name: String,
    uid: String,
}

impl JobClient {
    pub(crate) fn new(client: Client, arguments: &Arguments) -> Self {
        Self {
            api: Api::namespaced(client, &arguments.namespace),
            name: arguments.job.clone(),
            uid: arguments.job_uid.clone(),
        }
    }

    /// The current version of the job.
    pub(crate) async fn version(&self) -> Result<JobVersion, ReportError> {
        let job = self.api.get_status(&self.name).await.map_err(|e| self.error(e))?;
        let found = job.metadata.uid.unwrap_or_default();
        if found != self.uid {
            let (name, expected) = (self.name.clone(), self.uid.clone());
            return Err(ReportError::OtherJob {
                name,
                expected,
                found,
            });
        }
        Ok(JobVersion {
            generation: job.metadata.generation.unwrap_or_default(),
            resource_version: job.metadata.resource_version.unwrap_or_default(),
            started_at: job.status.and_then(|status| status.started_at),
        })
    }

    /// Applies the owned fields without force, so that a field of another owner is an error. The resource version
    /// excludes a re-created job: in a patch of a custom resource's status the API server ignores the UID.
    pub(crate) async fn apply(&self, status: &OwnedStatus, version: &JobVersion) -> Result<(), ReportError> {
        // Kubernetes can run a Job's pod twice. The second runner cannot replace the stored capture, so the status
        // keeps describing the first.
        let seconds = |time: &Option<Time>| time.as_ref().map(|time| time.0.as_second());
        if version.started_at.is_some() && seconds(&version.started_at) != seconds(&status.started_at) {
            return Err(ReportError::OtherPod {
                name: self.name.clone(),
            });
        }
        let patch = serde_json::json!({
            "apiVersion": format!("{}/{}", trawl_api::names::GROUP, trawl_api::names::VERSION),
            "kind": "CaptureJob",
            "metadata": { "name": self.name, "resourceVersion": version.resource_version },
            "status": status,
        });
        let parameters = PatchParams::apply(REPORTER_FIELD_MANAGER);
        let applied = self
            .api
            .patch_status(&self.name, &parameters, &Patch::Apply(&patch))
            .await;
        applied.map(drop).map_err(|error| self.error(error))
    }

    fn error(&self, error: kube::Error) -> ReportError {
        match error {
            kube::Error::Api(answer) if answer.code == 404 => ReportError::NotFound {
                name: self.name.clone(),
            },
            error => ReportError::Api(Box::new(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn conflict(details: &Value) -> ReportError {
        let status = json!({"status": "Failure", "code": 409, "reason": "Conflict", "details": details});
        ReportError::Api(Box::new(kube::Error::Api(
            serde_json::from_value(status).unwrap(),
        )))
    }

    #[test]
    fn field_of_another_manager_is_no_outdated_version() {
        let modified = json!({"name": "a", "group": "trawl.cloud", "kind": "capturejobs"});
        assert!(conflict(&modified).is_outdated());
        let owned = json!({"causes": [{
            "reason": "FieldManagerConflict",
            "message": "conflict with \"kubectl\"",
            "field": ".status.startedAt",
        }]});
        assert!(!conflict(&owned).is_outdated());
    }
}
