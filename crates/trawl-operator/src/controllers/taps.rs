//! The controller of NetworkTaps.

use std::future::Future;
use std::sync::Arc;

use futures::StreamExt;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod};
use kube::runtime::controller::{Config, Controller};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Api, ResourceExt};
use trawl_api::names::TAP_UID_LABEL;
use trawl_api::{NetworkTap, TapType};
use trawl_kube::watch;
use trawl_serve::health::Readiness;

use super::{READY_TAPS, log, mark_ready, measured, on_error, owner_of};
use crate::context::Context;
use crate::metrics::Kind;
use crate::tap::{self, AppliedGenerations};

const CONCURRENT_TAPS: u16 = 8;

/// Reconciles NetworkTaps.
pub(super) async fn run<F>(
    ctx: Arc<Context>,
    controller: Controller<NetworkTap>,
    readiness: Readiness,
    stop: F,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let (competing, everywhere) = (controller.store(), controller.store());
    let ready = mark_ready(controller.store(), readiness, READY_TAPS);
    let dependents = watch::config().labels(TAP_UID_LABEL);
    let applied = Arc::new(AppliedGenerations::default());
    let work = controller
        .with_config(Config::default().concurrency(CONCURRENT_TAPS))
        .owns(ctx.api::<Deployment>(), dependents.clone())
        .owns(ctx.api::<DaemonSet>(), dependents.clone())
        .owns(ctx.api::<ConfigMap>(), dependents.clone())
        .watches(ctx.api::<Pod>(), dependents, |pod| {
            owner_of::<NetworkTap, _>(&pod)
        })
        .watches(Api::<Node>::all(ctx.client.clone()), watch::config(), move |_| {
            all_taps(&everywhere)
        })
        .watches(ctx.api::<NetworkTap>(), watch::config(), move |tap| {
            taps_on_same_interface(&competing, &tap)
        })
        .graceful_shutdown_on(stop)
        .run(
            move |tap, ctx| {
                let applied = applied.clone();
                async move {
                    let reconciliation = tap::reconcile(tap, ctx.clone(), applied);
                    measured(&ctx.metrics, Kind::Tap, reconciliation).await
                }
            },
            on_error,
            ctx,
        )
        .for_each(|outcome| async { log("NetworkTap", outcome) });
    futures::join!(ready, work);
}

fn all_taps(cache: &Store<NetworkTap>) -> Vec<ObjectRef<NetworkTap>> {
    cache.state().iter().map(|t| ObjectRef::from_obj(&**t)).collect()
}

/// Other mirror taps that have an interface of `tap`: a change of one decides which of them holds it.
fn taps_on_same_interface(cache: &Store<NetworkTap>, tap: &NetworkTap) -> Vec<ObjectRef<NetworkTap>> {
    fn mirror_interfaces(tap: &NetworkTap) -> impl Iterator<Item = &str> {
        let source = tap.spec.source();
        let mirror = source.filter(|_| tap.spec.type_ == TapType::MirrorInterface);
        mirror
            .into_iter()
            .flat_map(trawl_api::InterfaceSource::interfaces)
    }
    let own = Vec::from_iter(mirror_interfaces(tap));
    let competes =
        |t: &NetworkTap| t.uid() != tap.uid() && mirror_interfaces(t).any(|name| own.contains(&name));
    let taps = cache.state();
    let competing = taps.iter().filter(|t| competes(t));
    competing.map(|t| ObjectRef::from_obj(&**t)).collect()
}
