//! Captures of events: plans their past, and lets further events join them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use trawl_control::{Coverage, Join};

use super::history_survey::HistorySurvey;
use super::receive_loop::Command;
use super::{Engine, EngineError};
use crate::capture::CaptureSpec;
use crate::capture::event::{EventCapture, EventSpec};
use crate::capture::output::Output;
use crate::capture::past::{Budget, EventPast, Survey};
use crate::capture::statistics::DISK_NOTE_BYTES;
use crate::capture::window::Window;
use crate::clock::{self, EVENT_PRECISION_NS};
use crate::host_filter::HostFilter;
use crate::threads;

/// Less than a client waits for a reply.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a capture may take to reach an event that wants to join it.
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);
const JOIN_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Finished captures are remembered for events that arrive late, while there are fewer captures than this.
const MAX_REMEMBERED: usize = 256;

impl Engine {
    /// Surveys the history in memory, and plans a past that fits into the `room` of the file and into a reservation.
    pub(super) fn plan_event(
        &self,
        spec: &CaptureSpec,
        event: &EventSpec,
        trigger_ns: u64,
        room: u64,
        output: &mut Output,
    ) -> Result<EventCapture, EngineError> {
        let from_ns = trigger_ns.saturating_sub(spec.pre_trigger_ns);
        let past = EventPast {
            flow: event.flow.clone(),
            vlans: event.vlans.clone(),
            others_from_ns: trigger_ns.saturating_sub(event.others_pre_trigger_ns),
            until_ns: trigger_ns + EVENT_PRECISION_NS,
        };
        let begins_on_disk = self.past.history_ring.get().is_some()
            && self
                .receivers
                .iter()
                .any(|queue| queue.totals.report().history.complete_from_ns > from_ns);
        let reservation = match output {
            Output::Reservation(buffer) => buffer.budget().map(|memory| (buffer, memory)),
            _ => None,
        };
        let mut budget = reservation
            .iter()
            .fold(Budget::of(room), |file, (_, memory)| file.at_most(*memory));
        if begins_on_disk {
            // The size of the flow's start is not known yet.
            budget.shared = budget.shared.min(room / 2);
        }
        let (reply, replies) = channel();
        for receiver in self.receivers.iter() {
            let survey = HistorySurvey {
                selection: spec.filter.clone().into(),
                hosts: HostFilter::of_filters([&spec.filter].into_iter()),
                snaplen: spec.max_kept(),
                from_ns,
                until_ns: past.until_ns,
                at: None,
                is_urgent: event.has_top_priority,
                survey: Survey::new(&past, budget),
                reply: reply.clone(),
            };
            receiver.send(Command::Survey(Box::new(survey)))?;
        }
        drop(reply);
        let (mut survey, mut queues_with_flow) = (Survey::new(&past, budget), 0);
        for _ in self.receivers.iter() {
            let part = threads::receive(&replies, SURVEY_TIMEOUT).map_err(|_| EngineError::Gone)?;
            queues_with_flow += u64::from(part.has_flow());
            survey.merge(part);
        }
        // The flow may begin in either part, so the disk counts as one more reader of its start.
        let plan = survey.plan(queues_with_flow, u64::from(begins_on_disk));
        if let Some((buffer, _)) = reservation {
            buffer.prepay(plan.bytes);
        }
        Ok(EventCapture::new(
            event.capture.clone(),
            past,
            Budget::of(room),
            plan,
            self.receivers.len(),
        ))
    }

    /// Lets events join a capture that has begun. The disk may add the time since `requested_from_ns`.
    pub(super) fn open_to_joins(&self, window: &Arc<Window>, requested_from_ns: u64) {
        let (Some(event), Some(start_ns)) = (&window.event, window.start_ns()) else {
            return;
        };
        if self.past.history_ring.get().is_some() && requested_from_ns < start_ns {
            // Only the past has a budget.
            let is_past = start_ns <= event.past.until_ns;
            event.set_disk_bytes(if is_past {
                event.disk_budget.flow + DISK_NOTE_BYTES as u64
            } else {
                u64::MAX
            });
        }
        let mut windows = self.event_captures.lock();
        let is_finished = |window: &Arc<Window>| window.event.as_ref().is_some_and(EventCapture::is_finished);
        if windows.len() >= MAX_REMEMBERED
            && let Some(oldest) = windows.iter().position(is_finished)
        {
            windows.remove(oldest);
        }
        windows.push(Arc::clone(window));
    }

    /// Returns what a capture covers, and names the event of the request in it if that is covered. Blocks for up to a second
    /// while the capture catches up. `None` when no capture has that name.
    #[must_use]
    pub fn join(&self, request: &Join) -> Option<Coverage> {
        let has_name = |window: &&Arc<Window>| {
            window
                .event
                .as_ref()
                .is_some_and(|event| event.name == request.capture)
        };
        let window = self.event_captures.lock().iter().rfind(has_name).cloned()?;
        let event = window.event.as_ref()?;
        let deadline = Instant::now() + JOIN_TIMEOUT;
        let is_in_future = request.until_ns > clock::realtime_ns() + JOIN_TIMEOUT.as_nanos() as u64;
        loop {
            let gives_up = is_in_future
                || Instant::now() >= deadline
                || window.is_reservation_full.load(Ordering::Relaxed);
            match event.join(&window, request) {
                Err(_) if !gives_up => {}
                Ok(coverage) | Err(coverage) => return Some(coverage),
            }
            for receiver in self.receivers.iter() {
                receiver.send(Command::ReportProgress(window.id)).ok()?;
            }
            std::thread::sleep(JOIN_POLL_INTERVAL);
        }
    }
}
