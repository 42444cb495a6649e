//! Names flows to the kernel's shunt, and takes back those that an alert or a capture wants.

use std::sync::atomic::Ordering;

use trawl_filter::{Conversation, Flow};

use super::ReceiveLoop;
use crate::archive::messages::ToSink;
use crate::feed::sender::Feed;
use crate::flow_tag::FlowTag;
use crate::kernel_cut::UnwantedBulk;
use crate::ring::flow_history::whole_second;
use crate::ring::history::HistoryState;
use crate::ring::queue::{Frame, Losses};
use crate::ring::shunt::ShuntReason;

impl ReceiveLoop {
    pub(super) fn observe_backlog(&mut self, now: u64) {
        if let Some(shunt) = self.ring.shunt() {
            let readers = self.feeds.len() + self.direct_feeds.len() + usize::from(self.has_history_on_disk);
            let for_analyzers = self.feed_pressure.level(readers, now);
            let released = self.shunter.observe(shunt.fill(), for_analyzers, now);
            released.into_iter().for_each(|slot| shunt.lift(slot));
        }
    }

    /// Names the flows that are due among the frames that were last looked up.
    pub(super) fn shunt_batch(&mut self) {
        let Some(shunt) = self.ring.shunt() else {
            return;
        };
        for (number, hash, tracked) in self.flows.batch() {
            let tag = FlowTag::of(hash);
            let Some(reason) = self.shunter.shunt_reason(tag, tracked) else {
                continue;
            };
            self.flows.index.read(&mut self.history, number, |frame| {
                if !self.shunter.is_current(frame.stamp_ns) || !shunt.can_name(frame) {
                    return;
                }
                let mut sets = self
                    .cursors
                    .iter()
                    .map(|cursor| &cursor.captures)
                    .chain([&self.captures]);
                if self.archive.as_ref().is_some_and(|sink| sink.follows(tag))
                    || may_carry_other_flows(frame)
                    || sets.any(|captures| captures.may_want_flow_of(frame))
                {
                    return self.shunter.spare(tag);
                }
                let reason = match reason {
                    ShuntReason::Unwanted if !self.cut_log.add(tag, frame) => {
                        match self.shunter.shunt_or_spare(tag, tracked.mark) {
                            Some(reason) => reason,
                            None => return,
                        }
                    }
                    _ => reason,
                };
                let Some(slot) = shunt.name(frame, reason) else {
                    return;
                };
                self.shunter.note_named(tag, slot);
                let period = frame.stamp_ns..whole_second(frame.stamp_ns).end;
                if reason == ShuntReason::Overload && self.shunter.log.add(tag, period.clone()) {
                    self.totals.report().shunted = self.shunter.log.periods.all().to_vec();
                    if let Some(sink) = &self.archive {
                        sink.report_shunt(period);
                    }
                }
            });
        }
    }

    fn all_feeds(&self) -> impl Iterator<Item = &Feed> {
        let direct = self.direct_feeds.iter().map(|direct| &*direct.feed);
        self.feeds.iter().map(|sink| &*sink.feed).chain(direct)
    }

    /// The feeds count what the kernel has cut for them between two readings.
    pub(super) fn count_cut(&self, before: Losses, losses: Losses) {
        let frames = losses.cut.frames.saturating_sub(before.cut.frames);
        self.all_feeds().for_each(|feed| feed.count_cut(frames));
    }

    /// Judges by the load of the link whether the kernel should go on cutting.
    pub(super) fn update_cut_state(&mut self, losses: Losses, history: HistoryState, now: u64) {
        let bytes = self.totals.bytes.load(Ordering::Relaxed) + losses.cut.bytes;
        self.load
            .observe(now, bytes, history.budget_bytes / self.queue_count as u64);
        self.cut_log.forget_before(history.complete_from_ns);
        self.decide_unwanted();
    }

    /// Must be called when a feed has begun, or a history on disk is expected.
    pub(super) fn decide_unwanted(&mut self) {
        let may_cut = self.ring.shunt().is_some_and(|shunt| shunt.may_cut());
        self.shunter.unwanted = match may_cut && self.load.is_busy && !self.has_history_on_disk {
            true => UnwantedBulk::of(self.all_feeds().map(|feed| &feed.selection)),
            false => UnwantedBulk::default(),
        };
    }

    fn lift_shunts(&mut self, is_wanted: impl Fn(FlowTag) -> bool) {
        if let Some(shunt) = self.ring.shunt() {
            self.shunter.release(is_wanted).for_each(|slot| shunt.lift(slot));
        }
    }

    /// Lifts every shunt, so that each flow is judged anew. Returns the number of frames that were shunted so far.
    pub(super) fn lift_all_shunts(&mut self) -> u64 {
        if !self.shunter.log.periods.all().is_empty() || !self.cut_log.is_empty() {
            self.lift_shunts(|_| true);
            self.sample(self.latest_clock_ns);
        }
        self.samples.now().shunted.unwrap_or(0)
    }

    /// Passes an order to the archive's sink. A flow that is to be followed leaves the shunt, and learns what it has missed.
    pub(super) fn pass_to_archive(&mut self, order: ToSink) {
        let wanted = match &order {
            ToSink::Follow(flows) => Vec::from_iter(flows.iter().map(|flow| FlowTag::of(flow.hash))),
            _ => Vec::new(),
        };
        let Some(sink) = &mut self.archive else {
            return;
        };
        sink.handle(order);
        let mut shunted = Vec::new();
        for tag in wanted {
            let mut gaps = self.shunter.log.gaps_of(tag);
            gaps.extend(self.cut_log.gap_of_flow(tag));
            if !gaps.is_empty() {
                sink.report_missed(vec![tag], gaps);
                shunted.push(tag);
            }
        }
        if !shunted.is_empty() {
            self.lift_shunts(|tag| shunted.contains(&tag));
        }
    }
}

/// The kernel knows only the outermost headers.
fn may_carry_other_flows(frame: &Frame<'_>) -> bool {
    !Conversation::of(frame.bytes).is_plain
        || Flow::of(frame.bytes).is_none_or(|(flow, _)| flow.may_be_tunnel())
}
