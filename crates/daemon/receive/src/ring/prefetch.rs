//! Hints to the CPU about memory that is needed soon.

const CACHE_LINE: usize = 64;

/// Frames that are prefetched ahead of the one that is copied.
pub const PREFETCH_DISTANCE: usize = 8;

/// Starts loading the cache line at an address, which need not be valid.
#[inline]
pub(crate) fn prefetch(address: *const u8) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: a prefetch is a hint without effect on the program, whatever the address.
    unsafe {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        _mm_prefetch::<_MM_HINT_T0>(address.cast());
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = address;
}

/// Starts loading so many bytes from an address on, which need not be valid.
#[inline]
pub fn prefetch_bytes(start: *const u8, bytes: usize) {
    let mut offset = 0;
    while offset < bytes {
        prefetch(start.wrapping_add(offset));
        offset += CACHE_LINE;
    }
}
