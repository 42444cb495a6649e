use jiff::SignedDuration;

use super::*;
use crate::manifest::{CutOff, DiskPart, LossBalance, Manifest};
use crate::omission::{Omission, OmissionCause};
use crate::outcome::StopReason;

fn at(second: i64) -> Timestamp {
    Timestamp::constant(second, 0)
}

/// Covers the seconds 100 to 200 without loss. The capture started at second 150.
fn whole() -> Manifest {
    let mut manifest = crate::manifest::tests::manifest();
    (manifest.bounds.pre_trigger_ms, manifest.bounds.duration_ms) = (50_000, 50_000);
    let balance = r#"{"seen": 0, "matched": 0, "filtered": 0, "written": 0, "lostWriter": 0}"#;
    Manifest {
        requested_from: at(100),
        covered_from: at(100),
        started_at: at(150),
        ended_at: at(200),
        loss_balance: Some(serde_json::from_str::<LossBalance>(balance).unwrap()),
        ..manifest
    }
}

fn with_gaps(gaps: &[(OmissionCause, Range<Timestamp>)]) -> Manifest {
    let omissions = gaps.iter().map(|(cause, period)| Omission {
        cause: *cause,
        from: period.start,
        until: period.end,
        interface: None,
        packets: None,
    });
    Manifest {
        omissions: omissions.collect(),
        ..whole()
    }
}

#[test]
fn short_gap_has_a_truthful_length() {
    for (ns, length) in [
        (1, "0.001 ms"),
        (35_000, "0.035 ms"),
        (12_000_000, "12 ms"),
        (400_000_000, "0.4 s"),
    ] {
        let period = at(110)..at(110) + SignedDuration::from_nanos(ns);
        let sentence = with_gaps(&[(OmissionCause::SequenceGap, period)])
            .shortfalls()
            .sentences()
            .concat();
        assert!(sentence.contains(&format!("within {length} from")), "{sentence}");
    }
}

#[test]
fn periods_of_one_cause_are_summed_even_with_others_between() {
    let manifest = with_gaps(&[
        (OmissionCause::Shunted, at(110)..at(112)),
        (OmissionCause::LinkDown, at(120)..at(121)),
        (OmissionCause::Shunted, at(130)..at(133)),
    ]);
    let [worst, summed] = &manifest.shortfalls().sentences()[..] else {
        panic!("not two sentences");
    };
    assert!(
        worst.contains("was down") && summed.contains("5.0 s in 2 periods"),
        "{summed}"
    );
}

#[test]
fn flow_lacks_only_what_is_missing_since_its_start() {
    let mut manifest = with_gaps(&[
        (OmissionCause::Shunted, at(120)..at(125)),
        (OmissionCause::NoRoomForOtherFlows, at(110)..at(140)),
    ]);
    manifest.covered_from = at(110);
    let worst = |manifest: &Manifest, start: Option<i64>| manifest.shortfalls_of_flow(start.map(at)).worst();
    assert_eq!(worst(&manifest, Some(130)), None);
    assert_eq!(worst(&manifest, Some(115)), Some(Class::PacketsLost));
    assert_eq!(worst(&manifest, Some(105)), Some(Class::HistoryTooShort));
    assert_eq!(worst(&manifest, None), Some(Class::HistoryTooShort));
    assert_eq!(worst(&whole(), Some(99)), Some(Class::HistoryTooShort));
    assert_eq!(worst(&whole(), None), None);
}

#[test]
fn full_file_is_a_fault_only_before_the_start() {
    for (second, class) in [(149, Class::SizeLimitReached), (151, Class::EndedAtMaxSize)] {
        let manifest = Manifest {
            stop_reason: StopReason::Size,
            last_packet: Some(at(second)),
            ..whole()
        };
        assert_eq!(manifest.shortfalls().worst(), Some(class));
    }
}

#[test]
fn extreme_times_do_not_overflow() {
    let gap = (OmissionCause::Unknown, Timestamp::MIN..Timestamp::MAX);
    let reversed = (OmissionCause::Unknown, Timestamp::MAX..Timestamp::MIN);
    assert_eq!(
        with_gaps(&[gap.clone(), gap, reversed])
            .shortfalls()
            .sentences()
            .len(),
        1
    );
}

#[test]
fn class_of_a_later_release_is_the_worst() {
    assert_eq!(
        serde_json::from_str::<Class>(r#""New""#).unwrap(),
        Class::CaptureFailed
    );
}

#[test]
fn no_sentence_quotes_the_filter_of_never_record() {
    let excluded = |filter: &str| crate::manifest::ExcludedPeriod {
        filter: filter.into(),
        from: at(100),
        until: at(200),
    };
    let manifest = Manifest {
        never_record: vec![excluded("net 10.7.0.0/16"), excluded("port 104")],
        ..whole()
    };
    assert_eq!(
        manifest.shortfalls().sentences(),
        ["the tap never records packets that match its neverRecord filter"]
    );
}

#[test]
fn one_packet_is_singular() {
    let mut manifest = with_gaps(&[(OmissionCause::NoRoomForOtherFlows, at(100)..at(110))]);
    (manifest.omissions[0].packets, manifest.truncated_packets) = (Some(1), 1);
    manifest.loss_balance.as_mut().unwrap().lost_history = 3;
    manifest.disk = Some(DiskPart {
        until: at(120),
        packets: 0,
        lost: 1,
        cut_off: Some(CutOff {
            flow_bytes: 4096,
            packets: 1,
        }),
        encrypted: Some(1),
        gaps: vec![],
    });
    let text = manifest.shortfalls().sentences().join("; ");
    for words in [
        "1 packet of the interface was lost",
        "1 packet of flows beyond",
        "1 packet of encrypted bulk",
        "1 packet is cut short",
        "1 older packet of other flows was left out",
    ] {
        assert!(text.contains(words), "{words}: {text}");
    }
}
