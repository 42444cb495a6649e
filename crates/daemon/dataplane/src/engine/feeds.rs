//! Starts and ends the feeds of an engine.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::channel;

use trawl_control::FeedStatus;

use super::receive_loop::Command;
use super::receiver::{ReceiverHandle, refresh};
use super::{Engine, EngineError};
use crate::feed::direct::DirectFeed;
use crate::feed::sender::{self, Feed, ToSender};
use crate::feed::{FeedOutput, RingOutput, Selection};

/// A running feed. Dropping it ends the feed.
pub struct FeedHandle {
    feed: Arc<Feed>,
    receivers: Arc<Vec<ReceiverHandle>>,
}

impl FeedHandle {
    /// Packets that were sent and dropped.
    #[must_use]
    pub fn status(&self) -> FeedStatus {
        self.feed.status()
    }

    /// Whether the sender has ended, because the interface was closed.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.feed.is_over()
    }
}

impl std::fmt::Debug for FeedHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("FeedHandle").field(&self.feed).finish()
    }
}

impl Drop for FeedHandle {
    fn drop(&mut self) {
        self.feed.end();
        refresh(&self.receivers);
    }
}

impl Engine {
    /// Sends a copy of all frames that arrive from now on to `outputs`, until the handle is dropped. Each output has a
    /// sender thread. The receive queues take turns: a single output gets all of them, in the order of their stamps, and
    /// with one output per queue each gets its own. `selection` is the one that the outputs apply.
    ///
    /// # Errors
    /// No output was given, a sender thread could not be created, or a receive thread has ended.
    pub fn feed(
        &self,
        name: String,
        selection: &Selection,
        outputs: Vec<Box<dyn FeedOutput>>,
    ) -> Result<FeedHandle, EngineError> {
        if outputs.is_empty() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "a feed needs an output").into());
        }
        let handle = self.register(Feed::new(name, outputs.len(), selection, None));
        self.start_senders(&handle.feed, outputs)?;
        Ok(handle)
    }

    /// The same for rings in shared memory. A single receive thread writes them itself. Several queues are always merged:
    /// even symmetric RSS separates the fragments of a flow from its other packets, and the two directions of a tunnel.
    ///
    /// # Errors
    /// A sender thread could not be created, or a receive thread has ended.
    pub fn ring_feed(
        &self,
        name: String,
        selection: &Selection,
        output: RingOutput,
    ) -> Result<FeedHandle, EngineError> {
        let handle = self.register(Feed::new(name, 1, selection, Some(output.gauge())));
        if let [receiver] = &self.receivers[..] {
            let feed = DirectFeed::new(Arc::clone(&handle.feed), output);
            receiver.send(Command::DirectFeed(Box::new(feed)))?;
        } else {
            self.start_senders(&handle.feed, vec![Box::new(output)])?;
        }
        Ok(handle)
    }

    fn register(&self, feed: Arc<Feed>) -> FeedHandle {
        let mut feeds = self.feeds.lock();
        feeds.retain(|f| !f.is_over());
        feeds.push(Arc::clone(&feed));
        let receivers = Arc::clone(&self.receivers);
        FeedHandle { feed, receivers }
    }

    fn start_senders(&self, feed: &Arc<Feed>, outputs: Vec<Box<dyn FeedOutput>>) -> Result<(), EngineError> {
        let id = self.new_id();
        let senders = outputs.len();
        for (number, output) in outputs.into_iter().enumerate() {
            let queues: Vec<_> = (number..self.receivers.len()).step_by(senders).collect();
            let (out, batches) = channel();
            // Before the sender starts: it may ask a queue at once.
            for (place, queue) in queues.iter().enumerate() {
                let out = ToSender {
                    place,
                    batches: out.clone(),
                };
                self.receivers[*queue].send(Command::Feed {
                    id,
                    feed: Arc::clone(feed),
                    out,
                })?;
            }
            let count = queues.len();
            let request = self.progress_requests(id, queues);
            sender::start(Arc::clone(feed), number, output, count, request, batches)?;
        }
        Ok(())
    }
}
