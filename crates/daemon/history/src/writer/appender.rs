//! Appends blocks to the newest segment of a ring, and begins the next segment when that is due.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use super::allocation::allocate;
use crate::block::{BlockHeader, Contents, IndexEntry};
use crate::envelope::{self, EnvelopeFile};
use crate::gather::Gather;
use crate::pages::{PAGE, Pages};
use crate::ring::DiskRing;
use crate::segment::{SUMMARY_BYTES, Segment};

/// Each late alert searches the last minutes of the flow history, so the newest indexes of that stay in memory.
const MAX_CACHED_INDEX_BYTES: u64 = 16 << 20;
/// Bounds the index in memory on a quiet link, whose blocks are small.
const MAX_BLOCKS: u64 = 4096;
/// Packets outlive their age by the time that a segment covers, which is at most this share of the age.
const SEGMENTS_PER_AGE: u64 = 16;
/// How much a power loss may take.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Appender<'a> {
    ring: &'a DiskRing,
    files: MutexGuard<'a, ()>,
    /// Its segment is the last of the ring.
    open: Option<OpenSegment>,
    buffer: Pages,
    synced_at: Instant,
    failed_at: Option<Instant>,
}

struct OpenSegment {
    file: EnvelopeFile,
    /// Room that its index will need, at most.
    index_bytes: u64,
}

impl<'a> Appender<'a> {
    pub fn new(ring: &'a DiskRing, files: MutexGuard<'a, ()>) -> Self {
        // The first block tries again, and reports the error.
        let _ = ring.recover(&files);
        Self {
            ring,
            files,
            open: None,
            buffer: Pages::default(),
            synced_at: Instant::now(),
            failed_at: None,
        }
    }

    /// Returns whether the block was written. After a failure the next one begins a new segment.
    pub fn append(&mut self, block: &Contents, packets: Gather<'_>) -> bool {
        if self.failed_at.is_some_and(|at| at.elapsed() < RETRY_INTERVAL) {
            return false;
        }
        let result = self.write(block, packets);
        if result.is_err() {
            self.seal();
        }
        self.failed_at = result.is_err().then(Instant::now);
        let directory = self.ring.directory.display();
        let problem = result
            .err()
            .map(|error| format!("cannot write to {directory}: {error}; retrying every second"));
        self.ring.state.lock().write_problem = problem;
        self.maintain(block.until_ns);
        self.failed_at.is_none()
    }

    fn write(&mut self, block: &Contents, packets: Gather<'_>) -> io::Result<()> {
        let header = BlockHeader {
            contents: Contents {
                keys: block.keys.folded(),
                losses: block.losses.clone(),
                ..*block
            },
            length: packets.padded_length(),
        };
        let encoded = envelope::encode(&header, &[block.extension])?;
        let index_bytes = encoded.len() as u64;
        if !self.has_room(
            block,
            envelope::padded_length(&encoded) + header.length + index_bytes,
        ) {
            self.seal();
        }
        let open = match &mut self.open {
            Some(open) => open,
            None => {
                self.ring.recover(&self.files)?;
                let file = allocate(self.ring)?;
                self.open.insert(OpenSegment {
                    file,
                    index_bytes: PAGE as u64,
                })
            }
        };
        let header_at = newest(self.ring).map_or(0, |segment| segment.summary.end);
        let offset = header_at + envelope::padded_length(&encoded);
        packets.copy_to(&mut self.buffer);
        open.file.write_block(header_at, encoded, &mut self.buffer)?;
        open.index_bytes += index_bytes;

        let mut state = self.ring.state.lock();
        state.packets += block.packets;
        state.cut_off += block.cut_off;
        state.encrypted += block.extension.encrypted.unwrap_or(0);
        if let Some(segment) = state.segments.back_mut() {
            Arc::make_mut(segment).add(Arc::new(IndexEntry { offset, header }), &block.keys);
        }
        self.ring.changed.notify_all();
        Ok(())
    }

    /// Whether the block continues the open segment, and fits into it.
    fn has_room(&self, block: &Contents, bytes: u64) -> bool {
        let Some((open, segment)) = self.open.as_ref().zip(newest(self.ring)) else {
            return false;
        };
        let (period, summary) = (segment.period(), &segment.summary);
        let max_span_ns = self.ring.settings.max_age.as_nanos() as u64 / SEGMENTS_PER_AGE;
        let key = self.ring.settings.key_for_writing();
        period.end == block.from_ns
            && key.is_ok_and(|key| segment.name.key_id == Some(key.id()))
            && period.end - period.start < max_span_ns
            && summary.blocks < MAX_BLOCKS
            && summary.end + bytes + open.index_bytes + SUMMARY_BYTES <= segment.bytes
    }

    /// Flushes the disk's cache and deletes old segments, once a second.
    fn maintain(&mut self, now_ns: u64) {
        // A little less, because blocks of a quiet link come a second apart.
        if self.synced_at.elapsed() < SYNC_INTERVAL.mul_f32(0.75) {
            return;
        }
        self.synced_at = Instant::now();
        if let Some(Err(error)) = self.open.as_ref().map(|open| open.file.file.sync_data()) {
            let directory = self.ring.directory.display();
            self.ring.state.lock().write_problem = Some(format!("cannot flush {directory}: {error}"));
        }
        if let Err(error) = self.ring.save_outages() {
            let problem = format!("cannot save when the link was down: {error}");
            self.ring.state.lock().write_problem.get_or_insert(problem);
        }
        let is_intact = |open: &OpenSegment| {
            let found = open.file.file.metadata().ok();
            found.is_none_or(|found| found.nlink() > 0 && found.len() == self.ring.settings.segment_bytes())
        };
        if !self.open.as_ref().is_none_or(is_intact) {
            tracing::warn!(directory = %self.ring.directory.display(), "the open segment was deleted or truncated; beginning a new one");
            self.seal();
            self.ring.forget_deleted();
        }
        self.ring.expire(&self.files, now_ns, self.open.is_some().into());
    }

    /// Ends the open segment. If that fails, it keeps its index in memory.
    pub fn seal(&mut self) {
        let Some((open, segment)) = self.open.take().zip(newest(self.ring)) else {
            return;
        };
        if segment.is_empty() {
            self.ring.state.lock().segments.pop_back();
            let _ = std::fs::remove_file(&segment.path);
        } else if let Ok(mut sealed) = segment.seal(&open.file) {
            if self.ring.settings.flow_starts.is_none() {
                sealed = sealed.without_index();
            }
            let mut state = self.ring.state.lock();
            if let Some(last) = state.segments.back_mut() {
                *last = Arc::new(sealed);
            }
            state.limit_cached_indexes(MAX_CACHED_INDEX_BYTES);
        }
    }
}

fn newest(ring: &DiskRing) -> Option<Arc<Segment>> {
    ring.state.lock().segments.back().cloned()
}
