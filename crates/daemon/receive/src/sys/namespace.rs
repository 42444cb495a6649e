//! Network namespaces as descriptors (`ioctl_ns(2)`).

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};

const NS_GET_NSTYPE: libc::c_ulong = 0xb703;

/// Whether a descriptor refers to a network namespace. It must be a file of nsfs: other file systems give this
/// request another meaning.
pub fn is_network_namespace(fd: BorrowedFd<'_>) -> io::Result<bool> {
    // SAFETY: the request takes no argument and touches no memory.
    let kind = unsafe { libc::ioctl(fd.as_raw_fd(), NS_GET_NSTYPE as _) };
    if kind < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(kind == libc::CLONE_NEWNET)
    }
}
