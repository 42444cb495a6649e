//! Writes the frames of a feed into rings in shared memory.

use trawl_feed::{Gauge, Producer};
use trawl_filter::flow_table::FlowMark;
use trawl_inspection::Frame as FedFrame;

use super::preparation::{Destination, Preparation};
use super::router::Router;
use super::selection::Selection;
use super::{FeedOutput, SendReport, frame_of};
use crate::buffers::batch::BatchedPacket;
use crate::clock;
use crate::overload::Priority;
use crate::ring::queue::Frame;

/// The rings of one analyzer. They take the frames of all receive queues, in the order of their stamps.
#[derive(Debug)]
pub struct RingOutput {
    preparation: Preparation,
    writer: RingWriter,
}

/// Writes the prepared frames.
#[derive(Debug)]
struct RingWriter {
    producer: Producer,
    router: Router,
    report: SendReport,
}

impl RingOutput {
    /// Writes the selected frames of a tap with this MTU.
    #[must_use]
    pub fn new(producer: Producer, selection: &Selection, mtu: u32) -> Self {
        Self {
            preparation: Preparation::new(selection, mtu),
            writer: RingWriter {
                router: Router::new(producer.rings()),
                producer,
                report: SendReport::default(),
            },
        }
    }

    pub(crate) fn gauge(&self) -> Gauge {
        self.writer.producer.gauge()
    }

    /// Copies a frame into its ring. Readers see the frame after the next [`Self::publish`].
    #[inline]
    pub fn offer(&mut self, frame: &Frame<'_>, mark: FlowMark) {
        self.preparation.offer(frame, mark, &mut self.writer);
    }

    /// Shows the new frames to the readers. Returns what became of the frames since the last call.
    #[inline]
    pub fn publish(&mut self) -> SendReport {
        self.writer.producer.publish();
        self.preparation.report(std::mem::take(&mut self.writer.report))
    }

    /// Gives up the waits for fragments and confirmations that are overdue.
    pub(crate) fn expire(&mut self, now_ns: u64) {
        self.preparation.expire(now_ns, &mut self.writer);
        let writer = &mut self.writer;
        let mut deliver = deliver_to(&mut writer.producer, &mut writer.report, Priority::Essential);
        writer.router.expire(now_ns, &mut deliver);
    }
}

impl Destination for RingWriter {
    #[inline]
    fn sheds(&mut self, mark: FlowMark) -> bool {
        let max_unread = Priority::of(mark).fill_limit(self.producer.ring_bytes());
        let sheds = self.producer.sheds(self.router.ring_of(mark), max_unread);
        self.report.dropped += u64::from(sheds);
        sheds
    }

    #[inline]
    fn take(&mut self, frame: FedFrame<'_>, mark: FlowMark) -> bool {
        let (priority, dropped) = (Priority::of(mark), self.report.dropped);
        // The content of a fragmented tunnel goes where its own flow does.
        let mark = if mark.is_fragment {
            FlowMark::of(frame.bytes)
        } else {
            mark
        };
        self.router.steer(
            frame,
            mark,
            &mut deliver_to(&mut self.producer, &mut self.report, priority),
        );
        self.report.dropped == dropped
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
