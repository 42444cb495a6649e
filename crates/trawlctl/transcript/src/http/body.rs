//! Decompresses a body, within limits.

use std::io::{self, ErrorKind, Read};
use std::ops::ControlFlow;

use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use ruzstd::decoding::StreamingDecoder;

use super::head::{Framing, Head};
use crate::piece::{Content, Note, Origin, Sink};

const MAX_COMPRESSED_BYTES: usize = 16 << 20;
/// The bodies of a connection together may expand to this, plus [`MAX_RATIO`] times their compressed size.
const FREE_BYTES: u64 = 16 << 20;
const MAX_RATIO: u64 = 100;
const MAX_FAILURES: u32 = 16;
/// RFC 9659.
const MAX_ZSTD_WINDOW: u64 = 8 << 20;
const BLOCK_BYTES: usize = 4096;

const CUT: &str = "is cut here: it expands too much";

pub struct Budget {
    /// Decompressed bytes that may still be produced.
    bytes: u64,
    /// Decoders of Brotli and zstd that may still fail. Each may have filled megabytes of its window, and returned none.
    failures: u32,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            bytes: FREE_BYTES,
            failures: MAX_FAILURES,
        }
    }
}

#[derive(Clone, Copy)]
enum Compression {
    Gzip,
    Deflate,
    Brotli,
    Zstd,
}

const CODINGS: [(&str, Compression); 5] = [
    ("gzip", Compression::Gzip),
    ("x-gzip", Compression::Gzip),
    ("deflate", Compression::Deflate),
    ("br", Compression::Brotli),
    ("zstd", Compression::Zstd),
];

pub struct Body {
    pub latest: Origin,
    /// `None` while bytes pass unchanged.
    compression: Option<Compression>,
    compressed: Vec<u8>,
    has_match: bool,
}

impl Body {
    pub fn begin(origin: Origin, number: u64, head: &Head, sink: &mut Sink<'_>) -> ControlFlow<(), Self> {
        let (name, compression) = CODINGS
            .into_iter()
            .find(|(name, _)| head.codings == [*name])
            .unzip();
        sink(origin.note(Note::Body {
            number,
            is_chunked: head.framing == Framing::ChunkSize,
            compression: name,
            charset: head.charset,
        }))?;
        if head.is_partial {
            sink(origin.note(Note::BadBody("is only a part of a file; see Content-Range")))?;
        }
        if compression.is_none() && !head.codings.is_empty() {
            sink(origin.note(Note::BadBody(
                "has an unknown encoding or several, and is shown encoded",
            )))?;
        }
        ControlFlow::Continue(Self {
            latest: origin,
            compression,
            compressed: Vec::new(),
            has_match: false,
        })
    }

    pub fn push(
        &mut self,
        origin: Origin,
        bytes: &[u8],
        budget: &mut Budget,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        if self.compressed.len() + bytes.len() > MAX_COMPRESSED_BYTES {
            self.flush(
                Some("is too large to decompress; the rest is shown compressed"),
                budget,
                sink,
            )?;
        }
        self.latest = origin;
        if self.compression.is_none() {
            return sink(origin.with(Content::Data(bytes)));
        }
        self.has_match |= origin.is_match;
        self.compressed.extend(bytes);
        ControlFlow::Continue(())
    }

    /// Decompresses what has arrived, and lets later bytes pass. `early` says why that happens before the end.
    pub fn flush(
        &mut self,
        early: Option<&'static str>,
        budget: &mut Budget,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
        let Some(compression) = self.compression.take() else {
            return ControlFlow::Continue(());
        };
        let compressed = std::mem::take(&mut self.compressed);
        let origin = Origin {
            is_match: self.has_match,
            ..self.latest
        };
        // A decoder may fill its whole window before it returns a byte, so none is started after the first cut.
        if budget.bytes == 0 || budget.failures == 0 {
            sink(origin.note(Note::BadBody(
                "is shown compressed, because earlier ones are damaged or one expands too much",
            )))?;
            return sink(origin.with(Content::Data(&compressed)));
        }
        budget.bytes += MAX_RATIO * compressed.len() as u64;
        let (mut rest, before) = (&compressed[..], budget.bytes);
        let result = match compression.decoder(&mut rest) {
            Ok(decoder) => copy(decoder, origin, budget, sink)?,
            Err(error) => Err(error),
        };
        budget.failures -=
            u32::from(result.is_err() && matches!(compression, Compression::Brotli | Compression::Zstd));
        let is_empty = budget.bytes == before;
        let (problem, aside) = match (result, early) {
            _ if budget.bytes == 0 => (Some(CUT), &[][..]),
            (Ok(()), _) if !rest.is_empty() => (Some("has more bytes after its compressed data"), rest),
            (Err(_), None) if is_empty && !compressed.is_empty() => {
                sink(origin.note(Note::BadBody("cannot be decompressed, and is left as sent")))?;
                return sink(origin.with(Content::Data(&compressed)));
            }
            (Err(_), None) if !compressed.is_empty() => (
                Some("cannot be decompressed to its end; the transcript also has it as sent"),
                &compressed[..],
            ),
            (Err(_), Some(_)) if is_empty => (early, &compressed[..]),
            _ => (early, &[][..]),
        };
        if let Some(problem) = problem {
            sink(origin.note(Note::BadBody(problem)))?;
        }
        sink(origin.with(Content::Aside(aside)))
    }
}

fn copy(
    mut decoder: impl Read,
    origin: Origin,
    budget: &mut Budget,
    sink: &mut Sink<'_>,
) -> ControlFlow<(), io::Result<()>> {
    let mut block = [0; BLOCK_BYTES];
    while budget.bytes > 0 {
        let count = match decoder.read(&mut block) {
            Ok(count @ 1..) => count,
            end => return ControlFlow::Continue(end.map(drop)),
        };
        budget.bytes = budget.bytes.saturating_sub(count as u64);
        sink(origin.with(Content::Data(&block[..count])))?;
    }
    ControlFlow::Continue(Ok(()))
}

impl Compression {
    /// Leaves in `input` what follows the compressed data.
    fn decoder<'a>(self, input: &'a mut &[u8]) -> io::Result<Box<dyn Read + 'a>> {
        let [first, second] = input.first_chunk().copied().unwrap_or_default();
        Ok(match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(input)),
            Self::Deflate if first & 0x8f == 8 && u16::from_be_bytes([first, second]).is_multiple_of(31) => {
                Box::new(ZlibDecoder::new(input))
            }
            // Some servers leave out the header of zlib.
            Self::Deflate => Box::new(DeflateDecoder::new(input)),
            // The decoder also accepts windows of up to 1 GiB, which RFC 7932 does not have.
            Self::Brotli if first & 0x7f == 0x11 => return Err(ErrorKind::InvalidData.into()),
            // A larger buffer would swallow what follows the data.
            Self::Brotli => Box::new(brotli_decompressor::Decompressor::new(input, 1)),
            Self::Zstd => Box::new(
                StreamingDecoder::new_with_max_window_size(input, MAX_ZSTD_WINDOW)
                    .map_err(io::Error::other)?,
            ),
        })
    }
}
