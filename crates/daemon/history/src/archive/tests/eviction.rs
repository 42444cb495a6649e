//! The bounds at which flows give way.

use super::*;
use crate::archive::group::Group;

fn group(rule: ArchiveRule, day: u64) -> Group {
    Group::new(key(), deposit(rule, 0, 0).terms, day * DAY.as_secs())
}

fn victim(segments: &[(Group, u64)], rule: ArchiveRule, bytes: u64) -> Option<Group> {
    fairness::victim(segments.iter().copied(), ((key(), rule), bytes))
}

#[test]
fn each_severity_weighs_eight_times_the_one_before() {
    let weights = [0, 1, 2, 3, 4, 255].map(|severity| weight(ArchiveRule { severity, id: 1 }, 3));
    assert_eq!(weights, [3, 3, 24, 192, 1536, 1536]);
    let (severe, minor) = (group(SEVERE, 1), group(MINOR, 1));
    assert_eq!(victim(&[(severe, 639), (minor, 10)], MINOR, 0), Some(minor));
    assert_eq!(victim(&[(severe, 641), (minor, 10)], MINOR, 0), Some(severe));
}

#[test]
fn new_bytes_count_for_their_rule() {
    let segments = [(group(SEVERE, 1), 600)];
    assert_eq!(victim(&segments, MINOR, 9), Some(group(SEVERE, 1)));
    assert_eq!(victim(&segments, MINOR, 10), None);
}

#[test]
fn day_is_quiet_below_an_eighth_of_the_largest() {
    let (old, new) = (group(SEVERE, 1), group(SEVERE, 2));
    for (bytes, expected) in [(99, new), (100, old)] {
        assert_eq!(
            victim(&[(old, bytes), (new, 400), (new, 400)], SEVERE, 0),
            Some(expected)
        );
    }
}
