//! What a writer or sender receives from several queues, in the order of stamps. Asks silent queues how far they are.

use std::time::{Duration, Instant};

use super::merge::{Merge, Run, Slice};
use crate::clock;

/// Asks a receive thread to send its packets and how far it is. Also wakes it. Returns false when it has ended.
pub(crate) type RequestProgress = Box<dyn Fn(usize) -> bool + Send>;

/// Minimum interval between requests: silent queues sleep in between.
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
/// The same while a receive thread lacks room for more packets.
const URGENT_INTERVAL: Duration = Duration::from_millis(3);

/// A message from a receive thread to a writer or sender.
pub(crate) struct Numbered<M> {
    /// Number of the queue among those that the recipient merges.
    pub queue: usize,
    pub message: M,
}

/// A message of a receive thread.
#[derive(Debug)]
pub(crate) enum QueueMessage<B> {
    /// The next packets of the queue.
    Packets {
        packets: B,
        /// More than half of the room for packets on their way is used.
        lacks_room: bool,
    },
    /// No later packet has an earlier stamp than this.
    CompleteUntil(u64),
    /// Packets will be lost unless buffers return soon. A packet out of order is better than a lost one.
    ForceFlush,
}

pub(crate) struct MergedQueues<B> {
    merge: Merge<B>,
    request: RequestProgress,
    /// Queues that have not answered yet.
    asked: Vec<bool>,
    last_asked: Instant,
    is_urgent: bool,
}

impl<B: Run> MergedQueues<B> {
    pub fn new(queues: usize, request: RequestProgress) -> Self {
        Self {
            merge: Merge::new(queues),
            request,
            asked: vec![false; queues],
            last_asked: clock::instant(),
            is_urgent: false,
        }
    }

    pub fn receive(&mut self, queue: usize, message: QueueMessage<B>) {
        match message {
            QueueMessage::Packets { packets, lacks_room } => {
                self.is_urgent |= lacks_room;
                self.merge.push(queue, packets);
            }
            QueueMessage::CompleteUntil(ns) => {
                self.asked[queue] = false;
                self.merge.complete(queue, ns);
            }
            QueueMessage::ForceFlush => self.merge.stop_waiting(queue),
        }
    }

    /// Returns the next packets, if no queue can send an earlier one.
    pub fn next(&mut self) -> Option<Slice<B>> {
        self.merge.next()
    }

    /// Must be called when [`MergedQueues::next`] has returned `None`: asks the queues that delay others. Returns how
    /// long to wait for a message.
    pub fn request_missing(&mut self) -> Duration {
        if !self.merge.is_waiting() {
            self.is_urgent = false;
            return Duration::MAX;
        }
        let interval = if self.is_urgent {
            URGENT_INTERVAL
        } else {
            REQUEST_INTERVAL
        };
        let waited = clock::instant() - self.last_asked;
        if waited < interval {
            return interval - waited;
        }
        self.last_asked = clock::instant();
        let lagging: Vec<_> = self.merge.lagging().filter(|queue| !self.asked[*queue]).collect();
        for queue in lagging {
            self.asked[queue] = (self.request)(queue);
            if !self.asked[queue] {
                // Its thread has ended. Packets that are still in the channel may come out of order.
                self.merge.complete(queue, u64::MAX);
            }
        }
        interval
    }

    /// No queue will send more packets.
    pub fn end(&mut self) {
        (0..self.asked.len()).for_each(|queue| self.merge.complete(queue, u64::MAX));
    }

    /// Wakes all receive threads, so that they notice the end of a capture.
    pub fn wake_all(&self) {
        for queue in 0..self.asked.len() {
            let _ = (self.request)(queue);
        }
    }
}
