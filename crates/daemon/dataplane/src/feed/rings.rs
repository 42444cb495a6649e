//! Writes the frames of a feed into rings in shared memory.

use trawl_feed::{Gauge, Producer};
use trawl_filter::TzspUnwrapper;
use trawl_filter::flow_table::FlowMark;

use super::router::{FedFrame, Router};
use super::selection::{Selection, Selector};
use super::{FeedOutput, SendReport, frame_of, offload};
use crate::buffers::batch::BatchedPacket;
use crate::clock;
use crate::overload::Priority;
use crate::ring::queue::Frame;

/// The rings of one analyzer. They take the frames of all receive queues, in the order of their stamps.
#[derive(Debug)]
pub struct RingOutput {
    selector: Selector,
    writer: RingWriter,
}

/// Writes the selected frames.
#[derive(Debug)]
struct RingWriter {
    producer: Producer,
    router: Router,
    /// The tap's MTU. GSO frames, whose segmentation the node leaves to its NIC, are split into segments that fit it.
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
            writer: RingWriter {
                router: Router::new(producer.rings()),
                producer,
                mtu: mtu as usize,
                finished: Vec::new(),
                report: SendReport::default(),
            },
        }
    }

    pub(crate) fn gauge(&self) -> Gauge {
        self.writer.producer.gauge()
    }

    /// Copies a frame into its ring. Readers see it after the next [`Self::publish`].
    #[inline]
    pub fn offer(&mut self, frame: &Frame<'_>, mark: FlowMark) {
        if TzspUnwrapper::may_change(frame.bytes) {
            self.offer_tzsp(frame, mark);
        } else if self.selector.admits(frame, mark, &mut self.writer.report) {
            self.writer.write(frame, mark);
        }
    }

    #[inline(never)]
    fn offer_tzsp(&mut self, frame: &Frame<'_>, mark: FlowMark) {
        let frames = self.selector.unwrap_tzsp(frame, mark, &mut self.writer.report);
        frames
            .iter()
            .flatten()
            .for_each(|(frame, mark)| self.writer.write(frame, *mark));
    }

    /// Shows the new frames to the readers. Returns what became of the frames since the last call.
    #[inline]
    pub fn publish(&mut self) -> SendReport {
        self.writer.producer.publish();
        std::mem::take(&mut self.writer.report)
    }

    /// Gives up waiting for fragments that are overdue.
    pub(crate) fn expire(&mut self, now_ns: u64) {
        let RingWriter {
            producer,
            router,
            report,
            ..
        } = &mut self.writer;
        report.tzsp_errors += self.selector.take_tzsp_errors(now_ns);
        router.expire(now_ns, &mut deliver_to(producer, report, Priority::Essential));
    }
}

impl RingWriter {
    #[inline]
    fn write(&mut self, frame: &Frame<'_>, mark: FlowMark) {
        let (stamp_ns, wire_length) = (frame.stamp_ns, frame.wire_length);
        let fed = FedFrame {
            stamp_ns,
            wire_length,
            bytes: frame.bytes,
        };
        let mut deliver = deliver_to(&mut self.producer, &mut self.report, Priority::of(mark));
        if !frame.unfinished_checksum {
            return self.router.steer(fed, mark, &mut deliver);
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
                mark,
                &mut deliver,
            );
        });
    }
}

#[inline]
fn deliver_to(
    producer: &mut Producer,
    report: &mut SendReport,
    priority: Priority,
) -> impl FnMut(usize, FedFrame<'_>) {
    let max_unread = priority.fill_limit(producer.ring_bytes());
    move |ring, frame| {
        if producer.push(ring, frame.stamp_ns, frame.wire_length, frame.bytes, max_unread) {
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
            self.offer(&frame_of(batched), batched.packet.mark);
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

#[cfg(test)]
mod tests;
