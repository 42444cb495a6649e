//! Checks that download tickets are installed, that their admission policy is enforced, and who may create them.

use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{ListParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use trawl_ticket::DownloadTicket;

use super::CheckContext;
use super::check::{Check, Outcome};
use crate::download::ticket::{ROLE_HINT, Rejection};

const TICKETS: &str = "tickets";
const ACCESS: &str = "gateway access";
const LIMIT_POLICY: &str = "trawl-unused-tickets";
const ADVICE: &str =
    "apply the manifests of this version; until then, downloads need --token-exec or --token-stdin";

/// Creates a ticket for another user as a dry run, which the policy must refuse.
pub async fn check(context: &CheckContext) -> Check {
    let tickets: Api<DownloadTicket> = Api::namespaced(context.client.clone(), &context.namespace);
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    match tickets.create(&dry_run, &DownloadTicket::policy_probe()).await {
        Ok(_) => Check::fail(
            TICKETS,
            "the admission policy trawl-download-tickets is not enforced",
            ADVICE,
        ),
        Err(kube::Error::Api(status)) if Rejection::of(&status) == Some(Rejection::WrongUser) => {
            Check::ok(TICKETS, "the API server checks who creates them")
        }
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Check::warn(
            TICKETS,
            "are not installed in this namespace, or you may not create them",
            if status.code == 403 { ROLE_HINT } else { ADVICE },
        ),
        Err(error) => Check::of_error(TICKETS, "download tickets", &error),
    }
}

/// Checks who may create tickets and that their number is limited, and returns the worst result.
pub async fn check_access(context: &CheckContext) -> Check {
    let limit = match limit_problem::<ValidatingAdmissionPolicy>(context).await {
        None => limit_problem::<ValidatingAdmissionPolicyBinding>(context).await,
        problem => problem,
    };
    let bindings = check_bindings(context).await;
    limit
        .filter(|limit| limit.outcome != Outcome::Skip || bindings.outcome == Outcome::Ok)
        .unwrap_or(bindings)
}

/// Reads the policy that limits tickets, or its binding. No probe can show it, because it ignores dry runs.
async fn limit_problem<K>(context: &CheckContext) -> Option<Check>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + std::fmt::Debug,
{
    let what = format!("the {} {LIMIT_POLICY}", K::kind(&()));
    let error = Api::<K>::all(context.client.clone())
        .get_metadata(LIMIT_POLICY)
        .await
        .err()?;
    Some(match error {
        kube::Error::Api(status) if status.code == 404 => Check::warn(
            ACCESS,
            format!("{what} is missing, so a user can create any number of tickets"),
            "apply the manifests of this version",
        ),
        error => Check::of_error(ACCESS, &what, &error),
    })
}

/// Warns of the binding to all authenticated users, which an upgrade keeps.
async fn check_bindings(context: &CheckContext) -> Check {
    let api: Api<RoleBinding> = Api::namespaced(context.client.clone(), &context.namespace);
    let bindings = match api.list(&ListParams::default()).await {
        Ok(bindings) => bindings,
        Err(error) => return Check::of_error(ACCESS, "RoleBindings", &error),
    };
    match bindings.into_iter().find(is_broad) {
        Some(binding) => Check::warn(
            ACCESS,
            format!(
                "the RoleBinding {} lets all authenticated users reach the gateway",
                binding.name_any()
            ),
            "Trawl's own roles do not need it; to remove it, see docs/investigate/download.md#permissions",
        ),
        None => Check::ok(
            ACCESS,
            "the role trawl-download-tickets is not bound to all users",
        ),
    }
}

fn is_broad(binding: &RoleBinding) -> bool {
    let mut subjects = binding.subjects.iter().flatten();
    binding.role_ref.name == "trawl-download-tickets"
        && subjects.any(|subject| subject.kind == "Group" && subject.name == "system:authenticated")
}

#[cfg(test)]
mod tests {
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn access_is_not_ok_without_the_limit_on_tickets() {
        for (resource, code, outcome, words) in [
            (
                "policies/",
                404,
                Outcome::Warn,
                "Policy trawl-unused-tickets is missing",
            ),
            (
                "policybindings/",
                404,
                Outcome::Warn,
                "Binding trawl-unused-tickets is missing",
            ),
            ("policies/", 403, Outcome::Skip, "you may not read"),
            ("policies/", 200, Outcome::Ok, "not bound to all users"),
        ] {
            let server = tower::service_fn(move |request: http::Request<Body>| {
                let code = if request.uri().path().contains(resource) {
                    code
                } else {
                    200
                };
                let body = json!({"metadata": {}, "items": [], "code": code}).to_string();
                std::future::ready(
                    http::Response::builder()
                        .status(code)
                        .body(Body::from(body.into_bytes())),
                )
            });
            let context = CheckContext {
                client: kube::Client::new(server, "ns"),
                namespace: "ns".into(),
            };
            let check = check_access(&context).await;
            assert!(
                check.outcome == outcome && check.found.contains(words),
                "{check:?}"
            );
        }
    }
}
