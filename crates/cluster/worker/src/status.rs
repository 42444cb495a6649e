//! Writes the status of every policy, and then renews the Lease that the operator's witness watches.

use std::sync::Arc;

use futures::{StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::ResourceExt;
use kube::runtime::events::EventType;
use serde_json::json;
use tokio::time::{Instant, sleep};
use trawl_api::names::WORKER_FIELD_MANAGER;
use trawl_api::{CapturePolicy, CapturePolicyStatus, ConditionType, Reason};
use trawl_kube::apply::{apply, apply_status_at, is_conflict, is_not_found};
use trawl_policy::status::{derive, is_urgent, new_reasons};
use trawl_policy::witness;

use crate::hubble::save_cursor;
use crate::leader::{Term, reason};

const CONCURRENT_WRITES: usize = 8;

pub async fn run(term: &Term) {
    let mut due = Instant::now();
    loop {
        if Instant::now() < due {
            flush(term, Changes::Urgent).await;
        } else if flush(term, Changes::All).await && renew_lease(term).await {
            due = Instant::now() + term.worker.timing.flush_interval;
        }
        sleep(term.worker.timing.status_check).await;
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Changes {
    All,
    Urgent,
}

/// Writes statuses that have changed. Returns whether every write succeeded.
pub async fn flush(term: &Term, changes: Changes) -> bool {
    let all = changes == Changes::All;
    term.worker.expire_archive_orders();
    let (mut statuses, cursor) = {
        let (mut state, now) = (term.worker.state.lock(), Timestamp::now());
        state.engine.update_counts();
        state.sources.expire(now);
        let statuses: Vec<_> = state
            .policies
            .iter()
            .map(|policy| (policy.clone(), derive(&state.facts(policy, now))))
            .collect();
        term.worker.metrics.set_gauges(&state.sources, &statuses);
        (statuses, state.cursor.clone())
    };
    statuses.retain(|(policy, next)| {
        policy
            .status
            .as_ref()
            .is_none_or(|stored| is_urgent(stored, next) || (all && stored != next))
    });
    // First, so that a crash between the two counts no drop twice.
    if let Some(cursor) = cursor.filter(|_| all || !statuses.is_empty()) {
        save_cursor(term, &cursor).await;
    }
    let writes: Vec<_> = statuses
        .into_iter()
        .map(|(policy, next)| write(term, policy, next))
        .collect();
    let written: Vec<bool> = stream::iter(writes)
        .buffer_unordered(CONCURRENT_WRITES)
        .collect()
        .await;
    !written.contains(&false)
}

async fn write(term: &Term, policy: Arc<CapturePolicy>, next: CapturePolicyStatus) -> bool {
    let (name, version) = (policy.name_any(), policy.resource_version().unwrap_or_default());
    if let Err(error) = apply_status_at(
        &term.api::<CapturePolicy>(),
        WORKER_FIELD_MANAGER,
        &name,
        &version,
        &next,
    )
    .await
    {
        if !is_conflict(&error) && !is_not_found(&error) {
            tracing::warn!(policy = name, %error, "cannot write the status; retrying");
        }
        return false;
    }
    let type_ = if policy.spec.armed {
        EventType::Warning
    } else {
        EventType::Normal
    };
    for new in new_reasons(policy.conditions(), &next) {
        match (
            ConditionType::from_wire(&new.type_),
            Reason::from_wire(&new.reason),
        ) {
            (Some(ConditionType::Ready), Some(Reason::Accepted)) => term.publish_event(
                policy.clone(),
                EventType::Normal,
                reason::ARMED,
                match policy.spec.creates_jobs() {
                    true => "a matching event starts a capture".into(),
                    false => "the flow of a matching event is archived".into(),
                },
            ),
            (Some(ConditionType::Ready), _)
            | (
                _,
                Some(
                    Reason::SourceGap
                    | Reason::ShareLimited
                    | Reason::HistoryTooShort
                    | Reason::CapturesIncomplete
                    | Reason::FlowsMissed
                    | Reason::FlowsLost,
                ),
            ) => {
                term.publish_event(policy.clone(), type_, &new.reason, new.message.clone());
            }
            _ => {}
        }
    }
    true
}

async fn renew_lease(term: &Term) -> bool {
    let spec = json!({
        "holderIdentity": term.identity,
        "leaseDurationSeconds": witness::STALE_AFTER.as_secs(),
        "renewTime": MicroTime(Timestamp::now()),
    });
    let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": witness::LEASE}, "spec": spec});
    let renewed = apply(&term.api::<Lease>(), WORKER_FIELD_MANAGER, witness::LEASE, &lease).await;
    renewed
        .inspect_err(
            |error| tracing::warn!(lease = witness::LEASE, %error, "cannot renew the Lease; retrying"),
        )
        .is_ok()
}
