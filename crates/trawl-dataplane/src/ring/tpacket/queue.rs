//! One `TPACKET_V3` ring. Filled blocks stay in the history until the kernel needs them.
//!
//! The kernel fills blocks in order and stops at the first that has `TP_STATUS_USER`. Only two blocks of the history
//! keep that status: see [`PacketQueue::update_status`].

use std::io;
use std::mem::offset_of;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};

use super::block::{self, Packet, RESERVE};
use super::history::{BlockHistory, hint};
use super::{BLOCK_BYTES, accept_frames, room_check_offset};
use crate::clock;
use crate::ring::memory::{FrameMemory, HeldBuffer};
use crate::ring::queue::{Frame, HistoryState, Losses, Position, Queue, ReceivedTotals, VisitTotals};
use crate::sys::nic_losses::NicLosses;
use crate::sys::packet_socket;
use crate::sys::socket_option::{get_option, set_option};

/// The kernel retires a block with frames one to two such timeouts after its first frame.
const RETIRE_MS: u32 = 20;
/// Maximum number of blocks received per call, when the history has room for twice as many: they must survive until the
/// visits that follow it.
const BLOCKS_PER_CALL: usize = 32;
/// Saves a wake-up per block, and is far below the time that fills the reserve.
const BATCH_DELAY: Duration = Duration::from_micros(500);

/// An AF_PACKET queue.
#[derive(Debug)]
pub struct PacketQueue {
    fd: OwnedFd,
    arrivals: ArrivalEvents,
    map: MappedRing,
    memory: FrameMemory,
    blocks: BlockHistory,
    /// Blocks that the history may use.
    history_blocks: usize,
    received: u64,
    dropped: u64,
    opened_ns: u64,
    nic_losses: Option<NicLosses>,
}

/// The mapped ring.
#[derive(Debug)]
struct MappedRing {
    base: NonNull<u8>,
    blocks: usize,
}

// SAFETY: this value alone owns the mapping, which any thread may access.
unsafe impl Send for MappedRing {}

impl MappedRing {
    fn new(fd: BorrowedFd<'_>, blocks: usize) -> io::Result<Self> {
        let (protection, flags) = (ProtFlags::READ | ProtFlags::WRITE, MapFlags::SHARED);
        // SAFETY: a fresh mapping at an address of the kernel's choice; nothing else uses it.
        let map = unsafe {
            mmap(
                std::ptr::null_mut(),
                BLOCK_BYTES * blocks,
                protection,
                flags,
                fd,
                0,
            )
        }?;
        let base = NonNull::new(map.cast()).ok_or_else(|| io::Error::other("mapped at address 0"))?;
        Ok(Self { base, blocks })
    }

    fn place(&self, number: u64) -> usize {
        (number % self.blocks as u64) as usize * BLOCK_BYTES
    }

    /// The status word of a block. The kernel sets `TP_STATUS_USER` when it has filled the block.
    fn status(&self, number: u64) -> &AtomicU32 {
        let field =
            offset_of!(libc::tpacket_block_desc, hdr) + offset_of!(libc::tpacket_hdr_v1, block_status);
        // SAFETY: the word lies inside the mapping and is aligned. Kernel and process use it as the hand-over flag,
        // so it needs atomic access.
        unsafe { AtomicU32::from_ptr(self.base.as_ptr().add(self.place(number) + field).cast()) }
    }

    fn set_status(&self, number: u64, status: u32) {
        self.status(number).store(status, Ordering::Release);
    }

    /// The bytes of a block.
    ///
    /// # Safety
    /// The block belongs to this process: it was read as filled, and has not been released.
    unsafe fn block(&mut self, number: u64) -> &mut [u8] {
        // SAFETY: inside the mapping. The kernel does not get past the oldest block of this process, and `self` is
        // borrowed mutably.
        unsafe { std::slice::from_raw_parts_mut(self.base.as_ptr().add(self.place(number)), BLOCK_BYTES) }
    }
}

impl Drop for MappedRing {
    fn drop(&mut self) {
        // SAFETY: this is the mapping that was made in `new`, and nothing borrows from it any more.
        let _ = unsafe { munmap(self.base.as_ptr().cast(), BLOCK_BYTES * self.blocks) };
    }
}

/// An edge-triggered epoll descriptor on the socket. The socket itself stays readable while the newest block has
/// `TP_STATUS_USER`, so polling it might never sleep.
#[derive(Debug)]
struct ArrivalEvents(OwnedFd);

impl ArrivalEvents {
    fn new(socket: BorrowedFd<'_>) -> io::Result<Self> {
        let watch = epoll::create(CreateFlags::CLOEXEC)?;
        epoll::add(
            &watch,
            socket,
            EventData::new_u64(0),
            EventFlags::IN | EventFlags::ET,
        )?;
        Ok(Self(watch))
    }

    /// Consumes pending events. Returns an error that the socket reports.
    fn clear(&self, socket: BorrowedFd<'_>) -> io::Result<()> {
        let mut event = [epoll::Event {
            flags: EventFlags::empty(),
            data: EventData::new_u64(0),
        }];
        let now = Timespec::default();
        let count = epoll::wait(&self.0, &mut event[..], Some(&now))?;
        if count > 0 && { event[0].flags }.contains(EventFlags::ERR) {
            return match rustix::net::sockopt::socket_error(socket)? {
                // A link that is down is reported as such elsewhere, and recovers without reopening the ring.
                Err(e) if e != rustix::io::Errno::NETDOWN => Err(e.into()),
                _ => Ok(()),
            };
        }
        Ok(())
    }
}

impl PacketQueue {
    /// Creates the ring of a socket that is not bound yet.
    pub(super) fn new(fd: OwnedFd, history: usize, reserve: usize) -> io::Result<Self> {
        let blocks = history + reserve;
        let version = libc::tpacket_versions::TPACKET_V3 as i32;
        set_option(fd.as_fd(), libc::SOL_PACKET, libc::PACKET_VERSION, &version)?;
        set_option(
            fd.as_fd(),
            libc::SOL_PACKET,
            libc::PACKET_RESERVE,
            &(RESERVE as u32),
        )?;
        let request = libc::tpacket_req3 {
            tp_block_size: BLOCK_BYTES as u32,
            tp_block_nr: blocks as u32,
            tp_frame_size: BLOCK_BYTES as u32,
            tp_frame_nr: blocks as u32,
            tp_retire_blk_tov: RETIRE_MS,
            tp_sizeof_priv: 0,
            tp_feature_req_word: 0,
        };
        set_option(fd.as_fd(), libc::SOL_PACKET, libc::PACKET_RX_RING, &request)?;
        let map = MappedRing::new(fd.as_fd(), blocks)?;
        Ok(Self {
            arrivals: ArrivalEvents::new(fd.as_fd())?,
            fd,
            map,
            memory: FrameMemory::none(),
            blocks: BlockHistory::default(),
            history_blocks: history,
            received: 0,
            dropped: 0,
            opened_ns: clock::realtime_ns(),
            nic_losses: None,
        })
    }

    pub(super) fn socket(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }

    /// Makes this queue report the losses of the NIC.
    pub(super) fn set_nic_losses(&mut self, losses: NicLosses) {
        self.nic_losses = Some(losses);
    }

    /// Starts receiving.
    pub(super) fn start(&mut self) -> io::Result<()> {
        self.read_statistics()?;
        (self.received, self.dropped) = (0, 0);
        self.opened_ns = clock::realtime_ns();
        accept_frames(self.fd.as_fd())
    }

    /// The kernel resets its counters with each reading. The first includes the second.
    fn read_statistics(&mut self) -> io::Result<()> {
        let stats: [u32; 3] = get_option(self.fd.as_fd(), libc::SOL_PACKET, libc::PACKET_STATISTICS)?;
        self.received += u64::from(stats[0]);
        self.dropped += u64::from(stats[1]);
        Ok(())
    }

    /// Adds filled blocks to the history.
    fn receive_blocks(&mut self) -> ReceivedTotals {
        let mut arrived = ReceivedTotals::default();
        for _ in 0..BLOCKS_PER_CALL.min(self.history_blocks / 2) {
            // When the history has every block, the next one is the oldest again: its status is set, but it is not
            // new.
            if self.blocks.len() == self.map.blocks
                || self.map.status(self.blocks.tail()).load(Ordering::Acquire) & libc::TP_STATUS_USER == 0
            {
                break;
            }
            let more = self.receive_block();
            arrived.frames += more.frames;
            arrived.bytes += more.bytes;
        }
        arrived
    }

    /// Adds the next block, which must belong to this process.
    fn receive_block(&mut self) -> ReceivedTotals {
        let number = self.blocks.tail();
        // SAFETY: the caller read its status, and it has not been released.
        let block = unsafe { self.map.block(number) };
        let Some(read_header) = block::read_header(block) else {
            return ReceivedTotals::default();
        };
        let arrived = ReceivedTotals {
            frames: u64::from(read_header.frames),
            bytes: block::wire_bytes(block, &read_header),
        };
        self.blocks
            .push(arrived.frames, read_header.first, read_header.last_ns);
        self.update_status(number);
        arrived
    }

    /// Sets the status of a block of the history.
    ///
    /// Since Linux 5.3, `__packet_rcv_has_room` drops a frame without taking the lock when two blocks are in use: the
    /// current one and the one a quarter of the ring ahead. The current one also looks so while another CPU retires it.
    /// Therefore the history must look free, except for its oldest block, where the kernel has to stop, and the block
    /// a quarter after that, which keeps dropping cheap once it has stopped.
    fn update_status(&self, number: u64) {
        let (oldest, offset) = (self.blocks.head(), room_check_offset(self.map.blocks) as u64);
        if number == oldest || number == oldest + offset {
            self.map.set_status(number, libc::TP_STATUS_USER);
        } else {
            self.map.set_status(number, libc::TP_STATUS_KERNEL);
        }
    }

    /// Returns the oldest blocks to the kernel until only `kept` are left.
    fn release_blocks(&mut self, kept: usize) {
        while self.blocks.len() > kept
            && let Some(number) = self.blocks.pop()
        {
            // Moves both `TP_STATUS_USER` marks on before the release, so that the kernel always has a block to stop at.
            let second_mark = number + room_check_offset(self.map.blocks) as u64;
            for changed in [number + 1, second_mark, second_mark + 1] {
                if changed < self.blocks.tail() {
                    self.update_status(changed);
                }
            }
            self.map.set_status(number, libc::TP_STATUS_KERNEL);
        }
    }

    /// Passes the frames of a block to `each`, from this offset (0: the first frame) and frame number on, until it
    /// returns false. Returns where it stopped.
    fn visit_block(
        &mut self,
        number: u64,
        from: (usize, u64),
        each: &mut impl FnMut(&Packet, &[u8]) -> bool,
    ) -> Option<(usize, u64)> {
        let filled = self.blocks.get(number)?;
        // SAFETY: a block in the history belongs to this process.
        let block = unsafe { self.map.block(number) };
        let (mut place, mut frame) = from;
        let behind = filled.first + filled.frames;
        // Without an offset, the frame is found by counting from the first.
        let mut skip = 0;
        if place == 0 {
            place = filled.place;
            skip = frame - filled.first;
        }
        while frame < behind {
            let mut packet = Packet::read(block, place)?;
            if place >= filled.fixed_up.0 {
                packet.fix_up(block, filled.fixed_up.1);
                let next = if packet.next == 0 {
                    usize::MAX
                } else {
                    place + packet.next
                };
                filled.fixed_up = (next, packet.stamp_ns);
            }
            if skip > 0 {
                skip -= 1;
            } else if each(&packet, block) {
                frame += 1;
            } else {
                break;
            }
            if packet.next == 0 {
                // Behind the last frame the offset has no meaning.
                frame = behind;
                break;
            }
            place += packet.next;
        }
        Some((place, frame))
    }

    fn oldest_ns(&mut self) -> Option<u64> {
        let mut at = Position {
            number: self.blocks.first(),
            hint: 0,
        };
        let mut stamp = None;
        self.visit(&mut at, 1, &mut |frame| stamp = Some(frame.stamp_ns));
        stamp
    }
}

impl Queue for PacketQueue {
    fn receive(&mut self) -> io::Result<ReceivedTotals> {
        let mut arrived = self.receive_blocks();
        if arrived == ReceivedTotals::default() {
            self.arrivals.clear(self.fd.as_fd())?;
            // A block that was filled before the events were consumed causes no further event: check again.
            arrived = self.receive_blocks();
        }
        self.release_blocks(self.history_blocks);
        Ok(arrived)
    }

    fn end(&self) -> Position {
        self.blocks.end()
    }

    fn seek(&mut self, stamp_ns: u64) -> Position {
        let number = self.blocks.seek(stamp_ns);
        let Some(first) = self.blocks.get(number).map(|b| b.first) else {
            return self.end();
        };
        let found = self.visit_block(number, (0, first), &mut |packet, _| packet.stamp_ns < stamp_ns);
        let (place, frame) = found.unwrap_or((0, first));
        Position {
            number: frame,
            hint: hint(number, place),
        }
    }

    fn visit(&mut self, at: &mut Position, limit: u64, each: &mut impl FnMut(&Frame<'_>)) -> VisitTotals {
        let (mut number, mut place, overrun) = self.blocks.find(at);
        let mut left = limit;
        while left > 0 {
            let walked = self.visit_block(number, (place, at.number), &mut |packet, block| {
                if left == 0 {
                    return false;
                }
                left -= 1;
                each(&Frame {
                    bytes: packet.bytes(block),
                    more: &[],
                    wire_length: packet.length,
                    stamp_ns: packet.stamp_ns,
                    unfinished_checksum: packet.has_unfinished_checksum(),
                    hold_state: None,
                });
                true
            });
            let Some((behind, frame)) = walked else { break };
            (place, at.number) = (behind, frame);
            let Some(end) = self.blocks.get(number).map(|b| b.first + b.frames) else {
                break;
            };
            if at.number >= end {
                (number, place) = (number + 1, 0);
            }
        }
        at.hint = hint(number, place);
        VisitTotals {
            frames: limit - left,
            overrun,
        }
    }

    fn reset_history(&mut self) {
        self.release_blocks(0);
        self.blocks.reset_stamps();
        self.opened_ns = clock::realtime_ns();
    }

    fn release_held(&mut self, held: &mut Vec<HeldBuffer>) {
        debug_assert!(held.is_empty(), "frames of this ring are copied");
        held.clear();
    }

    fn max_held(&self) -> usize {
        // Copying costs no more than holding: the write into the page cache then finds the frame in the CPU's cache. And
        // the kernel fills its blocks in order, so that a single held one would stop the ring for all readers.
        0
    }

    fn memory(&self) -> FrameMemory {
        self.memory.clone()
    }

    fn history(&mut self) -> HistoryState {
        let complete_from_ns = match self.blocks.first() {
            0 => self.opened_ns,
            _ => self.oldest_ns().unwrap_or_else(clock::realtime_ns),
        };
        HistoryState {
            packets: self.blocks.next() - self.blocks.first(),
            budget_bytes: (self.history_blocks * BLOCK_BYTES) as u64,
            complete_from_ns,
        }
    }

    fn newest_ns(&mut self) -> Option<u64> {
        Some(self.blocks.newest_ns()).filter(|ns| *ns > 0)
    }

    fn losses(&mut self) -> io::Result<Losses> {
        self.read_statistics()?;
        Ok(Losses {
            ring: Some(self.dropped),
            nic: self.nic_losses.as_mut().and_then(NicLosses::read),
            offered: Some(self.received),
            tagged: None,
        })
    }

    fn is_bound(&self) -> bool {
        packet_socket::is_bound(self.fd.as_fd())
    }

    fn poll_fd(&self) -> BorrowedFd<'_> {
        self.arrivals.0.as_fd()
    }

    fn clock_source(&self) -> &'static str {
        "kernel-realtime"
    }

    fn batch_delay(&self) -> Option<Duration> {
        Some(BATCH_DELAY)
    }

    fn visibility_delay_ns(&self) -> u64 {
        u64::from(RETIRE_MS) * 3_000_000
    }
}
