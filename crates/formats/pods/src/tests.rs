use std::net::{IpAddr, Ipv4Addr};

use jiff::Timestamp;

use crate::sync::{Cursor, Update};
use crate::*;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + second).unwrap()
}

fn address(host: usize) -> IpAddr {
    Ipv4Addr::from_bits(0x0a00_0000 + host as u32).into()
}

fn assignment(host: usize, name: &str, from: i64, until: Option<i64>) -> Assignment {
    Assignment {
        address: address(host),
        pod: Pod::new("shop", name, None).unwrap(),
        from: at(from),
        until: until.map(at),
    }
}

/// With the assignments of host 1.
fn table(assignments: &[(&str, i64, Option<i64>)], [first, last]: [i64; 2]) -> PodTable {
    let mut table = PodTable::default();
    for &(name, from, until) in assignments {
        table.insert(assignment(1, name, from, until));
    }
    table.confirm(at(first)..=at(last));
    table
}

fn owners<const N: usize>(table: &PodTable, seconds: [i64; N]) -> [&str; N] {
    seconds.map(|second| match table.owner(address(1), at(second)) {
        Owner::Pod(pod) => pod.name.as_str(),
        Owner::NoPod => "-",
        Owner::Unknown => "?",
    })
}

fn sync(copy: &mut PodTable, source: &PodTable, instance: u64, mut cursor: Cursor) -> Cursor {
    loop {
        let json = serde_json::to_string(&source.changes(instance, cursor, None)).unwrap();
        let update: Update = serde_json::from_str(&json).unwrap();
        copy.apply(&update);
        cursor = update.cursor;
        if !update.has_more {
            return cursor;
        }
    }
}

#[test]
fn reused_address_names_the_right_pod_for_each_time() {
    let table = table(
        &[
            ("a", 10, None),
            ("a", 10, Some(20)),
            ("b", 30, Some(40)),
            ("a", 40, None),
        ],
        [0, 50],
    );
    assert_eq!(
        owners(&table, [-1, 9, 10, 19, 20, 30, 39, 40]),
        ["?", "-", "a", "a", "-", "b", "b", "a"]
    );
}

#[test]
fn address_that_two_pods_claim_has_no_name() {
    let table = table(&[("a", 0, Some(20)), ("b", 15, None)], [0, 50]);
    assert_eq!(owners(&table, [14, 15, 19, 20]), ["a", "?", "?", "b"]);
}

#[test]
fn names_end_soon_after_the_last_confirmation() {
    assert_eq!(owners(&table(&[("a", 0, None)], [0, 50]), [70, 71]), ["a", "?"]);
}

#[test]
fn gap_has_only_the_names_of_pods_that_outlast_it() {
    for (name, from, expected) in [("a", 0, ["a", "a", "a"]), ("b", 80, ["a", "?", "b"])] {
        let mut table = table(&[("a", 0, None)], [0, 50]);
        table.interrupt();
        assert_eq!(owners(&table, [49, 51]), ["a", "?"]);
        table.insert(assignment(1, name, from, None));
        table.confirm(at(100)..=at(110));
        assert_eq!(owners(&table, [49, 60, 90]), expected);
    }
}

#[test]
fn copy_keeps_its_past_when_the_worker_restarts() {
    let mut copy = PodTable::default();
    let cursor = sync(
        &mut copy,
        &table(&[("a", 0, None)], [0, 50]),
        1,
        Cursor::default(),
    );
    let restarted = table(&[("b", 80, None)], [100, 110]);
    let cursor = sync(&mut copy, &restarted, 2, cursor);
    assert_eq!(owners(&copy, [49, 60, 115]), ["a", "?", "b"]);
    assert!(restarted.changes(2, cursor, None).assignments.is_empty());
}

#[test]
fn copy_ends_a_pod_whose_end_was_evicted_unseen() {
    let (mut source, mut copy) = (table(&[("a", 0, None)], [0, 50]), PodTable::default());
    let cursor = sync(&mut copy, &source, 1, Cursor::default());
    source.insert(assignment(1, "a", 0, Some(60)));
    source.confirm(at(0)..=at(100_000));
    sync(&mut copy, &source, 1, cursor);
    assert_eq!(owners(&copy, [55, 99_000]), ["?", "-"]);
}

#[test]
fn pod_that_finished_long_ago_changes_nothing() {
    let mut source = table(&[], [99_000, 100_000]);
    assert!(source.insert(assignment(1, "a", 0, Some(60))));
    assert_eq!(source.revision(), 0);
}

#[test]
fn full_table_forgets_ended_pods_and_is_copied_in_pages() {
    let (mut source, mut copy) = (table(&[("a", 0, Some(10))], [0, 50]), PodTable::default());
    assert!((2..MAX_ASSIGNMENTS + 2).all(|host| source.insert(assignment(host, "b", 20, None))));
    assert!(!source.insert(assignment(0, "c", 20, None)));
    let first = source.changes(1, Cursor::default(), None);
    copy.apply(&first);
    assert_eq!(owners(&copy, [30]), ["?"]);
    sync(&mut copy, &source, 1, first.cursor);
    assert_eq!(
        (copy.assignments.len(), owners(&copy, [5, 30])),
        (MAX_ASSIGNMENTS, ["?", "-"])
    );
}
