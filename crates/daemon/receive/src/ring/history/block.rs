//! The memory of a history: one anonymous mapping, divided into blocks that each have one owner.

use std::io;
use std::ops::{Deref, DerefMut};
use std::ptr::NonNull;
use std::sync::Arc;

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap_anonymous, munmap};

use crate::sys::available_memory::HUGE_PAGE;

const SMALLEST_PAGE: usize = 4096;

/// Where the memory of blocks comes from, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pages {
    /// From the huge pages that the administrator has reserved, at once.
    Huge,
    /// At once, so that receive threads have no page faults.
    Resident,
    /// When a block is written, until [`Block::release`].
    OnDemand,
}

#[derive(Debug)]
struct Mapping {
    base: NonNull<u8>,
    length: usize,
}

// SAFETY: a mapping only unmaps its memory, which any thread may do.
unsafe impl Send for Mapping {}
// SAFETY: a shared reference gives no access to the memory.
unsafe impl Sync for Mapping {}

impl Mapping {
    fn new(length: usize, pages: Pages) -> io::Result<Self> {
        let (flags, length) = match pages {
            Pages::Huge => (
                MapFlags::HUGETLB | MapFlags::HUGE_2MB,
                length.next_multiple_of(HUGE_PAGE as usize),
            ),
            Pages::Resident | Pages::OnDemand => (MapFlags::empty(), length),
        };
        let access = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: a fresh mapping at an address of the kernel's choice.
        let map = unsafe { mmap_anonymous(std::ptr::null_mut(), length, access, MapFlags::PRIVATE | flags) }?;
        let base = NonNull::new(map.cast()).ok_or_else(|| io::Error::other("mapped at address 0"))?;
        let mapping = Self { base, length };
        // SAFETY: none of the advice below changes the content of the mapping.
        let advise = |advice| unsafe { madvise(map, length, advice) };
        // After a fork, each page would be copied when it is written next.
        advise(Advice::LinuxDontFork)?;
        match pages {
            // Fails where a write would raise SIGBUS: beyond the limit of the cgroup for huge pages.
            Pages::Huge => advise(Advice::LinuxPopulateWrite)?,
            // These two fail on a kernel without transparent huge pages.
            Pages::Resident => drop(advise(Advice::LinuxHugepage)),
            Pages::OnDemand => drop(advise(Advice::LinuxNoHugepage)),
        }
        if pages == Pages::Resident {
            for offset in (0..length).step_by(SMALLEST_PAGE) {
                // SAFETY: inside the mapping, which nothing else uses yet.
                unsafe { base.add(offset).write_volatile(0) };
            }
        }
        Ok(mapping)
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: this is the mapping that was made in `new`, and no block of it is left.
        let _ = unsafe { munmap(self.base.as_ptr().cast(), self.length) };
    }
}

/// A part of a mapping, owned like a `Box<[u8]>`. The default one is empty.
#[derive(Debug)]
pub(super) struct Block {
    bytes: NonNull<[u8]>,
    _mapping: Option<Arc<Mapping>>,
}

// SAFETY: a block is the only way to its bytes.
unsafe impl Send for Block {}
// SAFETY: a shared reference only reads them.
unsafe impl Sync for Block {}

impl Block {
    /// Maps `count` blocks of so many bytes. They are unmapped when the last of them is dropped.
    pub fn allocate(count: usize, bytes: usize, pages: Pages) -> io::Result<Vec<Self>> {
        let length = count.checked_mul(bytes).ok_or(io::ErrorKind::OutOfMemory)?;
        let mapping = Arc::new(Mapping::new(length, pages)?);
        let block = |number| Self {
            // SAFETY: inside the mapping.
            bytes: NonNull::slice_from_raw_parts(unsafe { mapping.base.add(number * bytes) }, bytes),
            _mapping: Some(Arc::clone(&mapping)),
        };
        Ok((0..count).map(block).collect())
    }

    /// Gives the memory back to the kernel until the block is written again. Does nothing where a page is larger than a
    /// block, and so holds other blocks too.
    pub fn release(&mut self) {
        // SAFETY: `sysconf` has no requirements.
        let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
        if self.len().is_multiple_of(page) {
            // SAFETY: these pages belong to this block alone, which is borrowed mutably. They read as zeros afterwards.
            let _ = unsafe { madvise(self.bytes.as_ptr().cast(), self.len(), Advice::LinuxDontNeed) };
        }
    }
}

impl Default for Block {
    fn default() -> Self {
        Self {
            bytes: NonNull::slice_from_raw_parts(NonNull::dangling(), 0),
            _mapping: None,
        }
    }
}

impl Deref for Block {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        // SAFETY: the bytes are mapped as long as the block lives, and no other block has any of them.
        unsafe { self.bytes.as_ref() }
    }
}

impl DerefMut for Block {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in `deref`.
        unsafe { self.bytes.as_mut() }
    }
}
