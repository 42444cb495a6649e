//! Collects the facts that show the faults of a mirror. Each queue takes samples, and all queues of a tap merge them here,
//! because the two directions of a connection may arrive on different queues or NICs.

mod directions;
mod ether_types;
mod sampler;
#[cfg(test)]
mod tests;
mod unicast;

use std::collections::VecDeque;
use std::convert::identity;

use trawl_control::MirrorStatus;

use directions::Directions;
use ether_types::EtherTypes;
pub(super) use sampler::MirrorSampler;
use sampler::Sample;
use unicast::UnicastTracker;

/// How long a frame or a connection counts.
const WINDOW_SECS: u64 = 60;

/// Its times are seconds of the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct MirrorFacts {
    /// The counts of each second, the oldest first.
    seconds: VecDeque<Second>,
    unicast: UnicastTracker,
    directions: Directions,
}

#[derive(Debug, Default)]
struct Second {
    time: u64,
    counts: FrameCounts,
    undecoded: EtherTypes,
    undecoded_by_suricata: EtherTypes,
}

/// Counts of unicast frames. Hosts send many broadcasts twice on purpose.
#[derive(Clone, Copy, Debug, Default)]
struct FrameCounts {
    all: u64,
    doubled: u64,
    cut: u64,
    longest_cut: Option<u32>,
    longest_whole: Option<u32>,
}

impl FrameCounts {
    fn plus(self, other: Self) -> Self {
        Self {
            all: self.all + other.all,
            doubled: self.doubled + other.doubled,
            cut: self.cut + other.cut,
            longest_cut: self.longest_cut.max(other.longest_cut),
            longest_whole: self.longest_whole.max(other.longest_whole),
        }
    }
}

impl MirrorFacts {
    /// `frames` is the number of frames that the sample stands for.
    fn add(&mut self, sample: &Sample, frames: u64, now: u64) {
        if self.seconds.back().is_none_or(|second| second.time < now) {
            self.seconds.retain(|second| second.time + WINDOW_SECS > now);
            self.seconds.push_back(Second {
                time: now,
                ..Second::default()
            });
        }
        if let Some(second) = self.seconds.back_mut() {
            let scale = |count| sample.scale(count, frames);
            second.counts = second.counts.plus(sample.estimate(frames));
            second.undecoded.add(&sample.undecoded, scale);
            second
                .undecoded_by_suricata
                .add(&sample.undecoded_by_suricata, scale);
        }
        self.unicast.add(sample, now);
        self.directions.add(sample, now);
    }

    pub fn set_own_addresses(&mut self, addresses: Vec<[u8; 6]>) {
        self.unicast.own_addresses = addresses;
    }

    pub fn status(&self) -> MirrorStatus {
        let mut sum = Second::default();
        for second in &self.seconds {
            sum.counts = sum.counts.plus(second.counts);
            sum.undecoded.add(&second.undecoded, identity);
            sum.undecoded_by_suricata
                .add(&second.undecoded_by_suricata, identity);
        }
        let frames = sum.counts;
        MirrorStatus {
            last_unicast_ns: self.unicast.last_ns,
            unicast_frames: frames.all,
            doubled_frames: frames.doubled,
            cut_frames: frames.cut,
            longest_cut_bytes: frames.longest_cut,
            longest_whole_bytes: frames.longest_whole,
            connections: self.directions.one_way + self.directions.two_way,
            one_way_connections: self.directions.one_way,
            undecoded: sum.undecoded.status(),
            undecoded_by_suricata: sum.undecoded_by_suricata.status(),
        }
    }
}
