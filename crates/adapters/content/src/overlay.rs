//! Fetches an OCI image or artifact by its digest, from a layout on the node or from its registry.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use futures::TryStreamExt;
use oci_client::client::{Certificate, CertificateEncoding, ClientConfig};
use oci_client::errors::{OciDistributionError, OciErrorCode};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference, annotations, manifest};
use serde::Deserialize;
use serde_json::Value;
use trawl_text::is_sha256;

use crate::layer::{LayerWriter, is_archive};
use crate::{ContentError, Sources, download, tree};

const MAX_MANIFEST_BYTES: u64 = 4 << 20;
const MANIFEST_TYPES: &[&str] = &[
    manifest::OCI_IMAGE_MEDIA_TYPE,
    manifest::OCI_IMAGE_INDEX_MEDIA_TYPE,
    manifest::IMAGE_MANIFEST_MEDIA_TYPE,
    manifest::IMAGE_MANIFEST_LIST_MEDIA_TYPE,
];

/// A manifest, or an index of manifests.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Manifest {
    layers: Vec<Descriptor>,
    manifests: Vec<Descriptor>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    size: u64,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

enum Repository {
    /// The directory of its blobs.
    Layout(PathBuf),
    Registry(Box<Registry>),
}

struct Registry {
    client: Client,
    reference: Reference,
    auth: RegistryAuth,
}

pub async fn fetch(reference: &str, sources: &Sources, layer: &mut LayerWriter) -> Result<(), ContentError> {
    let digest = reference.rsplit('@').next().unwrap_or_default();
    let blobs = sources
        .settings
        .layout
        .as_ref()
        .map(|layout| Path::new(layout).join("blobs/sha256"));
    let repository = match blobs {
        Some(blobs) if blobs.join(hex(digest)?).try_exists().map_err(unreadable_layout)? => {
            Repository::Layout(blobs)
        }
        _ => Repository::registry(reference, sources)?,
    };
    let mut manifest =
        repository
            .manifest(digest)
            .await
            .map_err(|error| match (&repository, &sources.settings.layout) {
                (Repository::Registry(_), Some(_)) => {
                    ContentError::Invalid(format!("not in content.layout, and {error}"))
                }
                _ => error,
            })?;
    // Content is the same on every platform, and builders list attestations last.
    if let Some(first) = manifest.manifests.first() {
        manifest = repository.manifest(&first.digest).await?;
    }
    layer.check_size(
        manifest
            .layers
            .iter()
            .map(|blob| blob.size)
            .fold(0, u64::saturating_add),
    )?;
    for blob in &manifest.layers {
        let file = repository.blob(&blob.digest, layer).await?;
        if file.metadata()?.len() != blob.size {
            return Err(ContentError::HashMismatch);
        }
        download::verify_hash(&file, hex(&blob.digest)?)?;
        let mut file = BufReader::new(file);
        // ORAS pushes single files under the media type of a tar layer.
        match blob.annotations.get(annotations::ORG_OPENCONTAINERS_IMAGE_TITLE) {
            Some(name) if !is_archive(file.fill_buf()?) => layer.add(Path::new(name), blob.size, file)?,
            _ => layer.unpack(file)?,
        }
    }
    Ok(())
}

impl Repository {
    fn registry(reference: &str, sources: &Sources) -> Result<Self, ContentError> {
        let reference: Reference = reference
            .parse()
            .map_err(|e| ContentError::Invalid(format!("its reference: {e}")))?;
        // oci-client 0.18 panics where this fails: in an image without the public authorities.
        download::client(&sources.settings)?;
        let bundle = sources.settings.ca_pem.as_deref().unwrap_or_default().trim();
        let authorities = bundle.split_inclusive("-----END CERTIFICATE-----");
        let client = Client::try_from(ClientConfig {
            extra_root_certificates: authorities
                .map(|pem| Certificate {
                    encoding: CertificateEncoding::Pem,
                    data: pem.into(),
                })
                .collect(),
            connect_timeout: Some(download::CONNECT_TIMEOUT),
            read_timeout: Some(download::READ_TIMEOUT),
            https_proxy: sources.settings.proxy.clone(),
            http_proxy: sources.settings.proxy.clone(),
            no_proxy: Some(sources.settings.no_proxy.join(",")),
            ..ClientConfig::default()
        });
        let client = client.map_err(|error| explain(error, &reference))?;
        let auth = credentials(&sources.registry_credentials, &reference).unwrap_or(RegistryAuth::Anonymous);
        Ok(Self::Registry(Box::new(Registry {
            client,
            reference,
            auth,
        })))
    }

    async fn manifest(&self, digest: &str) -> Result<Manifest, ContentError> {
        let hash = hex(digest)?;
        let mut bytes = Vec::new();
        match self {
            Self::Layout(blobs) => {
                let file = File::open(blobs.join(hash)).map_err(unreadable_layout)?;
                file.take(MAX_MANIFEST_BYTES).read_to_end(&mut bytes)?;
            }
            Self::Registry(registry) => {
                let Registry {
                    client,
                    reference,
                    auth,
                } = &**registry;
                let reference = reference.clone_with_digest(digest.into());
                let pulled = client.pull_manifest_raw(&reference, auth, MANIFEST_TYPES).await;
                bytes = pulled.map_err(|error| explain(error, &reference))?.0.into();
            }
        }
        if tree::sha256(&bytes[..])? != hash {
            return Err(ContentError::HashMismatch);
        }
        serde_json::from_slice(&bytes)
            .map_err(|_| ContentError::Invalid("the digest does not refer to an OCI manifest".into()))
    }

    async fn blob(&self, digest: &str, layer: &LayerWriter) -> Result<File, ContentError> {
        let hash = hex(digest)?;
        let Registry {
            client, reference, ..
        } = match self {
            Self::Layout(blobs) => return File::open(blobs.join(hash)).map_err(unreadable_layout),
            Self::Registry(registry) => &**registry,
        };
        let body = client
            .pull_blob_stream(reference, digest)
            .await
            .map_err(|error| explain(error, reference))?;
        download::save(body.map_err(|error| ContentError::download(&error)), layer).await
    }
}

fn hex(digest: &str) -> Result<&str, ContentError> {
    let hex = digest.strip_prefix("sha256:").filter(|hex| is_sha256(hex));
    hex.ok_or_else(|| ContentError::Invalid("a digest in it is not sha256:<64 hex digits>".into()))
}

fn unreadable_layout(error: std::io::Error) -> ContentError {
    ContentError::Invalid(format!(
        "content.layout must contain all its blobs, readable for user 65532: {error}"
    ))
}

fn explain(error: OciDistributionError, reference: &Reference) -> ContentError {
    use OciDistributionError as E;
    use OciErrorCode::{Denied, ManifestUnknown, NameUnknown, NotFound, Unauthorized};
    let registry = reference.registry().to_owned();
    match error {
        E::RegistryError { envelope, .. } => match envelope.errors.first().map(|first| &first.code) {
            Some(ManifestUnknown | NameUnknown | NotFound) => ContentError::NotFound(registry),
            Some(Denied | Unauthorized) => ContentError::Denied(registry),
            _ => ContentError::Download(envelope.to_string()),
        },
        E::ServerError { code: 404, .. } => ContentError::NotFound(registry),
        E::ServerError { code, .. } => ContentError::Download(format!("HTTP {code}")),
        E::UnauthorizedError { .. } | E::AuthenticationFailure(_) => ContentError::Denied(registry),
        E::DigestError(_) => ContentError::HashMismatch,
        E::RequestError(error) => error.into(),
        other => ContentError::download(&other),
    }
}

/// How well a key of a `.dockerconfigjson` fits a repository: `None` for another host, 0 for another path of its host, and
/// more for a longer path.
fn specificity(key: &str, reference: &Reference) -> Option<usize> {
    let key = key
        .split_once("://")
        .map_or(key, |(_, rest)| rest)
        .trim_end_matches('/');
    let (host, path) = key.split_once('/').unwrap_or((key, ""));
    // `docker login` writes the version of the API after the host.
    let path = if matches!(path, "v1" | "v2") { "" } else { path };
    let is_inside = Path::new(reference.repository()).starts_with(path);
    [reference.registry(), reference.resolve_registry()]
        .contains(&host)
        .then_some(if is_inside { 1 + path.len() } else { 0 })
}

/// The entry of a `.dockerconfigjson` that fits the repository best, and the first of equal ones.
fn credentials(file: &Path, reference: &Reference) -> Option<RegistryAuth> {
    let config: Value = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
    let entries = config["auths"].as_object()?.iter();
    let (_, entry) = entries
        .filter_map(|(key, entry)| Some((specificity(key, reference)?, entry)))
        .min_by_key(|(specificity, _)| Reverse(*specificity))?;
    if let Some((user, password)) = entry["username"].as_str().zip(entry["password"].as_str()) {
        return Some(RegistryAuth::Basic(user.into(), password.into()));
    }
    let pair = String::from_utf8(BASE64_STANDARD.decode(entry["auth"].as_str()?).ok()?).ok()?;
    let (user, password) = pair.split_once(':')?;
    Some(RegistryAuth::Basic(user.into(), password.into()))
}
