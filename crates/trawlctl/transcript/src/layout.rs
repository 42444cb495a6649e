//! Turns pieces into rows of printable text, for terminals and pages alike.

use std::fmt::Write;
use std::ops::{ControlFlow, Range};

use crate::piece::{Content, Note, Origin, Piece, Side};
use crate::rule::Contents;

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
    /// The number of the packet in which the line begins.
    pub packet: u64,
    /// Has no control character but tabs, and none that hides or reorders text.
    pub text: String,
    /// The part of `text` that belongs to what the alert has matched.
    pub matched: Option<Range<usize>>,
    /// Where that part has a `content` of the rule, in order.
    pub contents: Vec<Range<usize>>,
    /// See [`Content::Aside`].
    pub is_aside: bool,
}

impl Row {
    /// The packet in which a line or a note begins.
    pub fn packet(&self) -> Option<u64> {
        match self {
            Self::Turn(_) => None,
            Self::Line(line) => Some(line.packet),
            Self::Note(origin, _) => Some(origin.packet),
        }
    }

    pub fn is_match(&self) -> bool {
        match self {
            Self::Turn(_) => false,
            Self::Line(line) => line.matched.is_some(),
            Self::Note(origin, _) => origin.is_match,
        }
    }
}

pub struct Layout<'a> {
    is_hex: bool,
    contents: &'a Contents,
    sink: &'a mut dyn FnMut(Row) -> ControlFlow<()>,
    side: Option<Side>,
    /// Of the unfinished line in the stream, datagram or body of each side.
    offsets: [u64; 2],
    /// Takes their place within an aside.
    aside_offset: Option<u64>,
    line: Vec<u8>,
    first_packet: u64,
    matched: Option<Range<usize>>,
}

impl<'a> Layout<'a> {
    pub fn new(
        is_hex: bool,
        contents: &'a Contents,
        sink: &'a mut dyn FnMut(Row) -> ControlFlow<()>,
    ) -> Self {
        Self {
            is_hex,
            contents,
            sink,
            side: None,
            offsets: [0; 2],
            aside_offset: None,
            line: Vec::new(),
            first_packet: 0,
            matched: None,
        }
    }

    pub fn push(&mut self, Piece { origin, content }: Piece<'_>) -> ControlFlow<()> {
        let needs_turn = match content {
            Content::Data([]) | Content::Aside([]) => return ControlFlow::Continue(()),
            Content::BodyEnd | Content::Note(Note::Closed | Note::Reset) => self.side.is_none(),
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
            Content::Data(bytes) => self.append(bytes, origin)?,
            Content::Aside(bytes) => {
                self.aside_offset = Some(0);
                self.append(bytes, origin)?;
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

    fn append(&mut self, bytes: &[u8], origin: Origin) -> ControlFlow<()> {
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
            if self.line.is_empty() {
                self.first_packet = origin.packet;
            }
            if origin.is_match {
                let at = self.line.len();
                self.matched.get_or_insert(at..at).end = at + 1;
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
        let line = match self.is_hex {
            true => &self.line[..],
            false => without_line_end(&self.line),
        };
        let text = if self.is_hex {
            hex(*offset, line)
        } else {
            printable(line)
        };
        let in_text = |bytes: Range<usize>| match self.is_hex {
            true => place_in_hex(*offset, bytes),
            false => place_in_text(line, bytes.start)..place_in_text(line, bytes.end),
        };
        let matched = self.matched.take();
        let contents = matched.iter().flat_map(|part| {
            let places = self.contents.places_in(&self.line[part.clone()]).into_iter();
            places.map(|place| in_text(part.start + place.start..part.start + place.end))
        });
        let contents = Vec::from_iter(contents);
        let matched = matched.map(in_text);
        *offset += self.line.len() as u64;
        self.line.clear();
        (self.sink)(Row::Line(Line {
            side,
            packet: self.first_packet,
            text,
            matched,
            contents,
            is_aside: self.aside_offset.is_some(),
        }))
    }
}

fn hex_margin(offset: u64) -> String {
    format!("{offset:08x}  ")
}

fn place_in_hex(offset: u64, bytes: Range<usize>) -> Range<usize> {
    let margin = hex_margin(offset).len();
    margin + 3 * bytes.start..margin + 3 * bytes.end - 1
}

fn hex(offset: u64, bytes: &[u8]) -> String {
    let mut text = hex_margin(offset);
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
    text
}

fn without_line_end(line: &[u8]) -> &[u8] {
    line.strip_suffix(b"\r\n")
        .or(line.strip_suffix(b"\n"))
        .unwrap_or(line)
}

/// Where the byte `at` is in the [`printable`] form of a line. A place within a character moves to its end.
pub(crate) fn place_in_text(line: &[u8], at: usize) -> usize {
    let end = (at..line.len()).take(4).find(|at| line[*at] & 0xc0 != 0x80);
    printable(&line[..end.unwrap_or(line.len().min(at + 3))]).len()
}

pub(crate) fn printable(bytes: &[u8]) -> String {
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
