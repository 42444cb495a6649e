//! A receive queue in memory. Its frames are numbered, and the test says which have arrived.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rustix::event::{EventfdFlags, eventfd};

use crate::clock;
use crate::ring::history::{History, QueueHistory};
use crate::ring::queue::{Frame, Losses, NicReading, ReceivedTotals, Ring};

/// Small, so that many frames lie in two blocks.
const BLOCK_BYTES: usize = 1000;
/// What a frame takes in the history, on average.
const FRAME_BYTES: usize = 225;
/// Stamps of neighbours differ by this.
pub const STEP_NS: u64 = 10;
/// Frames that are received at once.
const MOST: u64 = 64;

/// What the test and the queue share.
#[derive(Debug)]
pub struct Wire {
    /// Stamp of the first frame: when it was sent, unless the test has chosen it.
    first_ns: Arc<OnceLock<u64>>,
    /// Since when its queue claims to receive.
    pub opened_ns: AtomicU64,
    /// Frames that have arrived at the ring.
    pub sent: AtomicU64,
    pub lost: AtomicU64,
    pub nic: Mutex<Option<NicReading>>,
    wake: OwnedFd,
}

impl Wire {
    pub fn new(first_ns: &Arc<OnceLock<u64>>) -> Arc<Self> {
        Arc::new(Self {
            first_ns: Arc::clone(first_ns),
            opened_ns: AtomicU64::new(1),
            sent: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            nic: Mutex::default(),
            wake: eventfd(0, EventfdFlags::NONBLOCK).unwrap(),
        })
    }

    pub fn stamp(&self, number: u64) -> u64 {
        self.first_ns.get_or_init(clock::realtime_ns) + number * STEP_NS
    }

    pub fn send(&self, frames: u64) {
        self.stamp(0);
        self.sent.fetch_add(frames, Ordering::Relaxed);
        let _ = rustix::io::write(&self.wake, &1u64.to_ne_bytes());
    }
}

/// A UDP frame that carries its number at 42; every third goes to port 53, each length is one of three.
pub fn bytes_of(number: u64) -> Vec<u8> {
    let length = [64, 301, 260][number as usize % 3];
    let mut f = vec![0u8; length];
    f[12..14].copy_from_slice(&[8, 0]);
    f[14] = 0x45;
    f[16..18].copy_from_slice(&((length - 14) as u16).to_be_bytes());
    f[23] = 17;
    f[36..38].copy_from_slice(&port_of(number).to_be_bytes());
    f[42..50].copy_from_slice(&number.to_be_bytes());
    f
}

pub fn port_of(number: u64) -> u16 {
    if number.is_multiple_of(3) || number.is_multiple_of(5) {
        53
    } else {
        80
    }
}

/// A history for about so many frames of each queue.
pub fn history(queues: usize, frames: u64) -> History {
    let blocks = frames as usize * FRAME_BYTES / BLOCK_BYTES + 1;
    History::of_blocks(queues * blocks, BLOCK_BYTES).unwrap()
}

#[derive(Debug)]
pub struct WireQueue {
    wire: Arc<Wire>,
    received: u64,
}

impl WireQueue {
    pub fn open(wire: &Arc<Wire>) -> Box<dyn Ring> {
        let wire = Arc::clone(wire);
        Box::new(Self { wire, received: 0 })
    }
}

impl Ring for WireQueue {
    fn receive(&mut self, history: &mut QueueHistory) -> io::Result<ReceivedTotals> {
        let _ = rustix::io::read(&self.wire.wake, &mut [0; 8]);
        let sent = self.wire.sent.load(Ordering::Relaxed);
        let mut arrived = ReceivedTotals::default();
        for number in self.received..sent.min(self.received + MOST) {
            let bytes = bytes_of(number);
            let frame = Frame {
                bytes: &bytes,
                wire_length: bytes.len() as u32,
                stamp_ns: self.wire.stamp(number),
                unfinished_checksum: false,
            };
            arrived.add(&frame, history);
        }
        self.received += arrived.frames;
        Ok(arrived)
    }

    fn opened_ns(&self) -> u64 {
        self.wire.opened_ns.load(Ordering::Relaxed)
    }

    fn buffer_bytes(&self) -> u64 {
        4096
    }

    fn losses(&mut self) -> io::Result<Losses> {
        Ok(Losses {
            ring: Some(self.wire.lost.load(Ordering::Relaxed)),
            ..Losses::of_nic(*self.wire.nic.lock())
        })
    }

    fn poll_fd(&self) -> BorrowedFd<'_> {
        self.wire.wake.as_fd()
    }

    fn clock_source(&self) -> &'static str {
        "test"
    }

    fn visibility_delay_ns(&self) -> u64 {
        0
    }

    /// Stamps of this wire are those of its frames, not of a clock.
    fn complete_until_ns(&mut self, _now: u64) -> u64 {
        // Asking must not decide when the first frame is stamped.
        self.wire
            .first_ns
            .get()
            .map_or(0, |_| self.wire.stamp(self.received))
    }
}
