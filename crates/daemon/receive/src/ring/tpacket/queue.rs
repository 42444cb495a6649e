//! One `TPACKET_V3` ring. Its blocks go back to the kernel as soon as their frames are copied.

use std::io;
use std::mem::offset_of;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};

use super::block::{self, RESERVE};
use super::{BLOCK_BYTES, accept_frames};
use crate::clock;
use crate::ring::history::QueueHistory;
use crate::ring::queue::{Losses, ReceivedTotals, Ring};
use crate::sys::nic_losses::NicLosses;
use crate::sys::packet_socket;
use crate::sys::socket_option::{get_option, set_option};

/// The kernel retires a block with frames one to two such timeouts after its first frame.
const RETIRE_MS: u32 = 20;
/// Maximum number of blocks received per call, and a quarter of the ring at most.
const BLOCKS_PER_CALL: usize = 8;
/// Saves a wake-up per block, and is far below the time that fills the ring.
const BATCH_DELAY: Duration = Duration::from_micros(500);

/// An AF_PACKET queue.
#[derive(Debug)]
pub(super) struct PacketQueue {
    fd: OwnedFd,
    map: MappedRing,
    /// Number of the block that the kernel hands over next.
    next_block: u64,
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

    /// The bytes of a block.
    ///
    /// # Safety
    /// The block belongs to this process: it was read as filled, and has not been released.
    unsafe fn block(&mut self, number: u64) -> &mut [u8] {
        // SAFETY: inside the mapping. The kernel does not write a block of this process, and `self` is borrowed mutably.
        unsafe { std::slice::from_raw_parts_mut(self.base.as_ptr().add(self.place(number)), BLOCK_BYTES) }
    }
}

impl Drop for MappedRing {
    fn drop(&mut self) {
        // SAFETY: this is the mapping that was made in `new`, and nothing borrows from it any more.
        let _ = unsafe { munmap(self.base.as_ptr().cast(), BLOCK_BYTES * self.blocks) };
    }
}

impl PacketQueue {
    /// Creates the ring of a socket that is not bound yet.
    pub(super) fn new(fd: OwnedFd, blocks: usize) -> io::Result<Self> {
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
            // The kernel hands a block over after 20 to 40 ms however empty it is, so a quiet link uses up whole blocks.
            tp_retire_blk_tov: RETIRE_MS,
            tp_sizeof_priv: 0,
            tp_feature_req_word: 0,
        };
        set_option(fd.as_fd(), libc::SOL_PACKET, libc::PACKET_RX_RING, &request)?;
        let map = MappedRing::new(fd.as_fd(), blocks)?;
        Ok(Self {
            fd,
            map,
            next_block: 0,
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
}

impl Ring for PacketQueue {
    fn receive(&mut self, history: &mut QueueHistory) -> io::Result<ReceivedTotals> {
        let mut arrived = ReceivedTotals::default();
        // Before it takes the lock of the ring, the kernel drops a frame if both the current block and the one a quarter of
        // the ring ahead are in use. The current one looks so while another CPU retires it. So single frames can be lost
        // once this reader is three quarters behind, although the ring is not full.
        let end_block = self.next_block + BLOCKS_PER_CALL.min(self.map.blocks / 4) as u64;
        // The kernel may retire empty blocks, and a call without frames must mean that the ring is empty.
        while self.next_block < end_block || arrived.frames == 0 {
            let number = self.next_block;
            if self.map.status(number).load(Ordering::Acquire) & libc::TP_STATUS_USER == 0 {
                break;
            }
            // A later stamp is from before the clock was set back. In the history it would raise all that follow it.
            let now = clock::realtime_ns();
            // SAFETY: its status says that the block belongs to this process.
            let filled = unsafe { self.map.block(number) };
            block::visit(filled, |mut frame| {
                frame.stamp_ns = frame.stamp_ns.min(now);
                arrived.add(&frame, history);
            });
            self.map
                .status(number)
                .store(libc::TP_STATUS_KERNEL, Ordering::Release);
            self.next_block += 1;
        }
        Ok(arrived)
    }

    fn opened_ns(&self) -> u64 {
        self.opened_ns
    }

    fn buffer_bytes(&self) -> u64 {
        (self.map.blocks * BLOCK_BYTES) as u64
    }

    fn losses(&mut self) -> io::Result<Losses> {
        self.read_statistics()?;
        Ok(Losses {
            ring: Some(self.dropped),
            offered: Some(self.received),
            ..Losses::of_nic(self.nic_losses.as_mut().map(NicLosses::read))
        })
    }

    fn is_bound(&self) -> bool {
        packet_socket::is_bound(self.fd.as_fd())
    }

    fn poll_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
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
