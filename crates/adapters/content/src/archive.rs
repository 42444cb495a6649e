//! Fetches an archive from an HTTPS server, and verifies it by a pinned hash or key.

use std::fs::File;
use std::io::{self, Read, Seek};

use futures::TryStreamExt;
use minisign_verify::{PublicKey, Signature};
use reqwest::{Client, Url};
use trawl_config::analyzers::{Archive, ContentSettings};

use crate::layer::LayerWriter;
use crate::{ContentError, download, tree};

const MAX_SIGNATURE_BYTES: u64 = 16 << 10;

pub async fn fetch(
    archive: &Archive,
    settings: &ContentSettings,
    layer: &mut LayerWriter,
) -> Result<(), ContentError> {
    let client = download::client(settings)?;
    let mut url =
        Url::parse(&archive.url).map_err(|error| ContentError::Invalid(format!("its URL: {error}")))?;
    let mut file = get(&client, url.clone(), layer).await?;
    if let Some(key) = &archive.public_key {
        url.set_path(&format!("{}.minisig", url.path()));
        let signature = get(&client, url, layer).await;
        let signature = signature.map_err(|error| ContentError::Invalid(format!("its .minisig: {error}")))?;
        let signature = Signature::decode(&io::read_to_string(signature.take(MAX_SIGNATURE_BYTES))?)?;
        let key = PublicKey::from_base64(key)?;
        let mut verifier = key.verify_stream(&signature)?;
        tree::for_each_chunk(&file, |chunk| verifier.update(chunk))?;
        verifier.finalize()?;
        file.rewind()?;
    } else {
        download::verify_hash(&file, archive.sha256.as_deref().unwrap_or_default())?;
    }
    layer.unpack(file)
}

async fn get(client: &Client, url: Url, layer: &LayerWriter) -> Result<File, ContentError> {
    let response = client.get(url).send().await?.error_for_status()?;
    layer.check_size(response.content_length().unwrap_or(0))?;
    download::save(response.bytes_stream().err_into(), layer).await
}
