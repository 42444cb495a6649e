//! Hands the flow history to the thread that continues it on disk. No receive thread works for that.

use std::ops::Range;
use std::sync::Arc;

use trawl_history::Loss;

use super::{Chunk, FlowHistory};

/// Bounds the memory that the writer copies at once.
const MAX_PERIOD_NS: u64 = 250_000_000;

/// The next frames of all queues.
#[derive(Debug)]
pub struct Unwritten {
    /// The chunks have all frames of it, and may have others. It begins later than asked if frames have given way.
    pub period: Range<u64>,
    pub chunks: Vec<Arc<Chunk>>,
    pub losses: Vec<Loss>,
}

impl FlowHistory {
    /// When its queues began to receive. It changes when the clock is set back.
    pub fn opened_ns(&self) -> u64 {
        self.state.lock().opened_ns
    }

    /// The time until which all queues have added their frames.
    pub fn complete_until_ns(&self) -> u64 {
        self.state
            .lock()
            .complete_until_ns
            .iter()
            .copied()
            .min()
            .unwrap_or(0)
    }

    /// Notes that the queues receive nothing from this time on.
    pub fn close(&self, ns: u64) {
        self.state.lock().closed_ns.get_or_insert(ns);
    }

    /// The frames from a time on. `None` until all queues have come further, or if [`Self::opened_ns`] has changed.
    /// Leaves the frames of the last `delay_ns` for later, as far as they are in no danger of giving way.
    pub fn take_unwritten(&self, opened_ns: u64, from_ns: u64, delay_ns: u64) -> Option<Unwritten> {
        let state = &mut *self.state.lock();
        let whole_from_ns = state
            .all_flows
            .from_ns
            .max(state.overrun_ns)
            .max(state.forgotten_losses_ns);
        let from_ns = from_ns.max(whole_from_ns);
        let complete_ns = state
            .complete_until_ns
            .iter()
            .map(|ns| ns - delay_ns.min(ns.saturating_sub(state.all_flows.from_ns) / 4))
            .chain(state.closed_ns)
            .min()?;
        if complete_ns <= from_ns || state.opened_ns != opened_ns {
            return None;
        }
        let later = || {
            let queues = state.all_flows.queues.iter();
            queues.map(|chunks| chunks.range(chunks.partition_point(|chunk| chunk.last_ns < from_ns)..))
        };
        let first_ns = later()
            .filter_map(|mut chunks| chunks.next())
            .map(|chunk| chunk.first_ns)
            .min();
        let until_ns = first_ns.map_or(complete_ns, |ns| complete_ns.min(ns.max(from_ns) + MAX_PERIOD_NS));
        let chunks = later().flat_map(|chunks| chunks.take_while(|chunk| chunk.first_ns < until_ns));
        Some(Unwritten {
            period: from_ns..until_ns,
            chunks: chunks.cloned().collect(),
            losses: state.losses.drain(..).collect(),
        })
    }
}
