//! Redeems download tickets, limits their number, and deletes those that have expired.
//!
//! The user in a ticket is genuine only if the admission policy was enforced when the ticket was created, and a missing
//! policy admits everything. So the gateway probes it: it creates a ticket for another user as a dry run, which must be
//! refused. Only tickets that are younger than the first of an unbroken series of refusals count.
//!
//! All times are those of the API server, so the clock of this node does not matter.

mod limit;

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, future};
use http::{StatusCode, header};
use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::fmt::rfc2822::DateTimeParser;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::Request;
use kube::runtime::watcher;
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use serde_json::json;
use trawl_api::gateway::RefusalReason;
use trawl_ticket::{DownloadTicket, MAX_EXPIRATION_SECONDS, OVER_LIMIT_LABEL, WRONG_USER_MESSAGE};

use crate::backend::with_timeout;
use crate::checks::{self, Identity};
use crate::error::{ApiError, ErrorCode};
use crate::request::Access;
use limit::UnusedTickets;

const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// Pause after a sweep that failed, as it does while the manifests are still being applied.
const SWEEP_RETRY: Duration = Duration::from_secs(5);
/// Tickets per list request. Those of a user with many groups are large.
const PAGE_SIZE: u32 = 50;
/// Tickets that are labelled at once, so that the excess of one user does not delay the limit of the next.
const LABELS_AT_ONCE: usize = 16;
/// A label can change a ticket after it was read. Deleting it regardless would miss a new finalizer, with which several
/// replicas could delete it.
const REDEEM_ATTEMPTS: usize = 3;
/// `Retry-After` for a ticket that is not younger than the first probe. Timestamps have whole seconds.
const NEW_TICKET_RETRY: Duration = Duration::from_secs(1);

const NOT_ENFORCED: &str = "the ValidatingAdmissionPolicy trawl-download-tickets is not enforced: apply the manifests of this version again";

/// The tickets of the served namespace.
#[derive(Clone)]
pub struct Tickets {
    api: Api<DownloadTicket>,
    enforced_since: Arc<Mutex<Option<Timestamp>>>,
}

/// What a probe of the admission policy found.
#[derive(Clone, Copy, Debug)]
struct Probe {
    now: Timestamp,
    /// `None` when the policy is not enforced.
    enforced_since: Option<Timestamp>,
}

/// The response to the dry run of a probe.
struct DryRun {
    /// By the clock of the API server.
    now: Timestamp,
    /// Whether the admission policy refused it.
    is_refused: bool,
}

impl Tickets {
    pub fn new(client: Client, namespace: &str) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            enforced_since: Arc::default(),
        }
    }

    /// Deletes the ticket `name`, and returns its user if it was valid for `access`.
    pub async fn redeem(&self, name: &str, access: Access<'_>) -> Result<Identity, ApiError> {
        let outage = |cause| ApiError::unavailable("the API server", cause);
        for _ in 0..REDEEM_ATTEMPTS {
            let ticket = with_timeout("get downloadticket", self.api.get_opt(name)).await;
            let ticket = ticket.map_err(outage)?.ok_or_else(unknown)?;
            let probe = self.probe().await.map_err(outage)?;
            if self.delete(&ticket).await.map_err(outage)? {
                return check(ticket, access, probe);
            }
        }
        Err(unknown())
    }

    /// Deletes expired tickets until the future is dropped. Logs each new problem once.
    pub async fn sweep_forever(self) {
        let mut last = Ok(());
        loop {
            let result = self.sweep().await;
            match &result {
                _ if result == last => {}
                Ok(()) => tracing::info!("download tickets are available"),
                Err(cause) => tracing::warn!(cause, "download tickets are unavailable"),
            }
            tokio::time::sleep(if result.is_ok() {
                SWEEP_INTERVAL
            } else {
                SWEEP_RETRY
            })
            .await;
            last = result;
        }
    }

    /// Labels the tickets beyond the limit of their user, until the future is dropped.
    pub async fn limit_forever(self) {
        let mut unused = UnusedTickets::default();
        trawl_kube::watch::events(self.api.clone(), watcher::Config::default().page_size(PAGE_SIZE))
            .filter_map(|event| future::ready(unused.update(event)))
            .for_each_concurrent(LABELS_AT_ONCE, |name| self.label(name))
            .await;
    }

    /// A failure needs no retry, because the user's next ticket is beyond the limit too.
    async fn label(&self, name: String) {
        let patch = Patch::Merge(json!({"metadata": {"labels": {OVER_LIMIT_LABEL: "true"}}}));
        let params = PatchParams::default();
        match with_timeout("patch downloadticket", self.api.patch(&name, &params, &patch)).await {
            Ok(ticket) => tracing::warn!(
                user = ticket.spec.user.username,
                "a user has too many unused tickets"
            ),
            Err(cause) => tracing::warn!(cause, "cannot label a ticket beyond the limit of its user"),
        }
    }

    /// Probes the policy, and deletes expired tickets.
    pub async fn sweep(&self) -> Result<(), String> {
        let probe = self.probe().await?;
        let mut page = ListParams::default().limit(PAGE_SIZE);
        loop {
            let tickets = with_timeout("list downloadtickets", self.api.list(&page)).await?;
            for ticket in tickets.iter().filter(|ticket| is_expired(ticket, probe.now)) {
                self.delete(ticket).await?;
            }
            page.continue_token = tickets.metadata.continue_.filter(|token| !token.is_empty());
            if page.continue_token.is_none() {
                break;
            }
        }
        probe.enforced_since.map(drop).ok_or_else(|| NOT_ENFORCED.into())
    }

    /// Whether this call deleted the ticket. Of several replicas that try at once, the API server lets one succeed.
    async fn delete(&self, ticket: &DownloadTicket) -> Result<bool, String> {
        let unchanged = DeleteParams::default().preconditions(Preconditions {
            uid: ticket.uid(),
            resource_version: ticket.resource_version(),
        });
        let delete = async {
            match self.api.delete(&ticket.name_any(), &unchanged).await {
                Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
                deleted => deleted.map(|_| true),
            }
        };
        with_timeout("delete downloadticket", delete).await
    }

    async fn probe(&self) -> Result<Probe, String> {
        let DryRun { now, is_refused } =
            with_timeout("probe of downloadtickets", self.create_for_another_user()).await?;
        let mut since = self.enforced_since.lock();
        // The minimum, because the clock may have been set back.
        *since = is_refused.then(|| since.map_or(now, |since| since.min(now)));
        Ok(Probe {
            now,
            enforced_since: *since,
        })
    }

    /// Tries, as a dry run, what the admission policy must refuse.
    async fn create_for_another_user(&self) -> Result<DryRun, Box<dyn std::error::Error + Send + Sync>> {
        let ticket = DownloadTicket::policy_probe();
        let dry_run = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let request = Request::new(self.api.resource_url()).create(&dry_run, serde_json::to_vec(&ticket)?)?;
        let response = self
            .api
            .clone()
            .into_client()
            .send(request.map(Into::into))
            .await?;
        let (head, body) = response.into_parts();
        let body = body.collect_bytes().await?;
        let body = String::from_utf8_lossy(&body);
        let is_refused = is_refused_by_policy(head.status, &body);
        // Admission comes before the conflict with a stored ticket of this name.
        if !is_refused && !head.status.is_success() && head.status != StatusCode::CONFLICT {
            return Err(format!("{}: {}", head.status, body.trim()).into());
        }
        let date = head.headers.get(header::DATE).ok_or("no Date in the answer")?;
        Ok(DryRun {
            now: DateTimeParser::new().parse_timestamp(date.as_bytes())?,
            is_refused,
        })
    }
}

/// Whether the admission policy of tickets refused a request. A denial by RBAC has the same code and reason, and the API
/// server names the policy in no field of its own, so only the message tells them apart.
fn is_refused_by_policy(status: StatusCode, body: &str) -> bool {
    status == StatusCode::FORBIDDEN && body.contains(WRONG_USER_MESSAGE)
}

fn unknown() -> ApiError {
    let message = "the ticket does not exist, was used already, or has expired";
    ApiError::new(ErrorCode::Unauthenticated, message)
}

/// Also true for a ticket from the future, which a clock that was set back leaves.
fn is_expired(ticket: &DownloadTicket, now: Timestamp) -> bool {
    let validity = ticket.spec.expiration_seconds.min(MAX_EXPIRATION_SECONDS);
    let created = ticket.creation_timestamp();
    created.is_none_or(|created| now.as_second().abs_diff(created.0.as_second()) > validity.into())
}

/// The user of a ticket that was just deleted.
fn check(ticket: DownloadTicket, access: Access<'_>, probe: Probe) -> Result<Identity, ApiError> {
    let refuse = |message| ApiError::new(ErrorCode::Unauthenticated, message);
    let Some(enforced_since) = probe.enforced_since else {
        return Err(ApiError::unavailable(
            "the admission policy of tickets",
            NOT_ENFORCED,
        ));
    };
    // A finalizer would keep the ticket after its deletion.
    if !ticket.finalizers().is_empty() {
        return Err(unknown());
    }
    if is_expired(&ticket, probe.now) {
        return Err(refuse("the ticket has expired"));
    }
    if ticket
        .creation_timestamp()
        .is_none_or(|created| created.0 <= enforced_since)
    {
        let message = "the ticket was created before this gateway was ready for it; try again with a new one";
        return Err(ApiError {
            reason: Some(RefusalReason::EarlyTicket),
            retry_after: Some(NEW_TICKET_RETRY),
            ..ApiError::new(ErrorCode::Unavailable, message)
        });
    }
    match access {
        Access::Download(target) if ticket.spec.search || ticket.spec.capture_job != target.name() => {
            return Err(refuse("the ticket is for another capture"));
        }
        Access::Search { .. } | Access::Hunt { .. } if !ticket.spec.search => {
            return Err(refuse("the ticket is not for a search"));
        }
        _ => {}
    }
    checks::user(ticket.spec.user).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::authentication::v1::UserInfo;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::request::{Part, Target};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).expect("time")
    }

    /// Created at second 1000.
    fn ticket() -> DownloadTicket {
        let user = UserInfo {
            username: Some("ana".into()),
            ..UserInfo::default()
        };
        let (mut ticket, _) = DownloadTicket::issue(&[1; 32], "j", user);
        ticket.metadata.creation_timestamp = Some(Time(at(1000)));
        ticket
    }

    fn redeem(ticket: DownloadTicket, now: i64, enforced_since: Option<i64>) -> Result<String, ErrorCode> {
        let target = Target::parse("ns", "ns", "j", Part::Capture).expect("target");
        let probe = Probe {
            now: at(now),
            enforced_since: enforced_since.map(at),
        };
        let user = check(ticket, Access::Download(&target), probe);
        user.map(|user| user.username).map_err(|error| error.code)
    }

    #[test]
    fn ticket_lasts_a_minute_whatever_it_asks_for() {
        let mut greedy = ticket();
        greedy.spec.expiration_seconds = 3600;
        for ticket in [ticket(), greedy] {
            assert_eq!(redeem(ticket.clone(), 1060, Some(0)), Ok("ana".into()));
            for now in [1061, 900] {
                assert_eq!(
                    redeem(ticket.clone(), now, Some(0)),
                    Err(ErrorCode::Unauthenticated)
                );
            }
        }
    }

    #[test]
    fn ticket_counts_only_if_the_policy_was_enforced_before() {
        assert_eq!(redeem(ticket(), 1005, Some(999)), Ok("ana".into()));
        for since in [None, Some(1000), Some(1003)] {
            assert_eq!(redeem(ticket(), 1005, since), Err(ErrorCode::Unavailable));
        }
    }

    #[test]
    fn ticket_that_outlives_its_deletion_is_refused() {
        let mut ticket = ticket();
        ticket.finalizers_mut().push("example.org/keep".into());
        assert_eq!(redeem(ticket, 1001, Some(0)), Err(ErrorCode::Unauthenticated));
    }

    #[test]
    fn denial_by_rbac_does_not_prove_the_policy() {
        let by_policy = format!(
            "ValidatingAdmissionPolicy 'trawl-download-tickets' denied request: {WRONG_USER_MESSAGE}"
        );
        assert!(is_refused_by_policy(StatusCode::FORBIDDEN, &by_policy));
        assert!(!is_refused_by_policy(StatusCode::CREATED, &by_policy));
        let by_rbac = r#"User "a" cannot create resource "downloadtickets""#;
        assert!(!is_refused_by_policy(StatusCode::FORBIDDEN, by_rbac));
    }

    #[test]
    fn early_ticket_is_refused_with_its_reason() {
        let probe = Probe {
            now: at(1001),
            enforced_since: Some(at(1000)),
        };
        let refusal = check(ticket(), Access::Search { namespace: "ns" }, probe).err();
        assert_eq!(
            refusal.and_then(|error| error.reason),
            Some(RefusalReason::EarlyTicket)
        );
    }
}
