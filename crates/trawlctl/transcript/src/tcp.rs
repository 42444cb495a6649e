//! Assembles the bytes of both directions of a TCP connection.
//!
//! A receiver waits for a hole to be filled, but what a capture has lost never arrives. Acknowledgments do not tell the
//! two cases apart, because a mirror may deliver one before its data. So each segment is stored when it is read, and
//! takes its turn only [`LOOKAHEAD_BYTES`] later. A hole before it that is still open then is a gap.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use trawl_filter::decode::Payload;
use trawl_proof::Segment;

use crate::byte_map::ByteMap;
use crate::piece::{Content, Note, Origin, Side, Sink};

const LOOKAHEAD_BYTES: usize = 16 << 20;
/// Delivered bytes of each side that are kept to compare retransmissions with.
const HISTORY_BYTES: usize = 1 << 20;
/// What a segment counts for beside its payload.
const OVERHEAD_BYTES: usize = 256;
/// A segment that is this far ahead of those that its sender sent later is a stray, and not the end of a gap.
const STRAY_BYTES: i64 = 32 << 20;

pub struct Reassembler {
    streams: [Stream; 2],
    waiting: VecDeque<Waiting>,
    waiting_bytes: usize,
    latest: Option<Origin>,
}

/// Offsets are sequence numbers that do not wrap.
#[derive(Default)]
struct Stream {
    bytes: ByteMap<Origin>,
    /// The first offset that was mentioned.
    anchor: Option<i64>,
    after_syn: Option<i64>,
    /// The first offset that is not delivered; `None` before the first delivery.
    next: Option<i64>,
    /// The start of the segment that was read last.
    latest: i64,
    /// The highest acknowledgment of the peer, and its packet.
    acknowledged: Option<(i64, Origin)>,
    history_bytes: usize,
    is_closed: bool,
}

struct Waiting {
    origin: Origin,
    is_fin: bool,
    start: i64,
    captured: usize,
    length: usize,
    acknowledges: Option<i64>,
    note: Option<Note>,
    aside: Vec<u8>,
    problem: Option<Note>,
}

impl Reassembler {
    /// Takes the number of each side's SYN, if the file has that packet.
    pub fn new(initial_numbers: [Option<u32>; 2]) -> Self {
        let stream = |syn: Option<u32>| {
            let after_syn = syn.map(|number| i64::from(number) + 1);
            Stream {
                anchor: after_syn,
                after_syn,
                ..Stream::default()
            }
        };
        Self {
            streams: initial_numbers.map(stream),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            latest: None,
        }
    }

    /// `problem` is reported after the segment's bytes.
    pub fn push(
        &mut self,
        origin: Origin,
        tcp: Segment,
        payload: Payload<'_>,
        problem: Option<Note>,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        let peer = &mut self.streams[origin.side.peer() as usize];
        let acknowledges = tcp.acknowledgment.map(|number| peer.acknowledge(number, origin));
        let (start, note) = self.streams[origin.side as usize].store(origin, tcp, payload);
        let is_aside = matches!(note, Some(Note::Conflict | Note::OutOfPlace));
        self.waiting_bytes += payload.bytes.len() + OVERHEAD_BYTES;
        self.waiting.push_back(Waiting {
            origin,
            is_fin: tcp.is_fin(),
            start,
            captured: payload.bytes.len(),
            length: payload.length,
            acknowledges,
            note,
            aside: if is_aside {
                payload.bytes.to_vec()
            } else {
                Vec::new()
            },
            problem,
        });
        self.drain(LOOKAHEAD_BYTES, sink)
    }

    /// Adds a segment that is no part of its stream.
    pub fn push_aside(
        &mut self,
        origin: Origin,
        note: Note,
        bytes: &[u8],
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        self.waiting_bytes += bytes.len() + OVERHEAD_BYTES;
        self.waiting.push_back(Waiting {
            origin,
            is_fin: false,
            start: 0,
            captured: bytes.len(),
            length: 0,
            acknowledges: None,
            note: Some(note),
            aside: bytes.to_vec(),
            problem: None,
        });
        self.drain(LOOKAHEAD_BYTES, sink)
    }

    /// Takes the number that each side had reached according to a valid reset.
    pub fn finish(mut self, numbers_at_reset: [Option<u32>; 2], sink: &mut Sink<'_>) -> ControlFlow<()> {
        self.drain(0, sink)?;
        for side in [Side::Client, Side::Server] {
            let stream = &mut self.streams[side as usize];
            let Some(next) = stream.position().filter(|_| !stream.is_closed) else {
                continue;
            };
            let at_reset = numbers_at_reset[side as usize].map(|number| stream.offset(number));
            // One acknowledged byte may be a FIN that the file lacks.
            let acknowledged = stream.acknowledged.filter(|(end, _)| *end > next + 1);
            let ends = acknowledged.into_iter().chain(at_reset.zip(self.latest));
            if let Some((end, by)) = ends.filter(|(end, _)| *end > next).max_by_key(|(end, _)| *end) {
                sink(Origin { side, ..by }.note(Note::Gap(end.abs_diff(next))))?;
            }
        }
        ControlFlow::Continue(())
    }

    fn drain(&mut self, keep_bytes: usize, sink: &mut Sink<'_>) -> ControlFlow<()> {
        while self.waiting_bytes > keep_bytes
            && let Some(segment) = self.waiting.pop_front()
        {
            self.waiting_bytes -= segment.captured + OVERHEAD_BYTES;
            let origin = *self.latest.insert(segment.origin);
            if let Some(end) = segment.acknowledges {
                self.streams[origin.side.peer() as usize].deliver_contiguous(end, sink)?;
            }
            if segment.length > 0 || segment.is_fin {
                self.streams[origin.side as usize].deliver_segment(&segment, sink)?;
            }
            if let Some(note) = segment.note {
                sink(origin.with(Content::Note(note)))?;
            }
            if !segment.aside.is_empty() {
                sink(origin.with(Content::Aside(&segment.aside)))?;
            }
            if let Some(problem) = segment.problem {
                sink(origin.note(problem))?;
            }
        }
        ControlFlow::Continue(())
    }
}

impl Stream {
    fn offset(&mut self, sequence: u32) -> i64 {
        let near = self.next.unwrap_or(*self.anchor.get_or_insert(sequence.into()));
        near + i64::from(sequence.wrapping_sub(near as u32) as i32)
    }

    /// Where delivery continues or begins.
    fn position(&self) -> Option<i64> {
        let start = || {
            self.bytes
                .0
                .keys()
                .next()
                .copied()
                .into_iter()
                .chain(self.after_syn)
                .min()
        };
        self.next.or_else(start).or(self.anchor)
    }

    fn acknowledge(&mut self, number: u32, by: Origin) -> i64 {
        let end = self.offset(number);
        if self.acknowledged.is_none_or(|(highest, _)| highest < end) {
            self.acknowledged = Some((end, by));
        }
        end
    }

    /// Returns the offset of the payload, and what to say about the payload.
    fn store(&mut self, origin: Origin, tcp: Segment, payload: Payload<'_>) -> (i64, Option<Note>) {
        let start = self.offset(tcp.sequence.wrapping_add(tcp.is_syn().into()));
        self.latest = start;
        let floor = self.next.or(self.after_syn).unwrap_or(i64::MIN);
        let inserted = self.bytes.insert(start, payload.bytes, origin, floor);
        let note = if let Some(first) = inserted.conflict {
            let contradicted = self.bytes.0.get_mut(&first).expect("it was just compared");
            contradicted.is_contradicted = true;
            Some(Note::Conflict)
        } else if inserted.is_late {
            Some(Note::OutOfPlace)
        } else {
            None
        };
        (start, note)
    }

    fn deliver_segment(&mut self, segment: &Waiting, sink: &mut Sink<'_>) -> ControlFlow<()> {
        let Waiting { origin, start, .. } = *segment;
        let (captured_end, end) = (start + segment.captured as i64, start + segment.length as i64);
        if start - self.latest > STRAY_BYTES && self.position().is_some_and(|next| start - next > STRAY_BYTES)
        {
            for (_, chunk) in self.bytes.0.extract_if(start..captured_end, |_, _| true) {
                sink(chunk.origin.note(Note::OutOfPlace))?;
                sink(chunk.origin.with(Content::Aside(&chunk.bytes)))?;
            }
        } else {
            self.deliver(captured_end, origin, Note::Gap, sink)?;
            self.deliver(end, origin, Note::Truncated, sink)?;
            // A FIN that data follows is forged, or the data is. An acknowledgment shows such data too.
            let is_last = self.position() == Some(end)
                && !self.bytes.0.contains_key(&end)
                && self.acknowledged.is_none_or(|(highest, _)| highest <= end + 1);
            if segment.is_fin && is_last && !self.is_closed {
                self.is_closed = true;
                sink(origin.note(Note::Closed))?;
            }
        }
        ControlFlow::Continue(())
    }

    /// Delivers all up to `end`, and reports each hole.
    fn deliver(
        &mut self,
        end: i64,
        origin: Origin,
        hole: fn(u64) -> Note,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        self.deliver_contiguous(end, sink)?;
        while let Some(next) = self.position().filter(|next| *next < end) {
            let resumes = self
                .bytes
                .0
                .range(next..end)
                .next()
                .map_or(end, |(start, _)| *start);
            self.next = Some(resumes);
            sink(origin.note(hole(resumes.abs_diff(next))))?;
            self.deliver_contiguous(end, sink)?;
        }
        ControlFlow::Continue(())
    }

    fn deliver_contiguous(&mut self, end: i64, sink: &mut Sink<'_>) -> ControlFlow<()> {
        while let Some(next) = self.position().filter(|next| *next < end)
            && let Some(chunk) = self.bytes.0.get(&next)
        {
            (self.next, self.is_closed) = (Some(next + chunk.bytes.len() as i64), false);
            self.history_bytes += chunk.bytes.len() + OVERHEAD_BYTES;
            if chunk.is_contradicted {
                sink(chunk.origin.note(Note::Contradicted))?;
            }
            sink(chunk.origin.with(Content::Data(&chunk.bytes)))?;
            while self.history_bytes > HISTORY_BYTES
                && let Some((_, oldest)) = self.bytes.0.pop_first()
            {
                self.history_bytes -= oldest.bytes.len() + OVERHEAD_BYTES;
            }
        }
        ControlFlow::Continue(())
    }
}
