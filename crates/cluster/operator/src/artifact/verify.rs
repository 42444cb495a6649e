//! Reads a stored capture back. Neither the runner nor the manifest is trusted, only the bytes.
//!
//! Only a whole object is compared. When the store delivers fewer bytes than it announced, the result is inconclusive
//! and the capture waits.

use std::time::Duration;

use futures::StreamExt;
use trawl_api::{CaptureJob, CaptureJobStatus, adopted_uid};
use trawl_artifact::Verifier;
use trawl_artifact::keys::{capture_key, manifest_key};
use trawl_artifact::manifest::{MAX_MANIFEST_BYTES, Manifest};
use trawl_artifact::signature::TrustedKeys;
use trawl_artifact::verdict::Verdict;
use trawl_artifact::verify::VerifyReport;
use trawl_config::installation::Installation;
use trawl_lifecycle::capture::{ArtifactFact, VerifiedArtifact};
use trawl_store::{ObjectInfo, Store, StoreError};

use super::compare::find_difference;

/// How long reading an object may take, beside the time for its size.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Slowest accepted store, in bytes per second.
const MIN_BYTES_PER_SECOND: u64 = 1 << 20;

/// A capture, and what its stored artifact must agree with.
pub struct ExpectedArtifact<'a> {
    pub namespace: &'a str,
    /// In the keys of its objects: that of an earlier job if this one adopts its capture.
    pub uid: &'a str,
    pub job: &'a CaptureJob,
    pub status: &'a CaptureJobStatus,
}

/// Why a capture is not verified.
enum Unverified {
    Absent,
    Incomplete(&'static str),
    Mismatch(String),
    Store(StoreError),
}

impl From<StoreError> for Unverified {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// Streams the capture from the store, re-hashes and recounts it, and compares it with the signed manifest, the runner's
/// result and the bounds. Unfinished uploads are deleted first: the runner has ended when this is called.
pub async fn verify(store: &Store, config: &Installation, expected: &ExpectedArtifact<'_>) -> ArtifactFact {
    match read_back(store, config, expected).await {
        Ok(artifact) => ArtifactFact::Verified(artifact.into()),
        Err(Unverified::Absent) => ArtifactFact::Absent,
        Err(Unverified::Incomplete(what)) => ArtifactFact::Incomplete(what.into()),
        Err(Unverified::Mismatch(what)) => ArtifactFact::Mismatch(what),
        Err(Unverified::Store(error)) => ArtifactFact::Inconclusive(error.to_string()),
    }
}

async fn read_back(
    store: &Store,
    config: &Installation,
    expected: &ExpectedArtifact<'_>,
) -> Result<VerifiedArtifact, Unverified> {
    let key = capture_key(expected.namespace, expected.uid);
    let max_size = expected.job.spec.max_size.bytes();
    if adopted_uid(&expected.job.metadata).is_none() {
        store.abort_uploads(&key, max_size).await?;
    }
    let manifest = read_manifest(store, config, expected).await?;
    let (info, report) = read_capture(store, &key, max_size, &manifest).await?;
    if let Some(difference) = find_difference(expected, &manifest, &report) {
        return Err(Unverified::Mismatch(difference));
    }
    Ok(VerifiedArtifact {
        profile: config.store.profile.clone(),
        key,
        etag: info.etag,
        version_id: info.version_id,
        verdict: Verdict::of_file(&report.file.comments, report.packet_count, Some(&manifest)),
        manifest,
        mirror_condition: None,
    })
}

/// The manifest, if it belongs to this capture and is signed with a trusted key.
async fn read_manifest(
    store: &Store,
    config: &Installation,
    expected: &ExpectedArtifact<'_>,
) -> Result<Manifest, Unverified> {
    let (namespace, uid) = (expected.namespace, expected.uid);
    let json = match store.get(&manifest_key(namespace, uid)).await {
        Ok(object) if object.info.size > MAX_MANIFEST_BYTES => {
            return Err(Unverified::Mismatch("the manifest is larger than 256 KiB".into()));
        }
        Ok(object) => with_timeout(READ_TIMEOUT, object.into_bytes(MAX_MANIFEST_BYTES)).await?,
        Err(StoreError::NotFound { .. }) => {
            return Err(match store.head(&capture_key(namespace, uid)).await {
                Ok(_) => Unverified::Incomplete("the store contains a capture without its manifest"),
                Err(StoreError::NotFound { .. }) => Unverified::Absent,
                Err(error) => error.into(),
            });
        }
        Err(error) => return Err(error.into()),
    };
    let manifest = Manifest::from_json(&json)
        .map_err(|error| Unverified::Mismatch(format!("the manifest cannot be read: {error}")))?;
    if !manifest.belongs_to(namespace, uid) {
        return Err(Unverified::Mismatch(
            "the manifest belongs to another capture".into(),
        ));
    }
    TrustedKeys::parse(&config.signing.public_keys)
        .and_then(|trusted| trusted.check(&manifest))
        .map_err(|error| Unverified::Mismatch(error.to_string()))?;
    Ok(manifest)
}

async fn read_capture(
    store: &Store,
    key: &str,
    max_size: u64,
    manifest: &Manifest,
) -> Result<(ObjectInfo, VerifyReport), Unverified> {
    let mut object = match store.get(key).await {
        Ok(object) => object,
        Err(StoreError::NotFound { .. }) => {
            let found = "the store contains a manifest without its capture";
            return Err(Unverified::Incomplete(found));
        }
        Err(error) => return Err(error.into()),
    };
    // A file that is too large is not read at all.
    if object.info.size > max_size.max(manifest.size_bytes) || manifest.size_bytes > max_size {
        let difference = "sizeBytes: the file is larger than spec.maxSize";
        return Err(Unverified::Mismatch(difference.into()));
    }
    let (mut verifier, mut left) = (Verifier::new(), object.info.size);
    let read = async {
        while let Some(chunk) = object.stream.next().await {
            let chunk = chunk?;
            left = left
                .checked_sub(chunk.len() as u64)
                .ok_or_else(|| wrong_length("more"))?;
            verifier.push(&chunk);
        }
        if left > 0 {
            Err(wrong_length("fewer"))
        } else {
            Ok(())
        }
    };
    let timeout = READ_TIMEOUT + Duration::from_secs(object.info.size / MIN_BYTES_PER_SECOND);
    with_timeout(timeout, read).await?;
    match verifier.finish(manifest) {
        Ok(report) => Ok((object.info, report)),
        Err(error) => Err(Unverified::Mismatch(error.to_string())),
    }
}

/// Ends a read that takes too long, because other captures wait for their verification.
async fn with_timeout<T>(
    timeout: Duration,
    read: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    let read = tokio::time::timeout(timeout, read).await;
    read.unwrap_or_else(|_| {
        Err(StoreError::Unreachable {
            problem: format!("reading an object timed out after {} s", timeout.as_secs()),
        })
    })
}

fn wrong_length(how: &str) -> StoreError {
    StoreError::Unreachable {
        problem: format!("it sent {how} bytes than the size that it reported"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn slow_read_times_out() {
        let trickle = async {
            loop {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        let read: Result<(), _> = with_timeout(Duration::from_millis(50), trickle).await;
        assert!(matches!(read, Err(StoreError::Unreachable { .. })), "{read:?}");
        let done = with_timeout(Duration::from_secs(60), std::future::ready(Ok(1))).await;
        assert_eq!(done, Ok(1));
    }
}
