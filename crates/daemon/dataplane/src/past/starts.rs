//! Offers the starts of all flows of a period to a selector, from memory and disk, and each frame once.

use std::ops::Range;
use std::time::{Duration, Instant};

use trawl_history::{Packet, Selector, Snapshot as RingSnapshot, Stage};
use trawl_proof::Periods;

use super::{PastReader, from_whole_seconds, period_of, stored_periods};
use crate::ring::flow_history::{Snapshot, whole_second};

/// How long a queue may take to pass its newest frames to the flow history.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The disk is read backwards, in slices that double from this length. A deadline thus costs the oldest frames.
const FIRST_SLICE_NS: u64 = 120_000_000_000;

/// What was offered of a period.
#[derive(Clone, Debug, Default)]
pub(crate) struct StartsRead {
    /// No frame is older.
    pub from_ns: u64,
    /// Every frame within the allowance of its flow was offered, and every mark of bulk. None was lost.
    pub covered: Periods,
    /// The periods after `from_ns` that no store has, as while the daemon was stopped.
    pub unrecorded: Vec<Range<u64>>,
    /// The periods that the disk has without encryption.
    pub unauthenticated: Periods,
    /// The deadline has left earlier frames unread.
    pub unread_until_ns: u64,
    pub read_bytes: u64,
    has_met_damage: bool,
}

impl StartsRead {
    /// The periods of which no history has a frame.
    pub fn without_history(&self) -> Periods {
        self.unrecorded
            .iter()
            .cloned()
            .chain(Some(0..self.from_ns))
            .collect()
    }
}

impl PastReader {
    /// Reads the disk until the deadline, and not at all without one. The frames of each store come in the order of their
    /// queue. Blocks.
    pub(crate) fn read_starts(
        &self,
        period: &Range<u64>,
        selector: &mut impl Selector,
        deadline: Option<Instant>,
    ) -> StartsRead {
        let period = whole_second(period.start).start..period.end;
        let ring = self.flow_ring.get().filter(|_| deadline.is_some());
        let disk = ring.map(|ring| ring.recovered_snapshot()).unwrap_or_default();
        let memory = self.memory.snapshot(period.start, period.end, FLUSH_TIMEOUT);
        let until_ns = memory.sure_from_ns.min(period.end);
        let unstored = disk.losses(&period).filter(|loss| loss.stage == Stage::Disk);
        let on_disk = Periods::from_iter(
            Periods::from_iter(unstored.map(period_of)).cut_from(disk.spans(period.start..until_ns)),
        );
        let mut offered = read_memory(&memory, &on_disk, selector);
        if let Some(deadline) = deadline {
            let stored = read_disk(&disk, &on_disk, selector, deadline, &mut offered);
            // Memory may still have some of what was unreadable, or was not reached in time.
            let unread = Periods::from_iter(stored.cut_from(on_disk.iter()));
            if unread.span().is_some() {
                read_memory(
                    &memory,
                    &unread.missing_in(&(0..u64::MAX)).into_iter().collect(),
                    selector,
                );
            }
        }
        if let Some(ring) = ring.filter(|_| offered.has_met_damage) {
            ring.note_damage();
        }
        offered
    }
}

/// Leaves out the frames of the periods that are read from disk.
pub(crate) fn read_memory(memory: &Snapshot, on_disk: &Periods, selector: &mut impl Selector) -> StartsRead {
    let (mut sure_from_ns, mut read_bytes) = (memory.sure_from_ns, 0);
    for (queue, chunks) in (0..).zip(&memory.queues) {
        let (queue, mut has_lost_chunk) = ((memory.queues.len() > 1).then_some(queue), false);
        for chunk in chunks {
            let Some(chunk) = chunk.upgrade() else {
                has_lost_chunk = true;
                continue;
            };
            if std::mem::take(&mut has_lost_chunk) {
                sure_from_ns = sure_from_ns.max(whole_second(chunk.first_ns).end);
            }
            read_bytes += chunk.size();
            let wanted = on_disk.missing_in(&(chunk.first_ns..chunk.last_ns + 1));
            for record in chunk.records().take_while(|_| !wanted.is_empty()) {
                if wanted
                    .iter()
                    .any(|period| period.contains(&record.frame.stamp_ns))
                {
                    selector.add(
                        &Packet {
                            queue,
                            ..record.frame.packet(usize::MAX)
                        },
                        record.marks_bulk,
                    );
                }
            }
        }
        if has_lost_chunk {
            sure_from_ns = u64::MAX;
        }
    }
    StartsRead {
        from_ns: memory.from_ns,
        covered: Periods::from_iter(Some(sure_from_ns..u64::MAX)),
        unrecorded: Vec::new(),
        unauthenticated: Periods::default(),
        unread_until_ns: 0,
        read_bytes,
        has_met_damage: false,
    }
}

/// Returns the periods that were read.
fn read_disk(
    disk: &RingSnapshot,
    on_disk: &Periods,
    selector: &mut impl Selector,
    deadline: Instant,
    offered: &mut StartsRead,
) -> Periods {
    let (mut stored, mut lost, memory_from_ns) = (Vec::new(), Vec::new(), offered.from_ns);
    'periods: for period in Vec::from_iter(on_disk.iter()).into_iter().rev() {
        let (mut until_ns, mut length_ns) = (period.end, FIRST_SLICE_NS);
        while until_ns > period.start {
            let from_ns = until_ns.saturating_sub(length_ns).max(period.start);
            let scan = disk.scan(from_ns..until_ns, selector, deadline);
            stored.extend(stored_periods(&scan));
            lost.extend(
                scan.losses
                    .iter()
                    .filter(|loss| loss.packets.is_some())
                    .map(period_of),
            );
            offered.read_bytes += scan.read_bytes;
            offered.has_met_damage |= scan.has_met_damage;
            offered.from_ns = offered.from_ns.min(from_ns);
            if scan.has_timed_out {
                offered.unread_until_ns = until_ns;
                break 'periods;
            }
            (until_ns, length_ns) = (from_ns, 2 * length_ns);
        }
    }
    let stored = Periods::from_iter(stored);
    offered.unauthenticated = disk.unauthenticated().collect();
    offered.unrecorded = stored.missing_in(&(offered.from_ns..memory_from_ns));
    let covered = Periods::from_iter(lost).cut_from(from_whole_seconds(stored.iter()).iter());
    offered.covered = covered.into_iter().chain(offered.covered.iter()).collect();
    stored
}
