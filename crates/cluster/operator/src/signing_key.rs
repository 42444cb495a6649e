//! Generates the key that signs manifests, with `signing.generate`, and publishes its public key.
//!
//! A forced upgrade replaces every object of the manifests, and so erases what the operator has written there. The Secret
//! is therefore in no manifest. It also has a copy of the public keys, because earlier ones cannot be derived again.

use std::time::Duration;

use anyhow::Context as _;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client, ResourceExt};
use trawl_artifact::signature::{SigningKey, TrustedKeys};
use trawl_config::installation::{CONFIG_MAP, Installation};
use trawl_config::signing::{GENERATED_KEYS_FILE, KEYS_ANNOTATION, PRIVATE_KEY_FILE};
use trawl_kube::watch::ObjectWatch;
use trawl_serve::health::Readiness;

use crate::certificates::secrets::Secrets;
use crate::config_map;
use crate::error::{Error, Step as _};

const READY_KEY: &str = "signing key";
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// Generates the key unless the Secret has one, and makes `config` trust it and its predecessors. From then on,
/// `readiness` reports a key that is lost or replaced.
///
/// Failed requests are retried without end, so that `trawlctl doctor` finds a running pod and can name what blocks it.
///
/// # Errors
/// The Secret or the ConfigMap holds something that is no key.
pub async fn prepare(
    client: &Client,
    config: &mut Installation,
    readiness: &Readiness,
) -> anyhow::Result<()> {
    let objects = KeyObjects::new(client, config);
    let mut logged = String::new();
    let keys = loop {
        let problem = match objects.provide_key().await {
            Ok(keys) => break keys,
            Err(error) => error.downcast::<Error>()?.to_string(),
        };
        if problem != logged {
            tracing::warn!(error = problem, "the signing key is not ready; retrying");
            logged.clone_from(&problem);
        }
        readiness.set(READY_KEY, Err(problem));
        tokio::time::sleep(RETRY_INTERVAL).await;
    };
    config.signing.trust_generated(&keys);
    TrustedKeys::parse(&config.signing.public_keys)
        .with_context(|| format!("{GENERATED_KEYS_FILE} in the ConfigMap {CONFIG_MAP}"))?;
    readiness.set(READY_KEY, Ok(()));
    tokio::spawn(monitor(client.clone(), config.clone(), keys, readiness.clone()));
    Ok(())
}

/// The Secret with the private key, and the ConfigMap with the public keys.
struct KeyObjects {
    secrets: Secrets,
    secret_name: String,
    config_maps: Api<ConfigMap>,
}

impl KeyObjects {
    fn new(client: &Client, config: &Installation) -> Self {
        Self {
            secrets: Secrets::new(client, &config.namespace),
            secret_name: config.signing.secret.clone(),
            config_maps: Api::namespaced(client.clone(), &config.namespace),
        }
    }

    async fn read_config_map(&self) -> Result<ConfigMap, Error> {
        self.config_maps
            .get(CONFIG_MAP)
            .await
            .step("read the public keys")
    }

    /// Returns the public keys, the current one first. A private key that cannot be read is never replaced.
    async fn provide_key(&self) -> anyhow::Result<String> {
        let secret = self.secrets.read_or_create(&self.secret_name).await?;
        let current = match stored_key(&secret)? {
            Some(key) => key,
            None => self.generate_key(secret.clone()).await?,
        };
        let published = self.read_config_map().await?;
        let earlier = known_keys(&published, &secret).split_whitespace();
        let keys = [current.as_str()]
            .into_iter()
            .chain(earlier.filter(|key| *key != current));
        let keys: String = keys.flat_map(|key| [key, "\n"]).collect();
        self.store_public_keys(published, &keys).await?;
        Ok(keys)
    }

    /// Stores a new private key, and returns its public key.
    async fn generate_key(&self, secret: Secret) -> anyhow::Result<String> {
        let mut data = secret.data.clone().unwrap_or_default();
        let (key, pem) = SigningKey::generate()?;
        data.insert(PRIVATE_KEY_FILE.into(), ByteString(pem.into_bytes()));
        self.secrets.replace(secret, data).await?;
        tracing::info!(public_key = key.public_key(), "generated the signing key");
        Ok(key.public_key())
    }

    /// Writes the public keys into the ConfigMap, and their copy into the Secret.
    async fn store_public_keys(&self, published: ConfigMap, keys: &str) -> Result<(), Error> {
        let entries = vec![(GENERATED_KEYS_FILE, keys.into())];
        config_map::set_entries(&self.config_maps, published, entries).await?;
        // A Secret that was deleted is not created here, because it may be about to be restored.
        let Some(mut secret) = self.secrets.find(&self.secret_name).await? else {
            return Ok(());
        };
        let copy = secret
            .annotations_mut()
            .insert(KEYS_ANNOTATION.into(), keys.into());
        if copy.as_deref() == Some(keys) {
            return Ok(());
        }
        let data = secret.data.take().unwrap_or_default();
        self.secrets.replace(secret, data).await
    }
}

/// The published keys. A copy counts only when they are gone, so that a key whose line was deleted stays untrusted.
fn known_keys<'a>(published: &'a ConfigMap, secret: &'a Secret) -> &'a str {
    match config_map::entry(published, GENERATED_KEYS_FILE) {
        "" => [secret.annotations(), published.annotations()]
            .into_iter()
            .find_map(|annotations| annotations.get(KEYS_ANNOTATION))
            .map_or("", String::as_str),
        keys => keys,
    }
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

/// Reports whether runners have a trusted key, and publishes the keys again when they are gone, as after the ConfigMap was
/// replaced.
async fn monitor(client: Client, config: Installation, mut keys: String, readiness: Readiness) {
    let (namespace, name) = (&config.namespace, &config.signing.secret);
    let objects = KeyObjects::new(&client, &config);
    let mut watch = ObjectWatch::default();
    watch.add::<ConfigMap>(Api::namespaced(client.clone(), namespace), CONFIG_MAP);
    watch.add::<Secret>(Api::namespaced(client.clone(), namespace), name);
    loop {
        let checked = async {
            let published = objects.read_config_map().await?;
            match config_map::entry(&published, GENERATED_KEYS_FILE) {
                "" => {}
                // A newer operator or an administrator may have changed the list.
                present => keys = present.into(),
            }
            objects.store_public_keys(published, &keys).await?;
            let key = match objects.secrets.find(name).await? {
                Some(secret) => stored_key(&secret)?,
                None => None,
            };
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
