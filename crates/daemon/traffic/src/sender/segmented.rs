//! Frames for all queues of a veth, several times as fast as a socket sends them one by one. The kernel cuts each datagram of
//! ours into a train of frames, which are not numbered. Needs Linux 6.2, CAP_NET_ADMIN and CAP_NET_RAW.

use std::io;

use super::packet::{PacketSender, turn_on};
use crate::frame::{MAX_FRAME, Shape, Template};
use crate::pace::{Plan, Sent, send_paced};

/// Frames of one flow that follow each other.
const TRAIN: usize = 16;
/// Where the UDP header begins, where its checksum is in it, and where it ends.
const UDP_AT: u16 = 34;
const CHECKSUM_AT: u16 = 6;
const HEADERS: u16 = 42;
const PACKET_VNET_HDR: i32 = 15;
/// `flags` and `gso_type` of a `virtio_net_hdr`.
const NEEDS_CHECKSUM: u8 = 1;
const SEGMENT_UDP: u8 = 5;
/// More than all queues of a veth hold, so that the socket never waits for the receiver.
const SEND_BUFFER_BYTES: usize = 256 << 20;

/// Sends frames of one size out of one interface.
#[derive(Debug)]
pub struct SegmentingSender {
    sender: PacketSender,
    /// One for each flow, behind the header that asks for segmentation.
    datagrams: Vec<Vec<u8>>,
    train: u64,
}

impl SegmentingSender {
    /// Sends so many `flows` out of `interface`, which must have `tx-udp-segmentation` off.
    ///
    /// # Errors
    /// No such interface, a size that cannot be sent, or the error of the kernel.
    pub fn open(interface: &str, flows: u16, size: usize) -> io::Result<Self> {
        let shape = Shape {
            flows,
            ..Shape::default()
        };
        Template::new(shape, size).map_err(io::Error::other)?;
        let payload = size - usize::from(HEADERS);
        let train = TRAIN.min((MAX_FRAME - usize::from(HEADERS)) / payload);
        let mut template =
            Template::new(shape, usize::from(HEADERS) + train * payload).map_err(io::Error::other)?;
        let mut header = vec![NEEDS_CHECKSUM, SEGMENT_UDP];
        for field in [HEADERS, payload as u16, UDP_AT, CHECKSUM_AT] {
            header.extend(field.to_ne_bytes());
        }
        let datagram = |flow| [&header[..], template.number(flow)].concat();
        let sender = PacketSender::open(interface, false)?;
        turn_on(&sender, PACKET_VNET_HDR)?;
        rustix::net::sockopt::set_socket_send_buffer_size_force(&sender, SEND_BUFFER_BYTES)?;
        Ok(Self {
            sender,
            datagrams: (0..u64::from(flows.max(1))).map(datagram).collect(),
            train: train as u64,
        })
    }

    /// Sends whole trains. Frames that the other end had no room for are counted, as on a wire.
    ///
    /// # Errors
    /// The error of the kernel.
    pub fn send(&self, plan: &Plan) -> io::Result<Sent> {
        let in_trains = |frames: u64| frames.div_ceil(self.train);
        let plan = Plan {
            count: plan.count.map(in_trains),
            rate: plan.rate.map(in_trains),
            duration: plan.duration,
        };
        let mut datagrams = self.datagrams.iter().cycle();
        let trains = send_paced(&plan, 1, |_| {
            let datagram = datagrams.next().map_or(&[][..], Vec::as_slice);
            match rustix::io::write(&self.sender, datagram) {
                Ok(_) | Err(rustix::io::Errno::NOBUFS) => Ok(()),
                Err(error) => Err(error),
            }
        })?;
        Ok(Sent {
            frames: trains.frames * self.train,
            ..trains
        })
    }
}
