//! A buffer that is in one piece of physical memory, if the kernel has a transparent huge page for it.
//!
//! Direct I/O hands the disk each piece of a buffer by itself, and a virtual disk pays for each: virtio-blk reads three
//! times as fast into a huge page as into pages of 4 KiB.

use std::io;

use memmap2::{Advice, MmapMut};

pub(super) struct HugePage(MmapMut);

impl HugePage {
    pub const BYTES: usize = 2 << 20;

    pub fn new() -> io::Result<Self> {
        // Linux before 6.7 does not align a mapping. The half that is never touched takes no memory.
        let mapping = MmapMut::map_anon(2 * Self::BYTES)?;
        let _ = mapping.advise(Advice::HugePage);
        Ok(Self(mapping))
    }

    pub fn bytes_mut(&mut self) -> &mut [u8] {
        let start = self.0.as_ptr().addr().wrapping_neg() % Self::BYTES;
        &mut self.0[start..start + Self::BYTES]
    }
}
