//! Counts the drops between each pair of hosts within the window of a threshold.

use std::collections::{HashMap, VecDeque};

use crate::Address;
use k8s_openapi::jiff::Timestamp;
use trawl_api::Threshold;
use trawl_events::event::Event;
use trawl_events::observation::Flow;

/// Drops that one policy remembers. Beyond it, the pairs that are furthest from the threshold start again.
const MAX_DROPS: usize = 32_768;

/// Time and id of the newest drops, in order. The time is Hubble's, so that a replay makes none younger.
type Drops = VecDeque<(Timestamp, u64)>;

#[derive(Debug, Default)]
pub(super) struct DropCounts {
    pairs: HashMap<(Address, Address), Drops>,
    total: usize,
    /// When drops within the window were last forgotten for lack of room.
    pub overflowed_at: Option<Timestamp>,
}

fn pair(flow: &Flow) -> (Address, Address) {
    (
        flow.source.ip.min(flow.destination.ip),
        flow.source.ip.max(flow.destination.ip),
    )
}

fn has_expired(time: Timestamp, now: Timestamp, threshold: &Threshold) -> bool {
    time < now && now.duration_since(time).unsigned_abs() >= threshold.window.get()
}

impl DropCounts {
    /// Counts a drop, once however often it comes.
    pub fn add(&mut self, event: &Event, threshold: &Threshold) {
        let Some(flow) = &event.flow else { return };
        // A time from the future would make all drops that follow look late.
        let entry = (event.time.min(event.observed_at), event.id as u64);
        if self.total >= MAX_DROPS {
            self.make_room(entry.0, threshold);
        }
        let drops = self.pairs.entry(pair(flow)).or_default();
        let Err(place) = drops.binary_search(&entry) else {
            return;
        };
        drops.insert(place, entry);
        self.total += 1;
        let newest = drops[drops.len() - 1].0;
        while drops.len() > threshold.count as usize || has_expired(drops[0].0, newest, threshold) {
            drops.pop_front();
            self.total -= 1;
        }
    }

    fn make_room(&mut self, now: Timestamp, threshold: &Threshold) {
        let current = self.pairs.drain().filter(|(_, drops)| {
            drops
                .back()
                .is_some_and(|(time, _)| !has_expired(*time, now, threshold))
        });
        let mut pairs: Vec<_> = current.collect();
        pairs.sort_unstable_by_key(|(_, drops)| (drops.len(), drops.back().copied()));
        self.total = 0;
        while self.total < MAX_DROPS / 2
            && let Some((pair, drops)) = pairs.pop()
        {
            self.total += drops.len();
            self.pairs.insert(pair, drops);
        }
        if !pairs.is_empty() {
            self.overflowed_at = Some(now);
        }
    }

    /// The drops in the window of the hosts of `flow`; 0 when `time` is before it.
    pub fn count(&self, flow: &Flow, time: Timestamp, threshold: &Threshold) -> usize {
        let is_within = |drops: &&Drops| {
            drops
                .back()
                .is_some_and(|(newest, _)| !has_expired(time, *newest, threshold))
        };
        self.pairs
            .get(&pair(flow))
            .filter(is_within)
            .map_or(0, Drops::len)
    }

    /// The highest count of any pair at `now`.
    pub fn highest(&self, now: Timestamp, threshold: &Threshold) -> usize {
        let count = |drops: &Drops| {
            drops.len() - drops.partition_point(|(time, _)| has_expired(*time, now, threshold))
        };
        self.pairs.values().map(count).max().unwrap_or(0)
    }
}
