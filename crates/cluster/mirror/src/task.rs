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
use trawl_util::backoff;

use crate::reconcile::{Reconciliation, reconcile};
use crate::sampler::Sampler;
use crate::{Term, Timing};

#[derive(Default)]
pub struct Signals {
    /// The PortMirror needs a reconciliation.
    pub changed: Notify,
    /// A capture on one of its taps begins or ends.
    pub capture: Notify,
}

/// Returns when the PortMirror is deleted. Uses only the immutable fields of `mirror`.
pub async fn run(term: Arc<Term>, mirror: Arc<PortMirror>, signals: Arc<Signals>) {
    let (name, uid) = (mirror.name_any(), mirror.uid().unwrap_or_default());
    let timing = term.settings.timing;
    // By name, because the Role allows no other Secrets. The first event is the Secret as it is.
    let mut secret = ObjectWatch::default();
    secret.add::<Secret>(term.api(), &mirror.spec.device_ref.name);
    secret.changed(timing.secret_wait).await;
    let mut sampler = Sampler::new(&term, &name);
    let new_backoff = || backoff(timing.first_backoff, timing.resync);
    let mut delays = new_backoff();
    loop {
        let max_backoff = match reconcile(&term, &uid).await {
            Ok(None) => return sampler.unpublish().await,
            Ok(Some(done)) => {
                let max_backoff = max_backoff(&done, &timing);
                sampler.reconciled(done);
                max_backoff
            }
            Err(error) if is_conflict(&error) => Some(timing.conflict_backoff),
            Err(error) => {
                tracing::warn!(portmirror = name, %error, "cannot reconcile; retrying");
                Some(timing.max_backoff)
            }
        };
        let due = Instant::now() + max_backoff.map_or(timing.resync, |max| delays.next_delay().min(max));
        if max_backoff.is_none() {
            delays = new_backoff();
        }
        tokio::select! {
            () = sleep_until(due) => {}
            () = sampler.run_until_drift(&signals.capture) => {}
            () = signals.changed.notified() => delays = new_backoff(),
            () = secret.changed(Duration::MAX) => delays = new_backoff(),
        }
    }
}

/// `None` when there is nothing to retry.
fn max_backoff(done: &Reconciliation<'_>, timing: &Timing) -> Option<Duration> {
    match done.reason() {
        Reason::MirrorConfigured => None,
        Reason::DeviceRefused | Reason::DeviceUnsupported | Reason::MirrorDrifted => Some(timing.resync),
        _ if done.facts.attempt.is_some() => Some(timing.resync),
        _ => Some(timing.max_backoff),
    }
}
