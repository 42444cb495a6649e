//! Trusted public keys, and reading signed manifests.

mod key_argument;
mod sensor_keys;

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use trawl_artifact::manifest::{MAX_MANIFEST_BYTES, Manifest};
use trawl_artifact::signature::{SignatureError, TrustedKeys};
use trawl_config::installation::CONFIG_MAP;
use trawl_config::signing::GENERATED_KEYS_FILE;
use trawl_view::SignatureCheck;

use crate::Failure;
use crate::cli::{ClusterArgs, TrustArgs};
use crate::connect::{Cluster, api_failure};

pub use key_argument::{KeyArgument, parse_keys};

/// The entry of [`CONFIG_MAP`] that holds the configuration of the installation.
pub const CONFIG_KEY: &str = "trawl.yaml";

const ADVICE: &str = "get the public key from the owner of the sensor, and give it with --manifest-key KEY; \
                      a key that came with the file proves nothing";
/// How long a command that only shows a file waits for the keys of the cluster.
const OPTIONAL_KEYS_TIMEOUT: Duration = Duration::from_secs(3);

/// Whose signature the manifest of a local file must have.
pub enum Trust {
    Unchecked,
    Given(TrustedKeys),
    /// The keys of this machine's sensors, and those of the kubeconfig's cluster.
    Own {
        cluster: ClusterArgs,
        /// Whether a manifest that none of them has signed is rejected, or only counts as not checked.
        is_required: bool,
    },
}

impl Trust {
    /// For commands whose success vouches for a file.
    pub fn required(args: &TrustArgs, cluster: &ClusterArgs) -> Result<Self, Failure> {
        Self::new(args, cluster, true)
    }

    /// For commands that show any file, and say whether it is verified.
    pub fn optional(args: &TrustArgs, cluster: &ClusterArgs) -> Result<Self, Failure> {
        Self::new(args, cluster, false)
    }

    fn new(args: &TrustArgs, cluster: &ClusterArgs, is_required: bool) -> Result<Self, Failure> {
        Ok(match parse_keys(&args.manifest_key)? {
            Some(keys) => Self::Given(keys),
            None if args.no_signature_check => Self::Unchecked,
            None => Self::Own {
                cluster: cluster.clone(),
                is_required,
            },
        })
    }

    /// Checks the signature of a manifest. The cluster is asked only if no sensor of this machine has signed it.
    pub async fn check(&self, manifest: &Manifest) -> Result<SignatureCheck, Failure> {
        let unchecked = signature_check(manifest, None);
        let verified = |result: Result<(), SignatureError>| match result {
            Ok(()) => Ok(SignatureCheck::Verified),
            Err(error @ SignatureError::Unknown) => Err(Failure::new(error.to_string()).hint(ADVICE)),
            Err(error) => Err(Failure::new(error.to_string()).hint(crate::view::GET_AGAIN)),
        };
        let (cluster, is_required) = match self {
            Self::Unchecked => return Ok(unchecked),
            Self::Given(keys) => return verified(keys.check(manifest)),
            Self::Own { cluster, is_required } => (cluster, *is_required),
        };
        if manifest.signature.is_none() {
            return match is_required {
                true => verified(Err(SignatureError::Missing)),
                false => Ok(unchecked),
            };
        }
        let if_known = |keys: &TrustedKeys| {
            Some(keys.check(manifest)).filter(|result| !matches!(result, Err(SignatureError::Unknown)))
        };
        if let Some(result) = sensor_keys::read().iter().find_map(if_known) {
            return verified(result);
        }
        if !is_required {
            let keys = tokio::time::timeout(OPTIONAL_KEYS_TIMEOUT, cluster_keys(cluster)).await;
            let result = keys.ok().and_then(Result::ok).as_ref().and_then(if_known);
            return result.map_or(Ok(unchecked), verified);
        }
        let keys = cluster_keys(cluster).await.map_err(|failure| {
            let advice = failure.advice().filter(|_| failure.is_missing_role());
            Failure::new(format!(
                "no trusted key: no sensor of this machine has signed the manifest, and the keys of a cluster are \
                 unavailable: {failure}"
            ))
            .hint(advice.unwrap_or(ADVICE))
        })?;
        verified(keys.check(manifest))
    }
}

async fn cluster_keys(cluster_args: &ClusterArgs) -> Result<TrustedKeys, Failure> {
    keys_of(&Cluster::load(cluster_args)?).await
}

async fn keys_of(cluster: &Cluster) -> Result<TrustedKeys, Failure> {
    match cluster.local() {
        Some(local) => local.keys().await,
        None => installation_keys(&cluster.client().await?, &cluster.namespace).await,
    }
}

/// The keys that a download from this cluster trusts; `None` with `--no-signature-check`.
pub async fn trusted_keys(
    args: &TrustArgs,
    cluster: Option<&Cluster>,
) -> Result<Option<TrustedKeys>, Failure> {
    const ADVICE: &str =
        "ask the administrator for the installation's public key, and give it with --manifest-key KEY";
    if args.no_signature_check {
        return Ok(None);
    }
    if let Some(keys) = parse_keys(&args.manifest_key)? {
        return Ok(Some(keys));
    }
    let cluster = cluster.ok_or_else(|| {
        Failure::usage("no public key to verify the signature of the manifest, and there is no kubeconfig")
            .hint(ADVICE)
    })?;
    keys_of(cluster).await.map(Some).map_err(|failure| {
        if cluster.local().is_some() {
            return failure;
        }
        // A key would not help: every role that may download may also read the keys.
        if let Some(advice) = failure.advice().filter(|_| failure.is_missing_role()) {
            return Failure::new("you may not read the installation's public keys, which a download needs")
                .missing_role()
                .hint(advice);
        }
        Failure::new(format!(
            "no public key to verify the signature of the manifest: {failure}"
        ))
        .hint(failure.advice().unwrap_or(ADVICE))
    })
}

/// The keys in the configuration of the installation.
pub async fn installation_keys(client: &Client, namespace: &str) -> Result<TrustedKeys, Failure> {
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
    let map = maps.get_opt(CONFIG_MAP).await.map_err(|error| {
        let failure = api_failure(
            &format!("the ConfigMap {CONFIG_MAP} cannot be read"),
            namespace,
            &error,
        );
        match error {
            kube::Error::Api(status) if status.code >= 500 => {
                failure.hint("the API server failed; try again")
            }
            _ => failure,
        }
    })?;
    let map = map.ok_or_else(|| {
        Failure::new(format!(
            "there is no ConfigMap {CONFIG_MAP} in namespace {namespace}"
        ))
    })?;
    let data = map.data.unwrap_or_default();
    let entry = |name| data.get(name).map_or("", String::as_str);
    configured_keys(entry(CONFIG_KEY), entry(GENERATED_KEYS_FILE)).map_err(Failure::new)
}

/// The public keys in a configuration, and the `generated` ones if it asks for those. The rest is ignored: it may be of
/// another version of Trawl.
fn configured_keys(text: &str, generated: &str) -> Result<TrustedKeys, String> {
    let place = format!("{CONFIG_KEY} in the ConfigMap {CONFIG_MAP}");
    let value: serde_json::Value =
        serde_saphyr::from_str(text).map_err(|_| format!("{place} is not YAML"))?;
    let keys = value["signing"]["publicKeys"].as_array();
    let mut keys: Vec<&str> = keys
        .into_iter()
        .flatten()
        .filter_map(|key| key.as_str())
        .collect();
    if value["signing"]["generate"] == true {
        if generated.trim().is_empty() {
            return Err(
                "the operator has not generated the signing key yet; `trawlctl doctor` shows why".into(),
            );
        }
        keys.extend(generated.split_whitespace());
    }
    if keys.is_empty() {
        return Err(format!("{place} has no signing.publicKeys"));
    }
    TrustedKeys::parse(&keys).map_err(|error| format!("signing.publicKeys of {place}: {error}"))
}

/// Parses a manifest, and checks its signature if `keys` are given.
pub fn parse_manifest(bytes: &[u8], keys: Option<&TrustedKeys>) -> Result<Manifest, String> {
    let manifest = Manifest::from_json(bytes).map_err(|error| error.to_string())?;
    if let Some(keys) = keys {
        keys.check(&manifest).map_err(|error| error.to_string())?;
    }
    Ok(manifest)
}

/// What [`parse_manifest`] with these keys has shown of the signature.
pub fn signature_check(manifest: &Manifest, keys: Option<&TrustedKeys>) -> SignatureCheck {
    match (&manifest.signature, keys) {
        (_, Some(_)) => SignatureCheck::Verified,
        (Some(_), None) => SignatureCheck::NotChecked,
        (None, None) => SignatureCheck::NotSigned,
    }
}

/// Reads a file, up to the size limit of manifests.
pub fn read_file(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_MANIFEST_BYTES + 1)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=";

    #[test]
    fn finds_public_keys_in_configurations_of_other_versions() {
        let text =
            format!("apiVersion: config.trawl.cloud/v9\nnew: {{a: b}}\nsigning: {{publicKeys: ['{KEY}']}}\n");
        assert_eq!(
            configured_keys(&text, "ignored"),
            Ok(TrustedKeys::parse(&[KEY]).expect("key"))
        );
        for (text, words) in [
            ("", "no signing.publicKeys"),
            ("a: [", "not YAML"),
            ("signing: {publicKeys: []}", "no signing.publicKeys"),
            ("signing: {publicKeys: [AAAA]}", "32 bytes"),
            ("signing: {publicKeys: [], generate: true}", "not generated"),
        ] {
            assert!(
                configured_keys(text, "").expect_err("refused").contains(words),
                "{text}"
            );
        }
    }

    #[test]
    fn trusts_the_keys_that_the_operator_has_generated() {
        assert_eq!(
            configured_keys("signing: {publicKeys: [], generate: true}", &format!("{KEY}\n")),
            Ok(TrustedKeys::parse(&[KEY]).expect("key"))
        );
    }

    #[test]
    fn invalid_key_is_wrong_usage_and_not_repeated() {
        let failure = parse_keys(&["hush".into()]).expect_err("refused");
        assert!(!failure.to_string().contains("hush"));
        assert!(parse_keys(&[]).expect("nothing").is_none());
    }
}
