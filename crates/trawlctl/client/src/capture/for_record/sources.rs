//! Finds the captures of a record's flow, and ranks them and a new capture by what each has of that flow.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;

use jiff::Timestamp;
use kube::Client;
use trawl_api::CaptureJob;
use trawl_artifact::shortfall::Class;
use trawl_events::details::Details;
use trawl_policy::fingerprint;
use trawl_search::answer::{Context, Join};
use trawl_search::delivery::Span;
use trawl_search::join::{TOLERANCE, joint_lifetime};
use trawl_text::shift;

use super::{Plan, Reach, connection};
use crate::capture::summary::{CaptureSummary, Content, FileState};
use crate::connect::api_failure;
use crate::{Failure, resource};

#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    Existing(&'a CaptureSummary),
    New,
}

/// The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The file has the whole flow, and the trigger packet of an event.
    Complete,
    /// A manual capture ends within seconds.
    Requested,
    NewWhole,
    Incomplete(Quality),
    /// A context has only the start of a large flow.
    InContext,
    /// The capture of another flow selects this flow too, but says nothing about it.
    OfOtherFlow,
    NewPart,
    /// The capture of a policy may go on for minutes.
    Running,
    Failed,
    /// The capture of a policy lacks its event, for example because of its filter.
    MissesEvent,
}

/// The fields are in the order of their weight, and `false` is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Quality {
    content: Content,
    /// Only the capture of the event itself marks the trigger packet, and has what matched.
    is_of_other_event: bool,
    /// Whether the window or the snaplen leaves out a part of the flow.
    is_limited: bool,
}

impl Quality {
    const COMPLETE: Self = Self {
        content: Content::Whole,
        is_of_other_event: false,
        is_limited: false,
    };
}

/// The flow of a record, as the record and its exactly related records describe it.
pub struct RecordFlow<'a> {
    /// The record's own ID comes first, here and in `fingerprints`.
    ids: Vec<&'a str>,
    fingerprints: Vec<String>,
    is_event: bool,
    community_id: Option<&'a str>,
    span: Span,
    has_end: bool,
    /// The captures that the decision of the policies names.
    pub decided: Vec<&'a str>,
    now: Timestamp,
}

impl<'a> RecordFlow<'a> {
    pub fn new(context: &'a Context, now: Timestamp) -> Self {
        let record = &context.observation;
        let exact = context
            .related
            .iter()
            .filter(|related| related.join == Join::Exact);
        let records =
            Vec::from_iter(std::iter::once(record).chain(exact.map(|related| &related.observation)));
        let outcomes = context.decision.iter().flat_map(|decision| &decision.outcomes);
        Self {
            ids: records.iter().map(|record| record.id.as_str()).collect(),
            fingerprints: records.iter().map(|record| fingerprint(&record.id)).collect(),
            is_event: matches!(record.details, Details::Signature(_) | Details::ClusterFlow(_)),
            community_id: records
                .iter()
                .find_map(|record| Some(record.flow.as_ref()?.community_id.as_ref()?.as_str())),
            span: joint_lifetime(record, records.iter().copied()),
            has_end: records.iter().any(|record| connection(record).is_some()),
            decided: outcomes
                .filter_map(|outcome| Some(outcome.capture.as_ref()?.as_str()))
                .collect(),
            now,
        }
    }

    /// Whether the capture was made for this flow, or a decision names the capture.
    pub fn has(&self, capture: &CaptureSummary) -> bool {
        self.is_filed_here(capture)
            || !capture.is_for_flow_in_context && self.has_event_of(capture)
            || self.decided.contains(&capture.name.as_str())
    }

    /// The captures in the cluster that [`Self::has`].
    pub async fn list(&self, client: &Client, namespace: &str) -> Result<Vec<CaptureSummary>, Failure> {
        let mut found = Vec::new();
        let add = |job: CaptureJob| {
            found.extend(Some(CaptureSummary::of(&job, self.now)).filter(|capture| self.has(capture)));
        };
        let listed = resource::for_each(client, namespace, add).await;
        listed.map_err(|error| api_failure("cannot list the captures", namespace, &error))?;
        Ok(found)
    }

    /// The source that has the most of the flow, or will soon. `new` is the plan of a new capture, if one may be made.
    pub fn best_source<'c>(&self, captures: &[&'c CaptureSummary], new: Option<&Plan>) -> Option<Source<'c>> {
        let new = new.filter(|plan| !self.was_tried(captures, plan));
        let new = new.and_then(|plan| match plan.reach {
            Reach::Whole => Some(Rank::NewWhole),
            Reach::Part | Reach::Unknown => Some(Rank::NewPart),
            Reach::Gone => None,
        });
        match (self.best(captures), new) {
            (Some(capture), _) if new.is_none() || self.rank(capture) < new => {
                Some(Source::Existing(capture))
            }
            _ => new.map(|_| Source::New),
        }
    }

    /// The capture that has the most of the flow, or will soon.
    pub fn best<'c>(&self, captures: &[&'c CaptureSummary]) -> Option<&'c CaptureSummary> {
        let best = captures.iter().filter_map(|capture| self.rank(capture)).min()?;
        let equals = || {
            captures
                .iter()
                .copied()
                .filter(|capture| self.rank(capture) == Some(best))
        };
        // Counts of packets compare only between files that have nothing but the flow.
        let own_packets = |capture: &CaptureSummary| {
            capture
                .packets
                .filter(|_| !capture.is_of_policy && !capture.has_context)
        };
        let most = equals().filter_map(own_packets).max();
        equals().min_by_key(|capture| {
            let has_fewer = own_packets(capture).is_some_and(|packets| Some(packets) < most);
            (
                has_fewer,
                capture.class,
                capture.is_temporary,
                Reverse(capture.packets),
                Reverse(capture.created),
            )
        })
    }

    /// The best of the captures that have ended with a file.
    pub fn best_stored<'c>(&self, captures: &'c [CaptureSummary]) -> Option<&'c CaptureSummary> {
        self.best(&Vec::from_iter(
            captures
                .iter()
                .filter(|capture| capture.file != FileState::Running),
        ))
    }

    /// Whether `earlier` is to be used in place of a capture that was just made. An export that has its event and a
    /// context gives way only to a complete file.
    pub fn displaces(&self, earlier: &CaptureSummary, new: &CaptureSummary) -> bool {
        match self.rank(new) {
            // The policy's snaplen limits an export, although the export's job has none.
            Some(Rank::Complete) => {
                new.class == Some(Class::Expected) && earlier.class.is_none() && self.is_complete(earlier)
            }
            Some(Rank::Incomplete(quality)) if new.has_context && quality.content != Content::MissesEvent => {
                self.is_complete(earlier)
            }
            rank => self
                .rank(earlier)
                .is_some_and(|earlier| rank.is_none_or(|new| earlier < new)),
        }
    }

    /// Whether the file lacks nothing that the records know of.
    pub fn is_complete(&self, capture: &CaptureSummary) -> bool {
        self.rank(capture) == Some(Rank::Complete)
    }

    /// Whether a record says that the flow had ended before the capture did.
    pub fn ended_within(&self, capture: &CaptureSummary) -> bool {
        self.has_end
            && capture
                .until
                .is_some_and(|until| self.span.last <= shift(until, TOLERANCE))
    }

    /// A capture that is still running, and may get what `used` lacks.
    pub fn running_rival<'c>(
        &self,
        captures: &'c [CaptureSummary],
        used: &CaptureSummary,
    ) -> Option<&'c CaptureSummary> {
        let mut others = captures
            .iter()
            .filter(|other| other.name != used.name && !self.is_complete(used));
        others.find(|other| other.file == FileState::Running)
    }

    /// Whether the source of `plan` has already given a temporary capture of the record that lacks something.
    pub fn was_tried(&self, captures: &[&CaptureSummary], plan: &Plan) -> bool {
        captures.iter().any(|capture| {
            capture.is_temporary
                && capture.record.as_ref() == plan.record()
                && capture.is_from_archive == plan.job.spec.is_from_archive()
                && capture.file_at(self.now) == FileState::Completed
                && capture.content != Content::Whole
        })
    }

    fn is_filed_here(&self, capture: &CaptureSummary) -> bool {
        capture.record.as_deref().is_some_and(|id| self.ids.contains(&id))
    }

    fn has_event_of(&self, capture: &CaptureSummary) -> bool {
        // A later connection from the same port has the same community ID.
        let during = shift(self.span.first, -TOLERANCE)..=shift(self.span.last, TOLERANCE);
        capture.event.as_ref().is_some_and(|event| {
            let has_same_id =
                self.community_id.is_some() && event.community_id.as_deref() == self.community_id;
            self.fingerprints.contains(&event.fingerprint) || has_same_id && during.contains(&event.time)
        })
    }

    /// `None` for a capture that has no packet of the flow to offer.
    fn rank(&self, capture: &CaptureSummary) -> Option<Rank> {
        let is_of_flow =
            self.has_event_of(capture) || self.is_filed_here(capture) && !capture.is_for_flow_in_context;
        Some(match capture.file_at(self.now) {
            _ if !self.has(capture) => return None,
            FileState::Absent => return None,
            FileState::Partial => Rank::Failed,
            FileState::Running if capture.is_of_policy || !is_of_flow => Rank::Running,
            FileState::Running => Rank::Requested,
            FileState::Completed if !is_of_flow && capture.is_for_flow_in_context => Rank::InContext,
            FileState::Completed if !is_of_flow => Rank::OfOtherFlow,
            FileState::Completed => match self.quality(capture) {
                Quality::COMPLETE => Rank::Complete,
                quality if capture.is_of_policy && quality.content == Content::MissesEvent => {
                    Rank::MissesEvent
                }
                quality => Rank::Incomplete(quality),
            },
        })
    }

    fn quality(&self, capture: &CaptureSummary) -> Quality {
        let named = capture.event.as_ref().map(|event| &event.fingerprint);
        Quality {
            content: capture.content,
            is_of_other_event: self.is_event && named != self.fingerprints.first(),
            is_limited: capture.has_snaplen
                || self.has_end && capture.class == Some(Class::FlowNotEnded)
                || capture
                    .from
                    .is_some_and(|from| shift(self.span.first, TOLERANCE) < from)
                || capture
                    .until
                    .is_some_and(|until| shift(until, TOLERANCE) < self.span.last),
        }
    }
}
