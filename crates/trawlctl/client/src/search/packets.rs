//! Judges whether the packets of an alert or a drop are still stored.
//!
//! The search engine knows only what was stored at the time of the event. The status of the tap and of the CaptureJobs
//! says what has become of it. Without them the answer is `Unknown`.

pub mod archive;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};
use trawl_api::{CaptureJobStatus, ConditionType, JobPhase, NetworkTap, conditions};
use trawl_events::details::Details;
use trawl_events::{AddresslessAlert, Observation};
use trawl_search::answer::{PacketIndex, StoredPackets};
use trawl_text::shift;

use super::describe::visible;
use super::files::Files;

/// A sensor waits 30 s for the outcome of archiving, and then has to deliver it.
const SETTLING_TIME: SignedDuration = SignedDuration::from_secs(35);

/// The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Presence {
    Archived,
    Captured,
    Partial,
    /// In the capture of another event, whose verdict does not cover this one.
    Joined,
    /// The start of the flow is in the context of an archived alert.
    Context,
    /// Only the packet history has them.
    History,
    Pending,
    MaybeGone,
    Unknown,
    Evicted,
    Lost,
    Expired,
    Missed,
    NotKept,
}

trawl_text::wire_names! {
    Presence: Archived = "archived", Captured = "captured", Partial = "partial", Joined = "joined", Context = "context", History = "history", Pending = "pending",
    MaybeGone = "maybe-gone", Unknown = "unknown", Evicted = "evicted", Lost = "lost", Expired = "expired",
    Missed = "missed", NotKept = "not-kept"
}

#[derive(Clone, Debug)]
pub struct Judgement {
    pub presence: Presence,
    /// Has no hidden characters.
    pub reason: String,
}

impl Presence {
    pub(crate) fn because(self, reason: impl AsRef<str>) -> Judgement {
        Judgement {
            presence: self,
            reason: visible(reason.as_ref()),
        }
    }
}

/// What the judgement needs of a CaptureJob.
#[derive(Clone, Copy)]
pub struct CaptureState {
    phase: Option<JobPhase>,
    /// Whether the file has the packets of the job's own event. `None`: not known.
    has_event: Option<bool>,
    deadline: Option<Timestamp>,
}

impl CaptureState {
    pub fn of(status: &CaptureJobStatus) -> Self {
        let verdict = conditions::find(&status.conditions, ConditionType::EventCaptured);
        Self {
            phase: status.phase,
            has_event: verdict
                .filter(|verdict| verdict.status != "Unknown")
                .map(|verdict| verdict.status == "True"),
            deadline: status.retention_deadline.as_ref().map(|time| time.0),
        }
    }
}

/// The CaptureJobs of the namespace, by name.
pub type Captures = HashMap<String, CaptureState>;

/// An answer of the gateway, and the present state of the cluster.
pub struct PacketJudge<'a> {
    pub index: &'a PacketIndex,
    /// `None` if the taps cannot be listed. The same holds for `captures`.
    pub taps: Option<&'a [NetworkTap]>,
    pub captures: Option<&'a Captures>,
    /// Present if the answer is from files, which then decide alone.
    pub files: Option<&'a Files>,
    pub now: Timestamp,
}

impl PacketJudge<'_> {
    /// `None` for a record that is neither an alert nor a drop, and for an alert without addresses that was not archived.
    /// Files have a judgement for every record with a flow.
    pub fn judge(&self, record: &Observation) -> Option<Judgement> {
        if let Some(files) = self.files {
            return record.flow.as_ref().map(|_| files.judge(record));
        }
        if AddresslessAlert::of(record).is_some() {
            return Some(archive::judge(
                record,
                self.index.get(&record.id)?,
                self.taps,
                self.now,
            ));
        }
        if !matches!(record.details, Details::Signature(_) | Details::ClusterFlow(_)) {
            return None;
        }
        let nothing = StoredPackets::default();
        let stored = self.index.get(&record.id).unwrap_or(&nothing);
        let own = stored
            .captures
            .iter()
            .map(|name| self.capture(name.as_str(), true));
        // An event that is decided twice joins its own job.
        let joined = stored
            .joined
            .iter()
            .filter(|name| !stored.captures.contains(name));
        let undecided = stored
            .matched
            .is_none()
            .then(|| match self.now < settled_at(record) {
                true => Presence::Pending.because("the decision of the policies is not stored yet"),
                false => Presence::Unknown.because("no decision of the policies is stored"),
            });
        [archive::judge(record, stored, self.taps, self.now)]
            .into_iter()
            .chain(own)
            .chain(joined.map(|name| self.capture(name.as_str(), false)))
            .chain(undecided.filter(|_| stored.archive.is_none()))
            .min_by_key(|judgement| judgement.presence)
    }

    fn capture(&self, name: &str, is_own: bool) -> Judgement {
        let (presence, what) = match self.captures.map(|all| all.get(name)) {
            None => (
                Presence::Unknown,
                "may have the packets, but the captures cannot be listed",
            ),
            Some(None) => (Presence::Expired, "has expired, or was deleted"),
            Some(Some(job)) => match (job.phase, job.has_event) {
                (Some(JobPhase::Expired), _) => (Presence::Expired, "has expired"),
                _ if job.deadline.is_some_and(|deadline| deadline <= self.now) => {
                    (Presence::Expired, "has expired")
                }
                (phase, _) if !phase.is_some_and(JobPhase::is_terminal) => {
                    (Presence::Pending, "has not ended yet")
                }
                (Some(JobPhase::Completed), Some(true)) if is_own => {
                    (Presence::Captured, "has the packets of the event")
                }
                (Some(JobPhase::Completed), Some(true)) => (
                    Presence::Joined,
                    "of another event selects this flow, but has no verdict on this event",
                ),
                (_, Some(false)) if is_own => (Presence::Missed, "lacks the packets of the event"),
                (Some(JobPhase::Failed), _) => (Presence::Unknown, "has failed, and may have a partial file"),
                _ => (Presence::Unknown, "is not known to have the packets of the event"),
            },
        };
        presence.because(format!("the capture {name} {what}"))
    }
}

/// The time by which the outcomes of an event are normally stored and reported.
fn settled_at(record: &Observation) -> Timestamp {
    shift(record.event_time.max(record.observed_at), SETTLING_TIME)
}
