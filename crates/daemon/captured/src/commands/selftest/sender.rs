//! Sends the frames of a step, and counts those that the driver took.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use trawl_dataplane::InterfaceName;
use trawl_traffic::pace::{self, Plan};
use trawl_traffic::sender::packet::{BATCH, PacketSender};

use super::frames::Frames;

/// A port that takes no frame for so long is stalled by its link.
const BLOCKED_TIMEOUT: Duration = Duration::from_secs(1);
/// So that a pause of the whole machine is not taken for that.
const MIN_RETRIES: u32 = 1000;
const RETRY_INTERVAL: Duration = Duration::from_micros(50);

/// Sends every `stride`-th frame, in order.
pub(super) struct Sender<'a> {
    socket: PacketSender,
    frames: Frames,
    first: u64,
    stride: u64,
    batch: Vec<Vec<u8>>,
    interrupted: &'a AtomicBool,
    pub sent: u64,
}

impl<'a> Sender<'a> {
    pub fn open(port: &InterfaceName, frames: &Frames, interrupted: &'a AtomicBool) -> io::Result<Self> {
        Ok(Self {
            // A queueing discipline may drop a frame after it has taken it.
            socket: PacketSender::open(port.as_str(), true)?,
            frames: frames.clone(),
            first: 0,
            stride: 1,
            batch: vec![vec![]; BATCH],
            interrupted,
            sent: 0,
        })
    }

    /// Sends the next frames, at most [`BATCH`]. Returns false when it gave up, because the port took none or the test
    /// was interrupted.
    pub fn send(&mut self, count: usize) -> io::Result<bool> {
        for (index, frame) in (self.sent..).zip(&mut self.batch[..count]) {
            self.frames.write(self.first + index * self.stride, frame);
        }
        let batch = Vec::from_iter(self.batch[..count].iter().map(Vec::as_slice));
        let (mut rest, mut progressed, mut retries) = (&batch[..], Instant::now(), 0);
        while !rest.is_empty() && !self.interrupted.load(Ordering::Relaxed) {
            let taken = self.socket.try_send(rest)?;
            self.sent += taken as u64;
            rest = &rest[taken..];
            if taken > 0 {
                (progressed, retries) = (Instant::now(), 0);
            } else if retries >= MIN_RETRIES && progressed.elapsed() > BLOCKED_TIMEOUT {
                break;
            } else {
                retries += 1;
                std::thread::sleep(RETRY_INTERVAL);
            }
        }
        Ok(rest.is_empty())
    }

    fn follow(mut self, plan: &Plan) -> io::Result<u64> {
        let ended = pace::send_paced(plan, BATCH as u32, |count| match self.send(count as usize) {
            Ok(true) => Ok(()),
            Ok(false) => Err(None),
            Err(error) => Err(Some(error)),
        });
        ended.err().flatten().map_or(Ok(self.sent), Err)
    }
}

/// Divides the frames and the rate of a plan among the senders, each on a thread. Returns how many frames they sent.
pub(super) fn send_in_parallel(senders: Vec<Sender<'_>>, plan: &Plan) -> io::Result<u64> {
    let stride = senders.len() as u64;
    let share = Plan {
        count: plan.count.map(|count| count / stride),
        rate: plan.rate.map(|rate| (rate / stride).max(1)),
        duration: plan.duration,
    };
    std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..).zip(senders).map(|(first, sender)| {
            scope.spawn(move || {
                Sender {
                    first,
                    stride,
                    ..sender
                }
                .follow(&share)
            })
        }));
        let panicked = |_| Err(io::Error::other("a sending thread ended unexpectedly"));
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(panicked))
            .sum()
    })
}
