//! Keys, their files, and the CPU time that encryption takes.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ::ring::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use rustix::time::{ClockId, clock_gettime};
use sha2::{Digest, Sha256};
use tempfile::NamedTempFile;

use crate::file_system::FileSystem;

static CIPHER_NS: AtomicU64 = AtomicU64::new(0);

/// The secret from which the key of each segment is derived.
#[derive(Clone)]
pub struct EncryptionKey([u8; 32]);

impl std::fmt::Debug for EncryptionKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "EncryptionKey({:016x})", self.id())
    }
}

impl From<[u8; 32]> for EncryptionKey {
    fn from(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }
}

impl EncryptionKey {
    /// # Errors
    /// The file cannot be read, or is no key.
    pub fn read(path: &Path) -> io::Result<Self> {
        let wrong_size = |bytes| io::Error::other(format!("it has {bytes} bytes, not 32"));
        // The size comes first, because reading a device or a pipe may never end.
        match path.metadata()?.len() {
            32 => fs::read(path)?
                .try_into()
                .map(Self)
                .map_err(|bytes| wrong_size(bytes.len() as u64)),
            bytes => Err(wrong_size(bytes)),
        }
    }

    /// Reads or creates a key that outlives the daemon, but not a reboot.
    ///
    /// # Errors
    /// The file is on a disk, or cannot be read or created.
    pub fn volatile(path: &Path) -> io::Result<Self> {
        if !FileSystem::of(std::path::absolute(path)?.parent().unwrap_or(path))?.is_in_memory {
            return Err(io::Error::other(
                "it is not on a tmpfs, so a reboot would not forget it; choose a file below /run",
            ));
        }
        Self::read_or_create(path)
    }

    pub(crate) fn read_or_create(path: &Path) -> io::Result<Self> {
        if !path.try_exists()? {
            let path = std::path::absolute(path)?;
            let directory = path.parent().unwrap_or(&path);
            let mut file = NamedTempFile::new_in(directory)?;
            file.write_all(&Self::generate()?.0)?;
            file.as_file().sync_all()?;
            // Two daemons may share the file, and the second must not replace the key of the first.
            if let Err(failed) = file.persist_noclobber(&path)
                && failed.error.kind() != io::ErrorKind::AlreadyExists
            {
                return Err(failed.error);
            }
            File::open(directory)?.sync_all()?;
        }
        Self::read(path)
    }

    pub(crate) fn generate() -> io::Result<Self> {
        random().map(Self)
    }

    /// Tells keys apart in the names of files.
    pub(crate) fn id(&self) -> u64 {
        self.derive(b"id")
            .first_chunk()
            .map_or(0, |id| u64::from_be_bytes(*id))
    }

    pub(crate) fn cipher(&self, salt: u64) -> LessSafeKey {
        let key = UnboundKey::new(&AES_256_GCM, &self.derive(&salt.to_le_bytes()));
        LessSafeKey::new(key.expect("SHA-256 gives the 32 bytes of a key of AES-256"))
    }

    fn derive(&self, purpose: &[u8]) -> [u8; 32] {
        Sha256::new()
            .chain_update(self.0)
            .chain_update(purpose)
            .finalize()
            .into()
    }
}

/// The CPU time that this process has spent on encrypting and decrypting, including the copies that it needs.
#[must_use]
pub fn cipher_cpu_time() -> Duration {
    Duration::from_nanos(CIPHER_NS.load(Ordering::Relaxed))
}

/// Adds the work to [`cipher_cpu_time`].
pub(crate) fn timed<T>(work: impl FnOnce() -> T) -> T {
    let (began, result) = (thread_cpu_time(), work());
    let spent = thread_cpu_time().saturating_sub(began);
    CIPHER_NS.fetch_add(spent.as_nanos() as u64, Ordering::Relaxed);
    result
}

pub(crate) fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

pub(crate) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}
