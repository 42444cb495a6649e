//! A ring on disk as a source: the history on disk, or the flow history on disk.

use std::ops::{ControlFlow, Range};
use std::time::Duration;

use trawl_history::{DiskRing, LOSS_DELAY_NS, Loss, RingAndNic, Snapshot, Stage, Walk};
use trawl_proof::Periods;

use super::merge::{HISTORY_RING, Merge, Source};
use super::{Limits, Recorded};
use crate::ring::flow_history::whole_second;
use crate::threads;

/// How long the end of a period is waited for when the disk does not have that time yet.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(8);

/// The periods in which the disk did not store frames that were received.
pub(super) fn unstored(snapshot: &Snapshot, period: &Range<u64>) -> Periods {
    let losses = snapshot.losses(period).filter(|loss| loss.stage == Stage::Disk);
    losses.map(Loss::period).collect()
}

pub(super) struct RingSource<'a> {
    store: usize,
    walk: Walk,
    period: Range<u64>,
    unstored: Periods,
    unmeasured: RingAndNic<Periods>,
    /// A ring whose writer is waited for when the walk has come to its end.
    pub awaited: Option<&'a DiskRing>,
    has_timed_out: bool,
}

impl RingSource<'_> {
    pub fn new(store: usize, snapshot: &Snapshot, period: &Range<u64>, limits: Limits) -> Self {
        // A read with a deadline is a search that reads few blocks, and needs no balance.
        let mut walk = Walk::new(period.start, store == HISTORY_RING && limits.deadline.is_none());
        walk.extend(snapshot, period.end);
        Self {
            store,
            walk,
            period: period.clone(),
            unstored: unstored(snapshot, period),
            unmeasured: RingAndNic::default(),
            awaited: None,
            has_timed_out: false,
        }
    }

    /// Adds the counts of the walk. Returns whether the walk has met damage.
    pub fn finish(self, recorded: &mut Recorded) -> bool {
        for (stage, periods) in [
            (Stage::ReceiveRing, self.unmeasured.ring),
            (Stage::Nic, self.unmeasured.nic),
        ] {
            recorded.losses.extend(periods.iter().map(|period| Loss {
                stage,
                from_ns: period.start,
                until_ns: period.end - 1,
                packets: None,
            }));
        }
        recorded.read_bytes += self.walk.progress.read_bytes;
        if self.store == HISTORY_RING {
            recorded.history.clone_from(&self.walk.progress);
        }
        self.walk.progress.has_met_damage
    }
}

impl Source for RingSource<'_> {
    fn next_ns(&mut self) -> Option<u64> {
        // What the disk has already comes first, since the oldest segment may soon be recycled.
        if let Some(ring) = self.awaited.take_if(|_| self.walk.next_ns().is_none()) {
            threads::wait(WRITE_TIMEOUT, |timeout| {
                ring.wait_for(self.period.end + LOSS_DELAY_NS, timeout)
            });
            let snapshot = ring.snapshot();
            self.unstored = unstored(&snapshot, &self.period);
            self.walk.extend(&snapshot, self.period.end);
        }
        self.walk.next_ns().filter(|_| !self.has_timed_out)
    }

    fn step(&mut self, merge: &mut Merge<'_>) -> ControlFlow<()> {
        if merge.limits.is_late() {
            self.has_timed_out = true;
            merge.note_timeout();
            return ControlFlow::Continue(());
        }
        // The marks of bulk count from the beginning of their second.
        let from_ns = whole_second(merge.period.start).start;
        let Some(step) = self
            .walk
            .step(&|period, keys| period.end > from_ns && merge.selector.may_match(period, keys))
        else {
            return ControlFlow::Continue(());
        };
        let (period, has_read, has_all_frames) =
            (step.period.clone(), step.has_read, self.store == HISTORY_RING);
        let (recorded, stored) = (&mut merge.recorded, self.unstored.missing_in(&period));
        let lacks_nothing = !step.is_cut && stored.first() == Some(&period);
        recorded.stored.extend(stored.iter().cloned());
        match (step.is_cut, has_all_frames) {
            (true, true) => {}
            (false, true) => recorded.whole.extend(stored),
            (_, false) => recorded.starts.extend(stored),
        }
        if let Some(keys) = step
            .keys()
            .filter(|_| step.is_cut && !has_all_frames && !period.is_empty())
        {
            // A mark of bulk that gave way stood for the rest of its second.
            let period = period.start..whole_second(period.end - 1).end;
            recorded.gave_way.insert(period.clone());
            merge.selector.note_gave_way(&period, keys);
        }
        self.unmeasured
            .ring
            .extend((!step.measured.ring).then(|| period.clone()));
        self.unmeasured
            .nic
            .extend((!step.measured.nic).then(|| period.clone()));
        let is_direct = merge.has_one_store || (lacks_nothing && (has_all_frames || merge.wants_only_starts));
        merge.take(self.store, step.records(), is_direct)?;
        if is_direct {
            merge.period.start = merge.period.start.max(period.end);
        }
        if !has_read {
            return ControlFlow::Continue(());
        }
        if has_all_frames {
            merge.recorded.history.clone_from(&self.walk.progress);
        }
        merge.go_on()
    }
}
