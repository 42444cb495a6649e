//! Checks that download tickets are installed, and that their admission policy is enforced.

use kube::Api;
use kube::api::PostParams;
use trawl_ticket::DownloadTicket;

use super::CheckContext;
use super::check::Check;
use crate::download::ticket::Rejection;

const TICKETS: &str = "tickets";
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
            ADVICE,
        ),
        Err(error) => Check::of_error(TICKETS, "download tickets", &error),
    }
}
