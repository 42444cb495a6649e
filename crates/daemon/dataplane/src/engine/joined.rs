//! One engine for the rings of several interfaces, such as the two ports of a network TAP. It merges their queues by
//! stamp, as it does those of one interface.

use std::ops::Range;
use std::sync::atomic::Ordering;

use trawl_filter::Exclusion;

use super::{Engine, EngineError};
use crate::History;
use crate::ring::{Guard, OpenRings};

impl Engine {
    /// Like [`Self::start`]. The queues are numbered through the interfaces in their order, and the mode is the least direct
    /// one.
    ///
    /// # Errors
    /// No rings were given, or see [`Self::start`].
    pub fn start_joined(
        all: Vec<OpenRings>,
        history: &History,
        exclusion: Option<Exclusion>,
    ) -> Result<Self, EngineError> {
        let mode = all.iter().map(|rings| rings.mode).max_by_key(|mode| *mode as u8);
        let mut joined = OpenRings {
            guard: Guard::of([]),
            queues: Vec::new(),
            mode: mode.ok_or_else(|| std::io::Error::other("a tap needs an interface"))?,
            refusals: Vec::new(),
        };
        let mut measures_all_nics = true;
        for mut rings in all {
            let mut losses = rings.queues.iter_mut().map(|queue| queue.losses());
            measures_all_nics &= losses.any(|losses| losses.is_ok_and(|losses| losses.nic.is_some()));
            joined.guard.extend(rings.guard);
            joined.queues.extend(rings.queues);
            joined.refusals.extend(rings.refusals);
        }
        let mut engine = Self::start_excluding(joined, history, exclusion)?;
        // A sum that lacks one NIC would pass for the losses of all.
        engine.measured.nic &= measures_all_nics;
        Ok(engine)
    }

    /// Counters of the interface that has these queues.
    #[must_use]
    pub fn counters_of(&self, queues: Range<usize>) -> trawl_control::Counters {
        let totals = self.receivers[queues]
            .iter()
            .map(|receiver| receiver.totals.clone());
        super::totals::counters(&Vec::from_iter(totals))
    }

    /// Receive time of the newest frame in these queues; 0 before the first.
    #[must_use]
    pub fn last_packet_of(&self, queues: Range<usize>) -> u64 {
        let stamps = self.receivers[queues]
            .iter()
            .map(|receiver| &receiver.totals.last_packet_ns);
        stamps.map(|ns| ns.load(Ordering::Relaxed)).max().unwrap_or(0)
    }

    /// Frames that arrived in these queues with a VLAN tag. `None` when that is not counted.
    #[must_use]
    pub fn tagged_frames_of(&self, queues: Range<usize>) -> Option<u64> {
        let receivers = self.receivers[queues].iter();
        receivers
            .map(|receiver| receiver.totals.report().losses.tagged)
            .sum()
    }
}
