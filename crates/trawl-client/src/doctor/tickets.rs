//! Checks that download tickets are installed, that their admission policy is enforced, and who may create them.

use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{ListParams, PostParams};
use kube::{Api, ResourceExt};
use trawl_ticket::DownloadTicket;

use super::CheckContext;
use super::check::Check;
use crate::download::ticket::{ROLE_HINT, Rejection};

const TICKETS: &str = "tickets";
const ACCESS: &str = "gateway access";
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

/// Warns of the binding to all authenticated users, which an upgrade keeps.
pub async fn check_access(context: &CheckContext) -> Check {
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
            "Trawl's own roles do not need it; to remove it, see docs/download.md#permissions",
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
