//! The reader on real files, as `export` shows it. Frame `n` has the stamp of `n` milliseconds after the start.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use pcap_file::pcapng::{Block, PcapNgReader};
use tempfile::TempDir;
use trawl_control::OmissionCause::{NotRecorded, OnlyFlowStarts};
use trawl_control::{ArchiveRule, ArchiveTerms, ChecksumAlgorithm, OmissionCause, StopReason, TapIdentity};
use trawl_history::archive::{ArchiveSettings, Deposit, FlowPart};
use trawl_history::{
    Cut, Directory, DiskSpace, FlowStartLimits, RingAndNic, RingOwner, Run, RunLimits, Settings, Writer,
};

use super::*;
use crate::ring::flow_history::{self, Chunk, Record};
use crate::ring::queue::Frame;
use crate::{CaptureSpec, Exported, export};

const START_NS: u64 = 1_800_000_000_000_000_000;
const FRAME_BYTES: usize = 1000;

fn stamp(number: u64) -> u64 {
    START_NS + number * 1_000_000
}

fn frame(number: u64) -> Vec<u8> {
    let mut frame = vec![0; FRAME_BYTES];
    frame[12..28].copy_from_slice(&[8, 0, 0x45, 0, 3, 218, 0, 0, 0, 0, 64, 17, 0, 0, 10, 0]);
    frame[42..50].copy_from_slice(&number.to_be_bytes());
    frame
}

fn packet(number: u64, bytes: &[u8]) -> Packet<'_> {
    Packet {
        stamp_ns: stamp(number),
        wire_length: FRAME_BYTES as u32,
        queue: None,
        bytes,
    }
}

/// A ring that has recorded these periods. The ring has the frames that `has` accepts, and has cut the others.
fn ring(path: &Path, is_flow_ring: bool, periods: &[Range<u64>], has: fn(u64) -> bool) -> Arc<DiskRing> {
    let settings = Settings {
        flow_starts: is_flow_ring.then_some(FlowStartLimits { daily_bytes: 1 << 40 }),
        max_age: Duration::from_secs(1 << 32),
        ..Settings::smallest([1; 32].into())
    };
    let [interface, namespace, name] = ["test0", "test", "test"].map(String::from);
    let owner = RingOwner {
        interface,
        namespace,
        name,
    };
    let ring = Directory::open(path, settings).unwrap().ring(owner);
    for period in periods {
        let measured = RingAndNic {
            ring: true,
            nic: true,
        };
        let mut writer: Writer<'_> = Writer::new(&ring, measured, RunLimits::new(&ring, 1, 64 << 20));
        writer.start_at(stamp(period.start));
        for number in period.clone() {
            let mut run = Box::<Run>::default();
            match (has(number), is_flow_ring) {
                (true, true) => run.add_flow_start(&packet(number, &frame(number)), false),
                (true, false) => run.add_copy(stamp(number), &frame(number), FRAME_BYTES as u32, u16::MAX),
                (false, true) => continue,
                (false, false) => run.add_cut(stamp(number), Cut::BeyondCutOff),
            }
            run.end_piece();
            writer.add(0, run);
            while writer.write_next() {}
        }
        writer.complete_until(0, stamp(period.end));
        writer.finish();
    }
    ring
}

/// An archive with a part for each list of frames, which are cut to a length.
fn archive(path: &Path, parts: Vec<(Vec<u64>, usize)>) -> ArchiveTarget {
    let archive = Archive::start(ArchiveSettings {
        keep_free: Some(DiskSpace::Bytes(0)),
        ..ArchiveSettings::new(path.into(), DiskSpace::Bytes(1 << 30), [1; 32].into())
    });
    let [namespace, name, uid] = ["test", "test", ""].map(String::from);
    let (archive, tap) = (archive.unwrap(), (&TapIdentity { namespace, name, uid }).into());
    for (numbers, length) in parts {
        let mut part = FlowPart {
            event_ns: START_NS,
            ..FlowPart::default()
        };
        for number in numbers {
            part.records.push(&packet(number, &frame(number)[..length]));
        }
        let terms = ArchiveTerms {
            rule: ArchiveRule::CONTEXT,
            retention_seconds: 3600,
            snaplen: 0,
            max_flow_bytes: 0,
        };
        archive.deposit(vec![Deposit {
            tap,
            terms,
            parts: vec![part],
            receipts: vec![],
            has_failed: Arc::default(),
        }]);
        archive.flush(Duration::from_secs(600));
    }
    let interface = "test0".into();
    ArchiveTarget {
        archive,
        tap,
        interface,
    }
}

/// Every second frame of 2000..9000 is a flow start. The history on disk has a gap at 6000..7000, and has cut frames after
/// that gap. The archive has every third frame from 1002 on, in interleaved parts, and some of these also cut short.
fn stores() -> (TempDir, Past) {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let flows = ring(
        &path("flows"),
        true,
        std::slice::from_ref(&(2000..9000)),
        |number| number % 2 == 0,
    );
    let history = ring(&path("history"), false, &[5000..6000, 7000..9000], is_in_history);
    let every = |first: u64, step: usize| Vec::from_iter((first..9000).step_by(step));
    let parts = vec![
        (every(1002, 6), 100),
        (every(1002, 6), FRAME_BYTES),
        (every(1005, 6), FRAME_BYTES),
    ];
    let past = Past::of_stores(Some(flows), Some(history), Some(archive(&path("archive"), parts)));
    (directory, past)
}

fn is_in_history(number: u64) -> bool {
    (5000..6000).contains(&number) || (number >= 7000 && number.is_multiple_of(5))
}

fn is_stored(number: &u64) -> bool {
    is_in_history(*number)
        || (*number >= 2000 && number.is_multiple_of(2))
        || (*number >= 1002 && number.is_multiple_of(3))
}

fn spec() -> CaptureSpec {
    CaptureSpec {
        filter: trawl_filter::Filter::Everything,
        filter_text: String::new(),
        trigger_ns: None,
        pre_trigger_ns: 0,
        duration_ns: 0,
        max_size: 1 << 30,
        snaplen: 0,
        drop_duplicates: false,
        comments: vec![],
        interface: String::new(),
        application: String::new(),
        speed: None,
        checksum: ChecksumAlgorithm::Crc32,
        event: None,
        flow_starts: true,
    }
}

/// Exports these frames, and cancels at `stop`. Returns the numbers of the file's frames, which must be whole.
fn fetch(past: &Past, numbers: Range<u64>, spec: &CaptureSpec, stop: u64) -> (Exported, Vec<u64>) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let progress = |ns| {
        if ns < stamp(stop) {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    };
    let exported = export(
        past,
        stamp(numbers.start)..stamp(numbers.end),
        spec,
        file.reopen().unwrap(),
        progress,
    );
    let (mut reader, mut found) = (
        PcapNgReader::new(File::open(file.path()).unwrap()).unwrap(),
        vec![],
    );
    while let Some(block) = reader.next_block() {
        if let Block::EnhancedPacket(packet) = block.unwrap().0 {
            let number = u64::from_be_bytes(packet.data[42..50].try_into().unwrap());
            assert!(*packet.data == frame(number), "frame {number} is cut");
            found.push(number);
        }
    }
    let balance = exported.ended.balance;
    assert!(
        balance.adds_up() && balance.written == found.len() as u64,
        "{balance:?}"
    );
    (exported, found)
}

fn omissions(exported: &Exported) -> Vec<(OmissionCause, Range<u64>)> {
    let all = exported.ended.notes.omissions.iter();
    all.map(|gap| (gap.cause, gap.from_ns..gap.until_ns)).collect()
}

#[test]
fn period_has_each_frame_of_any_store_once_and_in_order() {
    let (_directory, past) = stores();
    let (exported, numbers) = fetch(&past, 0..9000, &spec(), 9000);
    assert_eq!(numbers, Vec::from_iter((0..9000).filter(is_stored)));
    assert_eq!(exported.covered_from_ns, stamp(1002));
    let stated = [
        (OnlyFlowStarts, stamp(2000)..stamp(5000)),
        (NotRecorded, stamp(1002)..stamp(2000)),
    ];
    assert_eq!(omissions(&exported), stated);
    let disk = exported.ended.disk.unwrap();
    let gaps = Vec::from_iter(disk.gaps.iter().map(|gap| (gap.from_ns, gap.until_ns)));
    assert_eq!((gaps, disk.cut_off), (vec![(stamp(6000), stamp(7000))], 1600));
    assert!(!exported.ended.notes.unauthenticated);
}

#[test]
fn full_or_cancelled_file_has_everything_before_its_end() {
    let (_directory, past) = stores();
    for (max_size, stop, reason) in [
        (1 << 20, 9000, StopReason::Size),
        (4 << 20, 9000, StopReason::Size),
        (1 << 30, 3000, StopReason::Cancelled),
        (1 << 30, 7500, StopReason::Cancelled),
    ] {
        let (exported, numbers) = fetch(&past, 0..9000, &CaptureSpec { max_size, ..spec() }, stop);
        let (ended, before_end) = (&exported.ended, |number: &u64| {
            stamp(*number) < exported.ended.ended_at_ns
        });
        assert_eq!(
            numbers,
            Vec::from_iter((0..9000).filter(is_stored).filter(before_end))
        );
        assert!(
            ended.stop_reason == reason && ended.bytes <= max_size,
            "{ended:?}"
        );
        assert_eq!(ended.disk.is_some(), ended.ended_at_ns >= stamp(5000));
        assert!(
            omissions(&exported)
                .iter()
                .all(|(_, period)| period.end <= ended.ended_at_ns)
        );
    }
}

#[test]
fn client_that_does_not_ask_gets_only_the_history_on_disk() {
    let (_directory, past) = stores();
    let (exported, numbers) = fetch(
        &past,
        0..9000,
        &CaptureSpec {
            flow_starts: false,
            ..spec()
        },
        9000,
    );
    assert_eq!(
        numbers,
        Vec::from_iter((0..9000).filter(|number| is_in_history(*number)))
    );
    assert_eq!(
        (exported.covered_from_ns, omissions(&exported)),
        (stamp(5000), vec![])
    );
}

#[test]
fn period_that_no_store_has_is_not_covered() {
    let (exported, numbers) = fetch(&stores().1, 0..1000, &spec(), 9000);
    assert_eq!((exported.covered_from_ns, numbers), (stamp(1000), vec![]));
    assert_eq!(exported.ended.balance.lost_ring, None);
}

/// Gives up a chunk of the memory after the first step of a read.
struct Evictor(Option<Arc<Chunk>>);

impl Selector for Evictor {
    fn may_match(&self, _: &Range<u64>, _: Keys<'_>) -> bool {
        true
    }

    fn add(&mut self, _: &Packet<'_>) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn go_on(&mut self, _: &Recorded) -> ControlFlow<()> {
        self.0 = None;
        ControlFlow::Continue(())
    }
}

#[test]
fn chunk_that_is_given_up_after_it_was_read_leaves_no_gap() {
    let directory = tempfile::tempdir().unwrap();
    let flows = ring(
        directory.path(),
        true,
        std::slice::from_ref(&(5000..6000)),
        |_| true,
    );
    let [older, newer] = [6000, 7500].map(|number| {
        let mut chunk = Chunk::default();
        chunk.push(&Record {
            hash: 0,
            frame: Frame {
                bytes: &frame(number),
                wire_length: FRAME_BYTES as u32,
                stamp_ns: stamp(number),
                unfinished_checksum: false,
            },
            marks_bulk: false,
        });
        Arc::new(chunk)
    });
    let reading = reading::Reading {
        wants_only_starts: true,
        memory: Some(flow_history::Snapshot {
            queues: vec![vec![Arc::downgrade(&older), Arc::downgrade(&newer)]],
            from_ns: stamp(6000),
            sure_from_ns: stamp(6000),
        }),
        flow_ring: flows.recovered_snapshot(),
        ..Default::default()
    };
    let period = stamp(5000)..stamp(9000);
    let (recorded, _) = reading.read(period.clone(), &mut Evictor(Some(older)), Limits::default());
    assert_eq!(recorded.starts.missing_in(&period), []);
}

#[test]
fn reader_uses_neither_the_archiver_nor_captures() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let parts = std::fs::read_dir(source.join("past"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let below = ["past.rs", "gaps.rs", "flow_tag.rs"].map(|name| source.join(name));
    for path in parts.filter(|path| !path.ends_with("tests.rs")).chain(below) {
        let text = std::fs::read_to_string(&path).unwrap();
        let paths = ["crate::", "super::super::"].map(|prefix| text.split(prefix).skip(1));
        for used in paths.into_iter().flatten() {
            let allowed = ["ring::", "gaps", "flow_tag::", "threads"];
            let line = used.lines().next().unwrap();
            assert!(
                allowed.iter().any(|name| used.starts_with(name)),
                "{path:?} uses {line}"
            );
        }
    }
}
