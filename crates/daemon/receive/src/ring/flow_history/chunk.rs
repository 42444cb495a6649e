//! Consecutive frames of one queue in the flow history.

use std::ops::Range;

use crate::ring::prefetch::prefetch_bytes;
use crate::ring::queue::Frame;

/// A chunk is passed on when it has so many bytes.
const FULL_BYTES: usize = 60 << 10;
/// The room of a new chunk.
const CAPACITY: usize = FULL_BYTES + (2 << 10);
const INITIAL_HASHES: usize = FULL_BYTES / 256;
/// Stamp, length on the wire, and length with flag.
const HEADER_BYTES: usize = 16;
const BULK_FLAG: u32 = 1 << 31;
/// Enough for the headers of a frame in tunnels.
const BULK_HEAD_BYTES: usize = 256;
/// What a chunk takes beside its frames.
const OVERHEAD_BYTES: u64 = 128;

/// The second of the clock that has this time.
#[inline]
pub fn whole_second(ns: u64) -> Range<u64> {
    const SECOND_NS: u64 = 1_000_000_000;
    let start = ns - ns % SECOND_NS;
    start..start + SECOND_NS
}

/// A frame in a chunk.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// Of its flow, as the flow tables have it.
    pub hash: u64,
    pub frame: Frame<'a>,
    /// It has only its headers, and says that its flow lacks frames from here to the end of the second.
    pub marks_bulk: bool,
}

impl Record<'_> {
    /// The mark that stands for this frame, and for the later ones of its flow in the same second.
    #[must_use]
    pub fn as_mark(mut self) -> Self {
        self.frame.bytes = &self.frame.bytes[..self.frame.bytes.len().min(BULK_HEAD_BYTES)];
        self.marks_bulk = true;
        self
    }

    /// The memory that the record takes in a chunk.
    pub(super) fn size(&self) -> u64 {
        (self.frame.bytes.len() + HEADER_BYTES + size_of::<u64>() + size_of::<u32>()) as u64
    }
}

#[derive(Debug, Default)]
pub struct Chunk {
    bytes: Vec<u8>,
    /// Apart from the frames, so that a search for a flow reads little memory.
    hashes: Vec<u64>,
    /// Where each record begins in `bytes`.
    starts: Vec<u32>,
    /// The hashes of the tunnels of frames, each with the place of its frame, in that order.
    outer_hashes: Vec<(usize, u64)>,
    pub first_ns: u64,
    pub last_ns: u64,
    pub(super) is_reduced: bool,
}

impl Chunk {
    #[inline]
    pub fn push(
        &mut self,
        Record {
            hash,
            frame,
            marks_bulk,
        }: &Record<'_>,
    ) {
        if self.bytes.is_empty() {
            self.bytes.reserve(CAPACITY);
            self.hashes.reserve(INITIAL_HASHES);
            self.starts.reserve(INITIAL_HASHES);
            self.first_ns = frame.stamp_ns;
        }
        self.last_ns = frame.stamp_ns;
        let (length, flag) = match marks_bulk {
            true => (frame.bytes.len().min(BULK_HEAD_BYTES), BULK_FLAG),
            false => (frame.bytes.len(), 0),
        };
        let lengths = u64::from(frame.wire_length) << 32 | u64::from(length as u32 | flag);
        let header = [frame.stamp_ns.to_ne_bytes(), lengths.to_ne_bytes()];
        self.hashes.push(*hash);
        self.starts.push(self.bytes.len() as u32);
        self.bytes.extend_from_slice(header.as_flattened());
        self.bytes.extend_from_slice(&frame.bytes[..length]);
    }

    #[inline]
    pub fn records(&self) -> impl Iterator<Item = Record<'_>> {
        (0..self.hashes.len()).map_while(|place| self.record(place))
    }

    #[inline]
    fn record(&self, place: usize) -> Option<Record<'_>> {
        let (header, rest) =
            self.bytes[*self.starts.get(place)? as usize..].split_at_checked(HEADER_BYTES)?;
        let words = header.as_chunks().0;
        let [stamp_ns, lengths] = [0, 1].map(|word| u64::from_ne_bytes(words[word]));
        let frame = Frame {
            bytes: rest.get(..(lengths as u32 & !BULK_FLAG) as usize)?,
            wire_length: (lengths >> 32) as u32,
            stamp_ns,
            unfinished_checksum: false,
        };
        Some(Record {
            hash: self.hashes[place],
            frame,
            marks_bulk: lengths as u32 & BULK_FLAG != 0,
        })
    }

    /// The records of the flows and tunnels that `is_wanted` accepts. It reads no other record.
    pub fn records_of(&self, is_wanted: impl Fn(u64) -> bool) -> impl Iterator<Item = Record<'_>> {
        let has_tunnels = !self.outer_hashes.is_empty();
        let places = self.hashes.iter().enumerate().filter(move |(place, hash)| {
            is_wanted(**hash) || (has_tunnels && self.outer_hashes(*place).any(&is_wanted))
        });
        places.filter_map(|(place, _)| self.record(place))
    }

    /// Notes that the last frame also belongs to this flow.
    pub fn push_outer_hash(&mut self, hash: u64) {
        self.outer_hashes.push((self.hashes.len() - 1, hash));
    }

    /// The tunnels of the frame at this place.
    pub fn outer_hashes(&self, place: usize) -> impl Iterator<Item = u64> {
        let later = &self.outer_hashes[self.outer_hashes.partition_point(|(own, _)| *own < place)..];
        later
            .iter()
            .map_while(move |(own, hash)| (*own == place).then_some(*hash))
    }

    /// Passes the hashes of all its flows and tunnels to `each`.
    #[inline]
    pub fn visit_hashes(&self, mut each: impl FnMut(u64)) {
        self.hashes.iter().for_each(|hash| each(*hash));
        self.outer_hashes.iter().for_each(|(_, hash)| each(*hash));
    }

    /// Starts loading its hashes.
    #[inline]
    pub fn prefetch_hashes(&self) {
        prefetch_bytes(self.hashes.as_ptr().cast(), size_of_val(&self.hashes[..]));
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    #[inline]
    pub fn is_full(&self) -> bool {
        self.bytes.len() >= FULL_BYTES
    }

    /// The memory that it takes.
    pub fn size(&self) -> u64 {
        (self.bytes.capacity()
            + self.starts.capacity() * size_of::<u32>()
            + (self.hashes.capacity() + 2 * self.outer_hashes.capacity()) * size_of::<u64>()) as u64
            + OVERHEAD_BYTES
    }

    /// Frees the room of a chunk that is not full. Full chunks keep one size, so that each reuses the memory of another.
    pub(super) fn compact(mut self) -> Self {
        if !self.is_full() {
            (self.bytes, self.hashes) = (self.bytes.clone(), self.hashes.clone());
            self.starts = self.starts.clone();
        }
        self
    }

    /// Keeps only its memory. `None` unless that suits a full chunk, so that a burst does not enlarge all later ones.
    pub(super) fn into_reusable(mut self) -> Option<Self> {
        if self.bytes.capacity() != CAPACITY
            || self.hashes.capacity() > 2 * self.hashes.len().max(INITIAL_HASHES)
        {
            return None;
        }
        self.bytes.clear();
        self.hashes.clear();
        self.starts.clear();
        Some(Self {
            bytes: self.bytes,
            hashes: self.hashes,
            starts: self.starts,
            ..Self::default()
        })
    }

    /// A chunk for the long tier, with what `keep` makes of each record.
    pub(super) fn reduced<'a>(&'a self, mut keep: impl FnMut(Record<'a>) -> Option<Record<'a>>) -> Self {
        let mut part = Self {
            is_reduced: true,
            ..Self::default()
        };
        for (place, record) in self
            .records()
            .enumerate()
            .filter_map(|(place, record)| Some((place, keep(record)?)))
        {
            part.push(&record);
            self.outer_hashes(place)
                .for_each(|hash| part.push_outer_hash(hash));
        }
        part.compact()
    }
}
