//! Decides which frames a feed delivers: those that match its filter, up to the cut-off of their flow.

mod cut_off;

use trawl_filter::Filter;

use super::{FeedOutput, SendReport};
use crate::buffers::batch::BatchedPacket;
use cut_off::CutOff;

/// The part of the traffic that a feed delivers. The default is all of it.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// Only frames that match are delivered.
    pub filter: Option<Filter>,
    /// Bytes of payload after which only the end of a flow is delivered.
    pub cut_off_bytes: Option<u32>,
}

/// Applies a [`Selection`] to frames among which are both directions of their flows.
#[derive(Debug)]
pub(super) struct Selector {
    filter: Option<Filter>,
    cut_off: Option<CutOff>,
}

impl Selector {
    pub fn new(selection: &Selection) -> Self {
        Self {
            filter: selection.filter.clone(),
            cut_off: selection.cut_off_bytes.map(CutOff::new),
        }
    }

    /// Whether a frame is delivered. One that is not is counted in the report.
    #[inline]
    pub fn admits(&mut self, bytes: &[u8], wire_length: u32, stamp_ns: u64, report: &mut SendReport) -> bool {
        if self
            .filter
            .as_ref()
            .is_some_and(|filter| !filter.matches(bytes, wire_length))
        {
            report.filtered += 1;
            return false;
        }
        if self
            .cut_off
            .as_mut()
            .is_some_and(|flows| !flows.admits(bytes, stamp_ns))
        {
            report.cut_off += 1;
            return false;
        }
        true
    }
}

/// An output that gets only the selected frames.
#[derive(Debug)]
pub struct Selected<O> {
    selector: Selector,
    output: O,
}

impl<O> Selected<O> {
    /// Puts a selection in front of an output.
    pub fn new(selection: &Selection, output: O) -> Self {
        let selector = Selector::new(selection);
        Self { selector, output }
    }
}

impl<O: FeedOutput> FeedOutput for Selected<O> {
    fn send(&mut self, packets: &[BatchedPacket<'_>]) -> SendReport {
        let mut left_out = SendReport::default();
        let admitted = packets.iter().copied().filter(|frame| {
            let (bytes, packet) = (frame.bytes(), frame.packet);
            self.selector
                .admits(bytes, packet.wire_length, packet.stamp_ns, &mut left_out)
        });
        let admitted: Vec<_> = admitted.collect();
        SendReport {
            filtered: left_out.filtered,
            cut_off: left_out.cut_off,
            ..self.output.send(&admitted)
        }
    }

    fn check(&mut self) -> Option<String> {
        self.output.check()
    }
}
