//! OCI layouts.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// Adds a blob to a layout, and returns its descriptor.
pub fn add_blob(layout: &Path, bytes: &[u8]) -> Value {
    let hex = trawl_text::hex(&Sha256::digest(bytes));
    fs::create_dir_all(layout.join("blobs/sha256")).expect("a layout");
    fs::write(layout.join("blobs/sha256").join(&hex), bytes).expect("a blob");
    json!({"mediaType": "application/vnd.oci.image.layer.v1.tar", "digest": format!("sha256:{hex}"), "size": bytes.len()})
}

/// Adds a manifest of these layers, and returns its digest.
pub fn add_manifest(layout: &Path, layers: Vec<Value>) -> String {
    let manifest = json!({"schemaVersion": 2, "config": add_blob(layout, b"{}"), "layers": layers});
    add_blob(layout, manifest.to_string().as_bytes())["digest"]
        .as_str()
        .expect("a digest")
        .into()
}

/// Adds an artifact with a layer for each file, as `oras push` makes it, and returns its digest.
pub fn add_files(layout: &Path, files: &[(&str, &str)]) -> String {
    let layers = files.iter().map(|(name, text)| {
        let mut layer = add_blob(layout, text.as_bytes());
        layer["annotations"] = json!({"org.opencontainers.image.title": name});
        layer
    });
    add_manifest(layout, layers.collect())
}
