//! The heap of the process.

use rustix::mm::{Advice, madvise};

use super::available_memory::HUGE_PAGE;

/// Asks for transparent huge pages for an allocation that is about to be filled, as far as it covers whole ones.
pub(crate) fn prefer_huge_pages(start: *const u8, bytes: usize) {
    let page = HUGE_PAGE as usize;
    let skipped = start.addr().wrapping_neg() % page;
    let length = bytes.saturating_sub(skipped) / page * page;
    if length > 0 {
        // SAFETY: this advice changes the content of no memory, whatever the address.
        let _ = unsafe {
            madvise(
                start.wrapping_add(skipped).cast_mut().cast(),
                length,
                Advice::LinuxHugepage,
            )
        };
    }
}

/// Gives freed memory back to the kernel. glibc keeps it for as long as anything behind it is in use, in an arena for each
/// thread, where it counts against the memory limit.
pub(crate) fn release_freed_memory() {
    #[cfg(target_env = "gnu")]
    // SAFETY: `malloc_trim` has no requirements, and touches no memory that is in use.
    unsafe {
        libc::malloc_trim(0);
    }
}
