//! Leader election: of several replicas one runs the controllers.

use std::future::Future;
use std::sync::Arc;

use futures::FutureExt;
use kube::Client;
use trawl_kube::lease::{Candidate, Fence};
use trawl_serve::health::Readiness;

use crate::context::Context;
use crate::controllers::{READY_CAPTURES, READY_TAPS, run};

/// Name of the Lease in the installation's namespace.
pub const LEASE: &str = "trawl-operator";

/// Runs the controllers whenever this replica leads, until `stop` resolves; then releases the Lease.
///
/// `new_context` creates a context for each time that this replica becomes the leader, so that nothing from before
/// can act again. `client` has no fence.
pub async fn run_when_leading<F>(
    client: Client,
    candidate: Candidate,
    new_context: impl Fn(Fence) -> Context,
    readiness: Readiness,
    stop: F,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let stop = stop.shared();
    let idle = new_context(Fence::closed());
    let term = |fence| {
        let ctx = Arc::new(new_context(fence));
        ctx.metrics.leading(true);
        run(ctx, readiness.clone(), stop.clone())
    };
    let following = || {
        idle.metrics.leading(false);
        if let Some((_, metrics)) = &idle.replayed {
            metrics.reset();
        }
        // A replica that does not lead is ready as well: it serves the webhooks.
        for part in [READY_CAPTURES, READY_TAPS] {
            readiness.set(part, Ok(()));
        }
    };
    candidate
        .run(
            &client,
            &idle.config.namespace,
            LEASE,
            term,
            following,
            stop.clone(),
        )
        .await;
}
