//! Exchanges proofs between replicas through a ConfigMap: the two calls of a request may reach different replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use trawl_kube::apply::is_not_found;
use trawl_serve::health::Readiness;

use super::{LOCAL_DELAY, Proofs};

/// Name of the exchange in the operator's readiness.
const READY_EXCHANGE: &str = "webhook proof exchange";
/// Its keys are the proofs. It holds no secret.
const CONFIG_MAP: &str = "trawl-webhook-proofs";
/// How often to look for expired proofs.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(5);
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the future is dropped. Makes one request at a time however many calls wait, and none while it is idle.
pub async fn share(proofs: &Proofs, api: Api<ConfigMap>, readiness: Readiness) {
    // The first exchange writes, to show that it can, and reads the proofs that an ended replica has left, so that they expire.
    let mut must_write = true;
    proofs.proof_received.notify_one();
    loop {
        let must_read = tokio::select! {
            () = proofs.proof_missing.notified() => true,
            () = proofs.proof_received.notified() => {
                sleep(LOCAL_DELAY).await;
                false
            }
            () = sleep(CLEANUP_INTERVAL) => false,
        };
        let changes = proofs.table.lock().changes(Instant::now());
        must_write |= !changes.is_empty();
        if !must_write && !must_read {
            continue;
        }
        let error = match timeout(EXCHANGE_TIMEOUT, exchange(&api, must_write.then_some(changes))).await {
            Ok(Ok(shared)) => {
                must_write = false;
                readiness.set(READY_EXCHANGE, Ok(()));
                proofs
                    .table
                    .lock()
                    .merge(shared.data.unwrap_or_default(), Instant::now());
                proofs.table_changed.notify_waiters();
                sleep(LOCAL_DELAY).await;
                continue;
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out".into(),
        };
        tracing::warn!(
            error,
            "cannot exchange proofs in the ConfigMap {CONFIG_MAP}; retrying"
        );
        must_write = true;
        readiness.set(
            READY_EXCHANGE,
            Err(format!("cannot update the ConfigMap {CONFIG_MAP}: {error}")),
        );
        sleep(RETRY_INTERVAL).await;
        proofs.proof_received.notify_one();
    }
}

/// Applies the changes, if there are any, and returns the ConfigMap.
async fn exchange(
    api: &Api<ConfigMap>,
    changes: Option<BTreeMap<String, Option<&str>>>,
) -> kube::Result<ConfigMap> {
    let Some(changes) = changes else {
        return Ok(api.get_opt(CONFIG_MAP).await?.unwrap_or_default());
    };
    // Field management would store every key a second time.
    let patch = Patch::Merge(json!({"metadata": {"managedFields": [{}]}, "data": changes}));
    let params = PatchParams::default();
    match api.patch(CONFIG_MAP, &params, &patch).await {
        Err(error) if is_not_found(&error) => create(api).await?,
        patched => return patched,
    }
    api.patch(CONFIG_MAP, &params, &patch).await
}

async fn create(api: &Api<ConfigMap>) -> kube::Result<()> {
    let empty = ConfigMap {
        metadata: ObjectMeta {
            name: Some(CONFIG_MAP.into()),
            ..ObjectMeta::default()
        },
        ..ConfigMap::default()
    };
    match api.create(&PostParams::default(), &empty).await {
        // Another replica was faster.
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
        created => created.map(drop),
    }
}
