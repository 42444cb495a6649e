mod archived;

use jiff::Timestamp;

use super::Finding::*;
use super::*;
use crate::manifest::{CutOff, DiskPart, Gap, LossBalance};
use crate::omission::{
    Omission,
    OmissionCause::{self, *},
};
use crate::outcome::{Outcome, StopReason};

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Covers seconds 90 to 105 without loss.
fn whole() -> Manifest {
    let mut manifest = crate::manifest::tests::manifest();
    (manifest.bounds.pre_trigger_ms, manifest.bounds.duration_ms) = (10_000, 5000);
    Manifest {
        requested_from: at(90),
        covered_from: at(90),
        started_at: at(101),
        ended_at: at(105),
        packet_count: 8,
        last_packet: Some(at(95)),
        loss_balance: Some(LossBalance {
            seen: 50,
            matched: 8,
            filtered: 42,
            written: 8,
            duplicates: None,
            lost_writer: 0,
            lost_history: 0,
            lost_ring: Some(0),
            lost_nic: None,
        }),
        ..manifest
    }
}

type Change = fn(&mut Search, &mut Manifest);

/// Judges an event at second 100.
fn judge(trigger: TriggerMatch, change: Change) -> Verdict {
    let mut manifest = whole();
    let mut search = Search {
        trigger,
        has_flow: Some(trigger != TriggerMatch::Missing),
        ..Search::without_result(&manifest)
    };
    change(&mut search, &mut manifest);
    search.judge(&manifest)
}

fn check(trigger: TriggerMatch, table: &[(Change, Finding, &str)]) {
    for (change, finding, words) in table {
        let verdict = judge(trigger, *change);
        assert!(
            verdict.finding == *finding && verdict.message.contains(words),
            "{verdict}, not {finding}: {words}"
        );
        assert_eq!(
            Verdict::of_file(&[verdict.to_comment()], 0, None),
            Some(verdict),
            "fits into its comment"
        );
    }
}

#[test]
fn found_trigger_packet_names_the_missing_beginning_of_its_flow() {
    let verdict = judge(TriggerMatch::Exact, |search, manifest| {
        (search.flow_start, manifest.covered_from) = (Some(at(91)), at(96));
    });
    assert_eq!(verdict.finding, TriggerPacketFound);
    assert!(
        verdict.message.contains("the flow began 5.0 s before the file"),
        "{verdict}"
    );
    let verdict = judge(TriggerMatch::Exact, |search, manifest| {
        (search.flow_start, manifest.covered_from) = (Some(at(97)), at(96));
    });
    assert_eq!(verdict.message, "the trigger packet is in the file");
}

#[test]
fn failed_interface_is_the_cause_unless_another_is_certain() {
    for (before, after) in [
        (TriggerPacketFound, PacketsLost),
        (FlowNotOnTap, PacketsLost),
        (SizeLimitReached, SizeLimitReached),
    ] {
        let verdict = Verdict::new(before, "").with_failed_interface("b0 is silent");
        assert_eq!(
            (verdict.finding, verdict.message.ends_with("b0 is silent")),
            (after, before != after)
        );
    }
}

fn lose(_: &mut Search, manifest: &mut Manifest) {
    manifest.loss_balance.as_mut().unwrap().lost_ring = Some(7);
}

fn fill(_: &mut Search, manifest: &mut Manifest) {
    manifest.stop_reason = StopReason::Size;
}

fn make_late(search: &mut Search, _: &mut Manifest) {
    (search.is_late, search.flow_start) = (true, Some(at(91)));
}

fn leave_gap(_: &mut Search, manifest: &mut Manifest) {
    let (from, until) = (at(99), at(101));
    manifest.disk = Some(DiskPart {
        until: at(102),
        packets: 8,
        lost: 0,
        cut_off: None,
        encrypted: None,
        gaps: vec![Gap { from, until }],
    });
}

#[test]
fn missing_packets_are_explained_by_their_likely_cause() {
    check(
        TriggerMatch::Missing,
        &[
            (|_, _| {}, FlowNotOnTap, "saw 50 packets"),
            (|_, m| m.packet_count = 0, FlowNotOnTap, "the file is empty"),
            (|_, m| m.covered_from = at(97), FlowNotOnTap, "none of this flow"),
            (
                |s, _| s.has_flow = Some(true),
                TriggerPacketMissing,
                "trigger packet is not",
            ),
            (|s, _| s.is_excluded = true, FilterExcludesFlow, "filterTemplate"),
            (
                |_, m| m.covered_from = at(102),
                HistoryTooShort,
                "no longer reached",
            ),
            (leave_gap, HistoryTooShort, "gap"),
            (|s, _| s.is_late = true, HistoryTooShort, "raise preTrigger"),
            (make_late, FlowNotOnTap, "none of this flow"),
            (fill, SizeLimitReached, "5.0 s before the event"),
            (lose, PacketsLost, "7 packets"),
            (
                |_, m| m.loss_balance.as_mut().unwrap().seen = 0,
                NoPacketsObserved,
                "no packets at all",
            ),
            (|_, m| m.loss_balance = None, CaptureFailed, "not known"),
            (|_, m| m.truncated = true, CaptureFailed, "before it reached"),
        ],
    );
}

#[test]
fn found_trigger_packet_raises_no_alarm_whatever_else_is_missing() {
    let changes: [Change; 4] = [
        lose,
        fill,
        |_, m| m.covered_from = at(100),
        |_, m| m.outcome = Outcome::Failed,
    ];
    for change in changes {
        assert_eq!(judge(TriggerMatch::Exact, change).warning(), None);
    }
}

#[test]
fn match_by_time_counts_only_in_a_whole_window() {
    check(
        TriggerMatch::ByTime,
        &[
            (|_, _| {}, TriggerPacketFound, "last packet"),
            (lose, NotChecked, "7 packets"),
            (fill, SizeLimitReached, "trigger packet is not"),
            (leave_gap, HistoryTooShort, "gap"),
        ],
    );
}

#[test]
fn late_alert_needs_its_flow_from_the_start() {
    let forget: Change = |search, manifest| {
        make_late(search, manifest);
        manifest.covered_from = at(94);
    };
    let cause = "raised 9.0 s after its flow began, and the history reached back only 6.0 s";
    check(
        TriggerMatch::ByTime,
        &[
            (make_late, FlowFound, "timeout"),
            (forget, HistoryTooShort, "only a part"),
        ],
    );
    check(TriggerMatch::Missing, &[(forget, HistoryTooShort, cause)]);
}

#[test]
fn file_that_cannot_be_searched_is_unknown_unless_empty() {
    let empty: Change = |s, m| (s.has_flow, m.packet_count) = (Some(false), 0);
    check(
        TriggerMatch::NotSearched("why"),
        &[(|_, _| {}, NotChecked, ": why"), (empty, FlowNotOnTap, "empty")],
    );
    assert!(Verdict::placeholder().warning().is_some());
}

#[test]
fn files_of_other_releases_are_never_taken_for_found() {
    let event = "trawl trigger flow TCP".to_owned();
    let late = Manifest {
        covered_from: at(103),
        ..whole()
    };
    let finding =
        |comments: &[String], packets, manifest| Some(Verdict::of_file(comments, packets, manifest)?.finding);
    assert_eq!(finding(&["trawl node a".into()], 0, None), None);
    let comments = [event, NOT_FOUND.into()];
    assert_eq!(finding(&comments[..1], 8, Some(&late)), Some(NotChecked));
    assert_eq!(finding(&comments[..1], 0, None), Some(TriggerPacketMissing));
    assert_eq!(finding(&comments, 8, Some(&late)), Some(HistoryTooShort));
    assert_eq!(
        finding(&["trawl verdict New: x".into()], 8, None),
        Some(NotChecked)
    );
}

#[test]
fn comment_has_one_length_and_no_control_characters() {
    let long = Verdict::new(PacketsLost, "\u{e9}\n".repeat(500)).to_comment();
    assert_eq!(long.len(), Verdict::placeholder().to_comment().len());
    assert!(!long.contains('\n'));
}

#[test]
fn late_alert_is_not_found_in_a_fragment_of_its_flow() {
    let with_loss: Change = |search, manifest| {
        make_late(search, manifest);
        lose(search, manifest);
    };
    let with_gap: Change = |search, manifest| {
        make_late(search, manifest);
        leave_gap(search, manifest);
        manifest.disk.as_mut().unwrap().gaps[0] = Gap {
            from: at(92),
            until: at(93),
        };
    };
    check(
        TriggerMatch::ByTime,
        &[
            (with_loss, NotChecked, "7 packets"),
            (with_gap, HistoryTooShort, "gap"),
            (|s, _| s.is_late = true, NotChecked, "when the flow began"),
            (
                |s, _| (s.is_late, s.flow_start) = (true, Some(at(5))),
                HistoryTooShort,
                "only a part",
            ),
        ],
    );
}

#[test]
fn filter_is_blamed_only_when_nothing_else_explains_it() {
    check(
        TriggerMatch::Missing,
        &[
            (
                |s, m| (s.is_excluded, m.covered_from) = (true, at(102)),
                HistoryTooShort,
                "no longer",
            ),
            (
                |s, _| (s.is_excluded, s.has_flow) = (true, Some(true)),
                TriggerPacketMissing,
                "nothing was lost",
            ),
        ],
    );
}

fn omit(manifest: &mut Manifest, cause: OmissionCause, from: i64, until: i64) {
    manifest.omissions.push(Omission {
        cause,
        from: at(from),
        until: at(until),
        interface: Some("eth1".into()),
        packets: Some(9),
    });
}

#[test]
fn gaps_of_an_archived_flow_count_only_before_its_event() {
    let last_payload_missing: Change = |s, m| {
        (
            s.flow_start,
            s.contents.last_payload,
            s.contents.ends_without_payload,
        ) = (Some(at(90)), Some(at(95)), true);
        omit(m, FlowLimit, 91, 92);
        omit(m, SequenceGap, 96, 99);
    };
    let around_the_event: Change = |_, m| omit(m, NotArchived, 99, 101);
    check(
        TriggerMatch::ByStamp,
        &[
            (last_payload_missing, NotChecked, "IP fragment"),
            (around_the_event, TriggerPacketFound, "may not fire"),
            (
                |_, m| omit(m, FlowLimit, 101, 102),
                TriggerPacketFound,
                "in the file; a size limit",
            ),
        ],
    );
    check(
        TriggerMatch::ByTime,
        &[(around_the_event, PacketsLost, "the archive lacks")],
    );
}

#[test]
fn closing_packets_alone_are_no_evidence() {
    check(
        TriggerMatch::Exact,
        &[
            (
                |s, _| s.flow_start = Some(at(85)),
                TriggerPacketFound,
                "began 5.0 s before the file",
            ),
            (
                |s, _| (s.flow_start, s.contents.lacks_payload) = (Some(at(85)), true),
                HistoryTooShort,
                "no payload",
            ),
            (
                |s, _| (s.contents.lacks_handshake, s.contents.lacks_payload) = (true, true),
                NotChecked,
                "no payload",
            ),
            (
                |s, _| s.contents.lacks_payload = true,
                TriggerPacketFound,
                "in the file",
            ),
            (
                |s, _| (s.flow_start, s.contents.lacks_payload) = (Some(at(99)), true),
                TriggerPacketFound,
                "in the file",
            ),
        ],
    );
}

#[test]
fn verdict_names_what_was_left_out_and_outages() {
    check(
        TriggerMatch::Exact,
        &[
            (
                |_, m| omit(m, NoRoomForOtherFlows, 90, 95),
                TriggerPacketFound,
                "9 older packets of other flows",
            ),
            (
                |_, m| omit(m, NoRoomForEventFlow, 90, 100),
                TriggerPacketFound,
                "may not fire",
            ),
            (
                |_, m| omit(m, LinkDown, 102, 104),
                TriggerPacketFound,
                "eth1 was down for up to 2.0 s",
            ),
            (
                |_, m| omit(m, InterfaceDown, 102, 104),
                PacketsLost,
                "one direction",
            ),
            (
                |_, m| omit(m, InterfaceSilent, 91, 92),
                TriggerPacketFound,
                "eth1 was silent",
            ),
            (|s, _| s.contents.is_cut = true, TriggerPacketFound, "cut short"),
        ],
    );
    check(
        TriggerMatch::Missing,
        &[(|_, m| omit(m, LinkDown, 95, 104), PacketsLost, "was down")],
    );
    let trimmed: Change = |search, manifest| {
        make_late(search, manifest);
        omit(manifest, NoRoomForEventFlow, 92, 93);
    };
    check(
        TriggerMatch::ByTime,
        &[(trimmed, SizeLimitReached, "only a part")],
    );
}

#[test]
fn salvaged_file_that_ends_with_the_trigger_packet_has_it() {
    let crash: Change = |_, m| (m.truncated, m.loss_balance) = (true, None);
    check(TriggerMatch::ByStamp, &[(crash, TriggerPacketFound, "salvaged")]);
    check(
        TriggerMatch::ByTime,
        &[(crash, CaptureFailed, "before it reached")],
    );
}

#[test]
fn verdict_is_unknown_where_the_matching_bytes_may_be_missing() {
    let lost_payload: Change = |search, manifest| {
        (search.flow_start, search.contents.lacks_payload) = (Some(at(91)), true);
        lose(search, manifest);
    };
    let only_the_tail: Change = |s, _| (s.flow_start, s.contents.ends_without_payload) = (Some(at(85)), true);
    check(
        TriggerMatch::Exact,
        &[
            (lost_payload, NotChecked, "7 packets"),
            (only_the_tail, NotChecked, "before the file"),
        ],
    );
    check(
        TriggerMatch::ByTime,
        &[(|_, m| m.loss_balance = None, NotChecked, "losses are not known")],
    );
}

#[test]
fn empty_trigger_after_a_hole_is_no_evidence() {
    fn idle(search: &mut Search, wire_bytes: u64) {
        search.flow_start = Some(at(91));
        search.contents = FlowContents {
            ends_without_payload: true,
            last_payload: Some(at(95)),
            wire_bytes,
            ..search.contents
        };
    }
    fn cut_off(search: &mut Search, manifest: &mut Manifest, wire_bytes: u64) {
        idle(search, wire_bytes);
        let cut_off = Some(CutOff {
            flow_bytes: 4096,
            packets: 9,
        });
        manifest.disk = Some(DiskPart {
            until: at(99),
            packets: 8,
            lost: 0,
            cut_off,
            encrypted: None,
            gaps: vec![],
        });
    }
    fn omit_until(search: &mut Search, manifest: &mut Manifest, cause: OmissionCause, until: i64) {
        idle(search, 100);
        omit(manifest, cause, 90, until);
    }
    check(
        TriggerMatch::Exact,
        &[
            (|s, m| cut_off(s, m, 5000), NotChecked, "cut-off"),
            (|s, m| cut_off(s, m, 4000), TriggerPacketFound, "in the file"),
            (
                |s, m| omit_until(s, m, NoRoomForEventFlow, 96),
                NotChecked,
                "may not fire",
            ),
            (
                |s, m| omit_until(s, m, NoRoomForEventFlow, 94),
                TriggerPacketFound,
                "may not fire",
            ),
            (|s, m| omit_until(s, m, LinkDown, 96), NotChecked, "was down"),
        ],
    );
}

#[test]
fn flow_is_not_whole_where_encrypted_bulk_may_be_cut() {
    fn cut(search: &mut Search, manifest: &mut Manifest, packets: u64, wire_bytes: u64) {
        search.flow_start = Some(at(91));
        search.contents = FlowContents {
            ends_without_payload: true,
            last_payload: Some(at(92)),
            wire_bytes,
            ..search.contents
        };
        manifest.loss_balance.as_mut().unwrap().lost_history = packets;
        manifest.disk = Some(DiskPart {
            until: at(99),
            packets: 8,
            lost: 0,
            cut_off: None,
            encrypted: Some(packets),
            gaps: vec![],
        });
    }
    let only_the_end: Change = |search, manifest| {
        cut(search, manifest, 9, 120);
        search.contents.lacks_handshake = true;
    };
    check(
        TriggerMatch::Exact,
        &[
            (|s, m| cut(s, m, 9, 5000), NotChecked, "encrypted bulk"),
            (only_the_end, NotChecked, "encrypted bulk"),
            (
                |s, m| {
                    cut(s, m, 9, 500);
                    s.flow_start = None;
                    m.disk.as_mut().unwrap().until = s.event;
                },
                NotChecked,
                "encrypted bulk",
            ),
            (|s, m| cut(s, m, 9, 500), TriggerPacketFound, "in the file"),
            (|s, m| cut(s, m, 0, 5000), TriggerPacketFound, "in the file"),
        ],
    );
    let late: Change = |search, manifest| {
        cut(search, manifest, 9, 5000);
        make_late(search, manifest);
    };
    check(TriggerMatch::ByTime, &[(late, HistoryTooShort, "encrypted bulk")]);
}

#[test]
fn empty_trigger_is_no_evidence_when_packets_were_lost() {
    fn idle(search: &mut Search, manifest: &mut Manifest) {
        search.flow_start = Some(at(91));
        (search.contents.last_payload, search.contents.ends_without_payload) = (Some(at(92)), true);
        lose(search, manifest);
    }
    let other_flows_cut_off: Change = |search, manifest| {
        idle(search, manifest);
        let balance = manifest.loss_balance.as_mut().unwrap();
        (balance.lost_ring, balance.lost_history) = (Some(0), 9);
        leave_gap(search, manifest);
        let disk = manifest.disk.as_mut().unwrap();
        disk.gaps.clear();
        disk.cut_off = Some(CutOff {
            flow_bytes: 4096,
            packets: 9,
        });
    };
    check(
        TriggerMatch::Exact,
        &[
            (idle, NotChecked, "7 packets"),
            (other_flows_cut_off, TriggerPacketFound, "in the file"),
        ],
    );
}

#[test]
fn window_that_begins_after_the_event_does_not_blame_the_link() {
    let started_late: Change = |_, m| (m.requested_from, m.covered_from) = (at(103), at(103));
    check(
        TriggerMatch::Missing,
        &[(started_late, HistoryTooShort, "3.0 s after the event")],
    );
}

#[test]
fn flow_history_is_evidence_only_where_it_has_the_whole_flow() {
    fn idle(search: &mut Search, manifest: &mut Manifest, cause: OmissionCause, until: i64) {
        search.flow_start = Some(at(91));
        (search.contents.last_payload, search.contents.ends_without_payload) = (Some(at(92)), true);
        omit(manifest, cause, 90, until);
    }
    check(
        TriggerMatch::Exact,
        &[
            (
                |s, m| idle(s, m, OnlyOtherFlowStarts, 99),
                TriggerPacketFound,
                "bulk of other flows",
            ),
            (
                |s, m| idle(s, m, OnlyFlowStarts, 99),
                NotChecked,
                "the starts of flows",
            ),
        ],
    );
    let at_the_event: Change = |s, m| idle(s, m, OnlyFlowStarts, 101);
    check(
        TriggerMatch::ByStamp,
        &[(at_the_event, NotChecked, "is in the file")],
    );
    for trigger in [TriggerMatch::ByTime, TriggerMatch::Missing] {
        check(trigger, &[(at_the_event, HistoryTooShort, "raise --history")]);
    }
}

#[test]
fn verdict_sums_all_gaps_of_its_flow() {
    let thinned: Change = |search, manifest| {
        search.flow_start = Some(at(91));
        for second in [92, 94, 96] {
            omit(manifest, OnlyFlowStarts, second, second + 1);
        }
        omit(manifest, OnlyFlowStarts, 99, 101);
    };
    let sum = "for 5.0 s in 4 periods";
    check(TriggerMatch::Exact, &[(thinned, TriggerPacketFound, sum)]);
    check(TriggerMatch::ByTime, &[(thinned, HistoryTooShort, sum)]);
    check(TriggerMatch::Missing, &[(thinned, HistoryTooShort, sum)]);
}

#[test]
fn remarks_survive_the_comment_and_are_not_repeated() {
    let mut manifest = whole();
    omit(&mut manifest, Shunted, 101, 102);
    let (shortfalls, found) = (manifest.shortfalls(), Verdict::new(TriggerPacketFound, "found"));
    let stored = |verdict: Verdict| Verdict::of_file(&[verdict.to_comment()], 1, None).unwrap();
    let repeating = stored(found.with_remarks(shortfalls.sentences()));
    assert!(repeating.has_remarks() && repeating.remarks_beside(&shortfalls).is_none());
    assert_eq!(
        stored(repeating.with_remark("more"))
            .remarks_beside(&shortfalls)
            .unwrap(),
        "TriggerPacketFound: found; more"
    );
}
