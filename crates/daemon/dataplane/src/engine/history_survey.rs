//! Measures the past of an event in the history of one queue, a part between two polls.

use std::sync::mpsc::Sender;

use trawl_filter::Selection;
use trawl_pcapng::write;

use crate::capture::past::Survey;
use crate::host_filter::HostFilter;
use crate::ring::history::{Position, QueueHistory};

pub(crate) struct HistorySurvey {
    /// The filter of the capture.
    pub selection: Selection,
    /// The hosts that this filter needs.
    pub hosts: HostFilter,
    /// The most bytes that are kept of a frame.
    pub snaplen: usize,
    pub from_ns: u64,
    pub until_ns: u64,
    /// `None` before the first step.
    pub at: Option<Position>,
    /// It goes before the surveys of less severe events.
    pub is_urgent: bool,
    pub survey: Survey,
    pub reply: Sender<Survey>,
}

impl HistorySurvey {
    /// Reads up to `limit` frames of a queue that has received everything until `received_ns`. Returns whether it is done.
    pub fn advance(
        &mut self,
        history: &mut QueueHistory,
        limit: u64,
        queue: Option<u32>,
        received_ns: u64,
    ) -> bool {
        let at = self.at.get_or_insert_with(|| history.seek(self.from_ns));
        let mut has_passed_end = false;
        history.visit(at, limit, &mut |frame| {
            has_passed_end = frame.stamp_ns >= self.until_ns;
            let may_match = self.hosts.may_match(frame.bytes);
            if !has_passed_end && may_match && self.selection.keeps(frame.bytes, frame.wire_length) {
                let bytes = write::packet_length(frame.bytes.len().min(self.snaplen), queue);
                self.survey.add(frame, bytes as u64);
            }
        });
        has_passed_end || (!self.can_advance(history.end()) && received_ns >= self.until_ns)
    }

    pub fn can_advance(&self, end: Position) -> bool {
        self.at.is_none_or(|at| at.number < end.number)
    }
}
