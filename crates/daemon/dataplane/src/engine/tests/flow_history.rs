//! Captures that begin before the complete history. The wire has two flows, which are both bulk.

use std::path::Path;

use trawl_control::{OmissionCause, TapIdentity};
use trawl_fixtures::stored;
use trawl_history::archive::{Archive, ArchiveSettings};
use trawl_history::{ArchiveKey, Directory, DiskSpace, FlowStartLimits, Settings};

use super::*;
use crate::ArchiveTarget;
use crate::ring::flow_history::FlowHistory;

const FRAMES: u64 = 5000;

/// An engine whose complete history has the last tenth of the frames.
fn overrun_engine() -> (Engine, Arc<Wire>) {
    let (wire, mut history) = (Wire::new(&Arc::default()), wire::history(1, FRAMES / 10));
    let opened_ns = clock::realtime_ns() - 10_000_000_000;
    wire.opened_ns.store(opened_ns, Ordering::Relaxed);
    history.flows = Arc::new(FlowHistory::new(1 << 20, None));
    let engine = Engine::start(opened(&[Arc::clone(&wire)]), &history).unwrap();
    wire.send(FRAMES);
    blocking::until_true("a full history", || {
        engine.counters().packets == FRAMES && engine.history().is_some_and(|history| history.is_full)
    });
    (engine, wire)
}

fn whole_past(wire: &Wire, flow_starts: bool) -> CaptureSpec {
    CaptureSpec {
        trigger_ns: Some(wire.stamp(FRAMES)),
        pre_trigger_ns: FRAMES * wire::STEP_NS,
        duration_ns: 1,
        flow_starts,
        ..spec("udp port 53")
    }
}

#[test]
fn start_of_a_flow_precedes_the_complete_history_and_the_seam_is_stated() {
    let (engine, wire) = overrun_engine();
    let capturing = begin(&engine, whole_past(&wire, true));
    let (covered_from_ns, omissions) = (
        capturing.running.covered_from_ns,
        capturing.running.notes().omissions,
    );
    let (_, packets) = capturing.end();
    let [only_starts] = &omissions[..] else {
        panic!("{omissions:?}")
    };
    assert_eq!(
        (only_starts.cause, only_starts.from_ns, covered_from_ns),
        (OmissionCause::OnlyFlowStarts, wire.stamp(0), wire.stamp(0))
    );
    let (start, rest): (Vec<_>, Vec<_>) = packets
        .iter()
        .partition(|packet| packet.stamp_ns < only_starts.until_ns);
    let flow = || (0..FRAMES).filter(|number| wire::port_of(*number) == 53);
    let bytes: usize = start.iter().map(|packet| packet.bytes.len()).sum();
    assert!((16_000..17_000).contains(&bytes), "{bytes}");
    assert!(
        start
            .iter()
            .map(|packet| packet.number())
            .take(100)
            .eq(flow().take(100))
    );
    assert!(
        rest.iter()
            .map(|packet| packet.number())
            .eq(flow().filter(|number| wire.stamp(*number) >= only_starts.until_ns))
    );
    assert!(rest.len() > 100);
}

/// The key of a stored archive, or a new one if it has none.
fn key_in(directory: &Path) -> ArchiveKey {
    let file = directory.join("test.key");
    if !file.exists() {
        return [1; 32].into();
    }
    let key = ArchiveKey::new(file, true);
    key.reload();
    key
}

/// Lets an engine read the flow history in the copy of a stored archive.
pub(super) fn add_stored_flow_history(engine: &Engine, directory: &Path) {
    let settings = Settings {
        flow_starts: Some(FlowStartLimits { daily_bytes: 1 << 30 }),
        ..Settings::smallest(key_in(directory))
    };
    let rings = Directory::open(&directory.join("flows"), settings)
        .unwrap()
        .rings();
    engine.ensure_flow_writer(&rings[0], false).unwrap();
}

fn add_stored_archive(engine: &Engine, directory: &Path) {
    let settings = ArchiveSettings {
        directory: directory.into(),
        size: DiskSpace::Bytes(ArchiveSettings::MIN_BYTES),
        keep_free: Some(DiskSpace::Bytes(0)),
        history_keep_free: None,
        key: key_in(directory),
    };
    let [namespace, name, uid] = ["trawl-system", "north-south", "1"].map(String::from);
    engine.past.archive.get_or_init(|| ArchiveTarget {
        archive: Archive::start(settings).unwrap(),
        tap: (&TapIdentity { namespace, name, uid }).into(),
        interface: "test0".into(),
    });
    blocking::until_true("the archive opens", || engine.past.has_flows_on_disk());
}

#[test]
fn capture_has_the_past_of_an_earlier_release_and_says_if_unauthenticated() {
    const BEFORE_STORED_NS: u64 = 1_799_063_900_000_000_000;
    for (fixture, is_plain) in [("0.4.0/archive", true), ("0.4.0/archive-encrypted", false)] {
        for add_store in [add_stored_archive, add_stored_flow_history] {
            let ((engine, wire), directory) = (overrun_engine(), tempfile::tempdir().unwrap());
            stored::copy(fixture, directory.path());
            add_store(&engine, directory.path());
            let capturing = begin(
                &engine,
                CaptureSpec {
                    filter: filter("udp port 4000 and host 10.9.0.2"),
                    pre_trigger_ns: wire.stamp(FRAMES) - BEFORE_STORED_NS,
                    ..whole_past(&wire, true)
                },
            );
            capturing.ended.recv_timeout(TIMEOUT).unwrap();
            let frames = read(&content(&capturing.file))
                .into_iter()
                .map(|packet| packet.bytes);
            assert_eq!(
                Vec::from_iter(frames),
                Vec::from_iter((0..10).map(stored::frame)),
                "{fixture}"
            );
            assert_eq!(capturing.running.notes().unauthenticated, is_plain, "{fixture}");
        }
    }
}

#[test]
fn client_that_does_not_ask_gets_only_the_complete_history() {
    let (engine, wire) = overrun_engine();
    let capturing = begin(&engine, whole_past(&wire, false));
    assert!(capturing.running.notes().is_empty());
    assert!(capturing.end().1[0].number() > FRAMES / 2);
}
