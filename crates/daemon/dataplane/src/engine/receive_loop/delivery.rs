//! Passes new frames through the flow table to the flow history, live captures, feeds and the archiver.

use trawl_filter::flow_table::{FlowMark, TrackingOptions};

use super::ReceiveLoop;
use crate::buffers::pool::BufferPool;
use crate::engine::history_cursor::HistoryCursor;
use crate::feed::direct::DirectFeed;
use crate::feed::sink::FeedSink;
use crate::ring::queue::Frame;

impl ReceiveLoop {
    pub(super) fn deliver_arrived(&mut self) {
        let end = self.history.end();
        if self.live.number == end.number && !self.history.has_excluded() {
            return;
        }
        let options = self.tracking_options();
        self.flows.table.prepare(options);
        self.excluded.take(&mut self.history, &mut self.flows, options);
        let has_readers = options.routes || !self.captures.is_empty();
        while self.live.number < end.number {
            let mut ahead = self.live;
            let tracked = self.flows.look_up(&mut self.history, &mut ahead);
            if let Some(disk) = &mut self.disk {
                disk.lookups.add(ahead.number - tracked.len() as u64, tracked);
            }
            let wanted = has_readers
                .then_some(ahead.number)
                .or_else(|| self.flows.end_of_flow_starts());
            while let Some(until) = wanted.filter(|until| self.live.number < *until) {
                self.deliver_consecutive(until);
            }
            if self.live.number < ahead.number {
                self.live = ahead;
            }
            self.shunt_batch();
        }
        self.excluded.deliver_before(u64::MAX, |frame, mark| {
            offer(
                &mut self.feeds,
                &mut self.direct_feeds,
                frame,
                mark,
                &mut self.pool,
            );
        });
        self.direct_feeds.iter_mut().for_each(|feed| feed.publish(0));
        if let Some(sink) = &mut self.archive {
            sink.deliver(&mut self.history, &self.flows.index);
        }
        self.flows.index.retagged.clear();
        self.history.mark_delivered();
    }

    fn tracking_options(&mut self) -> TrackingOptions {
        let has_feeds = !self.feeds.is_empty() || !self.direct_feeds.is_empty();
        TrackingOptions {
            routes: has_feeds,
            streams: has_feeds
                || self.ring.shunt().is_some()
                || self.disk.as_ref().is_some_and(|disk| disk.lookups.cuts_encrypted),
            verdicts: self.captures.uses_cached_verdicts(),
        }
    }

    /// Delivers frames of the batch that was looked up, before the number `end`.
    fn deliver_consecutive(&mut self, end: u64) {
        let (captures, feeds, pool) = (&mut self.captures, &mut self.feeds, &mut self.pool);
        let (direct_feeds, has_captures) = (&mut self.direct_feeds, !captures.is_empty());
        let visited = self.flows.visit(
            &mut self.history,
            &mut self.live,
            end,
            |number, frame, tracked, table| {
                if has_captures {
                    captures.offer(frame, number, table.verdicts(tracked), pool);
                }
                self.excluded.deliver_before(number, |frame, mark| {
                    offer(feeds, direct_feeds, frame, mark, pool);
                });
                offer(feeds, direct_feeds, frame, tracked.mark, pool);
            },
        );
        if visited.overrun > 0 {
            captures.overrun(visited.overrun);
            feeds.iter_mut().for_each(|feed| feed.overrun(visited.overrun));
            direct_feeds
                .iter_mut()
                .for_each(|feed| feed.publish(visited.overrun));
        }
        // A capture whose writer is behind continues from the history when the writer has room again.
        while let Some(blocked) = captures.take_blocked() {
            self.cursors.push(HistoryCursor::resume(blocked));
        }
    }
}

#[inline]
fn offer(
    feeds: &mut [FeedSink],
    direct_feeds: &mut [DirectFeed],
    frame: &Frame<'_>,
    mark: FlowMark,
    pool: &mut BufferPool,
) {
    for feed in feeds {
        feed.offer(frame, mark, pool);
    }
    for feed in direct_feeds {
        feed.offer(frame, mark);
    }
}
