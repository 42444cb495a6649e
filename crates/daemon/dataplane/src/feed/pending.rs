//! Counts the copied bytes on their way to the senders of a feed.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::sender::Feed;
use crate::buffers::batch::Batch;
use crate::buffers::lent::Lent;

/// A batch whose copied bytes count for its feed until the sender drops the batch. The receive thread could not subtract the
/// bytes in time: that thread sleeps while its queue is silent.
#[derive(Debug)]
pub(crate) struct PendingBatch {
    batch: Lent<Batch>,
    feed: Arc<Feed>,
}

impl PendingBatch {
    pub fn new(batch: Lent<Batch>, feed: &Arc<Feed>) -> Self {
        feed.pending_bytes
            .fetch_add(batch.copied.len(), Ordering::Relaxed);
        let feed = Arc::clone(feed);
        Self { batch, feed }
    }
}

impl Drop for PendingBatch {
    fn drop(&mut self) {
        let copied = self.batch.copied.len();
        self.feed.pending_bytes.fetch_sub(copied, Ordering::Relaxed);
    }
}

impl Deref for PendingBatch {
    type Target = Batch;

    fn deref(&self) -> &Batch {
        &self.batch
    }
}
