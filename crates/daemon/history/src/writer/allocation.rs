//! Finds the room for a new segment: a new file while the ring may grow, else the file of the oldest segment.

use std::fs::{self, File};
use std::io;
use std::sync::Arc;

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use crate::encryption::random;
use crate::envelope::EnvelopeFile;
use crate::file_system::FileSystem;
use crate::pages::open_direct;
use crate::ring::DiskRing;
use crate::segment::{Segment, SegmentName};

/// Adds an empty segment to the ring, with all of its disk space, and returns its file.
pub(super) fn allocate(ring: &DiskRing) -> io::Result<EnvelopeFile> {
    let (settings, bytes) = (&ring.settings, ring.settings.segment_bytes());
    let key = settings.key_for_writing()?;
    // The directory may have been deleted while the daemon runs.
    ring.create_directory()?;
    let name = SegmentName {
        sequence: ring.state.lock().next_sequence,
        salt: u64::from_le_bytes(random()?),
        key_id: Some(key.id()),
    };
    let segment = Segment::empty(&ring.directory, name, bytes, std::slice::from_ref(&key));
    let mut evicted = make_room(ring)?;
    let recycled = evicted.pop_if(|oldest| recycle(oldest, &segment));
    for old in evicted {
        let _ = fs::remove_file(&old.path);
    }
    let file =
        prepare(ring, &segment, recycled.is_some()).inspect_err(|_| drop(fs::remove_file(&segment.path)))?;
    let mut state = ring.state.lock();
    state.next_sequence += 1;
    state.segments.push_back(Arc::new(segment));
    Ok(EnvelopeFile::new(file, name.salt, Some(&key)))
}

/// Takes the oldest segments out of the ring until another one fits into its size and into the disk.
fn make_room(ring: &DiskRing) -> io::Result<Vec<Arc<Segment>>> {
    let (settings, needed) = (&ring.settings, ring.settings.segment_bytes());
    let (free, keep_free) = (
        FileSystem::of(&ring.directory)?.free_bytes,
        ring.keep_free_bytes(),
    );
    let mut state = ring.state.lock();
    let mut used = state.bytes();
    // What it had before is not growth, although a segment that ended early has given its room back.
    state.peak_bytes = state.peak_bytes.max(used.next_multiple_of(needed));
    let allowed = match settings.flow_starts {
        Some(_) => (used + free).saturating_sub(keep_free),
        None => state.peak_bytes.max(used + free.saturating_sub(keep_free)),
    };
    let limit = settings.bytes.min(allowed).min(used + free);
    state.space_problem = (limit + needed < settings.bytes && settings.flow_starts.is_none()).then(|| {
        let (directory, mib) = (ring.directory.display(), |bytes: u64| bytes >> 20);
        format!(
            "the disk of {directory} has room for {} of {} MiB; free disk space, or lower --disk-history or --disk-history-keep-free",
            mib(limit),
            mib(settings.bytes)
        )
    });
    if limit < needed {
        let kept = if free < needed {
            ""
        } else if settings.flow_starts.is_some() {
            " beyond the reserve for the archive"
        } else {
            " beyond --disk-history-keep-free"
        };
        return Err(io::Error::other(format!("no space left{kept}")));
    }
    let mut evicted = Vec::new();
    while used + needed > limit
        && let Some(oldest) = state.segments.pop_front()
    {
        used -= oldest.bytes;
        state.has_evicted = true;
        evicted.push(oldest);
    }
    Ok(evicted)
}

/// Gives the file of an old segment to a new one, unless it is being read.
fn recycle(old: &Segment, new: &Segment) -> bool {
    File::open(&old.path)
        .is_ok_and(|file| file.try_lock().is_ok() && fs::rename(&old.path, &new.path).is_ok())
}

fn prepare(ring: &DiskRing, segment: &Segment, is_recycled: bool) -> io::Result<File> {
    let file = open_direct(File::options().read(true).write(true).create(true), &segment.path)?;
    if is_recycled {
        // Keeps the space. Otherwise old packets would stay beyond their age where no new ones come.
        let _ = fallocate(&file, FallocateFlags::ZERO_RANGE, 0, segment.bytes);
    }
    match fallocate(&file, FallocateFlags::empty(), 0, segment.bytes) {
        Ok(()) | Err(Errno::OPNOTSUPP) => file.set_len(segment.bytes)?,
        Err(error) => return Err(error.into()),
    }
    File::open(&ring.directory)?.sync_all()?;
    Ok(file)
}
