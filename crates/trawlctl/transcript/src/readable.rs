//! Makes HTTP bodies readable: text is converted from its declared charset, and a binary body becomes one note.

use std::ops::ControlFlow;

use encoding_rs::{Decoder, Encoding, UTF_8};
use infer::MatcherType;
use sha2::{Digest, Sha256};

use crate::piece::{BinaryBody, Sink};
use crate::rule::Contents;
use crate::{Content, Note, Origin, Piece};

/// A body is binary if more than one in this number of its first bytes is a control character. In random data, one of ten is.
const BYTES_PER_CONTROL: usize = 32;
/// A shorter body of an unknown type is shown, so that a few control characters hide no command.
const MIN_UNKNOWN_BYTES: usize = 512;

pub struct ReadableBodies<'a> {
    contents: &'a Contents,
    sides: [Option<Body>; 2],
}

struct Body {
    number: u64,
    is_whole: bool,
    form: Form,
}

enum Form {
    /// Before its first bytes, with the declared charset.
    Undecided(Option<&'static Encoding>),
    Text(Option<Decoder>),
    Binary {
        summary: BinaryBody,
        hash: Box<Sha256>,
        is_match: bool,
    },
}

impl<'a> ReadableBodies<'a> {
    pub fn new(contents: &'a Contents) -> Self {
        Self {
            contents,
            sides: [None, None],
        }
    }

    pub fn push(&mut self, piece: Piece<'_>, sink: &mut Sink<'_>) -> ControlFlow<()> {
        let (origin, current) = (piece.origin, &mut self.sides[piece.origin.side as usize]);
        match (piece.content, current.as_mut()) {
            (Content::Note(Note::Body { number, charset, .. }), _) => {
                *current = Some(Body {
                    number,
                    is_whole: true,
                    form: Form::Undecided(charset),
                });
            }
            (Content::Note(note), Some(body)) => body.is_whole &= !note.is_problem(),
            (Content::Data(bytes @ [_, ..]), Some(body)) => {
                return body.add(origin, bytes, self.contents, sink);
            }
            (Content::BodyEnd, _) => current
                .take()
                .into_iter()
                .try_for_each(|body| body.finish(origin, sink))?,
            _ => {}
        }
        sink(piece)
    }
}

impl Body {
    fn add(
        &mut self,
        origin: Origin,
        bytes: &[u8],
        contents: &Contents,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        match &mut self.form {
            Form::Undecided(charset) => {
                self.form = Form::of(self.number, bytes, *charset);
                self.add(origin, bytes, contents, sink)
            }
            Form::Text(None) => sink(origin.with(Content::Data(bytes))),
            Form::Text(Some(decoder)) => {
                sink(origin.with(Content::Data(convert(decoder, bytes, false).as_bytes())))
            }
            Form::Binary {
                summary,
                hash,
                is_match,
            } => {
                if origin.is_match && summary.content_at.is_none() {
                    summary.content_at = contents
                        .places_in(bytes)
                        .first()
                        .map(|place| summary.size + place.start as u64);
                }
                hash.update(bytes);
                summary.size += bytes.len() as u64;
                *is_match |= origin.is_match;
                ControlFlow::Continue(())
            }
        }
    }

    fn finish(self, origin: Origin, sink: &mut Sink<'_>) -> ControlFlow<()> {
        match self.form {
            Form::Text(Some(mut decoder)) => {
                sink(origin.with(Content::Data(convert(&mut decoder, &[], true).as_bytes())))
            }
            Form::Binary {
                summary,
                hash,
                is_match,
            } => {
                let sha256 = self.is_whole.then(|| hash.finalize().into());
                sink(
                    Origin { is_match, ..origin }
                        .with(Content::Note(Note::Binary(BinaryBody { sha256, ..summary }))),
                )
            }
            _ => ControlFlow::Continue(()),
        }
    }
}

impl Form {
    fn of(number: u64, start: &[u8], charset: Option<&'static Encoding>) -> Self {
        let media_type = infer::get(start)
            .filter(|found| found.matcher_type() != MatcherType::Text)
            .map(|found| found.mime_type());
        // A false label must hide neither a file nor ASCII text, which UTF-16 would turn into Chinese.
        let is_plausible = |charset: &&'static Encoding| {
            charset.is_ascii_compatible() || media_type.is_none() && !is_plain_ascii(start)
        };
        let charset = charset.filter(is_plausible);
        let decoded =
            charset.map(|charset| convert(&mut charset.new_decoder_without_bom_handling(), start, false));
        let text = decoded.as_ref().map_or(start, String::as_bytes);
        let controls = text
            .iter()
            .filter(|byte| **byte < b' ' && !b"\t\n\x0c\r\x1b".contains(byte))
            .count();
        // The fields of a multipart form stand beside its files.
        let may_be_hidden =
            (media_type.is_some() || start.len() >= MIN_UNKNOWN_BYTES) && !start.starts_with(b"--");
        if !may_be_hidden || controls * BYTES_PER_CONTROL <= text.len() {
            let foreign = charset.filter(|charset| *charset != UTF_8);
            return Self::Text(foreign.map(Encoding::new_decoder_with_bom_removal));
        }
        let summary = BinaryBody {
            number,
            media_type,
            size: 0,
            sha256: None,
            content_at: None,
        };
        Self::Binary {
            summary,
            hash: Box::default(),
            is_match: false,
        }
    }
}

fn is_plain_ascii(bytes: &[u8]) -> bool {
    bytes
        .iter()
        .all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace())
}

fn convert(decoder: &mut Decoder, bytes: &[u8], is_last: bool) -> String {
    let mut text = String::with_capacity(decoder.max_utf8_buffer_length(bytes.len()).unwrap_or(0));
    let _ = decoder.decode_to_string(bytes, &mut text, is_last);
    text
}
