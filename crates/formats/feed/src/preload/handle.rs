//! A capture handle that reads a ring.
//!
//! The program holds a real `pcap_t` of `pcap_open_dead`, so that the functions which are not replaced work on it. Programs
//! call `pcap_stats` from their callbacks and `pcap_breakloop` from other threads, so no `&mut` to a handle ever exists.

use core::cell::{Cell, UnsafeCell};
use core::ffi::{CStr, c_int};
use core::ptr::null_mut;
use core::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release};
use core::sync::atomic::{AtomicBool, AtomicPtr, AtomicU32, AtomicUsize};

use super::channel::{Channel, Poller};
use super::libpcap::{Callback, ERROR, ERROR_BREAK, PacketHeader, Pcap, Program, original};
use super::sys;

const MAX_SNAPLEN: c_int = 262_144;
/// Suricata reloads rules and expires flows only when a read returns.
const MAX_WAIT_MS: c_int = 100;
/// Packets after which a read returns although the ring is not empty.
const MAX_BATCH: c_int = 4096;

struct Slot {
    pcap: AtomicPtr<core::ffi::c_void>,
    handle: AtomicPtr<Handle>,
}

static SLOTS: [Slot; 256] = [const {
    Slot {
        pcap: AtomicPtr::new(null_mut()),
        handle: AtomicPtr::new(null_mut()),
    }
}; 256];
/// No slot from this one on was ever used.
static USED_SLOTS: AtomicUsize = AtomicUsize::new(0);

pub struct Handle {
    pub poller: Poller,
    pub snaplen: Cell<c_int>,
    pub timeout_ms: Cell<c_int>,
    pub is_nonblocking: Cell<bool>,
    /// What `pcap_next_ex` points to. Zeek writes into it.
    pub header: Cell<PacketHeader>,
    channel: UnsafeCell<Channel>,
    filter: Cell<Option<Program>>,
    should_break: AtomicBool,
    /// They wrap as those of libpcap do, and go on when the feed is replaced.
    received: AtomicU32,
    dropped: AtomicU32,
}

impl Handle {
    /// Creates a handle for the relay at this socket.
    pub fn create(socket: &CStr) -> Result<Pcap, &'static CStr> {
        const ETHERNET: c_int = 1;
        const NO_MEMORY: &CStr = c"out of memory for a feed of Trawl";
        let open_dead =
            original!(pcap_open_dead(c_int, c_int) -> Pcap).ok_or(c"the program has no shared libpcap")?;
        let handle = Self {
            poller: Poller::new().ok_or(c"no descriptor is free for a feed of Trawl")?,
            snaplen: Cell::new(MAX_SNAPLEN),
            timeout_ms: Cell::new(MAX_WAIT_MS),
            is_nonblocking: Cell::new(false),
            header: Cell::default(),
            channel: Channel::new(socket.to_bytes())
                .ok_or(c"TRAWL_FEED_SOCKET is too long")?
                .into(),
            filter: Cell::new(None),
            should_break: AtomicBool::new(false),
            received: AtomicU32::new(0),
            dropped: AtomicU32::new(0),
        };
        let memory = sys::malloc(size_of::<Self>()).cast::<Self>();
        if memory.is_null() {
            return Err(NO_MEMORY);
        }
        // SAFETY: the memory has the size and the alignment of a handle.
        unsafe { memory.write(handle) };
        let claim = |slot: &Slot| {
            slot.handle
                .compare_exchange(null_mut(), memory, AcqRel, Relaxed)
                .is_ok()
        };
        let Some(number) = SLOTS.iter().position(claim) else {
            // SAFETY: nothing else knows the handle.
            unsafe { Self::destroy(memory) };
            return Err(c"the program has too many handles for a feed of Trawl");
        };
        // SAFETY: it takes any numbers.
        let pcap = unsafe { open_dead(ETHERNET, MAX_SNAPLEN) };
        if pcap.is_null() {
            // SAFETY: no `pcap_t` leads to the handle.
            unsafe { Self::destroy(SLOTS[number].handle.swap(null_mut(), AcqRel)) };
            return Err(NO_MEMORY);
        }
        USED_SLOTS.fetch_max(number + 1, AcqRel);
        SLOTS[number].pcap.store(pcap, Release);
        Ok(pcap)
    }

    fn slot(pcap: Pcap) -> Option<&'static Slot> {
        let mut used = SLOTS.iter().take(USED_SLOTS.load(Acquire));
        used.find(|slot| !pcap.is_null() && slot.pcap.load(Acquire) == pcap)
    }

    /// `None` for a `pcap_t` that reads no feed.
    ///
    /// # Safety
    /// The result must not be used after [`Self::close`].
    pub unsafe fn of<'a>(pcap: Pcap) -> Option<&'a Self> {
        // SAFETY: a slot with a `pcap_t` holds its handle.
        unsafe { Self::slot(pcap)?.handle.load(Acquire).as_ref() }
    }

    /// Frees the handle of a `pcap_t`, if that has one.
    ///
    /// # Safety
    /// The handle must not be in use.
    pub unsafe fn close(pcap: Pcap) {
        if let Some(slot) = Self::slot(pcap) {
            slot.pcap.store(null_mut(), Release);
            // SAFETY: no slot leads to the handle any more.
            unsafe { Self::destroy(slot.handle.swap(null_mut(), AcqRel)) };
        }
    }

    unsafe fn destroy(handle: *mut Self) {
        // SAFETY: the caller owns the handle, which is in memory of `malloc`.
        unsafe {
            handle.read().replace_filter(None);
            sys::free(handle.cast());
        }
    }

    fn with_channel<T>(&self, use_it: impl FnOnce(&mut Channel) -> T) -> T {
        // SAFETY: libpcap allows one reading thread for a handle, and no callback runs meanwhile.
        use_it(unsafe { &mut *self.channel.get() })
    }

    pub fn activate(&self) {
        self.with_channel(|channel| channel.open(&self.poller));
        self.poller.wake();
    }

    pub fn set_snaplen(&self, bytes: c_int) {
        let is_limit = (1..MAX_SNAPLEN).contains(&bytes);
        self.snaplen.set(if is_limit { bytes } else { MAX_SNAPLEN });
    }

    pub fn set_timeout(&self, milliseconds: c_int) {
        let is_shorter = (1..MAX_WAIT_MS).contains(&milliseconds);
        self.timeout_ms
            .set(if is_shorter { milliseconds } else { MAX_WAIT_MS });
    }

    /// Copies the program, which the caller may free.
    ///
    /// # Safety
    /// It points to as many instructions as it says.
    pub unsafe fn set_filter(&self, program: Program) -> c_int {
        let count = program.length as usize;
        let instructions = sys::malloc(size_of::<[u32; 2]>() * count.max(1)).cast::<[u32; 2]>();
        if instructions.is_null() {
            return ERROR;
        }
        // SAFETY: both have room for `count` instructions.
        unsafe { instructions.copy_from_nonoverlapping(program.instructions, count) };
        self.replace_filter(Some(Program {
            instructions,
            ..program
        }));
        0
    }

    fn replace_filter(&self, filter: Option<Program>) {
        if let Some(old) = self.filter.replace(filter) {
            // SAFETY: `set_filter` has allocated them.
            unsafe { sys::free(old.instructions.cast()) };
        }
    }

    pub fn break_loop(&self) {
        self.should_break.store(true, Release);
        self.poller.wake();
    }

    /// `struct pcap_stat`: received including dropped, dropped, and dropped by the interface.
    pub fn statistics(&self) -> [u32; 3] {
        let dropped = self.dropped.load(Relaxed);
        [self.received.load(Relaxed).wrapping_add(dropped), dropped, 0]
    }

    /// Passes up to `limit` packets to `deliver`, and returns their number or [`ERROR_BREAK`]. Waits for the first one.
    #[inline]
    pub fn read(&self, limit: c_int, mut deliver: impl FnMut(&PacketHeader, *const u8)) -> c_int {
        let dropped = self.with_channel(Channel::new_drops) as u32;
        self.dropped
            .store(self.dropped.load(Relaxed).wrapping_add(dropped), Relaxed);
        let mut count = 0;
        // A wake-up without a packet means a batch timeout or a message from the relay, and rarely comes twice.
        let mut waits = 0..3;
        for _ in 0..MAX_BATCH {
            if self.should_break.load(Relaxed) {
                self.should_break.store(count > 0, Relaxed);
                return if count > 0 { count } else { ERROR_BREAK };
            }
            let Some(packet) = self.with_channel(Channel::take) else {
                if count > 0 || waits.next().is_none() || !self.wait() {
                    break;
                }
                continue;
            };
            let mut header = PacketHeader {
                seconds: (packet.stamp_ns / 1_000_000_000) as i64,
                microseconds: (packet.stamp_ns % 1_000_000_000 / 1000) as i64,
                stored: packet.stored,
                wire_length: packet.wire_length,
            };
            if !self.accepts(&header, packet.bytes) {
                self.with_channel(Channel::count_discarded);
                continue;
            }
            header.stored = header.stored.min(self.snaplen.get() as u32);
            self.received
                .store(self.received.load(Relaxed).wrapping_add(1), Relaxed);
            deliver(&header, packet.bytes);
            count += 1;
            if count == limit {
                break;
            }
        }
        count
    }

    /// Returns whether it is worth looking at the ring again.
    fn wait(&self) -> bool {
        self.with_channel(|channel| channel.prepare_to_sleep(&self.poller));
        !self.is_nonblocking.get() && self.poller.wait(self.timeout_ms.get())
    }

    #[inline]
    fn accepts(&self, header: &PacketHeader, bytes: *const u8) -> bool {
        let Some(program) = self.filter.get().filter(|program| program.length > 0) else {
            return true;
        };
        let run = original!(pcap_offline_filter(*const Program, *const PacketHeader, *const u8) -> c_int);
        // SAFETY: the header states the length of the bytes.
        run.is_none_or(|run| unsafe { run(&program, header, bytes) } != 0)
    }

    /// `pcap_dispatch`.
    ///
    /// # Safety
    /// The callback takes `user`.
    pub unsafe fn dispatch(&self, limit: c_int, callback: Callback, user: *mut u8) -> c_int {
        // SAFETY: the caller's promise.
        self.read(limit, |header, bytes| unsafe { callback(user, header, bytes) })
    }
}
