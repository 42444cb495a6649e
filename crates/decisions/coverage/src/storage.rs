//! Whether packets and observations are stored.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::{FlowArchive, FlowArchiveCause, FlowArchiveLoss, FlowArchiveLossCause, SearchDelivery};
use trawl_control::{ArchiveLoss, ArchiveLossCause};

use crate::{Kind, Problem};

/// Observations that wait longer than this in a spool are late.
const MAX_DELAY: SignedDuration = SignedDuration::from_secs(15);
/// An older loss of observations is no problem, although its count stays until the sensor restarts.
const RECENT: SignedDuration = SignedDuration::from_hours(24);

/// Takes what the daemon says of its histories on disk.
pub fn of_history(problem: Option<&str>, gave_way: Option<&str>) -> Vec<Problem> {
    let failing = problem.map(|problem| Problem::new(Kind::HistoryFailing, problem));
    let thinned = gave_way.map(|flows| Problem::new(Kind::HistoryThinned, flows));
    failing.into_iter().chain(thinned).collect()
}

pub fn of_exclusion(problem: Option<&str>) -> Option<Problem> {
    problem.map(|problem| Problem::new(Kind::NeverRecordUnclear, problem))
}

/// Describes the share of the tested packets that `neverRecord` has left out.
pub fn excluded_share(tested: u64, excluded: u64, undecoded: u64) -> String {
    let percent = 100.0 * excluded as f64 / tested.max(1) as f64;
    let share = format!("{percent:.1}% of the packets ({excluded} of {tested})");
    match undecoded {
        0 => share,
        _ => format!("{share}, {undecoded} of them because they could not be decoded"),
    }
}

/// Describes the packets that the kernel has cut.
pub fn cut_in_kernel(packets: u64) -> String {
    format!(
        "{} of bulk that nothing wants, in the kernel",
        trawl_text::counted(packets, "packet")
    )
}

pub fn of_archive(archive: &FlowArchive) -> Vec<Problem> {
    let unknown = archive
        .events
        .is_none()
        .then_some("the sensor does not report what the archive has");
    let kind = match archive.cause() {
        Some(FlowArchiveCause::KeyMissing) => Kind::ArchiveKeyMissing,
        _ => Kind::ArchiveFailing,
    };
    let failing = archive
        .problem
        .as_deref()
        .or(unknown)
        .map(|message| Problem::new(kind, message));
    // Eviction is routine in a full archive. A disk that forces it is a problem of its own.
    let damaged = archive
        .losses
        .iter()
        .filter(|loss| loss.cause == FlowArchiveLossCause::Damaged);
    let losses = Vec::from_iter(damaged.map(describe_loss));
    let lost = (!losses.is_empty()).then(|| Problem::new(Kind::FlowsLost, losses.join("; ")));
    failing.into_iter().chain(lost).collect()
}

/// A loss of the daemon as a report has it, with its period rounded outwards.
pub fn reported_loss(loss: &ArchiveLoss) -> FlowArchiveLoss {
    const SECOND_NS: u64 = 1_000_000_000;
    let time = |second: u64| Time(Timestamp::from_second(second.cast_signed()).unwrap_or_default());
    FlowArchiveLoss {
        cause: match loss.cause {
            ArchiveLossCause::Evicted => FlowArchiveLossCause::Evicted,
            ArchiveLossCause::Damaged => FlowArchiveLossCause::Damaged,
        },
        rule_id: loss.rule.map(|rule| rule.id),
        from: time(loss.period.from_ns / SECOND_NS),
        until: time(loss.period.until_ns.div_ceil(SECOND_NS)),
        events: trawl_api::counter(loss.events),
    }
}

/// Says which flows have left the archive early, and why.
pub fn describe_loss(loss: &FlowArchiveLoss) -> String {
    let amount = match loss.events {
        0 => "packets".into(),
        1 => "the packets of at least 1 event".into(),
        count => format!("the packets of at least {count} events"),
    };
    let rule = match loss.rule_id {
        Some(0) => "dropped flows".into(),
        Some(id) => format!("rule {id}"),
        None => "several rules".into(),
    };
    let cause = match loss.cause {
        FlowArchiveLossCause::Evicted => "gave way in the full archive",
        FlowArchiveLossCause::Damaged => "are in a damaged or deleted file",
    };
    format!(
        "{amount} of {rule} from {:.0} to {:.0} {cause}",
        loss.from.0, loss.until.0
    )
}

/// `reported` is the time of the report.
pub fn of_search(delivery: &SearchDelivery, reported: Timestamp) -> Vec<Problem> {
    let (waiting, since) = (
        delivery.waiting_observations,
        delivery.waiting_since.as_ref().map(|time| time.0),
    );
    // One machine cannot count the records that wait in its log.
    let waiting = match waiting {
        0 => String::new(),
        _ => format!(", and {waiting} observations wait"),
    };
    let delay = match &delivery.problem {
        Some(problem) => Some(format!("delivery fails{waiting}: {problem}")),
        None => since
            .filter(|since| reported.duration_since(*since) > MAX_DELAY)
            .map(|_| format!("delivery is behind{waiting}")),
    };
    let is_recent = delivery
        .last_loss_time
        .as_ref()
        .is_none_or(|time| reported.duration_since(time.0) <= RECENT);
    let delay = delay.map(|message| Problem::new(Kind::SearchDelayed, message).since(since));
    delay
        .into_iter()
        .chain(lost_observations(delivery).filter(|_| is_recent))
        .collect()
}

/// What a sensor has lost since it started, however long ago.
pub fn lost_observations(delivery: &SearchDelivery) -> Option<Problem> {
    let when = delivery
        .last_loss_time
        .as_ref()
        .map(|time| format!(", last at {:.0}", time.0));
    let why = delivery
        .last_loss_reason
        .as_ref()
        .map(|reason| format!(": {reason}"));
    let (lost, when, why) = (
        delivery.lost_observations,
        when.unwrap_or_default(),
        why.unwrap_or_default(),
    );
    (lost > 0).then(|| {
        Problem::new(
            Kind::ObservationsLost,
            format!("{lost} observations were lost{when}{why}"),
        )
    })
}
