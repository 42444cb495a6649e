use super::*;
use crate::archive::{ArchivePart, Authentication, Unfollowed};

const LOGGED: &str = "the copy that the alert logged, not one that the sensor captured";
const TRIGGERS: [TriggerMatch; 5] = [
    TriggerMatch::Exact,
    TriggerMatch::ByStamp,
    TriggerMatch::ByTime,
    TriggerMatch::Missing,
    TriggerMatch::NotSearched("no flow"),
];

fn archive(manifest: &mut Manifest) -> &mut ArchivePart {
    manifest.archive.get_or_insert_default()
}

fn empty_segment(search: &mut Search, manifest: &mut Manifest, flow_start: i64) {
    search.flow_start = Some(at(flow_start));
    search.contents = FlowContents {
        lacks_payload: true,
        ends_without_payload: true,
        lacks_handshake: true,
        ..search.contents
    };
    omit(manifest, OpeningMissing, 0, 100);
}

fn only_logged(search: &mut Search, manifest: &mut Manifest) {
    (manifest.packet_count, manifest.last_packet) = (1, Some(search.event));
    omit(manifest, NotArchived, 90, 105);
    omit(manifest, OnlyLoggedPacket, 90, 105);
    lose(search, manifest);
}

#[test]
fn gap_after_the_event_is_no_reason_for_its_rule_not_to_fire() {
    let verdict = judge(TriggerMatch::Exact, |search, manifest| {
        archive(manifest).flow_ended = true;
        (search.flow_start, search.contents.ends_without_payload) = (Some(manifest.covered_from), true);
        let after = search.event.as_second() + 1;
        omit(manifest, OnlyFlowStarts, after, after + 1);
    });
    assert!(
        verdict.has_remarks() && !verdict.message.contains("may not fire"),
        "{verdict}"
    );
}

#[test]
fn idle_flow_has_no_remark_but_an_unclosed_one_has() {
    let idle = judge(TriggerMatch::Exact, |_, m| {
        archive(m).unfollowed = Some(Unfollowed::Idle);
        archive(m).authentication = Some(Authentication::NoKey);
    });
    assert_eq!(idle.message, "the trigger packet is in the file");
    check(
        TriggerMatch::Exact,
        &[
            (
                |_, m| archive(m).unfollowed = None,
                TriggerPacketFound,
                "; the flow had not ended",
            ),
            (
                |_, m| archive(m).unfollowed = Some(Unfollowed::Unclosed),
                TriggerPacketFound,
                "; the flow was not followed after",
            ),
        ],
    );
}

#[test]
fn missing_opening_is_a_remark_unless_the_analyzer_saw_more() {
    check(
        TriggerMatch::Exact,
        &[
            (
                |s, m| empty_segment(s, m, 100),
                TriggerPacketFound,
                "; the file does not show the start",
            ),
            (
                |s, m| empty_segment(s, m, 91),
                NotChecked,
                "; the file does not show the start",
            ),
        ],
    );
    let late: Change = |s, m| {
        empty_segment(s, m, 91);
        make_late(s, m);
    };
    check(
        TriggerMatch::ByTime,
        &[(late, NotChecked, "does not show the start")],
    );
}

#[test]
fn logged_packet_is_neither_clean_nor_absent() {
    for trigger in TRIGGERS {
        assert!(judge(trigger, only_logged).has_remarks());
        check(
            trigger,
            &[
                (only_logged, TriggerPacketFound, LOGGED),
                (only_logged, TriggerPacketFound, "the archive lacks"),
                (
                    |s, m| {
                        only_logged(s, m);
                        empty_segment(s, m, 91);
                    },
                    NotChecked,
                    LOGGED,
                ),
                (
                    |s, m| {
                        only_logged(s, m);
                        empty_segment(s, m, 91);
                        m.packet_count = 2;
                    },
                    NotChecked,
                    LOGGED,
                ),
                (
                    |s, m| {
                        only_logged(s, m);
                        make_late(s, m);
                    },
                    NotChecked,
                    LOGGED,
                ),
            ],
        );
    }
    let filtered: Change = |s, m| {
        only_logged(s, m);
        m.packet_count = 0;
    };
    check(
        TriggerMatch::Missing,
        &[(filtered, PacketsLost, "the file is empty")],
    );
}

#[test]
fn full_comment_still_says_logged_and_not_authenticated() {
    fn crowd(_: &mut Search, manifest: &mut Manifest) {
        archive(manifest).authentication = Some(Authentication::NotAuthenticated);
        for cause in [LinkDown, FlowLimit, OnlyFlowStarts, SequenceGap, OpeningMissing] {
            omit(manifest, cause, 90, 100);
        }
    }
    let table: [(Change, bool); 3] = [
        (crowd, false),
        (
            |s, m| {
                crowd(s, m);
                omit(m, InterfaceDown, 90, 105);
            },
            false,
        ),
        (
            |s, m| {
                crowd(s, m);
                only_logged(s, m);
            },
            true,
        ),
    ];
    for trigger in TRIGGERS {
        for (change, is_logged) in table {
            let comment = judge(trigger, change).with_remark(&"x".repeat(400)).to_comment();
            assert!(comment.contains("without the archive's key"), "{comment}");
            assert_eq!(comment.contains(LOGGED), is_logged, "{comment}");
        }
    }
}
