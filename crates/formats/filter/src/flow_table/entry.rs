//! The entry of a flow: it counts bytes, and tells bulk from the start of the flow.
//!
//! Each direction has an allowance that refills with time, and all of its frames are charged. So a transfer has none left
//! until it pauses, while a slow flow always has some. A dialogue is too fast for that and still small, so each of its turns
//! gets a new allowance. So does a new connection on the same ports, unless several before it have had no such turn.

use super::{ACK, Allowance, FIN, FlowPacket, RST, SYN};
use crate::timeouts;

/// A power of two, so that seconds begin at its multiples after the count of ticks has wrapped.
const TICKS_PER_SECOND: u32 = 512;
/// The count of a flow that was silent for so long begins anew.
const IDLE_TICKS: u32 = 60 * TICKS_PER_SECOND;
const TCP_IDLE_TICKS: u32 = timeouts::CONNECTION.as_secs() as u32 * TICKS_PER_SECOND;
const CONNECTIONLESS_IDLE_TICKS: u32 = timeouts::CONNECTIONLESS.as_secs() as u32 * TICKS_PER_SECOND;
/// The time from the alert on a closing packet to its capture.
const CLOSED_TICKS: u32 = 2 * TICKS_PER_SECOND;
/// A probe and its answer are no open flow.
const MIN_OPEN_PACKETS: u8 = 3;
/// A longer frame needs only so much allowance.
const MAX_COST: i16 = 1514;
/// What a turn may send beyond a full bucket.
const TURN_CREDIT: i16 = 16 << 10;
/// Turns count only in this many bytes of a flow, because some transfers are acknowledged with payload.
const DIALOGUE_BYTES: u32 = 1 << 20;
/// For frames with payload, and for empty TCP segments. The acknowledgments of a download must not use up the allowance
/// of the next request.
const BUCKETS: [Bucket; 2] = [
    Bucket {
        bytes: 16 << 10,
        bytes_per_tick: 8,
    },
    Bucket {
        bytes: 2 << 10,
        bytes_per_tick: 2,
    },
];
const IS_TCP: u8 = 1;
/// It has had a frame beyond the allowance in the second of its last frame.
const IS_BULK: u8 = 2;
/// For each direction: it has sent the last TCP payload.
const HAS_TURN: [u8; 2] = [4, 8];
const IS_RESET: u8 = 16;
/// The upper bits of the flags count the SYNs that have renewed the allowance since the last turn or pause.
const RENEWAL: u8 = 32;
const NO_RENEWAL_LEFT: u8 = 7 * RENEWAL;
/// A pause that ends a series of renewals.
const RENEWAL_PAUSE_TICKS: u32 = 10 * TICKS_PER_SECOND;

/// The size of a token bucket, and how fast it refills.
struct Bucket {
    bytes: i16,
    bytes_per_tick: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum DirectionState {
    #[default]
    Absent,
    Open,
    Closed,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Entry {
    pub hash: u64,
    last_tick: u32,
    bytes: u32,
    /// What each direction has taken from each bucket. Credit is negative.
    spent: [[i16; 2]; 2],
    /// The low bits of the number of its last frame.
    last_frame: u32,
    packets: u8,
    flags: u8,
    directions: [DirectionState; 2],
}

/// The result of [`Entry::add`].
pub(super) struct CountedFrame {
    /// Bytes on the wire before it. 0 when the flow is new, or was silent for a minute.
    pub offset: u32,
    pub allowance: Allowance,
    pub is_new_flow: bool,
    /// The connection shares the allowance of the earlier ones on its ports, and would still be within one of its own.
    pub lacks_own_allowance: bool,
    /// The queue has had no frame of the other direction, as on a network TAP.
    pub is_one_way: bool,
}

#[inline]
pub(super) fn tick(ns: u64) -> u32 {
    (ns / (1_000_000_000 / u64::from(TICKS_PER_SECOND))) as u32
}

impl Entry {
    #[inline]
    fn has_ended(&self, now: u32) -> bool {
        let timeout = match self.directions {
            // The other side may go on sending after one FIN.
            [DirectionState::Open, DirectionState::Closed]
            | [DirectionState::Closed, DirectionState::Open]
                if self.flags & IS_RESET == 0 =>
            {
                TCP_IDLE_TICKS
            }
            [DirectionState::Closed, _] | [_, DirectionState::Closed] => CLOSED_TICKS,
            _ if self.flags & IS_TCP != 0 => TCP_IDLE_TICKS,
            _ if self.packets >= MIN_OPEN_PACKETS => CONNECTIONLESS_IDLE_TICKS,
            _ => IDLE_TICKS,
        };
        now.wrapping_sub(self.last_tick) > timeout
    }

    pub fn is_open(&self, now: u32) -> bool {
        self.worth(now) >= MIN_OPEN_PACKETS
    }

    #[inline]
    pub fn worth(&self, now: u32) -> u8 {
        if self.has_ended(now) { 0 } else { self.packets }
    }

    /// Counts a frame. A frame of another flow takes the entry over.
    #[inline(always)]
    pub fn add(&mut self, packet: &FlowPacket) -> CountedFrame {
        let tcp = packet.segment.and_then(|segment| segment.tcp);
        let (flags, direction) = (tcp.map_or(0, |tcp| tcp.flags), usize::from(packet.direction & 1));
        let is_one_way = self.directions[1 - direction] == DirectionState::Absent;
        let is_new_flow = self.hash != packet.hash || (flags & SYN != 0 && (flags & ACK == 0 || is_one_way));
        if is_new_flow {
            self.begin(packet);
        }
        if packet.tick != self.last_tick {
            self.advance_to(packet.tick);
        }
        let offset = self.bytes;
        self.bytes = offset.saturating_add(packet.wire_length);
        self.packets = self.packets.saturating_add(1);
        self.flags |= u8::from(tcp.is_some()) * IS_TCP;
        self.flags |= u8::from(flags & RST != 0) * IS_RESET;
        let state = &mut self.directions[direction];
        let closes = flags & (FIN | RST) != 0 && *state != DirectionState::Closed;
        *state = if closes {
            DirectionState::Closed
        } else {
            DirectionState::Open.max(*state)
        };
        let is_empty = tcp.is_some() & packet.segment.is_some_and(|segment| segment.payload_bytes == 0);
        if offset < DIALOGUE_BYTES && tcp.is_some() && !is_empty {
            self.take_turn(direction);
        }
        let may_renew = self.flags < NO_RENEWAL_LEFT;
        let is_within = self.charge(direction, is_empty.into(), packet.wire_length) || (closes && may_renew);
        let allowance = if is_within {
            Allowance::Within
        } else if self.flags & IS_BULK == 0 {
            self.flags |= IS_BULK;
            Allowance::FirstBeyond
        } else {
            Allowance::Beyond
        };
        CountedFrame {
            offset,
            allowance,
            is_new_flow,
            lacks_own_allowance: !may_renew && offset < BUCKETS[0].bytes as u32,
            is_one_way: is_one_way || is_new_flow,
        }
    }

    /// Begins another flow, or the next connection on the same ports.
    #[inline]
    fn begin(&mut self, packet: &FlowPacket) {
        let new = Self {
            hash: packet.hash,
            last_tick: packet.tick,
            ..Self::default()
        };
        *self = if self.hash != packet.hash || packet.tick.wrapping_sub(self.last_tick) > RENEWAL_PAUSE_TICKS
        {
            new
        } else if self.flags < NO_RENEWAL_LEFT {
            Self {
                flags: (self.flags & NO_RENEWAL_LEFT) + RENEWAL,
                ..new
            }
        } else {
            Self {
                flags: self.flags & (NO_RENEWAL_LEFT | IS_BULK),
                last_tick: self.last_tick,
                spent: self.spent,
                ..new
            }
        };
    }

    /// Renews the allowances for the data of this direction and its acknowledgments, if it answers the other.
    #[inline]
    fn take_turn(&mut self, direction: usize) {
        let other = 1 - direction;
        if self.flags & HAS_TURN[other] != 0 {
            (self.spent[direction][0], self.spent[other][1]) = (-TURN_CREDIT, 0);
            self.flags &= !NO_RENEWAL_LEFT;
        }
        self.flags = self.flags & !HAS_TURN[other] | HAS_TURN[direction];
    }

    /// Notes the number of a frame, and returns how many frames ago the last one came. A frame that may be cut counts as
    /// long ago.
    #[inline]
    pub fn renew_keys(&mut self, number: u64, may_be_cut: bool) -> u16 {
        let age = (number as u32).wrapping_sub(self.last_frame);
        self.last_frame = (number as u32).wrapping_sub(u32::from(may_be_cut) << u16::BITS);
        u16::try_from(age).unwrap_or(u16::MAX)
    }

    #[inline]
    fn advance_to(&mut self, now: u32) {
        let ticks = now.wrapping_sub(self.last_tick);
        for direction in &mut self.spent {
            for (spent, bucket) in direction.iter_mut().zip(&BUCKETS) {
                let regained = (ticks.min(IDLE_TICKS) * bucket.bytes_per_tick).cast_signed();
                *spent = (*spent).min((i32::from(*spent) - regained).max(0) as i16);
            }
        }
        if ticks > IDLE_TICKS {
            self.bytes = 0;
        }
        if now / TICKS_PER_SECOND != self.last_tick / TICKS_PER_SECOND {
            self.flags &= !IS_BULK;
        }
        self.last_tick = now;
    }

    /// Returns whether the bucket had enough.
    #[inline]
    fn charge(&mut self, direction: usize, bucket: usize, bytes: u32) -> bool {
        let (spent, size) = (&mut self.spent[direction][bucket], BUCKETS[bucket].bytes);
        let cost = i16::try_from(bytes).unwrap_or(i16::MAX);
        let had_enough = *spent <= size - cost.min(MAX_COST);
        *spent = spent.saturating_add(cost).min(size);
        had_enough
    }
}
