//! The task of one PortMirror: reconciles it, and samples its counters in between.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use trawl_api::{PortMirror, Reason};
use trawl_kube::apply::is_conflict;
use trawl_kube::watch::ObjectWatch;

use crate::Term;
use crate::reconcile::{Reconciliation, reconcile};
use crate::sampler::Sampler;

/// Doubled after each failure in a row.
const FIRST_BACKOFF: Duration = Duration::from_secs(1);
/// Longest backoff where a retry adds nothing to the ledger or to the log of the device.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
const CONFLICT_BACKOFF: Duration = Duration::from_millis(100);

#[derive(Default)]
pub struct Signals {
    /// The PortMirror needs a reconciliation.
    pub changed: Notify,
    /// A capture on one of its taps begins or ends.
    pub capture: Notify,
}

/// Returns when the PortMirror is deleted. Uses only the immutable fields of `mirror`.
pub async fn run(term: Arc<Term>, mirror: Arc<PortMirror>, signals: Arc<Signals>) {
    let (name, uid, resync) = (
        mirror.name_any(),
        mirror.uid().unwrap_or_default(),
        term.settings.resync,
    );
    // By name, because the Role allows no other Secrets. The first event is the Secret as it is.
    let mut secret = ObjectWatch::default();
    secret.add::<Secret>(term.api(), &mirror.spec.device_ref.name);
    secret.changed(FIRST_BACKOFF).await;
    let (mut sampler, mut backoff) = (Sampler::new(&term, &name), FIRST_BACKOFF);
    loop {
        let max_backoff = match reconcile(&term, &uid).await {
            Ok(None) => return sampler.unpublish().await,
            Ok(Some(done)) => {
                let max_backoff = max_backoff(&done, resync);
                sampler.reconciled(done);
                max_backoff
            }
            Err(error) if is_conflict(&error) => Some(CONFLICT_BACKOFF),
            Err(error) => {
                tracing::warn!(portmirror = name, %error, "cannot reconcile; retrying");
                Some(MAX_BACKOFF)
            }
        };
        let due = Instant::now() + max_backoff.map_or(resync, |max| backoff.min(max).min(resync));
        backoff = max_backoff.map_or(FIRST_BACKOFF, |_| (backoff * 2).min(resync));
        tokio::select! {
            () = sleep_until(due) => {}
            () = sampler.run_until_drift(&signals.capture) => {}
            () = signals.changed.notified() => backoff = FIRST_BACKOFF,
            () = secret.changed(Duration::MAX) => backoff = FIRST_BACKOFF,
        }
    }
}

/// `None` when there is nothing to retry.
fn max_backoff(done: &Reconciliation<'_>, resync: Duration) -> Option<Duration> {
    match done.reason() {
        Reason::MirrorConfigured => None,
        Reason::DeviceRefused | Reason::DeviceUnsupported | Reason::MirrorDrifted => Some(resync),
        _ if done.facts.attempt.is_some() => Some(resync),
        _ => Some(MAX_BACKOFF),
    }
}
