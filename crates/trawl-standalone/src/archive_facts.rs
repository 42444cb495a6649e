//! The state of the archive, in the form that the model of coverage judges.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::{FlowArchive, FlowArchiveLoss, FlowArchiveLossCause};
use trawl_artifact::verify::timestamp;
use trawl_control::{ArchiveLoss, ArchiveLossCause, ArchiveStatus};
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
        missed_events: delivery.missed().cast_signed(),
        losses: open.iter().flat_map(|status| &status.losses).map(loss).collect(),
        problem: problems.into_iter().flatten().next(),
        ..FlowArchive::default()
    }
}

pub fn loss(loss: &ArchiveLoss) -> FlowArchiveLoss {
    let time = |ns| Time(timestamp(ns).unwrap_or_default());
    FlowArchiveLoss {
        cause: match loss.cause {
            ArchiveLossCause::Evicted => FlowArchiveLossCause::Evicted,
            ArchiveLossCause::Damaged => FlowArchiveLossCause::Damaged,
        },
        rule_id: loss.rule.map(|rule| rule.id),
        from: time(loss.period.from_ns),
        until: time(loss.period.until_ns),
        events: loss.events.cast_signed(),
    }
}
