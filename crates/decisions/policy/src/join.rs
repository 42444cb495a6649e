//! What the capture daemon has confirmed of a job, and when it must be asked.
//!
//! The status of a job shows only seconds later that its file is full. So no event counts as covered unless the daemon
//! has said so. Its answer is a period, which also serves all other events of a storm that are waiting by then.

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_artifact::join::{ALWAYS_NAMED, Coverage, JoinRequest};

use super::job_record::RepeatKey;
use super::wanted::WantedCapture;

/// The pause after the daemon has not known a capture, whose pod may be starting.
const UNKNOWN_BACKOFF: Duration = Duration::from_secs(1);
/// The pause after a capture has not reached an event. Such an answer may hold up all decisions for a second.
const LAGGING_BACKOFF: Duration = Duration::from_secs(10);
/// More than a file has room for.
const MAX_NAMED: usize = 128;
/// An answer that takes this long and confirms nothing shows that its node is overloaded.
const SLOW_ANSWER: Duration = Duration::from_millis(900);
/// Such a node is not asked for this long, however many of its captures lag.
const OVERLOAD_BACKOFF: Duration = Duration::from_secs(5);

/// The nodes whose answers would hold up severe alerts.
#[derive(Debug, Default)]
pub(super) struct OverloadedNodes(HashMap<String, Range<Timestamp>>);

impl OverloadedNodes {
    pub fn contains(&self, node: &str, now: Timestamp) -> bool {
        self.0.get(node).is_some_and(|paused| paused.contains(&now))
    }

    pub fn add_answer(
        &mut self,
        node: &str,
        request: &JoinRequest,
        answer: Option<Coverage>,
        now: Timestamp,
    ) {
        if now > request.asked_at + SLOW_ANSWER
            && !answer.is_some_and(|known| known.includes(&(request.from..request.until)))
        {
            self.0.retain(|_, paused| paused.contains(&now));
            self.0.insert(node.into(), now..now + OVERLOAD_BACKOFF);
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Joins {
    /// For other flows, and for the flow of the job's own event.
    confirmed: [Option<Coverage>; 2],
    /// The event of the last request.
    asked_for: Option<u128>,
    paused: Option<Range<Timestamp>>,
    /// The events that the file names.
    pub named: Vec<(RepeatKey, Timestamp)>,
}

impl Joins {
    pub fn covers(&self, is_same_flow: bool, period: &Range<Timestamp>) -> bool {
        self.confirmed[usize::from(is_same_flow)].is_some_and(|known| known.includes(period))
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
        let known = self.confirmed[usize::from(is_same_flow)];
        let is_settled = known.is_some_and(|known| known.is_final || period.start < known.from)
            || self.asked_for == Some(wanted.event.id)
            || match self.covers(is_same_flow, &period) {
                true => !is_to_be_named,
                false => self.paused.as_ref().is_some_and(|paused| paused.contains(&now)),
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
        now: Timestamp,
    ) -> bool {
        self.asked_for = Some(event_id);
        self.confirmed[usize::from(request.is_same_flow)] = answer;
        self.paused = match answer {
            None => Some(now..now + UNKNOWN_BACKOFF),
            Some(known) if known.from <= request.from && known.until < request.until => {
                Some(now..now + LAGGING_BACKOFF)
            }
            Some(_) => None,
        };
        request.description.is_some() && self.covers(request.is_same_flow, &(request.from..request.until))
    }
}
