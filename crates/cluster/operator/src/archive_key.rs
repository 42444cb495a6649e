//! Generates the key with which the capture daemons encrypt their archives and their histories on disk.
//!
//! Its Secret is in no manifest, so no upgrade and no uninstallation empties it.

use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use trawl_config::installation::{ARCHIVE_KEY_FILE, ARCHIVE_KEY_SECRET};
use trawl_kube::watch::ObjectWatch;
use trawl_serve::health::Readiness;

use crate::certificates::secrets::Secrets;

const READY_KEY: &str = "archive key";
const KEY_BYTES: usize = 32;
const DAEMONS: &str = "app.kubernetes.io/name=trawl-captured";
/// The only field of a pod that `accounts-policy.yaml` lets the operator change.
const REFRESH_ANNOTATION: &str = "trawl.cloud/archive-key-generated-at";
/// Time for the watch of a kubelet to see the new Secret.
const KUBELET_DELAY: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// Generates the key unless the Secret has one, and from then on reports to `readiness` whether it is still there.
/// Runs until it is dropped.
///
/// A key that gets lost is generated only at the next start, because its Secret may be about to be restored.
pub async fn maintain(client: Client, namespace: String, readiness: Readiness) {
    let secrets = Secrets::new(&client, &namespace);
    let report = |state: anyhow::Result<()>| {
        let state = state.map_err(|error| format!("{error:#}"));
        if let Err(error) = &state
            && !readiness.problems().iter().any(|known| known.ends_with(error))
        {
            tracing::warn!(error, "the archive key is not ready");
        }
        readiness.set(READY_KEY, state);
    };
    let is_new = loop {
        match generate_if_missing(&secrets).await {
            Ok(is_new) => break is_new,
            Err(error) => report(Err(error)),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    };
    if is_new {
        tokio::time::sleep(KUBELET_DELAY).await;
        if let Err(error) = refresh_volumes(&Api::namespaced(client.clone(), &namespace)).await {
            tracing::warn!(%error, "cannot annotate the capture daemons; they get the archive key within two minutes");
        }
    }
    let mut watch = ObjectWatch::default();
    watch.add::<Secret>(Api::namespaced(client, &namespace), ARCHIVE_KEY_SECRET);
    loop {
        let state = check(&secrets).await;
        let pause = if state.is_ok() {
            CHECK_INTERVAL
        } else {
            RETRY_INTERVAL * 8
        };
        report(state);
        watch.changed(pause).await;
    }
}

fn stored_key(secret: &Secret) -> Option<&[u8]> {
    let key = secret.data.as_ref()?.get(ARCHIVE_KEY_FILE)?;
    Some(key.0.as_slice())
}

/// Returns whether it has stored a key. Of two replicas that write at the same time, one gets a conflict and then finds
/// the key of the other.
async fn generate_if_missing(secrets: &Secrets) -> anyhow::Result<bool> {
    let secret = secrets.read_or_create(ARCHIVE_KEY_SECRET).await?;
    if stored_key(&secret).is_some() {
        return Ok(false);
    }
    let mut key = vec![0; KEY_BYTES];
    getrandom::fill(&mut key).map_err(|error| anyhow::anyhow!("no random bytes: {error}"))?;
    let mut data = secret.data.clone().unwrap_or_default();
    data.insert(ARCHIVE_KEY_FILE.into(), ByteString(key));
    secrets.replace(secret, data).await?;
    tracing::info!("generated the archive key");
    Ok(true)
}

/// A kubelet refreshes the volumes of a pod about once a minute, and at once when an annotation of the pod changes.
async fn refresh_volumes(pods: &Api<Pod>) -> kube::Result<()> {
    let now = jiff::Timestamp::now().to_string();
    let patch = Patch::Merge(json!({"metadata": {"annotations": {REFRESH_ANNOTATION: now}}}));
    for pod in pods.list_metadata(&ListParams::default().labels(DAEMONS)).await? {
        match pods
            .patch_metadata(&pod.name_any(), &PatchParams::default(), &patch)
            .await
        {
            // An upgrade replaces the pods meanwhile.
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            patched => drop(patched?),
        }
    }
    Ok(())
}

async fn check(secrets: &Secrets) -> anyhow::Result<()> {
    let secret = secrets.find(ARCHIVE_KEY_SECRET).await?;
    match secret.as_ref().and_then(stored_key).map(<[u8]>::len) {
        Some(KEY_BYTES) => Ok(()),
        Some(length) => anyhow::bail!(
            "the key in the Secret {ARCHIVE_KEY_SECRET} has {length} bytes instead of {KEY_BYTES}: restore it from a backup"
        ),
        None => anyhow::bail!(
            "the Secret {ARCHIVE_KEY_SECRET} has lost its key: restore it from a backup, or restart the operator to get a new key that cannot read the stored packets"
        ),
    }
}
