//! Samples the received frames several times a second: how many arrived twice, how many are ERSPAN, and some of their
//! addresses. To examine every frame would cost more than receiving it.

use std::net::IpAddr;

use trawl_control::TrafficSample;
use trawl_filter::{Conversation, mirrored_frame};

use crate::capture::recent_frames::RecentFrames;
use crate::ring::history::{Position, QueueHistory};

/// Frames of one sample, which are consecutive: the copies of a frame are close to each other.
const MAX_FRAMES: u64 = 256;
const MAX_BYTES: usize = 256 << 10;
/// With fewer new frames the next sample waits, because copies in different samples are not found.
const MIN_FRAMES: u64 = 32;
/// From this number of frames on, what was counted before weighs half: the status shows what the traffic is now.
const HALVED_AT: u64 = 16_384;
/// What is left of the weight of a queue at the next sample: half after about seven seconds.
const DECAY: f64 = 0.98;

/// The addresses of every so many sampled frames are kept. A prime, so that it follows no pattern of the traffic.
const ADDRESS_STEP: u64 = 7;

/// The samples of one queue.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueSample {
    counts: TrafficSample,
    /// Recent frames of the queue, sampled or not.
    weight: f64,
    pub addresses: [Option<[IpAddr; 2]>; 16],
}

/// The samples of all queues, each by its share of the traffic: ERSPAN is one flow, so all of it comes to one queue. `None`
/// before the first sample.
pub(super) fn combine(queues: impl Iterator<Item = QueueSample>) -> Option<TrafficSample> {
    let sampled: Vec<_> = queues.filter(|queue| queue.counts.frames > 0).collect();
    let frames = sampled.iter().map(|queue| queue.counts.frames).sum();
    let weight: f64 = sampled.iter().map(|queue| queue.weight).sum();
    let weighted = |count: fn(&TrafficSample) -> u64| {
        let share = |q: &QueueSample| q.weight / weight * count(&q.counts) as f64 / q.counts.frames as f64;
        (sampled.iter().map(share).sum::<f64>() * frames as f64).round() as u64
    };
    (frames > 0).then(|| TrafficSample {
        frames,
        duplicates: weighted(|counts| counts.duplicates),
        erspan: weighted(|counts| counts.erspan),
    })
}

#[derive(Default)]
pub(super) struct TrafficSampler {
    /// Number of the first frame after the last sample.
    next: u64,
    sample: QueueSample,
}

impl TrafficSampler {
    /// Examines the newest frames. Returns the counts of all samples.
    pub fn sample(&mut self, history: &mut QueueHistory) -> QueueSample {
        let QueueSample {
            counts,
            weight,
            addresses,
        } = &mut self.sample;
        *weight = (*weight * DECAY).max(1.0);
        let end = history.end().number;
        if end.saturating_sub(self.next) < MIN_FRAMES {
            return self.sample;
        }
        let number = self.next.max(end.saturating_sub(MAX_FRAMES));
        *weight += (end - self.next) as f64;
        self.next = end;
        if counts.frames >= HALVED_AT {
            counts.frames /= 2;
            counts.duplicates /= 2;
            counts.erspan /= 2;
        }
        let (mut recent, mut bytes) = (RecentFrames::new(MAX_BYTES), 0);
        history.visit(&mut Position::of(number), MAX_FRAMES, &mut |frame| {
            bytes += frame.bytes.len();
            if bytes <= MAX_BYTES {
                counts.frames += 1;
                counts.duplicates += u64::from(recent.is_duplicate(frame));
                counts.erspan += u64::from(mirrored_frame(frame.bytes).is_some());
                if counts.frames.is_multiple_of(ADDRESS_STEP) {
                    let place = (counts.frames / ADDRESS_STEP) as usize % addresses.len();
                    addresses[place] = Conversation::of(frame.bytes).ip_addresses();
                }
            }
        });
        self.sample
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_queue_outweighs_many_quiet_ones() {
        let queue = |erspan, weight| QueueSample {
            counts: TrafficSample {
                frames: 1000,
                duplicates: 0,
                erspan,
            },
            weight,
            ..QueueSample::default()
        };
        let mut queues = vec![queue(0, 1000.0); 9];
        queues.extend([queue(1000, 891_000.0), QueueSample::default()]);
        let all = combine(queues.into_iter()).unwrap();
        assert_eq!((all.frames, all.erspan), (10_000, 9900));
        assert_eq!(combine([QueueSample::default()].into_iter()), None);
    }
}
