//! A network namespace that the thread of the test enters, senders, and what the rings return.

use std::io;
use std::ops::{Deref, DerefMut, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use trawl_control::CaptureMode;
use trawl_dataplane::ring::history::{Position, QueueHistory, VisitTotals};
use trawl_dataplane::ring::queue::{Frame, Losses, ReceivedTotals};
use trawl_dataplane::ring::{Guard, OpenRings, Ring, RingOptions, tpacket, xdp};
use trawl_dataplane::{Engine, History, MirrorInterface, NodeInterface, OpenError};
pub use trawl_fixtures::encapsulations::tagged;
pub use trawl_fixtures::wait::blocking;
use trawl_traffic::sender::packet::PacketSender;
pub use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace, run};

/// Creates a namespace with a veth pair, [`NEAR`] and [`FAR`], and moves this thread into it.
pub fn enter_network() -> NetworkNamespace {
    enter_network_with(&[], &[])
}

/// As [`enter_network`], with more arguments of `ip link add` for each end.
pub fn enter_network_with(near: &[&str], far: &[&str]) -> NetworkNamespace {
    let namespace = NetworkNamespace::new();
    namespace.enter();
    namespace.add_veth(&[&[NEAR], near].concat(), &[&[FAR], far].concat());
    namespace
}

/// Opens the far end, in the namespace of this thread.
pub fn far_sender() -> PacketSender {
    PacketSender::open(FAR, false).unwrap()
}

/// Sends numbered frames of one length from another thread. It never gets further ahead of the receiver than a ring can
/// hold, because the tests are not about how threads are scheduled.
pub fn send(numbers: Range<u32>, length: usize) -> Sending {
    const AHEAD: u64 = 2000;
    let (far, received) = (far_sender(), Arc::new(AtomicU64::new(0)));
    let receiver = Arc::clone(&received);
    let frames = numbers.len() as u64;
    let thread = std::thread::spawn(move || {
        for (sent, number) in (0..).zip(numbers) {
            while sent > receiver.load(Ordering::Relaxed) + AHEAD {
                std::thread::yield_now();
            }
            far.send(&frame(number, length)).unwrap();
        }
    });
    Sending {
        thread,
        frames,
        received,
    }
}

/// Sends numbered frames of many flows from another thread.
pub fn send_flows(count: u32) -> JoinHandle<()> {
    let far = far_sender();
    std::thread::spawn(move || (0..count).for_each(|n| far.send(&datagram(n)).unwrap()))
}

pub fn history(bytes: u64) -> RingOptions {
    RingOptions {
        history_bytes: bytes,
        ..RingOptions::default()
    }
}

/// A ring with its part of the history, to which it dereferences.
#[derive(Debug)]
pub struct Queue {
    pub ring: Box<dyn Ring>,
    history: QueueHistory,
}

impl Queue {
    pub fn receive(&mut self) -> io::Result<ReceivedTotals> {
        self.ring.receive(&mut self.history)
    }

    pub fn losses(&mut self) -> io::Result<Losses> {
        self.ring.losses()
    }
}

impl Deref for Queue {
    type Target = QueueHistory;

    fn deref(&self) -> &QueueHistory {
        &self.history
    }
}

impl DerefMut for Queue {
    fn deref_mut(&mut self) -> &mut QueueHistory {
        &mut self.history
    }
}

/// The rings of an interface with their history, for a test that receives by itself.
#[derive(Debug)]
pub struct Opened {
    pub guard: Guard,
    pub queues: Vec<Queue>,
    pub mode: CaptureMode,
    pub refusals: Vec<String>,
}

fn new_history(options: &RingOptions) -> History {
    History::new(&NEAR.parse().unwrap(), options).unwrap()
}

pub fn with_history(rings: OpenRings, options: &RingOptions) -> Opened {
    let history = new_history(options);
    let queues = rings.queues.into_iter().map(|ring| Queue {
        history: history.add_queue(ring.opened_ns()).unwrap(),
        ring,
    });
    Opened {
        guard: rings.guard,
        queues: queues.collect(),
        mode: rings.mode,
        refusals: rings.refusals,
    }
}

pub fn mirror_engine(options: &RingOptions) -> Engine {
    Engine::start(mirror_rings(NEAR, options).unwrap(), &new_history(options)).unwrap()
}

pub fn node_engine(options: &RingOptions) -> Engine {
    Engine::start(node_rings(NEAR, options), &new_history(options)).unwrap()
}

pub fn mirror(options: &RingOptions) -> Opened {
    try_mirror(NEAR, options).unwrap()
}

pub fn try_mirror(name: &str, options: &RingOptions) -> Result<Opened, OpenError> {
    mirror_rings(name, options).map(|rings| with_history(rings, options))
}

fn mirror_rings(name: &str, options: &RingOptions) -> Result<OpenRings, OpenError> {
    xdp::open(&MirrorInterface(name.parse().unwrap()), options)
}

pub fn node(options: &RingOptions) -> Opened {
    node_at(NEAR, options)
}

pub fn node_at(name: &str, options: &RingOptions) -> Opened {
    with_history(node_rings(name, options), options)
}

fn node_rings(name: &str, options: &RingOptions) -> OpenRings {
    let interface = NodeInterface {
        name: name.parse().unwrap(),
        promiscuous: true,
    };
    tpacket::open(&interface, options).unwrap()
}

/// A frame that carries its number behind the Ethernet header.
pub fn frame(number: u32, length: usize) -> Vec<u8> {
    let mut f: Vec<u8> = (0..length).map(|i| (i as u32 ^ number) as u8).collect();
    f[..12].copy_from_slice(&[2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2]);
    f[12..14].copy_from_slice(&[0x88, 0xb5]);
    f[14..18].copy_from_slice(&number.to_be_bytes());
    f
}

/// The number in such a frame.
pub fn number_in(frame: &[u8]) -> u32 {
    u32::from_be_bytes(*frame[14..].first_chunk().unwrap())
}

/// A UDP datagram with its number behind the header, and one of 50 source ports.
pub fn datagram(number: u32) -> Vec<u8> {
    let mut f = vec![0u8; 200];
    f[..12].copy_from_slice(&[2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2]);
    f[12..16].copy_from_slice(&[8, 0, 0x45, 0]);
    f[16..18].copy_from_slice(&186u16.to_be_bytes());
    f[22..24].copy_from_slice(&[64, 17]);
    f[26..34].copy_from_slice(&[10, 0, 0, 1, 10, 0, 0, 2]);
    f[34..36].copy_from_slice(&(4000 + (number % 50) as u16).to_be_bytes());
    f[36..38].copy_from_slice(&53u16.to_be_bytes());
    f[38..40].copy_from_slice(&166u16.to_be_bytes());
    f[42..46].copy_from_slice(&number.to_be_bytes());
    f
}

/// The number in such a datagram.
pub fn payload_number(frame: &[u8]) -> u32 {
    u32::from_be_bytes(*frame[42..].first_chunk().unwrap())
}

/// A received frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedFrame {
    pub bytes: Vec<u8>,
    pub wire_length: u32,
    pub stamp_ns: u64,
}

pub fn received(frame: &Frame<'_>) -> ReceivedFrame {
    ReceivedFrame {
        bytes: frame.bytes.to_vec(),
        wire_length: frame.wire_length,
        stamp_ns: frame.stamp_ns,
    }
}

/// Receives until so many frames have arrived; their bytes as the ring tells them.
pub fn receive(queue: &mut Queue, frames: u64) -> u64 {
    let (mut arrived, mut bytes) = (0, 0);
    blocking::until_true("the frames have arrived", || {
        let more = queue.receive().unwrap();
        (arrived, bytes) = (arrived + more.frames, bytes + more.bytes);
        arrived >= frames
    });
    assert_eq!(arrived, frames);
    bytes
}

/// Receives while a sender runs, and what is left then; how many frames that were.
pub fn receive_while(queue: &mut Queue, sending: Sending) -> u64 {
    let mut frames = 0;
    while !sending.thread.is_finished() {
        frames += queue.receive().unwrap().frames;
        sending.received.store(frames, Ordering::Relaxed);
    }
    sending.thread.join().unwrap();
    let rest = || {
        frames += drain(queue);
        frames + queue.losses().unwrap().ring.unwrap_or(0)
    };
    blocking::until("all frames are received or lost", rest, |counted| {
        *counted >= sending.frames
    });
    frames
}

/// A sender under way.
pub struct Sending {
    thread: JoinHandle<()>,
    frames: u64,
    received: Arc<AtomicU64>,
}

/// Receives what there is, until nothing comes for a while.
pub fn drain(queue: &mut Queue) -> u64 {
    let (mut frames, mut quiet) = (0, Instant::now());
    while quiet.elapsed() < Duration::from_millis(100) {
        let arrived = queue.receive().unwrap().frames;
        if arrived > 0 {
            (frames, quiet) = (frames + arrived, Instant::now());
        } else {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    frames
}

/// All that lies behind a position, in slices.
pub fn rest(queue: &mut Queue, at: &mut Position) -> (Vec<ReceivedFrame>, u64) {
    let (mut all, mut overrun) = (Vec::new(), 0);
    loop {
        let VisitTotals {
            frames,
            overrun: gone,
        } = queue.visit(at, 100, &mut |f| all.push(received(f)));
        overrun += gone;
        if frames == 0 {
            assert_eq!(at.number, queue.end().number);
            return (all, overrun);
        }
    }
}
