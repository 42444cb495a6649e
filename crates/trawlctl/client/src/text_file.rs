//! Reads a file as UTF-8, whether it is compressed or was saved as UTF-16.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{UTF_16BE, UTF_16LE};
use encoding_rs_io::DecodeReaderBytesBuilder;
use trawl_decompress::Decompressor;

/// Readers skip longer lines.
pub const MAX_LINE_BYTES: u64 = 1 << 20;

/// What [`read_line`] has found.
pub enum Line {
    Whole,
    /// The line has [`MAX_LINE_BYTES`] or more, and was skipped.
    TooLong,
}

/// Replaces `line` with the next line and its line end. `None` at the end of the text.
pub fn read_line(text: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<Option<Line>> {
    line.clear();
    match text.take(MAX_LINE_BYTES).read_until(b'\n', line)? as u64 {
        0 => Ok(None),
        MAX_LINE_BYTES if !line.ends_with(b"\n") => text.skip_until(b'\n').map(|_| Some(Line::TooLong)),
        _ => Ok(Some(Line::Whole)),
    }
}

/// Streams the text of `file`, in constant memory.
pub fn open(file: impl Read) -> io::Result<impl BufRead> {
    let (mut bytes, mut head) = (Decompressor::new(file)?, Vec::new());
    (&mut bytes).take(4).read_to_end(&mut head)?;
    // A byte order mark decides by itself. Without one, the text begins with ASCII, whose other byte is 0 in UTF-16.
    let encoding = match head[..] {
        [0xff, 0xfe, 0, 0] | [0, 0, 0xfe, 0xff] => {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "it is UTF-32; save it as UTF-8",
            ));
        }
        [1..0x80, 0, 1..0x80, 0] => Some(UTF_16LE),
        [0, 1..0x80, 0, 1..0x80] => Some(UTF_16BE),
        _ => None,
    };
    let text = DecodeReaderBytesBuilder::new()
        .encoding(encoding)
        .utf8_passthru(true)
        .strip_bom(true)
        .build(io::Cursor::new(head).chain(bytes));
    Ok(BufReader::with_capacity(64 << 10, text))
}
