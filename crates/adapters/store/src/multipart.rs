//! Uploads large files in parts, so that a broken connection costs one part only.
//!
//! The last request creates the object and is conditional: creation is as atomic as with a single PUT.
//! Sources: Amazon S3 API reference, CreateMultipartUpload, UploadPart, CompleteMultipartUpload, AbortMultipartUpload.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{Method, StatusCode};
use sha2::Sha256;

use crate::listing::{self, List};
use crate::s3::{Response, S3, header};
use crate::upload::Source;
use crate::{Key, ObjectInfo, StoreError};

const MIB: u64 = 1024 * 1024;
/// Largest file that is always sent in one request, in bytes.
pub const MAX_SINGLE_PUT_BYTES: u64 = 8 * MIB;
/// Smallest and largest part, in bytes. S3 demands at least 5 MiB; a lost part is sent again as a whole.
const PART_BYTES: std::ops::RangeInclusive<u64> = 8 * MIB..=64 * MIB;
/// Number of parts, unless they would be too small.
const WANTED_PARTS: u64 = 64;

/// State of a multipart upload.
#[derive(Debug, Default)]
pub(crate) struct Parts {
    /// Identifier of the upload, once it has begun.
    upload: Option<String>,
    done: Vec<Part>,
    /// Hash of what is in `done`.
    hash: Sha256,
    /// Whether the last request was sent. It may have been carried out.
    completing: bool,
}

#[derive(Debug)]
struct Part {
    etag: String,
    sha256: [u8; 32],
}

impl S3 {
    /// Sends the missing parts of `source` and creates the object. After an error, another call continues with `parts`.
    pub(crate) async fn create_in_parts(
        &self,
        key: &Key,
        source: &Source,
        parts: &mut Parts,
    ) -> Result<ObjectInfo, StoreError> {
        let upload = if let Some(upload) = &parts.upload {
            upload.clone()
        } else {
            let upload = self.begin(key).await?;
            parts.upload = Some(upload.clone());
            upload
        };
        let size = part_size(source.size);
        while parts.done.len() as u64 * size < source.size {
            let offset = parts.done.len() as u64 * size;
            let (part, hash) = source
                .part(offset, size.min(source.size - offset), parts.hash.clone())
                .await?;
            let etag = self.put_part(key, &upload, parts.done.len() + 1, &part).await;
            let etag = self.restart_if_lost(key, parts, etag).await?;
            let sha256 = part.sha256;
            parts.done.push(Part { etag, sha256 });
            parts.hash = hash;
        }
        source.check_hash(key, parts.hash.clone())?;
        let sent_before = std::mem::replace(&mut parts.completing, true);
        let completed = self.complete(key, &upload, &parts.done).await;
        if sent_before && matches!(completed, Err(PartError::UploadLost)) {
            // The upload no longer exists, so an earlier request succeeded, and only its response was lost.
            return Err(StoreError::AlreadyExists {
                key: key.as_str().into(),
            });
        }
        let mut info = self.restart_if_lost(key, parts, completed).await?;
        info.size = source.size;
        *parts = Parts::default();
        Ok(info)
    }

    /// When the server has lost the upload or its parts, aborts it, so that the next attempt begins a new one.
    async fn restart_if_lost<T>(
        &self,
        key: &Key,
        parts: &mut Parts,
        outcome: Result<T, PartError>,
    ) -> Result<T, StoreError> {
        match outcome {
            Ok(value) => Ok(value),
            Err(PartError::Store(error)) => Err(error),
            Err(PartError::UploadLost | PartError::PartsLost) => {
                self.abort_parts(key, parts).await?;
                Err(StoreError::Unreachable {
                    problem: "the server lost an unfinished upload".into(),
                })
            }
        }
    }

    /// Aborts the upload, if one has begun.
    pub(crate) async fn abort_parts(&self, key: &Key, parts: &mut Parts) -> Result<(), StoreError> {
        if let Some(upload) = &parts.upload {
            self.abort(key, upload).await?;
        }
        *parts = Parts::default();
        Ok(())
    }

    /// Aborts every unfinished upload of `key`.
    pub(crate) async fn abort_uploads(&self, key: &Key) -> Result<(), StoreError> {
        let uploads = self.entries(List::Uploads, key).await?;
        for upload in uploads.unwrap_or_default() {
            self.abort(key, &upload.id).await?;
        }
        Ok(())
    }

    pub(crate) async fn begin(&self, key: &Key) -> Result<String, StoreError> {
        let checksums = [("x-amz-checksum-algorithm", "SHA256")];
        let query = [("uploads", "")];
        let response = self
            .request(Method::POST, Some(key), &query, &checksums, String::new())
            .await?;
        if response.status != StatusCode::OK {
            return Err(self.refusal(&response).error(key.as_str()));
        }
        value(&response, "InitiateMultipartUploadResult", "UploadId").map_err(|problem| StoreError::Invalid {
            what: key.as_str().into(),
            problem: format!("the store's response to a new upload {problem}"),
        })
    }

    pub(crate) async fn put_part(
        &self,
        key: &Key,
        upload: &str,
        number: usize,
        part: &Source,
    ) -> Result<String, PartError> {
        let number = number.to_string();
        let query = [("partNumber", number.as_str()), ("uploadId", upload)];
        let response = self.put(key, &query, part, false).await?;
        let status = response.status;
        if status.is_success() {
            return header(&response.headers, "etag").ok_or_else(|| {
                PartError::Store(StoreError::Invalid {
                    what: key.as_str().into(),
                    problem: "the store accepted a part without an ETag".into(),
                })
            });
        }
        match self.refusal(&response) {
            refusal if refusal.has_code(&["NoSuchUpload"]) => Err(PartError::UploadLost),
            refusal => Err(refusal.error(key.as_str()).into()),
        }
    }

    async fn complete(&self, key: &Key, upload: &str, parts: &[Part]) -> Result<ObjectInfo, PartError> {
        let condition = [("if-none-match", "*")];
        let query = [("uploadId", upload)];
        let response = self
            .request(Method::POST, Some(key), &query, &condition, completion(parts))
            .await?;
        // A server may respond with 200 before it is done, and report a failure in the body.
        if response.status == StatusCode::OK
            && value(&response, "CompleteMultipartUploadResult", "ETag").is_ok()
        {
            return Ok(ObjectInfo {
                key: key.as_str().into(),
                size: 0,
                etag: value(&response, "CompleteMultipartUploadResult", "ETag").ok(),
                version_id: header(&response.headers, "x-amz-version-id"),
            });
        }
        let parts_lost = ["InvalidPart", "InvalidPartOrder", "ConditionalRequestConflict"];
        match self.refusal(&response) {
            refusal if refusal.has_code(&["NoSuchUpload"]) => Err(PartError::UploadLost),
            refusal if refusal.has_code(&parts_lost) => Err(PartError::PartsLost),
            refusal => Err(refusal.error(key.as_str()).into()),
        }
    }

    pub(crate) async fn abort(&self, key: &Key, upload: &str) -> Result<(), StoreError> {
        let query = [("uploadId", upload)];
        let response = self
            .request(Method::DELETE, Some(key), &query, &[], String::new())
            .await?;
        let refusal = self.refusal(&response);
        if response.status.is_success() || refusal.is_not_found() {
            return Ok(());
        }
        Err(refusal.error_needing(key.as_str(), Some("s3:AbortMultipartUpload")))
    }

    /// One attempt of a multipart upload, which leaves no parts behind.
    pub(crate) async fn upload_in_parts_once(
        &self,
        key: &Key,
        source: &Source,
    ) -> Result<ObjectInfo, StoreError> {
        let mut parts = Parts::default();
        let outcome = self.create_in_parts(key, source, &mut parts).await;
        self.abort_parts(key, &mut parts).await?;
        outcome
    }
}

/// Why a request for a part failed.
#[derive(Debug)]
pub(crate) enum PartError {
    /// The server has lost the upload.
    UploadLost,
    /// The server has lost parts, or cannot join them.
    PartsLost,
    Store(StoreError),
}

impl From<StoreError> for PartError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

fn value(response: &Response, root: &str, name: &str) -> Result<String, &'static str> {
    let text = std::str::from_utf8(&response.body).map_err(|_| "is not UTF-8")?;
    listing::value(text, root, name)
}

fn completion(parts: &[Part]) -> String {
    let mut xml =
        String::from(r#"<CompleteMultipartUpload xmlns="http://s3.amazonaws.com/doc/2006-03-01/">"#);
    for (n, part) in parts.iter().enumerate() {
        let etag = part.etag.replace('&', "&amp;").replace('<', "&lt;");
        // Writing to a String cannot fail.
        let _ = write!(
            xml,
            "<Part><PartNumber>{}</PartNumber><ETag>{etag}</ETag><ChecksumSHA256>{}</ChecksumSHA256></Part>",
            n + 1,
            STANDARD.encode(part.sha256)
        );
    }
    xml + "</CompleteMultipartUpload>"
}

/// Size of each part but the last of a file of `size` bytes.
fn part_size(size: u64) -> u64 {
    size.div_ceil(WANTED_PARTS)
        .next_multiple_of(MIB)
        .clamp(*PART_BYTES.start(), *PART_BYTES.end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn part_size_grows_only_with_large_files() {
        for (size, expected) in [
            (1, 8 * MIB),
            (512 * MIB, 8 * MIB),
            (512 * MIB + 1, 9 * MIB),
            (1024 * MIB, 16 * MIB),
            (crate::MAX_OBJECT_BYTES, 17 * MIB),
        ] {
            assert_eq!(part_size(size), expected, "{size}");
            assert!(size.div_ceil(part_size(size)) <= 10_000);
        }
    }
}
