//! A feed whose rings the receive thread writes itself, while the frames are in its cache.

use std::sync::Arc;

use trawl_filter::flow_table::FlowMark;

use super::RingOutput;
use super::sender::Feed;
use crate::ring::queue::Frame;

pub(crate) struct DirectFeed {
    pub feed: Arc<Feed>,
    output: RingOutput,
}

impl DirectFeed {
    pub fn new(feed: Arc<Feed>, output: RingOutput) -> Self {
        Self { feed, output }
    }

    #[inline]
    pub fn offer(&mut self, frame: &Frame<'_>, mark: FlowMark) {
        self.output.offer(frame, mark);
    }

    /// Ends a batch. `overrun` frames were recycled before it.
    #[inline]
    pub fn publish(&mut self, overrun: u64) {
        let mut report = self.output.publish();
        report.dropped += overrun;
        self.feed.add(&report);
    }

    pub fn tick(&mut self, now_ns: u64) {
        self.output.expire(now_ns);
        self.publish(0);
    }

    /// Unmapping the rings takes milliseconds, which a receive thread does not have.
    pub fn close(self) {
        self.feed.end();
        let closer = std::thread::Builder::new().name("trawl-close".into());
        // When no thread can be started, they are unmapped here.
        let _ = closer.spawn(move || drop(self));
    }
}
