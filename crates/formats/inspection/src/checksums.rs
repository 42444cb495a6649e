//! Leaves out the TCP segments that their receiver discards for a wrong checksum.
//!
//! An analyzer that reassembles such a segment inspects other bytes than the receiver got. But a wrong checksum alone
//! proves nothing: a sender with offload has only wrong ones, and GRO or LRO leaves them on the segments that it merges.
//! So a sender without right checksums passes. A wrong segment of another sender is held until the receiver acknowledges
//! it, or right segments replace it. A sender is one direction of a connection, because hosts share a NAT address.

mod segment;
mod sum;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use crate::Frame;
use segment::{Checksum, Segment};
pub use sum::{fold, pseudo_header_sum, sum};

/// A new connection replaces the one in its slot.
const CONNECTIONS: usize = 24_571;
const ADDRESS_WORDS: usize = 1 << 14;
const HELD_BUCKETS: usize = 1024;
const MAX_HELD_SEGMENTS: usize = 256;
const MAX_HELD_BYTES: usize = 512 << 10;
/// Longer than a round trip with a delayed acknowledgment.
const HOLD_NS: u64 = 3_000_000_000;
/// A longer segment has been merged, unless the link has jumbo frames.
const MAX_UNMERGED_BYTES: u32 = 1600;

/// Whether the checksums of a frame's TCP segment are right. `None` if the frame does not show that.
///
/// [`Checksums`] always leaves out a reset with a wrong checksum if its sender has sent a right one.
#[must_use]
pub fn is_right(frame: &[u8]) -> Option<bool> {
    match Segment::read(frame)?.checksum {
        Checksum::Right => Some(true),
        Checksum::Wrong => Some(false),
        Checksum::RightOrUnfinished | Checksum::Unknown => None,
    }
}

/// Decides which frames pass, in at most 2 MiB. Each frame keeps its tag `T`.
#[derive(Debug)]
pub struct Checksums<T> {
    connections: Vec<Connection>,
    /// A bit for each hash of an address that has sent a right checksum. A flood only sets more bits, so the wrong
    /// segments of a replaced connection are still held.
    right_addresses: Vec<u64>,
    /// The oldest first.
    held: VecDeque<Held<T>>,
    held_bytes: usize,
    /// Counts `held` by connection, which spares other connections the search.
    held_counts: Vec<u16>,
    left_out: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Connection {
    hash: u64,
    senders: [Sender; 2],
}

#[derive(Clone, Copy, Debug, Default)]
struct Sender {
    /// Start and end of the highest contiguous sequence numbers that came in segments without a wrong checksum.
    covered: Option<(u32, u32)>,
    /// The latest acknowledgment of the receiver.
    acknowledged: Option<u32>,
    has_right: bool,
    /// Whether the receiver has accepted one of its wrong segments.
    has_accepted_wrong: bool,
    /// Whether its latest segment that counts as received had a wrong checksum.
    is_offloading: bool,
}

#[derive(Debug)]
struct Held<T> {
    segment: Segment,
    /// No right segment has had its sequence numbers from here on.
    unique_from: u32,
    is_accepted: bool,
    bytes: Vec<u8>,
    wire_length: u32,
    stamp_ns: u64,
    tag: T,
}

impl<T> Default for Checksums<T> {
    fn default() -> Self {
        Self {
            connections: vec![Connection::default(); CONNECTIONS],
            right_addresses: vec![0; ADDRESS_WORDS],
            held: VecDeque::new(),
            held_bytes: 0,
            held_counts: vec![0; HELD_BUCKETS],
            left_out: 0,
        }
    }
}

impl<T: Copy> Checksums<T> {
    /// Delivers the held frames that this one confirms, and then this one, unless it is held or left out.
    pub fn push(&mut self, frame: Frame<'_>, tag: T, mut deliver: impl FnMut(Frame<'_>, T)) {
        let Some(segment) = Segment::read(frame.bytes) else {
            return deliver(frame, tag);
        };
        let is_wrong = segment.checksum == Checksum::Wrong;
        let senders = self.senders(&segment);
        let receiver = &mut senders[1 - segment.side];
        let earlier_acknowledgment = receiver.acknowledged;
        receiver.acknowledged = segment.acknowledgment.or(earlier_acknowledgment);
        if !is_wrong && senders[segment.side].record(&segment) {
            let (word, bit) = address_bit(&segment);
            self.right_addresses[word] |= bit;
        }
        if self.held_counts[bucket(&segment)] > 0 {
            self.compare_held(&segment, earlier_acknowledgment);
            self.release(&segment, &mut deliver);
        }
        match is_wrong {
            true => self.push_wrong(segment, frame, tag, &mut deliver),
            false => deliver(frame, tag),
        }
    }

    /// Decides on the frames that have been held for too long. `u64::MAX` is the end of a file.
    pub fn expire(&mut self, now_ns: u64, mut deliver: impl FnMut(Frame<'_>, T)) {
        let is_end = now_ns == u64::MAX;
        let is_due = |held: &Held<T>| is_end || now_ns.abs_diff(held.stamp_ns) > HOLD_NS;
        while self.held.front().is_some_and(is_due) {
            self.decide_oldest(is_end, &mut deliver);
        }
    }

    /// The number of frames that were left out since the last call.
    pub fn take_left_out(&mut self) -> u64 {
        std::mem::take(&mut self.left_out)
    }

    fn senders(&mut self, segment: &Segment) -> &mut [Sender; 2] {
        let connection = &mut self.connections[(segment.connection % CONNECTIONS as u64) as usize];
        if connection.hash != segment.connection {
            (connection.hash, connection.senders) = (segment.connection, Default::default());
        }
        &mut connection.senders
    }

    fn push_wrong(
        &mut self,
        segment: Segment,
        frame: Frame<'_>,
        tag: T,
        deliver: &mut impl FnMut(Frame<'_>, T),
    ) {
        let (word, bit) = address_bit(&segment);
        let is_right_address = self.right_addresses[word] & bit != 0;
        let may_overtake = self.held_counts[bucket(&segment)] > 0
            && self.held.iter().any(|held| held.is_from(&segment, segment.side));
        let sender = &mut self.senders(&segment)[segment.side];
        sender.is_offloading |= !sender.has_right && !is_right_address && !may_overtake;
        let unique_from = match sender.covered {
            Some((_, end)) if !segment.is_syn && is_after(end, segment.start) => end,
            _ => segment.start,
        };
        // A mirror may deliver an acknowledgment before its data.
        let is_acknowledged = !segment.is_syn
            && is_after(segment.end, unique_from)
            && sender
                .acknowledged
                .is_some_and(|number| is_after(number, unique_from));
        if is_acknowledged {
            sender.accept_wrong(&segment);
        }
        let passes = match sender.has_right {
            true => segment.is_empty() && !segment.is_reset && sender.is_offloading,
            false => sender.is_offloading || segment.is_empty() && !segment.is_reset && !may_overtake,
        };
        if passes || is_acknowledged {
            return deliver(frame, tag);
        }
        if sender.is_replaced(&segment) {
            self.left_out += 1;
            return;
        }
        self.held_bytes += frame.bytes.len();
        self.held_counts[bucket(&segment)] += 1;
        self.held.push_back(Held {
            segment,
            unique_from,
            is_accepted: false,
            bytes: frame.bytes.to_vec(),
            wire_length: frame.wire_length,
            stamp_ns: frame.stamp_ns,
            tag,
        });
        while self.held.len() > MAX_HELD_SEGMENTS || self.held_bytes > MAX_HELD_BYTES {
            self.decide_oldest(false, deliver);
        }
    }

    /// Notes which held segments a new segment overlaps or acknowledges.
    fn compare_held(&mut self, new: &Segment, earlier_acknowledgment: Option<u32>) {
        let mut receiver = self.senders(new)[1 - new.side];
        let sender = self.senders(new)[new.side];
        let is_one_way = sender.has_right && sender.acknowledged.is_none();
        for held in &mut self.held {
            let Segment {
                start, end, is_syn, ..
            } = held.segment;
            if held.is_from(new, new.side) {
                let overlaps =
                    !new.is_empty() && is_after(end, new.start) && is_after(new.end, held.unique_from);
                if overlaps && new.checksum != Checksum::Wrong {
                    held.unique_from = new.end;
                }
                // No acknowledgment will come, so it is enough that the sender goes on.
                held.is_accepted |= is_one_way
                    && !is_syn
                    && start != end
                    && held.unique_from == start
                    && !is_after(end, new.start);
            } else if let Some(number) = new.acknowledgment
                && held.is_from(new, 1 - new.side)
                && start != end
            {
                let is_unique = is_after(end, held.unique_from);
                held.is_accepted = if is_syn {
                    is_unique
                        && (new.is_syn || held.segment.acknowledgment.is_some())
                        && is_after(number, start)
                        && !is_after(number, end)
                } else if is_unique {
                    is_after(number, held.unique_from)
                } else {
                    // It may have filled a hole between right segments.
                    !is_after(end, number)
                        && earlier_acknowledgment.is_none_or(|earlier| is_after(end, earlier))
                };
                if held.is_accepted && is_unique {
                    receiver.accept_wrong(&held.segment);
                }
            }
        }
        self.senders(new)[1 - new.side] = receiver;
    }

    /// Delivers or drops the held segments of a connection that need not wait any longer.
    fn release(&mut self, of: &Segment, deliver: &mut impl FnMut(Frame<'_>, T)) {
        let (senders, mut index) = (*self.senders(of), 0);
        while let Some(held) = self.held.get(index) {
            let sender = senders[held.segment.side];
            let passes = held.is_accepted || sender.is_offloading && !sender.has_right;
            if held.segment.connection == of.connection && (passes || sender.is_replaced(&held.segment)) {
                self.remove(index, passes, deliver);
            } else {
                index += 1;
            }
        }
    }

    /// Drops the oldest held segment only if the missing acknowledgment or a right copy speaks against it.
    fn decide_oldest(&mut self, is_end_of_file: bool, deliver: &mut impl FnMut(Frame<'_>, T)) {
        let Held {
            segment, unique_from, ..
        } = self.held[0];
        let sender = &mut self.senders(&segment)[segment.side];
        let is_one_way = sender.acknowledged.is_none();
        let is_merged = segment.end.wrapping_sub(segment.start) > MAX_UNMERGED_BYTES;
        let is_plausible = is_one_way || is_merged || is_end_of_file || sender.has_accepted_wrong;
        let passes = !sender.has_right || is_plausible && unique_from == segment.start;
        sender.is_offloading |= !sender.has_right;
        self.remove(0, passes, deliver);
        self.release(&segment, deliver);
    }

    fn remove(&mut self, index: usize, passes: bool, deliver: &mut impl FnMut(Frame<'_>, T)) {
        let held = self.held.remove(index).expect("the index of a held segment");
        self.held_bytes -= held.bytes.len();
        self.held_counts[bucket(&held.segment)] -= 1;
        let frame = Frame {
            bytes: &held.bytes,
            wire_length: held.wire_length,
            stamp_ns: held.stamp_ns,
        };
        match passes {
            true => deliver(frame, held.tag),
            false => self.left_out += 1,
        }
    }
}

impl Sender {
    /// Records a segment whose checksum is not wrong. Returns whether it shows that the sender's checksums are right.
    fn record(&mut self, segment: &Segment) -> bool {
        let Segment { start, end, .. } = *segment;
        if segment.is_syn && self.covered.is_some_and(|(from, _)| from != start) {
            (self.covered, self.acknowledged) = (None, None);
        }
        self.covered = match self.covered {
            covered if segment.is_empty() => covered,
            Some((from, to)) if is_after(from, end) => Some((from, to)),
            Some((from, to)) if !is_after(start, to) => Some((
                if is_after(from, start) { start } else { from },
                if is_after(end, to) { end } else { to },
            )),
            _ => Some((start, end)),
        };
        // Sequence numbers compare only within half of their range.
        if let Some((from, to)) = &mut self.covered {
            *from = to.wrapping_sub(to.wrapping_sub(*from).min(1 << 30));
        }
        let is_right = match segment.checksum {
            Checksum::RightOrUnfinished => segment.is_syn || !self.is_offloading,
            checksum => checksum == Checksum::Right,
        };
        self.has_right |= is_right;
        self.is_offloading &= !is_right;
        is_right
    }

    fn accept_wrong(&mut self, segment: &Segment) {
        (self.has_accepted_wrong, self.is_offloading) = (true, true);
        if segment.is_syn {
            self.covered = None;
        }
    }

    /// Whether a wrong segment has no sequence number that right segments lack.
    fn is_replaced(&self, segment: &Segment) -> bool {
        let covers = |(from, to): (u32, u32)| {
            let offset = |number: u32| number.wrapping_sub(from);
            offset(segment.start) <= offset(segment.end) && offset(segment.end) <= offset(to)
        };
        self.has_right && (segment.is_empty() || self.covered.is_some_and(covers))
    }
}

impl<T> Held<T> {
    fn is_from(&self, connection_of: &Segment, side: usize) -> bool {
        self.segment.connection == connection_of.connection && self.segment.side == side
    }
}

fn is_after(number: u32, other: u32) -> bool {
    number.wrapping_sub(other).cast_signed() > 0
}

fn bucket(segment: &Segment) -> usize {
    segment.connection as usize % HELD_BUCKETS
}

fn address_bit(segment: &Segment) -> (usize, u64) {
    (
        (segment.source >> 6) as usize % ADDRESS_WORDS,
        1 << (segment.source & 63),
    )
}
