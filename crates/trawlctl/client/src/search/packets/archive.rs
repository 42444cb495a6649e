//! Judges whether the archive of a sensor still has the flow of an event.

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{FlowArchive, FlowArchiveCause, FlowArchiveLossCause, NetworkTap, TargetStatus};
use trawl_artifact::archive::ArchiveOutcome;
use trawl_coverage::is_stale;
use trawl_events::details::Details;
use trawl_events::{AddresslessAlert, Observation};
use trawl_search::answer::{Archived, StoredPackets};
use trawl_view::table::age;

use super::{Judgement, Presence, settled_at};
use crate::tap::report_of;

/// `taps` is `None` if they cannot be listed.
pub fn judge(
    record: &Observation,
    stored: &StoredPackets,
    taps: Option<&[NetworkTap]>,
    now: Timestamp,
) -> Judgement {
    let Some(archived) = &stored.archive else {
        return without_outcome(record, stored, taps, now);
    };
    let expiry = archived.expires_at;
    match archived.outcome {
        ArchiveOutcome::NeverRecorded => Presence::NotKept.because("the flow matches the neverRecord filter of its tap"),
        ArchiveOutcome::Missing => Presence::Missed.because("the flow was not archived, because the history did not have its packets, neverRecord excluded them, or the event names no usable flow"),
        ArchiveOutcome::NotStored => Presence::Missed.because("the flow was not confirmed as archived, because the disk or the capture daemon failed or was too slow"),
        _ if expiry <= now => Presence::Expired.because(format!("the archived flow expired at {expiry:.0}")),
        _ => fresh_report(record, archived.tap.as_str(), taps, now)
            .and_then(|report| by_report(record, archived, report))
            .unwrap_or_else(|why| Presence::Unknown.because(format!("the flow was archived, but it is unknown whether it is still there: {why}"))),
    }
}

/// The outcome may be on its way, or was lost, or the gateway is of a release without the archive.
fn without_outcome(
    record: &Observation,
    stored: &StoredPackets,
    taps: Option<&[NetworkTap]>,
    now: Timestamp,
) -> Judgement {
    if stored.matched == Some(false) {
        return Presence::NotKept.because("no armed policy matched the event");
    }
    match fresh_report(record, record.tap.name.as_str(), taps, now) {
        Ok(report) if report.archive.is_none() => Presence::NotKept.because("the sensor reports no archive"),
        Ok(report) if predates_archive(record, report) => {
            Presence::NotKept.because("the archive does not reach back to the event")
        }
        _ if now < settled_at(record) => {
            Presence::Pending.because("the sensor has not yet reported whether it archived the flow")
        }
        _ => Presence::Unknown.because("no record says whether the flow was archived"),
    }
}

fn fresh_report<'a>(
    record: &Observation,
    tap: &str,
    taps: Option<&'a [NetworkTap]>,
    now: Timestamp,
) -> Result<&'a TargetStatus, String> {
    let mut taps = taps.ok_or("the taps cannot be listed")?.iter();
    let tap = taps
        .find(|found| found.name_any() == tap)
        .ok_or("its tap no longer exists")?;
    let report =
        report_of(tap, record.target.node.as_str()).ok_or("the tap has no report from its sensor")?;
    match is_stale(report, now) {
        true => Err(format!(
            "the last report is {} old",
            age(report.heartbeat_time.0, now)
        )),
        false => Ok(report),
    }
}

/// The error says why the report does not tell.
fn by_report(record: &Observation, archived: &Archived, report: &TargetStatus) -> Result<Judgement, String> {
    use FlowArchiveLossCause::{Damaged, Evicted};
    let (place, expiry) = (
        format!(
            "the archive of tap {} on {}",
            archived.tap.as_str(),
            report.node_name
        ),
        archived.expires_at,
    );
    let archive = report.archive.as_ref();
    let loss = archive.and_then(|archive| loss_around(record, archive));
    let problem = archive.and_then(reading_problem);
    let (presence, what) = match (predates_archive(record, report), loss, problem) {
        (true, Some(Evicted), _) => (Presence::Evicted, "was full, and the flow gave way".into()),
        (true, Some(Damaged), _) => (
            Presence::Lost,
            "lost the flow in a damaged or deleted file".into(),
        ),
        (false, Some(Evicted), _) => (
            Presence::MaybeGone,
            "was full, and flows of this time gave way; this one may be among them".into(),
        ),
        (false, Some(Damaged), _) => (
            Presence::MaybeGone,
            "lost flows of this time in a damaged or deleted file; this one may be among them".into(),
        ),
        (_, None, Some(problem)) => return Err(problem.into()),
        (true, None, None) => (Presence::Lost, "no longer reaches back to the event".into()),
        _ if is_later(report, record)
            && archive.is_none_or(|archive| archive.oldest_event_time.is_none()) =>
        {
            return Err("the sensor does not report what its archive has".into());
        }
        _ if archived.outcome == ArchiveOutcome::Whole => (
            Presence::Archived,
            format!("has the flow from its start, and keeps it until {expiry:.0}"),
        ),
        _ => (
            Presence::Partial,
            format!("keeps the packets at the event until {expiry:.0}, but may lack earlier ones"),
        ),
    };
    Ok(presence.because(format!("{place} {what}")))
}

/// The problem, if it puts stored flows in doubt. Most problems concern only new flows.
fn reading_problem(archive: &FlowArchive) -> Option<&str> {
    let problem = archive.problem.as_deref()?;
    (archive.events.is_none()
        || matches!(
            archive.cause()?,
            FlowArchiveCause::Unreadable | FlowArchiveCause::KeyMissing
        ))
    .then_some(problem)
}

/// Whether the report must know of the event. Otherwise the stored outcome is the more recent statement.
fn is_later(report: &TargetStatus, record: &Observation) -> bool {
    report.heartbeat_time.0 >= settled_at(record)
}

/// Whether the archive is known to have no event as old as this one.
fn predates_archive(record: &Observation, report: &TargetStatus) -> bool {
    let lacks = |archive: &FlowArchive| match &archive.oldest_event_time {
        Some(oldest) => record.event_time < oldest.0,
        None => archive.events == Some(0),
    };
    is_later(report, record) && report.archive.as_ref().is_some_and(lacks)
}

fn loss_around(record: &Observation, archive: &FlowArchive) -> Option<FlowArchiveLossCause> {
    let rule = match &record.details {
        Details::Signature(alert) => alert.rule_id,
        _ => AddresslessAlert::of(record).map_or(0, |alert| alert.signature_id),
    };
    let mut of_rule = archive
        .losses
        .iter()
        .filter(|loss| loss.rule_id.is_none_or(|id| id == rule));
    Some(
        of_rule
            .find(|loss| (loss.from.0..=loss.until.0).contains(&record.event_time))?
            .cause,
    )
}
