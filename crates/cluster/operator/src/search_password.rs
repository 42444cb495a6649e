//! Generates the password of the bundled search engine, when its Secret asks for one.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};
use trawl_kube::watch::ObjectWatch;

use crate::certificates::secrets::Secrets;

const SECRET: &str = "trawl-search";
/// A Secret without it holds the credentials of the user's own engine, which may need no password.
const LABEL: &str = "trawl.cloud/generate-password";
const KEY: &str = "password";
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until it is dropped, so that the engine can be added to a running installation.
pub async fn maintain(client: Client, namespace: String) {
    let secrets = Secrets::new(&client, &namespace);
    let mut watch = ObjectWatch::default();
    watch.add::<Secret>(Api::namespaced(client, &namespace), SECRET);
    loop {
        let pause = match generate_if_missing(&secrets).await {
            Ok(()) => CHECK_INTERVAL,
            Err(error) => {
                tracing::warn!(%error, "cannot provide the password of the search engine; retrying");
                RETRY_INTERVAL
            }
        };
        watch.changed(pause).await;
    }
}

/// Of two replicas that write at the same time, one gets a conflict and then finds the password of the other.
async fn generate_if_missing(secrets: &Secrets) -> anyhow::Result<()> {
    let Some(secret) = secrets.find(SECRET).await?.filter(needs_password) else {
        return Ok(());
    };
    let mut random = [0; 32];
    getrandom::fill(&mut random).map_err(|error| anyhow::anyhow!("no random bytes: {error}"))?;
    let mut data = secret.data.clone().unwrap_or_default();
    data.insert(KEY.into(), ByteString(URL_SAFE_NO_PAD.encode(random).into()));
    secrets.replace(secret, data).await?;
    tracing::info!("generated the password of the search engine");
    Ok(())
}

/// A blank password counts as none, because the engine would accept every client with it.
fn needs_password(secret: &Secret) -> bool {
    let password = secret.data.as_ref().and_then(|data| data.get(KEY));
    secret.labels().get(LABEL).is_some_and(|value| value == "true")
        && password.is_none_or(|password| password.0.trim_ascii().is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_labelled_secret_without_a_password_gets_one() {
        for (label, password, wanted) in [
            (Some("true"), None, true),
            (Some("true"), Some(""), true),
            (Some("true"), Some(" \n"), true),
            (Some("true"), Some("chosen"), false),
            (Some("false"), None, false),
            (None, None, false),
        ] {
            let secret: Secret = serde_json::from_value(json!({
                "metadata": {"labels": label.map(|value| json!({LABEL: value}))},
                "data": password.map(|text| json!({KEY: ByteString(text.into())})),
            }))
            .unwrap();
            assert_eq!(needs_password(&secret), wanted, "{label:?} {password:?}");
        }
    }
}
