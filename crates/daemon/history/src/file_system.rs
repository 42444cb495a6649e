//! Size and type of a file system, and creation and removal of files.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// `statfs` types of tmpfs and ramfs.
const IN_MEMORY: [u32; 2] = [0x0102_1994, 0x8584_58f6];

/// Room on a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskSpace {
    Bytes(u64),
    Percent(u8),
}

impl DiskSpace {
    /// On a file system of this size.
    #[must_use]
    pub fn bytes(self, capacity: u64) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes,
            Self::Percent(percent) => capacity / 100 * u64::from(percent),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct FileSystem {
    pub bytes: u64,
    /// Without the bytes that are reserved for root.
    pub free_bytes: u64,
    pub is_in_memory: bool,
}

impl FileSystem {
    /// The file system of an existing path.
    ///
    /// # Errors
    /// Those of the system.
    pub fn of(path: &Path) -> io::Result<Self> {
        let found = rustix::fs::statfs(path)?;
        Ok(Self {
            bytes: found.f_blocks * found.f_frsize as u64,
            free_bytes: found.f_bavail * found.f_frsize as u64,
            is_in_memory: IN_MEMORY.contains(&(found.f_type as u32)),
        })
    }

    #[must_use]
    pub fn space(self) -> trawl_disk::Space {
        trawl_disk::Space {
            total_bytes: self.bytes,
            free_bytes: self.free_bytes,
        }
    }
}

pub(crate) fn remove_if_present(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Creates a file with mode 0600, or truncates it if it exists.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)
}
