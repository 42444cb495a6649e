//! Writes the frames of a feed into rings in shared memory.

use trawl_feed::{Gauge, Producer};

use super::router::{FedFrame, Router};
use super::selection::{Selection, Selector};
use super::{FeedOutput, SendReport, offload};
use crate::buffers::batch::BatchedPacket;
use crate::clock;
use crate::ring::queue::Frame;

/// The rings of one analyzer. They take the frames of all receive queues, in the order of their stamps.
#[derive(Debug)]
pub struct RingOutput {
    producer: Producer,
    selector: Selector,
    router: Router,
    /// Of the tap. Frames that a node has left to its NIC to cut are cut to it.
    mtu: usize,
    finished: Vec<u8>,
    report: SendReport,
}

impl RingOutput {
    /// Writes the selected frames of a tap with this MTU.
    #[must_use]
    pub fn new(producer: Producer, selection: &Selection, mtu: u32) -> Self {
        Self {
            selector: Selector::new(selection),
            router: Router::new(producer.rings()),
            producer,
            mtu: mtu as usize,
            finished: Vec::new(),
            report: SendReport::default(),
        }
    }

    pub(crate) fn gauge(&self) -> Gauge {
        self.producer.gauge()
    }

    /// Copies a frame into its ring. Readers see it after the next [`Self::publish`].
    #[inline]
    pub fn offer(&mut self, frame: &Frame<'_>) {
        let (stamp_ns, wire_length) = (frame.stamp_ns, frame.wire_length);
        if !self
            .selector
            .admits(frame.bytes, wire_length, stamp_ns, &mut self.report)
        {
            return;
        }
        let fed = FedFrame {
            stamp_ns,
            wire_length,
            bytes: frame.bytes,
        };
        let mut deliver = deliver_to(&mut self.producer, &mut self.report);
        if !frame.unfinished_checksum {
            return self.router.steer(fed, &mut deliver);
        }
        offload::finish(frame.bytes, self.mtu, &mut self.finished, |bytes| {
            let wire_length = if bytes.len() == frame.bytes.len() {
                wire_length
            } else {
                bytes.len() as u32
            };
            self.router.steer(
                FedFrame {
                    wire_length,
                    bytes,
                    ..fed
                },
                &mut deliver,
            );
        });
    }

    /// Shows the new frames to the readers. Returns what became of the frames since the last call.
    #[inline]
    pub fn publish(&mut self) -> SendReport {
        self.producer.publish();
        std::mem::take(&mut self.report)
    }

    /// Gives up waiting for first fragments that are overdue.
    pub(crate) fn expire(&mut self, now_ns: u64) {
        self.router
            .expire(now_ns, &mut deliver_to(&mut self.producer, &mut self.report));
    }
}

#[inline]
fn deliver_to(producer: &mut Producer, report: &mut SendReport) -> impl FnMut(usize, FedFrame<'_>) {
    move |ring, frame| {
        if producer.push(ring, frame.stamp_ns, frame.wire_length, frame.bytes) {
            report.packets += 1;
            report.bytes += u64::from(frame.wire_length);
        } else {
            report.dropped += 1;
        }
    }
}

impl FeedOutput for RingOutput {
    fn send(&mut self, packets: &[BatchedPacket<'_>]) -> SendReport {
        for batched in packets {
            let packet = batched.packet;
            self.offer(&Frame {
                bytes: batched.bytes(),
                wire_length: packet.wire_length,
                stamp_ns: packet.stamp_ns,
                unfinished_checksum: packet.unfinished_checksum,
            });
        }
        self.expire(
            packets
                .last()
                .map_or_else(clock::realtime_ns, |last| last.packet.stamp_ns),
        );
        self.publish()
    }

    fn idle(&mut self) -> SendReport {
        self.send(&[])
    }
}
