//! Every cause of a shortfall against every view. A manifest with that one shortfall goes through the verdict, the
//! operator's decision and the readers of the file, and each of them must name the cause.

mod views;

use jiff::Timestamp;
use serde_json::json;
use trawl_artifact::archive::{Authentication, Unfollowed};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::omission::{Omission, OmissionCause};
use trawl_artifact::outcome::{Outcome, StopReason};
use trawl_artifact::shortfall::Cause;

use views::{Capture, Origin, at};

/// Gives the capture this shortfall, and returns words that name it. A new cause does not compile without its arm.
fn inject(cause: Cause, capture: &mut Capture) -> &'static str {
    let m = &mut capture.manifest;
    match cause {
        Cause::Omitted(cause) => omit(m, cause),
        Cause::ContextGap(cause) => {
            add_context(
                m,
                at(60),
                json!([{"host": "10.0.0.1", "cause": cause, "from": at(1), "until": at(5)}]),
            );
            "he context lacks flows of 10.0.0.1 for 4.0 s"
        }
        Cause::ContextNotEnded => {
            add_context(m, at(600), json!([]));
            "he context goes on until"
        }
        Cause::BeganLate => {
            m.covered_from = at(7);
            "does not cover the first 7.0 s"
        }
        Cause::FlowBeganEarlier => {
            capture.flow_start = at(-3);
            "he flow began 3.0 s before the file"
        }
        Cause::Full => {
            m.stop_reason = StopReason::Size;
            "does not cover the last 30.0 s"
        }
        Cause::FullBeforeStart => {
            (m.stop_reason, m.started_at) = (StopReason::Size, at(40));
            "before the capture had started"
        }
        Cause::Failed => {
            (m.outcome, m.stop_reason, m.ended_at) = (Outcome::Failed, StopReason::Error, at(40));
            "he capture is partial"
        }
        Cause::Salvaged => {
            m.truncated = true;
            "was salvaged"
        }
        Cause::Lost => {
            m.loss_balance.as_mut().unwrap().lost_ring = Some(3);
            "3 packets of the interface were lost"
        }
        Cause::LossesUnknown => {
            m.loss_balance = None;
            "he losses are not known"
        }
        Cause::DiskGap => {
            add_disk(m, "gaps", json!([{"from": at(11), "until": at(15)}]), 0);
            "has a gap of 4.0 s"
        }
        Cause::CutOff => {
            add_disk(m, "cutOff", json!({"flowBytes": 4096, "packets": 9}), 9);
            "9 packets of flows beyond 4096 bytes"
        }
        Cause::EncryptedBulk => {
            add_disk(m, "encrypted", json!(9), 9);
            "9 packets of encrypted bulk"
        }
        Cause::BytesCut => {
            capture.archive().cut_bytes = 9;
            "9 bytes were cut"
        }
        Cause::FlowNotEnded => {
            capture.archive().unfollowed = None;
            "he flow had not ended"
        }
        Cause::FlowNotFollowed => {
            capture.archive().unfollowed = Some(Unfollowed::Unclosed);
            "he flow was not followed"
        }
        Cause::Unauthenticated => {
            match &mut m.archive {
                Some(archive) => archive.authentication = Some(Authentication::NotAuthenticated),
                None => m.unauthenticated = true,
            }
            "is not authenticated"
        }
        Cause::NeverRecorded => {
            let period = json!([{"filter": "port 104", "from": at(0), "until": at(60)}]);
            m.never_record = serde_json::from_value(period).unwrap();
            "never records packets that match its neverRecord filter"
        }
        Cause::Snaplen => {
            capture.cut_packets();
            "cut short"
        }
    }
}

fn omit(manifest: &mut Manifest, cause: OmissionCause) -> &'static str {
    manifest.omissions.push(Omission {
        cause,
        from: at(11),
        until: at(15),
        interface: Some("eth1".into()),
        packets: None,
    });
    match cause {
        OmissionCause::LinkDown | OmissionCause::InterfaceDown => "eth1 was down for up to 4.0 s",
        OmissionCause::InterfaceSilent => "1 was silent for up to 4.0 s",
        OmissionCause::NoRoomForOtherFlows => "of other flows were left out",
        OmissionCause::NoRoomForEventFlow => "s flow were left out",
        OmissionCause::ReadTimedOut => "too slow to read 4.0 s",
        OmissionCause::OnlyFlowStarts => "at most the starts of flows",
        OmissionCause::OnlyOtherFlowStarts => "lacked the bulk of other flows",
        OmissionCause::FlowLimit => "size limit left out packets",
        OmissionCause::NotArchived => "archive lacks the flow for 4.0 s",
        OmissionCause::SequenceGap => "is missing within 4.0 s",
        OmissionCause::OpeningMissing => "does not show the start",
        OmissionCause::OnlyLoggedPacket => "copy that the alert logged",
        OmissionCause::NotRecorded => "did not store 4.0 s",
        OmissionCause::Shunted => "dropped the bulk of fast flows",
        OmissionCause::BulkCut => "flows that every feed cuts",
        OmissionCause::CutUntilStart => "still cut the bulk of flows in progress",
        OmissionCause::GaveWay => "loudest hosts gave way",
        OmissionCause::Evicted => "evicted the stored contexts",
        OmissionCause::Unknown => "ackets are missing for 4.0 s",
    }
}

fn add_disk(manifest: &mut Manifest, field: &str, value: serde_json::Value, cut_packets: u64) {
    manifest.disk =
        serde_json::from_value(json!({"until": at(20), "packets": 1, "lost": 0, field: value})).unwrap();
    let balance = manifest.loss_balance.as_mut().unwrap();
    (balance.lost_history, balance.seen) = (cut_packets, balance.seen + cut_packets);
}

fn add_context(manifest: &mut Manifest, requested_until: Timestamp, gaps: serde_json::Value) {
    let context = json!({"hosts": ["10.0.0.1"], "from": at(0), "until": at(60), "requestedUntil": requested_until,
        "flowFrom": at(0), "packets": 0, "gaps": gaps});
    manifest.context = serde_json::from_value(context).unwrap();
}

/// The kinds of capture that can have this shortfall.
fn origins(cause: Cause) -> &'static [Origin] {
    use Cause::*;
    match cause {
        ContextGap(_) | ContextNotEnded | BytesCut | FlowNotEnded | FlowNotFollowed => &[Origin::Archive],
        Full => &[Origin::Manual, Origin::Policy],
        Omitted(OmissionCause::CutUntilStart) => &[Origin::Manual],
        FlowBeganEarlier => &[Origin::Policy, Origin::Archive],
        _ => &Origin::ALL,
    }
}

/// Whether the file lacks this by design, so that no condition may turn False.
fn is_by_design(cause: Cause) -> bool {
    use Cause::*;
    use OmissionCause::{CutUntilStart, OnlyOtherFlowStarts};
    matches!(
        cause,
        Omitted(OnlyOtherFlowStarts | CutUntilStart)
            | ContextGap(OnlyOtherFlowStarts | CutUntilStart)
            | NeverRecorded
            | Snaplen
    )
}

/// Whether a view has the facts to name this cause, and the duty.
fn applies(view: &str, cause: Cause, origin: Origin) -> bool {
    let is_of_event = view == "verdict" || view == "notification" && origin != Origin::Manual;
    match cause {
        // Only the event says when its flow began.
        Cause::FlowBeganEarlier => !["tile", "status.shortfalls", "WindowCovered"].contains(&view),
        // A verdict is about the event's flow, which began in the covered time and does not match `neverRecord`.
        Cause::BeganLate | Cause::NeverRecorded | Cause::ContextGap(_) | Cause::ContextNotEnded => {
            !is_of_event
        }
        _ => true,
    }
}

#[test]
fn every_view_names_every_cause() {
    let mut silent = Vec::new();
    for cause in Cause::all() {
        for origin in origins(cause) {
            let mut capture = Capture::whole(*origin);
            let words = inject(cause, &mut capture);
            // A reader must name the shortfalls of the manifest without the help of a verdict.
            for (view, text) in capture.views(cause == Cause::FlowBeganEarlier) {
                // The notification of a failed job gives the failure instead.
                let is_failure = view == "notification" && cause == Cause::Failed && text.contains("partial");
                if applies(view, cause, *origin) && !text.contains(words) && !is_failure {
                    silent.push(format!("{cause:?}, {origin:?}, {view}: {text:.300}"));
                }
            }
        }
    }
    assert!(silent.is_empty(), "{}", silent.join("\n"));
}

#[test]
fn whole_capture_has_no_caveat_in_any_view() {
    for origin in Origin::ALL {
        let capture = Capture::whole(origin);
        let status = capture.job().status.unwrap();
        assert_eq!(status.content_warning(), None);
        assert_eq!(status.shortfalls, Some(Default::default()));
        for (view, text) in capture.views(true) {
            let is_clean = match view {
                "verify" | "verify --job" | "download" | "analyze and follow" | "README" => text.is_empty(),
                "tile" => text.contains("good"),
                "notification" => text.starts_with("Complete"),
                _ => !["warning: ", "note: ", "Warning.", "Note.", "Missing"]
                    .iter()
                    .any(|word| text.contains(word)),
            };
            assert!(is_clean, "{origin:?}, {view}: {text}");
        }
    }
}

#[test]
fn condition_tile_and_reader_agree_on_what_is_a_fault() {
    for cause in Cause::all().filter(|cause| *cause != Cause::FlowBeganEarlier) {
        for origin in origins(cause).iter().filter(|origin| **origin != Origin::Policy) {
            let mut capture = Capture::whole(*origin);
            inject(cause, &mut capture);
            let views = capture.views(false);
            let text = |name| &views.iter().find(|(view, _)| *view == name).unwrap().1;
            let is_fault = !is_by_design(cause) && ![Cause::Full, Cause::Unauthenticated].contains(&cause);
            let case = format!("{cause:?}, {origin:?}");
            assert_eq!(text("WindowCovered").starts_with("True"), !is_fault, "{case}");
            assert_eq!(
                text("download").contains("warning: "),
                !is_by_design(cause),
                "{case}"
            );
            let is_alarming = text("tile").contains("badge warn") || text("tile").contains("badge bad");
            assert_eq!(is_alarming, is_fault || cause == Cause::Full, "{case}");
        }
    }
}

#[test]
fn status_tells_the_flow_from_other_flows_and_the_context() {
    use OmissionCause::{Evicted, NoRoomForOtherFlows, OnlyOtherFlowStarts};
    for cause in Cause::all() {
        for origin in origins(cause).iter().filter(|origin| **origin != Origin::Manual) {
            let mut capture = Capture::whole(*origin);
            inject(cause, &mut capture);
            let spares_flow = match cause {
                Cause::Omitted(cause) => [NoRoomForOtherFlows, OnlyOtherFlowStarts, Evicted].contains(&cause),
                Cause::ContextGap(_) | Cause::ContextNotEnded => true,
                Cause::BeganLate => *origin == Origin::Policy,
                _ => false,
            };
            let of_flow = capture.job().status.unwrap().shortfalls.unwrap().of_flow;
            assert_eq!(of_flow.is_none(), spares_flow, "{cause:?}, {origin:?}");
        }
    }
}
