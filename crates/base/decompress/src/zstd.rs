//! Reads all frames of a zstd file.
//!
//! The stream decoder of ruzstd reads one frame, does not compare its checksum, and holds back a whole window of decoded bytes
//! until the frame ends. Of a file that is cut off it would lose megabytes, which for a small file is everything.

use std::io::{self, BufRead, ErrorKind, Read};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// Largest window, which bounds the memory. The zstd program has the same limit.
const MAX_WINDOW_BYTES: u64 = 128 << 20;
/// An empty last block and room for a checksum: ends a frame, so that the decoder gives up its window.
const END_OF_FRAME: [u8; 7] = [1, 0, 0, 0, 0, 0, 0];

pub struct ZstdDecoder<R> {
    input: Input<R>,
    frame: FrameDecoder,
    /// Returned after the bytes that were decoded before it.
    error: Option<io::Error>,
}

/// Remembers why a read came short, which the errors of the decoder do not tell.
struct Input<R> {
    reader: R,
    error: Option<io::Error>,
}

impl<R: Read> Read for Input<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.reader.read(buffer) {
            Ok(0) if !buffer.is_empty() => self.error = Some(ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() != ErrorKind::Interrupted => self.error = Some(error),
            result => return result,
        }
        Ok(0)
    }
}

impl<R: BufRead> ZstdDecoder<R> {
    pub fn new(reader: R) -> Self {
        let mut frame = FrameDecoder::new();
        frame.set_max_window_size(MAX_WINDOW_BYTES);
        Self {
            input: Input { reader, error: None },
            frame,
            error: None,
        }
    }

    fn decode_block(&mut self) {
        let one_block = || BlockDecodingStrategy::UptoBlocks(1);
        if let Err(error) = self.frame.decode_blocks(&mut self.input, one_block()) {
            self.error = Some(self.cause(&error));
            // If this fails too, only the bytes of the window are lost.
            let _ = self.frame.decode_blocks(&END_OF_FRAME[..], one_block());
        }
    }

    /// Checks the frame that has ended and begins the next one. Returns `false` at the end of the file.
    fn next_frame(&mut self) -> io::Result<bool> {
        let stored = self.frame.get_checksum_from_data();
        if stored.is_some() && stored != self.frame.get_calculated_checksum() {
            return Err(io::Error::new(ErrorKind::InvalidData, "its checksum is wrong"));
        }
        if self.input.reader.fill_buf()?.is_empty() {
            return Ok(false);
        }
        match self.frame.reset(&mut self.input) {
            Ok(()) => Ok(true),
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length, ..
            })) => {
                io::copy(&mut self.input.by_ref().take(length.into()), &mut io::sink())?;
                self.input.error.take().map_or(Ok(true), Err)
            }
            Err(error) => Err(self.cause(&error)),
        }
    }

    fn cause(&mut self, error: &FrameDecoderError) -> io::Error {
        self.input.error.take().unwrap_or_else(|| match error {
            FrameDecoderError::WindowSizeTooBig { requested, .. } => io::Error::new(
                ErrorKind::Unsupported,
                format!(
                    "the zstd data needs {} MiB of memory, and the limit is {} MiB; decompress it first with zstd -d --long=31",
                    requested >> 20,
                    MAX_WINDOW_BYTES >> 20
                ),
            ),
            _ => io::Error::new(ErrorKind::InvalidData, error.to_string()),
        })
    }
}

impl<R: BufRead> Read for ZstdDecoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.frame.can_collect() == 0 {
            if let Some(error) = self.error.take() {
                return Err(error);
            }
            if !self.frame.is_finished() {
                self.decode_block();
            } else if !self.next_frame()? {
                return Ok(0);
            }
        }
        self.frame.read(buffer)
    }
}
