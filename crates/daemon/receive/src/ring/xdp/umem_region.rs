//! The mapped frame memory (UMEM) of a queue, as accessed by its receive thread.

use std::ptr::NonNull;

use super::program;
use crate::ring::prefetch::prefetch_bytes;

/// The mapping. Addresses are offsets, as in descriptors.
#[derive(Debug)]
pub(super) struct UmemRegion {
    base: NonNull<u8>,
    length: usize,
    magic: u64,
}

// SAFETY: any thread may access the mapping; the contracts of the methods say when.
unsafe impl Send for UmemRegion {}

/// Received bytes, divided.
pub(super) struct Stamped<'a> {
    /// The monotonic time, if the XDP program wrote it.
    pub stamp: Option<u64>,
    /// The frame.
    pub bytes: &'a [u8],
}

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

    /// The received bytes at this address.
    ///
    /// # Safety
    /// The buffer is not with the kernel and does not go there while the result lives.
    #[inline]
    pub unsafe fn bytes(&self, address: usize, length: usize) -> &[u8] {
        assert!(
            address + length <= self.length,
            "the kernel gave a frame outside of the memory"
        );
        // SAFETY: inside the mapping. By contract the kernel does not have the buffer, so nothing writes to it.
        unsafe { std::slice::from_raw_parts(self.base.as_ptr().add(address), length) }
    }

    #[inline]
    pub fn prefetch(&self, address: usize, length: usize) {
        prefetch_bytes(self.base.as_ptr().wrapping_add(address), length);
    }

    /// Divides received bytes into the monotonic stamp, if the XDP program wrote one, and the frame.
    #[inline]
    pub fn split_stamp<'a>(&self, received: &'a [u8]) -> Stamped<'a> {
        if let Some((stamp, rest)) = received.split_first_chunk()
            && let Some((magic, frame)) = rest.split_first_chunk()
            && u64::from_ne_bytes(*magic) == self.magic
        {
            return Stamped {
                stamp: Some(u64::from_ne_bytes(*stamp)),
                bytes: frame,
            };
        }
        Stamped {
            stamp: None,
            bytes: received,
        }
    }
}
