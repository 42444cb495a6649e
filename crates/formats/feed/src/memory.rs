//! The two files in memory that hold a feed, and their mappings.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::ptr::null_mut;

use rustix::fs::{FallocateFlags, MemfdFlags, SealFlags};
use rustix::mm::{MapFlags, ProtFlags};

use crate::format::{Geometry, Ring};

const TMPFS: rustix::fs::FsWord = 0x0102_1994;

/// The packets, which a reader can only read, and the cursors, which it writes.
#[derive(Debug)]
pub struct FeedFiles {
    pub data: OwnedFd,
    pub cursors: OwnedFd,
}

impl FeedFiles {
    /// Allocates all memory of a feed. It counts for the caller's cgroup, so that no feed can exhaust the daemon's.
    ///
    /// # Errors
    /// The memory is not available.
    pub fn allocate(geometry: Geometry) -> io::Result<Self> {
        let allocate = |name, bytes: usize| {
            let file = rustix::fs::memfd_create(name, MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING)?;
            rustix::io::retry_on_intr(|| {
                rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, bytes as u64)
            })?;
            io::Result::Ok(file)
        };
        Ok(Self {
            data: allocate("trawl-feed", geometry.data_bytes())?,
            cursors: allocate("trawl-feed-cursors", geometry.cursor_bytes())?,
        })
    }
}

/// Both files, mapped for the writer.
#[derive(Debug)]
pub(crate) struct FeedMemory {
    data: Mapping,
    cursors: Mapping,
    pub geometry: Geometry,
}

impl FeedMemory {
    /// Maps the files and seals them: nobody can resize them, or get write access to the data afterwards.
    pub fn map(files: &FeedFiles, geometry: Geometry) -> io::Result<Self> {
        let memory = Self {
            data: Mapping::of(files.data.as_fd(), geometry.data_bytes())?,
            cursors: Mapping::of(files.cursors.as_fd(), geometry.cursor_bytes())?,
            geometry,
        };
        rustix::fs::fcntl_add_seals(&files.data, SealFlags::FUTURE_WRITE | SealFlags::SEAL)?;
        // Otherwise one reader could lock out the next.
        rustix::fs::fcntl_add_seals(&files.cursors, SealFlags::SEAL)?;
        Ok(memory)
    }

    /// The size of both files.
    pub fn bytes(&self) -> usize {
        self.geometry.data_bytes() + self.geometry.cursor_bytes()
    }

    /// The rings.
    ///
    /// # Safety
    /// They must not be used after this is dropped.
    pub unsafe fn rings(&self) -> impl Iterator<Item = Ring> {
        // SAFETY: the mappings have the sizes of the geometry, and the caller keeps them.
        let ring = |number| unsafe { Ring::at(self.data.start, self.cursors.start, self.geometry, number) };
        (0..self.geometry.rings()).map(ring)
    }
}

#[derive(Debug)]
struct Mapping {
    start: *mut u8,
    bytes: usize,
}

// SAFETY: it only owns the address range.
unsafe impl Send for Mapping {}
// SAFETY: as for `Send`.
unsafe impl Sync for Mapping {}

impl Mapping {
    /// Refuses every file in which an access could fail, wait for a disk, or allocate.
    fn of(file: BorrowedFd<'_>, bytes: usize) -> io::Result<Self> {
        let invalid = |problem: &str| io::Error::new(io::ErrorKind::InvalidInput, problem);
        let is_sealed = rustix::fs::fcntl_add_seals(file, SealFlags::SHRINK | SealFlags::GROW).is_ok();
        if !is_sealed || rustix::fs::fstatfs(file)?.f_type != TMPFS {
            return Err(invalid("pass a new memfd that allows sealing"));
        }
        let found = rustix::fs::fstat(file)?;
        if found.st_size as u64 != bytes as u64 || (found.st_blocks as u64) < bytes as u64 / 512 {
            return Err(invalid(&format!("pass a memfd with {bytes} allocated bytes")));
        }
        let (access, flags) = (
            ProtFlags::READ | ProtFlags::WRITE,
            MapFlags::SHARED | MapFlags::POPULATE,
        );
        // SAFETY: the kernel chooses the address, so no existing memory changes.
        let start = unsafe { rustix::mm::mmap(null_mut(), bytes, access, flags, file, 0)? };
        Ok(Self {
            start: start.cast(),
            bytes,
        })
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: the range is this mapping, and its rings are no longer used.
        let _ = unsafe { rustix::mm::munmap(self.start.cast(), self.bytes) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn geometry() -> Geometry {
        Geometry::new(2, 1 << 20).unwrap()
    }

    #[test]
    fn reader_can_neither_change_packets_nor_resize_a_file() {
        let files = FeedFiles::allocate(geometry()).unwrap();
        let _memory = FeedMemory::map(&files, geometry()).unwrap();
        assert!(rustix::io::pwrite(&files.data, b"x", 0).is_err());
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        assert!(rustix::fs::fallocate(&files.data, hole, 0, 4096).is_err());
        // SAFETY: the kernel chooses the address.
        let map =
            |access| unsafe { rustix::mm::mmap(null_mut(), 4096, access, MapFlags::SHARED, &files.data, 0) };
        assert!(map(ProtFlags::WRITE).is_err());
        let readable = map(ProtFlags::READ).unwrap();
        // SAFETY: nothing else uses this mapping.
        assert!(unsafe { rustix::mm::mprotect(readable, 4096, rustix::mm::MprotectFlags::WRITE) }.is_err());
        for file in [&files.data, &files.cursors] {
            assert!(rustix::fs::ftruncate(file, 0).is_err());
            assert!(rustix::fs::ftruncate(file, 1 << 30).is_err());
        }
        assert!(rustix::fs::fcntl_add_seals(&files.cursors, SealFlags::FUTURE_WRITE).is_err());
    }

    #[test]
    fn writer_refuses_files_that_could_fail_it() {
        let refusal = |data: OwnedFd| {
            let cursors = FeedFiles::allocate(geometry()).unwrap().cursors;
            let refused = FeedMemory::map(&FeedFiles { data, cursors }, geometry());
            refused.unwrap_err().to_string()
        };
        assert!(refusal(tempfile::tempfile().unwrap().into()).contains("memfd that allows sealing"));
        let smaller = FeedFiles::allocate(Geometry::new(1, 1 << 20).unwrap()).unwrap();
        assert!(refusal(smaller.data).contains("allocated bytes"));
        let sparse = rustix::fs::memfd_create("sparse", MemfdFlags::ALLOW_SEALING).unwrap();
        rustix::fs::ftruncate(&sparse, geometry().data_bytes() as u64).unwrap();
        assert!(refusal(sparse).contains("allocated bytes"));
    }
}
