//! The controllers of CaptureJobs: one for their captures, one for their retention.

use std::collections::HashMap;
use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;

use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::applier;
use kube::runtime::controller::{Action, Config, Controller};
use kube::runtime::reflector::{ObjectRef, Store};
use parking_lot::Mutex;
use trawl_api::NetworkTap;
use trawl_api::names::CAPTURE_JOB_UID_LABEL;
use trawl_kube::watch;
use trawl_lifecycle::tap::is_routine_change;
use trawl_lifecycle::timing::Timing;
use trawl_serve::health::Readiness;

use super::background::BackgroundLimit;
use super::{READY_CAPTURES, log, mark_ready, measured, on_error, owner_of};
use crate::artifact::VerificationQueue;
use crate::cached_job::CachedJob;
use crate::context::Context;
use crate::metrics::Kind;
use crate::retention::DeletionBackoff;
use crate::{capture, retention};

/// Concurrent reconciliations. Those that wait for a verification count as well.
const CONCURRENT_CAPTURES: u16 = 32;
const CONCURRENT_DELETIONS: u16 = 4;

/// Reconciles CaptureJobs. Settled ones are sent to the retention controller, without any request.
pub(super) async fn run<F>(
    ctx: Arc<Context>,
    controller: Controller<CachedJob>,
    taps: Store<NetworkTap>,
    settled: UnboundedSender<ObjectRef<CachedJob>>,
    readiness: Readiness,
    stop: F,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let cache = controller.store();
    let ready = mark_ready(controller.store(), readiness, READY_CAPTURES);
    let verifications = Arc::new(VerificationQueue::default());
    let dependents = watch::config().labels(CAPTURE_JOB_UID_LABEL);
    let background = Arc::new(BackgroundLimit::new(taps.clone()));
    let (last_taps, timing) = (LastTaps::default(), ctx.timing);
    let work = controller
        .with_config(Config::default().concurrency(CONCURRENT_CAPTURES))
        .owns(ctx.api::<Job>(), dependents.clone())
        .watches(ctx.api::<Pod>(), dependents, |pod| owner_of::<CachedJob, _>(&pod))
        .watches(ctx.api::<NetworkTap>(), watch::config(), move |tap| {
            let name = tap.name_any();
            match last_taps.is_routine(tap, &taps, &timing) {
                true => Vec::new(),
                false => unfinished_captures_of(&cache, &name),
            }
        })
        .graceful_shutdown_on(stop)
        .run(
            move |job, ctx| {
                let (settled, verifications, background) =
                    (settled.clone(), verifications.clone(), background.clone());
                async move {
                    if job.is_settled() {
                        // Fails only while the operator stops.
                        let _ = settled.unbounded_send(ObjectRef::from_obj(&*job));
                        return Ok(Action::await_change());
                    }
                    let _permit = match background.acquire(&job, (ctx.now)()) {
                        Ok(permit) => permit,
                        Err(backoff) => return Ok(Action::requeue(backoff)),
                    };
                    let reconciliation = capture::reconcile(job, ctx.clone(), verifications);
                    measured(&ctx.metrics, Kind::Capture, reconciliation).await
                }
            },
            on_error,
            ctx,
        )
        .for_each(|outcome| async { log("CaptureJob", outcome) });
    futures::join!(ready, work);
}

/// Reconciles the retention of settled CaptureJobs. It has a queue of its own, so that slow deletions delay no capture.
pub(super) async fn run_retention(
    ctx: Arc<Context>,
    cache: Store<CachedJob>,
    settled: UnboundedReceiver<ObjectRef<CachedJob>>,
    stop: impl Future<Output = ()>,
) {
    let backoff = Arc::new(DeletionBackoff::default());
    let reconcile = move |job, ctx: Arc<Context>| {
        let backoff = backoff.clone();
        Box::pin(async move {
            let reconciliation = retention::reconcile(job, ctx.clone(), backoff);
            measured(&ctx.metrics, Kind::Retention, reconciliation).await
        })
    };
    applier(
        reconcile,
        on_error,
        ctx,
        cache,
        settled.map(Ok::<_, Infallible>).take_until(stop),
        Config::default().concurrency(CONCURRENT_DELETIONS),
    )
    .for_each(|outcome| async { log("retention", outcome) })
    .await;
}

/// The last state of each tap, by its name. The cache of taps has another watch, and so may already hold the new state.
#[derive(Default)]
struct LastTaps(Mutex<HashMap<String, NetworkTap>>);

impl LastTaps {
    /// Whether an event only advances the counters of a tap. Each of its captures would read the whole tap for that.
    fn is_routine(&self, mut tap: NetworkTap, existing: &Store<NetworkTap>, timing: &Timing) -> bool {
        let mut taps = self.0.lock();
        let old = taps.remove(&tap.name_any());
        // A controller's watch does not say which of its events are deletions.
        taps.retain(|_, other| existing.get(&ObjectRef::from_obj(other)).is_some());
        // The event of a deletion repeats the last status.
        if old.as_ref().is_some_and(|old| old.status == tap.status) {
            return false;
        }
        let is_routine = old.is_some_and(|old| is_routine_change(&old, &tap, timing));
        tap.metadata.managed_fields = None;
        taps.insert(tap.name_any(), tap);
        is_routine
    }
}

fn unfinished_captures_of(cache: &Store<CachedJob>, tap: &str) -> Vec<ObjectRef<CachedJob>> {
    let unfinished = cache.state_filter(|job| job.depends_on(tap) && !job.adopts());
    unfinished.iter().map(|job| ObjectRef::from_obj(&**job)).collect()
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher};

    use super::*;

    #[test]
    fn deleted_tap_is_forgotten_at_the_next_event() {
        let fixture =
            include_str!("../../../../formats/api/tests/fixtures/v1alpha1/networktap-full-analyzers.json");
        let tap = |name: &str| {
            let mut tap: NetworkTap = serde_json::from_str(fixture).unwrap();
            tap.metadata.name = Some(name.into());
            tap
        };
        let (last_taps, (existing, mut writer)) = (LastTaps::default(), reflector::store());
        writer.apply_watcher_event(&watcher::Event::Apply(tap("existing")));
        for name in ["existing", "deleted", "new"] {
            last_taps.is_routine(tap(name), &existing, &Timing::default());
        }
        let taps = last_taps.0.lock();
        assert!(taps.contains_key("existing") && !taps.contains_key("deleted"));
    }
}
