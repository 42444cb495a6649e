//! The status of an archive of alert flows, in words.

use jiff::Timestamp;
use trawl_api::{FlowArchive, clean};
use trawl_coverage::storage::describe_loss;
use trawl_view::table::{age, bytes, or_dash};

use crate::resource::Description;

pub fn describe(description: &mut Description, archive: &FlowArchive, now: Timestamp) {
    let [used, limit] = [archive.bytes, archive.limit_bytes]
        .map(|count| or_dash(count.map(|count| bytes(count.unsigned_abs()))));
    description
        .field("Reach", reach(archive, now))
        .field("Size", format!("{used} of {limit}, for all taps of the node"))
        .field("Encrypted", archive.encrypted.unwrap_or(false));
    for warning in warnings(archive) {
        description.field("Warning", warning);
    }
}

pub fn reach(archive: &FlowArchive, now: Timestamp) -> String {
    match (archive.events, &archive.oldest_event_time) {
        (Some(0), _) => "empty".into(),
        (Some(count), Some(oldest)) => format!("{}, back to {} ago", events(count), age(oldest.0, now)),
        _ => "unknown".into(),
    }
}

/// Its problem, and then the flows that it never stored or has lost.
pub fn warnings(archive: &FlowArchive) -> impl Iterator<Item = String> {
    let problem = archive.problem.as_ref().map(|problem| clean(problem, 256));
    let silence = archive
        .events
        .is_none()
        .then(|| "the sensor does not report what the archive has".into());
    let missed = (archive.missed_events > 0).then(|| {
        format!(
            "the packets of {} were not archived since the sensor started",
            events(archive.missed_events)
        )
    });
    problem
        .or(silence)
        .into_iter()
        .chain(missed)
        .chain(archive.losses.iter().map(describe_loss))
}

fn events(count: i64) -> String {
    format!("{count} event{}", if count == 1 { "" } else { "s" })
}
