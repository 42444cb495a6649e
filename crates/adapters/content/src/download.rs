//! What the downloads of archives and overlays share. Nothing is unpacked before it is verified.

use std::fs::File;
use std::io::{Seek, Write};
use std::time::Duration;

use futures::{Stream, TryStreamExt};
use reqwest::{Certificate, Client, NoProxy, Proxy};
use trawl_config::analyzers::ContentSettings;

use crate::layer::LayerWriter;
use crate::{ContentError, tree};

pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
pub const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A client that uses the proxy of `settings`, and trusts their authorities beside the public ones.
pub fn client(settings: &ContentSettings) -> reqwest::Result<Client> {
    let mut builder = Client::builder();
    if let Some(proxy) = &settings.proxy {
        builder =
            builder.proxy(Proxy::all(proxy)?.no_proxy(NoProxy::from_string(&settings.no_proxy.join(","))));
    }
    let authorities = settings.ca_pem.as_deref().unwrap_or_default();
    builder
        .tls_certs_merge(Certificate::from_pem_bundle(authorities.as_bytes())?)
        .https_only(true)
        .referer(false)
        .user_agent(concat!("trawl/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT)
        .build()
}

/// Stores a body in a temporary file, within the size limit of `layer`.
pub async fn save(
    mut body: impl Stream<Item = Result<impl AsRef<[u8]>, ContentError>> + Unpin,
    layer: &LayerWriter,
) -> Result<File, ContentError> {
    let mut file = layer.temporary_file()?;
    while let Some(chunk) = body.try_next().await? {
        file.write_all(chunk.as_ref())?;
        layer.check_size(file.stream_position()?)?;
    }
    file.rewind()?;
    Ok(file)
}

/// Compares the hash of a file with `expected`, in hex.
pub fn verify_hash(mut file: &File, expected: &str) -> Result<(), ContentError> {
    if tree::sha256(file)? != expected {
        return Err(ContentError::HashMismatch);
    }
    Ok(file.rewind()?)
}
