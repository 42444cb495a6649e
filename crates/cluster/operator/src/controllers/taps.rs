//! The controller of NetworkTaps.

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::Instant;

use futures::{FutureExt, StreamExt};
use kube::runtime::applier;
use kube::runtime::controller::{Action, Config};
use kube::runtime::reflector::store::Writer;
use tokio_util::task::AbortOnDropHandle;
use trawl_api::NetworkTap;
use trawl_serve::health::Readiness;

use super::pacing::Pacing;
use super::{READY_TAPS, log, mark_ready, measured, on_error, tap_triggers};
use crate::context::Context;
use crate::metrics::Kind;
use crate::tap::{self, AppliedGenerations};

const CONCURRENT_TAPS: u16 = 8;

/// Reconciles NetworkTaps, and keeps them in the cache of `writer`.
pub(super) async fn run(
    ctx: Arc<Context>,
    writer: Writer<NetworkTap>,
    readiness: Readiness,
    stop: impl Future<Output = ()>,
) {
    let cache = writer.as_reader();
    let ready = mark_ready(cache.clone(), readiness, READY_TAPS);
    let triggers = tap_triggers::all(&ctx, writer).map(Ok::<_, Infallible>);
    let (applied, mut pacing) = (Arc::new(AppliedGenerations::default()), Pacing::default());
    let reconcile = move |tap: Arc<NetworkTap>, ctx: Arc<Context>| {
        let (wait, applied) = (pacing.wait(&tap, Instant::now()), applied.clone());
        let task = tokio::spawn(async move {
            if let Some(wait) = wait {
                return Ok(Action::requeue(wait));
            }
            let reconciliation = tap::reconcile(tap, ctx.clone(), applied);
            measured(&ctx.metrics, Kind::Tap, reconciliation).await
        });
        AbortOnDropHandle::new(task).map(|ended| ended.expect("a reconciliation does not panic"))
    };
    let config = Config::default().concurrency(CONCURRENT_TAPS);
    let work = applier(reconcile, on_error, ctx, cache, triggers.take_until(stop), config)
        .for_each(|outcome| async { log("NetworkTap", outcome) });
    futures::join!(ready, work);
}
