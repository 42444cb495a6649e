//! The table of shunted flows: a BPF array that the daemon maps, so that naming a flow needs no system call.
//!
//! Each queue has a header and buckets of its own. The program writes only [`Bucket::boundary_ns`], and the receive thread
//! writes all the rest, so neither needs a lock. All times are monotonic.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::atomic::{AtomicU16, AtomicU32, AtomicU64};

use libxdp_sys as libbpf;
use rustix::mm::{MapFlags, ProtFlags};

use super::program::create_map;
use super::shunt_key::{KEY_WORDS, ShuntKey};
use crate::ring::shunt::{ShuntReason, ShuntSlot};

/// The buckets of an interface, which take 1 MiB, and the least that each queue gets.
const BUCKETS: u32 = 8192;
const MIN_BUCKETS: u32 = 256;
const MAPPABLE: u32 = 1 << 10;

/// The second in which a queue shunts. The program finds it at the number of the queue.
#[derive(Debug)]
#[repr(C, align(128))]
pub(super) struct Header {
    pub from_ns: AtomicU64,
    pub until_ns: AtomicU64,
}

/// A named direction of a flow.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Slot {
    /// The stamp of the frame that has named it. It is in force if that is in the second of the header, and later than the
    /// boundary of its bucket.
    pub named_ns: AtomicU64,
    pub kind: AtomicU64,
    pub words: [AtomicU32; KEY_WORDS],
    /// 1 for [`ShuntReason::Unwanted`].
    pub is_unwanted: AtomicU16,
    /// See [`ShuntKey::uncounted_bytes`].
    pub uncounted_bytes: AtomicU16,
}

#[derive(Debug)]
#[repr(C, align(128))]
pub(super) struct Bucket {
    /// When a connection with its hash was last opened or closed. The daemon lags, so it may name a connection whose ports
    /// already belong to the next one.
    pub boundary_ns: AtomicU64,
    pub slots: [Slot; 2],
}

const _: () = assert!(size_of::<Header>() == size_of::<Bucket>());

impl Slot {
    fn has(&self, key: &ShuntKey) -> bool {
        self.kind.load(Relaxed) == key.kind
            && self.words.each_ref().map(|word| word.load(Relaxed)) == key.words
    }
}

#[derive(Debug)]
pub(super) struct ShuntTable {
    pub map: OwnedFd,
    /// The secret of the hash, so that a sender cannot choose flows that collide.
    pub multiplier: u64,
    /// The number of headers, which the buckets follow.
    pub headers: u32,
    /// Each queue has 2 to this power of buckets.
    pub bucket_bits: u32,
    start: NonNull<Bucket>,
    entries: u32,
}

// SAFETY: the mapping has only atomics, and belongs to no thread.
unsafe impl Send for ShuntTable {}
// SAFETY: as above.
unsafe impl Sync for ShuntTable {}

impl ShuntTable {
    /// Creates an empty table for so many queues with a socket.
    pub fn new(queues: u32) -> io::Result<Self> {
        let bucket_bits = (BUCKETS / queues).max(MIN_BUCKETS).ilog2();
        let (entries, bytes) = (queues + (queues << bucket_bits), size_of::<Bucket>());
        let kind = libbpf::bpf_map_type_BPF_MAP_TYPE_ARRAY;
        let map = create_map(kind, c"trawl_shunt", bytes as u32, entries, MAPPABLE)?;
        let (length, access) = (entries as usize * bytes, ProtFlags::READ | ProtFlags::WRITE);
        // SAFETY: the kernel chooses the address, so no other memory is replaced.
        let start =
            unsafe { rustix::mm::mmap(std::ptr::null_mut(), length, access, MapFlags::SHARED, &map, 0) }?;
        Ok(Self {
            map,
            multiplier: RandomState::new().hash_one(()) | 1,
            headers: queues,
            bucket_bits,
            start: NonNull::new(start.cast()).ok_or(io::ErrorKind::AddrNotAvailable)?,
            entries,
        })
    }

    fn entry(&self, index: u32) -> NonNull<Bucket> {
        assert!(index < self.entries, "the shunt has no entry {index}");
        // SAFETY: the entry lies in the mapping.
        unsafe { self.start.add(index as usize) }
    }
}

impl Drop for ShuntTable {
    fn drop(&mut self) {
        let length = self.entries as usize * size_of::<Bucket>();
        // SAFETY: this is the whole mapping, and every reference into it has borrowed the table.
        let _ = unsafe { rustix::mm::munmap(self.start.as_ptr().cast(), length) };
    }
}

/// The part of the table that one receive thread writes.
#[derive(Debug)]
pub(super) struct QueueShunt {
    pub table: Arc<ShuntTable>,
    pub queue: u32,
    pub may_cut: bool,
}

impl QueueShunt {
    fn header(&self) -> &Header {
        // SAFETY: the entry is aligned, lives as long as the table, and any bytes are valid for it.
        unsafe { self.table.entry(self.queue).cast().as_ref() }
    }

    fn bucket(&self, ShuntSlot(number): ShuntSlot) -> &Bucket {
        let first = self.table.headers + (self.queue << self.table.bucket_bits);
        // SAFETY: as for the header.
        unsafe { self.table.entry(first + number / 2).as_ref() }
    }

    fn slot(&self, place: ShuntSlot) -> &Slot {
        &self.bucket(place).slots[place.0 as usize % 2]
    }

    /// The key of a frame and its slot, if naming it would take effect. `second` is the one that has its stamp.
    pub fn vacancy(&self, frame: &[u8], stamp_ns: u64, second: &Range<u64>) -> Option<(ShuntKey, ShuntSlot)> {
        let key = ShuntKey::of(frame, self.table.multiplier)?;
        let place =
            ShuntSlot(2 * (key.hash >> (u64::BITS - self.table.bucket_bits)) as u32 + key.side() as u32);
        let (slot, boundary_ns) = (self.slot(place), self.bucket(place).boundary_ns.load(Relaxed));
        let named_ns = slot.named_ns.load(Relaxed);
        // A flow keeps its slot for the whole second, so the program never reads a key that is being replaced.
        let is_vacant = named_ns < second.start || (named_ns <= boundary_ns && slot.has(&key));
        (is_vacant && boundary_ns < stamp_ns).then_some((key, place))
    }

    pub fn name(
        &self,
        frame: &[u8],
        stamp_ns: u64,
        second: &Range<u64>,
        reason: ShuntReason,
    ) -> Option<ShuntSlot> {
        let (key, place) = self.vacancy(frame, stamp_ns, second)?;
        let (header, slot) = (self.header(), self.slot(place));
        if header.until_ns.load(Relaxed) != second.end {
            header.from_ns.store(second.start, Release);
            header.until_ns.store(second.end, Release);
        }
        slot.kind.store(key.kind, Relaxed);
        slot.is_unwanted
            .store((reason == ShuntReason::Unwanted).into(), Relaxed);
        slot.uncounted_bytes.store(key.uncounted_bytes, Relaxed);
        for (word, value) in slot.words.iter().zip(key.words) {
            word.store(value, Relaxed);
        }
        slot.named_ns.store(stamp_ns, Release);
        Some(place)
    }

    pub fn lift(&self, place: ShuntSlot) {
        self.slot(place).named_ns.store(0, Release);
    }
}
