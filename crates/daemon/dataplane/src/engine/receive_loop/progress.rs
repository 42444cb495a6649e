//! Tells writers and senders that merge several queues how far this one is.

use super::ReceiveLoop;
use crate::engine::history_cursor::HistoryCursor;

impl ReceiveLoop {
    /// Answers requests of writers and senders. `drained`: the last call to the queue returned no frames.
    pub(super) fn report_progress(&mut self, now: u64, drained: bool) {
        if self.requests.is_empty() {
            return;
        }
        let live_ns = self.live_until_ns(now, drained);
        let (end, pool, requests) = (self.live, &mut self.pool, &mut self.requests);
        let behind = self.cursors.iter_mut().map(|cursor| {
            let reached_ns = if cursor.is_at(end) {
                live_ns
            } else {
                cursor.reached_ns
            };
            (&mut cursor.captures, reached_ns)
        });
        for (captures, complete_until_ns) in std::iter::once((&mut self.captures, live_ns)).chain(behind) {
            for sink in captures.sinks().filter(|s| requests.contains(&s.window.id)) {
                sink.report(complete_until_ns, pool);
            }
        }
        for feed in self.feeds.iter_mut().filter(|f| requests.contains(&f.id)) {
            feed.report(live_ns, pool);
        }
        if let Some(disk) = self.disk.as_mut().filter(|disk| requests.contains(&disk.id)) {
            disk.report(&self.history, live_ns, pool);
        }
        requests.clear();
    }

    /// The time until which every frame was received.
    pub(super) fn live_until_ns(&mut self, now: u64, drained: bool) -> u64 {
        let newest_ns = self.history.newest_ns().unwrap_or(0);
        if drained {
            newest_ns.max(self.ring.complete_until_ns(now).min(self.detached_ns))
        } else {
            newest_ns
        }
    }

    /// Whether a capture is paused whose writer may be waiting for other queues.
    pub(super) fn may_force_flush(&self) -> bool {
        self.pool.queue_option.is_some() && self.cursors.iter().any(HistoryCursor::waits_for_writer)
    }

    /// Tells writers that wait for other queues to go on, before frames that they need are recycled.
    pub(super) fn force_flushes(&mut self) {
        if !self.may_force_flush() {
            return;
        }
        for cursor in &mut self.cursors {
            if cursor.must_flush(&self.history) {
                cursor
                    .captures
                    .sinks()
                    .for_each(|sink| sink.force_flush(&self.pool));
            }
        }
    }
}
