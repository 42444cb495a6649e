//! Creates objects that must not exist yet, and aborts uploads that failed.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use sha2::{Digest, Sha256};
use trawl_store::{Store, StoreError};

use crate::Failure;
use crate::retry::{StoreRetry, upload_failed};

/// How long aborting a failed upload may take.
const ABORT_TIMEOUT: Duration = Duration::from_secs(15);

/// Uploads a file of this size and SHA-256. A retry sends only the parts that have not arrived.
pub(crate) async fn file(
    store: &Store,
    key: &str,
    path: &Path,
    size: u64,
    sha256: &str,
    retry: &mut StoreRetry,
) -> Result<(), Failure> {
    let mut upload = store.upload(key, path, size, sha256).map_err(upload_failed)?;
    let mut may_exist = false;
    let attempt = async || {
        let outcome = upload.attempt().await.map(drop);
        accept_own_object(store, key, sha256, outcome, &mut may_exist).await
    };
    let result = retry.run(key, attempt).await;
    if result.is_err() {
        match tokio::time::timeout(ABORT_TIMEOUT, upload.abort()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, key, "parts of the upload may remain; the operator removes them");
            }
            Err(_) => tracing::warn!(key, "parts of the upload may remain; the operator removes them"),
        }
    }
    result
}

/// Uploads bytes in memory.
pub(crate) async fn bytes(
    store: &Store,
    key: &str,
    bytes: Bytes,
    retry: &mut StoreRetry,
) -> Result<(), Failure> {
    let sha256 = hex::encode(Sha256::digest(&bytes));
    let mut may_exist = false;
    let attempt = async || {
        let outcome = store.put_if_absent(key, bytes.clone()).await.map(drop);
        accept_own_object(store, key, &sha256, outcome, &mut may_exist).await
    };
    retry.run(key, attempt).await
}

/// Treats an object that exists already as created when it has the content `ours`. A credential that may not read
/// leaves only `may_exist`: whether an earlier attempt may have arrived. The operator reads the object back in any case.
async fn accept_own_object(
    store: &Store,
    key: &str,
    ours: &str,
    outcome: Result<(), StoreError>,
    may_exist: &mut bool,
) -> Result<(), StoreError> {
    let outcome = match outcome {
        Err(StoreError::AlreadyExists { .. }) => match sha256(store, key).await {
            Ok(stored) if stored == ours => Ok(()),
            Err(StoreError::Denied { .. }) if *may_exist => Ok(()),
            Err(error) if error.is_retryable() => Err(error),
            _ => Err(StoreError::AlreadyExists { key: key.into() }),
        },
        outcome => outcome,
    };
    *may_exist |= outcome.as_ref().is_err_and(StoreError::is_retryable);
    outcome
}

async fn sha256(store: &Store, key: &str) -> Result<String, StoreError> {
    let mut stream = store.get(key).await?.stream;
    let mut hash = Sha256::new();
    while let Some(chunk) = stream.next().await {
        hash.update(&chunk?);
    }
    Ok(hex::encode(hash.finalize()))
}
