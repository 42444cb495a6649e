//! What the headers of TCP say about a flow: where it begins and ends, and whether data is missing.

use std::ops::Range;

use trawl_filter::{Conversation, Tcp};
use trawl_history::Packet;

pub(super) const PROTOCOL: u8 = 6;
const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;
/// Any seed tells the two directions apart.
const SEED: [u64; 2] = [0x9e37_79b9_7f4a_7c15, 0x94d0_49bb_1331_11eb];

#[derive(Clone, Copy)]
struct TcpPacket {
    header: Tcp,
    payload_bytes: u32,
    direction: usize,
}

impl TcpPacket {
    fn of(packet: &Packet<'_>) -> Option<Self> {
        let conversation = Conversation::of(packet.bytes);
        let segment = conversation.segment?;
        Some(Self {
            header: segment.tcp?,
            payload_bytes: segment.payload_bytes,
            direction: conversation.hash(SEED).direction,
        })
    }

    fn has(self, flags: u8) -> bool {
        self.header.flags & flags != 0
    }

    /// The sequence number with which it opens a connection.
    fn opening(self) -> Option<u32> {
        (self.has(SYN) && !self.has(ACK)).then_some(self.header.sequence)
    }
}

/// The state of a connection.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Connection {
    opening: Option<u32>,
    is_finished: [bool; 2],
    /// Whether a packet has followed both FINs.
    has_last_ack: bool,
    /// Whether the last packet of each direction was a reset. If more follows, the reset was forged or ignored.
    is_reset: [bool; 2],
    /// Whether it got beyond its handshake's first two packets.
    pub is_established: bool,
}

impl Connection {
    pub fn is_closed(self) -> bool {
        self.has_last_ack || self.is_reset.contains(&true)
    }

    /// Whether both sides have sent FIN.
    pub fn is_finished(self) -> bool {
        self.is_finished == [true; 2]
    }

    /// Takes the next packet. Returns whether it opens another connection.
    pub fn add(&mut self, packet: &Packet<'_>) -> bool {
        let Some(packet) = TcpPacket::of(packet) else {
            return false;
        };
        let opening = packet.opening();
        // A forged SYN within a connection must not hide the rest of it.
        let is_new = opening.is_some()
            && (opening != self.opening || self.is_finished())
            && (self.is_closed() || self.is_finished.contains(&true) || !self.is_established);
        if is_new {
            *self = Self {
                opening,
                ..Self::default()
            };
        }
        self.has_last_ack = self.is_finished();
        self.is_finished[packet.direction] |= packet.has(FIN);
        self.is_reset[packet.direction] = packet.has(RST);
        self.is_established |= !packet.has(SYN | RST);
        is_new
    }
}

/// The stamp of the SYN of the last connection that these packets open.
pub(super) fn last_opening_ns(packets: &[Packet<'_>]) -> Option<u64> {
    let mut connection = Connection::default();
    packets.iter().fold(None, |last, packet| {
        connection.add(packet).then_some(packet.stamp_ns).or(last)
    })
}

/// Sequence numbers that a packet has carried, or shown to be reached.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Span {
    start: i64,
    stamp_ns: u64,
    end: i64,
}

/// How far the data of a connection has come.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress {
    connection: Connection,
    furthest: [Option<Span>; 2],
}

/// The periods in which data was sent that these packets lack. `None` when one of them is no readable TCP segment.
pub(super) fn holes(packets: &[Packet<'_>]) -> Option<Vec<Range<u64>>> {
    next_holes(&mut Progress::default(), packets)
}

/// The same for packets that follow earlier ones.
pub(super) fn next_holes(progress: &mut Progress, packets: &[Packet<'_>]) -> Option<Vec<Range<u64>>> {
    let Progress {
        mut connection,
        furthest,
    } = std::mem::take(progress);
    // The data before the furthest span was checked already, and may be sent again.
    let mut directions = furthest.map(|span| {
        Vec::from_iter(span.map(|span| Span {
            start: i64::MIN,
            ..span
        }))
    });
    let mut holes = Vec::new();
    for packet in packets {
        let tcp = TcpPacket::of(packet)?;
        if connection.add(packet) {
            holes.extend(directions.iter_mut().flat_map(take_holes));
        }
        let mut add = |direction: usize, sequence: u32, length: u32| {
            // Counts on from the last number, because they wrap.
            let last = directions[direction].last().map_or(0, |span: &Span| span.end);
            let start = last + i64::from(sequence.wrapping_sub(last as u32).cast_signed());
            directions[direction].push(Span {
                start,
                stamp_ns: packet.stamp_ns,
                end: start + i64::from(length),
            });
        };
        if !tcp.has(RST) {
            add(
                tcp.direction,
                tcp.header.sequence,
                tcp.payload_bytes + u32::from(tcp.has(SYN | FIN)),
            );
            if tcp.has(ACK) {
                add(1 - tcp.direction, tcp.header.acknowledgment, 0);
            }
        }
    }
    let furthest = directions
        .each_ref()
        .map(|spans| spans.iter().copied().max_by_key(|span| span.end));
    *progress = Progress { connection, furthest };
    holes.extend(directions.iter_mut().flat_map(take_holes));
    Some(holes)
}

fn take_holes(spans: &mut Vec<Span>) -> Vec<Range<u64>> {
    spans.sort_unstable();
    let (mut holes, mut furthest) = (Vec::new(), None);
    for span in spans.drain(..) {
        let reached: &mut Span = furthest.get_or_insert(span);
        if span.start > reached.end {
            holes.push(
                reached.stamp_ns.min(span.stamp_ns)..reached.stamp_ns.max(span.stamp_ns).saturating_add(1),
            );
        }
        if span.end > reached.end {
            *reached = span;
        }
    }
    holes
}
