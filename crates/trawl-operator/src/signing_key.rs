//! Generates the key that signs manifests, with `signing.generate`, and publishes its public key.

use std::time::Duration;

use anyhow::Context as _;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client, ResourceExt};
use trawl_artifact::signature::{SigningKey, TrustedKeys};
use trawl_config::installation::Installation;
use trawl_config::signing::{GENERATED_KEYS_FILE, PRIVATE_KEY_FILE};
use trawl_kube::watch::ObjectWatch;
use trawl_serve::health::Readiness;

use crate::certificates::secrets::Secrets;
use crate::config_map;
use crate::error::{Error, Step as _};

const READY_KEY: &str = "signing key";
const CONFIG_MAP: &str = "trawl-config";
/// Another replica may write at the same time, and the roles of a new installation may not be in effect yet.
const ATTEMPTS: u32 = 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// Generates the key unless the Secret has one, and makes `config` trust it and its predecessors. From then on,
/// `readiness` reports a key that is lost or replaced.
///
/// # Errors
/// The Secret or the ConfigMap cannot be written, or the Secret holds something that is no key.
pub async fn prepare(
    client: &Client,
    config: &mut Installation,
    readiness: &Readiness,
) -> anyhow::Result<()> {
    let mut attempt = 1;
    let keys = loop {
        let keys = async {
            let current = current_key(client, config).await?;
            anyhow::Ok(publish(client, &config.namespace, &current).await?)
        };
        match keys.await {
            Ok(keys) => break keys,
            Err(error) if attempt == ATTEMPTS || !error.is::<Error>() => return Err(error),
            Err(error) => tracing::info!(%error, "the signing key is not ready; retrying"),
        }
        attempt += 1;
        tokio::time::sleep(RETRY_INTERVAL).await;
    };
    config.signing.trust_generated(&keys);
    TrustedKeys::parse(&config.signing.public_keys)
        .with_context(|| format!("{GENERATED_KEYS_FILE} in the ConfigMap {CONFIG_MAP}"))?;
    readiness.set(READY_KEY, Ok(()));
    tokio::spawn(monitor(client.clone(), config.clone(), keys, readiness.clone()));
    Ok(())
}

/// The public key of the private key in the Secret. A key that cannot be read is never replaced.
async fn current_key(client: &Client, config: &Installation) -> anyhow::Result<String> {
    let name = &config.signing.secret;
    let secrets = Secrets::new(client, &config.namespace);
    let secret = secrets.read(name).await?;
    if let Some(key) = stored_key(&secret)? {
        return Ok(key);
    }
    let mut data = secret.data.clone().unwrap_or_default();
    let (key, pem) = SigningKey::generate()?;
    data.insert(PRIVATE_KEY_FILE.into(), ByteString(pem.into_bytes()));
    secrets.replace(secret, data).await?;
    tracing::info!(public_key = key.public_key(), "generated the signing key");
    Ok(key.public_key())
}

/// The public key of the private key in a Secret; `None` if it has none.
fn stored_key(secret: &Secret) -> anyhow::Result<Option<String>> {
    let Some(pem) = secret.data.as_ref().and_then(|data| data.get(PRIVATE_KEY_FILE)) else {
        return Ok(None);
    };
    let key = SigningKey::from_pem(&String::from_utf8_lossy(&pem.0)).with_context(|| {
        let name = secret.name_any();
        format!("{PRIVATE_KEY_FILE} in the Secret {name}: restore it, or remove it to get a new key")
    })?;
    Ok(Some(key.public_key()))
}

/// Puts `current` in front of the published keys, and returns them.
async fn publish(client: &Client, namespace: &str, current: &str) -> Result<String, Error> {
    let api = Api::<ConfigMap>::namespaced(client.clone(), namespace);
    let published = api.get(CONFIG_MAP).await.step("read the public keys")?;
    let earlier = config_map::entry(&published, GENERATED_KEYS_FILE).split_whitespace();
    let keys = [current].into_iter().chain(earlier.filter(|key| *key != current));
    let keys: String = keys.flat_map(|key| [key, "\n"]).collect();
    config_map::publish(&api, published, vec![(GENERATED_KEYS_FILE, keys.clone())]).await?;
    Ok(keys)
}

/// Reports whether runners have a trusted key, and publishes the keys again when they are gone, as after the ConfigMap was
/// replaced.
async fn monitor(client: Client, config: Installation, mut keys: String, readiness: Readiness) {
    let (namespace, name) = (&config.namespace, &config.signing.secret);
    let api = Api::<ConfigMap>::namespaced(client.clone(), namespace);
    let secrets = Secrets::new(&client, namespace);
    let mut watch = ObjectWatch::default();
    watch.add::<ConfigMap>(Api::namespaced(client.clone(), namespace), CONFIG_MAP);
    watch.add::<Secret>(Api::namespaced(client.clone(), namespace), name);
    loop {
        let checked = async {
            let published = api.get(CONFIG_MAP).await.step("read the public keys")?;
            match config_map::entry(&published, GENERATED_KEYS_FILE) {
                "" => {}
                // A newer operator or an administrator may have changed the list.
                present => keys = present.into(),
            }
            config_map::publish(&api, published, vec![(GENERATED_KEYS_FILE, keys.clone())]).await?;
            let key = stored_key(&secrets.read(name).await?)?;
            anyhow::ensure!(
                key.is_some_and(|key| config.signing.public_keys.contains(&key)),
                "the Secret {name} has lost its key, so captures fail: restore it, or restart the operator to get a new key"
            );
            Ok(())
        };
        let state = checked.await.map_err(|error| format!("{error:#}"));
        let pause = match &state {
            Ok(()) => CHECK_INTERVAL,
            Err(error) => {
                tracing::warn!(error, "the check of the signing key failed");
                RETRY_INTERVAL * 15
            }
        };
        readiness.set(READY_KEY, state);
        watch.changed(pause).await;
    }
}
