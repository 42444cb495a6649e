//! The heap of the process.

/// Gives freed memory back to the kernel. glibc keeps it for as long as anything behind it is in use, in an arena for each
/// thread, where it counts against the memory limit.
pub fn release_freed_memory() {
    #[cfg(target_env = "gnu")]
    // SAFETY: `malloc_trim` has no requirements, and touches no memory that is in use.
    unsafe {
        libc::malloc_trim(0);
    }
}
