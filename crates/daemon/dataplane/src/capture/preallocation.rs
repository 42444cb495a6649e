//! Allocates the disk space of a capture file ahead of its writes, which then cost up to a quarter less on ext4.
//!
//! The writer does it itself: the kernel locks the file for it as for a write, so that another thread would not work in
//! parallel.

use std::fs::File;

use rustix::fs::{FallocateFlags, fallocate, fstatfs};

/// Bytes that are allocated at a time.
const STEP: u64 = 4 << 20;
/// With less free space nothing is allocated ahead, because other captures may need it.
const MIN_FREE: u64 = 1 << 30;

/// The space of a file beyond its end. It does not count for the size, so a process that is killed leaves no zeros.
pub(super) struct Preallocation {
    /// Where the space ends that was asked for.
    end: u64,
    limit: u64,
}

impl Preallocation {
    /// For a file of at most `max_size` bytes. Its first step is not allocated, so that small files take no more than they need.
    pub fn new(max_size: u64) -> Self {
        Self {
            end: STEP,
            limit: max_size,
        }
    }

    /// Allocates the next step when the file is about to grow to a `length` beyond what is allocated.
    pub fn extend(&mut self, file: &File, length: u64) {
        if length <= self.end || self.end >= self.limit {
            return;
        }
        let start = self.end;
        self.end = length.next_multiple_of(STEP).min(self.limit);
        // An error is left to the writes: the file system may not support this.
        if !is_worthwhile(file)
            || fallocate(file, FallocateFlags::KEEP_SIZE, start, self.end - start).is_err()
        {
            self.limit = 0;
        }
    }

    /// Notes that the file was truncated at this length, which freed the space beyond it.
    pub fn forget(&mut self, length: u64) {
        self.end = self.end.min(length).max(STEP);
    }

    /// Frees the space beyond the final `length` of the file.
    pub fn release(&self, file: &File, length: u64) {
        if self.end > STEP {
            let _ = file.set_len(length);
        }
    }
}

/// Whether the file system has room, and is no tmpfs, where allocating ahead costs more than it saves.
fn is_worthwhile(file: &File) -> bool {
    fstatfs(file).is_ok_and(|system| {
        system.f_type != libc::TMPFS_MAGIC
            && system.f_bavail.saturating_mul(system.f_bsize as u64) >= MIN_FREE
    })
}
