//! Lets captures begin in the flow history.

use std::time::Duration;

use super::Engine;
use super::receiver::{ReceiverHandle, refresh};
use crate::capture::destination::Destination;
use crate::capture::flow_starts::Collector;
use crate::capture::{CaptureSpec, RunningCapture};
use crate::clock;
use crate::ring::flow_history::whole_second;

/// How long a queue may take to pass its newest frames to the flow history.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// More than the age of a queue's report.
const REPORT_AGE_NS: u64 = 500_000_000;

impl Engine {
    /// Adapts the size of the flow history to the memory that is free. Call it once a second.
    pub fn fit_flow_history(&self) {
        if self.flows.is_on() {
            let reservations = self.history().map_or(0, |history| history.budget_bytes);
            self.flows.fit_into_memory(reservations);
        }
    }

    /// Whether a capture that starts now may need the flow history. It leaves out up to a quarter of the complete one.
    pub(super) fn may_need_flow_starts(&self, spec: &CaptureSpec) -> bool {
        let now = clock::realtime_ns();
        let from_ns = spec.trigger_ns.unwrap_or(now).saturating_sub(spec.pre_trigger_ns);
        let is_short = |queue: &ReceiverHandle| {
            let history = queue.totals.report().history;
            let quarter_ns = now.saturating_sub(history.complete_from_ns) / 4;
            history.is_full && history.complete_from_ns + quarter_ns + REPORT_AGE_NS > from_ns
        };
        spec.flow_starts && self.flows.is_on() && self.receivers.iter().any(is_short)
    }

    /// Puts what the flow history has of the time before a capture at the beginning of its file.
    pub(super) fn add_flow_starts(
        &self,
        running: &mut RunningCapture,
        spec: &CaptureSpec,
        destination: &mut Destination,
    ) {
        let (window, period) = (
            &running.window,
            running.requested_from_ns..running.covered_from_ns,
        );
        if period.is_empty() || !spec.flow_starts || window.flow_starts_room == 0 {
            return;
        }
        refresh(&self.receivers);
        let snapshot = self
            .flows
            .snapshot(whole_second(period.start).start, period.end, FLUSH_TIMEOUT);
        let past = window.event.as_ref().map(|event| &event.past);
        if let Some(part) = Collector::new(spec, past, period, window.flow_starts_room).read(&snapshot) {
            running.covered_from_ns = part.from_ns;
            window
                .flow_starts_omissions
                .get_or_init(|| part.omissions.clone());
            destination.begin_with(part);
        }
    }
}
