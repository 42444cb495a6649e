//! Download tickets: how a user of the API server proves their identity to the gateway.
//!
//! The gateway must not see a credential of the API server, and a client certificate cannot be passed on at all. So the
//! client chooses a secret and creates a [`DownloadTicket`] that is named by its hash. An admission policy in the API
//! server admits the ticket only if it names its creator. The gateway gets the secret as a bearer token, deletes the
//! ticket, and authorizes the user in it. The definition and the policy are in `deploy/base/download-tickets.yaml`.
#![forbid(unsafe_code)]

use k8s_openapi::api::authentication::v1::UserInfo;
use kube::CustomResource;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Longest and default validity of a ticket.
pub const MAX_EXPIRATION_SECONDS: u32 = 60;
/// How many tickets a user may have at a time. The gateway gives further ones [`OVER_LIMIT_LABEL`].
pub const MAX_UNUSED: usize = 100;
/// While a user has a ticket with this label, the admission policy `trawl-unused-tickets` admits no other.
pub const OVER_LIMIT_LABEL: &str = "gateway.trawl.cloud/over-limit";
/// What the admission policy answers to a ticket that names another user.
pub const WRONG_USER_MESSAGE: &str = "spec.user must be the user who creates the ticket";
/// Carries the bearer token in place of `Authorization` through the service proxy of the API server, which takes that
/// header for itself and removes it.
pub const AUTHORIZATION_HEADER: &str = "x-trawl-authorization";

/// Tells the secret of a ticket from other bearer tokens.
const TOKEN_PREFIX: &str = "trawl-ticket.";
/// Differs between two tokens of one user, so the policy leaves it out.
const CREDENTIAL_ID: &str = "authentication.kubernetes.io/credential-id";

/// Allows one request to the gateway.
#[derive(Clone, Debug, CustomResource, Deserialize, Serialize)]
#[kube(
    group = "gateway.trawl.cloud",
    version = "v1alpha1",
    kind = "DownloadTicket",
    namespaced,
    schema = "disabled"
)]
#[serde(rename_all = "camelCase")]
pub struct DownloadTicketSpec {
    /// Name of the CaptureJob. Empty in a ticket for a search.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub capture_job: String,
    /// Whether the request is a search for observations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub search: bool,
    /// The creator, as a SelfSubjectReview describes them.
    pub user: UserInfo,
    /// Counted from the creation.
    pub expiration_seconds: u32,
}

impl DownloadTicket {
    /// A ticket of `user` for one capture, and the bearer token that redeems it.
    pub fn issue(random: &[u8; 32], capture_job: &str, mut user: UserInfo) -> (Self, String) {
        if let Some(extra) = &mut user.extra {
            extra.remove(CREDENTIAL_ID);
        }
        let token = format!("{TOKEN_PREFIX}{}", hex::encode(random));
        let spec = DownloadTicketSpec {
            capture_job: capture_job.into(),
            search: false,
            user,
            expiration_seconds: MAX_EXPIRATION_SECONDS,
        };
        (Self::new(&hex::encode(Sha256::digest(&token)), spec), token)
    }

    /// A ticket of `user` for one search, and the bearer token that redeems it.
    pub fn issue_for_search(random: &[u8; 32], user: UserInfo) -> (Self, String) {
        let (mut ticket, token) = Self::issue(random, "", user);
        ticket.spec.search = true;
        (ticket, token)
    }

    /// A ticket of a user who does not exist, for a dry run that shows whether the admission policy is enforced.
    pub fn policy_probe() -> Self {
        let user = UserInfo {
            username: Some("trawl:policy-probe".into()),
            ..UserInfo::default()
        };
        Self::issue(&[0; 32], "policy-probe", user).0
    }
}

/// Name of the ticket that a bearer token redeems; `None` for other tokens.
pub fn name_of(token: &str) -> Option<String> {
    token
        .starts_with(TOKEN_PREFIX)
        .then(|| hex::encode(Sha256::digest(token)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticket_holds_the_hash_of_its_token_only() {
        let (ticket, token) = DownloadTicket::issue(&[0xab; 32], "job", UserInfo::default());
        assert_eq!(token, format!("trawl-ticket.{}", "ab".repeat(32)));
        assert_eq!(ticket.metadata.name, name_of(&token));
        assert!(!serde_json::to_string(&ticket).expect("JSON").contains("abababab"));
    }

    #[test]
    fn name_of_a_ticket_does_not_redeem_it() {
        let name = name_of("trawl-ticket.x").expect("name");
        assert_eq!(name_of(&name), None);
        assert_ne!(name_of(&format!("trawl-ticket.{name}")), Some(name));
    }
}
