//! Credentials from a mounted Secret, whose files say where they come from (`docs/install/stores.md`).
//!
//! Keys in the Secret are read for every request, so that rotation needs no restart. Temporary credentials are
//! requested and renewed by object_store.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider};
use trawl_config::store::{ACCESS_KEY_ID_FILE, S3Config, SECRET_ACCESS_KEY_FILE, WEB_IDENTITY_DIRECTORY};

use crate::{StoreError, clients, s3};

/// Longest credential file, in bytes.
const MAX_BYTES: usize = 16 * 1024;

/// The source of credentials that the files in `directory` name.
pub(crate) fn provider(config: &S3Config, directory: &Path) -> Result<AwsCredentialProvider, StoreError> {
    let mut builder = s3::builder(config);
    let mut options = clients::for_credentials(config)?;
    if let Some(role) = read_optional(directory, "role-arn")? {
        let token = read_optional(directory, "web-identity-token-file")?;
        let token = token.unwrap_or_else(|| format!("{WEB_IDENTITY_DIRECTORY}/token"));
        builder = builder
            .with_config(AmazonS3ConfigKey::RoleArn, role)
            .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, token);
        if let Some(endpoint) = read_optional(directory, "sts-endpoint")? {
            builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, endpoint);
        }
        if let Some(proxy) = &config.proxy {
            options = options.with_proxy_url(proxy);
        }
    } else if let Some(endpoint) = read_optional(directory, "metadata-endpoint")? {
        // Without the proxy, which would get the credential of its own machine.
        builder = builder.with_metadata_endpoint(endpoint);
    } else {
        let directory = directory.into();
        return Ok(Arc::new(CredentialsDirectory { directory }));
    }
    let client = s3::build(builder.with_client_options(options))?;
    Ok(Arc::clone(client.credentials()))
}

/// Why there is no credential. Text of the server is never repeated.
pub(crate) fn unavailable(error: &object_store::Error) -> StoreError {
    let of_files = std::error::Error::source(error).and_then(|source| source.downcast_ref::<StoreError>());
    of_files.cloned().unwrap_or_else(|| StoreError::Unreachable {
        problem: "no temporary credential was issued; check the role, and the network to its issuer".into(),
    })
}

#[derive(Debug)]
struct CredentialsDirectory {
    directory: PathBuf,
}

impl CredentialsDirectory {
    /// All parts, from one version of the Secret.
    fn read(&self) -> Result<AwsCredential, StoreError> {
        // The kubelet swaps the `..data` link as a whole: resolving it once keeps the files together.
        let version = self.directory.join("..data");
        let directory = std::fs::canonicalize(version).unwrap_or_else(|_| self.directory.clone());
        Ok(AwsCredential {
            key_id: read_one(&directory, ACCESS_KEY_ID_FILE)?,
            secret_key: read_one(&directory, SECRET_ACCESS_KEY_FILE)?,
            token: read_optional(&directory, "session-token")?,
        })
    }
}

fn read_optional(directory: &Path, name: &str) -> Result<Option<String>, StoreError> {
    directory
        .join(name)
        .exists()
        .then(|| read_one(directory, name))
        .transpose()
}

fn read_one(directory: &Path, name: &str) -> Result<String, StoreError> {
    // Worded so that no sanitizer takes the problem for the secret.
    let invalid = |problem: &str| StoreError::Invalid {
        what: "store".into(),
        problem: format!("file {name} of the mounted Secret {problem}"),
    };
    let text = std::fs::read_to_string(directory.join(name))
        .map_err(|e| invalid(&format!("cannot be read ({})", e.kind())))?;
    let text = text.trim();
    if text.is_empty() || text.len() > MAX_BYTES || !text.bytes().all(|b| b.is_ascii_graphic()) {
        return Err(invalid("must be one line of printable ASCII"));
    }
    Ok(text.into())
}

#[async_trait]
impl CredentialProvider for CredentialsDirectory {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.read()
            .map(Arc::new)
            .map_err(|error| object_store::Error::Unauthenticated {
                path: self.directory.display().to_string(),
                source: Box::new(error),
            })
    }
}
