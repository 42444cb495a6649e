//! Follows the TCP connections of one pair of ports, one after the other.
//!
//! Anyone can forge a SYN or a reset, and neither must hide the rest of a connection. So a SYN replaces an established
//! connection only when it is answered, and a reset counts only while no later packet contradicts it.

use std::mem::take;
use std::ops::Range;

use crate::decode::{FIN, RST, SYN, Segment};
use crate::sequence::SequenceSpace;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionState {
    /// It has at most the first two packets of its handshake.
    Unestablished,
    Open,
    Reset,
    /// Both sides have sent FIN, and both FINs are acknowledged.
    Finished,
}

#[derive(Clone, Debug, Default)]
pub struct Connection {
    first: Option<Segment>,
    /// For each direction.
    spaces: [Option<SequenceSpace>; 2],
    /// For each direction, whether it has sent a SYN without ACK, and one with ACK.
    has_opened: [bool; 2],
    has_answered: [bool; 2],
    resets: [Option<Segment>; 2],
    is_established: bool,
    /// For each direction, a SYN that does not belong to this connection, and has no answer yet.
    pending: [Option<Segment>; 2],
    holes: Vec<Range<u64>>,
    last_ns: u64,
    /// Of the first connection, once another has replaced it.
    had_opening: Option<bool>,
}

impl Connection {
    pub fn state(&self) -> ConnectionState {
        if self
            .spaces
            .iter()
            .all(|space| space.as_ref().is_some_and(SequenceSpace::is_finished))
        {
            ConnectionState::Finished
        } else if self.resets.iter().any(Option::is_some) {
            ConnectionState::Reset
        } else if self.is_established {
            ConnectionState::Open
        } else {
            ConnectionState::Unestablished
        }
    }

    /// Takes the next segment. If that shows a new connection, returns the first SYN or SYN-ACK of that connection.
    pub fn add(&mut self, segment: Segment) -> Option<Segment> {
        let is_syn = segment.has(SYN) && !segment.has(RST);
        let mut begun = self
            .pending
            .into_iter()
            .flatten()
            .find(|syn| self.confirms(segment, *syn));
        // In a simultaneous open, the answer repeats the SYN of its own side.
        let crossing = self.pending[segment.direction]
            .filter(|own| is_syn && begun.is_some() && own.sequence == segment.sequence);
        begun = begun.into_iter().chain(crossing).min_by_key(|syn| syn.stamp_ns);
        if begun.is_none() && is_syn && !self.owns_syn(segment) {
            if self.is_established && self.state() != ConnectionState::Finished {
                let pending = &mut self.pending[segment.direction];
                let first = pending
                    .filter(|syn| syn.sequence == segment.sequence)
                    .unwrap_or(segment);
                *pending = Some(Segment {
                    length: first.length.max(segment.length),
                    ..first
                });
                return None;
            }
            begun = Some(segment);
        }
        if let Some(syn) = begun {
            let mut holes = self.take_holes(u64::MAX);
            if self.first.is_some() && !syn.is_opening() {
                holes.push(self.last_ns.min(syn.stamp_ns)..syn.stamp_ns.saturating_add(1));
            }
            let answered = crossing.and(self.pending[1 - syn.direction]);
            *self = Self {
                holes,
                had_opening: self.has_opening(),
                ..Self::default()
            };
            [syn].into_iter().chain(answered).for_each(|syn| self.count(syn));
        }
        self.count(segment);
        begun
    }

    /// Whether a later segment can show that an earlier SYN began a new connection.
    pub fn awaits_answer(&self) -> bool {
        self.pending.iter().any(Option::is_some)
    }

    /// Whether it has a SYN-ACK, and the SYN of each SYN-ACK. A simultaneous open has two of each.
    pub fn has_handshake(&self) -> bool {
        self.has_answered.contains(&true)
            && (0..2).all(|side| !self.has_answered[side] || self.has_opened[1 - side])
    }

    fn has_syn(&self, direction: usize) -> bool {
        self.has_opened[direction] || self.has_answered[direction]
    }

    /// Whether the segments begin with an opening. A SYN without an answer is none if data follows, because it can be forged.
    /// `None` before the first segment.
    pub fn has_opening(&self) -> Option<bool> {
        let own = |first: Segment| {
            (first.has(SYN) && self.has_handshake()) || (first.is_opening() && !self.is_established)
        };
        self.had_opening.or(self.first.map(own))
    }

    /// Whether the numbers of a segment fit this connection.
    pub fn owns(&self, segment: Segment) -> bool {
        if segment.has(SYN) {
            self.owns_syn(segment)
        } else {
            self.is_plausible(segment.direction, segment.sequence)
        }
    }

    /// Whether a SYN or SYN-ACK is part of the handshake of this connection.
    fn owns_syn(&self, syn: Segment) -> bool {
        let is_over = self.is_established && self.state() != ConnectionState::Open;
        let fits = match (
            &self.spaces[syn.direction],
            &self.spaces[1 - syn.direction],
            syn.acknowledgment,
        ) {
            // A server with SYN cookies answers each repeated SYN with another number.
            (_, Some(client), Some(number)) if !self.is_established => client.is_plausible(number),
            // Two NICs can stamp an answer before its SYN.
            (Some(own), ..) if !self.is_established && !self.has_syn(syn.direction) => {
                (0..=syn.length).contains(&own.first.wrapping_sub(syn.sequence))
            }
            (Some(own), ..) => own.first == syn.sequence,
            (None, other, _) => other.is_some(),
        };
        fits && !(is_over && syn.is_opening())
    }

    /// Whether a segment answers a pending SYN, or continues its numbers.
    fn confirms(&self, segment: Segment, syn: Segment) -> bool {
        let number = if segment.direction == syn.direction {
            Some(segment.sequence)
        } else {
            segment.acknowledgment
        };
        let follows =
            number.is_some_and(|number| (1..=syn.length).contains(&number.wrapping_sub(syn.sequence)));
        follows && (segment.has(SYN) || !self.is_plausible(syn.direction, syn.sequence))
    }

    fn is_plausible(&self, direction: usize, number: u32) -> bool {
        self.spaces[direction]
            .as_ref()
            .is_none_or(|space| space.is_plausible(number))
    }

    fn count(&mut self, segment: Segment) {
        let Segment {
            direction: own,
            sequence,
            acknowledgment,
            length,
            stamp_ns,
            ..
        } = segment;
        let (other, first) = (1 - own, *self.first.get_or_insert(segment));
        let previous_ns = std::mem::replace(&mut self.last_ns, stamp_ns);
        if segment.has(RST) {
            if self.spaces[own]
                .as_ref()
                .is_none_or(|space| space.accepts_reset(sequence))
            {
                self.resets[own] = Some(segment);
            }
            return;
        }
        if !self.is_established {
            if segment.has(SYN) {
                (self.spaces[own], self.resets) = (None, [None; 2]);
            } else if length == 0 && acknowledgment.is_some_and(|number| !self.is_plausible(other, number)) {
                // A server that still has an earlier connection answers a SYN with the numbers of that one.
                return;
            } else {
                self.is_established = true;
            }
        }
        self.has_opened[own] |= segment.is_opening();
        self.has_answered[own] |= segment.has(SYN) && !segment.is_opening();
        let has_syn = self.has_syn(own);
        // After an opening, a direction that begins without a SYN lacks at least that one number.
        let begin = |number: u32, is_syn: bool| {
            SequenceSpace::new(
                number.wrapping_sub((first.is_opening() && !is_syn).into()),
                first.stamp_ns,
            )
        };
        let space = self.spaces[own].get_or_insert_with(|| begin(sequence, segment.has(SYN)));
        if length > 0 && has_syn && space.offset(sequence) < 0 {
            // It is of another connection, whose opening is missing.
            self.holes
                .push(previous_ns.min(stamp_ns)..stamp_ns.saturating_add(1));
            self.holes.extend(space.take_holes(u64::MAX));
            *space = SequenceSpace::new(sequence, stamp_ns);
        }
        if space.send(sequence, length, segment.has(FIN), stamp_ns) {
            (self.resets, self.pending) = ([None; 2], [None; 2]);
        }
        self.resets[own] = None;
        if let Some(number) = acknowledgment {
            self.spaces[other]
                .get_or_insert_with(|| begin(number, false))
                .acknowledge(number, stamp_ns);
        }
    }

    /// The periods in which data was sent that the segments lack. Leaves those that end later, to be filled.
    pub fn take_holes(&mut self, until_ns: u64) -> Vec<Range<u64>> {
        let mut holes = take(&mut self.holes);
        for (direction, space) in self.spaces.iter_mut().enumerate() {
            let Some(space) = space else { continue };
            holes.extend(space.take_holes(until_ns));
            // On a copy, because a later segment may still contradict a reset.
            let mut space = space.clone();
            for reset in self.resets.iter().flatten() {
                let number = if reset.direction == direction {
                    Some(reset.sequence)
                } else {
                    reset.acknowledgment
                };
                if let Some(number) = number.filter(|number| space.is_plausible(*number)) {
                    space.reach(number, reset.stamp_ns);
                }
            }
            holes.extend(space.take_holes(until_ns));
        }
        holes
    }
}
