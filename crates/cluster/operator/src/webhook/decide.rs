//! Handles a request: decides, records the decision, responds.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};
use trawl_admission::review::{AdmissionRequest, AdmissionResponse, Malformed};
use trawl_admission::{Caller, Operation, Request, Rules, TapReference};
use trawl_api::webhooks::{Hooked, Purpose};
use trawl_audit::{Ledger, LedgerError};

use super::budget::Reservation;
use super::compile_queue::CompileQueue;
use super::permissions::Permissions;
use super::taps::Taps;
use super::{audit_entry, denial};

/// Longest handling of a request. The API server times out after ten seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// Longest decision; the rest of the time is for the audit record.
const DECISION_TIMEOUT: Duration = Duration::from_secs(5);

/// Handles the requests of the API server.
pub struct Webhooks {
    rules: Arc<Rules>,
    ledger: Arc<dyn Ledger>,
    taps: Taps,
    permissions: Permissions,
    pub(super) compile_queue: CompileQueue,
    now: fn() -> Timestamp,
}

impl Webhooks {
    /// Decides by `rules` and records decisions in `ledger`.
    pub fn new(
        rules: Rules,
        ledger: Arc<dyn Ledger>,
        taps: Taps,
        permissions: Permissions,
        now: fn() -> Timestamp,
    ) -> Self {
        let processors = std::thread::available_parallelism().map_or(2, usize::from);
        Self {
            rules: Arc::new(rules),
            ledger,
            taps,
            permissions,
            compile_queue: CompileQueue::new(processors),
            now,
        }
    }

    /// Handles a request of the client `peer` to the path of `hooked` and `purpose`; returns the body of the response.
    ///
    /// # Errors
    /// The body is no admission request.
    pub async fn review(
        &self,
        hooked: &Hooked,
        purpose: Purpose,
        body: Bytes,
        peer: &str,
        memory: &mut Reservation,
    ) -> Result<Value, Malformed> {
        let mut admission = AdmissionRequest::read(&body)?;
        // The compile queue does not count the body.
        drop(body);
        let start = Instant::now();
        let response = match admission.check_path(hooked, purpose) {
            Some(why) => AdmissionResponse::Denied(denial::wrong_path(why)),
            None => {
                self.decide(hooked, purpose, &mut admission, peer, start, memory)
                    .await
            }
        };
        if let AdmissionResponse::Denied(denial) = &response {
            tracing::info!(
                kind = hooked.kind.as_str(),
                name = admission.name,
                operation = admission.operation,
                code = denial.code,
                "denied a request"
            );
        }
        Ok(response.to_review(&admission))
    }

    async fn decide(
        &self,
        hooked: &Hooked,
        purpose: Purpose,
        admission: &mut AdmissionRequest,
        peer: &str,
        start: Instant,
        memory: &mut Reservation,
    ) -> AdmissionResponse {
        let request = match self.request(hooked, purpose, admission).await {
            Ok(request) => Arc::new(request),
            Err(why) => return AdmissionResponse::Denied(denial::not_decided(&why)),
        };
        let until = start + DECISION_TIMEOUT;
        match purpose {
            Purpose::Mutate => match self
                .on_blocking_thread(&request, until, false, memory, trawl_admission::mutate)
                .await
            {
                Ok(mutation) => AdmissionResponse::Allowed {
                    patch: mutation.patch,
                    warnings: mutation.warnings,
                },
                Err(why) => AdmissionResponse::Denied(denial::not_decided(why)),
            },
            Purpose::Validate => {
                let compiles = trawl_admission::compiles(&request);
                let verdict =
                    self.on_blocking_thread(&request, until, compiles, memory, trawl_admission::validate);
                match verdict.await {
                    Ok(verdict) => {
                        self.record(hooked, admission, &request, verdict, peer, start)
                            .await
                    }
                    Err(why) => AdmissionResponse::Denied(denial::not_decided(why)),
                }
            }
        }
    }

    /// Commits the record of the verdict. If that fails, an allowed request is denied; a denied one stays denied.
    async fn record(
        &self,
        hooked: &Hooked,
        admission: &AdmissionRequest,
        request: &Request,
        verdict: trawl_admission::Verdict,
        peer: &str,
        start: Instant,
    ) -> AdmissionResponse {
        let forbidden = denial::is_forbidden(&self.rules, request, &verdict.problems);
        if let Some(action) = verdict.action
            && !admission.dry_run.unwrap_or_default()
        {
            let entry = audit_entry::entry(hooked, admission, request, &verdict, action, forbidden, peer);
            let timed_out = || LedgerError::Unavailable("the commit timed out".into());
            let committed = timeout_at(start + REQUEST_TIMEOUT, self.ledger.commit(entry)).await;
            if let Err(error) = committed.unwrap_or_else(|_| Err(timed_out())) {
                tracing::error!(%error, uid = admission.uid, "cannot record a decision");
                if verdict.problems.is_empty() {
                    return AdmissionResponse::Denied(denial::not_recorded(&error));
                }
            }
        }
        if verdict.problems.is_empty() {
            AdmissionResponse::Allowed {
                patch: Vec::new(),
                warnings: verdict.warnings,
            }
        } else {
            AdmissionResponse::Denied(denial::from_problems(
                verdict.problems,
                verdict.warnings,
                forbidden,
            ))
        }
    }

    async fn on_blocking_thread<T: Send + 'static>(
        &self,
        request: &Arc<Request>,
        until: Instant,
        compiles: bool,
        memory: &mut Reservation,
        decide: fn(&Rules, &Request) -> T,
    ) -> Result<T, &'static str> {
        let (rules, request) = (self.rules.clone(), request.clone());
        let work = async move {
            let permit = match compiles {
                true => Some(self.compile_queue.wait(&request, memory).await?),
                false => None,
            };
            let decided = tokio::task::spawn_blocking(move || {
                let decided = decide(&rules, &request);
                drop(permit);
                decided
            });
            decided
                .await
                .map_err(|_| "the decision failed; see the log of trawl-operator")
        };
        timeout_at(until, work)
            .await
            .unwrap_or(Err("the operator is overloaded"))
    }

    /// The request for [`trawl_admission`]. Takes the objects out of `admission`, because copies of large ones need
    /// much memory.
    async fn request(
        &self,
        hooked: &Hooked,
        purpose: Purpose,
        admission: &mut AdmissionRequest,
    ) -> Result<Request, String> {
        let operation = match admission.operation.as_str() {
            "CREATE" => Operation::Create,
            "UPDATE" => Operation::Update,
            _ => Operation::Delete,
        };
        let named = admission
            .object
            .as_ref()
            .and_then(|o| o["spec"]["tapRef"]["name"].as_str());
        let is_own_namespace = admission.namespace == self.rules.namespace;
        let tap = match named {
            Some(name) if purpose == Purpose::Validate && is_own_namespace => self.taps.look_up(name).await,
            _ => TapReference::Unknown,
        };
        let mut request = Request {
            kind: hooked.kind,
            operation,
            namespace: admission.namespace.clone(),
            object: admission.object.take(),
            old: admission.old_object.take(),
            caller: Caller {
                username: admission.user_info.username.clone(),
                groups: admission.user_info.groups.clone().unwrap_or_default(),
            },
            now: (self.now)(),
            tap,
            has_required_permission: false,
        };
        if let Some(permission) =
            trawl_admission::required_permission(&request).filter(|_| purpose == Purpose::Validate)
        {
            request.has_required_permission = self.permissions.check(admission, permission).await?;
        }
        Ok(request)
    }
}
