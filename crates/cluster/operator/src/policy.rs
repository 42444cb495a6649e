//! The operator's two duties for CapturePolicies: it tells sensors which are armed, and witnesses a silent worker.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use kube::runtime::reflector::{ObjectRef, Store};
use serde_json::json;
use tokio::sync::Notify;
use trawl_api::names::{OPERATOR_FIELD_MANAGER, TAP_UID_LABEL};
use trawl_api::{CapturePolicy, NetworkTap, Reason};
use trawl_config::pods::tap_objects_name;
use trawl_kube::apply::apply_status_at;
use trawl_kube::watch::{self, cache};
use trawl_policy::orders::{ArmedPolicies, POLICIES_KEY};
use trawl_policy::witness;

use crate::context::Context;

/// Interval of the witness, and of retries.
const INTERVAL: Duration = Duration::from_secs(10);
/// Least time between two rounds, so that a burst of status writes causes few of them.
const DEBOUNCE: Duration = Duration::from_millis(500);

/// Runs until `stop`.
pub async fn run(ctx: Arc<Context>, taps: Store<NetworkTap>, stop: impl Future<Output = ()>) {
    let (policies, policy_changes) = cache(ctx.api::<CapturePolicy>(), watch::config());
    let (config_maps, config_map_changes) =
        cache(ctx.api::<ConfigMap>(), watch::config().labels(TAP_UID_LABEL));
    let changed = Notify::new();
    let mut changes = stream::select(policy_changes, config_map_changes);
    let watch = async {
        while changes.next().await.is_some() {
            changed.notify_one();
        }
    };
    let work = async {
        while policies.wait_until_ready().await.is_ok() {
            let mut armed = policies.state();
            armed.retain(|policy| policy.spec.armed);
            armed.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
            witness(&ctx, &armed).await;
            for config_map in config_maps.state() {
                publish(&ctx, &config_map, &taps, &armed).await;
            }
            tokio::time::sleep(DEBOUNCE).await;
            let _ = tokio::time::timeout(INTERVAL, changed.notified()).await;
        }
    };
    tokio::select! {
        () = watch => {}
        () = work => {}
        () = stop => {}
    }
}

async fn witness(ctx: &Context, armed: &[Arc<CapturePolicy>]) {
    if armed.is_empty() {
        return;
    }
    let renewed = match ctx.api::<Lease>().get_opt(witness::LEASE).await {
        Ok(lease) => lease.and_then(|lease| Some(lease.spec?.renew_time?.0)),
        Err(error) => return tracing::warn!(%error, "cannot read the worker's Lease; retrying"),
    };
    let renewed = renewed.and_then(|at| at.checked_sub(ctx.clock_skew(witness::LEASE, at)).ok());
    for policy in armed {
        let Some(status) = witness::decide(policy, renewed, (ctx.now)()) else {
            continue;
        };
        let (name, version) = (policy.name_any(), policy.resource_version().unwrap_or_default());
        match apply_status_at(
            &ctx.api::<CapturePolicy>(),
            OPERATOR_FIELD_MANAGER,
            &name,
            &version,
            &status,
        )
        .await
        {
            Ok(policy) => {
                ctx.events
                    .publish(
                        &policy,
                        true,
                        Reason::WorkerStale.as_str(),
                        "Witness",
                        &status.conditions[0].message,
                    )
                    .await;
            }
            Err(error) => {
                tracing::warn!(policy = name, %error, "cannot set the status of a policy whose event worker has stopped reporting; retrying");
            }
        }
    }
}

/// Writes the policies on the alerts of a tap into its ConfigMap.
async fn publish(
    ctx: &Context,
    config_map: &ConfigMap,
    taps: &Store<NetworkTap>,
    armed: &[Arc<CapturePolicy>],
) {
    let owner = config_map.owner_references().first();
    let Some(tap) = owner.filter(|tap| config_map.name_any() == tap_objects_name(&tap.uid)) else {
        return;
    };
    // The next round retries a tap that the cache does not have yet.
    let Some(cached) =
        taps.get(&ObjectRef::new(&tap.name).within(&config_map.namespace().unwrap_or_default()))
    else {
        return;
    };
    let own = armed
        .iter()
        .map(Arc::as_ref)
        .filter(|policy| policy.spec.tap_ref.name == tap.name);
    let wanted = ArmedPolicies::new(
        own.collect(),
        cached.spec.type_,
        ctx.config.capture,
        ctx.config.retention.ceiling(),
    );
    let text = (wanted != ArmedPolicies::default()).then(|| json!(wanted).to_string());
    if config_map.data.as_ref().and_then(|data| data.get(POLICIES_KEY)) == text.as_ref() {
        return;
    }
    // Not an apply: that of the workload, by the same field manager, would remove the key.
    let params = PatchParams {
        field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
        ..PatchParams::default()
    };
    let patch = Patch::Merge(json!({"data": {POLICIES_KEY: text}}));
    if let Err(error) = ctx
        .api::<ConfigMap>()
        .patch(&config_map.name_any(), &params, &patch)
        .await
    {
        tracing::warn!(tap = tap.name, %error, "cannot publish the policies of a tap to its sensors; retrying");
    }
}
