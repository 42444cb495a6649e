//! Reassembles both directions of a TCP connection.
//!
//! A receiver waits for a hole to be filled, but what a capture has lost never arrives. Acknowledgments do not tell the
//! two cases apart, because a mirror may deliver one before its data. So each segment is stored when it is read, and
//! takes its turn only [`LOOKAHEAD_BYTES`] later. A hole before it that is still open then is a gap.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use trawl_filter::Tcp;
use trawl_filter::decode::Payload;

use crate::byte_map::ByteMap;
use crate::packet::{ACK, FIN, SYN};
use crate::piece::{Content, Note, Origin, Sink};

const LOOKAHEAD_BYTES: usize = 16 << 20;
/// Delivered bytes of each side that are kept to compare retransmissions with.
const HISTORY_BYTES: usize = 1 << 20;
/// What a segment counts for beside its payload.
const OVERHEAD_BYTES: usize = 256;
/// A segment that is this far ahead of those that its sender sent later is a stray, and not the end of a gap.
const STRAY_BYTES: i64 = 32 << 20;

#[derive(Default)]
pub struct Reassembler {
    streams: [Stream; 2],
    waiting: VecDeque<Segment>,
    waiting_bytes: usize,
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

struct Segment {
    origin: Origin,
    flags: u8,
    start: i64,
    captured: usize,
    length: usize,
    acknowledges: Option<i64>,
    note: Option<Note>,
    aside: Vec<u8>,
    problem: Option<Note>,
}

impl Reassembler {
    /// `problem` is reported after the segment's bytes.
    pub fn push(
        &mut self,
        origin: Origin,
        tcp: Tcp,
        payload: Payload<'_>,
        problem: Option<Note>,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        let peer = &mut self.streams[origin.side.peer() as usize];
        let acknowledges = (tcp.flags & ACK != 0).then(|| peer.acknowledge(tcp.acknowledgment, origin));
        let (start, note) = self.streams[origin.side as usize].store(origin, tcp, payload);
        let is_aside = matches!(note, Some(Note::Conflict | Note::OutOfPlace));
        self.waiting_bytes += payload.bytes.len() + OVERHEAD_BYTES;
        self.waiting.push_back(Segment {
            origin,
            flags: tcp.flags,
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
        self.waiting.push_back(Segment {
            origin,
            flags: 0,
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

    pub fn finish(mut self, sink: &mut Sink<'_>) -> ControlFlow<()> {
        self.drain(0, sink)?;
        for stream in self.streams.iter().filter(|stream| !stream.is_closed) {
            // One acknowledged byte may be a FIN that the file lacks.
            if let Some(((end, by), next)) = stream.acknowledged.zip(stream.position())
                && end > next + 1
            {
                sink(
                    Origin {
                        side: by.side.peer(),
                        ..by
                    }
                    .note(Note::Gap(end.abs_diff(next))),
                )?;
            }
        }
        ControlFlow::Continue(())
    }

    fn drain(&mut self, keep_bytes: usize, sink: &mut Sink<'_>) -> ControlFlow<()> {
        while self.waiting_bytes > keep_bytes
            && let Some(segment) = self.waiting.pop_front()
        {
            self.waiting_bytes -= segment.captured + OVERHEAD_BYTES;
            let origin = segment.origin;
            if let Some(end) = segment.acknowledges {
                self.streams[origin.side.peer() as usize].deliver_contiguous(end, sink)?;
            }
            if segment.length > 0 || segment.flags & FIN != 0 {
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

    /// Returns the offset of the payload, and what to say about it.
    fn store(&mut self, origin: Origin, tcp: Tcp, payload: Payload<'_>) -> (i64, Option<Note>) {
        let is_syn = tcp.flags & SYN != 0;
        let start = self.offset(tcp.sequence.wrapping_add(is_syn.into()));
        if is_syn && (self.after_syn.is_none() || self.bytes.0.is_empty()) {
            self.after_syn = Some(start);
        }
        self.latest = start;
        // Windows probes an idle connection with a zero in place of the last acknowledged byte.
        let is_keepalive = payload.bytes == [0] && self.acknowledged.is_some_and(|(end, _)| end == start + 1);
        let floor = self.next.or(self.after_syn).unwrap_or(i64::MIN);
        let inserted = self.bytes.insert(start, payload.bytes, origin, floor);
        let note = if let Some(first) = inserted.conflict
            && !is_keepalive
        {
            let contradicted = self.bytes.0.get_mut(&first).expect("it was just compared");
            contradicted.is_contradicted = true;
            Some(Note::Conflict)
        } else if inserted.is_late && !is_keepalive {
            Some(Note::OutOfPlace)
        } else {
            None
        };
        (start, note)
    }

    fn deliver_segment(&mut self, segment: &Segment, sink: &mut Sink<'_>) -> ControlFlow<()> {
        let Segment { origin, start, .. } = *segment;
        let (captured_end, is_fin) = (start + segment.captured as i64, segment.flags & FIN != 0);
        if start - self.latest > STRAY_BYTES && self.position().is_some_and(|next| start - next > STRAY_BYTES)
        {
            for (_, chunk) in self.bytes.0.extract_if(start..captured_end, |_, _| true) {
                sink(chunk.origin.note(Note::OutOfPlace))?;
                sink(chunk.origin.with(Content::Aside(&chunk.bytes)))?;
            }
        } else {
            self.deliver(captured_end, origin, Note::Gap, sink)?;
            self.deliver(start + segment.length as i64, origin, Note::Truncated, sink)?;
            if is_fin && !self.is_closed && self.position() == Some(start + segment.length as i64) {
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
            self.next = Some(next + chunk.bytes.len() as i64);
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
