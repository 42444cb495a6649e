//! A buffer that is in few pieces of physical memory, if the kernel has transparent huge pages for it.
//!
//! Direct I/O hands the disk each piece of a buffer by itself, and a virtual disk pays for each: virtio-blk reads three
//! times as fast into a huge page as into pages of 4 KiB.

use std::io;
use std::ops::Range;

use memmap2::{Advice, MmapMut};

/// A buffer of so many huge pages.
#[derive(Debug)]
pub struct HugePages<const COUNT: usize = 1>(MmapMut);

const HUGE_PAGE: usize = 2 << 20;

impl<const COUNT: usize> HugePages<COUNT> {
    pub const BYTES: usize = COUNT * HUGE_PAGE;

    /// # Errors
    /// The memory cannot be mapped.
    pub fn new() -> io::Result<Self> {
        // Linux before 6.7 does not align a mapping. The part that is never touched takes no memory.
        let mapping = MmapMut::map_anon(Self::BYTES + HUGE_PAGE)?;
        let _ = mapping.advise(Advice::HugePage);
        Ok(Self(mapping))
    }

    #[inline]
    fn range(&self) -> Range<usize> {
        let start = self.0.as_ptr().addr().wrapping_neg() % HUGE_PAGE;
        start..start + Self::BYTES
    }

    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.0[self.range()]
    }

    #[inline]
    pub fn bytes_mut(&mut self) -> &mut [u8] {
        let range = self.range();
        &mut self.0[range]
    }
}
