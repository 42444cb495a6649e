//! Reads files that may be compressed with gzip (RFC 1952) or zstd (RFC 8878), in bounded memory.
//!
//! The format is recognised by the first bytes, so neither the name of a file matters nor whether it is a pipe.
#![forbid(unsafe_code)]

#[cfg(test)]
mod tests;
mod zstd;

use std::fmt;
use std::io::{self, BufRead, BufReader, Chain, Cursor, ErrorKind, Read};

use flate2::bufread::MultiGzDecoder;

use zstd::ZstdDecoder;

/// Bytes that are read at once.
const READ_SIZE: usize = 64 * 1024;
/// Bytes by which every format is recognised.
const MAGIC_BYTES: u64 = 6;

/// A format that is decompressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    Gzip,
    Zstd,
}

impl fmt::Display for Compression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Gzip => "gzip",
            Self::Zstd => "zstd",
        })
    }
}

/// A format of compressed files.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    pub name: &'static str,
    /// The command that decompresses it.
    pub command: &'static str,
    readable: Option<Compression>,
}

impl Format {
    /// The format of a file that begins with `magic`. `None` if it is not compressed.
    #[must_use]
    pub fn of(magic: &[u8]) -> Option<Self> {
        let (name, command, readable) = match magic {
            [0x1F, 0x8B, ..] => ("gzip", "gunzip", Some(Compression::Gzip)),
            // pzstd begins with a skippable frame.
            [0x28, 0xB5, 0x2F, 0xFD, ..] | [0x50..=0x5F, 0x2A, 0x4D, 0x18, ..] => {
                ("zstd", "unzstd", Some(Compression::Zstd))
            }
            [0xFD, b'7', b'z', b'X', b'Z', 0, ..] => ("xz", "xz -d", None),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => ("bzip2", "bzip2 -d", None),
            [0x04, 0x22, 0x4D, 0x18, ..] => ("lz4", "lz4 -d", None),
            [b'P', b'K', 3, 4, ..] => ("zip", "unzip", None),
            _ => return None,
        };
        Some(Self {
            name,
            command,
            readable,
        })
    }
}

impl Compression {
    /// The format of a file that begins with `magic`.
    fn recognise(magic: &[u8]) -> io::Result<Option<Self>> {
        let Some(Format {
            name: format,
            command,
            readable,
        }) = Format::of(magic)
        else {
            return Ok(None);
        };
        if readable.is_some() {
            return Ok(readable);
        }
        Err(io::Error::new(
            ErrorKind::Unsupported,
            format!(
                "it is compressed with {format}, and only gzip and zstd are read; decompress it first with {command}"
            ),
        ))
    }
}

/// The content of a file: decompressed if it is compressed, otherwise as it is.
///
/// A compressed file that is cut off or damaged first gives what can be decompressed. From then on every read fails, with
/// [`ErrorKind::UnexpectedEof`] or [`ErrorKind::InvalidData`].
pub struct Decompressor<R>(BufReader<Decoder<R>>);

/// The file, with the bytes that were read to recognise it.
type Input<R> = BufReader<Chain<Cursor<Vec<u8>>, R>>;

enum Decoder<R> {
    Plain(Input<R>),
    Gzip(Box<MultiGzDecoder<Input<R>>>),
    Zstd(Box<ZstdDecoder<Input<R>>>),
    Failed(Compression, ErrorKind, String),
}

impl<R: Read> Decompressor<R> {
    /// Reads the first bytes, to recognise the format.
    ///
    /// # Errors
    /// They cannot be read, or the file has another well-known compression ([`ErrorKind::Unsupported`]).
    pub fn new(mut reader: R) -> io::Result<Self> {
        let mut magic = Vec::new();
        reader.by_ref().take(MAGIC_BYTES).read_to_end(&mut magic)?;
        let compression = Compression::recognise(&magic)?;
        let input = BufReader::with_capacity(READ_SIZE, Cursor::new(magic).chain(reader));
        let decoder = match compression {
            None => Decoder::Plain(input),
            Some(Compression::Gzip) => Decoder::Gzip(Box::new(MultiGzDecoder::new(input))),
            Some(Compression::Zstd) => Decoder::Zstd(Box::new(ZstdDecoder::new(input))),
        };
        Ok(Self(BufReader::with_capacity(READ_SIZE, decoder)))
    }

    /// `None` if the file is not compressed.
    pub fn compression(&self) -> Option<Compression> {
        match self.0.get_ref() {
            Decoder::Plain(_) => None,
            Decoder::Gzip(_) => Some(Compression::Gzip),
            Decoder::Zstd(_) => Some(Compression::Zstd),
            Decoder::Failed(compression, ..) => Some(*compression),
        }
    }
}

impl<R: Read> Read for Decompressor<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl<R: Read> BufRead for Decompressor<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.0.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.0.consume(amount);
    }
}

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (format, result) = match self {
            Self::Plain(input) => return input.read(buffer),
            Self::Gzip(decoder) => (Compression::Gzip, decoder.read(buffer)),
            Self::Zstd(decoder) => (Compression::Zstd, decoder.read(buffer)),
            Self::Failed(_, kind, message) => return Err(io::Error::new(*kind, message.clone())),
        };
        let Err(error) = result else { return result };
        let (kind, message) = match error.kind() {
            ErrorKind::Interrupted => return Err(error),
            kind @ ErrorKind::UnexpectedEof => {
                (kind, format!("the {format} data ends early: the file is cut off"))
            }
            ErrorKind::InvalidData | ErrorKind::InvalidInput => (
                ErrorKind::InvalidData,
                format!("the {format} data is damaged: {error}"),
            ),
            kind => (kind, error.to_string()),
        };
        // A decoder that is read again after an error may report a regular end.
        *self = Self::Failed(format, kind, message.clone());
        Err(io::Error::new(kind, message))
    }
}
