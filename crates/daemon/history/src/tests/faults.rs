//! Crashes, damage and clocks: whatever is missing is counted or is a gap.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::time::Instant;

use trawl_control::Period;

use super::*;

/// Checks that each of the packets was read, is counted as lost, or lies in a gap or outside of what is covered.
fn assert_accounted_for(ring: &DiskRing, written: Range<u64>) -> Vec<u64> {
    let Some(covered_from_ns) = ring.snapshot().covered_from_ns(ALL) else {
        return vec![];
    };
    let (numbers, totals) = read(ring, "", ALL);
    assert!(numbers.is_sorted_by(|a, b| a < b));
    let in_gap = |ns: u64| {
        totals
            .part
            .gaps
            .iter()
            .any(|gap| (gap.from_ns..gap.until_ns).contains(&ns))
    };
    let covered = written
        .map(stamp)
        .filter(|ns| (covered_from_ns..totals.part.until_ns).contains(ns) && !in_gap(*ns));
    assert_eq!(covered.count() as u64, numbers.len() as u64 + totals.part.lost);
    assert!(lost_ring(&totals).is_none() || totals.part.gaps.is_empty());
    numbers
}

#[test]
fn crash_takes_only_the_last_block_and_leaves_a_gap() {
    let mut host = Host::new();
    drop(write(&host.start(settings()), 0..10_000));
    let ring = host.start(settings());
    let kept = read(&ring, "", ALL).0.len() as u64;
    assert!((8950..10_000).contains(&kept), "{kept}");
    let lost_until = |number| lost_ring(&read(&ring, "", 0..stamp(number)).1);
    assert_eq!(
        (lost_until(kept - 1100), lost_until(kept - 100)),
        (Some(0), None),
        "its report may be gone"
    );
    record(&ring, 12_000..13_000);
    let (numbers, totals) = read(&ring, "", ALL);
    assert!(numbers.into_iter().eq((0..kept).chain(12_000..13_000)));
    let gap = Period {
        from_ns: stamp(kept),
        until_ns: stamp(12_000),
    };
    assert_eq!((lost_ring(&totals), &totals.part.gaps[..]), (None, &[gap][..]));
    assert_eq!(
        totals.lost_before_receiving(RingAndNic {
            ring: Some(5),
            nic: None
        }),
        RingAndNic {
            ring: Some(5),
            nic: None
        }
    );
    assert_eq!(
        ring.status(stamp(13_000)).recorded.unwrap().from_ns,
        stamp(12_000)
    );
}

#[test]
fn crash_loop_does_not_displace_the_history() {
    let mut host = Host::new();
    record(&host.start(settings()), 0..30_000);
    for crash in 1..40 {
        let ring = host.start(settings());
        let first = 30_000 + crash * 10_000;
        write(&ring, first..first + 1).idle_until(stamp(first + 4000));
    }
    assert_eq!(read(&host.start(settings()), "", ALL).0[0], 0);
}

#[test]
fn any_damage_is_counted_or_a_gap() {
    let settings = settings();
    let mut host = Host::new();
    let ring = host.start(settings.clone());
    drop(write(&ring, 0..11_000));
    let originals: Vec<_> = files(&ring)
        .into_iter()
        .map(|path| (fs::read(&path).unwrap(), path))
        .collect();
    // Heads, indexes and summaries are rare among random offsets.
    let envelopes = originals.iter().enumerate().flat_map(|(file, (bytes, _))| {
        let pages = bytes
            .chunks(4096)
            .enumerate()
            .filter(|(_, page)| page.starts_with(b"Tr"));
        pages.map(move |(page, _)| (file, page as u64 * 4096))
    });
    let places = proptest::sample::select(envelopes.collect::<Vec<_>>());
    let damages = proptest::collection::vec((places, 0u64..80, any::<bool>()), 1..5);
    let host = std::cell::RefCell::new(host);
    proptest!(ProptestConfig::with_cases(40), |(damages in damages)| {
        originals.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
        for ((file, offset), within, truncates) in damages {
            let file = File::options().write(true).open(&originals[file].1).unwrap();
            if truncates && within < 20 {
                file.set_len(offset + within).unwrap();
            } else {
                file.write_all_at(&[0xa5; 3], offset + within).unwrap();
            }
        }
        assert_accounted_for(&host.borrow_mut().start(settings.clone()), 0..11_000);
    });
}

#[test]
fn records_of_any_block_lie_within_it() {
    // Small lengths, so that most headers are believed.
    let byte = prop_oneof![8 => Just(0u8), 2 => 0u8..64, 1 => any::<u8>()];
    let block = proptest::collection::vec(byte, 0..400);
    proptest!(ProptestConfig::with_cases(2000), |(block in block, has_sections: bool)| {
        let records = block::records(has_sections, &block);
        let read: usize = records.map(|(packet, _)| RecordHeader::BYTES + packet.bytes.len()).sum();
        prop_assert!(read <= block.len());
    });
}

#[test]
fn damaged_block_loses_only_its_packets() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..10_000);
    let file = File::options().write(true).open(&files(&ring)[1]).unwrap();
    file.write_all_at(b"damage", 500_000).unwrap();
    let kept = assert_accounted_for(&ring, 0..10_000).len();
    assert!((8950..10_000).contains(&kept), "{kept}");
}

#[test]
fn a_ring_warns_only_when_its_writer_had_time_to_write() {
    let mut host = Host::new();
    let long_ago = Instant::now().checked_sub(Duration::from_secs(11));
    let problem = |ring: &DiskRing| ring.status(stamp(1_000_000)).problem;
    let is_stalled = |ring: &DiskRing| problem(ring).is_some_and(|text| text.contains("slow or hangs"));
    // A new ring, and then one with the old packets of an earlier process.
    for numbers in [0..2000, 2000..4000] {
        let ring = host.start(settings());
        assert_eq!(problem(&ring), None);
        ring.state.lock().attached_at = long_ago;
        assert!(is_stalled(&ring), "no writer has begun");
        let writer = write(&ring, numbers.clone());
        assert_eq!(problem(&ring), None);
        ring.state.lock().writer.as_mut().unwrap().at = long_ago.unwrap();
        ring.state.lock().attached_at = Some(Instant::now());
        assert!(
            is_stalled(&ring),
            "attaching again does not hide a writer that hangs"
        );
        writer.finish_at(stamp(numbers.end));
    }
}

#[test]
fn packets_that_could_not_be_written_are_counted() {
    let mut host = Host::new();
    let ring = host.start(settings());
    let mut writer = write(&ring, 0..2000);
    let away = ring.directory.with_extension("away");
    fs::rename(&ring.directory, &away).unwrap();
    fs::write(&ring.directory, "not a directory").unwrap();
    (2000..12_000).for_each(|number| push_at(&mut writer, number, stamp(number)));
    assert!(
        ring.status(stamp(12_000))
            .problem
            .unwrap()
            .contains("cannot write to")
    );
    fs::remove_file(&ring.directory).unwrap();
    fs::rename(&away, &ring.directory).unwrap();
    std::thread::sleep(Duration::from_millis(1100));
    (12_000..14_000).for_each(|number| push_at(&mut writer, number, stamp(number)));
    writer.finish_at(stamp(14_000));
    let status = ring.status(stamp(14_000));
    assert_eq!((status.problem, status.packets + status.lost), (None, 14_000));
    assert_eq!(
        assert_accounted_for(&ring, 0..14_000).len() as u64,
        status.packets
    );
    assert_eq!(read(&ring, "", ALL).1.part.gaps, []);
}

#[test]
fn segment_that_is_being_read_is_not_overwritten() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..3000);
    let (snapshot, mut read) = (ring.snapshot(), 0);
    let mut reader = Reader::new(trawl_filter::Filter::Everything, START_NS);
    reader.walk.extend(&snapshot, stamp(3000));
    let mut count = |_: &Packet<'_>| {
        read += 1;
    };
    reader.step(&mut count);
    record(&ring, 3000..80_000);
    assert!(!snapshot.segments[0].path.exists());
    while reader.step(&mut count) {}
    assert_eq!(read, 3000);
}

#[test]
fn newer_recording_has_the_time_that_a_clock_repeats() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..10_000);
    let mut writer = write(&ring, 4000..4000);
    (0..3000).for_each(|n| push_at(&mut writer, 50_000 + n, stamp(4000 + n)));
    writer.finish_at(stamp(7000));
    assert!(
        read(&ring, "", ALL)
            .0
            .into_iter()
            .eq((0..4000).chain(50_000..53_000))
    );
}

#[test]
fn time_that_a_clock_skips_is_a_gap() {
    let mut host = Host::new();
    let ring = host.start(settings());
    let mut writer = write(&ring, 0..10);
    push_at(&mut writer, 10, stamp(1_000_000));
    writer.finish_at(stamp(1_000_001));
    let (numbers, totals) = read(&ring, "", ALL);
    assert_eq!((numbers.len(), totals.part.gaps.len()), (11, 1));
}

#[test]
fn older_recording_does_not_fill_a_gap_after_the_clock_was_set_back() {
    let mut host = Host::new();
    let ring = host.start(settings());
    for numbers in [0..10_000, 4000..5000, 7000..8000] {
        record(&ring, numbers);
    }
    let (numbers, totals) = read(&ring, "", ALL);
    assert!(numbers.into_iter().eq((0..5000).chain(7000..8000)));
    assert_eq!(totals.part.gaps.len(), 1);
}

#[test]
fn boot_with_a_wrong_clock_hides_no_earlier_recording() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..1000);
    let mut writer = Writer::new(
        &ring,
        RingAndNic {
            ring: true,
            nic: false,
        },
        RunLimits::new(&ring, 1, 64 << 20),
    );
    writer.start_at(SECOND_NS);
    writer.idle_until(5 * SECOND_NS);
    (2000..3000).for_each(|number| push_at(&mut writer, number, stamp(number)));
    writer.finish_at(stamp(3000));
    assert!(
        read(&ring, "", START_NS..u64::MAX)
            .0
            .into_iter()
            .eq((0..1000).chain(2000..3000))
    );
}

#[test]
fn ring_below_keep_free_keeps_its_size_when_segments_end_early() {
    let mut host = Host::new();
    record(&host.start(settings()), 0..20_000);
    let crowded = Settings {
        keep_free_bytes: u64::MAX,
        ..settings()
    };
    let ring = host.start(crowded);
    for first in (20_000..60_000).step_by(1000) {
        record(&ring, first..first + 1000);
    }
    let numbers = read(&ring, "", ALL).0;
    assert!(
        numbers.len() > 12_000 && numbers.iter().copied().eq(numbers[0]..60_000),
        "{}",
        numbers.len()
    );
    assert!(ring.status(0).bytes <= 24 << 20);
}

#[test]
fn outages_outlive_the_process() {
    let down = |from, until| trawl_control::Omission {
        cause: trawl_control::OmissionCause::LinkDown,
        from_ns: stamp(from),
        until_ns: stamp(until),
        interface: Some("mirror0".into()),
        packets: None,
    };
    let mut host = Host::new();
    let ring = host.start(settings());
    ring.add_outages([down(10, 20), down(10, 30), down(50, 90)]);
    record(&ring, 0..100);
    let ring = host.start(settings());
    assert_eq!(ring.outages(&(0..stamp(60))), [down(10, 30), down(50, 60)]);
    ring.add_outages((100..1000).step_by(2).map(|at| down(at, at + 1)));
    assert_eq!(ring.outages(&ALL).len(), 32);
}

#[test]
fn start_reports_a_cut_segment_unless_it_is_the_newest() {
    for (place, bytes, is_damage) in [(0, 0, true), (0, 20_000, true), (1, 0, false), (1, 20_000, false)] {
        let mut host = Host::new();
        let ring = host.start(settings());
        record(&ring, 0..100);
        record(&ring, 200..300);
        let file = File::options().write(true).open(&files(&ring)[place]);
        file.unwrap().set_len(bytes).unwrap();
        let problem = host.start(settings()).status(stamp(300)).problem;
        assert_eq!(
            problem.is_some_and(|text| text.contains("damaged")),
            is_damage,
            "{place} {bytes}"
        );
    }
}
