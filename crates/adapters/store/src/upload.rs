//! The content of an upload: bytes in memory or a file, with size and SHA-256 known beforehand.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt};
use jiff::Timestamp;
use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use tokio_util::io::ReaderStream;

use crate::multipart::{MAX_SINGLE_PUT_BYTES, Parts};
use crate::{Backend, Key, MAX_OBJECT_BYTES, ObjectInfo, Store, StoreError};

/// Bytes read from a file at a time.
pub(crate) const CHUNK: usize = 256 * 1024;

/// The upload of a file. Repeated attempts send only the parts of a large file that have not arrived. After the last
/// failed attempt, call [`Upload::abort`].
#[derive(Debug)]
pub struct Upload {
    store: Store,
    key: Key,
    source: Source,
    parts: Parts,
}

impl Upload {
    pub(crate) fn new(store: Store, key: Key, source: Source) -> Self {
        Self {
            store,
            key,
            source,
            parts: Parts::default(),
        }
    }

    /// Sends what is missing and creates the object. Exactly one of several creators succeeds; the others get
    /// [`StoreError::AlreadyExists`].
    pub async fn attempt(&mut self) -> Result<ObjectInfo, StoreError> {
        match &*self.store.backend {
            Backend::S3(s3)
                if self.source.size > MAX_SINGLE_PUT_BYTES && s3.multipart_obstacle().await?.is_none() =>
            {
                s3.create_in_parts(&self.key, &self.source, &mut self.parts).await
            }
            Backend::S3(s3) => {
                // SeaweedFS 4.18 checks neither the signed hash nor the checksum.
                let (_, hash) = self.source.part(0, self.source.size, Sha256::new()).await?;
                self.source.check_hash(&self.key, hash)?;
                s3.create(&self.key, &self.source).await
            }
            Backend::Directory(directory) => directory.create(&self.key, self.source.clone()).await,
        }
    }

    /// Deletes the parts that have arrived. An object that an attempt created stays.
    pub async fn abort(&mut self) -> Result<(), StoreError> {
        match &*self.store.backend {
            Backend::S3(s3) => s3.abort_parts(&self.key, &mut self.parts).await,
            Backend::Directory(_) => Ok(()),
        }
    }
}

/// Content with its size and SHA-256.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) size: u64,
    pub(crate) sha256: [u8; 32],
    /// Offset in the file.
    offset: u64,
    /// End of the object lock.
    pub(crate) locked_until: Option<Timestamp>,
    body: Body,
}

#[derive(Clone, Debug)]
enum Body {
    Bytes(Bytes),
    File(PathBuf),
}

impl Source {
    pub(crate) fn bytes(bytes: Bytes) -> Result<Self, StoreError> {
        let sha256 = Sha256::digest(&bytes).into();
        Self {
            size: bytes.len() as u64,
            sha256,
            offset: 0,
            locked_until: None,
            body: Body::Bytes(bytes),
        }
        .checked()
    }

    pub(crate) fn file(path: &Path, size: u64, sha256: &str) -> Result<Self, StoreError> {
        let sha256 =
            trawl_text::sha256_from_hex(sha256).ok_or_else(|| invalid("sha256", "must be 64 hex digits"))?;
        Self {
            size,
            sha256,
            offset: 0,
            locked_until: None,
            body: Body::File(path.into()),
        }
        .checked()
    }

    /// The same, with an object lock.
    pub(crate) fn locked_until(mut self, until: Timestamp) -> Self {
        self.locked_until = Some(until);
        self
    }

    fn checked(self) -> Result<Self, StoreError> {
        if self.size > MAX_OBJECT_BYTES {
            return Err(invalid(
                "size",
                &format!("{} bytes exceed the limit of {MAX_OBJECT_BYTES}", self.size),
            ));
        }
        Ok(self)
    }

    /// The part of `size` bytes from `offset` on, and the hash `whole` of all preceding parts, updated with this one.
    pub(crate) async fn part(
        &self,
        offset: u64,
        size: u64,
        mut whole: Sha256,
    ) -> Result<(Self, Sha256), StoreError> {
        let mut part = Self {
            size,
            offset,
            ..self.clone()
        };
        let mut hash = Sha256::new();
        let mut stream = part.stream().await?;
        while let Some(chunk) = stream.next().await {
            let chunk = chunk.map_err(|e| invalid("file", &format!("cannot be read ({})", e.kind())))?;
            hash.update(&chunk);
            whole.update(&chunk);
        }
        part.sha256 = hash.finalize().into();
        Ok((part, whole))
    }

    /// Fails unless `hash`, of all that was read, is the announced one.
    pub(crate) fn check_hash(&self, key: &Key, hash: Sha256) -> Result<(), StoreError> {
        if <[u8; 32]>::from(hash.finalize()) != self.sha256 {
            return Err(invalid(
                key.as_str(),
                "content does not have the announced size and sha256",
            ));
        }
        Ok(())
    }

    /// A new stream over the content, from its start.
    pub(crate) async fn stream(&self) -> Result<BoxStream<'static, std::io::Result<Bytes>>, StoreError> {
        match &self.body {
            Body::Bytes(bytes) => {
                let bytes = bytes.clone();
                Ok(futures::stream::once(async move { Ok(bytes) }).boxed())
            }
            Body::File(path) => {
                let unreadable =
                    |e: std::io::Error| invalid("file", &format!("cannot be read ({})", e.kind()));
                let mut file = tokio::fs::File::open(path).await.map_err(unreadable)?;
                let length = file.metadata().await.map_err(unreadable)?.len();
                if length < self.offset + self.size {
                    return Err(invalid("file", "is shorter than the given size"));
                }
                let start = std::io::SeekFrom::Start(self.offset);
                file.seek(start).await.map_err(unreadable)?;
                Ok(ReaderStream::with_capacity(file.take(self.size), CHUNK).boxed())
            }
        }
    }
}

fn invalid(what: &str, problem: &str) -> StoreError {
    StoreError::Invalid {
        what: what.into(),
        problem: problem.into(),
    }
}
