use std::time::Duration;

use super::*;

const SIZES: [u64; 5] = [8 * MIB, 400 * MIB, GIB, 256 * GIB, 8000 * GIB];
const DAY: Duration = Duration::from_secs(86_400);

fn space(total_bytes: u64, free_bytes: u64) -> Space {
    Space {
        total_bytes,
        free_bytes,
    }
}

fn by_default(total_bytes: u64) -> Demand {
    Demand {
        archive_bytes: (total_bytes / 10).max(MIN_ARCHIVE_BYTES),
        ..Demand::default()
    }
}

#[test]
fn captures_that_take_all_they_may_leave_the_archive_its_guaranteed_room() {
    for total in &SIZES[1..] {
        for archive_keep_free_bytes in [None, Some(0), Some(total / 100 * 17)] {
            let demand = Demand {
                archive_keep_free_bytes,
                ..by_default(*total)
            };
            let held_bytes = plan(space(*total, *total), demand, ArchiveUsage::default()).archive_held_bytes;
            let archive = ArchiveUsage {
                flow_bytes: 0,
                reserved_bytes: held_bytes,
                held_bytes,
            };
            let left = plan(space(*total, total - held_bytes), demand, archive).captures_keep_free_bytes;
            let full = plan(space(*total, left), demand, archive);
            assert!(
                full.archive_limit_bytes >= (demand.archive_bytes / 2).min(10 * GIB),
                "{total} {full:?}"
            );
            assert!(full.flow_history_keep_free_bytes > full.captures_keep_free_bytes);
        }
    }
}

#[test]
fn only_the_guaranteed_part_of_the_archive_passes_the_default_limit() {
    let limit = |free, archive_keep_free_bytes| {
        let demand = Demand {
            archive_bytes: 24 * GIB,
            archive_keep_free_bytes,
            ..Demand::default()
        };
        plan(space(256 * GIB, free * GIB), demand, ArchiveUsage::default()).archive_limit_bytes / GIB
    };
    assert_eq!(
        [100, 30, 15, 9, 1].map(|free| limit(free, None)),
        [24, 20, 10, 8, 0]
    );
    assert_eq!([30, 15, 9].map(|free| limit(free, Some(10 * GIB))), [20, 5, 0]);
}

#[test]
fn archive_keeps_its_room_on_a_full_disk_and_its_guarantee_when_flows_expire() {
    let held = |flows: u64, held: u64| {
        let archive = ArchiveUsage {
            flow_bytes: flows * GIB,
            reserved_bytes: 0,
            held_bytes: held * GIB,
        };
        plan(space(240 * GIB, 0), by_default(240 * GIB), archive).archive_held_bytes
    };
    assert_eq!(held(20, 20), 20 * GIB);
    assert_eq!(held(15, 20), 15 * GIB + ARCHIVE_HEADROOM);
    assert_eq!([held(0, 20), held(0, 3)], [10 * GIB, 3 * GIB]);
}

#[test]
fn captures_have_room_beside_a_full_history() {
    let demand = Demand {
        archive_keep_free_bytes: Some(17 * GIB),
        history_keep_free_bytes: 20 * GIB,
        ..by_default(100 * GIB)
    };
    let plan = plan(space(100 * GIB, 20 * GIB), demand, ArchiveUsage::default());
    assert_eq!(plan.captures_keep_free_bytes, 37 * GIB / 2);
}

#[test]
fn observations_get_their_growth_from_all_but_the_guaranteed_room() {
    // What the flow history and captures leave free, and the archive's limit with 52 GiB free.
    let gibibytes = |keep_free: u64, growth: u64| {
        let demand = Demand {
            archive_keep_free_bytes: Some(34 * GIB),
            observations_keep_free_bytes: keep_free * GIB,
            observations_growth_bytes: growth * GIB,
            ..by_default(200 * GIB)
        };
        let plan = plan(space(200 * GIB, 52 * GIB), demand, ArchiveUsage::default());
        [
            plan.flow_history_keep_free_bytes,
            plan.captures_keep_free_bytes,
            plan.archive_limit_bytes,
        ]
        .map(|bytes| bytes / GIB)
    };
    assert_eq!(gibibytes(0, 0), [46, 44, 18]);
    assert_eq!(gibibytes(33, 6), [51, 49, 13]);
    assert_eq!(gibibytes(33, 500), [55, 53, 10]);
    assert_eq!(gibibytes(10, 6), gibibytes(0, 0), "it has room below the others");
    assert_eq!(gibibytes(40, 6), gibibytes(0, 0), "it is set to stop first");
}

#[test]
fn many_captures_fit_and_together_leave_the_reserve() {
    for total in SIZES {
        let room = CaptureRoom::new(space(total, total), None);
        let (mut promised, mut captures) = (0, 0);
        while let Some(limit) = room.size_limit(100 * MIB, promised) {
            assert!(limit == 100 * MIB || total - promised < 2 * GIB);
            (promised, captures) = (promised + limit, captures + 1);
        }
        assert!(promised <= room.bytes());
        assert!(captures >= SMALL_CAPTURES.min(total / MIB / 3));
    }
}

#[test]
fn reach_follows_the_rate_of_the_last_days_and_ends_at_the_retention() {
    let mut rate = WriteRate::default();
    rate.add(GIB);
    assert_eq!(rate.reach(GIB, 30 * DAY), None);
    for (hourly, days) in [(MIB, 4), (0, 30), (2 * MIB, 2)] {
        for _ in 0..24 * 20 {
            rate.pass(DAY / 24);
            rate.add(hourly);
        }
        let reach = rate.reach(96 * MIB, 30 * DAY).unwrap();
        assert!(reach.abs_diff(days * DAY) < DAY / 8, "{reach:?}");
    }
}
