//! Reads the packets of a window that match a filter, from one ring.

mod batch;
mod progress;
mod read_ahead;
mod walk;

use trawl_filter::{Filter, Selection};

use crate::block::Packet;
use crate::snapshot::Snapshot;
pub use progress::{Progress, RingAndNic, Totals};
pub use walk::{Keys, Step, Walk};

/// A [`Walk`] with a filter.
pub struct Reader {
    selection: Selection,
    from_ns: u64,
    matched: u64,
    pub walk: Walk,
}

impl Reader {
    /// A reader of the window that begins at this time.
    #[must_use]
    pub fn new(filter: Filter, from_ns: u64) -> Self {
        Self {
            selection: filter.into(),
            from_ns,
            matched: 0,
            walk: Walk::new(from_ns, true),
        }
    }

    /// Reads at most one block or index, and passes the matching packets on. Returns false when nothing is left.
    pub fn step(&mut self, each: &mut impl FnMut(&Packet<'_>)) -> bool {
        while let Some(step) = self.walk.step(&|_, keys| keys.may_select(&self.selection)) {
            if step.has_read {
                for (packet, _) in step.records() {
                    if self.selection.keeps(packet.bytes, packet.wire_length) {
                        self.matched += 1;
                        each(&packet);
                    }
                }
                return true;
            }
        }
        false
    }

    /// The balance of the window that ends at this time.
    #[must_use]
    pub fn totals(&self, snapshot: &Snapshot, until_ns: u64) -> Totals {
        let progress = self.walk.progress.clone();
        progress.totals(snapshot, self.from_ns..until_ns, self.matched)
    }
}
