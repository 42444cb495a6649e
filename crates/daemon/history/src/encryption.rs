//! The key of the history. It is kept in a file in memory, so that it outlives captured but not a reboot.

use std::fs;
use std::io;
use std::path::Path;

use aes_gcm::{Aes256Gcm, KeyInit};
use sha2::{Digest, Sha256};
use trawl_util::{Flush, replace_file};

use crate::file_system::FileSystem;

/// The secret from which the key of each segment is derived.
#[derive(Clone)]
pub struct EncryptionKey([u8; 32]);

impl std::fmt::Debug for EncryptionKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "EncryptionKey({:016x})", self.id())
    }
}

impl EncryptionKey {
    /// # Errors
    /// The file cannot be read, or is no key.
    pub fn read(path: &Path) -> io::Result<Self> {
        let bytes = fs::read(path)?.try_into();
        bytes
            .map(Self)
            .map_err(|_| io::Error::other("a key has 32 bytes; delete the file to get a new one"))
    }

    /// Reads the key, or creates it.
    ///
    /// # Errors
    /// The file is on a disk, or cannot be read or created.
    pub fn read_or_create(path: &Path) -> io::Result<Self> {
        if !FileSystem::of(std::path::absolute(path)?.parent().unwrap_or(path))?.is_in_memory {
            return Err(io::Error::other(
                "it is not on a tmpfs, so a reboot would not forget it; choose a file below /run",
            ));
        }
        if !path.try_exists()? {
            replace_file(path, &Self::generate()?.0, 0o600, Flush::Nothing)?;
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

    pub(crate) fn cipher(&self, salt: u64) -> Aes256Gcm {
        Aes256Gcm::new(&self.derive(&salt.to_le_bytes()).into())
    }

    fn derive(&self, purpose: &[u8]) -> [u8; 32] {
        Sha256::new()
            .chain_update(self.0)
            .chain_update(purpose)
            .finalize()
            .into()
    }
}

pub(crate) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}
