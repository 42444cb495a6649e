//! Stores objects in S3 or in a local directory.
//!
//! Objects are created once and never replaced. Each program opens the store with a credentials directory of its own: the
//! server decides what it may do.
#![forbid(unsafe_code)]

mod bucket;
mod check;
mod clients;
mod credentials;
mod directory;
mod error;
mod key;
mod listing;
mod lock_check;
mod multipart;
mod object_lock;
mod objects;
mod refusal;
mod s3;
#[cfg(test)]
mod test_server;
#[cfg(test)]
mod tests;
mod upload;
mod versions;
mod xml;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use object_store::{GetOptions, GetRange, GetResultPayload, ObjectMeta, ObjectStore};
use trawl_config::store::{StoreBackend, StoreConfig};

pub use bucket::BucketLock;
pub use check::PROBE_KEY;
pub use error::StoreError;
pub use key::Key;
pub use lock_check::{LOCK_PROBE_KEY, LockCheck};
pub use multipart::MAX_SINGLE_PUT_BYTES;
pub use object_lock::{ObjectVersion, Retention};
pub use objects::ListedObject;
pub use upload::Upload;

/// Largest object, in bytes: `maxSize` ends at 1 GiB.
pub const MAX_OBJECT_BYTES: u64 = 1024 * 1024 * 1024 + 8 * 1024 * 1024;

/// A store. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Store {
    backend: Arc<Backend>,
}

#[derive(Debug)]
enum Backend {
    S3(s3::S3),
    Directory(directory::Directory),
}

/// Metadata of an object. An ETag is never taken as proof of content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectInfo {
    pub key: String,
    pub size: u64,
    pub etag: Option<String>,
    pub version_id: Option<String>,
}

/// An object, or a range of it, that is being read.
pub struct Object {
    pub info: ObjectInfo,
    /// The bytes of the object that `stream` yields.
    pub range: Range<u64>,
    pub stream: BoxStream<'static, Result<Bytes, StoreError>>,
}

impl Object {
    /// Reads the whole stream into memory, up to `limit` bytes.
    pub async fn into_bytes(mut self, limit: u64) -> Result<Vec<u8>, StoreError> {
        let too_large = || StoreError::Invalid {
            what: "object".into(),
            problem: format!("larger than the limit of {limit} bytes"),
        };
        let mut out = Vec::new();
        while let Some(chunk) = self.stream.next().await {
            let chunk = chunk?;
            if out.len() as u64 + chunk.len() as u64 > limit {
                return Err(too_large());
            }
            out.extend_from_slice(&chunk);
        }
        Ok(out)
    }
}

/// A URL that grants read access to one object until it expires. It is a secret, so `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct PresignedUrl(String);

impl PresignedUrl {
    /// The URL, for the response that carries it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for PresignedUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PresignedUrl(..)")
    }
}

impl Store {
    /// Builds a client without sending a request. `credentials` is a directory with `access-key-id` and
    /// `secret-access-key`, which are read for every request, so that a rotated Secret takes effect, or with the files
    /// that name a role. The directory store ignores it.
    pub fn open(config: &StoreConfig, credentials: &Path) -> Result<Self, StoreError> {
        if let Some(problem) = config.problems("store").into_iter().next() {
            return Err(StoreError::Invalid {
                what: problem.field,
                problem: problem.problem,
            });
        }
        let backend = match &config.backend {
            StoreBackend::S3(s3) => Backend::S3(s3::S3::open(s3, credentials)?),
            StoreBackend::Directory(directory) => {
                Backend::Directory(directory::Directory::open(Path::new(&directory.path))?)
            }
        };
        Ok(Self {
            backend: Arc::new(backend),
        })
    }

    /// Prepares the upload of the first `size` bytes of the file at `path` as the object `key`. Their SHA-256 is checked before
    /// the object is created. The file is streamed.
    pub fn upload(&self, key: &str, path: &Path, size: u64, sha256: &str) -> Result<Upload, StoreError> {
        let source = upload::Source::file(path, size, sha256)?;
        Ok(Upload::new(self.clone(), Key::parse(key)?, source))
    }

    /// Creates the object `key` from `bytes`. Exactly one of several creators wins; the others get
    /// [`StoreError::AlreadyExists`].
    pub async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<ObjectInfo, StoreError> {
        let (key, source) = (Key::parse(key)?, upload::Source::bytes(bytes)?);
        match &*self.backend {
            Backend::S3(s3) => s3.create(&key, &source).await,
            Backend::Directory(directory) => directory.create(&key, source).await,
        }
    }

    /// The whole object as a stream.
    pub async fn get(&self, key: &str) -> Result<Object, StoreError> {
        self.read(key, None, None).await
    }

    /// The bytes `range` of the object. An end beyond the object is cut; a start beyond it is an error.
    pub async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Object, StoreError> {
        self.get_version_range(key, None, range).await
    }

    /// [`Store::get_range`] of the version with this identifier, or of the newest one.
    pub async fn get_version_range(
        &self,
        key: &str,
        version: Option<&str>,
        range: Range<u64>,
    ) -> Result<Object, StoreError> {
        self.read(key, version, Some(GetRange::Bounded(range))).await
    }

    async fn read(
        &self,
        key: &str,
        version: Option<&str>,
        range: Option<GetRange>,
    ) -> Result<Object, StoreError> {
        let key = Key::parse(key)?;
        let options = GetOptions {
            range,
            version: version.map(Into::into),
            ..GetOptions::default()
        };
        let found = self
            .objects()
            .get_opts(&key.path(), options)
            .await
            .map_err(|e| error::from(&key, &e))?;
        let (info, range) = (info(found.meta.clone()), found.range.clone());
        let stream = match found.payload {
            GetResultPayload::File(file, _) => directory::stream(key, file, range.clone()).await?,
            _ => found
                .into_stream()
                .map_err(move |e| error::from(&key, &e))
                .boxed(),
        };
        Ok(Object { info, range, stream })
    }

    /// Checks that the store answers and knows the credential. A missing permission is no error: many stores answer so for an
    /// absent object to a credential that may not list, and still serve the objects that exist.
    pub async fn check_credential(&self) -> Result<(), StoreError> {
        let key = Key::parse("captures/readiness-probe")?;
        // The response to a HEAD would have no error code.
        let Err(cause) = self.objects().get_opts(&key.path(), GetOptions::default()).await else {
            return Ok(());
        };
        let is_known = error::refusal(&cause).is_some_and(|refusal| !refusal.is_unauthenticated());
        match error::from(&key, &cause) {
            StoreError::NotFound { .. } => Ok(()),
            StoreError::Denied { .. } if is_known || self.s3().is_none() => Ok(()),
            error => Err(error),
        }
    }

    /// Size and identifiers of the object.
    pub async fn head(&self, key: &str) -> Result<ObjectInfo, StoreError> {
        self.head_version(key, None).await
    }

    /// [`Store::head`] of the version with this identifier, or of the newest one.
    pub async fn head_version(&self, key: &str, version: Option<&str>) -> Result<ObjectInfo, StoreError> {
        let key = Key::parse(key)?;
        let options = GetOptions {
            head: true,
            version: version.map(Into::into),
            ..GetOptions::default()
        };
        let found = self.objects().get_opts(&key.path(), options).await;
        match (found, self.s3()) {
            (Ok(found), _) => Ok(info(found.meta)),
            (Err(error), Some(s3)) => Err(s3.head_error(&key, &error).await),
            (Err(error), None) => Err(error::from(&key, &error)),
        }
    }

    /// Deletes the object with all its versions and delete markers, and aborts unfinished uploads of it. An object that does
    /// not exist is no error. [`StoreError::Remains`] names versions that the store refuses to delete.
    pub async fn delete(&self, key: &str) -> Result<(), StoreError> {
        let key = Key::parse(key)?;
        match &*self.backend {
            Backend::S3(s3) => s3.delete(&key).await,
            Backend::Directory(directory) => directory.delete(&key).await,
        }
    }

    /// Aborts all unfinished uploads of `key`, of which none may still be running. `max_size` is the largest size that the
    /// object can have: up to [`MAX_SINGLE_PUT_BYTES`] there is no multipart upload to abort.
    pub async fn abort_uploads(&self, key: &str, max_size: u64) -> Result<(), StoreError> {
        let key = Key::parse(key)?;
        match &*self.backend {
            Backend::S3(_) if max_size <= MAX_SINGLE_PUT_BYTES => Ok(()),
            Backend::S3(s3) => s3.abort_uploads(&key).await,
            Backend::Directory(directory) => directory.abort_uploads(&key).await,
        }
    }

    /// A URL to read the object for `ttl` (1 s to 7 days), or `None` for the directory store, whose callers stream the
    /// object. It names the version with this identifier, or the newest one. The object need not exist.
    pub async fn presign_get(
        &self,
        key: &str,
        version: Option<&str>,
        ttl: Duration,
    ) -> Result<Option<PresignedUrl>, StoreError> {
        let key = Key::parse(key)?;
        match &*self.backend {
            Backend::S3(s3) => {
                let url = s3.presign_get(&key, version, ttl).await?;
                Ok(Some(PresignedUrl(url)))
            }
            Backend::Directory(_) => Ok(None),
        }
    }

    pub(crate) fn s3(&self) -> Option<&s3::S3> {
        match &*self.backend {
            Backend::S3(s3) => Some(s3),
            Backend::Directory(_) => None,
        }
    }

    fn objects(&self) -> &dyn ObjectStore {
        match &*self.backend {
            Backend::S3(s3) => s3.objects(),
            Backend::Directory(directory) => directory.objects(),
        }
    }
}

/// Gives `body` to every parser of responses, for the fuzzer. Returns what an error would show of it.
#[doc(hidden)]
pub fn parse_response(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    for list in [listing::List::Versions, listing::List::Uploads] {
        drop(listing::parse(list, &text, None));
    }
    drop(listing::value(&text, "InitiateMultipartUploadResult", "UploadId"));
    drop(objects::parse(body, "a/"));
    let _ = object_lock::parse_retention(body);
    refusal::Refusal::new(http::StatusCode::BAD_REQUEST, &http::HeaderMap::new(), body, "").to_string()
}

fn info(meta: ObjectMeta) -> ObjectInfo {
    ObjectInfo {
        key: meta.location.to_string(),
        size: meta.size,
        etag: meta.e_tag,
        version_id: meta.version,
    }
}
