//! Everything in a file of the history is in an envelope that begins at a page, and is encrypted. Releases up to
//! 0.4.0 also wrote envelopes with only a checksum.
//!
//! The check includes the salt of the file and the offset. So nothing that a recycled file had before is valid, and
//! neither is a packet that looks like an envelope.

use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};

use ::ring::aead::{Aad, LessSafeKey, Nonce};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::block::Extension;
use crate::encryption::{EncryptionKey, random, timed};
use crate::pages::{PAGE, Pages, write_slices_at};

/// Kind, length, nonce, and the tag of AES-GCM or a CRC-32.
pub(crate) const HEADER: usize = 4 + 4 + 12 + 16;
/// More than the largest index.
const MAX_BYTES: usize = 64 << 20;

/// What an envelope has.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Header,
    Packets,
    Index,
    Summary,
}

impl Kind {
    pub fn magic(self) -> [u8; 4] {
        match self {
            Self::Header => *b"TrH1",
            Self::Packets => *b"TrP1",
            Self::Index => *b"TrI1",
            Self::Summary => *b"TrS1",
        }
    }
}

/// The value in an envelope.
pub(crate) struct Decoded<T> {
    pub value: T,
    /// One for each block or segment that the value describes. Empty in format version 1.
    pub extensions: Vec<Extension>,
    /// The offset behind the envelope.
    pub end: u64,
}

/// A file of envelopes. Without a key, it can only be read.
pub(crate) struct EnvelopeFile {
    pub file: File,
    salt: u64,
    cipher: Option<Box<LessSafeKey>>,
    read_bytes: AtomicU64,
}

/// Empties a buffer, except for the room of the header.
pub(crate) fn begin(buffer: &mut Pages) {
    buffer.resize(HEADER);
}

/// A buffer with a value, for [`EnvelopeFile::write`].
pub(crate) fn encode(value: &impl Serialize, extensions: &[Extension]) -> io::Result<Pages> {
    let mut buffer = Pages::default();
    begin(&mut buffer);
    buffer.extend(&postcard::to_allocvec(&(value, extensions)).map_err(io::Error::other)?);
    Ok(buffer)
}

/// Bytes that a buffer takes in the file.
pub(crate) fn padded_length(buffer: &Pages) -> u64 {
    buffer.len().next_multiple_of(PAGE) as u64
}

impl EnvelopeFile {
    pub fn new(file: File, salt: u64, key: Option<&EncryptionKey>) -> Self {
        Self {
            file,
            salt,
            cipher: key.map(|key| Box::new(key.cipher(salt))),
            read_bytes: AtomicU64::new(0),
        }
    }

    /// Fills in the header of a buffer, and encrypts it in place.
    pub fn protect(&self, kind: Kind, offset: u64, buffer: &mut Pages) -> io::Result<()> {
        let cipher = self
            .cipher
            .as_ref()
            .ok_or_else(|| io::Error::other("it has no key"))?;
        let (header, payload) = buffer.split_at_mut(HEADER);
        header[..4].copy_from_slice(&kind.magic());
        header[4..8].copy_from_slice(&(payload.len() as u32).to_le_bytes());
        // Random, because recovery writes to offsets that a torn write may have used.
        let (nonce, associated_data) = (random::<12>()?, self.associated_data(header, offset));
        header[8..20].copy_from_slice(&nonce);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = timed(|| cipher.seal_in_place_separate_tag(nonce, Aad::from(associated_data), payload))
            .map_err(|_| io::Error::other("too large to encrypt"))?;
        header[20..].copy_from_slice(tag.as_ref());
        buffer.pad();
        Ok(())
    }

    /// Encrypts the header and the packets of a block in place, and writes them with one request. `buffer` may be empty.
    pub fn write_block(&self, offset: u64, mut header: Pages, buffer: &mut Pages) -> io::Result<()> {
        self.protect(Kind::Header, offset, &mut header)?;
        if !buffer.is_empty() {
            self.protect(Kind::Packets, offset + header.len() as u64, buffer)?;
        }
        write_slices_at(
            &self.file,
            &mut [IoSlice::new(&header), IoSlice::new(buffer)],
            offset,
        )
    }

    /// Protects and writes a buffer.
    pub fn write(&self, kind: Kind, offset: u64, buffer: &mut Pages) -> io::Result<()> {
        self.protect(kind, offset, buffer)?;
        self.file.write_all_at(buffer, offset)
    }

    /// Reads the payload of an envelope that takes at least `room` bytes. `None` when it is not valid.
    pub fn read<'a>(
        &self,
        kind: Kind,
        offset: u64,
        room: u64,
        buffer: &'a mut Pages,
    ) -> io::Result<Option<&'a [u8]>> {
        let room = usize::try_from(room).unwrap_or(MAX_BYTES).clamp(PAGE, MAX_BYTES);
        if !self.fill(offset, room, buffer)? || buffer[..4] != kind.magic() {
            return Ok(None);
        }
        let end = HEADER + u32::from_le_bytes(field(buffer, 4)) as usize;
        if end > room && (end > MAX_BYTES || !self.fill(offset, end.next_multiple_of(PAGE), buffer)?) {
            return Ok(None);
        }
        Ok(self
            .unprotect(kind, offset, buffer)
            .map(|payload| &buffer[payload]))
    }

    /// Checks the envelope at the start of bytes that were read at `offset`, and decrypts it in place. Returns where
    /// in them its payload is, or `None` when it is not valid. An invalid payload may be erased.
    pub fn unprotect(&self, kind: Kind, offset: u64, bytes: &mut [u8]) -> Option<Range<usize>> {
        let (header, rest) = bytes.split_at_mut_checked(HEADER)?;
        let payload = rest.get_mut(..u32::from_le_bytes(field(header, 4)) as usize)?;
        if header[..4] != kind.magic() {
            return None;
        }
        let associated_data = self.associated_data(header, offset);
        let is_valid = match &self.cipher {
            Some(cipher) => {
                let nonce = Nonce::assume_unique_for_key(field(header, 8));
                let (associated_data, tag) = (Aad::from(associated_data), field::<16>(header, 20).into());
                timed(|| {
                    cipher
                        .open_in_place_separate_tag(nonce, associated_data, tag, payload, 0..)
                        .is_ok()
                })
            }
            None => field(header, 20) == checksum(&associated_data, payload),
        };
        is_valid.then_some(HEADER..HEADER + payload.len())
    }

    /// Reads the value in the envelope at `offset`.
    pub fn decode<T: DeserializeOwned>(&self, kind: Kind, offset: u64) -> io::Result<Option<Decoded<T>>> {
        let mut buffer = Pages::default();
        let payload = self.read(kind, offset, 0, &mut buffer)?;
        let decoded = payload.and_then(|payload| match postcard::take_from_bytes(payload).ok()? {
            (value, []) => Some((value, Vec::new())),
            (value, rest) => Some((value, postcard::from_bytes(rest).ok()?)),
        });
        Ok(decoded.map(|(value, extensions)| Decoded {
            value,
            extensions,
            end: offset + padded_length(&buffer),
        }))
    }

    /// Returns false when the file ends before.
    pub fn fill(&self, offset: u64, length: usize, buffer: &mut Pages) -> io::Result<bool> {
        buffer.resize(length);
        self.read_at(offset, buffer)
    }

    /// The same for a buffer of a fixed size, which must begin at a page boundary.
    pub fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<bool> {
        self.read_bytes.fetch_add(buffer.len() as u64, Ordering::Relaxed);
        match self.file.read_exact_at(buffer, offset) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            read => read.map(|()| true),
        }
    }

    /// The bytes that were read since the last call.
    pub fn take_read_bytes(&self) -> u64 {
        self.read_bytes.swap(0, Ordering::Relaxed)
    }

    fn associated_data(&self, header: &[u8], offset: u64) -> Vec<u8> {
        [&header[..8], &self.salt.to_le_bytes(), &offset.to_le_bytes()].concat()
    }
}

fn field<const N: usize>(header: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|index| header[at + index])
}

fn checksum(associated_data: &[u8], payload: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(associated_data);
    hasher.update(payload);
    hasher.finalize().to_le_bytes()
}
