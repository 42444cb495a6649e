//! Frame memory that is shared between the receive thread and the threads that write or send held frames.

use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

/// A handle to the frame memory of one queue. The memory stays mapped while a handle exists, also after the socket
/// was closed.
#[derive(Clone, Debug)]
pub struct FrameMemory(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    id: u32,
    base: NonNull<u8>,
    length: usize,
    /// Unmaps the memory when it is dropped.
    _owner: Box<dyn MappingOwner>,
}

/// A value that keeps the memory mapped.
pub(crate) trait MappingOwner: std::fmt::Debug + Send + Sync {}

/// For rings whose frames are always copied: there is no memory to keep.
impl MappingOwner for () {}

// SAFETY: the memory is read through `bytes` alone, and held bytes are not written.
unsafe impl Send for Inner {}
// SAFETY: as above.
unsafe impl Sync for Inner {}

impl FrameMemory {
    /// Creates a handle with a unique id.
    ///
    /// # Safety
    /// `base` points to `length` bytes that stay mapped at that address as long as `owner` lives. The creator of a
    /// [`HeldBuffer`] for this memory guarantees that its bytes are initialised, and not written until the buffer is
    /// released.
    pub(super) unsafe fn new(base: NonNull<u8>, length: usize, owner: Box<dyn MappingOwner>) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        Self(Arc::new(Inner {
            id: NEXT.fetch_add(1, Ordering::Relaxed),
            base,
            length,
            _owner: owner,
        }))
    }

    /// A handle to no memory, for rings whose frames are copied.
    pub(super) fn none() -> Self {
        static NONE: OnceLock<FrameMemory> = OnceLock::new();
        // SAFETY: zero bytes, so none can be unmapped or written.
        let new = || unsafe { Self::new(NonNull::dangling(), 0, Box::new(())) };
        NONE.get_or_init(new).clone()
    }

    /// Memory with this content, for tests of the layers above the rings.
    #[cfg(test)]
    pub(crate) fn with_content(mut content: Box<[u8]>) -> Self {
        let (base, length) = (NonNull::from(&mut content[..]).cast(), content.len());
        // SAFETY: the box keeps its bytes in place as long as the memory lives, and nothing writes them again.
        unsafe { Self::new(base, length, Box::new(Content(content))) }
    }

    /// What a [`HeldBuffer`] of this memory carries.
    pub(crate) fn id(&self) -> u32 {
        self.0.id
    }

    /// The bytes of a held buffer. Empty when the buffer belongs to another memory, which is a programming error.
    #[must_use]
    pub fn bytes<'a>(&'a self, held: &'a HeldBuffer) -> &'a [u8] {
        let end = (held.offset() as usize).checked_add(held.len());
        let inside = end.is_some_and(|end| end <= self.0.length);
        debug_assert!(held.memory() == self.0.id && inside);
        if held.memory() != self.0.id || !inside {
            return &[];
        }
        // SAFETY: the range is inside the mapping, which `_owner` keeps alive. The kernel does not write a held
        // buffer: it gets the buffer back only after the `HeldBuffer`, which the result borrows, was released.
        unsafe { std::slice::from_raw_parts(self.0.base.as_ptr().add(held.offset() as usize), held.len()) }
    }
}

/// Bytes that one [`prefetch`] loads.
pub(crate) const CACHE_LINE: usize = 64;

/// Starts loading the cache line at an address, which need not be valid.
#[inline]
pub(crate) fn prefetch(address: *const u8) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: a prefetch is a hint without effect on the program, whatever the address.
    unsafe {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        _mm_prefetch::<_MM_HINT_T0>(address.cast());
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = address;
}

/// Frames that are prefetched ahead of the visited one.
pub const PREFETCH_DISTANCE: u64 = 8;

/// Starts loading so many bytes at the start of a cache line, whose address need not be valid.
#[inline]
pub fn prefetch_bytes(start: *const u8, bytes: usize) {
    for offset in (0..bytes).step_by(CACHE_LINE) {
        prefetch(start.wrapping_add(offset));
    }
}

impl Default for FrameMemory {
    fn default() -> Self {
        Self::none()
    }
}

/// A receive buffer that is held for a writer or sender. Not `Clone`: each hold is released exactly once, through
/// [`super::queue::Queue::release_held`].
#[derive(Debug, PartialEq, Eq)]
pub struct HeldBuffer {
    memory: u32,
    offset: u64,
    length: u32,
}

impl HeldBuffer {
    pub(crate) fn new(memory: u32, offset: u64, length: u32) -> Self {
        Self {
            memory,
            offset,
            length,
        }
    }

    /// Id of the memory that contains it.
    pub(crate) fn memory(&self) -> u32 {
        self.memory
    }

    /// Offset of its first byte in that memory.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// Number of held bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.length as usize
    }

    /// Whether no bytes are held.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }
}

#[cfg(test)]
#[derive(Debug)]
struct Content(#[expect(dead_code, reason = "held for its lifetime")] Box<[u8]>);

#[cfg(test)]
impl MappingOwner for Content {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Heap memory that is freed with the last handle, as a mapping would be unmapped.
    #[derive(Debug)]
    struct Mapped(NonNull<[u8]>);

    impl MappingOwner for Mapped {}

    // SAFETY: no other owner has the pointer.
    unsafe impl Send for Mapped {}
    // SAFETY: the pointer is only used to free it.
    unsafe impl Sync for Mapped {}

    impl Drop for Mapped {
        fn drop(&mut self) {
            // SAFETY: it came from a box in `mapped`, and this is its only owner.
            drop(unsafe { Box::from_raw(self.0.as_ptr()) });
        }
    }

    fn mapped(bytes: &[u8]) -> (FrameMemory, NonNull<u8>) {
        let length = bytes.len();
        let whole = NonNull::from(Box::leak(Box::<[u8]>::from(bytes)));
        let base = whole.cast();
        // SAFETY: `Mapped` frees the bytes when the last handle goes; the tests write only bytes without a handle.
        (
            unsafe { FrameMemory::new(base, length, Box::new(Mapped(whole))) },
            base,
        )
    }

    #[test]
    fn held_bytes_are_readable_while_other_bytes_are_written() {
        let (memory, base) = mapped(&[7; 64]);
        let held = HeldBuffer::new(memory.id(), 16, 8);
        let handle = memory.clone();
        let reader =
            std::thread::spawn(move || handle.bytes(&held).iter().map(|b| u32::from(*b)).sum::<u32>());
        for i in (0..16).chain(24..64) {
            // SAFETY: inside the memory, and not among the held bytes.
            unsafe { base.add(i).write(9) };
        }
        drop(memory);
        assert_eq!(reader.join().unwrap(), 56);
    }

    #[test]
    fn reads_nothing_from_foreign_memory_or_beyond_the_end() {
        let (memory, _) = mapped(&[7; 64]);
        let (other, _) = mapped(&[8; 64]);
        for wrong in [
            HeldBuffer::new(other.id(), 0, 8),
            HeldBuffer::new(memory.id(), 60, 8),
            HeldBuffer::new(memory.id(), u64::MAX, 8),
        ] {
            // Debug builds panic; release builds return no bytes.
            let read = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| memory.bytes(&wrong).len()));
            assert!(
                read.map_or(cfg!(debug_assertions), |length| length == 0),
                "{wrong:?}"
            );
        }
        assert!(memory.bytes(&HeldBuffer::new(memory.id(), 56, 8)).len() == 8);
        let none = FrameMemory::none();
        assert!(none.bytes(&HeldBuffer::new(none.id(), 0, 0)).is_empty());
    }
}
