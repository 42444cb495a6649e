//! Lets Suricata follow TCP connections of which it gets only a part.
//!
//! Suricata rejects every segment beyond the window that it has seen, and begins a new session on known ports only if it
//! has seen the old one close. After a cut, shedding or a gap in a file it would therefore miss the rest of a connection,
//! and the next one on its ports. A bridge follows what Suricata knows, and invents the empty segments that it lacks:
//!
//! | the real segment | Suricata gets |
//! |---|---|
//! | lies beyond the window | acknowledgments that cross the hole, and then the segment |
//! | acknowledges or closes a connection beyond its cut | the same at the numbers that it knows, so that it counts no gap |
//! | is a SYN on the ports of a connection that it takes for open | a reset, and then the SYN |
//!
//! One side alone could send such a segment to make Suricata lose its place. So unless the connection is cut, the segment
//! waits until the other side confirms it. Without that, Suricata gets it late and unchanged.
//!
//! QUIC has no close, and needs other means: see `quic`.

mod connection;
mod invented;
mod passage;
mod segment;
mod table;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};

use trawl_filter::Conversation;

use crate::Frame;
use crate::numbers::{RST, SYN};
use crate::quic::Connections;
use connection::{Connection, Phase};
pub(crate) use invented::is_invented;
use passage::{Means, Passage};
use segment::{Segment, offered_scale};
use table::Table;

/// Longer than a round trip with a delayed acknowledgment.
const WAIT_NS: u64 = 2_000_000_000;
const MAX_WAITING: usize = 256;
/// Each real segment earns one invented one, up to so many. Nobody can thus multiply Suricata's load.
const MAX_CREDIT: u32 = 1 << 15;

/// Where a frame lies relative to the cuts of its feed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cut {
    /// Before every cut, or in a file.
    #[default]
    Before,
    /// Before the cut by the count of its queue, but of no use once the connection has been cut.
    Ciphertext,
    /// Before the cut, which the flow has reached.
    Reached,
    /// It was selected only for what it acknowledges or closes.
    Beyond,
}

#[derive(Debug)]
struct Waiting<T> {
    key: u64,
    is_useless_alone: bool,
    segment: Segment,
    bytes: Vec<u8>,
    wire_length: u32,
    stamp_ns: u64,
    tag: T,
}

impl<T: Copy> Waiting<T> {
    fn give_up(&self, deliver: &mut impl FnMut(Frame<'_>, T) -> bool) {
        if !self.is_useless_alone {
            deliver(self.frame(), self.tag);
        }
    }

    fn frame(&self) -> Frame<'_> {
        Frame {
            bytes: &self.bytes,
            wire_length: self.wire_length,
            stamp_ns: self.stamp_ns,
        }
    }
}

/// Takes the frames of one link in their order. An invented frame has the tag of the one that needs it.
#[derive(Debug)]
pub struct Bridge<T> {
    seed: [u64; 2],
    table: Table,
    quic: Connections,
    waiting: VecDeque<Waiting<T>>,
    means: Means,
    cut: u64,
}

impl<T> Default for Bridge<T> {
    fn default() -> Self {
        let random = RandomState::new();
        Self {
            seed: [0_u8, 1].map(|number| random.hash_one(number)),
            table: Table::default(),
            quic: Connections::default(),
            waiting: VecDeque::new(),
            means: Means {
                credit: MAX_CREDIT,
                buffer: Vec::new(),
            },
            cut: 0,
        }
    }
}

impl<T: Copy> Bridge<T> {
    /// `deliver` returns whether Suricata gets the frame.
    #[inline]
    pub fn push(
        &mut self,
        frame: Frame<'_>,
        cut: Cut,
        tag: T,
        deliver: &mut impl FnMut(Frame<'_>, T) -> bool,
    ) {
        let conversation = Conversation::of(frame.bytes);
        let Some((tcp, payload_bytes)) = conversation
            .segment
            .and_then(|own| Some((own.tcp?, own.payload_bytes)))
        else {
            let datagram = conversation.segment.filter(|_| !conversation.is_fragment);
            let payload = datagram.map_or(&[][..], |datagram| datagram.payload(frame.bytes));
            deliver(
                self.quic
                    .place(frame, payload, || conversation.hash(self.seed).value),
                tag,
            );
            return;
        };
        let hash = conversation.hash(self.seed);
        let segment = Segment {
            side: hash.direction,
            sequence: tcp.sequence,
            acknowledgment: tcp.acknowledgment,
            payload_bytes,
            flags: tcp.flags,
            window: tcp.window,
            scale: (tcp.flags & SYN != 0)
                .then(|| offered_scale(frame.bytes))
                .flatten(),
        };
        self.means.credit = MAX_CREDIT.min(self.means.credit + 1);
        let (connection, silence) = self.table.with_silence(hash.value, frame.stamp_ns);
        connection.pause(silence, &segment);
        connection.is_cut |= cut >= Cut::Reached && !segment.has(SYN);
        let is_ordinary = !connection.has_waiting && !connection.is_cut && !must_wait(connection, &segment);
        // A fragment of a tunnel is no model for another segment.
        if is_ordinary || conversation.is_fragment {
            let (means, deliver) = (&mut self.means, |frame: Frame<'_>| deliver(frame, tag));
            Passage {
                connection,
                frame,
                segment,
                means,
                deliver,
            }
            .pass();
        } else {
            self.push_unusual(hash.value, frame, segment, cut, tag, deliver);
        }
    }

    #[inline(never)]
    fn push_unusual(
        &mut self,
        key: u64,
        frame: Frame<'_>,
        segment: Segment,
        cut: Cut,
        tag: T,
        deliver: &mut impl FnMut(Frame<'_>, T) -> bool,
    ) {
        let connection = self.table.connection(key, frame.stamp_ns);
        // A segment that fits may itself open the window for those that it has overtaken.
        if segment.has(SYN | RST) || connection.is_beyond_window(&segment) {
            self.release(key, Some(&segment), frame.stamp_ns, deliver);
        }
        let connection = self.table.connection(key, frame.stamp_ns);
        if connection.has_waiting && !must_wait(connection, &segment) && connection.is_current(&segment) {
            // Its sender's waiting segments are strays, and Suricata judges them in their place.
            self.waiting.retain(|waiting| {
                let is_stray = waiting.key == key && waiting.segment.side == segment.side;
                if is_stray {
                    waiting.give_up(deliver);
                }
                !is_stray
            });
        }
        let mut passage = Passage {
            connection,
            frame,
            segment,
            means: &mut self.means,
            deliver: |frame: Frame<'_>| deliver(frame, tag),
        };
        if passage.connection.is_cut && !segment.has(SYN) {
            self.cut += u64::from(!pass_cut(&mut passage, cut));
        } else if must_wait(passage.connection, &segment) {
            passage.connection.has_waiting = true;
            // Nothing answers a reset. Behind bytes that were shed, it would only raise a false alert.
            let is_useless_alone =
                segment.has(RST) && segment.payload_bytes == 0 && !passage.connection.is_short();
            self.waiting.push_back(Waiting {
                key,
                is_useless_alone,
                segment,
                bytes: frame.bytes.to_vec(),
                wire_length: frame.wire_length,
                stamp_ns: frame.stamp_ns,
                tag,
            });
            return self.give_up(deliver, |waiting| waiting.len() > MAX_WAITING);
        } else {
            passage.pass();
        }
        self.release(key, None, frame.stamp_ns, deliver);
    }

    /// Delivers the waiting segments of a connection that fit by now, or that a segment confirms.
    fn release(
        &mut self,
        key: u64,
        by: Option<&Segment>,
        now_ns: u64,
        deliver: &mut impl FnMut(Frame<'_>, T) -> bool,
    ) {
        let connection = self.table.connection(key, now_ns);
        if !std::mem::take(&mut connection.has_waiting) {
            return;
        }
        self.waiting.retain(|waiting| {
            if waiting.key != key {
                return true;
            }
            let segment = waiting.segment;
            let mut passage = Passage {
                connection,
                frame: waiting.frame(),
                segment,
                means: &mut self.means,
                deliver: |frame: Frame<'_>| deliver(frame, waiting.tag),
            };
            match by {
                _ if !must_wait(passage.connection, &segment) => passage.pass(),
                Some(by) if segment.opens() && answers(&segment, by) => {
                    passage.reset();
                    passage.pass();
                }
                Some(by) if !segment.opens() && passage.connection.is_confirmed(&segment, by) => {
                    passage.cross_and_pass();
                }
                _ => {
                    connection.has_waiting = true;
                    return true;
                }
            }
            false
        });
    }

    /// Delivers the segments that nothing has confirmed in time.
    #[inline]
    pub fn expire(&mut self, now_ns: u64, deliver: &mut impl FnMut(Frame<'_>, T) -> bool) {
        self.give_up(deliver, |waiting| {
            (waiting.front()).is_some_and(|oldest| oldest.stamp_ns.abs_diff(now_ns) >= WAIT_NS)
        });
    }

    #[inline]
    fn give_up(
        &mut self,
        deliver: &mut impl FnMut(Frame<'_>, T) -> bool,
        is_due: impl Fn(&VecDeque<Waiting<T>>) -> bool,
    ) {
        while is_due(&self.waiting)
            && let Some(oldest) = self.waiting.pop_front()
        {
            oldest.give_up(deliver);
        }
    }

    /// Delivers all waiting segments at the end of a file. They need no confirmation, since nothing follows that they could hide.
    pub fn finish(&mut self, deliver: &mut impl FnMut(Frame<'_>, T) -> bool) {
        for waiting in self.waiting.drain(..) {
            let mut passage = Passage {
                connection: self.table.connection(waiting.key, waiting.stamp_ns),
                frame: waiting.frame(),
                segment: waiting.segment,
                means: &mut self.means,
                deliver: |frame: Frame<'_>| deliver(frame, waiting.tag),
            };
            passage.cross_and_pass();
        }
    }

    /// Returns how many segments of cut connections were left out since the last call.
    pub fn take_cut(&mut self) -> u64 {
        std::mem::take(&mut self.cut)
    }
}

#[inline]
fn must_wait(connection: &Connection, segment: &Segment) -> bool {
    match segment.opens() {
        true => connection.hides(segment),
        false => connection.is_beyond_window(segment),
    }
}

/// Whether the other side accepts or refuses a SYN, and so knows no earlier connection on its ports.
fn answers(syn: &Segment, answer: &Segment) -> bool {
    let is_of_syn = |number: u32| (1..=1 + syn.payload_bytes).contains(&number.wrapping_sub(syn.sequence));
    answer.side != syn.side && answer.has(SYN | RST) && answer.acknowledged().is_some_and(is_of_syn)
}

/// Takes a segment of a cut connection. Returns whether Suricata gets the segment itself.
fn pass_cut(passage: &mut Passage<'_, impl FnMut(Frame<'_>) -> bool>, cut: Cut) -> bool {
    let (connection, segment) = (*passage.connection, passage.segment);
    let is_wanted =
        segment.payload_bytes > 0 && matches!(cut, Cut::Before | Cut::Reached) && !segment.has(RST);
    let (ends, is_closed_early) = (
        passage.answers_withheld_fin(),
        connection.phase == Phase::ClosedEarly,
    );
    let fits = !connection.is_followed() || !(ends || connection.follows_hole(&segment));
    match (is_wanted, is_closed_early) {
        (true, true) => passage.reopen_and_pass(),
        (true, false) => passage.cross_and_pass(),
        (false, true) => return false,
        (false, false) if fits => passage.pass(),
        (false, false) => {
            if ends {
                passage.finish()
            } else {
                passage.replace()
            };
            return false;
        }
    }
    true
}
