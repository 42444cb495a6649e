//! The state of the archive, in the form that the model of coverage judges.

use jiff::Timestamp;
use trawl_api::FlowArchive;
use trawl_control::ArchiveStatus;
use trawl_coverage::storage::reported_loss;
use trawl_policy::archive::HISTORY_MISS;
use trawl_policy::sources::SHOWN_FOR;
use trawl_recorder::archive::{ArchiveDelivery, NO_ARCHIVE};

/// `status` is `None` for a daemon without an archive.
pub fn archive_facts(
    status: Option<&ArchiveStatus>,
    delivery: &ArchiveDelivery,
    now: Timestamp,
) -> FlowArchive {
    let is_recent = |at: Option<Timestamp>| at > Some(now - SHOWN_FOR);
    let problems = [
        status.map_or(Some(NO_ARCHIVE.into()), |status| status.problem.clone()),
        delivery.problem.clone(),
        is_recent(delivery.last_not_stored).then(|| "the flow of a recent event was not stored".into()),
        is_recent(delivery.last_missing)
            .then(|| format!("{HISTORY_MISS}; check the interface, or raise --history")),
    ];
    let open = status.filter(|status| status.is_open);
    FlowArchive {
        events: open.map(|status| status.events.cast_signed()),
        losses: open
            .iter()
            .flat_map(|status| &status.losses)
            .map(reported_loss)
            .collect(),
        problem: problems.into_iter().flatten().next(),
        ..FlowArchive::default()
    }
}
