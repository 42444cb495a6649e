//! The state of the capture of an event: its past, the period that it covers, and the events that have joined it.

use std::sync::Arc;

use parking_lot::Mutex;
use trawl_control::validation::MAX_JOINED;
use trawl_control::{CaptureNotes, Coverage, Join, StopReason};
use trawl_filter::Filter;

use super::past::{Budget, EventPast, Omitted, PastFilter, Plan};
use super::window::Window;
use crate::clock;

/// An analyzer that reads a veth feed stamps a packet up to this much later.
const STAMP_DELAY_NS: u64 = 100_000_000;

/// The event that a capture is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventSpec {
    /// The name by which other events find the capture.
    pub capture: String,
    /// Matches both directions of the event's flow.
    pub flow: Filter,
    /// Frames with other tags than these belong to another flow.
    pub vlans: Vec<u16>,
    /// How far before the trigger other flows begin, in nanoseconds.
    pub others_pre_trigger_ns: u64,
    /// Such events have reservations of their own, which noise cannot use up.
    pub has_top_priority: bool,
}

/// How far one receive queue has come with a capture.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueProgress {
    pub until_ns: u64,
    /// What its packets take in the file.
    pub bytes: u64,
    pub lost_history: u64,
}

#[derive(Debug, Default)]
struct State {
    queues: Vec<QueueProgress>,
    /// The most bytes that a part from disk takes.
    disk_bytes: u64,
    is_reading_disk: bool,
    /// The start of a part from disk that lacks nothing.
    disk_from_ns: Option<u64>,
    /// When a queue last reported a loss in the history.
    lost_at_ns: u64,
    /// The file has room for all packets before this time.
    confirmed_ns: u64,
    joined: Vec<String>,
    is_finished: bool,
    has_failed: bool,
}

#[derive(Debug)]
pub(crate) struct EventCapture {
    pub name: String,
    pub past: EventPast,
    /// For the part in memory.
    plan: Plan,
    pub disk_budget: Budget,
    omitted: Arc<Omitted>,
    state: Mutex<State>,
}

impl EventCapture {
    /// `budget` is for the whole past, and `plan` for its part in memory.
    pub fn new(name: String, past: EventPast, budget: Budget, plan: Plan, queues: usize) -> Self {
        Self {
            name,
            past,
            disk_budget: budget.before(&plan),
            plan,
            omitted: Arc::default(),
            state: Mutex::new(State {
                queues: vec![QueueProgress::default(); queues],
                ..State::default()
            }),
        }
    }

    /// Whether the part in memory leaves out packets of the event's flow.
    pub fn is_flow_cut(&self) -> bool {
        self.plan.flow.from_ns > 0
    }

    pub fn filter_for_queue(&self) -> PastFilter {
        self.filter_by(&self.plan)
    }

    pub fn filter_by(&self, plan: &Plan) -> PastFilter {
        PastFilter::new(&self.past, plan, Arc::clone(&self.omitted))
    }

    pub fn set_disk_bytes(&self, bytes: u64) {
        self.state.lock().disk_bytes = bytes;
    }

    pub fn begin_disk_part(&self) {
        self.state.lock().is_reading_disk = true;
    }

    /// `whole_from_ns` is its start, unless the disk has lost packets of it.
    pub fn end_disk_part(&self, bytes: u64, whole_from_ns: Option<u64>) {
        let omitted_until_ns = self
            .omitted
            .list()
            .into_iter()
            .map(|omission| omission.until_ns + STAMP_DELAY_NS);
        let disk_from_ns = whole_from_ns.map(|from_ns| omitted_until_ns.fold(from_ns, u64::max));
        let mut state = self.state.lock();
        (state.is_reading_disk, state.disk_bytes, state.disk_from_ns) = (false, bytes, disk_from_ns);
    }

    pub fn report(&self, queue: usize, progress: QueueProgress) {
        let mut state = self.state.lock();
        let before = std::mem::replace(&mut state.queues[queue], progress);
        if progress.lost_history > before.lost_history {
            state.lost_at_ns = clock::realtime_ns();
        }
    }

    /// Names the event of a request in the capture, if that covers it. The error is an answer that a later call may
    /// improve on, because a queue or the disk has not come far enough.
    pub fn join(&self, window: &Window, request: &Join) -> Result<Coverage, Coverage> {
        let other_flows_cut_end_ns = window.other_flows_cut_end_ns();
        let mut state = self.state.lock();
        let ending = window.ending();
        let reached_ns = state.queues.iter().map(|queue| queue.until_ns).min().unwrap_or(0);
        let bytes = state.queues.iter().map(|queue| queue.bytes);
        if state.has_failed || matches!(ending.reason, StopReason::Error | StopReason::Cancelled) {
            state.confirmed_ns = 0;
        } else if bytes.fold(state.disk_bytes, u64::saturating_add) <= window.room() - window.flow_starts_room
        {
            state.confirmed_ns = state.confirmed_ns.max(reached_ns.min(ending.at_ns));
        }
        let planned_ns = match request.is_same_flow {
            true => self.plan.flow.from_ns,
            false => {
                self.past
                    .others_from_ns
                    .max(self.plan.others.from_ns)
                    .max(other_flows_cut_end_ns)
                    + STAMP_DELAY_NS
            }
        };
        let coverage = Coverage {
            from_ns: window
                .start_ns()
                .into_iter()
                .chain(state.disk_from_ns)
                .min()
                .unwrap_or(u64::MAX)
                .max(planned_ns)
                .max(state.lost_at_ns),
            until_ns: state.confirmed_ns,
            is_final: state.is_finished,
        };
        if state.is_reading_disk && (planned_ns..coverage.from_ns).contains(&request.from_ns) {
            return Err(coverage);
        }
        if state.is_finished || request.from_ns < coverage.from_ns {
            return Ok(coverage);
        }
        if coverage.until_ns < request.until_ns {
            let is_behind = reached_ns < request.until_ns && request.until_ns <= ending.at_ns;
            return if is_behind { Err(coverage) } else { Ok(coverage) };
        }
        if let Some(comment) = &request.comment
            && state.joined.len() < MAX_JOINED
            && !state.joined.contains(comment)
        {
            state.joined.push(comment.clone());
        }
        Ok(coverage)
    }

    /// From now on no event is named. A capture that has failed covers nothing.
    pub fn finish(&self, has_failed: bool) {
        let mut state = self.state.lock();
        (state.is_finished, state.has_failed) = (true, has_failed);
    }

    pub fn is_finished(&self) -> bool {
        self.state.lock().is_finished
    }

    pub fn notes(&self) -> CaptureNotes {
        CaptureNotes {
            omissions: self.omitted.list(),
            joined: self.state.lock().joined.clone(),
            ..CaptureNotes::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use trawl_control::{OmissionCause, TapIdentity};
    use trawl_fixtures::wait::blocking;
    use trawl_history::archive::Gap;

    use super::*;
    use crate::capture::past::Survey;
    use crate::clock::SECOND_NS;

    #[test]
    fn cut_that_is_stated_only_for_other_flows_covers_no_event_of_theirs() {
        let past = EventPast {
            flow: blocking::until("it compiles", || trawl_filter::compile("tcp"), Result::is_ok).unwrap(),
            vlans: Vec::new(),
            others_from_ns: SECOND_NS,
            until_ns: 9 * SECOND_NS,
        };
        let budget = Budget::of(1 << 20);
        let plan = Survey::new(&past, budget).plan(1, 0);
        let event = EventCapture::new("first".into(), past, budget, plan, 1);
        let window = Window::new(1, 9 * SECOND_NS, 20 * SECOND_NS, 1 << 20, 0);
        window.begin(SECOND_NS);
        let covers = |is_same_flow| {
            let request = Join {
                tap: TapIdentity {
                    namespace: "ns".into(),
                    name: "tap".into(),
                    uid: "uid".into(),
                },
                capture: "first".into(),
                is_same_flow,
                from_ns: 4 * SECOND_NS,
                until_ns: 5 * SECOND_NS,
                comment: None,
            };
            let (Ok(coverage) | Err(coverage)) = event.join(&window, &request);
            coverage.from_ns <= request.from_ns
        };
        assert_eq!([true, false].map(covers), [true, true]);
        let cut = Gap::new(OmissionCause::OnlyOtherFlowStarts, 2 * SECOND_NS..9 * SECOND_NS);
        window.cut_in_kernel.lock().push(cut);
        assert_eq!([true, false].map(covers), [true, false]);
    }
}
