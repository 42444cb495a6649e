//! Laws of a ring, on real files and with stamps that the tests choose.

pub(crate) mod encryption;
mod envelopes;
mod faults;
mod index;
mod nic_losses;
mod queues;
mod read_ahead;
mod stored;
mod version;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;

use super::*;

const START_NS: u64 = 1_800_000_000 * SECOND_NS;
/// Between two packets: 2,000 are a second, and two blocks.
const STEP_NS: u64 = 500_000;
const ALL: Range<u64> = 0..u64::MAX;

fn settings() -> Settings {
    Settings::smallest([1; 32].into())
}

fn stamp(number: u64) -> u64 {
    START_NS + number * STEP_NS
}

/// UDP of 1,000 bytes with its number. Each hundred are one flow, whose source port is 10,000 and their count.
fn frame(number: u64) -> Vec<u8> {
    let mut frame = vec![0; 1000];
    frame[12..15].copy_from_slice(&[8, 0, 0x45]);
    frame[23] = 17;
    frame[26..34].copy_from_slice(&[10, 0, 0, 1, 10, 0, 0, 2]);
    frame[34..36].copy_from_slice(&(10_000 + (number / 100) as u16).to_be_bytes());
    frame[42..50].copy_from_slice(&number.to_be_bytes());
    frame[50..56].copy_from_slice(b"secret");
    frame
}

fn push(writer: &mut Writer<'_>, fill: impl FnOnce(&mut Run)) {
    let mut run = Box::<Run>::default();
    fill(&mut run);
    run.end_piece();
    writer.add(0, run);
    while writer.write_next() {}
}

fn push_at(writer: &mut Writer<'_>, number: u64, stamp_ns: u64) {
    push(writer, |run| {
        run.add_copy(stamp_ns, &frame(number), 1000, u16::MAX);
    });
}

impl Writer<'_> {
    fn idle_until(&mut self, ns: u64) {
        self.complete_until(0, ns);
        while self.write_next() {}
    }

    fn finish_at(mut self, ns: u64) {
        self.complete_until(0, ns);
        self.finish();
    }
}

fn write<'a>(ring: &'a DiskRing, numbers: Range<u64>) -> Writer<'a> {
    let mut writer = Writer::new(
        ring,
        RingAndNic {
            ring: true,
            nic: false,
        },
        RunLimits::new(ring, 1, 64 << 20),
    );
    writer.start_at(stamp(numbers.start));
    for some in Vec::from_iter(numbers).chunks(70) {
        push(&mut writer, |run| {
            for number in some {
                let keys_age = if number % 100 == 0 { u16::MAX } else { 1 };
                run.add_copy(stamp(*number), &frame(*number), 1000, keys_age);
            }
        });
    }
    writer
}

fn record(ring: &DiskRing, numbers: Range<u64>) {
    write(ring, numbers.clone()).finish_at(stamp(numbers.end));
}

/// The numbers of the packets in a window that begins where the ring does, and its balance.
fn read(ring: &DiskRing, filter: &str, window: Range<u64>) -> (Vec<u64>, Totals) {
    let snapshot = ring.snapshot();
    let until_ns = window.end.min(snapshot.until_ns().unwrap());
    let from_ns = snapshot.covered_from_ns(window.start..until_ns).unwrap();
    let (mut reader, mut numbers) = (
        Reader::new(trawl_filter::compile(filter).unwrap(), from_ns),
        vec![],
    );
    reader.walk.extend(&snapshot, until_ns);
    while reader.step(&mut |packet| {
        let number = u64::from_be_bytes(packet.bytes[42..50].try_into().unwrap());
        assert_eq!(packet.bytes, frame(number));
        numbers.push(number);
    }) {}
    (numbers, reader.totals(&snapshot, until_ns))
}

fn lost_ring(totals: &Totals) -> Option<u64> {
    totals.lost_before_receiving(RingAndNic::ZERO).ring
}

struct Host {
    directory: Option<Directory>,
    path: tempfile::TempDir,
}

impl Host {
    fn new() -> Self {
        Self {
            directory: None,
            path: tempfile::tempdir().unwrap(),
        }
    }

    /// The ring as a new process finds it.
    fn start(&mut self, settings: Settings) -> Arc<DiskRing> {
        self.directory = None;
        let directory = self
            .directory
            .insert(Directory::open(self.path.path(), settings).unwrap());
        let ring = directory.ring(RingOwner {
            interface: "mirror0".into(),
            namespace: "../..".into(),
            name: "tap".into(),
        });
        ring.recover(&ring.files.lock()).unwrap();
        ring
    }
}

fn files(ring: &DiskRing) -> Vec<PathBuf> {
    let names = segment::SegmentName::list(&ring.directory).unwrap_or_default();
    names
        .iter()
        .map(|name| ring.directory.join(name.to_string()))
        .collect()
}

#[test]
fn any_window_has_exactly_its_packets_and_their_count() {
    let mut host = Host::new();
    let ring = host.start(settings());
    // The last segment stays open.
    let mut writer = write(&ring, 0..20_000);
    writer.idle_until(stamp(30_000));
    let windows = (0u64..19_000, 1u64..8000, 0u64..200, 0..STEP_NS);
    proptest!(ProptestConfig::with_cases(100), |((first, count, flow, early) in windows)| {
        let numbers = first..(first + count).min(20_000);
        let window = stamp(numbers.start) - early..stamp(numbers.end) - early;
        let (all, totals) = read(&ring, "", window.clone());
        prop_assert!(all.into_iter().eq(numbers.clone()));
        prop_assert_eq!((lost_ring(&totals), totals.lost_before_receiving(RingAndNic::ZERO).nic, totals.part.lost), (Some(0), None, 0));
        let (some, totals) = read(&ring, &format!("port {}", 10_000 + flow), window);
        prop_assert_eq!(totals.frames, numbers.end - numbers.start);
        prop_assert!(some.into_iter().eq(numbers.filter(|number| number / 100 == flow)));
    });
}

#[test]
fn one_flow_is_read_without_the_rest() {
    let mut host = Host::new();
    record(&host.start(settings()), 0..40_000);
    let (numbers, totals) = read(&host.start(settings()), "host 10.0.0.1 and udp port 10200", ALL);
    assert!(numbers.into_iter().eq(20_000..20_100));
    assert_eq!(totals.frames, 40_000);
    assert!(totals.part.read_bytes < 3 << 20, "{:?}", totals.part);
}

#[test]
fn ring_keeps_its_size_and_the_newest_packets() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..150_000);
    let bytes: u64 = files(&ring)
        .iter()
        .map(|file| file.metadata().unwrap().len())
        .sum();
    assert!((56 << 20..=64 << 20).contains(&bytes), "{bytes}");
    let (numbers, totals) = read(&ring, "", ALL);
    assert!(numbers.len() > 50_000, "{}", numbers.len());
    assert!(numbers.iter().copied().eq(numbers[0]..150_000));
    assert_eq!(totals.part.gaps, []);
    let status = ring.status(stamp(150_000));
    assert_eq!((status.bytes, status.packets), (bytes, 150_000));
    assert_eq!(status.recorded.unwrap().from_ns, stamp(numbers[0]));
    assert!(status.index_bytes < bytes / 1000, "{status:?}");
}

#[test]
fn old_segments_and_abandoned_rings_are_deleted() {
    let mut host = Host::new();
    let ring = host.start(Settings {
        max_age: Duration::from_secs(16),
        ..settings()
    });
    record(&ring, 0..20_000);
    let directory = host.directory.as_ref().unwrap();
    directory.expire(stamp(10_000) + 16 * SECOND_NS);
    assert!((6000..=10_000).contains(&read(&ring, "", ALL).0[0]));
    let path = ring.directory.clone();
    drop(ring);
    directory.expire(stamp(20_001) + 16 * SECOND_NS);
    assert!(!path.exists() && directory.rings().is_empty());
}

#[test]
fn start_with_a_wrong_clock_deletes_no_segment() {
    const YEAR_NS: u64 = 365 * 86_400 * SECOND_NS;
    let mut host = Host::new();
    record(&host.start(settings()), 0..2000);
    for now_ns in [stamp(2000), START_NS - YEAR_NS, START_NS + YEAR_NS] {
        let ring = host.start(settings());
        host.directory.as_ref().unwrap().expire(now_ns);
        assert_eq!(read(&ring, "", ALL).0.len(), 2000);
    }
    let path = host.start(settings()).directory.clone();
    std::fs::remove_file(path.join(trawl_clock::FILE)).unwrap();
    host.directory.as_ref().unwrap().expire(START_NS + YEAR_NS);
    assert!(!path.exists());
}

#[test]
fn losses_count_only_in_windows_that_they_concern() {
    let mut host = Host::new();
    let ring = host.start(settings());
    let mut writer = write(&ring, 0..10_000);
    for (stage, from, packets) in [
        (Stage::ReceiveRing, 100, Some(7)),
        (Stage::Disk, 5000, Some(9)),
        (Stage::ReceiveRing, 9000, None),
    ] {
        writer.record_loss(Loss {
            stage,
            from_ns: stamp(from),
            until_ns: stamp(from + 10),
            packets,
        });
    }
    writer.finish_at(stamp(10_000));
    let ring = host.start(settings());
    let lost = |from, until| {
        let totals = read(&ring, "port 1", stamp(from)..stamp(until)).1;
        (lost_ring(&totals), totals.part.lost)
    };
    assert_eq!(lost(0, 105), (Some(7), 0));
    assert_eq!(lost(111, 5000), (Some(0), 0));
    assert_eq!(lost(0, 6000), (Some(7), 9));
    assert_eq!(lost(6000, 10_000), (None, 0));
}

#[test]
fn time_of_a_loss_is_not_covered_once_its_report_is_gone() {
    let mut host = Host::new();
    let ring = host.start(settings());
    let mut writer = write(&ring, 0..100);
    writer.record_loss(Loss {
        stage: Stage::Disk,
        from_ns: stamp(50),
        until_ns: stamp(6000),
        packets: Some(9),
    });
    (100..10_000).for_each(|number| push_at(&mut writer, number, stamp(number)));
    writer.finish_at(stamp(10_000));
    std::fs::remove_file(&files(&ring)[0]).unwrap();
    assert_eq!(read(&host.start(settings()), "", ALL).0[0], 6001);
}

#[test]
fn packets_with_equal_stamps_stay_together_or_are_counted() {
    let mut host = Host::new();
    let ring = host.start(settings());
    let mut writer = write(&ring, 0..500);
    for first in (500..20_000).step_by(100) {
        push(&mut writer, |run| {
            (first..first + 100).for_each(|number| run.add_copy(stamp(500), &frame(number), 1000, u16::MAX));
        });
    }
    assert!(ring.status(0).lost > 0, "they do not pile up");
    writer.finish_at(stamp(501));
    let (numbers, totals) = read(&ring, "", stamp(500)..stamp(501));
    assert!(numbers.len() > 2000);
    assert_eq!(numbers.len() as u64 + totals.part.lost, 19_500);
}

#[test]
fn packets_beyond_the_cut_off_are_counted() {
    let mut host = Host::new();
    let ring = host.start(Settings {
        cut_off_bytes: Some(4500),
        ..settings()
    });
    let mut writer = write(&ring, 0..0);
    for number in 0..10_000 {
        match number % 100 {
            0..5 => push_at(&mut writer, number, stamp(number)),
            _ => push(&mut writer, |run| run.add_cut(stamp(number), Cut::BeyondCutOff)),
        }
    }
    writer.finish_at(stamp(10_000));
    let (numbers, totals) = read(&ring, "", ALL);
    assert!(
        numbers
            .into_iter()
            .eq((0..10_000).filter(|number| number % 100 < 5))
    );
    assert_eq!(
        (totals.part.cut_off, totals.part.cut_off_bytes),
        (9500, Some(4500))
    );
    assert_eq!(ring.status(0).cut_off_bytes, Some(4500));
}

#[test]
fn writer_keeps_to_its_rate() {
    let mut host = Host::new();
    let ring = host.start(Settings {
        max_rate: Some(10_000_000),
        ..settings()
    });
    let began = std::time::Instant::now();
    record(&ring, 0..5000);
    assert!(began.elapsed() >= Duration::from_millis(500));
}

#[test]
fn second_daemon_cannot_use_the_directory() {
    let mut host = Host::new();
    host.start(settings());
    let error = Directory::open(host.path.path(), settings()).unwrap_err();
    assert!(error.to_string().contains("another trawl-captured"));
}

#[test]
fn new_writer_has_written_the_time_before_its_start() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..100);
    assert_eq!(ring.written_until_ns(), None);
    let _writer = write(&ring, 5000..5000);
    assert_eq!(ring.written_until_ns(), Some(stamp(5000)));
}
