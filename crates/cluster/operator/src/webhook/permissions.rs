//! Checks permissions on synthetic subresources by SubjectAccessReview.

use std::time::Duration;

use k8s_openapi::api::authorization::v1::{ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec};
use kube::api::PostParams;
use kube::{Api, Client};
use trawl_admission::Permission;
use trawl_admission::review::AdmissionRequest;
use trawl_api::names::GROUP;

const TIMEOUT: Duration = Duration::from_secs(3);

pub struct Permissions(Api<SubjectAccessReview>);

impl Permissions {
    pub fn new(client: Client) -> Self {
        Self(Api::all(client))
    }

    /// Whether the caller has `permission` on the CaptureJob of the request. `Err` says why that is unknown.
    pub async fn check(&self, admission: &AdmissionRequest, permission: Permission) -> Result<bool, String> {
        let user = &admission.user_info;
        let attributes = ResourceAttributes {
            group: Some(GROUP.into()),
            resource: Some("capturejobs".into()),
            subresource: Some(permission.subresource.into()),
            verb: Some(permission.verb.into()),
            namespace: Some(admission.namespace.clone()),
            name: Some(admission.name.clone()),
            ..ResourceAttributes::default()
        };
        let review = SubjectAccessReview {
            spec: SubjectAccessReviewSpec {
                resource_attributes: Some(attributes),
                user: Some(user.username.clone()),
                uid: Some(user.uid.clone()),
                groups: user.groups.clone(),
                extra: user.extra.clone(),
                ..SubjectAccessReviewSpec::default()
            },
            ..SubjectAccessReview::default()
        };
        match tokio::time::timeout(TIMEOUT, self.0.create(&PostParams::default(), &review)).await {
            Ok(Ok(review)) => Ok(review.status.is_some_and(|status| status.allowed)),
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot review the access of a caller");
                Err(format!(
                    "{permission} could not be checked; see the log of trawl-operator"
                ))
            }
            Err(_) => Err(format!("the check of {permission} timed out")),
        }
    }
}
