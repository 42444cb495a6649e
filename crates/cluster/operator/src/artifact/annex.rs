//! Adds what the switch lost to a verified capture: a condition, and an annex beside the manifest.
//!
//! Nothing here can fail a capture or delay it for long.

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use tokio::time::{sleep, timeout};
use trawl_api::conditions::ObservedCondition;
use trawl_api::names::MIRROR_COUNTERS;
use trawl_artifact::annex::{Annex, MAX_ANNEX_BYTES, MirrorLoss};
use trawl_artifact::keys::annex_key;
use trawl_lifecycle::capture::VerifiedArtifact;
use trawl_lifecycle::mirror::counters::{Series, condition};
use trawl_store::{Store, StoreError};

use crate::context::Context;

/// Longest wait for a sample after the window. trawl-mirror needs about two seconds.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const STORE_TIMEOUT: Duration = Duration::from_secs(10);

/// Stores the annex of the capture `uid`, and returns the condition that says the same.
pub async fn write_annex(
    ctx: &Context,
    uid: &str,
    port_mirror: &str,
    artifact: &VerifiedArtifact,
) -> ObservedCondition {
    let port_mirror = trawl_api::clean(port_mirror, 253);
    let annex = Annex::new(
        &artifact.manifest.sha256,
        &port_mirror,
        measure(ctx, &port_mirror, artifact).await,
    );
    let key = annex_key(&ctx.config.namespace, uid);
    let problem = match timeout(
        STORE_TIMEOUT,
        store_once(&ctx.store, &key, &annex, &artifact.manifest.sha256),
    )
    .await
    {
        Ok(Ok(stored)) => return condition(&stored.mirror_loss),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the store timed out".into(),
    };
    tracing::warn!(uid, problem, "cannot store the annex");
    let mut condition = condition(&annex.mirror_loss);
    condition.message += &format!("; the annex was not stored: {problem}");
    condition
}

/// The condition that says the same as the stored annex of the capture `uid`, if it has one.
pub async fn read_annex(ctx: &Context, uid: &str, artifact: &VerifiedArtifact) -> Option<ObservedCondition> {
    let key = annex_key(&ctx.config.namespace, uid);
    let annex = timeout(STORE_TIMEOUT, read(&ctx.store, &key, &artifact.manifest.sha256)).await;
    Some(condition(&annex.ok()?.ok()?.mirror_loss))
}

async fn read(store: &Store, key: &str, sha256: &str) -> anyhow::Result<Annex> {
    let json = store.get(key).await?.into_bytes(MAX_ANNEX_BYTES).await?;
    Ok(Annex::from_json(&json, sha256)?)
}

async fn measure(ctx: &Context, port_mirror: &str, artifact: &VerifiedArtifact) -> MirrorLoss {
    let window = artifact.manifest.flow_from()..artifact.manifest.covered_until();
    let reason = format!("trawl-mirror has published no counters of a PortMirror {port_mirror}");
    let mut loss = MirrorLoss::NotMeasured { reason };
    let poll = async {
        // Without the ConfigMap the component is not installed.
        while let Some(map) = ctx.api::<ConfigMap>().get_opt(MIRROR_COUNTERS).await.transpose() {
            let json = map.ok().and_then(|map| map.data?.remove(port_mirror));
            if let Some(series) = json.and_then(|json| serde_json::from_str::<Series>(&json).ok()) {
                loss = series.loss(&window);
                if series.extends_beyond(&window) {
                    break;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(SAMPLE_TIMEOUT, poll).await;
    loss
}

/// Returns the annex in the store: that of an earlier verification, if there was one.
async fn store_once(store: &Store, key: &str, annex: &Annex, sha256: &str) -> anyhow::Result<Annex> {
    match store.put_if_absent(key, annex.to_json().into()).await {
        Ok(_) => Ok(annex.clone()),
        Err(StoreError::AlreadyExists { .. }) => read(store, key, sha256).await,
        Err(error) => Err(error.into()),
    }
}
