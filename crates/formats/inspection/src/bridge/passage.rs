//! Gives Suricata one real segment, and the invented ones that it needs first.

use super::connection::{Connection, Phase};
use super::invented;
use super::segment::{Segment, ahead, later};
use crate::Frame;
use crate::numbers::{ACK, FIN, RST, SYN};

/// Suricata cannot follow a stream for 2 GiB beyond its last payload.
const MAX_HOLE: u32 = 1 << 30;

/// What all connections share.
#[derive(Debug)]
pub(super) struct Means {
    /// How many segments may be invented to cross holes.
    pub credit: u32,
    pub buffer: Vec<u8>,
}

pub(super) struct Passage<'a, D> {
    pub connection: &'a mut Connection,
    pub frame: Frame<'a>,
    pub segment: Segment,
    pub means: &'a mut Means,
    /// Returns whether Suricata gets the frame.
    pub deliver: D,
}

impl<D: FnMut(Frame<'_>) -> bool> Passage<'_, D> {
    /// Delivers the real segment.
    #[inline]
    pub fn pass(&mut self) {
        if (self.deliver)(self.frame) && !self.connection.is_beyond_window(&self.segment) {
            self.connection.add(&self.segment);
        }
    }

    /// Delivers it behind segments that move the windows up to it. A hole that is too wide splits the connection.
    pub fn cross_and_pass(&mut self) {
        if self.connection.is_beyond_window(&self.segment) {
            let (mut widest, mut steps) = (0, 0);
            for (side, number) in Connection::claims(&self.segment) {
                let stream = &self.connection.streams[side];
                widest = widest.max(stream.excess(number));
                steps += stream.excess(number).div_ceil(stream.max_window());
            }
            match self.means.credit.checked_sub(2 * steps) {
                Some(rest) if widest <= MAX_HOLE => {
                    self.means.credit = rest;
                    self.cross(steps);
                }
                _ => return self.reopen_and_pass(),
            }
        }
        self.pass();
    }

    /// Acknowledges no more than a receiver must have, so that Suricata still takes what is on its way.
    fn cross(&mut self, steps: u32) -> Option<()> {
        let (segment, client) = (self.segment, self.connection.client());
        // If Suricata has forgotten the connection, it takes the first sender for the client.
        let server = self.connection.streams[1 - client];
        self.invent(self.empty(client, ACK, server.acknowledged, server.window()))?;
        for (side, target) in Connection::claims(&segment) {
            // The first step may only widen the window.
            for _ in 0..=steps {
                let stream = self.connection.streams[side];
                if stream.excess(target) == 0 || !self.connection.is_followed() {
                    break;
                }
                let distance = target.wrapping_sub(stream.acknowledged);
                let step = distance.saturating_sub(stream.max_window()).min(stream.window());
                let acknowledged = stream.acknowledged.wrapping_add(step);
                self.advance(side, acknowledged)?;
                self.invent(self.empty(1 - side, ACK, acknowledged, distance - step))?;
            }
        }
        self.advance(segment.side, segment.sequence)?;
        self.advance(1 - segment.side, segment.acknowledged()?)
    }

    /// Shows that a side has sent all bytes before this number.
    fn advance(&mut self, side: usize, sequence: u32) -> Option<()> {
        let (own, other) = (self.connection.streams[side], self.connection.streams[1 - side]);
        if later(sequence, own.next) == own.next {
            return Some(());
        }
        self.invent(Segment {
            sequence,
            ..self.empty(side, ACK, other.acknowledged, other.window())
        })
    }

    /// Delivers it as the first segment of a connection that begins at its numbers.
    pub fn reopen_and_pass(&mut self) {
        self.reset();
        if !self.segment.has(RST) {
            self.reopen();
        }
        self.pass();
    }

    fn reopen(&mut self) -> Option<()> {
        let old = *self.connection;
        let mut next = [self.segment.acknowledged()?; 2];
        next[self.segment.side] = self.segment.sequence;
        let (client, server) = (old.client(), 1 - old.client());
        for (side, flags) in [(client, SYN), (server, SYN | ACK), (client, ACK)] {
            let is_syn = flags & SYN != 0;
            self.invent(Segment {
                side,
                sequence: next[side].wrapping_sub(is_syn.into()),
                acknowledgment: if flags & ACK == 0 { 0 } else { next[1 - side] },
                payload_bytes: 0,
                flags,
                window: u16::MAX,
                scale: is_syn.then_some(old.streams[1 - side].scale),
            })?;
        }
        self.connection.is_cut = old.is_cut;
        Some(())
    }

    /// Makes Suricata ready for a new connection on these ports. It acknowledges nothing, since the numbers may be stale.
    pub fn reset(&mut self) {
        let client = self.connection.client();
        for side in [client, 1 - client] {
            self.invent_reset(side, RST);
        }
    }

    /// Suricata accepts a reset only at the exact next number.
    fn invent_reset(&mut self, side: usize, flags: u8) -> Option<()> {
        let answer = self.answer(side, flags);
        self.invent(Segment {
            sequence: self.connection.streams[side].next,
            acknowledgment: answer.acknowledged().unwrap_or(0),
            ..answer
        })
    }

    /// Gives Suricata what a segment beyond the cut means for the bytes that it has: their acknowledgment, or their end.
    pub fn replace(&mut self) -> Option<()> {
        let (segment, side) = (self.segment, self.segment.side);
        if segment.has(RST) {
            self.invent_reset(side, RST | ACK)?;
            self.connection.phase = Phase::ClosedEarly;
            return Some(());
        }
        if segment.has(FIN) && self.connection.streams[1 - side].is_finished {
            return self.finish();
        }
        let other = self.connection.streams[1 - side];
        let acknowledged = segment.acknowledged()?;
        let new =
            ahead(acknowledged, other.acknowledged).min(other.position().wrapping_sub(other.acknowledged));
        if new > 0 {
            let number = other.acknowledged.wrapping_add(new);
            self.invent(self.empty(side, ACK, number, other.max_window()))?;
        }
        // Until the FIN is acknowledged, bytes before the cut may be sent again.
        if segment.has(FIN) && self.connection.phase == Phase::Open {
            self.connection.phase = Phase::FinWithheld(side == 1);
            self.connection.withheld_end = segment.end();
        }
        Some(())
    }

    /// Whether it is the answer that a withheld FIN has waited for.
    pub fn answers_withheld_fin(&self) -> bool {
        self.connection.phase == Phase::FinWithheld(self.segment.side == 0)
            && (self.segment.has(FIN) || self.segment.acknowledged() == Some(self.connection.withheld_end))
    }

    /// Closes both directions. The client goes first, because then no last ACK is needed, which would begin a session if
    /// Suricata has forgotten the connection.
    pub fn finish(&mut self) -> Option<()> {
        let client = self.connection.client();
        for side in [client, 1 - client] {
            if !self.connection.streams[side].is_finished {
                self.invent(self.answer(side, FIN | ACK))?;
            }
        }
        if self.connection.phase == Phase::TimeWait {
            self.invent(self.answer(1 - client, ACK))?;
        }
        self.connection.phase = Phase::ClosedEarly;
        Some(())
    }

    /// An empty segment that acknowledges all that Suricata has.
    fn answer(&self, side: usize, flags: u8) -> Segment {
        let other = &self.connection.streams[1 - side];
        self.empty(side, flags, other.position(), other.max_window())
    }

    /// An empty segment at the position of its side, with a window of at least so many bytes if its scale allows.
    fn empty(&self, side: usize, flags: u8, acknowledgment: u32, window: u32) -> Segment {
        let window = window.div_ceil(1 << self.connection.streams[1 - side].scale);
        Segment {
            side,
            sequence: self.connection.streams[side].position(),
            acknowledgment,
            flags,
            window: window.try_into().unwrap_or(u16::MAX),
            ..Segment::default()
        }
    }

    /// `None` when Suricata does not get it.
    fn invent(&mut self, segment: Segment) -> Option<()> {
        let bytes = &mut self.means.buffer;
        invented::build(
            self.frame.bytes,
            &segment,
            segment.side != self.segment.side,
            bytes,
        )?;
        let frame = Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns: self.frame.stamp_ns,
        };
        (self.deliver)(frame).then(|| self.connection.add(&segment))
    }
}
