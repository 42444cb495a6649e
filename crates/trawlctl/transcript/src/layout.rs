//! Turns pieces into rows of printable text, for terminals and pages alike.

use std::fmt::Write;
use std::ops::{ControlFlow, Range};

use crate::piece::{Content, Note, Origin, Piece, Side};

const HEX_LINE_BYTES: usize = 16;
const TEXT_LINE_BYTES: usize = 4096;
/// Stands for a control character, or a byte that is not UTF-8. A full stop would look like part of a path.
const UNPRINTABLE: char = '·';

#[derive(Clone, Copy, Debug)]
pub struct Format {
    pub is_hex: bool,
    pub decodes_http: bool,
}

#[derive(Clone, Debug)]
pub enum Row {
    /// A side begins to send.
    Turn(Origin),
    Line(Line),
    Note(Origin, Note),
}

#[derive(Clone, Debug)]
pub struct Line {
    pub side: Side,
    /// Has no control character but tabs, and none that hides or reorders text.
    pub text: String,
    /// The part of `text` that comes from the trigger packet.
    pub trigger: Option<Range<usize>>,
    /// See [`Content::Aside`].
    pub is_aside: bool,
}

impl Row {
    pub fn is_trigger(&self) -> bool {
        match self {
            Self::Turn(_) => false,
            Self::Line(line) => line.trigger.is_some(),
            Self::Note(origin, _) => origin.is_trigger,
        }
    }
}

pub struct Layout<'a> {
    is_hex: bool,
    sink: &'a mut dyn FnMut(Row) -> ControlFlow<()>,
    side: Option<Side>,
    /// Of the unfinished line in the stream, datagram or body of each side.
    offsets: [u64; 2],
    /// Takes their place within an aside.
    aside_offset: Option<u64>,
    line: Vec<u8>,
    trigger: Option<Range<usize>>,
}

impl<'a> Layout<'a> {
    pub fn new(is_hex: bool, sink: &'a mut dyn FnMut(Row) -> ControlFlow<()>) -> Self {
        Self {
            is_hex,
            sink,
            side: None,
            offsets: [0; 2],
            aside_offset: None,
            line: Vec::new(),
            trigger: None,
        }
    }

    pub fn push(&mut self, Piece { origin, content }: Piece<'_>) -> ControlFlow<()> {
        let needs_turn = match content {
            Content::Data([]) | Content::Aside([]) => return ControlFlow::Continue(()),
            Content::BodyEnd | Content::Note(Note::Closed | Note::Reset | Note::Trigger(_)) => {
                self.side.is_none()
            }
            Content::Datagram => true,
            _ => self.side != Some(origin.side),
        };
        if needs_turn || !matches!(content, Content::Data(_)) {
            self.end_line()?;
        }
        if needs_turn {
            self.side = Some(origin.side);
            (self.sink)(Row::Turn(origin))?;
        }
        let offset = &mut self.offsets[origin.side as usize];
        match content {
            Content::Data(bytes) => self.append(bytes, origin.is_trigger)?,
            Content::Aside(bytes) => {
                self.aside_offset = Some(0);
                self.append(bytes, origin.is_trigger)?;
                self.end_line()?;
                self.aside_offset = None;
            }
            Content::Datagram | Content::BodyEnd | Content::Note(Note::Body { .. }) => *offset = 0,
            Content::Note(Note::Gap(count) | Note::Truncated(count)) => *offset += count,
            Content::Note(_) => {}
        }
        match content {
            Content::Note(note) => (self.sink)(Row::Note(origin, note)),
            _ => ControlFlow::Continue(()),
        }
    }

    fn append(&mut self, bytes: &[u8], is_trigger: bool) -> ControlFlow<()> {
        for &byte in bytes {
            let continues_character = byte & 0xc0 == 0x80;
            let limit = if self.is_hex {
                HEX_LINE_BYTES
            } else {
                TEXT_LINE_BYTES + 3 * usize::from(continues_character)
            };
            if self.line.len() >= limit {
                self.end_line()?;
            }
            if is_trigger {
                let at = self.line.len();
                self.trigger.get_or_insert(at..at).end = at + 1;
            }
            self.line.push(byte);
            if byte == b'\n' && !self.is_hex {
                self.end_line()?;
            }
        }
        ControlFlow::Continue(())
    }

    pub fn end_line(&mut self) -> ControlFlow<()> {
        let Some(side) = self.side.filter(|_| !self.line.is_empty()) else {
            return ControlFlow::Continue(());
        };
        let offset = self
            .aside_offset
            .as_mut()
            .unwrap_or(&mut self.offsets[side as usize]);
        let (text, trigger) = match self.is_hex {
            true => hex(*offset, &self.line, self.trigger.take()),
            false => text(&self.line, self.trigger.take()),
        };
        *offset += self.line.len() as u64;
        self.line.clear();
        (self.sink)(Row::Line(Line {
            side,
            text,
            trigger,
            is_aside: self.aside_offset.is_some(),
        }))
    }
}

/// Returns the text, and the range in it that stands for the bytes of `marked`.
fn hex(offset: u64, bytes: &[u8], marked: Option<Range<usize>>) -> (String, Option<Range<usize>>) {
    let mut text = format!("{offset:08x}  ");
    let margin = text.len();
    for byte in bytes {
        let _ = write!(text, "{byte:02x} ");
    }
    text.extend(std::iter::repeat_n(' ', 3 * (HEX_LINE_BYTES - bytes.len()) + 1));
    text.extend(bytes.iter().map(|&byte| {
        if matches!(byte, b' '..=b'~') {
            byte.into()
        } else {
            '.'
        }
    }));
    (
        text,
        marked.map(|range| margin + 3 * range.start..margin + 3 * range.end - 1),
    )
}

fn text(line: &[u8], marked: Option<Range<usize>>) -> (String, Option<Range<usize>>) {
    let line = line
        .strip_suffix(b"\r\n")
        .or(line.strip_suffix(b"\n"))
        .unwrap_or(line);
    // A character that two packets share counts for the first.
    let place = |at: usize| {
        let end = (at..line.len()).take(4).find(|at| line[*at] & 0xc0 != 0x80);
        printable(&line[..end.unwrap_or(line.len().min(at + 3))]).len()
    };
    (
        printable(line),
        marked.map(|range| place(range.start)..place(range.end)),
    )
}

fn printable(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\t' | ' '..='~' => text.push(c),
                _ if c.is_ascii() => text.push(UNPRINTABLE),
                // Escapes all controls, format characters and combining marks of Unicode.
                _ => text.extend(c.escape_debug()),
            }
        }
        text.extend(chunk.invalid().iter().map(|_| UNPRINTABLE));
    }
    text
}
