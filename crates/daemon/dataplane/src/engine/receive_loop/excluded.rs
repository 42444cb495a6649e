//! Passes the frames that are never recorded to the feeds, in their order among the others.

use trawl_filter::flow_table::{FlowMark, FlowTable, TrackingOptions};

use crate::engine::flow_tracker::FlowTracker;
use crate::ring::history::{ExcludedFrames, QueueHistory};
use crate::ring::queue::Frame;

const TABLE_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(super) struct ExcludedDelivery {
    frames: ExcludedFrames,
    /// One for each frame, if there are feeds.
    marks: Vec<FlowMark>,
    delivered: usize,
    /// For the cuts of feeds. In the table of the queue, these frames would use up the allowances of recorded flows.
    table: Option<FlowTable>,
}

impl ExcludedDelivery {
    /// Takes the frames that have arrived. They count for the health of the mirror like any others.
    pub fn take(&mut self, history: &mut QueueHistory, flows: &mut FlowTracker, options: TrackingOptions) {
        history.take_excluded(&mut self.frames);
        self.marks.clear();
        self.delivered = 0;
        if self.frames.is_empty() {
            return;
        }
        let table = self.table.get_or_insert_with(|| FlowTable::new(TABLE_BYTES));
        table.prepare(TrackingOptions {
            verdicts: false,
            ..options
        });
        for (number, frame) in (0..).map_while(|index| self.frames.get(index)) {
            let packet = table.decode(frame.bytes, frame.wire_length, frame.stamp_ns);
            flows.mirror.offer(&frame, packet.hash);
            if options.routes {
                self.marks.push(table.track(&packet, number).mark);
            }
        }
    }

    /// Passes on the frames that precede the frame of the history with this number.
    #[inline]
    pub fn deliver_before(&mut self, number: u64, mut offer: impl FnMut(&Frame<'_>, FlowMark)) {
        while let Some(mark) = self.marks.get(self.delivered)
            && let Some((next, frame)) = self.frames.get(self.delivered)
            && next <= number
        {
            offer(&frame, *mark);
            self.delivered += 1;
        }
    }
}
