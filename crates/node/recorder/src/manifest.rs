//! Builds the manifest: contents of the stored file, and how it was captured.

use jiff::Timestamp;
use trawl_artifact::Measured;
use trawl_artifact::archive::{ArchivePart, Authentication, Unfollowed};
use trawl_artifact::context::{ContextGap, ContextPart, ExcludedFlows};
use trawl_artifact::manifest::{self, Bounds, FilterExpansion, MANIFEST_SCHEMA, Manifest, Versions};
use trawl_artifact::omission::{Omission, OmissionCause};
use trawl_artifact::outcome::{Outcome, StopReason};
use trawl_artifact::verify::timestamp;
use trawl_config::pods::RecordingSpec;
use trawl_control::{DiskPart, EffectiveFilter, Ended, LossBalance};
use trawl_pcapng::FileSummary;

use crate::run_record::RunRecord;

/// How long a request may take to reach the daemon, before a cut in that time is a fault of its capture.
const MAX_REQUEST_DELAY: jiff::SignedDuration = jiff::SignedDuration::from_secs(1);

/// How a capture ended, as far as known.
#[derive(Clone, Debug)]
pub(crate) struct CaptureEnd {
    pub(crate) stop_reason: StopReason,
    pub(crate) ended_at: Timestamp,
    /// Summary by captured; absent when it died before the end.
    pub(crate) summary: Option<Ended>,
    /// Whether whole packets were salvaged from an unfinished file.
    pub(crate) salvaged: bool,
}

/// Builds the manifest. Everything that the file itself shows is taken from the measurement, not from captured.
pub(crate) fn build(
    spec: &RecordingSpec,
    run: &RunRecord,
    end: &CaptureEnd,
    measured: &Measured,
    file: &FileSummary,
) -> Manifest {
    let started = &run.started;
    let time = |ns: u64| timestamp(ns).unwrap_or(end.ended_at);
    let started_at = time(started.started_at_ns);
    let has_past = spec.trigger_ns.or(spec.start_ns).is_some() || spec.pre_trigger_ms > 0;
    let start_without_past =
        (!has_past && run.notes.archive.is_none()).then(|| time(started.requested_from_ns));
    let outcome = match end.stop_reason {
        StopReason::Duration | StopReason::Size => Outcome::Succeeded,
        StopReason::Cancelled | StopReason::Error => Outcome::Failed,
    };
    Manifest {
        schema: MANIFEST_SCHEMA.into(),
        job: spec.job.clone(),
        tap: spec.tap.clone(),
        node: spec.node.clone(),
        interface: started.interface.clone(),
        mode: started.mode_name().into(),
        filter: spec.filter.clone().filter(|text| !text.is_empty()),
        expansion: started.filter.as_ref().map(expansion),
        snaplen: spec.snaplen,
        bounds: Bounds {
            duration_ms: spec.duration_ms,
            max_size_bytes: spec.max_size_bytes,
            pre_trigger_ms: spec.pre_trigger_ms,
            lead_ms: run.lead_ms,
            other_flows_pre_trigger_ms: run.others_pre_trigger_ms,
        },
        requested_from: time(started.requested_from_ns),
        covered_from: time(started.covered_from_ns),
        started_at,
        ended_at: end.ended_at.max(started_at),
        outcome,
        stop_reason: end.stop_reason,
        packet_count: file.packets,
        size_bytes: measured.size_bytes,
        sha256: measured.sha256.clone(),
        truncated: end.salvaged,
        truncated_packets: file.truncated_packets,
        first_packet: file.first_packet_ns.and_then(timestamp),
        last_packet: file.last_packet_ns.and_then(timestamp),
        loss_balance: end.summary.as_ref().map(|summary| balance(&summary.balance)),
        disk: end
            .summary
            .as_ref()
            .and_then(|summary| summary.disk.as_ref())
            .map(|disk| disk_part(disk, time)),
        archive: run.notes.archive.map(|part| archive_part(part, time)),
        context: (run.notes.context.as_ref()).map(|part| context_part(spec, part, time)),
        omissions: run
            .notes
            .omissions
            .iter()
            .map(|noted| omission(noted, time))
            .map(|found| mark_cut_until_start(found, start_without_past))
            .collect(),
        never_record: Vec::from_iter(
            run.notes
                .never_record
                .iter()
                .map(|noted| manifest::ExcludedPeriod {
                    filter: noted.filter.clone(),
                    from: time(noted.from_ns),
                    until: time(noted.until_ns),
                }),
        ),
        unauthenticated: run.notes.unauthenticated,
        clock_source: end
            .summary
            .as_ref()
            .map_or_else(|| "unknown".into(), |s| s.clock_source.clone()),
        versions: Versions {
            runner: env!("CARGO_PKG_VERSION").into(),
            captured: run.captured_version.clone(),
        },
        signature: None,
        stored: manifest::StoredText::default(),
    }
}

fn expansion(reading: &EffectiveFilter) -> FilterExpansion {
    let left_out = reading.left_out.iter().map(|out| manifest::LeftOut {
        layer: out.layer.clone(),
        reason: out.reason.clone(),
    });
    FilterExpansion {
        normalized: reading.normalized.clone(),
        vlan_tags: reading.vlan_tags,
        later_fragments: reading.later_fragments,
        ip6_extension_headers: reading.ip6_extension_headers,
        tunnels: reading.tunnels,
        left_out: left_out.collect(),
    }
}

fn archive_part(part: trawl_control::ArchivePart, time: impl Fn(u64) -> Timestamp) -> ArchivePart {
    ArchivePart {
        until: time(part.until_ns),
        flow_ended: part.has_ended,
        cut_bytes: part.cut_bytes,
        unfollowed: part.unfollowed.map(|noted| match noted {
            trawl_control::Unfollowed::Idle => Unfollowed::Idle,
            trawl_control::Unfollowed::Unclosed => Unfollowed::Unclosed,
        }),
        authentication: part.authentication.map(|noted| match noted {
            trawl_control::Authentication::Authenticated => Authentication::Authenticated,
            trawl_control::Authentication::NoKey => Authentication::NoKey,
            trawl_control::Authentication::NotAuthenticated => Authentication::NotAuthenticated,
        }),
    }
}

fn context_part(
    spec: &RecordingSpec,
    part: &trawl_control::ContextPart,
    time: impl Fn(u64) -> Timestamp,
) -> ContextPart {
    let excluded = crate::request::context_exclusion(spec).zip(part.excluded_packets);
    let gaps = part.gaps.iter().map(|gap| ContextGap {
        host: gap.host,
        cause: cause(gap.cause),
        from: time(gap.from_ns),
        until: time(gap.until_ns),
    });
    ContextPart {
        hosts: part.hosts.clone(),
        from: time(part.from_ns),
        until: time(part.until_ns),
        requested_until: time(part.requested_until_ns),
        flow_from: time(part.flow_from_ns),
        packets: part.packets,
        gaps: gaps.collect(),
        excluded: excluded.map(|(filter, packets)| ExcludedFlows { filter, packets }),
    }
}

fn omission(noted: &trawl_control::Omission, time: impl Fn(u64) -> Timestamp) -> Omission {
    Omission {
        cause: cause(noted.cause),
        from: time(noted.from_ns),
        until: time(noted.until_ns),
        interface: noted.interface.clone(),
        packets: noted.packets,
    }
}

/// Renames a cut that only lasted until the request arrived. A capture without a past lacks the start of every cut flow anyway,
/// so that is no fault.
fn mark_cut_until_start(mut omission: Omission, start_without_past: Option<Timestamp>) -> Omission {
    let is_brief = |from| omission.until.duration_since(from) <= MAX_REQUEST_DELAY;
    if omission.cause == OmissionCause::BulkCut && start_without_past.is_some_and(is_brief) {
        omission.cause = OmissionCause::CutUntilStart;
    }
    omission
}

fn cause(noted: trawl_control::OmissionCause) -> OmissionCause {
    use trawl_control::OmissionCause as Noted;
    match noted {
        Noted::LinkDown => OmissionCause::LinkDown,
        Noted::InterfaceDown => OmissionCause::InterfaceDown,
        Noted::InterfaceSilent => OmissionCause::InterfaceSilent,
        Noted::NoRoomForOtherFlows => OmissionCause::NoRoomForOtherFlows,
        Noted::NoRoomForEventFlow => OmissionCause::NoRoomForEventFlow,
        Noted::ReadTimedOut => OmissionCause::ReadTimedOut,
        Noted::OnlyFlowStarts => OmissionCause::OnlyFlowStarts,
        Noted::OnlyOtherFlowStarts => OmissionCause::OnlyOtherFlowStarts,
        Noted::FlowLimit => OmissionCause::FlowLimit,
        Noted::NotArchived => OmissionCause::NotArchived,
        Noted::SequenceGap => OmissionCause::SequenceGap,
        Noted::OpeningMissing => OmissionCause::OpeningMissing,
        Noted::OnlyLoggedPacket => OmissionCause::OnlyLoggedPacket,
        Noted::NotRecorded => OmissionCause::NotRecorded,
        Noted::Shunted => OmissionCause::Shunted,
        Noted::BulkCut => OmissionCause::BulkCut,
        Noted::GaveWay => OmissionCause::GaveWay,
        Noted::Evicted => OmissionCause::Evicted,
        Noted::Unknown => OmissionCause::Unknown,
    }
}

fn disk_part(disk: &DiskPart, time: impl Fn(u64) -> Timestamp) -> manifest::DiskPart {
    let gaps = disk
        .gaps
        .iter()
        .take(DiskPart::MAX_GAPS)
        .map(|gap| manifest::Gap {
            from: time(gap.from_ns),
            until: time(gap.until_ns),
        });
    manifest::DiskPart {
        until: time(disk.until_ns),
        packets: disk.packets,
        lost: disk.lost,
        cut_off: disk.cut_off_bytes.map(|flow_bytes| manifest::CutOff {
            flow_bytes,
            packets: disk.cut_off,
        }),
        encrypted: disk.encrypted,
        gaps: gaps.collect(),
    }
}

fn balance(b: &LossBalance) -> manifest::LossBalance {
    manifest::LossBalance {
        seen: b.seen,
        matched: b.matched,
        filtered: b.filtered,
        written: b.written,
        duplicates: b.duplicates,
        lost_writer: b.lost_writer,
        lost_history: b.lost_history,
        lost_ring: b.lost_ring,
        lost_nic: b.lost_nic,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    /// The cause that the manifest gives to an omission at the start of its window. The job has these further fields.
    fn stated_cause(mut job: Value, cause: OmissionCause, length_ms: u64) -> OmissionCause {
        let identity = json!({"namespace": "n", "name": "x", "uid": "u"});
        let required = json!({
            "job": identity, "tap": identity, "node": "node-1", "durationMs": 5000, "maxSizeBytes": 1 << 20, "snaplen": 0,
        });
        for (name, value) in required.as_object().unwrap() {
            job[name] = value.clone();
        }
        let run = json!({
            "started": {"interface": "eth0", "startedAtNs": 0, "requestedFromNs": 0, "coveredFromNs": 0},
            "capturedVersion": "", "leadMs": 0,
            "notes": {"omissions": [{"cause": cause, "fromNs": 0, "untilNs": length_ms * 1_000_000}]},
        });
        let end = CaptureEnd {
            stop_reason: StopReason::Duration,
            ended_at: Timestamp::UNIX_EPOCH,
            summary: None,
            salvaged: false,
        };
        let file = FileSummary::default();
        let measured = Measured {
            sha256: String::new(),
            size_bytes: 0,
            contents: Ok(file.clone()),
            salvageable: file.clone(),
        };
        let (spec, run) = (from_value(job).unwrap(), from_value(run).unwrap());
        build(&spec, &run, &end, &measured, &file).omissions[0].cause
    }

    #[test]
    fn only_a_brief_cut_at_the_start_of_a_capture_without_a_past_is_excused() {
        use OmissionCause::{BulkCut, CutUntilStart, Shunted};
        for (job, cause, length_ms, expected) in [
            (json!({}), BulkCut, 3, CutUntilStart),
            (json!({"askedNs": 0}), BulkCut, 1000, CutUntilStart),
            (json!({"askedNs": 0}), BulkCut, 1001, BulkCut),
            (json!({"askedNs": 0}), Shunted, 3, Shunted),
            (json!({"preTriggerMs": 500}), BulkCut, 3, BulkCut),
            (json!({"triggerNs": 0}), BulkCut, 3, BulkCut),
            (json!({"startNs": 0}), BulkCut, 3, BulkCut),
        ] {
            assert_eq!(stated_cause(job.clone(), cause, length_ms), expected, "{job}");
        }
    }
}
