//! Sends any frames as XDP frames, which the other end of a veth receives as it would from a NIC: without an `sk_buff`. They
//! pass through a veth pair of their own, whose XDP program redirects them. Needs CAP_NET_ADMIN, CAP_NET_RAW and CAP_BPF.

use std::fs::File;
use std::io::{self, Seek};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use super::packet::{PacketSender, index_of};
use super::{bpf, renumber};

/// Frames that wait in a veth before it drops them, which the sender of an XDP frame does not learn. Its ring frees the
/// slots of received frames only 16 at a time.
const VETH_RING: u64 = 256 - 16;
const MAX_WAIT: Duration = Duration::from_secs(5);

/// Gives a veth a NAPI without GRO, until the descriptor is closed. GRO would compute the checksum of every segment.
///
/// # Errors
/// No such interface in the network namespace of the calling thread, or the error of the kernel.
pub fn enable_napi(interface: &str) -> io::Result<OwnedFd> {
    bpf::attach(&bpf::load(&renumber::PASS)?, index_of(interface)?)
}

/// Sends frames through a veth pair, no faster than its other end receives them.
#[derive(Debug)]
pub struct ForwardingSender {
    sender: PacketSender,
    /// The statistics of all interfaces.
    statistics: File,
    /// How the line of the receiving end begins in them.
    line_prefix: String,
    /// The count of the receiving end as it was read last, and as it will be when all frames have arrived.
    received: u64,
    expected: u64,
    _attached: OwnedFd,
}

impl ForwardingSender {
    /// Sends from one end of a veth pair to the other, which must have a NAPI. `pair` are the ends of a pair that nothing else
    /// uses. All are in the network namespace of the calling thread.
    ///
    /// # Errors
    /// No such interface, or the error of the kernel.
    pub fn open([from, to]: [&str; 2], pair: [&str; 2]) -> io::Result<Self> {
        let program = bpf::load(&renumber::redirect(index_of(from)?))?;
        let mut sender = Self {
            _attached: bpf::attach(&program, index_of(pair[1])?)?,
            sender: PacketSender::open(pair[0], true)?,
            statistics: File::open("/proc/thread-self/net/dev")?,
            line_prefix: format!("{to}:"),
            received: 0,
            expected: 0,
        };
        sender.count_received()?;
        sender.expected = sender.received;
        Ok(sender)
    }

    /// Waits for room, and sends up to a batch of [`PacketSender`].
    ///
    /// # Errors
    /// Earlier frames have not arrived, or the error of the kernel.
    pub fn send_batch(&mut self, frames: &[&[u8]]) -> io::Result<()> {
        let began = Instant::now();
        self.expected += frames.len() as u64;
        while self.expected > self.received + VETH_RING {
            if began.elapsed() > MAX_WAIT {
                return Err(io::Error::other("the other end receives no frames"));
            }
            self.count_received()?;
        }
        self.sender.send_batch(frames)
    }

    fn count_received(&mut self) -> io::Result<()> {
        let name = &self.line_prefix;
        self.statistics.rewind()?;
        let text = io::read_to_string(&self.statistics)?;
        let mut lines = text.lines().map(str::trim_start);
        let packets = lines.find_map(|line| {
            line.strip_prefix(name.as_str())?
                .split_whitespace()
                .nth(1)?
                .parse()
                .ok()
        });
        self.received = packets.ok_or_else(|| io::Error::other(format!("{name} no such interface")))?;
        Ok(())
    }
}
