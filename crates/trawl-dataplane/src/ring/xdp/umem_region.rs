//! The mapped frame memory (UMEM) of a queue, as accessed by its receive thread.

use std::ptr::NonNull;

use super::program::{self, STAMP_BYTES};
use crate::ring::memory::{CACHE_LINE, prefetch, prefetch_bytes};

/// The mapping. Addresses are offsets, as in descriptors.
#[derive(Debug)]
pub(super) struct UmemRegion {
    base: NonNull<u8>,
    length: usize,
    magic: u64,
}

// SAFETY: any thread may access the mapping; the contracts of the methods say when.
unsafe impl Send for UmemRegion {}

impl UmemRegion {
    /// # Safety
    /// `base` points to `length` bytes that stay mapped as long as this value lives.
    pub unsafe fn new(base: NonNull<u8>, length: usize) -> Self {
        Self {
            base,
            length,
            magic: program::magic(),
        }
    }

    pub fn base(&self) -> NonNull<u8> {
        self.base
    }

    pub fn length(&self) -> usize {
        self.length
    }

    /// The received bytes at this address.
    ///
    /// # Safety
    /// The buffer is not with the kernel and does not go there while the result lives.
    pub unsafe fn bytes<'a>(&self, address: usize, length: usize) -> &'a [u8] {
        assert!(
            address + length <= self.length,
            "the kernel gave a frame outside of the memory"
        );
        // SAFETY: inside the mapping. By contract the kernel does not have the buffer, so nothing writes to it.
        unsafe { std::slice::from_raw_parts(self.base.as_ptr().add(address), length) }
    }

    /// Prefetches the stamp and the headers of a frame. The first cache line ends before the ports.
    pub fn prefetch(&self, address: usize) {
        prefetch(self.base.as_ptr().wrapping_add(address));
        prefetch(self.base.as_ptr().wrapping_add(address + CACHE_LINE));
    }

    pub fn prefetch_all(&self, address: usize, length: usize) {
        prefetch_bytes(self.base.as_ptr().wrapping_add(address), length);
    }

    /// Reads the stamp before a frame. `None` when the XDP program wrote none.
    ///
    /// # Safety
    /// The buffer is not with the kernel.
    pub unsafe fn stamp(&self, address: usize) -> Option<u64> {
        let (stamp, magic) = self.prefix(address)?;
        // SAFETY: inside the mapping. Only the receive thread accesses the bytes before a frame.
        unsafe { (magic.read_unaligned() == self.magic).then(|| stamp.read_unaligned()) }
    }

    /// Overwrites the stamp before a frame, if there is one.
    ///
    /// # Safety
    /// The buffer is not with the kernel.
    pub unsafe fn set_stamp(&mut self, address: usize, stamp: u64) {
        // SAFETY: as required from the caller.
        let stamped = unsafe { self.stamp(address) }.is_some();
        if let Some((place, _)) = self.prefix(address).filter(|_| stamped) {
            // SAFETY: as in `stamp`. Held buffers do not include these bytes.
            unsafe { place.write_unaligned(stamp) };
        }
    }

    fn prefix(&self, address: usize) -> Option<(*mut u64, *mut u64)> {
        if address + STAMP_BYTES > self.length {
            return None;
        }
        // SAFETY: both words lie inside the mapping.
        let stamp = unsafe { self.base.as_ptr().add(address).cast::<u64>() };
        // SAFETY: as above.
        Some((stamp, unsafe { stamp.add(1) }))
    }
}
