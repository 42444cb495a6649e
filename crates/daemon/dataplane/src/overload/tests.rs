//! The decisions alone. The simulation and the kernel tests have them in an engine.

use trawl_feed::RingBacklog;
use trawl_filter::flow_table::{Allowance, FlowMark, TrackedFrame};

use super::log::{MAX_FLOWS, ShuntLog};
use super::pressure::{AnalyzerPressure, shared_drop_level};
use super::shunter::GRACE_NS;
use super::*;
use crate::flow_tag::FlowTag;
use crate::ring::shunt::{Fill, ShuntReason, ShuntSlot};

const SECOND: u64 = 1_000_000_000;
const MARKS: [(bool, u32); 3] = [(true, 50_000), (false, 2 << 20), (false, 50_000)];

fn tag(number: usize) -> FlowTag {
    FlowTag::of((number as u64) << 16)
}

fn fast(number: usize, allowance: Allowance, offset: u32) -> TrackedFrame {
    let (is_encrypted_bulk, payload_offset) = MARKS[number];
    TrackedFrame {
        offset,
        allowance,
        keys_age: 0,
        slot: Default::default(),
        mark: FlowMark {
            is_encrypted_bulk,
            payload_offset,
            is_beyond_allowance: allowance != Allowance::Within,
            ..FlowMark::default()
        },
    }
}

/// Takes readings of the ring in percent. Returns which of the three kinds of bulk are then due.
fn due(shunter: &mut Shunter, percents: &[u64], is_starved: bool, now_ns: u64) -> [bool; 3] {
    for percent in percents {
        let fill = Fill {
            unread: 8 * percent,
            capacity: 800,
        };
        shunter.observe(fill, is_starved.then_some(Priority::EncryptedBulk), now_ns);
    }
    [0, 1, 2].map(|number| {
        shunter.shunt_reason(tag(number), &fast(number, Allowance::FirstBeyond, 100))
            == Some(ShuntReason::Overload)
    })
}

fn with_old_flows() -> Shunter {
    let mut shunter = Shunter::default();
    due(&mut shunter, &[0], false, 0);
    shunter
}

#[test]
fn shunt_begins_only_while_the_backlog_grows_and_takes_the_lowest_priority_first() {
    for (percents, expected) in [
        (&[10, 30, 50][..], [false; 3]),
        (&[100, 97, 94, 96, 60], [false; 3]),
        (&[55, 40, 60], [false; 3]),
        (&[51, 52, 30], [false; 3]),
        (&[51, 52], [true, false, false]),
        (&[60, 80], [true, true, false]),
        (&[100, 100], [true; 3]),
    ] {
        assert_eq!(
            due(&mut with_old_flows(), percents, false, SECOND),
            expected,
            "{percents:?}"
        );
    }
    assert_eq!(
        due(&mut with_old_flows(), &[0], true, SECOND),
        [true, false, false]
    );
}

#[test]
fn flow_is_spared_until_the_end_of_the_second() {
    let mut shunter = with_old_flows();
    due(&mut shunter, &[100, 100], false, SECOND);
    shunter.spare(tag(1));
    assert_eq!(
        shunter.shunt_reason(tag(1), &fast(1, Allowance::Beyond, 100)),
        None
    );
    assert!(
        shunter
            .shunt_reason(tag(0), &fast(0, Allowance::Beyond, 100))
            .is_some()
    );
    assert_eq!(due(&mut shunter, &[100], false, 2 * SECOND), [true; 3]);
}

#[test]
fn named_flows_are_released_in_any_other_second_also_after_a_step_back() {
    let empty = Fill {
        unread: 0,
        capacity: 800,
    };
    for (now_ns, is_released) in [
        (6 * SECOND - 1, false),
        (6 * SECOND, true),
        (5 * SECOND - 1, true),
    ] {
        let mut shunter = Shunter::default();
        shunter.observe(empty, None, 5 * SECOND + 7);
        shunter.note_named(tag(0), ShuntSlot(3));
        let expected = Vec::from_iter(is_released.then_some(ShuntSlot(3)));
        assert_eq!(shunter.observe(empty, None, now_ns), expected, "{now_ns}");
    }
}

#[test]
fn flow_without_room_in_the_log_of_cuts_is_shunted_only_by_an_overload() {
    let selection = crate::feed::Selection {
        cut_off_bytes: Some(1000),
        ..Default::default()
    };
    let frame = fast(1, Allowance::Beyond, 100);
    for (percents, expected) in [([0, 0], None), ([100, 100], Some(ShuntReason::Overload))] {
        let mut shunter = with_old_flows();
        shunter.unwanted = crate::kernel_cut::UnwantedBulk::of([&selection].into_iter());
        due(&mut shunter, &percents, false, SECOND);
        assert_eq!(shunter.shunt_reason(tag(1), &frame), Some(ShuntReason::Unwanted));
        assert_eq!(shunter.shunt_or_spare(tag(1), frame.mark), expected);
        // A flow that stays is not judged again for each of its frames.
        assert_eq!(shunter.shunt_reason(tag(1), &frame).is_some(), expected.is_some());
    }
}

#[test]
fn young_and_slow_flows_are_not_shunted() {
    let mut shunter = with_old_flows();
    assert_eq!(due(&mut shunter, &[100, 100], false, GRACE_NS - 1), [false; 3]);
    assert_eq!(due(&mut shunter, &[100], false, GRACE_NS), [true; 3]);
    assert_eq!(
        shunter.shunt_reason(tag(0), &fast(0, Allowance::Within, 200)),
        None
    );
    let on_the_same_ports = [(Allowance::Within, 0), (Allowance::FirstBeyond, 200)];
    for (allowance, offset) in on_the_same_ports {
        assert_eq!(shunter.shunt_reason(tag(0), &fast(0, allowance, offset)), None);
    }
}

#[test]
fn analyzer_that_is_stopped_or_catches_up_causes_no_shunt() {
    for (readings, is_losing) in [
        (&[(1, 76), (2, 77)][..], true),
        (&[(1, 60), (2, 70)], false),
        (&[(1, 80), (1, 90), (1, 100)], false),
        (&[(1, 80), (1, 100), (2, 99), (3, 90)], false),
    ] {
        let mut analyzer = AnalyzerPressure::default();
        let found = readings.iter().any(|&(read_bytes, percent)| {
            let backlog = RingBacklog {
                read_bytes,
                unread_bytes: 8 * percent,
                ring_bytes: 800,
            };
            analyzer.dropped_priority(backlog).is_some()
        });
        assert_eq!(found, is_losing, "{readings:?}");
    }
}

#[test]
fn plain_bulk_is_shunted_for_analyzers_only_if_every_reader_loses_it() {
    use Priority::{BeyondDepth, Bulk, EncryptedBulk};
    for (dropped, readers, expected) in [
        (&[][..], 1, None),
        (&[Bulk], 1, Some(Bulk)),
        (&[Bulk], 2, Some(EncryptedBulk)),
        (&[Bulk, BeyondDepth], 2, Some(BeyondDepth)),
    ] {
        assert_eq!(
            shared_drop_level(dropped, readers),
            expected,
            "{dropped:?} of {readers}"
        );
    }
}

#[test]
fn log_blames_only_named_flows_and_forgets_no_period() {
    let (mut log, period) = (ShuntLog::default(), |number| {
        let start = number as u64 * 10 * SECOND;
        start + 5..start + SECOND
    });
    log.add(tag(1), period(1));
    assert_eq!(
        (log.gaps_of(tag(1))[0].period.clone(), log.gaps_of(tag(2))),
        (period(1), vec![])
    );
    let count = 2 * MAX_FLOWS;
    (2..count).for_each(|number| _ = log.add(tag(number), period(number)));
    for number in (1..count).step_by(97) {
        let gaps = log.gaps_of(tag(number));
        assert!(
            gaps.iter().any(|gap| gap.period.contains(&period(number).start)),
            "{number}"
        );
    }
    assert!(
        log.gaps_of(tag(0))
            .iter()
            .all(|gap| gap.period.end < period(count - 99).start)
    );
}

#[test]
fn shunt_each_night_leaves_the_recent_days_unblamed() {
    let (mut periods, day) = (ShuntPeriods::default(), 86_400 * SECOND);
    for night in 0..100 {
        assert!(periods.add(night * day..night * day + SECOND));
    }
    let lengths = periods.all().iter().map(|gap| gap.period.end - gap.period.start);
    assert_eq!(
        Vec::from_iter(lengths),
        [[68 * day + SECOND].as_slice(), &[SECOND; 31]].concat()
    );
}
