//! Ends captures whose windows have passed, and reads the loss counters for them.

use std::sync::atomic::Ordering;
use std::time::Duration;

use trawl_control::StopReason;

use super::ReceiveLoop;
use crate::capture::loss_samples::LossSample;
use crate::clock;
use crate::disk_history::losses::losses_between;
use crate::disk_history::sink::DiskSink;
use crate::feed::direct::DirectFeed;

/// Interval at which partly filled buffers are written and loss counters are read.
pub(super) const TICK_NS: u64 = 200_000_000;

impl ReceiveLoop {
    /// Closes captures whose windows have ended, and flushes buffers that waited long enough.
    pub(super) fn close_due(&mut self, now: u64, drained: bool) {
        // While the ring has frames, the clock says nothing about them. The newest may be one that no capture gets.
        let complete_until = if drained {
            now.saturating_sub(self.ring.visibility_delay_ns())
                .min(self.detached_ns)
        } else {
            self.history.newest_ns().unwrap_or(0)
        };
        self.captures.close_until(complete_until);
        for cursor in &mut self.cursors {
            // A cursor in the history has not seen all frames of its window, however late it is.
            let complete_until = if cursor.is_at(self.live) {
                complete_until
            } else {
                0
            };
            cursor.captures.close_until(complete_until);
        }
        let tick = now.abs_diff(self.last_tick_ns) >= TICK_NS;
        if drained || tick {
            self.feeds.iter_mut().for_each(|f| f.flush(&mut self.pool));
            self.publish_newest();
        }
        if tick {
            self.last_tick_ns = now;
            let live_ns = self.live_until_ns(now, drained);
            self.tick(now);
            // After the tick, which has read the losses of that time.
            self.complete_flows(live_ns, now);
            if self.archive.as_ref().is_some_and(|sink| sink.is_closing()) {
                self.end_archive(now);
            }
        }
        self.finish_closed(now);
    }

    /// Tells the flow history, and then the archiver, that they have all frames until a time.
    fn complete_flows(&mut self, until_ns: u64, now: u64) {
        self.flows.complete_until(until_ns);
        if let Some(sink) = &mut self.archive {
            let losses = self.samples.now();
            sink.report(until_ns, LossSample { at_ns: now, losses });
        }
    }

    /// Completes the flow history, and sends the archiver what it still waits for.
    pub(super) fn end_archive(&mut self, now: u64) {
        while self.look_back() {}
        let is_drained = self.receive().frames == 0;
        self.deliver_arrived();
        let live_ns = self.live_until_ns(now, is_drained);
        self.complete_flows(live_ns + u64::from(is_drained), now);
        self.archive = None;
    }

    fn tick(&mut self, now: u64) {
        let pool = &mut self.pool;
        let behind = self.cursors.iter_mut().flat_map(|c| c.captures.sinks());
        let sinks = self.captures.sinks().chain(behind);
        sinks.for_each(|sink| sink.flush(pool));
        let readers = self.cursors.iter().map(|cursor| cursor.at);
        let slowest = readers
            .chain(self.disk.as_ref().map(DiskSink::oldest_unwritten))
            .min_by_key(|at| at.number);
        self.history.expire(now, slowest.unwrap_or(self.live));
        if let Some(disk) = &mut self.disk {
            disk.forget_recycled(&self.history);
        }
        self.sample(now);
        self.samples.send_final(now);
        // On a quiet link nothing else tells the writer of the disk that time passes.
        self.requests.extend(self.disk.as_ref().map(|disk| disk.id));
        let traffic = self.traffic.sample(&mut self.history);
        self.totals.report().traffic = traffic;
        // A thread that has lost its CPU must not hold up this one. The sample then waits for the next tick.
        if let Some(mut facts) = self.totals.mirror.try_lock_for(Duration::from_micros(200)) {
            let received = self.totals.packets.load(Ordering::Relaxed);
            self.flows
                .mirror
                .flush(&mut facts, received, clock::monotonic_ns() / 1_000_000_000);
        }
        self.direct_feeds.iter_mut().for_each(|f| f.tick(now));
        for ended in self.direct_feeds.extract_if(.., |f| f.feed.is_over()) {
            ended.close();
        }
        if self.feeds.iter().any(|f| f.feed.is_over()) {
            self.feeds.retain(|f| !f.feed.is_over());
            self.divide_pool();
        }
    }

    fn publish_newest(&mut self) {
        if let Some(newest) = self.history.newest_ns() {
            self.totals.last_packet_ns.store(newest, Ordering::Relaxed);
        }
    }

    /// Reads the counters and publishes them.
    pub(super) fn sample(&mut self, now: u64) {
        let losses = self.ring.losses();
        let history = self.history.state();
        let mut report = self.totals.report();
        let read_ns = std::mem::replace(&mut report.at_ns, now).min(now);
        report.history = history;
        self.flows
            .index
            .forget_before(self.history.end().number - history.packets);
        match losses {
            Ok(losses) => {
                self.samples.add(now, losses);
                let before = std::mem::replace(&mut report.losses, losses);
                drop(report);
                self.count_cut(before, losses);
                self.update_cut_state(losses, history, now);
                let sample = |at_ns, losses| LossSample { at_ns, losses };
                losses_between(sample(read_ns, before), sample(now, losses))
                    .for_each(|loss| self.flows.note_loss(loss));
                if let Some(disk) = &mut self.disk {
                    disk.count_losses(now..clock::realtime_ns(), losses, &self.pool);
                }
            }
            Err(e) => {
                self.has_problem = true;
                report.problem = Some(format!("cannot read the loss counters: {e}"));
            }
        }
    }

    /// Sets or clears the problem in the status of this queue.
    pub(super) fn report_problem(&mut self, problem: Option<String>) {
        self.has_problem = problem.is_some();
        self.totals.report().problem = problem;
    }

    fn finish_closed(&mut self, now: u64) {
        if !self.sinks().any(|s| s.is_closed()) {
            return;
        }
        self.sample(now);
        let (clock_source, is_bound) = (self.ring.clock_source(), self.ring.is_bound());
        let (samples, pool) = (&mut self.samples, &mut self.pool);
        let behind = self.cursors.iter_mut().flat_map(|c| c.captures.take_closed());
        for mut sink in self.captures.take_closed().into_iter().chain(behind) {
            let start_ns = sink.window.start_ns().unwrap_or(u64::MAX);
            let end_ns = sink.window.ending().at_ns;
            let mut losses = samples.between(start_ns, end_ns);
            let unwanted = samples.shunted_after(sink.earlier_shunted, start_ns, end_ns);
            sink.add_filtered(unwanted);
            losses.ring = losses.ring.map(|lost| lost.saturating_sub(unwanted));
            if !is_bound {
                losses.ring = None;
                let message = "the interface is gone, or was in another network namespace for a while; start a new capture";
                sink.window
                    .end_now(StopReason::Error, end_ns, Some(message.into()));
            }
            samples.defer(sink.finish(losses, clock_source, pool));
        }
        samples.send_final(now);
        self.cursors.retain(|cursor| !cursor.captures.is_empty());
        self.divide_pool();
    }

    pub(super) fn stop(&mut self, message: &str, now: u64) {
        self.end_captures(message, now);
        self.end_disk_history(now);
        self.end_archive(now);
        self.feeds.iter_mut().for_each(|f| f.flush(&mut self.pool));
        self.direct_feeds.drain(..).for_each(DirectFeed::close);
    }

    /// Reads the counters a last time, and passes on the frames that the writer has room for. The time of the others is not covered.
    pub(super) fn end_disk_history(&mut self, now: u64) {
        self.sample(now);
        self.recycle_returned();
        let Some(mut disk) = self.disk.take() else {
            return;
        };
        while disk.can_advance(self.history.end()) {
            disk.advance(&mut self.history, &mut self.pool);
        }
        let is_drained = self.receive().frames == 0;
        self.deliver_arrived();
        let live_ns = self.live_until_ns(now, is_drained);
        disk.report(&self.history, live_ns, &mut self.pool);
        disk.finish(&self.history, now, &self.pool);
    }

    /// Ends all captures. Frames that have arrived by now still belong to them.
    pub(super) fn end_captures(&mut self, message: &str, now: u64) {
        self.receive();
        self.deliver_arrived();
        self.surveys.clear();
        self.advance_cursors(u64::MAX);
        let end = self.live;
        self.cursors.iter_mut().for_each(|c| c.skip_to(end));
        for sink in self.sinks() {
            sink.window
                .end_now(StopReason::Error, now, Some(message.to_owned()));
        }
        self.captures.close_until(now);
        let behind = self.cursors.iter_mut();
        behind.for_each(|c| c.captures.close_until(now));
        self.finish_closed(now);
        self.samples.send_all();
    }
}
