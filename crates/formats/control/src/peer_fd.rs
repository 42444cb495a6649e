//! File descriptors received from peers.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

/// Enough for a thread that only closes a descriptor.
const STACK_BYTES: usize = 64 << 10;
const PRESENT: &str = "only `take` and `drop` remove the descriptor, and both consume the value";

/// A file descriptor received from a peer. Closing it calls the file system that the peer chose, which may hang: dropping
/// this closes it on a thread of its own.
#[derive(Debug)]
pub struct PeerFd(Option<OwnedFd>);

impl PeerFd {
    /// Wraps a received descriptor.
    #[must_use]
    pub fn new(fd: OwnedFd) -> Self {
        Self(Some(fd))
    }

    /// Unwraps the descriptor, for a thread that may block when it closes it: not an async worker.
    #[must_use]
    pub fn take(mut self) -> OwnedFd {
        self.0.take().expect(PRESENT)
    }
}

impl AsFd for PeerFd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_ref().expect(PRESENT).as_fd()
    }
}

impl Drop for PeerFd {
    fn drop(&mut self) {
        if let Some(fd) = self.0.take() {
            let closer = std::thread::Builder::new()
                .name("trawl-close".into())
                .stack_size(STACK_BYTES);
            // When no thread can be started, the closure and with it the descriptor are dropped here.
            let _ = closer.spawn(move || drop(fd));
        }
    }
}
