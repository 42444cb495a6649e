use trawl_control::ArchiveRule;

use super::*;
use crate::archive::segment::FlowSegment;
use crate::archive::{Archive, TapKey};
use crate::segment::SegmentName;

const MIB: u64 = 1 << 20;

fn settings(size: DiskSpace) -> ArchiveSettings {
    ArchiveSettings {
        directory: "archive".into(),
        size,
        keep_free: None,
        key: Ok(None),
    }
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
    let sizes = [16, 640, 64_000].map(|mib| segment_bytes(mib * MIB));
    assert_eq!(sizes, [MIB / 2, 10 * MIB, 64 * MIB]);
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
        let disk = FileSystem {
            is_in_memory,
            ..disk(1000, 1000)
        };
        let space = Space::on(disk, &settings(size), 0, 0).ok();
        assert_eq!(space.as_ref().map(|space| space.limit_bytes / MIB), mib);
        assert_eq!(space.and_then(|space| space.problem).is_some(), is_in_memory);
    }
}

#[test]
fn reserve_limits_growth_and_warns_shortly_before() {
    let settings = settings(DiskSpace::Bytes(500 * MIB));
    for (disk, used, peak, limit, warns) in [
        (disk(1000, 126), 80, 0, 106, false),
        (disk(1000, 125), 80, 0, 105, true),
        (disk(1000, 0), 80, 0, 80, true),
        (disk(1000, 0), 80, 200, 200, false),
        (disk(1000, 400), 500, 500, 500, false),
        (disk(1_000_000, 10_340), 80, 0, 180, false),
    ] {
        let space = Space::on(disk, &settings, used * MIB, peak * MIB).unwrap();
        assert_eq!((space.limit_bytes, space.problem.is_some()), (limit * MIB, warns));
    }
}

#[test]
fn room_is_made_only_when_block_and_seal_do_not_fit() {
    let root = tempfile::tempdir().unwrap();
    let archive = Archive::new(ArchiveSettings {
        directory: root.path().into(),
        ..settings(DiskSpace::Bytes(1))
    });
    let group = Group {
        tap: TapKey(1),
        rule: ArchiveRule { severity: 1, id: 1 },
        deadline: 1,
        retention_seconds: 1,
    };
    let name = SegmentName {
        sequence: 0,
        salt: 0,
        key_id: None,
    };
    let mut writer = Writer::new(archive.clone());
    let empty = writer.publish(FlowSegment::create(root.path(), group, name).unwrap());
    let enough = empty.disk_bytes() + 100 + MIB / 4;
    for (limit_bytes, is_kept) in [(enough, true), (enough - 1, false)] {
        writer.make_room(group, 100, limit_bytes).unwrap();
        assert_eq!(empty.file.path.exists(), is_kept);
    }
    assert_eq!(archive.status(group.tap).losses, [], "it had no flow");
    assert!(writer.make_room(group, 100, MIB / 4).is_err());
}
