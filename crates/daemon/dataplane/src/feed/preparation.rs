//! Takes a received frame through all steps up to the output of a feed: TZSP, the selection, offloads and the pipeline.

use trawl_filter::TzspUnwrapper;
use trawl_filter::flow_table::FlowMark;
use trawl_inspection::{Frame as FedFrame, Pipeline};

use super::selection::{Selection, Selector};
use super::{FeedOutput, SendReport, frame_of, offload};
use crate::buffers::batch::{Batch, BatchedPacket};
use crate::clock;
use crate::ring::queue::Frame;

/// Takes the frames that an analyzer is to get.
pub(super) trait Destination {
    /// Whether the destination gives up a frame with this mark at once. Counts such a frame.
    fn sheds(&mut self, _mark: FlowMark) -> bool {
        false
    }

    /// Returns whether the analyzer gets the frame.
    fn take(&mut self, frame: FedFrame<'_>, mark: FlowMark) -> bool;
}

#[derive(Debug)]
pub(super) struct Preparation {
    selector: Selector,
    finisher: Finisher,
    /// What became of the frames that no destination has got.
    left_out: SendReport,
}

/// The steps for a selected frame.
#[derive(Debug)]
struct Finisher {
    selection: Selection,
    pipeline: Pipeline<FlowMark>,
    /// The tap's MTU. GSO frames, whose segmentation the node leaves to its NIC, are split into segments that fit it.
    mtu: usize,
    buffer: Vec<u8>,
}

impl Preparation {
    pub fn new(selection: &Selection, mtu: u32) -> Self {
        Self {
            selector: Selector::new(selection),
            finisher: Finisher {
                selection: selection.clone(),
                pipeline: Pipeline::new(selection.reader),
                mtu: mtu as usize,
                buffer: Vec::new(),
            },
            left_out: SendReport::default(),
        }
    }

    #[inline]
    pub fn offer(&mut self, frame: &Frame<'_>, mark: FlowMark, destination: &mut impl Destination) {
        if TzspUnwrapper::may_change(frame.bytes) {
            self.offer_tzsp(frame, mark, destination);
        } else if self.selector.admits(frame, mark, &mut self.left_out) {
            self.finisher.push(frame, mark, destination);
        }
    }

    #[inline(never)]
    fn offer_tzsp(&mut self, frame: &Frame<'_>, mark: FlowMark, destination: &mut impl Destination) {
        for (frame, mark) in self
            .selector
            .unwrap_tzsp(frame, mark, &mut self.left_out)
            .iter()
            .flatten()
        {
            self.finisher.push(frame, *mark, destination);
        }
    }

    /// Completes the report of an output with the frames that were left out since the last call.
    #[inline]
    pub fn report(&mut self, sent: SendReport) -> SendReport {
        SendReport {
            packets: sent.packets,
            bytes: sent.bytes,
            dropped: sent.dropped,
            problem: sent.problem,
            ..std::mem::take(&mut self.left_out)
        }
    }

    /// Ends the waits that are overdue, and adds what the steps have left out to `left_out`.
    pub fn expire(&mut self, now_ns: u64, destination: &mut impl Destination) {
        let pipeline = &mut self.finisher.pipeline;
        pipeline.expire(now_ns, &mut |frame, mark| destination.take(frame, mark));
        let (counts, left_out) = (pipeline.take_counts(now_ns), &mut self.left_out);
        left_out.tzsp_errors += self.selector.take_tzsp_errors(now_ns) + counts.tunnel_errors;
        left_out.wrong_checksums += counts.wrong_checksums;
        match self.finisher.selection.cut_encrypted {
            true => left_out.encrypted += counts.cut,
            false => left_out.cut_off += counts.cut,
        }
    }
}

impl Finisher {
    #[inline]
    fn push(&mut self, frame: &Frame<'_>, mark: FlowMark, destination: &mut impl Destination) {
        if destination.sheds(mark) {
            return;
        }
        let cut = self.selection.cut_of(mark, frame.wire_length);
        let mut push = |bytes: &[u8]| {
            let fed = FedFrame {
                bytes,
                wire_length: match bytes.len() == frame.bytes.len() {
                    true => frame.wire_length,
                    false => bytes.len() as u32,
                },
                stamp_ns: frame.stamp_ns,
            };
            self.pipeline
                .push(fed, cut, mark, &mut |frame, mark| destination.take(frame, mark));
        };
        match frame.unfinished_checksum {
            true => offload::finish(frame.bytes, self.mtu, &mut self.buffer, push),
            false => push(frame.bytes),
        }
    }
}

impl Destination for Batch {
    fn take(&mut self, frame: FedFrame<'_>, mark: FlowMark) -> bool {
        let finished = Frame {
            bytes: frame.bytes,
            wire_length: frame.wire_length,
            stamp_ns: frame.stamp_ns,
            unfinished_checksum: false,
        };
        self.push(&finished, mark);
        true
    }
}

/// An output that gets only the selected frames, prepared for their reader.
#[derive(Debug)]
pub struct Selected<O> {
    preparation: Preparation,
    batch: Batch,
    output: O,
}

impl<O> Selected<O> {
    /// Puts a selection in front of an output, for a tap with this MTU.
    pub fn new(selection: &Selection, mtu: u32, output: O) -> Self {
        Self {
            preparation: Preparation::new(selection, mtu),
            batch: Batch::default(),
            output,
        }
    }
}

impl<O: FeedOutput> FeedOutput for Selected<O> {
    fn send(&mut self, packets: &[BatchedPacket<'_>]) -> SendReport {
        self.batch.packets.clear();
        self.batch.copied.clear();
        for packet in packets {
            self.preparation
                .offer(&frame_of(packet), packet.packet.mark, &mut self.batch);
        }
        let now_ns = packets
            .last()
            .map_or_else(clock::realtime_ns, |last| last.packet.stamp_ns);
        self.preparation.expire(now_ns, &mut self.batch);
        let prepared = Vec::from_iter(self.batch.slice(0..self.batch.packets.len()));
        let sent = match packets.is_empty() && prepared.is_empty() {
            true => self.output.idle(),
            false => self.output.send(&prepared),
        };
        self.preparation.report(sent)
    }

    fn idle(&mut self) -> SendReport {
        self.send(&[])
    }
}
