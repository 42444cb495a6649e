//! Runs the controllers, and watches the objects that trigger their reconciliations.

mod background;
mod captures;
mod job_cache;
mod pacing;
mod tap_triggers;
mod taps;

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::channel::mpsc;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::utils::Backoff;
use kube::{Resource, ResourceExt};
use trawl_api::NetworkTap;
use trawl_serve::health::Readiness;

use crate::audit::replay::ConfigMapCursor;
use crate::context::Context;
use crate::dependents::OWNER_ANNOTATION;
use crate::error::Error;
use crate::metrics::{Kind, Metrics};
use crate::{audit, notifications, policy, retention, sweep};

/// Readiness checks that [`run`] reports on.
pub const READY_CAPTURES: &str = "watch of CaptureJobs";
pub const READY_TAPS: &str = "watch of NetworkTaps";

/// Retries a failed watch after a fixed delay. All watches of a controller share one backoff, and a restart of the API
/// server fails each of them twice, so with kube's exponential backoff no capture would start for several minutes.
struct ConstantBackoff;

impl Iterator for ConstantBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(Duration::from_millis(500))
    }
}

impl Backoff for ConstantBackoff {
    fn reset(&mut self) {}
}

/// Runs the controllers, the sweep and the replay of audit records until `stop` resolves and running reconciliations
/// have ended.
pub async fn run<F>(ctx: Arc<Context>, readiness: Readiness, stop: F)
where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let stop = stop.shared();
    let (cache, changes) = job_cache::watch(&ctx);
    let controller = Controller::for_stream(changes, cache.clone()).trigger_backoff(ConstantBackoff);
    let (taps, tap_writer) = reflector::store::<NetworkTap>();
    let (settled, retention_queue) = mpsc::unbounded();
    futures::join!(
        notifications::run(ctx.clone(), cache.clone(), taps.clone(), stop.clone()),
        captures::run(
            ctx.clone(),
            controller,
            taps.clone(),
            settled,
            readiness.clone(),
            stop.clone()
        ),
        captures::run_retention(ctx.clone(), cache.clone(), retention_queue, stop.clone()),
        retention::clock::run(ctx.clone(), stop.clone()),
        retention::expired_jobs::run(ctx.clone(), stop.clone()),
        sweep::run(ctx.clone(), cache, stop.clone()),
        replay(ctx.clone(), stop.clone()),
        policy::run(ctx.clone(), taps, stop.clone()),
        taps::run(ctx, tap_writer, readiness, stop),
    );
}

/// Copies the records of a ledger in a bucket to the log.
async fn replay(ctx: Arc<Context>, stop: impl Future<Output = ()>) {
    let Some((ledger, metrics)) = ctx.replayed.clone() else {
        return;
    };
    let cursors = ConfigMapCursor::new(ctx.client.clone(), &ctx.config.namespace);
    audit::replay::run(ledger, cursors, metrics, stop).await;
}

async fn measured<T, E>(
    metrics: &Metrics,
    kind: Kind,
    reconciliation: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let begun = Instant::now();
    let outcome = reconciliation.await;
    metrics.reconciled(kind, begun.elapsed(), outcome.is_ok());
    outcome
}

async fn mark_ready<K>(cache: Store<K>, readiness: Readiness, check: &'static str)
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    if cache.wait_until_ready().await.is_ok() {
        readiness.set(check, Ok(()));
    }
}

/// The object that a pod belongs to, from the annotation of the pod template.
fn owner_of<K: Resource<DynamicType = ()>, P: ResourceExt>(pod: &P) -> Option<ObjectRef<K>> {
    let name = pod.annotations().get(OWNER_ANNOTATION)?;
    Some(ObjectRef::new(name).within(&pod.namespace()?))
}

fn on_error<K: ResourceExt>(object: Arc<K>, error: &Error, _: Arc<Context>) -> Action {
    tracing::warn!(object = object.name_any(), %error, "reconciliation failed, retrying");
    error.retry()
}

fn log<T, E: std::fmt::Display>(kind: &str, outcome: Result<T, E>) {
    if let Err(error) = outcome {
        tracing::debug!(kind, %error, "reconciliation");
    }
}
