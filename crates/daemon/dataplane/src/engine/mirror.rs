//! Collects the facts that show the faults of a mirror. Each queue takes samples, and all queues of a tap merge them here,
//! because the two directions of a connection may arrive on different queues or NICs.

mod directions;
mod sampler;
#[cfg(test)]
mod tests;
mod unicast;

use std::collections::VecDeque;

use trawl_control::MirrorStatus;

use directions::Directions;
pub(super) use sampler::MirrorSampler;
use sampler::Sample;
use unicast::UnicastTracker;

/// How long a frame or a connection counts.
const WINDOW_SECS: u64 = 60;

/// Its times are seconds of the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct MirrorFacts {
    /// The counts of each second, the oldest first.
    seconds: VecDeque<(u64, FrameCounts)>,
    unicast: UnicastTracker,
    directions: Directions,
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
        let counts = sample.estimate(frames);
        match self.seconds.back_mut() {
            Some((second, sum)) if *second >= now => *sum = sum.plus(counts),
            _ => {
                self.seconds.retain(|(second, _)| second + WINDOW_SECS > now);
                self.seconds.push_back((now, counts));
            }
        }
        self.unicast.add(sample, now);
        self.directions.add(sample, now);
    }

    pub fn set_own_addresses(&mut self, addresses: Vec<[u8; 6]>) {
        self.unicast.own_addresses = addresses;
    }

    pub fn status(&self) -> MirrorStatus {
        let seconds = self.seconds.iter().map(|(_, counts)| *counts);
        let frames = seconds.fold(FrameCounts::default(), FrameCounts::plus);
        MirrorStatus {
            last_unicast_ns: self.unicast.last_ns,
            unicast_frames: frames.all,
            doubled_frames: frames.doubled,
            cut_frames: frames.cut,
            longest_cut_bytes: frames.longest_cut,
            longest_whole_bytes: frames.longest_whole,
            connections: self.directions.one_way + self.directions.two_way,
            one_way_connections: self.directions.one_way,
        }
    }
}
