//! Stores objects in a local directory. A file gets its final name when it is complete and synced.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, ObjectStoreExt};
use sha2::{Digest, Sha256};
use tokio::fs;
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};
use tokio_util::io::ReaderStream;

use crate::upload::{CHUNK, Source};
use crate::{Key, ListedObject, ObjectInfo, StoreError, error};

#[derive(Debug)]
pub(crate) struct Directory {
    root: PathBuf,
    objects: LocalFileSystem,
}

impl Directory {
    pub(crate) fn open(root: &Path) -> Result<Self, StoreError> {
        let objects = LocalFileSystem::new_with_prefix(root).map_err(|_| StoreError::Invalid {
            what: "store.backend.directory.path".into(),
            problem: "does not exist or cannot be opened: create the directory for uid 65532".into(),
        })?;
        Ok(Self {
            root: root.into(),
            objects,
        })
    }

    pub(crate) fn objects(&self) -> &dyn ObjectStore {
        &self.objects
    }

    /// The objects below `prefix` whose keys come after `after`, in the order of their keys.
    pub(crate) async fn list(&self, prefix: &Key, after: &str) -> Result<Vec<ListedObject>, StoreError> {
        let listed = self.objects.list_with_offset(Some(&prefix.path()), &after.into());
        let listed = listed.map_ok(|meta| ListedObject {
            key: meta.location.to_string(),
            size: meta.size,
            last_modified: Timestamp::from_millisecond(meta.last_modified.timestamp_millis())
                .unwrap_or_default(),
        });
        let mut listed: Vec<_> = listed.try_collect().await.map_err(|e| error::from(prefix, &e))?;
        if listed.is_empty() && !fs::try_exists(&self.root).await.unwrap_or(false) {
            return Err(StoreError::Unreachable {
                problem: "its directory no longer exists".into(),
            });
        }
        listed.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(listed)
    }

    /// Copies to a temporary name that listings hide, syncs, then links to the final name. The link fails when the name
    /// exists, so that one of several creators succeeds.
    pub(crate) async fn create(&self, key: &Key, source: Source) -> Result<ObjectInfo, StoreError> {
        let target = self.root.join(key.as_str());
        let name = key.as_str().rsplit('/').next().unwrap_or_default();
        let temporary = target.with_file_name(format!("{name}#{}", unique_suffix()));
        let created = self.copy(key, source, &temporary, &target).await;
        match fs::remove_file(&temporary).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(key, &error)),
            _ => {}
        }
        let size = created?;
        self.sync_directories(key).await?;
        Ok(ObjectInfo {
            key: key.as_str().into(),
            size,
            etag: None,
            version_id: None,
        })
    }

    async fn copy(
        &self,
        key: &Key,
        source: Source,
        temporary: &Path,
        target: &Path,
    ) -> Result<u64, StoreError> {
        let failed = |error: io::Error| failed(key, &error);
        if let Some(parent) = target.parent() {
            fs::create_dir_all(parent).await.map_err(failed)?;
        }
        if fs::symlink_metadata(target).await.is_ok() {
            return Err(StoreError::AlreadyExists {
                key: key.as_str().into(),
            });
        }
        let mut options = fs::OpenOptions::new();
        let mut out = options
            .write(true)
            .create_new(true)
            .mode(0o640)
            .open(temporary)
            .await
            .map_err(failed)?;
        let (mut hash, mut size) = (Sha256::new(), 0);
        let mut stream = source.stream().await?;
        while let Some(chunk) = stream.next().await {
            let chunk = chunk.map_err(failed)?;
            hash.update(&chunk);
            size += chunk.len() as u64;
            out.write_all(&chunk).await.map_err(failed)?;
        }
        out.sync_all().await.map_err(failed)?;
        if size != source.size || <[u8; 32]>::from(hash.finalize()) != source.sha256 {
            let problem = "content does not have the announced size and sha256".into();
            return Err(StoreError::Invalid {
                what: key.as_str().into(),
                problem,
            });
        }
        fs::hard_link(temporary, target).await.map_err(failed)?;
        Ok(size)
    }

    /// Removes temporary files that killed programs left.
    pub(crate) async fn abort_uploads(&self, key: &Key) -> Result<(), StoreError> {
        let failed = |error: io::Error| failed(key, &error);
        let target = self.root.join(key.as_str());
        let (Some(parent), Some(name)) = (target.parent(), target.file_name()) else {
            return Ok(());
        };
        let temporary = format!("{}#", name.to_string_lossy());
        let mut entries = match fs::read_dir(parent).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries.map_err(failed)?,
        };
        while let Some(entry) = entries.next_entry().await.map_err(failed)? {
            if entry.file_name().to_string_lossy().starts_with(&temporary) {
                fs::remove_file(entry.path()).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    pub(crate) async fn delete(&self, key: &Key) -> Result<(), StoreError> {
        self.abort_uploads(key).await?;
        match self.objects.delete(&key.path()).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => {
                // The directory of a capture goes with its last object. The directories above it are shared with uploads that may be beginning.
                if let Some((directory, _)) = key
                    .as_str()
                    .rsplit_once('/')
                    .filter(|(own, _)| own.matches('/').count() >= 2)
                {
                    let _ = fs::remove_dir(self.root.join(directory)).await;
                }
                self.sync_directories(key).await
            }
            Err(error) => Err(error::from(key, &error)),
        }
    }

    /// Syncs every directory from that of `key` up to the root, so that the new name survives a power failure.
    async fn sync_directories(&self, key: &Key) -> Result<(), StoreError> {
        let target = self.root.join(key.as_str());
        for directory in target
            .ancestors()
            .skip(1)
            .take_while(|d| d.starts_with(&self.root))
        {
            match fs::File::open(directory).await {
                Ok(directory) => directory.sync_all().await.map_err(|e| failed(key, &e))?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(failed(key, &error)),
            }
        }
        Ok(())
    }
}

/// The bytes `range` of an open file. object_store reads 8 KiB at a time, and each read costs a switch of threads.
pub(crate) async fn stream(
    key: Key,
    file: std::fs::File,
    range: Range<u64>,
) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError> {
    let mut file = fs::File::from_std(file);
    file.seek(io::SeekFrom::Start(range.start))
        .await
        .map_err(|e| failed(&key, &e))?;
    let mut left = range.end - range.start;
    let pieces = ReaderStream::with_capacity(file.take(left), CHUNK).map(Some);
    // A file that ends before the range does must not look like a complete object.
    let pieces = pieces.chain(futures::stream::once(async { None }));
    Ok(pieces
        .filter_map(move |piece| {
            let piece = match piece {
                Some(Ok(bytes)) => {
                    left -= bytes.len() as u64;
                    Some(Ok(bytes))
                }
                Some(Err(error)) => Some(Err(failed(&key, &error))),
                None if left > 0 => Some(Err(StoreError::Unreachable {
                    problem: "the file was truncated while it was read".into(),
                })),
                None => None,
            };
            std::future::ready(piece)
        })
        .boxed())
}

/// A suffix of digits: object_store hides names with `#` and digits at the end from listings.
fn unique_suffix() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let clock = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap_or_default();
    (clock.as_nanos() as u64)
        ^ (u64::from(std::process::id()) << 40)
        ^ (NEXT.fetch_add(1, Ordering::Relaxed) << 56)
}

fn failed(key: &Key, error: &io::Error) -> StoreError {
    let what = key.as_str().to_owned();
    match error.kind() {
        io::ErrorKind::NotFound => StoreError::NotFound { key: what },
        io::ErrorKind::AlreadyExists => StoreError::AlreadyExists { key: what },
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => StoreError::Denied { what },
        kind => StoreError::Unreachable {
            problem: format!("input/output error ({kind})"),
        },
    }
}
