//! The reader of what has left the complete history in memory: the flow history in memory and on disk, the history on disk,
//! and the archive.
//!
//! It returns frames, and the periods that it can vouch for. Captures and contexts ask by a selector ([`starts`], `archived`),
//! and the archive by many flows at once ([`flows_in_memory`], [`flows_on_disk`]). What a capture takes from the history on
//! disk can exceed the memory, so it is streamed ([`frames_on_disk`]). No receive thread works or waits for any of this.

mod archived;
pub(crate) mod flows_in_memory;
pub(crate) mod flows_on_disk;
pub(crate) mod frames_on_disk;
pub(crate) mod namer;
pub(crate) mod starts;
pub(crate) mod worker;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use trawl_history::archive::Gap;
use trawl_history::{DiskRing, Loss, Scan, Stage};
use trawl_proof::Periods;

use crate::archive::ArchiveTarget;
use crate::ring::flow_history::{FlowHistory, whole_second};

/// The stores of one tap.
#[derive(Debug, Default)]
pub struct PastReader {
    pub(crate) memory: Arc<FlowHistory>,
    pub(crate) flow_ring: OnceLock<Arc<DiskRing>>,
    pub(crate) history_ring: OnceLock<Arc<DiskRing>>,
    pub(crate) archive: OnceLock<ArchiveTarget>,
    /// Each capture has a clone while it reads the disk.
    pub(crate) disk_readers: Arc<()>,
}

impl PastReader {
    pub(crate) fn new(memory: Arc<FlowHistory>) -> Self {
        Self {
            memory,
            ..Self::default()
        }
    }

    /// Of a tap that is not attached, and has left this flow history on disk.
    #[must_use]
    pub fn of_flow_ring(ring: Arc<DiskRing>) -> Self {
        Self {
            flow_ring: ring.into(),
            ..Self::default()
        }
    }

    /// How far the flow history on disk reaches, if it records without a problem.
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

    /// When a link could not receive, as far as the flow history on disk has noted that.
    pub(crate) fn outages(&self, window: &Range<u64>) -> Vec<Gap> {
        let outages = self
            .flow_ring
            .get()
            .into_iter()
            .flat_map(|ring| ring.outages(window));
        outages.map(Gap::from).collect()
    }
}

fn period_of(loss: &Loss) -> Range<u64> {
    loss.from_ns..loss.until_ns.saturating_add(1)
}

/// What a scan has covered, apart from the frames that the disk did not store.
fn stored_periods(scan: &Scan) -> Vec<Range<u64>> {
    let unstored = scan.losses.iter().filter(|loss| loss.stage == Stage::Disk);
    Periods::from_iter(unstored.map(period_of)).cut_from(scan.covered.iter().cloned())
}

/// A mark of bulk stands for the rest of its second, and may be missing where a period of flow starts begins within one.
fn from_whole_seconds(periods: impl IntoIterator<Item = Range<u64>>) -> Periods {
    let periods = Periods::from_iter(periods);
    let rounded = periods
        .iter()
        .map(|period| whole_second(period.start.saturating_sub(1)).end..period.end);
    rounded.collect()
}
