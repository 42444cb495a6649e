//! XDP frames for kernels that refuse live ones. Each frame that is sent into a veth pair leaves it as many copies, which our
//! program numbers on their way out of another interface. Costs a quarter of sending each frame. Needs Linux 5.14,
//! CAP_NET_ADMIN, CAP_NET_RAW and CAP_BPF.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use super::bpf::{self, StateMap};
use super::packet::{PacketSender, index_of};
use super::renumber::{self, State};
use crate::frame::{Shape, Template};
use crate::pace::Sent;

/// Copies of each frame.
const COPIES: u32 = 64;
/// Frames sent between two looks at the clock.
const BATCH: usize = 16;

/// Sends numbered frames of one size out of one interface, as fast as possible.
#[derive(Debug)]
pub struct BroadcastSender {
    original: Vec<u8>,
    sender: PacketSender,
    state: StateMap,
    _attached: OwnedFd,
}

impl BroadcastSender {
    /// Sends out of `interface`. `pair` are the ends of a veth pair that nothing else uses. All are in the network namespace
    /// of the calling thread.
    ///
    /// # Errors
    /// No such interface, a size that cannot be sent, or the error of the kernel.
    pub fn open(interface: &str, pair: [&str; 2], shape: Shape, size: usize) -> io::Result<Self> {
        let template = Template::new(shape, size).map_err(io::Error::other)?;
        let original = template.bytes.clone();
        let state = StateMap::new()?;
        let code = renumber::program(&[template], &shape, state.0.as_raw_fd(), 0, &renumber::PASS);
        let targets = bpf::device_map(index_of(interface)?, &bpf::load_for_device_map(&code)?, COPIES)?;
        let broadcast = bpf::load(&renumber::broadcast(targets.as_raw_fd()))?;
        Ok(Self {
            original,
            _attached: bpf::attach(&broadcast, index_of(pair[1])?)?,
            sender: PacketSender::open(pair[0], true)?,
            state,
        })
    }

    /// Sends for `duration`. Frames that the other end had no room for are counted, as with live frames.
    ///
    /// # Errors
    /// The error of the kernel.
    pub fn send(&self, duration: Duration) -> io::Result<Sent> {
        self.state.set(State::default())?;
        let began = Instant::now();
        while began.elapsed() < duration {
            self.sender.send_batch(&[self.original.as_slice(); BATCH])?;
        }
        let took = began.elapsed();
        Ok(Sent {
            frames: self.state.get()?.next,
            took,
        })
    }
}
