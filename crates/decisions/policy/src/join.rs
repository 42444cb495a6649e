//! What the capture daemon has confirmed of a job, and when it must be asked.
//!
//! The status of a job shows only seconds later that its file is full. So no event counts as covered unless the daemon
//! has said so. Its answer is a period, which also serves all other events of a storm that are waiting by then.

use std::ops::Range;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_artifact::join::{ALWAYS_NAMED, Coverage, JoinRequest};

use super::job_record::RepeatKey;
use super::wanted::WantedCapture;

/// The pause after an answer that has confirmed nothing. The daemon may be slow, or the pod of the capture starting.
const BACKOFF: Duration = Duration::from_millis(250);
/// The same when events no longer wait for the capture.
const LONG_BACKOFF: Duration = Duration::from_secs(10);
/// More than a file has room for.
const MAX_NAMED: usize = 128;

/// For how long events wait for a running capture that confirms nothing. A slow daemon would only get more to do from others.
#[derive(Clone, Copy, Debug)]
pub struct JoinWait(pub Duration);

impl Default for JoinWait {
    fn default() -> Self {
        Self(Duration::from_secs(30))
    }
}

#[derive(Debug, Default)]
pub(super) struct Joins {
    /// For other flows, and for the flow of the job's own event.
    confirmed: [Option<Coverage>; 2],
    /// The event of the last request.
    asked_for: Option<u128>,
    paused: Option<Range<Timestamp>>,
    /// From the first of the answers that have confirmed nothing, until events no longer wait.
    waiting_period: Option<Range<Timestamp>>,
    /// The events that the file names.
    pub named: Vec<(RepeatKey, Timestamp)>,
}

impl Joins {
    pub fn covers(&self, is_same_flow: bool, period: &Range<Timestamp>) -> bool {
        self.confirmed[usize::from(is_same_flow)].is_some_and(|known| known.includes(period))
    }

    /// Whether a later answer may still cover the period, and is worth waiting for.
    pub fn is_awaited(&self, is_same_flow: bool, period: &Range<Timestamp>, now: Timestamp) -> bool {
        !self.rules_out(is_same_flow, period)
            && self
                .waiting_period
                .as_ref()
                .is_some_and(|time| time.contains(&now))
    }

    fn rules_out(&self, is_same_flow: bool, period: &Range<Timestamp>) -> bool {
        self.confirmed[usize::from(is_same_flow)]
            .is_some_and(|known| known.is_final || period.start < known.from)
    }

    /// `None` when asking would neither change the decision nor name the event.
    pub fn request(
        &self,
        job: &str,
        wanted: &WantedCapture<'_>,
        is_same_flow: bool,
        period: Range<Timestamp>,
        now: Timestamp,
    ) -> Option<JoinRequest> {
        let is_new_rule = || self.named.iter().all(|(key, _)| key.rule != wanted.key.rule);
        let is_to_be_named =
            self.named.len() < ALWAYS_NAMED || (self.named.len() < MAX_NAMED && is_new_rule());
        let has_asked = self.asked_for == Some(wanted.event.id);
        let is_settled = self.rules_out(is_same_flow, &period)
            || match self.covers(is_same_flow, &period) {
                true => has_asked || !is_to_be_named,
                false => {
                    self.paused.as_ref().is_some_and(|paused| paused.contains(&now))
                        || (has_asked && !self.is_awaited(is_same_flow, &period, now))
                }
            };
        (!is_settled).then(|| JoinRequest {
            capture: job.into(),
            is_same_flow,
            from: period.start,
            until: period.end,
            description: is_to_be_named.then(|| wanted.description()),
            asked_at: now,
        })
    }

    /// Returns whether the event has joined by name.
    pub fn add_answer(
        &mut self,
        event_id: u128,
        request: &JoinRequest,
        answer: Option<Coverage>,
        JoinWait(wait): JoinWait,
        now: Timestamp,
    ) -> bool {
        self.asked_for = Some(event_id);
        self.confirmed[usize::from(request.is_same_flow)] = answer;
        if answer.is_none_or(|known| known.from <= request.from && known.until < request.until) {
            let is_waiting = self.waiting_period.get_or_insert(now..now + wait).contains(&now);
            self.paused = Some(now..now + if is_waiting { BACKOFF } else { LONG_BACKOFF });
        } else {
            (self.paused, self.waiting_period) = (None, None);
        }
        request.description.is_some() && self.covers(request.is_same_flow, &(request.from..request.until))
    }
}
