//! Follows the TCP connections of one pair of ports, one after the other. The proof, the archive and transcripts all use
//! this model.
//!
//! Anyone can forge a SYN or a reset, and neither must hide the rest of a connection. So a SYN replaces an established
//! connection only when it is answered, and a reset counts only while no later packet contradicts it.
//!
//! The order of arrival proves little, because a bond or a packet broker can delay one direction. So the numbers decide
//! which connection a SYN belongs to. A server with SYN cookies answers each repeated SYN with another number, and the
//! client's acknowledgment chooses among those answers.

use std::mem::take;
use std::ops::Range;

use crate::decode::{FIN, RST, SYN, Segment};
use crate::sequence::{SequenceSpace, WINDOW};

/// The most SYNs that wait for an answer, and the most SYN-ACKs that wait for the client's choice.
pub const MAX_WAITING_SYNS: usize = 16;
/// A SYN that no SYN-ACK acknowledges may arrive this long after the first segment of its connection.
const MAX_SYN_DELAY_NS: u64 = 60_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionState {
    /// The connection has at most the first two packets of its handshake.
    Unestablished,
    Open,
    Reset,
    /// Both sides have sent FIN, and both FINs are acknowledged.
    Finished,
}

/// What a segment is to the current connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    Own,
    /// The segment belongs to a new connection, which began with this SYN or SYN-ACK.
    Begins(Segment),
    /// A SYN of another connection, which begins only if the SYN is answered.
    Pending,
    /// A keep-alive probe. Its one byte is arbitrary, and the receiver discards that byte.
    Probe,
    /// The receiver does not act on the segment.
    Ignored,
}

impl Placement {
    /// The first SYN or SYN-ACK of a new connection.
    pub fn begun(self) -> Option<Segment> {
        match self {
            Self::Begins(syn) => Some(syn),
            _ => None,
        }
    }
}

/// What one end of a connection has sent.
#[derive(Clone, Debug, Default)]
struct Sender {
    space: Option<SequenceSpace>,
    /// The number of the SYN or SYN-ACK that counts.
    initial: Option<u32>,
    /// Whether the sender has sent a SYN without ACK.
    has_opened: bool,
    /// The number that the sender's SYN-ACKs acknowledge.
    answered: Option<u32>,
    /// The sender's SYN-ACKs, until the peer has acknowledged one.
    answers: Vec<Segment>,
    /// Whether the sender has sent anything but SYNs and resets, and the first acknowledgment in such a segment.
    has_continued: bool,
    first_acknowledgment: Option<u32>,
    /// A sender with checksum offload has only wrong checksums, which then prove nothing.
    has_right_checksum: bool,
    reset: Option<Segment>,
}

impl Sender {
    fn has_syn(&self) -> bool {
        self.has_opened || self.answered.is_some()
    }

    fn is_plausible(&self, number: u32) -> bool {
        self.space.as_ref().is_none_or(|space| space.is_plausible(number))
    }

    /// Whether the sender's FIN or reset comes before this number.
    fn has_ended_before(&self, number: u32) -> bool {
        self.space
            .as_ref()
            .is_some_and(|space| (space.ends_with_fin() || self.reset.is_some()) && space.is_ahead(number))
    }

    fn may_start_at(&self, number: u32) -> bool {
        self.space
            .as_ref()
            .is_some_and(|space| space.may_start_at(number))
    }

    /// Counts the sender's numbers from this SYN or SYN-ACK.
    fn adopt(&mut self, syn: Segment) {
        let known = self.space.take().filter(|space| space.may_start_at(syn.sequence));
        let space = self
            .space
            .insert(known.unwrap_or_else(|| SequenceSpace::new(syn.sequence, syn.stamp_ns)));
        space.start_at(syn.sequence);
        space.send(syn.sequence, syn.length, syn.has(FIN), syn.stamp_ns);
        self.initial = Some(syn.sequence);
    }

    /// Adopts the SYN-ACK that most closely precedes a number of the sender. Returns whether there is one.
    fn choose_answer(&mut self, number: u32) -> bool {
        let distance = |answer: &Segment| i64::from(number.wrapping_sub(answer.sequence));
        let preceding = self.answers.iter().copied();
        let nearest = preceding
            .filter(|answer| (1..=WINDOW).contains(&distance(answer)))
            .min_by_key(distance);
        if let Some(answer) = nearest.filter(|answer| self.initial != Some(answer.sequence)) {
            self.adopt(answer);
        }
        nearest.is_some()
    }
}

#[derive(Clone, Debug, Default)]
pub struct Connection {
    first: Option<Segment>,
    /// For each direction.
    senders: [Sender; 2],
    client: Option<usize>,
    is_established: bool,
    /// SYNs that do not belong to this connection, and have no answer yet.
    pending: Vec<Segment>,
    holes: Vec<Range<u64>>,
    /// When the SYN was sent, if this connection replaced another one with a SYN-ACK.
    missing_syn: Option<Range<u64>>,
    last_ns: u64,
    /// Whether the first connection had its opening, once another has replaced that connection.
    had_opening: Option<bool>,
}

impl Connection {
    pub fn state(&self) -> ConnectionState {
        let is_finished = |sender: &Sender| sender.space.as_ref().is_some_and(SequenceSpace::is_finished);
        if self.senders.iter().all(is_finished) {
            ConnectionState::Finished
        } else if self.senders.iter().any(|sender| sender.reset.is_some()) {
            ConnectionState::Reset
        } else if self.is_established {
            ConnectionState::Open
        } else {
            ConnectionState::Unestablished
        }
    }

    /// Takes the next segment.
    pub fn add(&mut self, segment: Segment) -> Placement {
        if segment.has(RST)
            && segment.has_right_checksum == Some(false)
            && self.senders[segment.direction].has_right_checksum
        {
            return Placement::Ignored;
        }
        let confirmed = self.confirmed_by(segment);
        let begun = match confirmed.first() {
            Some(syn) => *syn,
            None if !segment.is_syn() || self.owns_syn(segment) => return self.count(segment),
            None if self.is_established && self.state() != ConnectionState::Finished => {
                remember(&mut self.pending, segment);
                return Placement::Pending;
            }
            None => segment,
        };
        *self = Self {
            had_opening: self.has_opening(),
            holes: self.take_holes(u64::MAX),
            missing_syn: (self.first.is_some() && !begun.is_opening())
                .then(|| self.last_ns.min(begun.stamp_ns)..begun.stamp_ns.saturating_add(1)),
            ..Self::default()
        };
        for segment in confirmed.into_iter().chain([segment]) {
            self.count(segment);
        }
        Placement::Begins(begun)
    }

    /// Whether a later segment can show that an earlier SYN began a new connection.
    pub fn awaits_answer(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether the connection has a SYN-ACK, and the SYN of each SYN-ACK. A simultaneous open has two of each.
    pub fn has_handshake(&self) -> bool {
        let has_answered = |direction: usize| self.senders[direction].answered.is_some();
        (0..2).any(has_answered)
            && (0..2).all(|direction| !has_answered(direction) || self.senders[1 - direction].has_opened)
    }

    /// Whether the segments have the opening of their first connection. A SYN without an answer is no opening if data
    /// follows, because the SYN can be forged. `None` before the first segment.
    pub fn has_opening(&self) -> Option<bool> {
        let mut spaces = self.senders.iter().filter_map(|sender| sender.space.as_ref());
        let own = match self.is_established {
            true => self.has_handshake() && !spaces.any(SequenceSpace::lacks_first_numbers),
            false => self.is_attempt(),
        };
        self.had_opening.or(self.first.map(|_| own))
    }

    /// Whether the connection has its SYN, and was never established.
    pub fn is_attempt(&self) -> bool {
        !self.is_established && self.senders.iter().any(|sender| sender.has_opened)
    }

    /// The direction that opened the connection, if a SYN or a SYN-ACK shows that.
    pub fn client(&self) -> Option<usize> {
        self.client
    }

    /// The number of the SYN or SYN-ACK with which a direction begins, if the segments have that packet.
    pub fn initial_number(&self, direction: usize) -> Option<u32> {
        self.senders[direction].initial
    }

    /// The numbers that a direction had reached, according to the resets that still count.
    pub fn numbers_at_reset(&self, direction: usize) -> impl Iterator<Item = (u32, Segment)> {
        let resets = self.senders.iter().filter_map(|sender| sender.reset);
        resets.filter_map(move |reset| {
            let (number, space) = (
                reset.number_of(direction)?,
                self.senders[direction].space.as_ref()?,
            );
            space.is_plausible(number).then_some((number, reset))
        })
    }

    /// Whether the numbers of a segment fit this connection.
    pub fn owns(&self, segment: Segment) -> bool {
        if segment.has(SYN) {
            self.owns_syn(segment)
        } else {
            self.senders[segment.direction].is_plausible(segment.sequence)
        }
    }

    /// Whether a SYN or SYN-ACK is part of the handshake of this connection.
    fn owns_syn(&self, syn: Segment) -> bool {
        if self.is_late(syn) || self.is_acknowledged_answer(syn) {
            return true;
        }
        let (own, peer) = (&self.senders[syn.direction], &self.senders[1 - syn.direction]);
        let is_over = self.is_established && self.state() != ConnectionState::Open;
        let fits = match (&own.space, &peer.space, syn.acknowledgment) {
            (_, Some(client), Some(number)) if !self.is_established => client.is_plausible(number),
            (.., number) if !own.answers.is_empty() && number == own.answered => true,
            (Some(own), ..) => own.starts_at(syn.sequence),
            (None, peer, _) => peer.is_some(),
        };
        fits && !(is_over && syn.is_opening())
    }

    /// Whether this is the first SYN of its direction, and other segments of the connection have overtaken the SYN.
    fn is_late(&self, syn: Segment) -> bool {
        let (own, peer) = (&self.senders[syn.direction], &self.senders[1 - syn.direction]);
        let is_acknowledged = |number: Option<u32>| number.is_some_and(|number| syn.is_followed_by(number));
        if own.has_syn() {
            return false;
        }
        if syn.is_opening() && peer.answered.is_some() {
            return is_acknowledged(peer.answered) && own.may_start_at(syn.sequence);
        }
        let is_refused = peer
            .reset
            .is_some_and(|reset| is_acknowledged(reset.acknowledgment));
        self.first
            .is_some_and(|first| syn.stamp_ns.saturating_sub(first.stamp_ns) <= MAX_SYN_DELAY_NS)
            && (is_refused || (self.is_established && own.may_start_at(syn.sequence)))
    }

    /// Whether this is a SYN-ACK that the client's acknowledgment has overtaken.
    fn is_acknowledged_answer(&self, syn: Segment) -> bool {
        let (own, client) = (&self.senders[syn.direction], &self.senders[1 - syn.direction]);
        own.answered.is_some()
            && own.answered == syn.acknowledgment
            && client
                .first_acknowledgment
                .is_some_and(|number| syn.is_followed_by(number))
    }

    /// The pending SYNs of the new connection that a segment shows, the oldest first.
    fn confirmed_by(&self, segment: Segment) -> Vec<Segment> {
        let Some(syn) = self.pending.iter().find(|syn| self.confirms(segment, **syn)) else {
            return Vec::new();
        };
        let is_related = |other: &Segment| {
            let is_same_answer = other.direction == syn.direction
                && other.acknowledgment.is_some()
                && other.acknowledgment == syn.acknowledgment;
            // In a simultaneous open, the answer repeats the SYN of its own side.
            other == syn || is_same_answer || (segment.is_syn() && segment.repeats(*other))
        };
        self.pending.iter().copied().filter(is_related).collect()
    }

    /// Whether a segment answers a pending SYN, continues its numbers, or is the SYN of a pending SYN-ACK.
    fn confirms(&self, segment: Segment, syn: Segment) -> bool {
        let follows = |later: Segment, syn: Segment| {
            let number = later.number_of(syn.direction);
            number.is_some_and(|number| syn.is_followed_by(number))
        };
        if segment.is_opening() && segment.direction != syn.direction {
            return follows(syn, segment) && !self.owns_syn(segment);
        }
        let sender = &self.senders[syn.direction];
        let has_other_numbers = !sender.is_plausible(syn.sequence) || sender.has_ended_before(syn.sequence);
        follows(segment, syn) && (segment.has(SYN) || has_other_numbers)
    }

    /// The sender and the receiver of a segment.
    fn ends(&mut self, segment: Segment) -> [&mut Sender; 2] {
        let [one, other] = &mut self.senders;
        if segment.direction == 0 {
            [one, other]
        } else {
            [other, one]
        }
    }

    fn clear_resets(&mut self) {
        self.senders.iter_mut().for_each(|sender| sender.reset = None);
    }

    /// Counts a segment that is not a SYN of another connection.
    fn count(&mut self, segment: Segment) -> Placement {
        let Segment {
            direction,
            sequence,
            length,
            stamp_ns,
            ..
        } = segment;
        let first = *self.first.get_or_insert(segment);
        let previous_ns = std::mem::replace(&mut self.last_ns, stamp_ns);
        if segment.has(RST) {
            let own = &mut self.senders[direction];
            if own
                .space
                .as_ref()
                .is_none_or(|space| space.accepts_reset(sequence))
            {
                own.reset = Some(segment);
                return Placement::Own;
            }
            return Placement::Ignored;
        }
        if segment.has(SYN) {
            if !self.count_syn(segment) {
                return Placement::Own;
            }
        } else if !self.count_continuation(segment) {
            return Placement::Ignored;
        }
        // After an opening, a direction that begins without a SYN lacks at least that one number.
        let begin = |number: u32| {
            SequenceSpace::without_syn(number.wrapping_sub(first.is_opening().into()), first.stamp_ns)
        };
        let own = &mut self.senders[direction];
        let space = own.space.get_or_insert_with(|| begin(sequence));
        let is_probe = length == 1 && !segment.has(SYN | FIN) && space.is_probed_at(sequence);
        if length > 0 && space.precedes_start(sequence) {
            // The segment is of another connection, whose opening is missing.
            self.holes
                .push(previous_ns.min(stamp_ns)..stamp_ns.saturating_add(1));
            self.holes.extend(space.take_holes(u64::MAX));
            *space = SequenceSpace::new(sequence, stamp_ns);
        }
        own.reset = None;
        if space.send(sequence, length, segment.has(FIN), stamp_ns) {
            self.clear_resets();
            self.pending.clear();
        }
        if let Some(number) = segment.acknowledgment {
            let space = self.senders[1 - direction]
                .space
                .get_or_insert_with(|| begin(number));
            space.acknowledge(number, stamp_ns);
        }
        if is_probe {
            Placement::Probe
        } else {
            Placement::Own
        }
    }

    /// Notes a SYN or SYN-ACK of this connection. Returns false for an answer that does not count for now.
    fn count_syn(&mut self, syn: Segment) -> bool {
        let (is_established, is_late) = (self.is_established, self.is_late(syn));
        let is_acknowledged = self.is_acknowledged_answer(syn);
        if !is_established && !is_late {
            self.clear_resets();
        }
        self.client
            .get_or_insert(syn.direction ^ usize::from(!syn.is_opening()));
        let [own, peer] = self.ends(syn);
        if !is_established || is_acknowledged || !own.has_syn() {
            own.adopt(syn);
        }
        if !syn.is_opening() && peer.first_acknowledgment.is_none() {
            remember(&mut own.answers, syn);
        }
        own.has_opened |= syn.is_opening();
        own.answered = syn.acknowledgment.or(own.answered);
        own.has_right_checksum |= syn.has_right_checksum == Some(true);
        let counts = own
            .space
            .as_ref()
            .is_some_and(|space| space.starts_at(syn.sequence));
        if self.has_handshake() {
            self.missing_syn = None;
        }
        counts
    }

    /// Lets a segment without SYN or RST choose among the SYN-ACKs. Returns false if the segment is of no connection.
    fn count_continuation(&mut self, segment: Segment) -> bool {
        let is_established = self.is_established;
        let [own, peer] = self.ends(segment);
        if let Some(number) = segment.acknowledgment {
            peer.choose_answer(number);
            if peer.is_plausible(number) {
                peer.answers = Vec::new();
            } else if !is_established && segment.length == 0 {
                // A server that still has an earlier connection answers a SYN with the numbers of that one.
                return false;
            }
            own.first_acknowledgment.get_or_insert(number);
        }
        // The server's first numbers stand in for a client whose packets are late or not mirrored.
        if !own.has_continued && !own.answers.is_empty() && !own.choose_answer(segment.sequence) {
            own.initial = None;
        }
        own.has_continued = true;
        self.is_established = true;
        true
    }

    /// The periods in which data was sent that the segments lack. Leaves those that end later, to be filled.
    pub fn take_holes(&mut self, until_ns: u64) -> Vec<Range<u64>> {
        let mut holes = take(&mut self.holes);
        holes.extend(self.missing_syn.take_if(|period| period.end <= until_ns));
        for direction in 0..2 {
            let Some(space) = &mut self.senders[direction].space else {
                continue;
            };
            holes.extend(space.take_holes(until_ns));
            // On a copy, because a later segment may still contradict a reset.
            let mut space = space.clone();
            for (number, reset) in self.numbers_at_reset(direction) {
                space.reach(number, reset.stamp_ns);
            }
            holes.extend(space.take_holes(until_ns));
        }
        holes
    }

    /// Bounds the memory for a caller that never takes the holes.
    pub fn forget_old_holes(&mut self) {
        self.holes.clear();
        let spaces = self.senders.iter_mut().filter_map(|sender| sender.space.as_mut());
        spaces.for_each(SequenceSpace::forget_old_holes);
    }
}

/// Adds a SYN to a bounded list. A flood displaces neither the first SYNs nor the latest ones.
fn remember(syns: &mut Vec<Segment>, syn: Segment) {
    if let Some(known) = syns.iter_mut().find(|known| syn.repeats(**known)) {
        known.length = known.length.max(syn.length);
        return;
    }
    if syns.len() == MAX_WAITING_SYNS {
        syns.remove(MAX_WAITING_SYNS / 2);
    }
    syns.push(syn);
}
