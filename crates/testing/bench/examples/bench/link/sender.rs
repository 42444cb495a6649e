//! Sends traffic to the queues of a veth, in bursts.
//!
//! A veth copies a socket's frames once more for XDP, which a NIC does not. It takes XDP frames as they are, but picks their
//! queue by the sending core. So for two queues, the sender divides the flows as RSS would, and moves between two cores.

use std::io;
use std::iter::Peekable;
use std::time::{Duration, Instant};

use trawl_traffic::frame::{Shape, Template};
use trawl_traffic::mix::Mix;
use trawl_traffic::pace::Plan;
use trawl_traffic::sender::forward::ForwardingSender;
use trawl_traffic::sender::packet::{BATCH, PacketSender};

use crate::Outcome;
use crate::network::{BenchNetwork, RECEIVING_CORE, SENDING_CORE, move_to_core};

const SEED: u64 = 1;
const OPEN_CONNECTIONS: usize = 100_000;
const UDP_FLOWS: u16 = 2000;
/// The low bytes of the source and the destination port.
const PORT_BYTES: [usize; 2] = [35, 37];

#[derive(Clone, Copy, Debug)]
pub enum Traffic {
    Mix,
    /// Frames of this size, in flows that take turns.
    Udp(usize),
}

#[derive(Clone, Copy, Debug, Default, serde::Serialize)]
pub struct Sent {
    pub frames: u64,
    pub bytes: u64,
    pub seconds: f64,
}

impl Sent {
    pub fn rate(&self) -> f64 {
        self.frames as f64 / self.seconds
    }

    pub fn gbit_per_second(&self) -> f64 {
        8e-9 * self.bytes as f64 / self.seconds
    }
}

enum Socket {
    Xdp(ForwardingSender),
    Packet(PacketSender),
}

/// Frames, each with the number of frames that precede it.
type PlantedFrames = Box<dyn Iterator<Item = (u64, Vec<u8>)> + Send>;

pub struct Sender {
    socket: Socket,
    frames: Box<dyn Iterator<Item = Vec<u8>> + Send>,
    planted: Option<Peekable<PlantedFrames>>,
    /// The frames that were sent or skipped since those were planted.
    position: u64,
    /// The cores that send, the current one first.
    cores: Vec<usize>,
    pub opening_frames: u64,
    /// All frames so far.
    pub total: u64,
}

/// The frames of [`Traffic::Mix`].
pub fn mix() -> Mix {
    Mix::new(SEED, OPEN_CONNECTIONS)
}

impl Sender {
    pub fn open(network: &BenchNetwork, traffic: Traffic) -> Outcome<Self> {
        let (opening_frames, frames): (_, Box<dyn Iterator<Item = _> + Send>) = match traffic {
            Traffic::Mix => {
                let mix = mix();
                (mix.opening_frames(), Box::new(mix))
            }
            Traffic::Udp(size) => {
                let shape = Shape {
                    flows: UDP_FLOWS,
                    ..Shape::default()
                };
                let mut template = Template::new(shape, size)?;
                (
                    0,
                    Box::new((0..).map(move |number| template.number(number).to_vec())),
                )
            }
        };
        let far = network.far.clone();
        let socket = match network.from_socket {
            true => Socket::Packet(network.inside(move || PacketSender::open(&far, true))?),
            false => Socket::Xdp(network.forwarding_sender()?),
        };
        let mut cores = vec![SENDING_CORE];
        cores.extend(network.uses_both_cores.then_some(RECEIVING_CORE));
        Ok(Self {
            socket,
            frames,
            planted: None,
            position: 0,
            cores,
            opening_frames,
            total: 0,
        })
    }

    /// Inserts frames into the traffic from now on, at these rising positions.
    pub fn plant(&mut self, frames: impl Iterator<Item = (u64, Vec<u8>)> + Send + 'static) {
        self.planted = Some((Box::new(frames) as PlantedFrames).peekable());
        self.position = 0;
    }

    /// Drops the next frames, as a link does that nothing receives from.
    pub fn skip(&mut self, frames: u64) {
        (0..frames).for_each(|_| drop(self.next_frame()));
    }

    fn next_frame(&mut self) -> Option<Vec<u8>> {
        let position = self.position;
        self.position += 1;
        let planted = self
            .planted
            .as_mut()
            .and_then(|frames| frames.next_if(|(due, _)| *due <= position));
        planted.map(|(_, frame)| frame).or_else(|| self.frames.next())
    }

    pub fn burst_frames(&self) -> u64 {
        (BATCH * self.cores.len()) as u64
    }

    pub fn send(&mut self, plan: &Plan) -> Outcome<Sent> {
        let sent = std::thread::scope(|scope| scope.spawn(|| self.send_bursts(plan)).join());
        Ok(sent.map_err(|_| "the sender failed")??)
    }

    /// Sleeps between bursts, because it may share its core with a receiver.
    fn send_bursts(&mut self, plan: &Plan) -> io::Result<Sent> {
        move_to_core(self.cores[0])?;
        let (began, count, mut sent) = (Instant::now(), plan.count.unwrap_or(u64::MAX), Sent::default());
        while sent.frames < count && plan.duration.is_none_or(|time| began.elapsed() < time) {
            let length = (count - sent.frames).min(self.burst_frames());
            let burst = Vec::from_iter((0..length).filter_map(|_| self.next_frame()));
            self.send_burst(&burst)?;
            sent.frames += length;
            sent.bytes += burst.iter().map(|frame| frame.len() as u64).sum::<u64>();
            if let Some(rate) = plan.rate {
                let due = Duration::from_secs_f64(sent.frames as f64 / rate as f64);
                std::thread::sleep(due.saturating_sub(began.elapsed()));
            }
        }
        sent.seconds = began.elapsed().as_secs_f64();
        self.total += sent.frames;
        Ok(sent)
    }

    fn send_burst(&mut self, burst: &[Vec<u8>]) -> io::Result<()> {
        let queues = self.cores.len();
        let queue_of = |frame: &[u8]| usize::from(frame[PORT_BYTES[0]] ^ frame[PORT_BYTES[1]]) % queues;
        for &core in &self.cores {
            if core != self.cores[0] {
                move_to_core(core)?;
            }
            let frames = burst.iter().map(Vec::as_slice);
            for batch in Vec::from_iter(frames.filter(|frame| queue_of(frame) == core % queues)).chunks(BATCH)
            {
                match &mut self.socket {
                    Socket::Xdp(socket) => socket.send_batch(batch)?,
                    Socket::Packet(socket) => socket.send_batch(batch)?,
                }
            }
        }
        self.cores.reverse();
        Ok(())
    }
}
