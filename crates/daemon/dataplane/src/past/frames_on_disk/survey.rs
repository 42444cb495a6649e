//! Measures the past of an event in the history on disk.
//!
//! The disk may have hours of a flow, of which a file takes seconds. So the survey goes back from the event in growing
//! periods, and ends when the budget or its time is used up.

use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

use trawl_history::{Interest, Reader, Snapshot};
use trawl_pcapng::write;

use crate::capture::CaptureSpec;
use crate::capture::event::EventCapture;
use crate::capture::past::{Plan, Survey};

/// The trigger packet is at most this much older than its event, so this period is surveyed however long that takes.
const FIRST_PERIOD_NS: u64 = 500_000_000;
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// The plan for the part of the past that lies in `period`.
pub(super) fn plan(
    snapshot: &Snapshot,
    period: Range<u64>,
    spec: &CaptureSpec,
    event: &EventCapture,
) -> Plan {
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
        let mut reader = Reader::new(spec.filter.clone(), from_ns);
        reader.interest = Some(Interest {
            flow: past.flow.clone(),
            flow_from_ns: 0,
            others_from_ns: past.others_from_ns.max(so_far.others.from_ns),
        });
        reader.extend(snapshot, until_ns);
        let mut part = Survey::new(past, budget);
        while reader.step(&mut |packet| {
            let bytes = write::packet_length(
                packet.bytes.len().min(spec.max_kept()),
                packet.queue.map(u32::from),
            );
            part.add(&packet.into(), bytes as u64);
            ControlFlow::Continue(())
        }) {
            if length_ns > FIRST_PERIOD_NS && began.elapsed() > TIME_LIMIT {
                return survey.plan_since(until_ns);
            }
        }
        survey.merge(part);
        (until_ns, length_ns) = (from_ns, length_ns * 2);
    }
    survey.plan(1, 0)
}
