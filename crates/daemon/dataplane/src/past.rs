//! The reader of what has left the complete history in memory: the flow history in memory and on disk, the history on disk,
//! and the archive.
//!
//! [`Past::read`] chooses the stores, offers each frame once to a [`Selector`], and says what was [`Recorded`]. Each store is a
//! source of the `merge`. The archiver must not wait, so it first looks its flows up by their hashes ([`flows_in_memory`]).
//! No receive thread works or waits for any of this.

mod archived;
mod distinct;
pub(crate) mod flows_in_memory;
mod memory;
mod merge;
pub(crate) mod reading;
mod recorded;
mod ring;
mod stream;
#[cfg(test)]
mod tests;

use std::ops::{ControlFlow, Range};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use trawl_history::archive::{Archive, Gap, TapKey};
use trawl_history::{DiskRing, Keys, Packet, Snapshot};

pub(crate) use self::distinct::{distinct, identity};
pub(crate) use self::recorded::Recorded;
pub(crate) use self::ring::WRITE_TIMEOUT;
use crate::ring::flow_history::FlowHistory;

/// Where the flows of a tap are archived.
#[derive(Clone, Debug)]
pub struct ArchiveTarget {
    pub archive: Arc<Archive>,
    pub tap: TapKey,
    /// The names of the tap's interfaces, for exported files.
    pub interface: String,
}

/// The stores of one tap.
#[derive(Debug, Default)]
pub struct Past {
    pub(crate) memory: Arc<FlowHistory>,
    pub(crate) flow_ring: OnceLock<Arc<DiskRing>>,
    pub(crate) history_ring: OnceLock<Arc<DiskRing>>,
    /// Stands in for `history_ring` when another process writes that ring.
    foreign_history: Snapshot,
    pub(crate) archive: OnceLock<ArchiveTarget>,
    /// Each capture has a clone while it reads the flow history on disk or the archive.
    pub(crate) disk_readers: Arc<()>,
}

/// The stores that a read uses.
///
/// The first two want only the starts of flows. They read the newest times first, so that a deadline costs the oldest frames.
/// The others want every frame, and offer the frames of all queues and stores in the order of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stores {
    /// The flow history in memory and on disk.
    FlowHistory,
    /// The same, and the archive where the flow history has recorded nothing, or has left out flows.
    FlowHistoryOrArchive,
    HistoryOnDisk,
    /// The history on disk and the flow history on disk.
    Rings,
    /// The same, and the archive.
    RingsAndArchive,
    /// The flow history in memory and on disk, and the archive.
    FlowHistoryAndArchive,
    All,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Limits {
    /// No disk is read after this time. The flow history in memory is read regardless.
    pub deadline: Option<Instant>,
    /// Whether the read waits for the history on disk to store the end of the period.
    pub waits_for_writer: bool,
}

impl Limits {
    pub fn until(deadline: Option<Instant>) -> Self {
        Self {
            deadline,
            waits_for_writer: false,
        }
    }

    fn is_late(self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }
}

/// Takes the frames that its owner wants. A selector may block, and the read then waits.
pub(crate) trait Selector {
    /// Whether a block on disk with this period and these keys may have a wanted frame.
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool;

    /// A quick test, out of order, that spares the reader a copy. `false` is certain. [`Self::add`] may get such frames too.
    fn may_want(&self, _: &Packet<'_>) -> bool {
        true
    }

    /// `Break` ends the read at this frame.
    fn add(&mut self, packet: &Packet<'_>) -> ControlFlow<()>;

    /// A mark of bulk has only headers, and says that the flow history lacks frames of its flow until the end of that second.
    fn add_mark(&mut self, _: &Packet<'_>) {}

    /// Called for each block of the flow history on disk in which flows gave way. The keys name hosts of those flows.
    fn note_gave_way(&mut self, _: &Range<u64>, _: Keys<'_>) {}

    /// Called after each block that was read. `Break` cancels the read.
    fn go_on(&mut self, _: &Recorded) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}

impl Past {
    pub(crate) fn new(memory: Arc<FlowHistory>) -> Self {
        Self {
            memory,
            ..Self::default()
        }
    }

    /// The stores of a tap that is not attached.
    #[must_use]
    pub fn of_stores(
        flow_ring: Option<Arc<DiskRing>>,
        history_ring: Option<Arc<DiskRing>>,
        archive: Option<ArchiveTarget>,
    ) -> Self {
        Self {
            flow_ring: flow_ring.map(OnceLock::from).unwrap_or_default(),
            history_ring: history_ring.map(OnceLock::from).unwrap_or_default(),
            archive: archive.map(OnceLock::from).unwrap_or_default(),
            ..Self::default()
        }
    }

    /// A history on disk that another process writes.
    #[must_use]
    pub fn of_snapshot(foreign_history: Snapshot) -> Self {
        Self {
            foreign_history,
            ..Self::default()
        }
    }

    /// The ring of the flow history, and the ring of all frames.
    pub(crate) fn rings(&self) -> [Option<&DiskRing>; 2] {
        [&self.flow_ring, &self.history_ring].map(|ring| ring.get().map(AsRef::as_ref))
    }

    /// The segments of the history on disk that are known now.
    pub(crate) fn history_on_disk(&self) -> Snapshot {
        let ring = self.history_ring.get();
        ring.map_or_else(|| self.foreign_history.clone(), |ring| ring.snapshot())
    }

    /// The first time of a period that the flow history has, in memory or on disk. Blocks.
    pub(crate) fn flows_from_ns(&self, period: &Range<u64>) -> Option<u64> {
        let on_disk = self.flow_ring.get().map(|ring| ring.recovered_snapshot());
        let on_disk = on_disk.and_then(|snapshot| snapshot.covered_from_ns(period.clone()));
        let in_memory = self
            .memory
            .status()
            .map(|status| status.open_flows_from_ns.max(period.start));
        in_memory
            .filter(|ns| *ns < period.end)
            .into_iter()
            .chain(on_disk)
            .min()
    }

    /// How far the flow history on disk reaches, if that ring records without a problem.
    pub(crate) fn on_disk_from_ns(&self, now_ns: u64) -> Option<u64> {
        let status = self.flow_ring.get()?.flows_status(now_ns);
        status.from_ns.filter(|_| status.problem.is_none())
    }

    /// Whether a disk may have frames for a capture, apart from the history of all frames.
    pub(crate) fn has_flows_on_disk(&self) -> bool {
        self.flow_ring.get().is_some()
            || self
                .archive
                .get()
                .is_some_and(|target| target.archive.has_flows(target.tap))
    }

    /// When a link could not receive, as far as the rings have noted that.
    pub(crate) fn outages(&self, window: &Range<u64>) -> Vec<Gap> {
        let rings = self.rings().into_iter().flatten();
        rings
            .flat_map(|ring| ring.outages(window))
            .map(Gap::from)
            .collect()
    }
}
