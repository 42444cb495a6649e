//! One read: opens the stores, and decides which of them are asked for which times.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use trawl_history::{DiskRing, Loss, Snapshot, Stage};
use trawl_proof::Periods;

use super::archived::ArchiveSource;
use super::memory::QueueSource;
use super::merge::{FLOW_RING, HISTORY_RING, Merge, Source};
use super::ring::{RingSource, unstored};
use super::{ArchiveTarget, Limits, Past, Recorded, Selector, Stores};
use crate::ring::flow_history::{Snapshot as MemorySnapshot, whole_second};

/// How long a queue may take to pass its newest frames to the flow history.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The starts of flows on disk are read backwards, in slices that double from this length.
const FIRST_SLICE_NS: u64 = 120_000_000_000;

/// The stores as they were when a read began.
#[derive(Default)]
pub(crate) struct Reading<'a> {
    pub wants_only_starts: bool,
    pub memory: Option<MemorySnapshot>,
    pub flow_ring: Snapshot,
    pub history: Snapshot,
    /// The ring of `history`, if the read waits for its writer.
    pub awaited: Option<&'a DiskRing>,
    pub archive: Option<&'a ArchiveTarget>,
}

impl Past {
    /// Offers each frame of a period once to the selector. A read of only the starts of flows begins with the whole second.
    /// Blocks.
    pub(crate) fn read(
        &self,
        period: Range<u64>,
        stores: Stores,
        selector: &mut dyn Selector,
        limits: Limits,
    ) -> Recorded {
        let wants_only_starts = matches!(stores, Stores::FlowHistory | Stores::FlowHistoryOrArchive);
        let ([flow_ring, history_ring], is_late) = (self.rings(), limits.is_late());
        let flow_ring = flow_ring.filter(|_| !is_late && stores != Stores::HistoryOnDisk);
        let mut reading = Reading {
            wants_only_starts,
            flow_ring: flow_ring.map(DiskRing::recovered_snapshot).unwrap_or_default(),
            awaited: history_ring.filter(|_| limits.waits_for_writer),
            ..Reading::default()
        };
        if !wants_only_starts && !is_late && stores != Stores::FlowHistoryAndArchive {
            reading.history =
                history_ring.map_or_else(|| self.history_on_disk(), DiskRing::recovered_snapshot);
        }
        if !matches!(
            stores,
            Stores::FlowHistory | Stores::HistoryOnDisk | Stores::Rings
        ) && !is_late
        {
            reading.archive = self.archive.get();
        }
        if (wants_only_starts || matches!(stores, Stores::FlowHistoryAndArchive | Stores::All))
            && self.memory.is_on()
        {
            reading.memory = Some(self.memory.snapshot(
                whole_second(period.start).start,
                period.end,
                FLUSH_TIMEOUT,
            ));
        }
        let (mut recorded, has_met_damage) = reading.read(period.clone(), selector, limits);
        if let Some(ring) = flow_ring.filter(|_| has_met_damage) {
            ring.note_damage();
        }
        if is_late {
            recorded.unread_until_ns = period.end;
        }
        recorded
    }
}

impl Reading<'_> {
    /// Also returns whether the flow history on disk is damaged.
    pub fn read(
        &self,
        mut period: Range<u64>,
        selector: &mut dyn Selector,
        limits: Limits,
    ) -> (Recorded, bool) {
        let mut archived = Periods::from(period.clone());
        let mut sure_from_ns = self
            .memory
            .as_ref()
            .map_or(u64::MAX, |memory| memory.sure_from_ns);
        let in_memory = self
            .memory
            .as_ref()
            .map_or(0..0, |memory| memory.from_ns..u64::MAX);
        // A slow consumer can outlast the memory, so a read of every frame asks the disk for the newest times too.
        let mut on_disk = period.clone();
        if self.wants_only_starts {
            period.start = whole_second(period.start).start;
            on_disk = period.start..sure_from_ns.min(period.end).max(period.start);
        }
        let spans = self.flow_ring.spans(on_disk.clone());
        let starts_on_disk = Periods::from_iter(unstored(&self.flow_ring, &on_disk).cut_from(spans));
        if self.wants_only_starts {
            let unthinned = Periods::from_iter(self.flow_ring.thinned()).cut_from(starts_on_disk.iter());
            let recorded = Periods::from_iter(unthinned.into_iter().chain([in_memory.clone()]));
            archived = recorded.cut_from(archived.iter()).into_iter().collect();
        }
        let mut merge = Merge {
            selector,
            limits,
            wants_only_starts: self.wants_only_starts,
            recorded: Recorded {
                stored: in_memory.into(),
                unauthenticated: self
                    .flow_ring
                    .unauthenticated()
                    .chain(self.history.unauthenticated())
                    .collect(),
                ..Recorded::default()
            },
            period: period.clone(),
            has_one_store: false,
            waiting: Default::default(),
            copies: 0,
        };
        let mut has_met_damage = false;
        for slice in self.slices(&period, &on_disk, &starts_on_disk) {
            let mut history = RingSource::new(HISTORY_RING, &self.history, &slice, limits);
            history.awaited = self.awaited;
            let of_disk = slice.start..slice.end.min(on_disk.end);
            let mut flow_ring = RingSource::new(FLOW_RING, &self.flow_ring, &of_disk, limits);
            let after_loss_ns = Cell::new(sure_from_ns);
            let mut queues = self.queues(&after_loss_ns);
            let mut archive = self.archive.map(|target| ArchiveSource {
                target,
                periods: archived.within(&slice).into_iter().collect(),
                blocks: None,
            });
            let stores = [
                self.history.until_ns().is_some() || self.awaited.is_some(),
                flow_ring.next_ns().is_some(),
                !queues.is_empty(),
                archive.as_mut().and_then(Source::next_ns).is_some(),
            ];
            (merge.period, merge.has_one_store) = (slice, stores.iter().filter(|has| **has).count() == 1);
            let mut sources: Vec<&mut dyn Source> = vec![&mut history, &mut flow_ring];
            sources.extend(queues.iter_mut().map(|queue| queue as &mut dyn Source));
            sources.extend(archive.as_mut().map(|archive| archive as &mut dyn Source));
            let flow = merge.run(&mut sources);
            // An older slice does not need the chunks that the memory has given up since the newest slice was read.
            if merge.period.end > sure_from_ns {
                sure_from_ns = after_loss_ns.get();
            }
            history.finish(&mut merge.recorded);
            has_met_damage |= flow_ring.finish(&mut merge.recorded);
            if flow.is_break() {
                break;
            }
        }
        let mut recorded = merge.recorded;
        // Both rings have counted the losses of the times that both have recorded.
        let of_history = self.history.losses(&period);
        let of_history = of_history.filter(|loss| !starts_on_disk.missing_in(&loss.period()).is_empty());
        let losses = self.flow_ring.losses(&on_disk).chain(of_history);
        recorded
            .losses
            .extend(losses.filter(|loss| loss.stage != Stage::Disk));
        let counted = recorded
            .losses
            .iter()
            .filter(|loss| self.wants_only_starts && loss.packets.is_some());
        let starts = Periods::from_iter(counted.map(Loss::period))
            .cut_from(recorded.starts.iter().map(from_whole_second));
        let sure_in_memory = sure_from_ns.max(from_whole_second(period).start)..u64::MAX;
        let unthinned = Periods::from_iter(recorded.whole.iter().chain([sure_in_memory.clone()]));
        recorded.gave_way = unthinned.cut_from(recorded.gave_way.iter()).into_iter().collect();
        recorded.starts = starts
            .into_iter()
            .chain(recorded.whole.iter())
            .chain([sure_in_memory])
            .collect();
        (recorded, has_met_damage)
    }

    /// Divides a period into the slices that are read one after the other.
    fn slices(&self, period: &Range<u64>, on_disk: &Range<u64>, starts_on_disk: &Periods) -> Vec<Range<u64>> {
        let Some(span) = starts_on_disk.span().filter(|_| self.wants_only_starts) else {
            return vec![period.clone()];
        };
        let (mut slices, mut until_ns, mut length_ns) = (Vec::new(), on_disk.end, FIRST_SLICE_NS);
        slices.push(until_ns..period.end);
        while until_ns > period.start {
            let from_ns = Some(until_ns.saturating_sub(length_ns)).filter(|ns| *ns > span.start);
            slices.push(from_ns.unwrap_or(period.start)..until_ns);
            (until_ns, length_ns) = (from_ns.unwrap_or(period.start), 2 * length_ns);
        }
        slices
    }

    fn queues<'a>(&'a self, sure_from_ns: &'a Cell<u64>) -> Vec<QueueSource<'a>> {
        let queues = self.memory.as_ref().map_or(&[][..], |memory| &memory.queues);
        let source = |(queue, chunks): (u16, &'a Vec<_>)| QueueSource {
            queue: (queues.len() > 1).then_some(queue),
            chunks: chunks.iter(),
            next: None,
            sure_from_ns,
        };
        (0..).zip(queues).map(source).collect()
    }
}

/// A mark of bulk stands for the rest of its second, and may be missing where a period of flow starts begins within a second.
fn from_whole_second(period: Range<u64>) -> Range<u64> {
    whole_second(period.start.saturating_sub(1)).end..period.end
}
