//! Finds the bodies of HTTP/1 messages (RFC 9112) and removes their chunking. All other bytes pass unchanged.

mod body;
mod head;
mod messages;

use std::ops::ControlFlow;

use httparse::Status;

use crate::piece::{Content, Note, Origin, Piece, Sink};
use body::{Body, Budget};
use head::{Doubt, Framing, Head, Heads};
pub use messages::{Messages, target_key};

/// Longest head, and longest line before a chunk.
const MAX_HEAD_BYTES: usize = 64 << 10;
const PROXY_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
const INCOMPLETE: &str = "ends early, or the file lacks its end";

#[derive(Default)]
pub struct Http {
    sides: [Direction; 2],
    shared: Shared,
}

#[derive(Default)]
struct Shared {
    heads: Heads,
    bodies: u64,
    budget: Budget,
    messages: Messages,
}

#[derive(Default)]
struct Direction {
    /// The unfinished head, or line between chunks.
    text: Vec<u8>,
    body: Option<(Body, Framing)>,
    /// A head for which the next bytes decide whether it has a body.
    pending: Option<(Origin, Head)>,
    /// How far the stream has come, with its gaps.
    offset: u64,
    /// The offset and the packet at which `text` begins.
    head_start: (u64, u64),
    /// Whether the last of its messages goes on.
    is_in_message: bool,
    /// What is left of a header of the PROXY protocol.
    proxy_bytes: usize,
}

impl Http {
    pub fn push(&mut self, piece: Piece<'_>, sink: &mut Sink<'_>) -> ControlFlow<()> {
        let (origin, shared) = (piece.origin, &mut self.shared);
        let side = &mut self.sides[origin.side as usize];
        match piece.content {
            Content::Data(bytes) => return side.data(origin, bytes, shared, sink),
            Content::Note(Note::Gap(count) | Note::Truncated(count)) => {
                return side.gap(piece, count, shared, sink);
            }
            Content::Note(Note::Closed) => side.end(true, shared, sink)?,
            _ => {}
        }
        sink(piece)
    }

    pub fn into_messages(self) -> Messages {
        self.shared.messages
    }

    /// Takes whether each side has sent a valid reset. The receiver's reset aborts a body, and so does not complete one.
    pub fn finish(mut self, has_reset: [bool; 2], sink: &mut Sink<'_>) -> ControlFlow<()> {
        let mut sides = self.sides.iter_mut().zip(has_reset);
        sides.try_for_each(|(side, has_reset)| side.end(has_reset, &mut self.shared, sink))
    }
}

impl Direction {
    /// Ends the last body. A body without a length is whole only if the file shows the end of the side.
    fn end(&mut self, is_shown: bool, shared: &mut Shared, sink: &mut Sink<'_>) -> ControlFlow<()> {
        self.begin_pending_body(None, shared, sink)?;
        let is_whole = is_shown && matches!(self.body, Some((_, Framing::UntilClose)));
        self.end_body((!is_whole).then_some(INCOMPLETE), shared, sink)
    }

    fn data(
        &mut self,
        origin: Origin,
        mut bytes: &[u8],
        shared: &mut Shared,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        // What a capture has of an earlier body may look like the beginning of a method.
        if self.body.is_none() && bytes.starts_with(b"HTTP/1.") && !self.text.contains(&b' ') {
            self.text.clear();
        }
        if let (0, Some(&[_, _, high, low, ..])) = (self.offset, bytes.strip_prefix(PROXY_SIGNATURE)) {
            self.proxy_bytes = PROXY_SIGNATURE.len() + 4 + usize::from(u16::from_be_bytes([high, low]));
        }
        while !bytes.is_empty() {
            self.begin_pending_body(Some((origin, bytes)), shared, sink)?;
            self.is_in_message &= self.body.is_some();
            let used = match &mut self.body {
                None if self.proxy_bytes > 0 => {
                    let header = &bytes[..self.proxy_bytes.min(bytes.len())];
                    sink(origin.with(Content::Data(header)))?;
                    self.proxy_bytes -= header.len();
                    header.len()
                }
                None => self.head(origin, bytes, shared, sink)?,
                Some((_, Framing::ChunkSize | Framing::ChunkEnd)) => {
                    self.chunk_line(origin, first_line(bytes), shared, sink)?
                }
                Some((body, framing)) => {
                    let count = framing.left().min(bytes.len() as u64);
                    body.push(origin, &bytes[..count as usize], &mut shared.budget, sink)?;
                    self.advance(count, shared, sink)?;
                    count as usize
                }
            };
            bytes = &bytes[used..];
            self.offset += used as u64;
            if self.is_in_message {
                shared.messages.extend_last(origin.side, self.offset);
            }
        }
        ControlFlow::Continue(())
    }

    /// Passes on one line, and returns its length. Any line may begin a head, so decoding resumes after a gap.
    fn head(
        &mut self,
        origin: Origin,
        bytes: &[u8],
        shared: &mut Shared,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<(), usize> {
        let (line, is_first) = (first_line(bytes), self.text.is_empty());
        if is_first {
            self.head_start = (self.offset, origin.packet);
        }
        if !is_first || !line.trim_ascii().is_empty() {
            self.text.extend(line);
        }
        let parsed = match is_first || line.ends_with(b"\n") {
            _ if self.text.len() > MAX_HEAD_BYTES => None,
            true => shared.heads.parse(&self.text),
            false => Some(Status::Partial),
        };
        let is_request_line = || memchr::memmem::find(&self.text, b" HTTP/1.").is_some();
        let is_bad_head =
            parsed.is_none() && (first_line(&self.text).len() < self.text.len() || is_request_line());
        match &parsed {
            None => shared.messages.is_complete[origin.side as usize] = false,
            Some(Status::Complete(head)) if !head.is_interim => {
                let (start, packet) = self.head_start;
                self.is_in_message = shared.messages.begin(origin.side, start, packet, head.target);
            }
            _ => {}
        }
        if !matches!(parsed, Some(Status::Partial)) {
            self.text.clear();
        }
        sink(origin.with(Content::Data(line)))?;
        if is_bad_head {
            sink(origin.note(Note::BadBody(
                "is shown as sent, because this head is invalid or ambiguous",
            )))?;
        }
        if let Some(Status::Complete(head)) = parsed
            && head.framing != Framing::Length(0)
        {
            let is_certain = head.doubt.is_none();
            self.pending = Some((origin, head));
            if is_certain {
                self.begin_pending_body(None, shared, sink)?;
            }
        }
        ControlFlow::Continue(line.len())
    }

    /// Begins the body of the pending head, unless `next` shows that it has none. A gap has no bytes.
    fn begin_pending_body(
        &mut self,
        next: Option<(Origin, &[u8])>,
        shared: &mut Shared,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        let Some((origin, head)) = self.pending.take() else {
            return ControlFlow::Continue(());
        };
        let origin = next.map_or(origin, |(origin, _)| origin);
        let is_absent = match (head.doubt, next) {
            (Some(Doubt::ExpectsContinue), _) if !shared.heads.is_answered => Some(false),
            (Some(Doubt::ExpectsContinue), None) => return ControlFlow::Continue(()),
            (Some(doubt), Some((_, bytes))) => doubt.is_next_message(bytes),
            _ => Some(false),
        };
        if is_absent == Some(true) {
            return sink(origin.note(Note::BadBody(
                "of the previous message is taken to be absent, because a head follows",
            )));
        }
        shared.bodies += 1;
        self.body = Some((Body::begin(origin, shared.bodies, &head, sink)?, head.framing));
        if is_absent.is_none() {
            sink(origin.note(Note::BadBody("may instead be the next message")))?;
        }
        ControlFlow::Continue(())
    }

    fn chunk_line(
        &mut self,
        origin: Origin,
        line: &[u8],
        shared: &mut Shared,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<(), usize> {
        self.text.extend(line);
        if let Some((body, _)) = &mut self.body {
            body.latest = origin;
        }
        if let Some((_, framing)) = &mut self.body
            && (line.ends_with(b"\n") || self.text.len() > MAX_HEAD_BYTES)
        {
            match (*framing, httparse::parse_chunk_size(&self.text)) {
                (Framing::ChunkEnd, _) if self.text == b"\r\n" => *framing = Framing::ChunkSize,
                (Framing::ChunkSize, Ok(Status::Complete((_, size)))) if self.text[0].is_ascii_hexdigit() => {
                    *framing = if size == 0 {
                        Framing::Length(0)
                    } else {
                        Framing::Chunk(size)
                    };
                }
                _ => {
                    self.end_body(
                        Some("has an invalid chunk; the rest is shown as sent"),
                        shared,
                        sink,
                    )?;
                }
            }
            if self.body.is_some() && self.text.contains(&b';') {
                sink(origin.note(Note::ChunkExtension))?;
                sink(origin.with(Content::Aside(&self.text)))?;
            }
            self.text.clear();
            self.advance(0, shared, sink)?;
        }
        ControlFlow::Continue(line.len())
    }

    fn gap(
        &mut self,
        gap: Piece<'_>,
        count: u64,
        shared: &mut Shared,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        self.begin_pending_body(Some((gap.origin, &[])), shared, sink)?;
        self.offset += count;
        match &mut self.body {
            Some((body, framing)) if count <= framing.left() => {
                body.flush(
                    Some("cannot be decompressed past a gap; the rest is shown compressed"),
                    &mut shared.budget,
                    sink,
                )?;
                sink(gap)?;
                self.advance(count, shared, sink)
            }
            _ => {
                shared.heads.has_gap = true;
                shared.messages.is_complete[gap.origin.side as usize] = false;
                self.end_body(
                    Some("cannot be decoded past a gap; the rest is shown as sent"),
                    shared,
                    sink,
                )?;
                sink(gap)
            }
        }
    }

    fn advance(&mut self, count: u64, shared: &mut Shared, sink: &mut Sink<'_>) -> ControlFlow<()> {
        if let Some((_, framing)) = &mut self.body {
            match framing {
                Framing::Length(left) if *left == count => return self.end_body(None, shared, sink),
                Framing::Chunk(left) if *left == count => *framing = Framing::ChunkEnd,
                Framing::Length(left) | Framing::Chunk(left) => *left -= count,
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }

    fn end_body(
        &mut self,
        problem: Option<&'static str>,
        shared: &mut Shared,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        let unread = std::mem::take(&mut self.text);
        let Some((mut body, _)) = self.body.take() else {
            return ControlFlow::Continue(());
        };
        body.flush(None, &mut shared.budget, sink)?;
        if let Some(problem) = problem {
            sink(body.latest.note(Note::BadBody(problem)))?;
        }
        sink(body.latest.with(Content::BodyEnd))?;
        sink(body.latest.with(Content::Data(&unread)))
    }
}

fn first_line(bytes: &[u8]) -> &[u8] {
    bytes
        .split_inclusive(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default()
}
