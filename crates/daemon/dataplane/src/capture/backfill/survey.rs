//! Measures the past of an event in the history on disk.
//!
//! The disk may have hours of a flow, of which a file takes seconds. So the survey goes back from the event in growing
//! periods, and ends when the budget or its time is used up.

use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

use trawl_filter::Selection;
use trawl_history::{Keys, Packet};
use trawl_pcapng::write;

use crate::capture::CaptureSpec;
use crate::capture::event::EventCapture;
use crate::capture::past::{EventPast, Plan, Survey};
use crate::past::{Limits, Past, Recorded, Selector, Stores};

/// The trigger packet is at most this much older than its event, so this period is surveyed however long that takes.
const FIRST_PERIOD_NS: u64 = 500_000_000;
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// The plan for the part of the past that lies in `period`.
pub(super) fn plan(stores: &Past, period: Range<u64>, spec: &CaptureSpec, event: &EventCapture) -> Plan {
    let (past, budget) = (&event.past, event.disk_budget);
    let began = Instant::now();
    let mut survey = Survey::new(past, budget);
    let (mut until_ns, mut length_ns) = (period.end.min(past.until_ns), FIRST_PERIOD_NS);
    while until_ns > period.start {
        let so_far = survey.plan(1, 0);
        // Before a cut, only the start of the flow is worth its room.
        if so_far.flow.from_ns > 0 || event.is_flow_cut() {
            return survey.plan_since(until_ns);
        }
        let from_ns = until_ns.saturating_sub(length_ns).max(period.start);
        let mut part = Surveyor {
            selection: spec.filter.clone().into(),
            snaplen: spec.max_kept(),
            past,
            others_from_ns: past.others_from_ns.max(so_far.others.from_ns),
            deadline: (length_ns > FIRST_PERIOD_NS).then_some(began + TIME_LIMIT),
            survey: Survey::new(past, budget),
        };
        let recorded = stores.read(
            from_ns..until_ns,
            Stores::HistoryOnDisk,
            &mut part,
            Limits::default(),
        );
        if recorded.until_ns < until_ns {
            return survey.plan_since(until_ns);
        }
        survey.merge(part.survey);
        (until_ns, length_ns) = (from_ns, length_ns * 2);
    }
    survey.plan(1, 0)
}

struct Surveyor<'a> {
    selection: Selection,
    snaplen: usize,
    past: &'a EventPast,
    /// Other flows have no room before this time.
    others_from_ns: u64,
    deadline: Option<Instant>,
    survey: Survey,
}

impl Selector for Surveyor<'_> {
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool {
        keys.may_select(&self.selection) && self.past.needs_block(period, keys, 0, self.others_from_ns)
    }

    fn add(&mut self, packet: &Packet<'_>) -> ControlFlow<()> {
        if self.selection.keeps(packet.bytes, packet.wire_length) {
            let bytes =
                write::packet_length(packet.bytes.len().min(self.snaplen), packet.queue.map(u32::from));
            self.survey.add(&packet.into(), bytes as u64);
        }
        ControlFlow::Continue(())
    }

    fn go_on(&mut self, _: &Recorded) -> ControlFlow<()> {
        match self.deadline.is_some_and(|deadline| Instant::now() > deadline) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}
