//! Counts the bytes that the TCP connections of a recording lack.
//!
//! Suricata's own counter misses a gap that is larger than the window, so gaps are read from sequence numbers. An empty
//! segment may be left over from an earlier connection, and so only payload, SYN and FIN prove that data was sent.

#[cfg(test)]
mod tests;

use std::ops::Range;

use ahash::HashMap;
use trawl_filter::decode::{Packet, Packets};
use trawl_filter::summary::FlowKey;
use trawl_filter::{Datagram, Segment, Tcp};

use crate::Frame;
use crate::numbers::{ACK, FIN, RST, SYN, TCP};

/// A number that is further from the newest one counts only when a later segment confirms it.
const MAX_JUMP: u32 = 1 << 24;
/// Beyond this, the oldest hole of a direction counts as a gap, even if it is filled later.
const MAX_RUNS: usize = 128;
/// Beyond this, the connections that have been idle for longest are closed.
const MAX_CONNECTIONS: usize = 1 << 17;
/// Beyond this, every later time counts as following a gap.
const MAX_PERIODS: u64 = 1 << 19;
const MAX_DATAGRAMS: usize = 1 << 14;

/// The gaps of a whole recording.
#[derive(Debug, Default)]
pub struct Gaps {
    /// The connections with at least one gap.
    pub connections: u64,
    pub bytes: u64,
    /// From the first gap of each connection until the next connection on its ports.
    periods: HashMap<FlowKey, Vec<Range<u64>>>,
    period_count: u64,
    /// The first gap that `periods` had no room for.
    overflow_ns: Option<u64>,
}

impl Gaps {
    /// Whether the connection that was open at `start_ns` has a gap up to `stamp_ns`.
    #[must_use]
    pub fn precede(&self, key: &FlowKey, start_ns: u64, stamp_ns: u64) -> bool {
        let mut periods = self.periods.get(key).into_iter().flatten();
        periods.any(|period| period.start <= stamp_ns && start_ns < period.end)
            || self.overflow_ns.is_some_and(|ns| ns <= stamp_ns)
    }

    fn close(&mut self, key: FlowKey, connection: &Connection, end_ns: u64) {
        let Some(missing) = connection.missing() else {
            return;
        };
        self.connections += 1;
        self.bytes += missing.bytes;
        if self.period_count < MAX_PERIODS {
            self.period_count += 1;
            self.periods
                .entry(key)
                .or_default()
                .push(missing.stamp_ns..end_ns);
        } else {
            self.overflow_ns = Some(self.overflow_ns.unwrap_or(u64::MAX).min(missing.stamp_ns));
        }
    }
}

/// Takes the frames of a recording in their order.
#[derive(Debug, Default)]
pub struct GapCounter {
    connections: HashMap<FlowKey, Connection>,
    datagrams: HashMap<Datagram, Fragments>,
    gaps: Gaps,
    is_small: bool,
}

impl GapCounter {
    /// Follows half as many connections, for a program with little memory.
    #[must_use]
    pub fn small() -> Self {
        Self {
            is_small: true,
            ..Self::default()
        }
    }

    pub fn push(&mut self, frame: Frame<'_>) {
        let Some(header) = self.header_of(frame.bytes) else {
            return;
        };
        if self.connections.len() >= MAX_CONNECTIONS >> u32::from(self.is_small) {
            self.close_idle_half();
        }
        let connection = self.connections.entry(header.key).or_default();
        if let Some((replaced, end_ns)) = connection.add(&header, frame.stamp_ns) {
            self.gaps.close(header.key, &replaced, end_ns);
        }
    }

    /// As [`Gaps::precede`], as far as the frames so far show.
    #[must_use]
    pub fn precede(&self, key: &FlowKey, start_ns: u64, stamp_ns: u64) -> bool {
        let open = self.connections.get(key).and_then(Connection::missing);
        open.is_some_and(|missing| missing.stamp_ns <= stamp_ns) || self.gaps.precede(key, start_ns, stamp_ns)
    }

    /// Keeps of the closed connections only the totals, which bounds the memory of a long recording.
    pub fn forget_closed(&mut self) {
        self.gaps.periods.clear();
        (self.gaps.period_count, self.gaps.overflow_ns) = (0, None);
    }

    #[must_use]
    pub fn finish(mut self) -> Gaps {
        for (key, connection) in &self.connections {
            self.gaps.close(*key, connection, u64::MAX);
        }
        self.gaps
    }

    /// Returns the segment that the frame has, or whose length it makes known.
    fn header_of(&mut self, frame: &[u8]) -> Option<Header> {
        let packet = Packets::of(frame).innermost_ip();
        let packet = packet.filter(|packet| packet.protocol() == Some(TCP))?;
        let Some(part) = packet.fragment_part() else {
            return Header::of(&packet);
        };
        if self.datagrams.len() >= MAX_DATAGRAMS {
            self.datagrams.clear();
        }
        let fragments = self.datagrams.entry(part.datagram).or_default();
        let end = (part.offset + part.payload.length) as u32;
        if part.offset == 0 {
            fragments.first = Header::of(&packet).map(|header| (header, end));
        }
        if part.is_last {
            fragments.length = Some(end);
        }
        let ((mut header, first_end), length) = fragments.first.zip(fragments.length)?;
        self.datagrams.remove(&part.datagram);
        header.payload_bytes += length.saturating_sub(first_end);
        Some(header)
    }

    fn close_idle_half(&mut self) {
        let mut ages = Vec::from_iter(self.connections.iter().map(|(key, open)| (open.last_ns, *key)));
        for (_, key) in ages.select_nth_unstable(self.connections.len() / 2).0 {
            if let Some(connection) = self.connections.remove(key) {
                self.gaps.close(*key, &connection, u64::MAX);
            }
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Header {
    key: FlowKey,
    /// 0 or 1.
    sender: usize,
    tcp: Tcp,
    payload_bytes: u32,
}

impl Header {
    fn of(packet: &Packet<'_>) -> Option<Self> {
        let (addresses, ports, segment) = (packet.addresses()?, packet.ports()?, Segment::of(packet)?);
        let [from, to] = [0, 1].map(|end| (addresses[end], ports[end]));
        Some(Self {
            key: FlowKey::between(TCP, from, to),
            sender: usize::from(from > to),
            tcp: segment.tcp.filter(|tcp| tcp.flags & RST == 0)?,
            payload_bytes: segment.payload_bytes,
        })
    }
}

#[derive(Debug, Default)]
struct Fragments {
    /// With the length of that fragment.
    first: Option<(Header, u32)>,
    length: Option<u32>,
}

/// The sequence numbers that a segment takes, or with the length 0 the number that it acknowledges.
#[derive(Clone, Copy, Debug)]
struct Span {
    start: u32,
    length: u32,
    is_syn: bool,
    stamp_ns: u64,
}

impl Span {
    fn is_confirmed_by(self, number: u32, is_from_sender: bool) -> bool {
        let distance = number.wrapping_sub(self.start);
        match self.length {
            0 => is_from_sender && distance <= MAX_JUMP,
            length if self.is_syn => (1..=length).contains(&distance),
            _ => (1..=MAX_JUMP).contains(&distance),
        }
    }
}

#[derive(Debug, Default)]
struct Connection {
    directions: [Option<Direction>; 2],
    /// For each direction, a span that does not fit it: a stray, the SYN of a new connection, or the end of a large gap.
    unconfirmed: [Option<Span>; 2],
    last_ns: u64,
}

impl Connection {
    fn missing(&self) -> Option<Hole> {
        let senders = self.directions.iter().flatten().filter(|own| own.has_sent);
        senders.flat_map(Direction::holes).reduce(Hole::join)
    }

    /// If the segment confirms a new connection, returns the one before it, and when that ended.
    fn add(&mut self, header: &Header, stamp_ns: u64) -> Option<(Self, u64)> {
        let Header { sender, tcp, .. } = *header;
        let acknowledgment = (tcp.flags & ACK != 0).then_some(tcp.acknowledgment);
        let mut replaced = None;
        for (side, number) in [(sender, Some(tcp.sequence)), (1 - sender, acknowledgment)] {
            let is_confirmed =
                |span: &mut Span| number.is_some_and(|n| span.is_confirmed_by(n, side == sender));
            if let Some(span) = self.unconfirmed[side].take_if(is_confirmed) {
                if span.is_syn {
                    replaced = Some((std::mem::take(self), span.stamp_ns));
                }
                let direction = self.directions[side].get_or_insert_with(|| Direction::new(span.start));
                direction.insert(direction.offset_ahead(span.start), span);
            }
        }
        self.last_ns = stamp_ns;
        let span = |start, length, is_syn| Span {
            start,
            length,
            is_syn,
            stamp_ns,
        };
        if let length @ 1.. = header.payload_bytes + (tcp.flags & (SYN | FIN)).count_ones() {
            // What a stray segment acknowledges is stray too.
            let fits = self.note(sender, span(tcp.sequence, length, tcp.flags & SYN != 0));
            if let Some(number) = acknowledgment.filter(|_| fits) {
                self.note(1 - sender, span(number, 0, false));
            }
        }
        replaced
    }

    /// Returns whether the span fits the numbers of this connection.
    fn note(&mut self, side: usize, span: Span) -> bool {
        let direction = self.directions[side].get_or_insert_with(|| Direction::new(span.start));
        let offset = direction.offset(span.start);
        let fits = match span.is_syn {
            // A segment that follows the SYN may be recorded before it.
            true => (-1..=0).contains(&offset),
            false => offset.abs_diff(direction.newest()) <= MAX_JUMP.into(),
        };
        if fits {
            direction.insert(offset, span);
        } else {
            self.unconfirmed[side] = Some(span);
        }
        fits
    }
}

/// Sequence numbers without a hole. They count from the first one of their direction, so that they do not wrap.
#[derive(Clone, Copy, Debug)]
struct Run {
    start: i64,
    end: i64,
    first_ns: u64,
}

#[derive(Clone, Copy, Debug)]
struct Hole {
    bytes: u64,
    /// When a number after it was first seen.
    stamp_ns: u64,
}

impl Hole {
    fn between(before: Run, after: Run) -> Self {
        Self {
            bytes: after.start.abs_diff(before.end),
            stamp_ns: after.first_ns,
        }
    }

    fn join(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            stamp_ns: self.stamp_ns.min(other.stamp_ns),
        }
    }
}

#[derive(Debug)]
struct Direction {
    first: u32,
    /// In ascending order.
    runs: Vec<Run>,
    /// The holes that `runs` had no room for.
    settled: Option<Hole>,
    /// A direction that is only acknowledged was not recorded, which is no gap.
    has_sent: bool,
}

impl Direction {
    fn new(first: u32) -> Self {
        Self {
            first,
            runs: Vec::new(),
            settled: None,
            has_sent: false,
        }
    }

    fn newest(&self) -> i64 {
        self.runs.last().map_or(0, |run| run.end)
    }

    fn distance(&self, number: u32) -> u32 {
        number.wrapping_sub(self.first).wrapping_sub(self.newest() as u32)
    }

    fn offset(&self, number: u32) -> i64 {
        self.newest() + i64::from(self.distance(number).cast_signed())
    }

    /// After a gap of more than 2 GiB, a number seems to lie far behind the newest one.
    fn offset_ahead(&self, number: u32) -> i64 {
        let offset = self.offset(number);
        offset + (i64::from(offset < self.newest() - i64::from(MAX_JUMP)) << 32)
    }

    fn insert(&mut self, start: i64, span: Span) {
        self.has_sent |= span.length > 0;
        let end = start + i64::from(span.length);
        let touched = self.runs.partition_point(|run| run.end < start)
            ..self.runs.partition_point(|run| run.start <= end);
        let mut joined = Run {
            start,
            end,
            first_ns: span.stamp_ns,
        };
        for run in &self.runs[touched.clone()] {
            joined.start = joined.start.min(run.start);
            joined.end = joined.end.max(run.end);
            joined.first_ns = joined.first_ns.min(run.first_ns);
        }
        self.runs.splice(touched, [joined]);
        if self.runs.len() > MAX_RUNS {
            let oldest = self.runs.remove(0);
            let hole = Hole::between(oldest, self.runs[0]);
            self.settled = Some(self.settled.map_or(hole, |settled| settled.join(hole)));
            self.runs[0].start = oldest.start;
        }
    }

    fn holes(&self) -> impl Iterator<Item = Hole> {
        // One last number that is only acknowledged is that of a FIN, and no data.
        let pairs = self.runs.windows(2).filter(|pair| pair[1].end > pair[0].end + 1);
        pairs
            .map(|pair| Hole::between(pair[0], pair[1]))
            .chain(self.settled)
    }
}
