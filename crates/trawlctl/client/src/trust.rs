//! Trusted public keys, and reading signed manifests.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use trawl_artifact::manifest::{MAX_MANIFEST_BYTES, Manifest};
use trawl_artifact::signature::TrustedKeys;
use trawl_config::installation::CONFIG_MAP;
use trawl_config::signing::GENERATED_KEYS_FILE;
use trawl_view::SignatureCheck;

use crate::Failure;
use crate::cli::TrustArgs;
use crate::connect::Cluster;

/// The entry of [`CONFIG_MAP`] that holds the configuration of the installation.
pub const CONFIG_KEY: &str = "trawl.yaml";

const ADVICE: &str = "give --manifest-key KEY (signing.publicKeys in the configuration, or the file public-key of trawl-standalone), \
                      or --no-signature-check to skip the verification";

/// The trusted keys; `None` with `--no-signature-check`.
pub async fn trusted_keys(
    args: &TrustArgs,
    cluster: Option<&Cluster>,
) -> Result<Option<TrustedKeys>, Failure> {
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
    let keys = installation_keys(&cluster.client().await?, &cluster.namespace).await;
    keys.map(Some).map_err(|problem| {
        Failure::new(format!(
            "no public key to verify the signature of the manifest: {problem}"
        ))
        .hint(ADVICE)
    })
}

/// The keys of `--manifest-key`; `None` without the flag.
pub fn parse_keys(keys: &[String]) -> Result<Option<TrustedKeys>, Failure> {
    if keys.is_empty() {
        return Ok(None);
    }
    let keys = TrustedKeys::parse(keys).map_err(|error| {
        let failure = Failure::usage(format!("--manifest-key: {error}"));
        match keys.iter().find(|key| Path::new(key).is_file()) {
            Some(file) => failure.hint(format!(
                "it takes the key itself: --manifest-key \"$(cat {file})\""
            )),
            None => failure,
        }
    })?;
    Ok(Some(keys))
}

/// The keys in the configuration of the installation.
pub async fn installation_keys(client: &Client, namespace: &str) -> Result<TrustedKeys, String> {
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
    let map = match maps.get_opt(CONFIG_MAP).await {
        Ok(Some(map)) => map,
        Ok(None) => {
            return Err(format!(
                "there is no ConfigMap {CONFIG_MAP} in namespace {namespace}"
            ));
        }
        Err(kube::Error::Api(status)) => {
            return Err(format!(
                "the ConfigMap {CONFIG_MAP} cannot be read: {}",
                status.message
            ));
        }
        Err(error) => {
            return Err(format!(
                "the ConfigMap {CONFIG_MAP} cannot be read: {}",
                crate::connect::causes(&error)
            ));
        }
    };
    let data = map.data.unwrap_or_default();
    let entry = |name| data.get(name).map_or("", String::as_str);
    configured_keys(entry(CONFIG_KEY), entry(GENERATED_KEYS_FILE))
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
