//! What Suricata knows of a TCP connection, going by the segments that it was given.

use trawl_filter::timeouts;

use super::segment::{MAX_BEHIND, MAX_SCALE, Segment, ahead, later};
use crate::numbers::{FIN, RST, SYN};

/// Suricata's shortest default time-out for an open connection is five minutes.
const MAY_FORGET_SECONDS: u64 = 240;
/// No feed or store leaves out bytes of a shorter connection.
const SHORT_BYTES: u16 = 8 << 10;

/// An acknowledgment counts only so far from the bytes that were sent. Otherwise a false one could make the true ones
/// look as if they had gone round.
const MAX_UNSEEN: u32 = MAX_BEHIND / 2;

/// The bytes that one side sends.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stream {
    /// The number behind the last that Suricata has.
    pub next: u32,
    /// The number up to which the other side has acknowledged them, and the end of the window that it has opened.
    pub acknowledged: u32,
    pub edge: u32,
    /// The scale of that window.
    pub scale: u8,
    /// Whether the other side has acknowledged any, so that these numbers hold.
    is_known: bool,
    has_begun: bool,
    pub is_finished: bool,
}

impl Stream {
    /// The number that Suricata accepts in an empty segment.
    pub fn position(&self) -> u32 {
        match self.is_known {
            true => later(self.next, self.acknowledged),
            false => self.next,
        }
    }

    #[inline]
    pub fn window(&self) -> u32 {
        self.edge.wrapping_sub(self.acknowledged)
    }

    pub fn max_window(&self) -> u32 {
        u32::from(u16::MAX) << self.scale
    }

    /// How far a number lies beyond the window. A probe of a closed window and a FIN do not.
    #[inline]
    pub fn excess(&self, number: u32) -> u32 {
        ahead(number, self.acknowledged).saturating_sub(self.window().saturating_add(1))
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Open,
    /// Suricata lacks the FIN of this side, which ends at [`Connection::withheld_end`].
    FinWithheld(bool),
    /// The server has finished first, and has yet to acknowledge the client's FIN.
    TimeWait,
    /// Suricata takes a SYN for a new connection.
    Closed,
    /// The same through invented segments, which the real ones would contradict.
    ClosedEarly,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Connection {
    pub streams: [Stream; 2],
    /// The number of the client's SYN, if `has_syn`.
    first: u32,
    pub withheld_end: u32,
    pub phase: Phase,
    has_syn: bool,
    /// The window scale that this SYN has offered.
    client_scale: Option<u8>,
    /// Suricata may have forgotten its start.
    has_paused: bool,
    /// Counted up to the limit of the type.
    payload_bytes: u16,
    client: bool,
    /// The feed leaves out what follows, so nobody confirms a segment.
    pub is_cut: bool,
    /// Some of its segments may be waiting.
    pub has_waiting: bool,
}

impl Connection {
    pub fn client(&self) -> usize {
        self.client.into()
    }

    /// Whether Suricata tests windows, which it does once both sides have spoken.
    #[inline]
    pub fn is_followed(&self) -> bool {
        self.streams[0].is_known && self.streams[1].is_known && !self.is_closed()
    }

    #[inline]
    pub fn is_closed(&self) -> bool {
        matches!(self.phase, Phase::Closed | Phase::ClosedEarly)
    }

    pub fn is_short(&self) -> bool {
        self.payload_bytes < SHORT_BYTES
    }

    /// Takes the silence before a segment.
    #[inline]
    pub fn pause(&mut self, seconds: u64, segment: &Segment) {
        if seconds > timeouts::CONNECTION.as_secs() && segment.opens() {
            *self = Self::default();
        }
        self.has_paused |= seconds >= MAY_FORGET_SECONDS && !self.is_closed();
    }

    /// Whether Suricata would take this SYN for a part of this connection, although it is none. If it lacks the start of a
    /// connection, the last ACK may have begun a session.
    pub fn hides(&self, syn: &Segment) -> bool {
        let is_two_way = self.streams.iter().all(|stream| stream.has_begun);
        let is_split_handshake =
            self.has_syn && syn.side != self.client() && !self.streams[syn.side].is_known;
        let has_surely_closed = self.has_syn && !self.has_paused && self.is_closed();
        is_two_way && !(is_split_handshake || self.began_with(syn) || has_surely_closed)
    }

    fn began_with(&self, syn: &Segment) -> bool {
        self.has_syn && (self.client(), self.first) == (syn.side, syn.sequence)
    }

    /// The numbers of a segment that must lie in a window, by the side whose bytes they count.
    #[inline]
    pub fn claims(segment: &Segment) -> impl Iterator<Item = (usize, u32)> {
        let acknowledged = segment.acknowledged().map(|number| (1 - segment.side, number));
        std::iter::once((segment.side, segment.end_of_payload())).chain(acknowledged)
    }

    #[inline]
    pub fn is_beyond_window(&self, segment: &Segment) -> bool {
        self.is_followed()
            && !segment.has(SYN)
            && Self::claims(segment).any(|(side, number)| self.streams[side].excess(number) > 0)
    }

    /// Whether a segment shows that bytes were sent which Suricata lacks.
    pub fn follows_hole(&self, segment: &Segment) -> bool {
        let (own, other) = (&self.streams[segment.side], &self.streams[1 - segment.side]);
        let is_inexact_reset = segment.has(RST) && segment.sequence != own.next;
        is_inexact_reset
            || ahead(segment.sequence, own.next) > 0
            || (segment.acknowledged()).is_some_and(|number| ahead(number, other.next) > 0)
            || self.is_beyond_window(segment)
    }

    /// Whether a segment that fits shows that its sender is still where Suricata knows it.
    pub fn is_current(&self, segment: &Segment) -> bool {
        let next = self.streams[segment.side].next;
        !segment.has(SYN) && later(segment.end(), next) == segment.end()
    }

    /// Whether a later segment of the other side shows that the connection has come as far as an earlier one claims.
    pub fn is_confirmed(&self, earlier: &Segment, by: &Segment) -> bool {
        let confirms = |(side, number): (usize, u32)| {
            let stream = &self.streams[side];
            let distance = |number| u64::from(ahead(number, stream.acknowledged));
            let reach = match by.acknowledged() {
                _ if side == by.side => distance(by.end()),
                Some(number) => distance(number) + (u64::from(by.window) << stream.scale) + 1,
                None => 0,
            };
            stream.excess(number) == 0 || distance(number) <= reach
        };
        earlier.side != by.side && !by.has(SYN) && Self::claims(earlier).all(confirms)
    }

    /// Takes a segment that Suricata has got, and that is not beyond the window.
    #[inline]
    pub fn add(&mut self, segment: &Segment) {
        let is_new = !self.streams[0].has_begun && !self.streams[1].has_begun;
        if segment.has(SYN) {
            return self.add_syn(segment, is_new);
        }
        if is_new {
            self.begin(segment.side);
        }
        if self.is_closed() {
            return;
        }
        let own = &mut self.streams[segment.side];
        if segment.has(RST) {
            if segment.sequence == own.next {
                self.phase = Phase::Closed;
            }
            return;
        }
        if !own.is_known {
            (own.next, own.has_begun) = (segment.end(), true);
        }
        own.next = later(own.next, segment.end());
        let finishes = segment.has(FIN) && !own.is_finished && segment.end() == own.next;
        own.is_finished |= finishes;
        self.payload_bytes = (self.payload_bytes).saturating_add(segment.payload_bytes as u16);
        self.acknowledge(segment);
        let is_client = segment.side == self.client();
        let other = &self.streams[1 - segment.side];
        if finishes && other.is_finished {
            self.phase = if is_client { Phase::TimeWait } else { Phase::Closed };
        } else if self.phase == Phase::TimeWait && !is_client && other.acknowledged == other.next {
            self.phase = Phase::Closed;
        }
    }

    /// Without a handshake, Suricata assumes the largest scale.
    fn begin(&mut self, client: usize) {
        *self = Self {
            streams: [Stream {
                scale: MAX_SCALE,
                ..Stream::default()
            }; 2],
            client: client == 1,
            has_waiting: self.has_waiting,
            ..Self::default()
        };
    }

    fn add_syn(&mut self, syn: &Segment, is_new: bool) {
        if syn.opens() {
            if self.began_with(syn) {
                return;
            }
            self.begin(syn.side);
            (self.first, self.has_syn, self.client_scale) = (syn.sequence, true, syn.scale);
        } else if is_new || self.is_closed() {
            self.begin(1 - syn.side);
        } else if self.streams[syn.side].is_known || syn.side == self.client() {
            return;
        } else if self.has_syn {
            // Windows are scaled only if both sides have offered it.
            let scales = syn.scale.zip(self.client_scale).unwrap_or_default();
            (self.streams[1 - syn.side].scale, self.streams[syn.side].scale) = scales;
        }
        let own = &mut self.streams[syn.side];
        (own.next, own.has_begun) = (syn.end(), true);
        self.acknowledge(syn);
    }

    #[inline]
    fn acknowledge(&mut self, segment: &Segment) {
        let Some(number) = segment.acknowledged() else {
            return;
        };
        let stream = &mut self.streams[1 - segment.side];
        if !stream.is_known {
            if !stream.has_begun || number.wrapping_sub(stream.next).cast_signed().unsigned_abs() > MAX_UNSEEN
            {
                return;
            }
            (stream.acknowledged, stream.edge, stream.is_known) = (number, number, true);
        }
        let scale = if segment.has(SYN) { 0 } else { stream.scale };
        let most = stream.next.wrapping_add(MAX_UNSEEN);
        let number = if later(number, most) == most { number } else { most };
        stream.acknowledged = later(stream.acknowledged, number);
        let edge = stream
            .acknowledged
            .wrapping_add(u32::from(segment.window) << scale);
        stream.edge = later(stream.edge, edge);
    }
}
