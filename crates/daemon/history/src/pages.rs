//! Buffers and files for direct I/O. The history bypasses the page cache, where it would displace everything else and
//! count against the memory limit of captured.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice, Seek, SeekFrom, Write};
use std::ops::{Deref, DerefMut};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};

/// Addresses, offsets and lengths of direct I/O are multiples of this.
pub const PAGE: usize = 4096;

/// Bytes that begin at a page boundary.
#[derive(Debug, Default)]
pub(crate) struct Pages {
    storage: Vec<u8>,
    start: usize,
    length: usize,
}

impl Pages {
    /// Sets the length. Bytes that it gains have any value.
    #[inline]
    pub fn resize(&mut self, length: usize) {
        if self.start + length > self.storage.len() {
            self.grow(length);
        }
        self.length = length;
    }

    #[cold]
    fn grow(&mut self, length: usize) {
        let mut storage = vec![0; length + length / 2 + PAGE];
        let start = storage.as_ptr().addr().wrapping_neg() % PAGE;
        storage[start..start + self.length].copy_from_slice(self);
        (self.storage, self.start) = (storage, start);
    }

    #[inline]
    pub fn extend(&mut self, bytes: &[u8]) {
        let end = self.length;
        self.resize(end + bytes.len());
        self[end..].copy_from_slice(bytes);
    }

    /// Fills the last page with zeros.
    pub fn pad(&mut self) {
        let end = self.length;
        self.resize(end.next_multiple_of(PAGE));
        self[end..].fill(0);
    }
}

impl Deref for Pages {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.storage[self.start..self.start + self.length]
    }
}

impl DerefMut for Pages {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.storage[self.start..self.start + self.length]
    }
}

/// Opens a file for direct I/O, where its file system has that. A new one is for its owner alone.
pub(crate) fn open_direct(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    let file = options.mode(0o600).open(path)?;
    // Set after the open, which would fail on a file system without direct I/O. The write-back of cached pages would
    // stall other writers.
    let _ = fcntl_setfl(&file, fcntl_getfl(&file)? | OFlags::DIRECT);
    Ok(file)
}

/// Seeks and writes, because the seccomp profiles of earlier releases, which nodes may still have, do not allow `pwritev`.
pub(crate) fn write_slices_at(
    mut file: &File,
    mut slices: &mut [IoSlice<'_>],
    offset: u64,
) -> io::Result<()> {
    file.seek(SeekFrom::Start(offset))?;
    while !slices.is_empty() {
        match file.write_vectored(slices) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => IoSlice::advance_slices(&mut slices, written),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
