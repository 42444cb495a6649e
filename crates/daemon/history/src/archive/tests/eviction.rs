//! What gives way in a full archive.

use super::*;
use crate::archive::claims::POOL;
use crate::archive::group::Group;

const SIZE: u64 = 32_000;

fn group(rule: ArchiveRule, day: u64) -> Group {
    Group::new(key(), deposit(rule, 0, 0).terms, day * DAY.as_secs())
}

/// In an archive with a minimum share of 1,000 bytes.
fn victim(segments: &[(Group, u64)], rule: ArchiveRule, limit_bytes: u64) -> Option<Group> {
    let mut usage = Usage::of(segments.iter().copied());
    usage.add((key(), rule), 1);
    usage.victim((key(), rule), SIZE, limit_bytes, |_| false)
}

/// A part of the flow of this number that these rules claim.
fn claimed(number: u64, bytes: usize, rules: &[ArchiveRule]) -> FlowPart {
    let mut part = part(number, bytes);
    part.add_claims(rules.iter().copied());
    part
}

#[test]
fn each_severity_weighs_eight_times_the_one_before_beyond_the_minimum_share() {
    let weights = [0, 1, 2, 3, 4, 255].map(|severity| weight(ArchiveRule { severity, id: 1 }, 3));
    assert_eq!(weights, [3, 3, 24, 192, 1536, 1536]);
    let (severe, minor) = (group(SEVERE, 1), group(MINOR, 1));
    assert_eq!(
        victim(&[(severe, 7000), (minor, 1100)], SEVERE, SIZE),
        Some(minor)
    );
    assert_eq!(
        victim(&[(severe, 8000), (minor, 1100)], SEVERE, SIZE),
        Some(severe)
    );
}

#[test]
fn rule_takes_room_from_a_more_severe_one_only_for_its_minimum_share() {
    let (severe, minor) = (group(SEVERE, 1), group(MINOR, 1));
    assert_eq!(
        victim(&[(severe, 31_000), (minor, 990)], MINOR, SIZE),
        Some(severe)
    );
    assert_eq!(
        victim(&[(severe, 31_000), (minor, 1000)], MINOR, SIZE),
        Some(minor)
    );
    // A full disk has stopped the archive, and the severe rule is quiet.
    assert_eq!(victim(&[(severe, 900)], MINOR, 900), None);
    assert_eq!(victim(&[(minor, 900)], SEVERE, 900), Some(minor));
}

#[test]
fn minimum_shares_take_at_most_half_of_the_archive() {
    let share = |rules| {
        Usage::of((0..rules).map(|id| (group(ArchiveRule { id, ..MINOR }, 1), 2000))).minimum_share(SIZE)
    };
    assert_eq!([1, 16, 160].map(share), [1000, 1000, 100]);
    let scan = (0..200).map(|id| (group(ArchiveRule { id, ..MINOR }, 1), 100));
    let victim = victim(
        &Vec::from_iter(scan.chain([(group(SEVERE, 1), 12_000)])),
        SEVERE,
        SIZE,
    );
    assert_eq!(victim.unwrap().rule.severity, MINOR.severity);
}

#[test]
fn day_is_quiet_below_an_eighth_of_the_largest() {
    let (old, new) = (group(SEVERE, 1), group(SEVERE, 2));
    for (bytes, expected) in [(999, new), (1000, old)] {
        assert_eq!(
            victim(&[(old, bytes), (new, 4000), (new, 4000)], SEVERE, SIZE),
            Some(expected)
        );
    }
}

#[test]
fn room_for_four_days_holds_three_unbroken_ones() {
    let mut node = Node::new();
    for day in 0..20 {
        node.pass(DAY);
        node.store(SEVERE, day * 100..day * 100 + 40, 100_000);
    }
    assert!((17..20).all(|day| (0..40).all(|number| node.has(day * 100 + number))));
    assert!(node.status().oldest_ns >= Some(1500));
    let days = node.status().expected_reach_seconds.unwrap() as f64 / 86_400.0;
    assert!((2.0..5.0).contains(&days), "{days}");
}

#[test]
fn loud_severe_rule_leaves_each_quiet_rule_its_flow() {
    let mut node = Node::new();
    for id in 100..140 {
        node.store(
            ArchiveRule {
                id,
                severity: 2 + id as u8 % 3,
            },
            id.into()..u64::from(id) + 1,
            120_000,
        );
    }
    node.pass(7 * DAY);
    node.store(SEVERE, 1000..1300, 100_000);
    assert!((100..140).all(|number| node.has(number)) && !node.has(1000));
}

#[test]
fn flow_that_a_quiet_rule_claims_outlasts_the_noise_that_it_is_stored_with() {
    let mut node = Node::new();
    node.store_parts(
        SEVERE,
        vec![
            claimed(1, 50_000, &[SEVERE, MINOR]),
            part(2, 50_000),
            part(3, 50_000),
        ],
    );
    node.store(SEVERE, 10..30, 100_000);
    let later = FlowPart {
        flow: part(2, 0).flow,
        claimed_from_ns: Some(2),
        ..claimed(50, 60, &[SEVERE, MINOR])
    };
    node.store_parts(SEVERE, vec![later]);
    node.restart();
    node.store(SEVERE, 100..400, 100_000);
    node.restart();
    assert_eq!(node.find(1).unwrap()[0].records, part(1, 50_000).records);
    assert_eq!(node.find(50).unwrap().len(), 2);
    assert!(!node.has(3) && !node.has(100));
    let status = node.status();
    assert_eq!(
        (status.losses.len(), status.losses[0].events + status.events),
        (1, 324)
    );
    node.pass(30 * DAY + HOUR);
    assert!(!node.has(1));
}

#[test]
fn noisy_claimant_inherits_only_its_share_and_its_loss_is_listed() {
    let mut node = Node::new();
    for number in 0..300 {
        node.store_parts(SEVERE, vec![claimed(number, 100_000, &[SEVERE, MINOR])]);
    }
    assert!((1..10).contains(&(0..100).filter(|number| node.has(*number)).count()));
    assert!(node.status().losses.iter().any(|loss| loss.rule == Some(MINOR)));
}

#[test]
fn flow_that_a_noisy_backlog_has_no_room_for_goes_to_its_next_rule_with_its_start() {
    let (mut node, rare) = (Node::new(), ArchiveRule { id: 9, ..SEVERE });
    let start = deposit(SEVERE, 98, 1000);
    let follower = Arc::clone(&start.has_failed);
    let parts = vec![FlowPart {
        flow: start.parts[0].flow,
        claimed_from_ns: Some(98),
        ..claimed(99, 1 << 20, &[SEVERE, rare])
    }];
    let shared = Deposit {
        parts,
        has_failed: Arc::clone(&follower),
        ..deposit(SEVERE, 99, 0)
    };
    node.archive.deposit(
        (0..70)
            .map(|number| deposit(SEVERE, number, 1 << 20))
            .chain([start, shared])
            .collect(),
    );
    node.pass(Duration::ZERO);
    node.pass(Duration::ZERO);
    assert_eq!(node.find(99).unwrap().len(), 2);
}

#[test]
fn archive_that_cannot_reserve_evicts_when_its_disk_fills() {
    let mut node = Node::new();
    let disk = |free_bytes| FileSystem {
        bytes: 1 << 30,
        free_bytes,
        is_in_memory: true,
    };
    node.writer.measure_disk = Box::new(move |_| Ok(disk(1 << 29)));
    node.store_parts(SEVERE, vec![claimed(0, 100_000, &[SEVERE, MINOR])]);
    node.store(SEVERE, 1..50, 100_000);
    let before = node.disk_bytes();
    node.writer.measure_disk = Box::new(move |_| Ok(disk(0)));
    assert_eq!(node.store(SEVERE, 50..100, 100_000), ArchiveOutcome::Whole);
    assert!(node.disk_bytes() <= before && node.has(0) && !node.has(1));
}

#[test]
fn few_packets_of_many_rules_share_a_block() {
    let mut node = Node::new();
    let keep_alive = |id: u32| Deposit {
        receipts: Vec::new(),
        ..deposit(ArchiveRule { id, ..MINOR }, id.into(), 120)
    };
    node.archive.deposit((0..20).map(keep_alive).collect());
    node.pass(Duration::ZERO);
    assert_eq!((node.archive.backlog_bytes(), node.segments().len()), (0, 1));
    assert!(node.disk_bytes() <= 12 << 10 && node.archive.state.lock().usage().bytes((key(), POOL)) > 0);
    assert!((0..20).all(|id| node.find(id).unwrap()[0].claims[0].rule.id == id as u32));
}

#[test]
fn archive_holds_its_room_before_it_needs_it() {
    let mut node = Node::new();
    node.settings.size = DiskSpace::Bytes(32 << 20);
    node.restart();
    node.writer.measure_disk = Box::new(|_| {
        Ok(FileSystem {
            bytes: 1 << 30,
            free_bytes: 1 << 29,
            is_in_memory: false,
        })
    });
    node.store(SEVERE, 0..100, 100_000);
    let path = node.settings.directory.join("reserved");
    for _ in ["as written", "with holes"] {
        let reserved = path.metadata().unwrap();
        assert!((reserved.len() + node.status().bytes).abs_diff(32 << 20) < 1 << 20);
        assert!(std::os::unix::fs::MetadataExt::blocks(&reserved) * 512 >= reserved.len());
        File::create(&path).unwrap().set_len(reserved.len()).unwrap();
        node.pass(Duration::ZERO);
    }
    let outside = node.root.path().join("outside");
    fs::write(&outside, "text").unwrap();
    fs::remove_file(&path).unwrap();
    std::os::unix::fs::symlink(&outside, &path).unwrap();
    node.pass(Duration::ZERO);
    assert_eq!(outside.metadata().unwrap().len(), 4);
}

#[test]
fn program_that_takes_every_freed_block_gets_little_of_the_severe_flows() {
    let mut node = Node::new();
    let disk = |free_bytes| FileSystem {
        bytes: 1 << 30,
        free_bytes,
        is_in_memory: true,
    };
    node.writer.measure_disk = Box::new(move |_| Ok(disk(1 << 29)));
    node.store(SEVERE, 0..140, 100_000);
    node.writer.measure_disk = Box::new(move |_| Ok(disk(1000)));
    for number in 1000..1050 {
        node.store(MINOR, number..number + 1, 100);
    }
    let kept = (0..140).filter(|number| node.has(*number)).count();
    assert!(kept >= 90, "{kept}");
}

#[test]
fn room_that_another_program_has_taken_costs_noise_while_that_helps() {
    for is_freed_for_others in [false, true] {
        let mut node = Node::new();
        let disk = |free_bytes, is_in_memory| FileSystem {
            bytes: 1 << 30,
            free_bytes,
            is_in_memory,
        };
        node.writer.measure_disk = Box::new(move |_| Ok(disk(1 << 29, false)));
        node.store(MINOR, 0..1, 1000);
        node.store(SEVERE, 1..50, 100_000);
        fs::remove_file(node.settings.directory.join("reserved")).unwrap();
        let (capacity, archive) = (node.status().bytes, node.archive.clone());
        let free =
            move || capacity.saturating_sub(archive.status(key()).bytes) * u64::from(!is_freed_for_others);
        node.writer.measure_disk = Box::new(move |_| Ok(disk(free(), true)));
        node.store(SEVERE, 50..100, 100_000);
        assert!(node.has(0) && !node.has(1));
        assert_eq!(
            (node.status().bytes <= capacity, node.has(20)),
            (!is_freed_for_others, is_freed_for_others)
        );
    }
}

#[test]
fn full_archive_without_a_reserved_file_loses_nothing_at_a_start() {
    let mut node = Node::new();
    node.store(SEVERE, 0..200, 100_000);
    let before = node.status();
    let _ = fs::remove_file(node.settings.directory.join("reserved"));
    node.restart();
    node.pass(HOUR);
    assert_eq!(
        (node.status().events, node.status().losses),
        (before.events, before.losses)
    );
}
