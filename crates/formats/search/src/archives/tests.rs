use serde_json::json;
use trawl_fixtures::observations::alert;

use super::*;
use crate::answer::Gap;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn records(seconds: &[i64], truncated: bool) -> Records {
    let record =
        |second: &i64| serde_json::from_value(alert(second.unsigned_abs().into(), at(*second))).unwrap();
    Records {
        observations: seconds.iter().map(record).collect(),
        truncated,
        ..Records::default()
    }
}

fn seconds(records: &Records) -> Vec<i64> {
    Vec::from_iter(
        records
            .observations
            .iter()
            .map(|record| record.event_time.as_second()),
    )
}

/// A search of the seconds 100 to 1000, in an engine that has rows in this period.
fn periods(stored: Range<i64>, change: impl FnOnce(&mut Records, &mut Filter)) -> Vec<(i64, i64)> {
    let mut found = Records::default();
    found.coverage.stored_since = Some(at(1));
    (found.coverage.events_since, found.coverage.stored_until) =
        (Some(at(stored.start)), Some(at(stored.end)));
    let mut filter = Filter {
        since: Some(at(100)),
        until: Some(at(1000)),
        ..Filter::default()
    };
    change(&mut found, &mut filter);
    let query = ArchiveQuery::for_uncovered_times(&found, &filter, 10, at(1000));
    assert_eq!(
        serde_json::from_value::<Option<ArchiveQuery>>(json!(query)).unwrap(),
        query
    );
    let periods = query.into_iter().flat_map(|query| query.periods);
    Vec::from_iter(periods.map(|period| (period.start.as_second(), period.end.as_second())))
}

fn gap(from: i64, to: i64) -> Gap {
    serde_json::from_value(
        json!({"tap": "", "node": "", "from": at(from), "to": at(to), "count": 1, "cause": ""}),
    )
    .unwrap()
}

#[test]
fn archives_are_asked_for_the_times_that_the_engine_lacks() {
    assert_eq!(periods(50..990, |_, _| {}), []);
    assert_eq!(periods(300..990, |_, _| {}), [(100, 300)]);
    assert_eq!(periods(50..700, |_, _| {}), [(700, 1000)]);
    let with_gaps = periods(300..990, |found, _| {
        found.coverage.gaps = vec![gap(290, 309), gap(500, 509)];
    });
    assert_eq!(with_gaps, [(500, 510), (100, 310)]);
    assert_eq!(
        periods(0..0, |found, _| found.coverage = Coverage::default()),
        [(100, 1000)]
    );
    let many = periods(50..990, |found, _| {
        found.coverage.gaps = Vec::from_iter((20..90).map(|n| gap(10 * n, 10 * n)));
    });
    assert_eq!((many.len(), many[MAX_PERIODS - 1].0), (MAX_PERIODS, 200));
}

#[test]
fn archives_are_not_asked_when_they_cannot_add_to_the_list() {
    let is_cut = |found: &mut Records, _: &mut Filter| {
        (found.observations, found.truncated) = (records(&[400], true).observations, true);
    };
    assert_eq!(periods(300..990, is_cut), []);
    assert_eq!(
        periods(300..990, |_, filter| filter.types =
            vec![crate::filter::parse_type("dns").unwrap()]),
        []
    );
    assert_eq!(
        periods(300..990, |_, filter| filter.names =
            vec!["example.com".parse().unwrap()]),
        []
    );
}

#[test]
fn merged_list_has_each_record_once_and_no_hole() {
    for (other, is_cut, limit, expected, truncated) in [
        (&[8, 5, 1][..], false, 10, &[9, 8, 5, 2, 1][..], false),
        (&[8, 5, 1], false, 2, &[9, 8], true),
        (&[8, 4], true, 10, &[9, 8, 5, 4], true),
    ] {
        let mut merged = records(&[9, 5, 2], false);
        merged.merge(records(other, is_cut), limit, at(10));
        assert_eq!((&seconds(&merged)[..], merged.truncated), (expected, truncated));
    }
}

#[test]
fn merged_event_has_its_best_copy_in_either_order() {
    let with_copy = |outcome: &str, expiry| {
        let mut found = records(&[5], false);
        let copy = json!({"archive": {"tap": "tap", "outcome": outcome, "expires_at": at(expiry)}});
        found.packets.insert(
            found.observations[0].id.clone(),
            serde_json::from_value(copy).unwrap(),
        );
        found
    };
    for (best, other) in [
        (with_copy("Partial", 20), with_copy("Missing", 90)),
        (with_copy("Partial", 90), with_copy("Partial", 20)),
        (with_copy("Partial", 90), with_copy("Whole", 9)),
        (with_copy("Whole", 20), with_copy("Partial", 20)),
    ] {
        for (mut merged, added) in [(best.clone(), other.clone()), (other, best.clone())] {
            merged.merge(added, 10, at(10));
            assert_eq!(merged, best);
        }
    }
}
