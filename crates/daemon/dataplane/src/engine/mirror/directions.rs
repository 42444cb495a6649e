//! Counts the TCP connections of which only one direction arrives.
//!
//! Scans, floods and retransmissions to a dead host have no answer either. So a connection counts only when its visible side
//! proves that the other side has sent packets. On a busy link, all queues select the same flows by their hash.

use std::collections::HashMap;

use trawl_filter::Tcp;

use super::WINDOW_SECS;
use super::sampler::{MAX_SELECTED_FRAMES, Sample, Segment};

const MAX_CONNECTIONS: usize = 2048;
/// How far one queue may be behind another. It is also the interval of counting.
const MAX_LAG_SECS: u64 = 2;
/// A number that advances further belongs to another connection, or to a scanner.
const MAX_ADVANCE: u32 = 1 << 22;
/// No sender gets this far without acknowledgments.
const MAX_UNACKNOWLEDGED: u32 = 128 << 10;

#[derive(Debug, Default)]
pub(super) struct Directions {
    pub one_way: u64,
    pub two_way: u64,
    /// See [`Sample::level`].
    pub level: u32,
    /// The level that every queue has taken over.
    settled_level: u32,
    /// Whether a queue has lately had no room for more flows.
    is_busy: bool,
    counted_at: u64,
    connections: HashMap<u64, [Option<Side>; 2]>,
}

#[derive(Clone, Copy, Debug)]
struct Side {
    first_seen: u64,
    last_seen: u64,
    /// The segment with which the next ones are compared, and its time.
    reference: Option<(Tcp, u64)>,
    /// It has received a packet since this time.
    answered_since: Option<u64>,
}

impl Side {
    fn compare(&mut self, tcp: Tcp, now: u64) {
        let (earlier, time) = *self.reference.get_or_insert((tcp, now));
        let sent = tcp.sequence.wrapping_sub(earlier.sequence);
        let received = tcp.acknowledgment.wrapping_sub(earlier.acknowledgment);
        if received > 0 || sent > MAX_UNACKNOWLEDGED {
            self.reference = Some((tcp, now));
            if sent.max(received) < MAX_ADVANCE {
                self.answered_since = Some(time);
            }
        }
    }

    fn lacks(&self, peer: Option<Self>, now: u64) -> bool {
        let is_missing = |since| peer.is_none_or(|peer| peer.last_seen + MAX_LAG_SECS < since);
        self.first_seen + MAX_LAG_SECS <= now && self.answered_since.is_some_and(is_missing)
    }
}

impl Directions {
    pub fn add(&mut self, sample: &Sample, now: u64) {
        self.is_busy |= sample.selected_frames > MAX_SELECTED_FRAMES / 4;
        if sample.selected_frames >= MAX_SELECTED_FRAMES && sample.level > self.level {
            self.raise_level(sample.level);
        }
        for segment in &sample.segments {
            self.add_segment(segment, now);
        }
        if now >= self.counted_at + MAX_LAG_SECS {
            self.count(now);
            self.settled_level = self.level;
            if !std::mem::take(&mut self.is_busy) && self.connections.len() < MAX_CONNECTIONS / 4 {
                self.level = self.level.saturating_sub(1);
            }
        }
    }

    fn raise_level(&mut self, level: u32) {
        (self.level, self.settled_level) = (level, level);
        self.connections.retain(|flow, _| flow.trailing_zeros() >= level);
    }

    fn add_segment(&mut self, segment: &Segment, now: u64) {
        let level = segment.flow.trailing_zeros();
        if level < self.level {
            return;
        }
        let side = self.connections.entry(segment.flow).or_default()[segment.direction].get_or_insert(Side {
            first_seen: now,
            last_seen: now,
            reference: None,
            answered_since: None,
        });
        side.last_seen = now;
        if level >= self.settled_level {
            side.compare(segment.tcp, now);
        }
        if self.connections.len() > MAX_CONNECTIONS {
            self.raise_level(self.level + 1);
        }
    }

    fn count(&mut self, now: u64) {
        self.connections.retain(|_, sides| {
            sides
                .iter()
                .flatten()
                .any(|side| side.last_seen + WINDOW_SECS > now)
        });
        (self.one_way, self.two_way, self.counted_at) = (0, 0, now);
        for &[a, b] in self.connections.values() {
            if a.is_some_and(|a| a.lacks(b, now)) || b.is_some_and(|b| b.lacks(a, now)) {
                self.one_way += 1;
            } else if a.is_some() && b.is_some() {
                self.two_way += 1;
            }
        }
    }
}
