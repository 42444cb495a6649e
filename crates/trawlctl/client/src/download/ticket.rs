//! Gets a ticket for the gateway from the API server, as the user of the kubeconfig.

use k8s_openapi::api::authentication::v1::{SelfSubjectReview, UserInfo};
use kube::api::PostParams;
use kube::core::Status;
use kube::{Api, Client};
use trawl_ticket::{DownloadTicket, WRONG_USER_MESSAGE};

use super::response::TransferError;
use super::token::{ADVICE, Token};
use crate::connect::api_failure;
use crate::roles::Permission;
use crate::search::PERMISSION_HINT;

/// Advice for a user whom RBAC keeps from tickets or from the service proxy.
pub const ROLE_HINT: &str = "check the namespace (-n), and ask the administrator for the role trawl-download-tickets, \
                             or for one that includes it, such as trawl-analyst";

/// What a ticket is good for.
pub enum Purpose {
    /// A file of the capture with this name.
    Download(String),
    Search,
}

/// Why the API server did not store a ticket.
///
/// The admission policies in `deploy/base/download-tickets.yaml` give all their denials the same reason, so only their
/// messages tell them apart. They are matched here alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The ticket names another user than its creator.
    WrongUser,
    DownloadForbidden,
    SearchForbidden,
    TooLarge,
    TooMany,
    /// The user has a ticket that a running gateway would have deleted.
    NotDeleted,
}

impl Rejection {
    /// Returns `None` for any other error, such as a refusal by RBAC.
    pub fn of(status: &Status) -> Option<Self> {
        let mentions = |words| status.message.contains(words);
        match status.code {
            403 if mentions(WRONG_USER_MESSAGE) => Some(Self::WrongUser),
            403 if mentions("capturejobs/download") => Some(Self::DownloadForbidden),
            403 if mentions("list on observations") => Some(Self::SearchForbidden),
            403 if mentions("metadata of a ticket") => Some(Self::TooLarge),
            403 if mentions("too many unused tickets") => Some(Self::TooMany),
            403 if mentions("your expired tickets") => Some(Self::NotDeleted),
            _ => None,
        }
    }
}

/// The user that the API server takes this client for.
pub async fn whoami(client: &Client) -> Result<UserInfo, kube::Error> {
    let reviews: Api<SelfSubjectReview> = Api::all(client.clone());
    let review = reviews
        .create(&PostParams::default(), &SelfSubjectReview::default())
        .await?;
    Ok(review
        .status
        .and_then(|status| status.user_info)
        .unwrap_or_default())
}

/// Creates a ticket for one request, and returns its secret.
pub async fn create(client: &Client, namespace: &str, purpose: &Purpose) -> Result<Token, kube::Error> {
    let mut random = [0; 32];
    getrandom::fill(&mut random).map_err(|error| kube::Error::Service(error.into()))?;
    let user = whoami(client).await?;
    let (ticket, secret) = match purpose {
        Purpose::Download(name) => DownloadTicket::issue(&random, name, user),
        Purpose::Search => DownloadTicket::issue_for_search(&random, user),
    };
    let tickets: Api<DownloadTicket> = Api::namespaced(client.clone(), namespace);
    tickets.create(&PostParams::default(), &ticket).await?;
    Ok(Token::of_ticket(secret))
}

/// Explains why [`create`] failed, and decides whether to try again.
pub fn explain(namespace: &str, purpose: &Purpose, error: &kube::Error) -> TransferError {
    let what = match purpose {
        Purpose::Download(_) => "cannot get a download ticket",
        Purpose::Search => "cannot get a ticket for the search",
    };
    let failure = api_failure(what, namespace, error);
    let retry = |failure| TransferError::Retryable { failure, wait: None };
    let kube::Error::Api(status) = error else {
        return retry(failure);
    };
    match (status.code, Rejection::of(status)) {
        (429 | 500.., _) => retry(failure.hint("try again later")),
        (_, Some(Rejection::WrongUser)) => retry(failure.hint(format!(
            "the API server describes you differently in each request; give a token instead, {ADVICE}"
        ))),
        (_, Some(Rejection::DownloadForbidden)) => failure.hint(Permission::DOWNLOAD.advice()).into(),
        (_, Some(Rejection::SearchForbidden)) => failure.hint(PERMISSION_HINT).into(),
        (_, Some(Rejection::TooLarge)) => failure
            .hint("ask the administrator which admission webhook adds labels or annotations to DownloadTickets")
            .into(),
        (_, Some(Rejection::TooMany)) => retry(failure.hint(
            "they are deleted within two minutes; stop any program that creates tickets in your name and does not use them",
        )),
        (_, Some(Rejection::NotDeleted)) => retry(failure.hint("check that the gateway runs: trawlctl doctor")),
        (403, _) => failure.hint(ROLE_HINT).into(),
        _ => failure.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejection(code: u16, message: &str) -> Option<Rejection> {
        Rejection::of(&Status::failure(message, "").with_code(code))
    }

    #[test]
    fn denials_of_the_deployed_policy_are_recognized() {
        let manifests = include_str!("../../../../../deploy/base/download-tickets.yaml");
        let messages = manifests
            .lines()
            .filter_map(|line| line.strip_prefix("      message: "));
        assert_eq!(
            Vec::from_iter(messages.map(|message| rejection(403, message))),
            [
                Some(Rejection::WrongUser),
                Some(Rejection::DownloadForbidden),
                Some(Rejection::SearchForbidden),
                // trawlctl never sets finalizers.
                None,
                Some(Rejection::TooLarge),
                Some(Rejection::TooMany),
                Some(Rejection::NotDeleted),
            ]
        );
    }

    #[test]
    fn refusal_by_rbac_is_no_rejection_of_the_policy() {
        assert_eq!(
            rejection(403, r#"User "a" cannot create resource "downloadtickets""#),
            None
        );
    }
}
