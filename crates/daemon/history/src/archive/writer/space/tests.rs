use super::*;

const MIB: u64 = 1 << 20;

fn space(size: DiskSpace, disk: FileSystem, used_mib: u64) -> Option<Space> {
    let settings = ArchiveSettings::new("archive".into(), size, [1; 32].into());
    let usage = ArchiveUsage {
        flow_bytes: used_mib * MIB,
        ..ArchiveUsage::default()
    };
    Space::on(disk, &settings, settings.demand(disk), usage).ok()
}

fn disk(mib: u64, free_mib: u64) -> FileSystem {
    FileSystem {
        bytes: mib * MIB,
        free_bytes: free_mib * MIB,
        is_in_memory: false,
    }
}

#[test]
fn segment_is_a_64th_of_the_archive_within_bounds() {
    let segment = |mib| {
        space(DiskSpace::Bytes(mib * MIB), disk(1 << 20, 1 << 20), 0)
            .unwrap()
            .segment_bytes()
    };
    assert_eq!([16, 640, 64_000].map(segment), [MIB / 2, 10 * MIB, 64 * MIB]);
}

#[test]
fn size_has_a_minimum_and_takes_no_share_of_memory() {
    for (size, is_in_memory, mib) in [
        (DiskSpace::Percent(10), false, Some(100)),
        (DiskSpace::Percent(10), true, Some(16)),
        (DiskSpace::Bytes(50 * MIB), true, Some(50)),
        (DiskSpace::Bytes(1), false, Some(16)),
        (DiskSpace::Bytes(0), false, None),
        (DiskSpace::Percent(0), false, None),
    ] {
        let space = space(
            size,
            FileSystem {
                is_in_memory,
                ..disk(1000, 1000)
            },
            0,
        );
        assert_eq!(
            space.as_ref().map(|space| space.plan.archive_limit_bytes / MIB),
            mib
        );
        assert_eq!(space.and_then(|space| space.problem).is_some(), is_in_memory);
    }
}

#[test]
fn full_disk_is_a_problem_shortly_before_it_costs_guaranteed_room() {
    for (free, used, limit, warns) in [
        (76, 80, 106, false),
        (75, 80, 105, true),
        (0, 80, 80, true),
        (0, 250, 250, false),
    ] {
        let space = space(DiskSpace::Bytes(500 * MIB), disk(1000, free), used).unwrap();
        assert_eq!(
            (space.plan.archive_limit_bytes, space.problem.is_some()),
            (limit * MIB, warns)
        );
    }
}

#[test]
fn large_archive_with_its_guaranteed_room_has_no_problem_on_a_full_disk() {
    let has_problem = |used_gib: u64| {
        space(DiskSpace::Percent(10), disk(1 << 20, 1024), used_gib << 10)
            .unwrap()
            .problem
            .is_some()
    };
    assert_eq!([9, 10].map(has_problem), [true, false]);
}
