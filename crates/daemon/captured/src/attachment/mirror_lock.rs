//! Keeps two processes from reading one mirror interface. With AF_PACKET no XDP program shows that it is taken, and each
//! would revert the NIC settings that the other needs.

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};

use crate::attachment::settings_directory;

/// The lock of an interface, until it is dropped or the process ends.
pub(crate) struct MirrorLock(#[expect(dead_code, reason = "locked for its lifetime")] Option<File>);

impl MirrorLock {
    /// Locks the interface with this index. `None` when another process has. Without a writable directory nothing is locked,
    /// because capturing matters more.
    pub fn try_acquire(index: u32) -> Option<Self> {
        let file = open(index).ok();
        match file.as_ref().map(File::try_lock) {
            Some(Err(TryLockError::WouldBlock)) => None,
            _ => Some(Self(file)),
        }
    }
}

fn open(index: u32) -> io::Result<File> {
    let namespace = std::fs::metadata("/proc/thread-self/ns/net")?.ino();
    let directory = settings_directory::get();
    std::fs::create_dir_all(directory)?;
    let path = directory.join(format!("mirror-{namespace}-{index}.lock"));
    // Any user who may read it could lock it.
    File::options().append(true).create(true).mode(0o600).open(path)
}
