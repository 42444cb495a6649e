//! Judges whether the history of a node still has a flow.
//!
//! A report is up to 30 s old, and on a busy link the history is shorter than that. So its start is moved on to the time
//! at which the capture will run, so that it keeps the length that the report states.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use trawl_api::limits::PRE_TRIGGER;
use trawl_api::{NetworkTap, TargetStatus};
use trawl_artifact::manifest::DiskPart;
use trawl_coverage::is_stale;
use trawl_events::Observation;
use trawl_text::shift;
use trawl_view::table::{age, bytes};

use super::{FlowSize, FlowTimes, MARGIN, report_of};

/// The time that a capture pod takes to start.
const START_DELAY: SignedDuration = SignedDuration::from_secs(3);

/// How much of a flow the history or the archive has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// It reaches back to the start of the flow.
    Whole,
    /// It begins within the flow, or keeps only the start of it.
    Part,
    /// It begins after the last known time of the flow.
    Gone,
    Unknown,
}

pub struct Verdict {
    pub reach: Reach,
    pub text: String,
}

/// The earliest time that the `preTrigger` of a job made at `now` is sure to cover.
pub fn earliest_request(now: Timestamp) -> Timestamp {
    shift(now.checked_sub(PRE_TRIGGER.max).unwrap_or(now), MARGIN)
}

pub fn judge(
    record: &Observation,
    times: &FlowTimes,
    size: Option<FlowSize>,
    tap: &NetworkTap,
    node: &str,
    now: Timestamp,
) -> Verdict {
    let verdict = |reach, text| Verdict { reach, text };
    let history = format!("the history of tap {} on {node}", tap.name_any());
    let unknown = |why: &str| {
        verdict(
            Reach::Unknown,
            format!("it is unknown whether {history} has the flow: {why}"),
        )
    };
    let (first, last) = (times.span.first, times.span.last);
    let ended = match times.has_end {
        true => format!("the flow ended at {last:.0}"),
        false => format!("the flow was last seen at {last:.0}"),
    };
    let limit = earliest_request(now);
    if last < limit {
        return verdict(
            Reach::Gone,
            format!("a flow is taken from the history at most 24h back, and {ended}"),
        );
    }
    let Some(report) = report_of(tap, node) else {
        return unknown("the tap has no report from this sensor");
    };
    let Some(from) = history_start(report, now) else {
        return unknown("the sensor does not report how far back it reaches");
    };
    let from = from.max(limit);
    let flows_from = flow_history_start(report, times)
        .map(|start| start.max(limit))
        .filter(|start| *start < from && *start <= last);
    if last < from && flows_from.is_none() {
        let is_newer = tap.creation_timestamp().is_some_and(|created| last < created.0);
        let lacks = if is_newer && other_origin(record, tap, node).is_some() {
            "began after"
        } else {
            "no longer has"
        };
        let text = format!("{history} {lacks} the flow: it reaches back to about {from:.0}, and {ended}");
        return verdict(Reach::Gone, text);
    }
    if is_stale(report, now) {
        return unknown(&format!(
            "its last report is {} old",
            age(report.heartbeat_time.0, now)
        ));
    }
    if let Some(reason) = other_origin(record, tap, node) {
        return unknown(reason);
    }
    let lost = report.disk_history.as_ref().map_or(0, |disk| disk.lost_packets);
    let losses = match lost {
        1.. => format!("; its disk has lost {lost} packets, which may include some of this flow"),
        _ => String::new(),
    };
    let cuts = Vec::from_iter(
        cut_off(report, size)
            .into_iter()
            .chain(cut_encrypted(report, size)),
    );
    let cut = String::from_iter(cuts.iter().flat_map(|cut| ["; ", &cut.text]));
    if let Some(flows_from) = flows_from.filter(|_| first < from) {
        let reach = if first < flows_from {
            Reach::Part
        } else {
            Reach::Unknown
        };
        let text = format!(
            "{history} may have only a part of the flow, which began at {first:.0}: it has all packets back to about {from:.0}, and only the starts of flows and slow flows back to {flows_from:.0} at most{cut}{losses}"
        );
        return verdict(reach, text);
    }
    if first < from {
        let text = format!(
            "{history} has only a part of the flow: it reaches back to about {from:.0}, and the flow began at {first:.0}{cut}{losses}"
        );
        return verdict(Reach::Part, text);
    }
    if !times.has_start {
        let text = format!(
            "{history} reaches back to the record at {first:.0}, but no record says yet when its flow began{cut}{losses}"
        );
        return verdict(Reach::Unknown, text);
    }
    let margin = match shift(first, -MARGIN) < from {
        true => "; it lacks some seconds before the flow, for which the capture may report HistoryTooShort",
        false => "",
    };
    verdict(
        cuts.first().map_or(Reach::Whole, |cut| cut.reach),
        format!("{history} reaches back to the start of the flow at {first:.0}{margin}{cut}{losses}"),
    )
}

/// What the cut-off of the disk leaves of a flow that may exceed it. A report does not say what is still in memory.
fn cut_off(report: &TargetStatus, size: Option<FlowSize>) -> Option<Verdict> {
    let kept = u64::try_from(report.disk_history.as_ref()?.cut_off_bytes?).ok()?;
    let (reach, consequence) = match size {
        Some(size) if size.most <= kept => return None,
        Some(size) if size.least > kept => (
            Reach::Part,
            format!(
                "this one has at least {}, so the rest is missing",
                bytes(size.least)
            ),
        ),
        _ => (
            Reach::Unknown,
            "this one may be larger, so its end may be missing".into(),
        ),
    };
    let text = format!(
        "its disk keeps only the first {} of each flow, and {consequence} unless it is still in memory",
        bytes(kept)
    );
    Some(Verdict { reach, text })
}

/// Whether the disk may have cut the flow as encrypted bulk. The daemon can judge its protocol otherwise than the analyzer.
fn cut_encrypted(report: &TargetStatus, size: Option<FlowSize>) -> Option<Verdict> {
    let is_cutting = report.disk_history.as_ref()?.packets_cut_encrypted.is_some();
    let may_have_bulk = size.is_none_or(|size| size.most >= DiskPart::MIN_ENCRYPTED_FLOW_BYTES);
    let text = "if the flow is TLS, QUIC or SSH, the disk keeps only its start, and the rest is missing unless it is still in memory";
    (is_cutting && may_have_bulk).then(|| Verdict {
        reach: Reach::Unknown,
        text: text.into(),
    })
}

/// Where the history will begin when a capture that is created at `now` runs.
fn history_start(report: &TargetStatus, now: Timestamp) -> Option<Timestamp> {
    let from = report.history_from.as_ref()?.0;
    // A history that is not full drops nothing, and the length in a stale report says nothing about the present.
    let length = report
        .history_reach_milliseconds
        .filter(|_| !is_stale(report, now));
    Some(length.map_or(from, |length| {
        from.max(shift(
            shift(now, START_DELAY),
            -SignedDuration::from_millis(length),
        ))
    }))
}

/// Where the flow history began for this flow at the time of the report. `None` when it had dropped the flow.
fn flow_history_start(report: &TargetStatus, times: &FlowTimes) -> Option<Timestamp> {
    let flows = report.flow_history.as_ref()?;
    let is_dropped = times.has_end && times.span.last < flows.from.0;
    (!is_dropped).then_some(flows.open_flows_from.0)
}

/// Why the packets of the record may never have been in this history.
fn other_origin(record: &Observation, tap: &NetworkTap, node: &str) -> Option<&'static str> {
    if record.tap.name.as_str().is_empty() {
        Some("it reaches back far enough, but a dropped packet need not have crossed the tap's interface")
    } else if record.tap.name.as_str() != tap.name_any() || record.target.node.as_str() != node {
        Some("it reaches back far enough, but the record comes from another tap or node")
    } else if tap.uid().as_deref() != Some(record.tap.uid.as_str()) {
        Some("the tap was created again after the record, and may watch another interface")
    } else {
        None
    }
}
