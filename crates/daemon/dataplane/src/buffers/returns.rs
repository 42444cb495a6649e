//! The way of buffers from writers and senders back to their receive thread.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

use super::pool::ReturnedBuffers;

/// Returns buffers to one receive thread.
#[derive(Debug)]
pub(crate) struct Returns {
    sender: Sender<ReturnedBuffers>,
    /// The eventfd that the thread polls.
    wake: Arc<OwnedFd>,
    is_awaited: AtomicBool,
}

impl Returns {
    pub fn channel(wake: Arc<OwnedFd>) -> (Arc<Self>, Receiver<ReturnedBuffers>) {
        let (sender, receiver) = channel();
        let returns = Self {
            sender,
            wake,
            is_awaited: AtomicBool::new(false),
        };
        (Arc::new(returns), receiver)
    }

    pub fn send(&self, buffers: ReturnedBuffers) {
        // Fails when the receive thread has ended, and its ring with it.
        let _ = self.sender.send(buffers);
        if self.is_awaited.swap(false, Ordering::AcqRel) {
            let _ = rustix::io::write(&self.wake, &1u64.to_ne_bytes());
        }
    }

    /// Lets the next buffers wake the thread. The thread must check for earlier buffers between this call and its sleep.
    pub fn wake_on_next(&self) {
        // Unlike a store, a swap makes all that was sent before the swap visible.
        self.is_awaited.swap(true, Ordering::AcqRel);
    }
}
