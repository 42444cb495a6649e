//! A nameless file beside the segments, for the live packets of a capture that still reads its past from disk.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use rustix::fs::OFlags;

use crate::encryption::EncryptionKey;
use crate::envelope::{self, EnvelopeFile, Kind};
use crate::file_system::FileSystem;
use crate::pages::Pages;
use crate::ring::DiskRing;

/// Encrypted with a key of its own, and gone when it is dropped.
pub struct Spool {
    file: EnvelopeFile,
    directory: PathBuf,
    keep_free_bytes: u64,
    end: u64,
    buffer: Pages,
}

/// Where bytes are in a spool.
#[derive(Clone, Copy, Debug)]
pub struct Spooled {
    offset: u64,
    room: u64,
}

impl Spool {
    /// # Errors
    /// Those of the system.
    pub fn new(ring: &DiskRing) -> io::Result<Self> {
        // Through the page cache, so that writing does not wait for the disk that is being read.
        let mut options = File::options();
        options.read(true).write(true).mode(0o600);
        let file = options
            .custom_flags(OFlags::TMPFILE.bits().cast_signed())
            .open(&ring.directory)?;
        Ok(Self {
            file: EnvelopeFile::new(file, 0, Some(&EncryptionKey::generate()?)),
            directory: ring.directory.clone(),
            keep_free_bytes: ring.keep_free_bytes(),
            end: 0,
            buffer: Pages::default(),
        })
    }

    /// May take up to half of the room that the rings keep free, since those stop just there.
    ///
    /// # Errors
    /// Those of the system.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<Spooled> {
        if FileSystem::of(&self.directory)?.free_bytes < self.keep_free_bytes / 2 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        envelope::begin(&mut self.buffer);
        self.buffer.extend(bytes);
        self.file.write(Kind::Packets, self.end, &mut self.buffer)?;
        let place = Spooled {
            offset: self.end,
            room: envelope::padded_length(&self.buffer),
        };
        self.end += place.room;
        Ok(place)
    }

    /// Reads bytes, once: their room is freed.
    ///
    /// # Errors
    /// Those of the system, or the bytes have changed.
    pub fn take(&mut self, Spooled { offset, room }: Spooled) -> io::Result<&[u8]> {
        let bytes = self.file.read(Kind::Packets, offset, room, &mut self.buffer)?;
        let hole = rustix::fs::FallocateFlags::PUNCH_HOLE | rustix::fs::FallocateFlags::KEEP_SIZE;
        let _ = rustix::fs::fallocate(&self.file.file, hole, offset, room);
        bytes.ok_or_else(|| io::Error::other("the checksum is wrong"))
    }
}
