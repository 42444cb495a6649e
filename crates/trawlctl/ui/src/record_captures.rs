//! Which captures have the flow of a record, and from which its packets are best taken.

use trawl_api::JobPhase;
use trawl_client::capture::for_record::Reach;
use trawl_events::Observation;
use trawl_policy::fingerprint;
use trawl_search::answer::{Context, Join};
use trawl_search::join::{TOLERANCE, joint_lifetime, shift};

use crate::capture_row::{CaptureRow, is_in_progress};
use crate::pages::captures;
use crate::watch::Listing;

pub enum Source<'a> {
    Existing(&'a CaptureRow),
    New,
}

/// The best comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Choice {
    Own,
    Requested,
    NewWhole,
    Related,
    NewPart,
    /// The capture of a policy may go on for minutes.
    Running,
    /// Its file is partial.
    Failed,
}

/// The source that is most likely to have the whole flow soon. `new` is what a new capture would get, if one may be made.
pub fn best_source<'a>(
    rows: Vec<&'a CaptureRow>,
    record: &Observation,
    new: Option<Reach>,
) -> Option<Source<'a>> {
    let own = fingerprint(&record.id);
    let existing = rows.into_iter().filter_map(|row| {
        let is_requested = row.origin.observation.as_ref() == Some(&record.id);
        let is_whole = row.origin.fingerprint.as_ref() == Some(&own) && row.warning.is_none();
        let choice = match row.phase {
            _ if row.is_empty => return None,
            Some(JobPhase::Completed) if is_requested || is_whole => Choice::Own,
            Some(JobPhase::Completed) => Choice::Related,
            Some(JobPhase::Failed) if row.has_file => Choice::Failed,
            phase if !is_in_progress(phase) => return None,
            _ if is_requested => Choice::Requested,
            _ => Choice::Running,
        };
        Some((choice, Source::Existing(row)))
    });
    let new = new.and_then(|reach| match reach {
        Reach::Whole => Some((Choice::NewWhole, Source::New)),
        Reach::Part | Reach::Unknown => Some((Choice::NewPart, Source::New)),
        Reach::Gone => None,
    });
    Some(existing.chain(new).min_by_key(|(choice, _)| *choice)?.1)
}

/// The captures that the decision of the policies names.
pub fn decided(context: &Context) -> Vec<&str> {
    let outcomes = context.decision.iter().flat_map(|decision| &decision.outcomes);
    Vec::from_iter(outcomes.filter_map(|outcome| Some(outcome.capture.as_ref()?.as_str())))
}

/// The captures that were made for the record or its flow, the newest first.
pub fn captures_of<'a>(listing: &'a Listing<CaptureRow>, context: &Context) -> Vec<&'a CaptureRow> {
    let exact = context
        .related
        .iter()
        .filter(|related| related.join == Join::Exact);
    let records = Vec::from_iter(
        exact
            .map(|related| &related.observation)
            .chain([&context.observation]),
    );
    let fingerprints = Vec::from_iter(records.iter().map(|record| fingerprint(&record.id)));
    let span = joint_lifetime(&context.observation, records.iter().copied());
    // A later connection from the same port has the same community ID.
    let during = shift(span.first, -TOLERANCE)..=shift(span.last, TOLERANCE);
    let community_id = records
        .iter()
        .find_map(|record| record.flow.as_ref()?.community_id.as_ref());
    let decided = decided(context);
    captures::newest_first(listing, |row| {
        let origin = &row.origin;
        decided.contains(&row.name.as_str())
            || records
                .iter()
                .any(|record| origin.observation.as_ref() == Some(&record.id))
            || origin
                .fingerprint
                .as_ref()
                .is_some_and(|own| fingerprints.contains(own))
            || community_id.is_some_and(|id| {
                origin.community_id.as_deref() == Some(id.as_str()) && during.contains(&row.trigger_time)
            })
    })
}
