//! The segments that earlier versions have written keep their meaning. The files are in `testing/fixtures/stored`.
//!
//! Postcard stores fields and variants by position. Swapping two changes the writer and the reader together, so no round trip
//! notices it. Comparing values misses it too wherever the two are equal, as many are in an archive. These tests therefore
//! compare names, order and values with the text that the release itself has decoded.

mod decode;

use std::path::Path;
use std::sync::Arc;

use serde_json::json;
use trawl_control::{ArchiveRule, ArchiveTerms, Authentication, FlowIdentity, ListArchive, TapIdentity};
use trawl_fixtures::stored::{self, assert_whole};
use trawl_fixtures::wait;

use crate::archive::{Archive, ArchiveSettings, Deposit, FlowKey, FlowPart, StoredEvent, TapKey};
use crate::segment::SegmentName;
use crate::{ArchiveKey, DiskSpace, EncryptionKey, Packet, Segment, Snapshot, Walk};

const VARIANTS: &str = "d7bf8c57/archive-variants";
const VARIANTS_0_5: &str = "0.5.0/archive-variants";
const ARCHIVES: [&str; 3] = ["d7bf8c57/archive", "d7bf8c57/archive-encrypted", VARIANTS];
/// Each has several rules.
const CLAIMED_ARCHIVES: [&str; 4] = [
    "0.4.0/archive",
    "0.4.0/archive-encrypted",
    "0.4.0/archive-variants",
    VARIANTS_0_5,
];
const RINGS: [&str; 6] = [
    "d7bf8c57/history",
    "d7bf8c57/history-encrypted",
    "d7bf8c57/history-losses",
    "0.4.0/archive/flows",
    "0.4.0/archive-encrypted/flows",
    "0.5.0/archive-variants/flows",
];

fn tap() -> TapIdentity {
    TapIdentity {
        namespace: "trawl-system".into(),
        name: "north-south".into(),
        uid: "1".into(),
    }
}

/// Nothing expires in the copy at any date, because a long downtime counts only after an hour.
fn open_copy(fixture: &str, directory: &Path) -> Arc<Archive> {
    stored::copy(fixture, directory);
    let settings = ArchiveSettings {
        directory: directory.into(),
        size: DiskSpace::Bytes(ArchiveSettings::MIN_BYTES),
        keep_free: Some(DiskSpace::Bytes(0)),
        history_keep_free: None,
        key: ArchiveKey::new(directory.join("test.key"), true),
    };
    settings.key.reload();
    Archive::start(settings).unwrap()
}

fn frames_of(archive: &Archive, fingerprint: &str) -> Vec<Vec<u8>> {
    let flow = archive.flow_of((&tap()).into(), fingerprint).unwrap();
    let mut packets = Vec::from_iter(flow.parts.iter().flat_map(|part| part.records.packets()));
    packets.sort_by_key(|packet| packet.stamp_ns);
    Vec::from_iter(packets.iter().map(|packet| packet.bytes.to_vec()))
}

#[test]
fn fields_and_variants_keep_their_position_and_value() {
    for fixture in [&ARCHIVES[..], &CLAIMED_ARCHIVES, &RINGS].concat() {
        let released = stored::text(&format!("{fixture}/decoded.txt"));
        let today = decode::lines(&stored::path(fixture));
        for (today, released) in today.iter().zip(released.lines()) {
            assert_eq!(today, released, "{fixture}");
        }
        assert_eq!(today.len(), released.lines().count(), "{fixture}");
    }
}

#[test]
fn archives_list_every_event_and_loss() {
    for fixture in [&ARCHIVES[..], &CLAIMED_ARCHIVES].concat() {
        let directory = tempfile::tempdir().unwrap();
        let request = ListArchive {
            tap: tap(),
            fingerprint: None,
            since_ns: 0,
            until_ns: None,
            cursor: 0,
        };
        let page = open_copy(fixture, directory.path()).list(&request).unwrap();
        let mut released = stored::document(&format!("{fixture}/list.json"));
        // These describe the process and its disk.
        for field in [
            "budgetBytes",
            "captureReserve",
            "indexBytes",
            "isEncrypted",
            "problem",
        ] {
            released["status"].as_object_mut().unwrap().remove(field);
        }
        assert_whole(&json!(page), &released);
    }
}

#[test]
fn new_event_continues_an_archived_flow() {
    for fixture in ARCHIVES {
        let directory = tempfile::tempdir().unwrap();
        let archive = open_copy(fixture, directory.path());
        let old = archive.flow_of((&tap()).into(), "event-0").unwrap();
        let stamp_ns = old.parts.iter().map(|part| part.period.end).max().unwrap();
        let packet = Packet {
            stamp_ns,
            wire_length: 60,
            queue: None,
            bytes: &stored::frame(10),
        };
        let part = FlowPart {
            flow: old.parts[0].flow,
            period: stamp_ns..stamp_ns + 1,
            events: vec![StoredEvent {
                fingerprint: "new".into(),
                time_ns: stamp_ns,
                ..old.event
            }],
            event_ns: stamp_ns,
            records: [packet][..].into(),
            ..FlowPart::default()
        };
        archive.deposit(vec![Deposit {
            tap: (&tap()).into(),
            terms: ArchiveTerms {
                rule: ArchiveRule {
                    severity: 1,
                    id: 1_000_001,
                },
                retention_seconds: 30 * 86_400,
                snaplen: 0,
                max_flow_bytes: 1 << 20,
            },
            parts: vec![part],
            receipts: Vec::new(),
            has_failed: Arc::default(),
        }]);
        archive.flush(wait::TIMEOUT);
        for fingerprint in ["event-0", "new"] {
            assert_eq!(
                frames_of(&archive, fingerprint),
                Vec::from_iter((0..=10).map(stored::frame))
            );
        }
        // Only the deadline at the end of a directory's name depends on the date.
        for file in stored::files(directory.path())
            .iter()
            .filter(|file| file.components().count() > 1)
        {
            let name = file.to_str().unwrap();
            assert!(name.starts_with("d0e438effd7e232e-1-1000001-2592000-"), "{name}");
        }
    }
}

#[test]
fn same_flow_gets_the_stored_key() {
    let directory = tempfile::tempdir().unwrap();
    let archive = open_copy(VARIANTS, directory.path());
    let part = archive
        .flow_of((&tap()).into(), "event-0")
        .unwrap()
        .parts
        .remove(0);
    let flow = FlowIdentity {
        addresses: ["2001:db8::2", "2001:db8::1"].map(|address| address.parse().unwrap()),
        protocol: 6,
        ports: Some([4000, 443]),
        vlans: vec![7, 300],
        start_ns: Some(part.period.start),
    };
    assert_eq!(FlowKey::new(&flow, part.event_ns), part.flow);
}

#[test]
fn contexts_and_marked_flows_get_their_stored_keys() {
    let [host, peer] = ["10.9.0.1", "10.9.0.2"].map(|address| address.parse().unwrap());
    let state = stored::document("0.4.0/archive-encrypted/resume.json");
    let open = &state["flows"][0];
    let flow = FlowKey::new(&serde_json::from_value(open["flow"].clone()).unwrap(), 0);
    for (fixture, key) in [
        ("archive-encrypted", FlowKey::of_hosts(host, None)),
        ("archive-encrypted", FlowKey::of_hosts(host, Some(peer))),
        ("archive-encrypted", flow.connectionless()),
        ("archive-variants", flow.logged()),
    ] {
        let released = stored::text(&format!("0.4.0/{fixture}/decoded.txt"));
        assert!(released.contains(&json!(key).to_string()), "{key:?}");
    }
}

#[test]
fn archives_keep_the_state_of_their_archiver() {
    let key = TapKey::from(&tap());
    for (fixture, key, file) in [
        ("0.4.0/archive", key, "resume.json"),
        ("0.4.0/archive-encrypted", key, "resume.json"),
        (VARIANTS_0_5, key, "resume.json"),
        (VARIANTS_0_5, key.urgent(), "resume-urgent.json"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let archive = open_copy(fixture, directory.path());
        // This waits until the archive is open.
        archive.flow_of((&tap()).into(), "event-0").unwrap();
        let state = archive.resume_state(key).unwrap();
        assert_eq!(
            str::from_utf8(&state).unwrap(),
            stored::text(&format!("{fixture}/{file}"))
        );
    }
}

#[test]
fn block_without_a_tap_stays_unauthenticated() {
    let directory = tempfile::tempdir().unwrap();
    let archive = open_copy(VARIANTS_0_5, directory.path());
    let flows = ["event-0", "event-1"].map(|event| archive.flow_of((&tap()).into(), event).unwrap());
    assert_eq!(
        flows.map(|flow| flow.authentication),
        [Authentication::Authenticated, Authentication::NotAuthenticated]
    );
}

#[test]
fn stored_index_has_the_day_of_a_distant_packet() {
    const DAY_NS: u64 = 86_400 * crate::SECOND_NS;
    let directory = tempfile::tempdir().unwrap();
    let (archive, key) = (open_copy(VARIANTS_0_5, directory.path()), TapKey::from(&tap()));
    let event_ns = archive.flow_of(key, "event-0").unwrap().event.time_ns;
    let blocks = |days_before: u64| {
        let ns = event_ns - days_before * DAY_NS;
        archive
            .blocks_of(key, &(ns..ns + 1), wait::TIMEOUT, || true)
            .0
            .len()
    };
    assert_eq!([2, 3, 4].map(blocks), [0, 1, 0]);
}

#[test]
fn minor_context_and_evicted_contexts_are_found() {
    let directory = tempfile::tempdir().unwrap();
    let archive = open_copy(VARIANTS_0_5, directory.path());
    let key = FlowKey::of_hosts([10, 9, 0, 1].into(), Some([10, 9, 0, 2].into()));
    let context = archive
        .context_of((&tap()).into(), key, &(0..u64::MAX), 0)
        .unwrap();
    assert_eq!((context.parts.len(), context.evicted.len()), (1, 1));
}

/// The first block names one host, and the second stands for any host.
#[test]
fn flow_history_names_the_hosts_that_gave_way() {
    let archive = stored::path(VARIANTS_0_5);
    let ring = archive.join("flows/1f3833a299cf676354adc211faea0699");
    let keys = [EncryptionKey::read(&archive.join("test.key")).unwrap()];
    let load = |name| Arc::new(Segment::load(&ring, name, &keys).unwrap());
    let segments = SegmentName::list(&ring).unwrap().into_iter().map(load).collect();
    let (mut walk, mut named) = (Walk::new(0, false), Vec::new());
    walk.extend(&Snapshot { segments }, u64::MAX);
    while let Some(step) = walk.step(&|_, _| false) {
        if let Some(keys) = step.keys().filter(|_| step.is_cut) {
            named.push(
                [7, 8].map(|host| keys.names_cut_host([[10, 9, 0, host].into(), [10, 9, 0, 2].into()])),
            );
        }
    }
    assert_eq!(named, [[true, false], [true, true]]);
}

#[test]
fn ring_keeps_its_outages() {
    let ring = stored::path(RINGS[0]).join("1f3833a299cf676354adc211faea0699");
    let released = std::fs::read_to_string(ring.join("outages.json")).unwrap();
    assert_whole(
        &json!(crate::outages::read(&ring).unwrap()),
        &stored::documents(&released)[0],
    );
}

/// No fixture has a record with padding.
#[test]
fn record_header_keeps_each_bit_in_its_place() {
    let bytes = [1, 0, 0, 0, 0, 0, 0, 2, 3, 0, 0, 4, 5, 6, 0xf7, 0x89];
    let header = crate::RecordHeader {
        stamp_ns: 0x0200_0000_0000_0001,
        wire_length: 0x0400_0003,
        length: 0xf7_0605,
        padding: 9,
        unfinished_checksum: true,
        marks_bulk: false,
    };
    assert_eq!(crate::RecordHeader::from_bytes(bytes), header);
    assert_eq!(header.to_bytes(), bytes);
}
