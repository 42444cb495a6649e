//! A run: consecutive frames of one queue on their way to the disk.
//!
//! The receive thread hashes the keys of the index, while each frame is in its cache. The writer divides runs among blocks,
//! and encrypts them.

use std::net::IpAddr;
use std::ops::Range;
use std::sync::{Arc, Weak};

use trawl_filter::IndexKey;

use crate::block::Packet;
use crate::bloom::{self, Bloom};
use crate::gather::Part;
use crate::pages::{PAGE, Pages};
use crate::record::RecordHeader;

/// Memory with records that does not change while it is referred to.
pub type SharedBytes = Arc<dyn AsRef<[u8]> + Send + Sync>;

/// Why a frame is not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    BeyondCutOff,
    EncryptedBulk,
}

/// The sums over some frames.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub bytes: u32,
    pub packets: u16,
    pub cut_off: u16,
    pub encrypted: u16,
}

#[derive(Clone, Copy, Debug)]
struct RunFrame {
    stamp_ns: u64,
    /// The sums over the frames before it.
    before: Counts,
    /// Its place in [`Run::flows`], if it is stored.
    flow: Option<u16>,
}

/// Frames that have the keys of the first of them.
#[derive(Debug)]
struct IndexedFlow {
    frames: Range<u16>,
    keys: Range<u32>,
}

/// Some bytes of the records.
#[derive(Debug)]
struct Piece {
    /// `None` for [`Run::copied`]. The reference is weak, so that a slow disk takes no memory from the history.
    shared: Option<Weak<dyn AsRef<[u8]> + Send + Sync>>,
    range: Range<usize>,
}

/// Frames are added one by one, and the bytes of their records in pieces of any length.
#[derive(Debug, Default)]
pub struct Run {
    frames: Vec<RunFrame>,
    counts: Counts,
    flows: Vec<IndexedFlow>,
    keys: Vec<u64>,
    pieces: Vec<Piece>,
    copied: Pages,
    /// The copied bytes from here on are in no piece yet.
    piece_start: usize,
}

impl Run {
    /// It must be passed on before it has twice as many frames.
    pub const FULL_FRAMES: usize = 1 << 14;

    pub fn clear(&mut self) {
        self.frames.clear();
        self.flows.clear();
        self.keys.clear();
        self.pieces.clear();
        (self.counts, self.piece_start) = (Counts::default(), 0);
        self.copied.resize(0);
    }

    /// Adds a frame, but not the bytes of its record. It is not indexed again if the frame `keys_age` frames before it,
    /// which has all of its keys, is in the run.
    #[inline]
    pub fn add(&mut self, stamp_ns: u64, frame: &[u8], record_bytes: usize, keys_age: u16) {
        let number = self.frames.len() as u16;
        let earlier = number
            .checked_sub(keys_age)
            .and_then(|earlier| self.frames.get(usize::from(earlier))?.flow);
        let flow = earlier.unwrap_or_else(|| self.index(frame, number));
        self.flows[usize::from(flow)].frames.end = number + 1;
        self.push(stamp_ns, Some(flow));
        self.counts.bytes += record_bytes as u32;
        self.counts.packets += 1;
    }

    /// Adds a frame with a copy of its bytes.
    #[inline]
    pub fn add_copy(&mut self, stamp_ns: u64, frame: &[u8], wire_length: u32, keys_age: u16) {
        self.add_record(stamp_ns, frame, wire_length, keys_age, false);
    }

    /// Adds a copy of a frame of the flow history, or of the headers that mark bulk there.
    pub fn add_flow_start(&mut self, packet: &Packet<'_>, marks_bulk: bool) {
        self.add_record(
            packet.stamp_ns,
            packet.bytes,
            packet.wire_length,
            u16::MAX,
            marks_bulk,
        );
    }

    #[inline]
    fn add_record(&mut self, stamp_ns: u64, frame: &[u8], wire_length: u32, keys_age: u16, marks_bulk: bool) {
        self.add(stamp_ns, frame, RecordHeader::BYTES + frame.len(), keys_age);
        let header = RecordHeader {
            stamp_ns,
            wire_length,
            length: frame.len(),
            padding: 0,
            unfinished_checksum: false,
            marks_bulk,
        };
        self.copied.extend(&header.to_bytes());
        self.copy(frame);
    }

    /// Names one host of each flow whose frames the run cuts, in the index of each of its blocks. `None` stands for any host.
    /// Must be called before the first frame is added.
    pub fn name_cut_hosts(&mut self, hosts: impl Iterator<Item = Option<IpAddr>>) {
        self.keys.extend(hosts.flat_map(bloom::gave_way_hashes));
        self.flows.push(IndexedFlow {
            frames: 0..u16::MAX,
            keys: 0..self.keys.len() as u32,
        });
    }

    /// Counts a frame that is not stored.
    #[inline]
    pub fn add_cut(&mut self, stamp_ns: u64, cut: Cut) {
        self.push(stamp_ns, None);
        self.counts.cut_off += u16::from(cut == Cut::BeyondCutOff);
        self.counts.encrypted += u16::from(cut == Cut::EncryptedBulk);
    }

    #[inline]
    fn push(&mut self, stamp_ns: u64, flow: Option<u16>) {
        let before = self.counts;
        self.frames.push(RunFrame {
            stamp_ns,
            before,
            flow,
        });
    }

    fn index(&mut self, frame: &[u8], number: u16) -> u16 {
        let first = self.keys.len() as u32;
        IndexKey::visit(frame, |key| self.keys.push(bloom::hash(key)));
        self.flows.push(IndexedFlow {
            frames: number..number,
            keys: first..self.keys.len() as u32,
        });
        (self.flows.len() - 1) as u16
    }

    /// Copies the next bytes of the records.
    #[inline]
    pub fn copy(&mut self, bytes: &[u8]) {
        self.copied.extend(bytes);
    }

    /// Refers to the next bytes of the records. Their frames are lost if the memory is dropped before it is written, or is
    /// `None` because it was dropped already.
    pub fn share(&mut self, memory: Option<&SharedBytes>, range: Range<usize>) {
        self.end_piece();
        self.pieces.push(Piece {
            shared: Some(memory.map_or(Weak::<[u8; 0]>::new(), Arc::downgrade)),
            range,
        });
    }

    /// Must be called after the last bytes were copied.
    pub fn end_piece(&mut self) {
        let range = std::mem::replace(&mut self.piece_start, self.copied.len())..self.copied.len();
        if !range.is_empty() {
            self.pieces.push(Piece { shared: None, range });
        }
    }

    /// The number of its frames, including those that are not stored.
    #[must_use]
    #[inline]
    pub fn frames(&self) -> usize {
        self.frames.len()
    }

    /// The bytes of its records.
    #[must_use]
    #[inline]
    pub fn bytes(&self) -> usize {
        self.counts.bytes as usize
    }

    /// The memory that it fills, without what it shares.
    #[must_use]
    #[inline]
    pub fn memory(&self) -> usize {
        let lists =
            size_of_val(&self.frames[..]) + size_of_val(&self.flows[..]) + size_of_val(&self.keys[..]);
        lists + size_of_val(&self.pieces[..]) + self.copied.len() + PAGE
    }

    pub(crate) fn stamp_ns(&self, frame: usize) -> u64 {
        self.frames[frame].stamp_ns
    }

    pub(crate) fn frames_before(&self, ns: u64) -> usize {
        // Most times lie at an end of the run, and the frames between them have left the cache.
        match &self.frames[..] {
            [first, ..] if first.stamp_ns >= ns => 0,
            [.., before, last] if before.stamp_ns < ns => self.frames() - usize::from(last.stamp_ns >= ns),
            frames => frames.partition_point(|frame| frame.stamp_ns < ns),
        }
    }

    /// The end of the frames from `first` on that have room in so many bytes.
    pub(crate) fn frames_within(&self, first: usize, bytes: usize) -> usize {
        let end = self.before(first).bytes as usize + bytes;
        if self.bytes() <= end {
            return self.frames();
        }
        self.frames
            .partition_point(|frame| frame.before.bytes as usize <= end)
            - 1
    }

    fn before(&self, frame: usize) -> Counts {
        self.frames.get(frame).map_or(self.counts, |frame| frame.before)
    }

    pub(crate) fn counts(&self, frames: &Range<usize>) -> Counts {
        let (first, end) = (self.before(frames.start), self.before(frames.end));
        Counts {
            bytes: end.bytes - first.bytes,
            packets: end.packets - first.packets,
            cut_off: end.cut_off - first.cut_off,
            encrypted: end.encrypted - first.encrypted,
        }
    }

    pub(crate) fn insert_keys(&self, frames: &Range<usize>, keys: &mut Bloom) {
        let begun = self
            .flows
            .iter()
            .take_while(|flow| usize::from(flow.frames.start) < frames.end);
        for flow in begun.filter(|flow| usize::from(flow.frames.end) > frames.start) {
            let hashes = &self.keys[flow.keys.start as usize..flow.keys.end as usize];
            hashes.iter().for_each(|hash| keys.insert_hash(*hash));
        }
    }

    /// Pins the records of some frames. `None` when a part of them was dropped.
    pub(crate) fn pin(&self, frames: &Range<usize>) -> Option<Vec<Part<'_>>> {
        let wanted = self.before(frames.start).bytes as usize..self.before(frames.end).bytes as usize;
        let (mut parts, mut offset) = (Vec::new(), 0);
        for piece in &self.pieces {
            let place = |at: usize| piece.range.start + at.saturating_sub(offset).min(piece.range.len());
            let range = place(wanted.start)..place(wanted.end);
            offset += piece.range.len();
            if !range.is_empty() {
                parts.push(match &piece.shared {
                    Some(memory) => Part::Shared(memory.upgrade()?, range),
                    None => Part::Borrowed(&self.copied[range]),
                });
            }
        }
        (offset >= wanted.end).then_some(parts)
    }
}
