//! The memory that writer and reader share. A change needs a new [`VERSION`] and a new feature of the daemon.
//!
//! A ring is a sequence of blocks, and a *position* counts its bytes from the start of the feed. A table says which block
//! of the memory holds each block of the sequence. The writer reuses the block that was freed last, so a reader that keeps
//! up finds its packets in the CPU's cache, and one that falls behind still has the whole ring.

use core::sync::atomic::{AtomicU32, AtomicU64};

/// Begins every [`Grant`].
pub const VERSION: u32 = 1;
/// The name under which programs open a feed.
pub const INTERFACE: &str = "trawl0";
/// Memory of a ring: a quarter of a second at 1 Gbit/s. Encrypted bulk may fill only half of it.
pub const DEFAULT_RING_BYTES: u64 = 32 << 20;
pub const MAX_RINGS: u32 = 64;
pub const BLOCK_BYTES: usize = 128 << 10;
/// The reader keeps the block of its last packet, so a ring needs several.
pub const MIN_BLOCKS: u32 = 4;
pub const MAX_BLOCKS: u32 = 4096;
/// Size and alignment of a record's header: the time stamp, then the stored length and the length on the wire.
pub const RECORD_HEADER: usize = 16;
/// Longer frames are truncated. Every block keeps room for an [`END_OF_BLOCK`].
pub const MAX_FRAME_BYTES: usize = BLOCK_BYTES - 2 * RECORD_HEADER;
/// In place of a stored length: the next record begins the next block.
pub const END_OF_BLOCK: u32 = u32::MAX;
/// What a reader asks for when it has had no ring yet.
pub const ANY_RING: u32 = u32::MAX;
const HEADER_BYTES: usize = 32 << 10;

/// The beginning of a ring. Only the writer can change it.
#[repr(C, align(64))]
pub struct Header {
    /// The position after the last complete record.
    pub head: AtomicU64,
    /// The newest [`Cursor::position`] that the writer has accepted. Nothing after it is overwritten.
    pub tail: AtomicU64,
    /// Packets for which the ring had no room.
    pub dropped: AtomicU64,
    _rest_of_line: [u64; 5],
    /// The block in memory, by the number of a block in the sequence, modulo the number of blocks.
    pub table: [AtomicU32; MAX_BLOCKS as usize],
}

const _: () = assert!(size_of::<Header>() <= HEADER_BYTES);

/// What the reader of a ring tells the writer. It can hold anything.
#[repr(C, align(128))]
pub struct Cursor {
    /// The position after the last packet that the program was given. That packet may still be in use.
    pub position: AtomicU64,
    /// Packets that all readers of the ring have taken.
    pub packets: AtomicU64,
    /// Those of them that a BPF filter of the program has discarded.
    pub discarded: AtomicU64,
    /// The fields above change with every packet, and the writer reads the one below after every batch.
    _other_lines: [u64; 13],
    /// The writer rings the doorbell when the head reaches this position.
    pub wake_at: AtomicU64,
}

/// The sizes of a feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Geometry {
    rings: u32,
    blocks: u32,
}

impl Geometry {
    /// `None` outside the limits.
    pub fn new(rings: u32, ring_bytes: u64) -> Option<Self> {
        let blocks = u32::try_from(ring_bytes / BLOCK_BYTES as u64).ok()?;
        let is_valid = (1..=MAX_RINGS).contains(&rings) && (MIN_BLOCKS..=MAX_BLOCKS).contains(&blocks);
        is_valid.then_some(Self { rings, blocks })
    }

    pub fn rings(self) -> u32 {
        self.rings
    }

    pub fn ring_bytes(self) -> u64 {
        u64::from(self.blocks) * BLOCK_BYTES as u64
    }

    /// Size of the file with the packets of all rings.
    pub fn data_bytes(self) -> usize {
        self.rings as usize * self.stride()
    }

    /// Size of the file with their cursors.
    pub fn cursor_bytes(self) -> usize {
        self.rings as usize * size_of::<Cursor>()
    }

    fn stride(self) -> usize {
        HEADER_BYTES + self.blocks as usize * BLOCK_BYTES
    }
}

/// The message with which a reader gets its ring, beside the descriptors of data, cursors and doorbell.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub struct Grant {
    pub version: u32,
    pub ring: u32,
    pub rings: u32,
    pub blocks: u32,
}

impl Grant {
    pub fn new(geometry: Geometry, ring: u32) -> Self {
        Self {
            version: VERSION,
            ring,
            rings: geometry.rings,
            blocks: geometry.blocks,
        }
    }

    /// `None` when the message is invalid.
    pub fn geometry(self) -> Option<Geometry> {
        let geometry = Geometry::new(self.rings, u64::from(self.blocks) * BLOCK_BYTES as u64);
        geometry.filter(|_| self.version == VERSION && self.ring < self.rings)
    }
}

/// One ring in mapped memory.
#[derive(Clone, Copy, Debug)]
pub struct Ring {
    start: *mut u8,
    cursor: *const Cursor,
    blocks: u32,
}

// SAFETY: the memory is shared with other processes anyway, and belongs to no thread.
unsafe impl Send for Ring {}

impl Ring {
    /// The ring with this number.
    ///
    /// # Safety
    /// `data` and `cursors` are mappings of the sizes of `geometry` that outlive the ring and its copies, and `number` is
    /// one of its rings.
    pub unsafe fn at(data: *mut u8, cursors: *mut u8, geometry: Geometry, number: u32) -> Self {
        Self {
            start: data.wrapping_add(number as usize * geometry.stride()),
            cursor: cursors.cast::<Cursor>().wrapping_add(number as usize),
            blocks: geometry.blocks,
        }
    }

    pub fn header(&self) -> &Header {
        // SAFETY: it lies in the mapping, is aligned, and any bytes are valid for it.
        unsafe { &*self.start.cast() }
    }

    pub fn cursor(&self) -> &Cursor {
        // SAFETY: as for the header.
        unsafe { &*self.cursor }
    }

    pub fn blocks(&self) -> u32 {
        self.blocks
    }

    /// The entry of the table for the block that holds a position.
    pub fn table_entry(&self, position: u64) -> &AtomicU32 {
        let sequence = position / BLOCK_BYTES as u64;
        &self.header().table[(sequence % u64::from(self.blocks)) as usize]
    }

    /// The first byte of a block in memory. Any number gives one of this ring.
    pub fn block(&self, number: u32) -> *mut u8 {
        let offset = (number % self.blocks) as usize * BLOCK_BYTES;
        self.start.wrapping_add(HEADER_BYTES + offset)
    }
}

/// The bytes that a record with a frame of this length takes.
pub const fn record_bytes(stored: usize) -> usize {
    RECORD_HEADER + stored.next_multiple_of(RECORD_HEADER)
}

/// Where a position lies in its block.
pub const fn offset_of(position: u64) -> usize {
    (position % BLOCK_BYTES as u64) as usize
}

/// The first position of the block after that of `position`.
pub const fn next_block(position: u64) -> u64 {
    (position | (BLOCK_BYTES as u64 - 1)).wrapping_add(1)
}
