//! Checks that a store supports conditional writes, so that it never replaces an object.
//!
//! A server that ignores `If-None-Match` replaces the object without an error. The check tries to replace a probe object.

use bytes::Bytes;

use crate::s3::S3;
use crate::upload::Source;
use crate::{Key, Store, StoreError};

/// Key of the probe object. No namespace can have this name, so it is never a capture.
pub const PROBE_KEY: &str = "captures/_create-if-absent";
const PROBE: &[u8] = b"Trawl asks here whether this store refuses to replace an object.\n";

impl Store {
    /// Checks that the store refuses to replace an object. Needs the right to create. The result is cached.
    ///
    /// # Errors
    /// [`StoreError::Invalid`] for a store that must not be used; other errors when the check could not be made.
    pub async fn check_conditional_writes(&self) -> Result<(), StoreError> {
        match self.s3() {
            Some(s3) => s3.check_conditional_writes().await,
            None => self.create_probe_twice().await,
        }
    }

    /// Why large files cannot be uploaded in parts, if there is a reason. Some servers refuse to replace an object for a
    /// single PUT only, and SSE-KMS needs `kms:Decrypt` for parts. The result is cached.
    ///
    /// # Errors
    /// As [`Store::check_conditional_writes`].
    pub async fn multipart_obstacle(&self) -> Result<Option<&str>, StoreError> {
        match self.s3() {
            Some(s3) => s3.multipart_obstacle().await,
            None => Ok(None),
        }
    }

    async fn create_probe_twice(&self) -> Result<(), StoreError> {
        for _ in 0..2 {
            match self.put_if_absent(PROBE_KEY, Bytes::from_static(PROBE)).await {
                Ok(_) => {}
                Err(StoreError::AlreadyExists { .. }) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Err(replaces_objects())
    }
}

impl S3 {
    pub(crate) async fn check_conditional_writes(&self) -> Result<(), StoreError> {
        let checked = self.conditional_put.get_or_try_init(|| async {
            let (key, source) = probe()?;
            for _ in 0..2 {
                match self.create(&key, &source).await {
                    Ok(_) => {}
                    Err(StoreError::AlreadyExists { .. }) => return Ok(()),
                    Err(error) => return Err(error),
                }
            }
            Err(replaces_objects())
        });
        checked.await.copied()
    }

    pub(crate) async fn multipart_obstacle(&self) -> Result<Option<&str>, StoreError> {
        self.check_conditional_writes().await?;
        let obstacle = self.conditional_multipart.get_or_try_init(|| async {
            let (key, source) = probe()?;
            let obstacle = match self.upload_in_parts_once(&key, &source).await {
                Err(StoreError::AlreadyExists { .. }) => return Ok(None),
                Err(error) if error.is_retryable() => return Err(error),
                Ok(_) => "the store replaces objects at the end of a multipart upload".into(),
                Err(error) => match self.create(&key, &source).await {
                    Ok(_) | Err(StoreError::AlreadyExists { .. }) => error.to_string(),
                    // The cause is not the parts, but for example an expired credential. That must not be cached.
                    Err(error) => return Err(error),
                },
            };
            tracing::warn!(
                reason = obstacle,
                "large files are sent in one request, so a broken connection repeats all of it"
            );
            Ok(Some(obstacle))
        });
        obstacle.await.map(Option::as_deref)
    }
}

fn probe() -> Result<(Key, Source), StoreError> {
    Ok((Key::parse(PROBE_KEY)?, Source::bytes(Bytes::from_static(PROBE))?))
}

fn replaces_objects() -> StoreError {
    StoreError::Invalid {
        what: "store".into(),
        problem:
            "replaces existing objects despite If-None-Match: *; use a server that supports conditional writes"
                .into(),
    }
}
