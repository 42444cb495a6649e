//! Tells mirrored traffic from what every port of a switch gets: broadcasts, multicasts, a few frames to unknown addresses,
//! and the host's own frames.
//!
//! Unicast frames count if they outnumber the others, if they are many, or if two other stations answer each other.

use std::collections::HashSet;

use super::sampler::Sample;

const PERIOD_SECS: u64 = 10;
/// So many unicast frames in a period count beside any amount of multicast.
const MANY: u64 = 100;
/// So many unicast frames in a row always count.
const MAX_LEAD: u64 = 20;

#[derive(Debug, Default)]
pub(super) struct UnicastTracker {
    pub last_ns: Option<u64>,
    pub own_addresses: Vec<[u8; 6]>,
    /// By how many frames multicast is ahead of unicast.
    multicast_lead: u64,
    period: u64,
    /// The unicast frames of this period, and their addresses until they are many.
    frames: u64,
    pairs: HashSet<[[u8; 6]; 2]>,
}

impl UnicastTracker {
    pub fn add(&mut self, sample: &Sample, now: u64) {
        if now / PERIOD_SECS > self.period {
            (self.period, self.frames) = (now / PERIOD_SECS, 0);
            self.multicast_lead = self.multicast_lead.saturating_sub(1);
            self.pairs.clear();
        }
        let is_own = |address| self.own_addresses.contains(address);
        let received = sample
            .unicasts
            .iter()
            .filter(|[destination, source]| !is_own(source) || is_own(destination));
        let unicasts = received.count() as u64;
        self.frames += unicasts;
        self.multicast_lead = (self.multicast_lead + sample.multicasts())
            .saturating_sub(unicasts)
            .min(MAX_LEAD);
        if self.frames >= MANY
            || self.multicast_lead == 0
            || sample.unicasts.iter().any(|pair| self.is_answer(*pair))
        {
            self.last_ns = sample.last_unicast_ns.filter(|_| unicasts > 0).or(self.last_ns);
        }
    }

    /// Remembers the addresses of a frame.
    fn is_answer(&mut self, pair @ [destination, source]: [[u8; 6]; 2]) -> bool {
        self.pairs.insert(pair);
        // The keepalives of some switches are addressed to their sender.
        destination != source
            && self.pairs.contains(&[source, destination])
            && !pair.iter().any(|address| self.own_addresses.contains(address))
    }
}
