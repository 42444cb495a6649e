mod authentication;
mod contexts;
mod damage_at_start;
mod eviction;
mod large_flows;

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use proptest::prelude::*;
use tempfile::TempDir;
use trawl_control::{
    ArchiveLossCause, ArchiveRule, ArchiveTerms, CaptureMode, FlowIdentity, ListArchive, OmissionCause,
    TapIdentity,
};

use super::writer::Writer;
use super::*;
use crate::Packet;
use crate::tests::encryption::{has_secret, remove_encryption};

const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(86_400);
const SEVERE: ArchiveRule = ArchiveRule { severity: 1, id: 1 };
const MINOR: ArchiveRule = ArchiveRule { severity: 3, id: 3 };

fn tap() -> TapIdentity {
    TapIdentity {
        namespace: "trawl-system".into(),
        name: "north".into(),
        uid: "1".into(),
    }
}

fn key() -> TapKey {
    (&tap()).into()
}

/// The flow of the event with this number.
fn part(number: u64, bytes: usize) -> FlowPart {
    let flow = FlowIdentity {
        addresses: [[10, 0, 0, 1].into(); 2],
        protocol: 17,
        ports: None,
        vlans: vec![],
        start_ns: None,
    };
    let packet = Packet {
        stamp_ns: number,
        wire_length: bytes as u32,
        queue: None,
        bytes: &b"secret".repeat(bytes / 6),
    };
    let event = StoredEvent {
        fingerprint: number.to_string(),
        time_ns: number,
        is_late: false,
        description: "secret".into(),
        flow_from_ns: number,
        interface: "mirror0".into(),
        mode: CaptureMode::Copy,
        has_packets: true,
    };
    FlowPart {
        flow: FlowKey::new(&flow, number),
        period: number..number + 1,
        events: vec![event],
        event_ns: number,
        records: [packet][..].into(),
        ..FlowPart::default()
    }
}

fn deposit(rule: ArchiveRule, number: u64, bytes: usize) -> Deposit {
    Deposit {
        tap: key(),
        terms: ArchiveTerms {
            rule,
            retention_seconds: 30 * 86_400,
            snaplen: 0,
            max_flow_bytes: 1 << 20,
        },
        parts: vec![part(number, bytes)],
        receipts: vec![Receipt {
            serial: number,
            outcome: ArchiveOutcome::Whole,
            miss: None,
        }],
        has_failed: Arc::default(),
    }
}

/// An archive of 16 MiB, whose writer and clock the test drives.
struct Node {
    root: TempDir,
    settings: ArchiveSettings,
    wall: Duration,
    archive: Arc<Archive>,
    writer: Writer,
}

impl Node {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let settings = ArchiveSettings {
            directory: root.path().join("archive"),
            size: DiskSpace::Bytes(ArchiveSettings::MIN_BYTES),
            keep_free: Some(DiskSpace::Bytes(0)),
            history_keep_free: None,
            key: [1; 32].into(),
        };
        let archive = Archive::new(settings.clone());
        Self {
            root,
            settings,
            wall: 20_000 * DAY,
            writer: Writer::new(archive.clone()),
            archive,
        }
    }

    fn restart(&mut self) {
        self.archive = Archive::new(self.settings.clone());
        self.writer = Writer::new(self.archive.clone());
        self.pass(Duration::ZERO);
    }

    fn pass(&mut self, time: Duration) {
        self.wall += time;
        self.writer.step(time, self.wall);
    }

    fn release_clock(&mut self) {
        fs::remove_file(self.settings.directory.join(trawl_clock::FILE)).unwrap();
        self.pass(Duration::ZERO);
        self.pass(Duration::ZERO);
    }

    /// Returns the worst outcome.
    fn store(&mut self, rule: ArchiveRule, numbers: std::ops::Range<u64>, bytes: usize) -> ArchiveOutcome {
        self.archive
            .deposit(numbers.map(|number| deposit(rule, number, bytes)).collect());
        while self.archive.backlog_bytes() > 0 {
            self.pass(Duration::ZERO);
        }
        self.archive
            .take_receipts(key())
            .iter()
            .map(|receipt| receipt.outcome)
            .max()
            .unwrap()
    }

    fn store_parts(&mut self, rule: ArchiveRule, parts: Vec<FlowPart>) {
        self.archive.deposit(vec![Deposit {
            parts,
            ..deposit(rule, 0, 0)
        }]);
        self.pass(Duration::ZERO);
    }

    /// Stores a part in a segment of its own, as release 0.4.0 did without a key.
    fn store_without_key(&mut self, part: FlowPart) {
        let (earlier, own_key) = (self.segments(), self.settings.key.clone());
        // A segment of another key takes no more blocks.
        self.settings.key = [2; 32].into();
        self.restart();
        self.store_parts(SEVERE, vec![part]);
        let file = self
            .segments()
            .into_iter()
            .find(|file| !earlier.contains(file))
            .unwrap();
        remove_encryption(&file, [2; 32]);
        self.settings.key = own_key;
        self.restart();
    }

    fn find(&self, number: u64) -> Result<Vec<FlowPart>, LookupError> {
        self.archive
            .flow_of(key(), &number.to_string())
            .map(|flow| flow.parts)
    }

    fn has(&self, number: u64) -> bool {
        self.find(number).is_ok()
    }

    fn status(&self) -> ArchiveStatus {
        self.archive.status(key())
    }

    fn problem(&self) -> String {
        self.status().problem.unwrap()
    }

    fn segments(&self) -> Vec<PathBuf> {
        let files = trawl_fixtures::stored::files(self.root.path()).into_iter();
        files
            .filter(|file| file.extension().is_some_and(|extension| extension == "segment"))
            .map(|file| self.root.path().join(file))
            .collect()
    }

    fn disk_bytes(&self) -> u64 {
        self.segments()
            .iter()
            .map(|file| file.metadata().unwrap().len())
            .sum()
    }
}

fn damage(file: &Path, offset: u64) {
    File::options()
        .write(true)
        .open(file)
        .unwrap()
        .write_all_at(b"damage", offset)
        .unwrap();
}

#[test]
fn nothing_is_written_before_the_first_flow() {
    let mut node = Node::new();
    node.pass(DAY);
    assert!(node.status().is_open && !node.settings.directory.exists());
    assert_eq!(node.find(1), Err(LookupError::NotFound));
}

#[test]
fn flows_of_sealed_and_open_segments_survive_restarts() {
    let mut node = Node::new();
    assert_eq!(node.store(SEVERE, 1..4000, 300), ArchiveOutcome::Whole);
    node.restart();
    node.store(SEVERE, 4000..8001, 300);
    node.restart();
    for number in [1, 2000, 3999, 4000, 8000] {
        assert_eq!(node.find(number).unwrap(), [part(number, 300)]);
    }
    let status = node.status();
    assert_eq!(
        (status.events, status.oldest_ns, status.losses),
        (8000, Some(1), vec![])
    );

    let (mut next, mut listed, mut pages) = (Some(0), Vec::new(), 0);
    while let Some(cursor) = next {
        let page = node
            .archive
            .list(&ListArchive {
                tap: tap(),
                fingerprint: None,
                since_ns: 500,
                until_ns: Some(7900),
                cursor,
            })
            .unwrap();
        listed.extend(page.events.iter().map(|event| event.time_ns));
        (next, pages) = (page.next, pages + 1);
    }
    assert!(pages > 1 && listed.into_iter().eq(500..7900));
}

#[test]
fn captures_leave_a_search_engine_on_the_same_disk_its_growth() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    node.pass(Duration::ZERO);
    let alone = node.status().capture_reserve.unwrap();
    let mut keep_free = |disk_bytes| {
        node.archive.share_disk(ShareDisk {
            disk_bytes,
            keep_free_bytes: 0,
            growth_bytes: u64::MAX,
        });
        node.pass(Duration::ZERO);
        node.status().capture_reserve.unwrap().keep_free_bytes
    };
    assert!(keep_free(alone.disk_bytes) >= (alone.disk_bytes / 10).min(10 << 30));
    assert_eq!(keep_free(alone.disk_bytes + 1), alone.keep_free_bytes);
}

#[test]
fn flow_is_not_confirmed_unless_it_is_flushed() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    let segment = node.segments().remove(0);
    for open in node.archive.state.lock().segments.values_mut() {
        let empty = FlowSegment::create(
            &node.settings.directory,
            open.group,
            open.file.name,
            [1; 32].into(),
        );
        *open = Arc::new(empty.unwrap());
    }
    // This device takes every write, and refuses a flush.
    fs::remove_file(&segment).unwrap();
    std::os::unix::fs::symlink("/dev/null", &segment).unwrap();
    assert_eq!(node.store(SEVERE, 2..3, 60), ArchiveOutcome::NotStored);
    assert_eq!(node.status().events, 1, "the block was written");
}

#[test]
fn flows_belong_to_the_name_of_their_tap() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    let has = |tap: TapIdentity| node.archive.flow_of((&tap).into(), "1").is_ok();
    assert!(has(TapIdentity {
        uid: "2".into(),
        ..tap()
    }));
    assert!(!has(TapIdentity {
        name: "south".into(),
        ..tap()
    }));
}

#[test]
fn scan_of_any_rule_leaves_the_quiet_past() {
    for noisy in [MINOR, SEVERE, ArchiveRule { id: 9, ..SEVERE }] {
        let mut node = Node::new();
        node.store(SEVERE, 1..4, 100_000);
        node.store(MINOR, 4..5, 1000);
        node.pass(7 * DAY);
        assert_eq!(node.store(noisy, 100..500, 60_000), ArchiveOutcome::Whole);
        node.restart();
        assert!((1..5).all(|number| node.has(number)) && node.has(499) && !node.has(100));
        assert!((14 << 20..=16 << 20).contains(&node.disk_bytes()));
        let status = node.status();
        let [loss] = status.losses[..] else {
            panic!("{status:?}")
        };
        assert_eq!(
            (loss.cause, loss.rule, loss.period.from_ns),
            (ArchiveLossCause::Evicted, Some(noisy), 100)
        );
        assert_eq!(loss.events + status.events, 404);
        assert!(node.has(loss.period.until_ns) && !node.has(loss.period.until_ns - 1));
    }
}

#[test]
fn many_minor_rules_give_way_before_a_larger_severe_one() {
    let mut node = Node::new();
    node.store(SEVERE, 0..40, 100_000);
    for id in 1..50 {
        node.store(
            ArchiveRule { id, ..MINOR },
            u64::from(id) * 100..u64::from(id) * 100 + 5,
            100_000,
        );
    }
    assert!((0..40).all(|number| node.has(number)));
    let losses = node.status().losses;
    assert!(losses.len() <= ArchiveStatus::MAX_LOSSES && losses.last().unwrap().rule.is_none());
}

#[test]
fn segment_of_a_rule_that_fell_silent_is_sealed() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    node.pass(2 * DAY);
    assert!(
        node.archive
            .state
            .lock()
            .segments
            .values()
            .all(|segment| segment.file.index.is_none())
    );
    assert!(node.has(1));
}

#[test]
fn disk_that_others_have_filled_does_not_erase_the_archive() {
    let mut node = Node::new();
    node.store(SEVERE, 0..10, 100_000);
    node.settings.keep_free = Some(DiskSpace::Percent(100));
    node.settings.size = DiskSpace::Bytes(200 << 20);
    // As after an upgrade.
    let _ = fs::remove_file(node.settings.directory.join("reserved"));
    node.restart();
    assert!(node.problem().contains("nearly full"));
    let before = node.disk_bytes();
    assert_eq!(node.store(MINOR, 100..200, 60_000), ArchiveOutcome::NotStored);
    assert!(node.problem().contains("no space left"));
    assert!(node.disk_bytes() == before && node.has(0));
}

#[test]
fn full_backlog_drops_the_noisy_rule() {
    let node = Node::new();
    let noise = (0..70).map(|number| deposit(MINOR, number, 1 << 20));
    node.archive
        .deposit(noise.chain([deposit(SEVERE, 99, 1 << 20)]).collect());
    let receipts = node.archive.take_receipts(key());
    assert!(
        receipts.len() > 6
            && receipts
                .iter()
                .all(|one| one.serial < 99 && one.outcome == ArchiveOutcome::NotStored)
    );
}

#[test]
fn dropped_packets_without_an_event_are_a_problem() {
    let node = Node::new();
    let later_packets = |number| Deposit {
        receipts: Vec::new(),
        ..deposit(MINOR, number, 1 << 20)
    };
    node.archive.deposit((0..60).map(later_packets).collect());
    assert_eq!(node.status().problem, None);
    node.archive.deposit((60..70).map(later_packets).collect());
    assert!(node.problem().contains("too slow"));
}

#[test]
fn expired_flows_are_refused_and_leave_the_disk() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    node.pass(30 * DAY - HOUR);
    assert!(node.has(1));
    node.pass(2 * HOUR);
    assert!(!node.has(1));
    node.pass(DAY);
    assert!(
        fs::read_dir(&node.settings.directory)
            .unwrap()
            .all(|entry| entry.unwrap().path().is_file())
    );
    assert_eq!((node.status().events, node.status().losses), (0, vec![]));
}

#[test]
fn clock_steps_neither_shorten_nor_lengthen_retention() {
    for wall in [DAY, 40_000 * DAY] {
        let mut node = Node::new();
        node.store(SEVERE, 1..2, 60);
        node.wall = wall;
        node.pass(Duration::from_secs(1));
        node.restart();
        node.pass(29 * DAY);
        assert!(node.has(1));
        node.pass(3 * DAY);
        assert!(node.segments().is_empty());
    }
}

#[test]
fn downtime_counts_unless_the_clock_is_corrected() {
    for is_corrected in [true, false] {
        let mut node = Node::new();
        node.store(SEVERE, 1..2, 60);
        node.wall += 400 * DAY;
        node.restart();
        node.store(SEVERE, 2..3, 60);
        assert!(node.has(1));
        node.wall -= u32::from(is_corrected) * 400 * DAY;
        node.pass(HOUR / 2);
        node.pass(HOUR);
        assert!(node.has(1));
        node.release_clock();
        assert_eq!((node.has(1), node.has(2)), (is_corrected, true));
    }
}

#[test]
fn correction_of_a_clock_that_was_behind_is_no_downtime() {
    for starts_behind in [false, true] {
        let mut node = Node::new();
        node.store(SEVERE, 1..2, 60);
        node.wall -= 400 * DAY;
        if starts_behind {
            node.restart();
        }
        node.pass(HOUR);
        node.restart();
        // A reboot takes the right time from the hardware clock, here after ten days.
        node.wall += 410 * DAY;
        node.restart();
        node.pass(19 * DAY);
        node.release_clock();
        assert!(node.has(1));
        node.pass(2 * DAY);
        assert!(!node.has(1));
    }
}

#[test]
fn downtime_counts_after_the_clock_was_set_back_for_good() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    node.wall -= 400 * DAY;
    node.pass(HOUR);
    node.wall += 40 * DAY;
    node.restart();
    node.pass(2 * HOUR);
    node.release_clock();
    assert!(node.segments().is_empty());
}

#[test]
fn clock_step_is_saved_while_nothing_can_be_stored() {
    for (size, key) in [
        (0, [1; 32].into()),
        (
            ArchiveSettings::MIN_BYTES,
            ArchiveKey::new("missing".into(), false),
        ),
    ] {
        let mut node = Node::new();
        node.store(SEVERE, 1..2, 60);
        (node.settings.size, node.settings.key) = (DiskSpace::Bytes(size), key);
        node.restart();
        node.wall += 400 * DAY;
        node.pass(Duration::from_secs(1));
        node.settings.key = [1; 32].into();
        node.restart();
        node.pass(DAY);
        assert!(node.has(1));
    }
}

#[test]
fn damage_costs_one_block_and_is_reported() {
    // Each of the three blocks has a page of header and a page of parts.
    for (is_sealed, page, lost) in [(false, 0, 0), (false, 3, 1), (false, 4, 2), (true, 3, 1)] {
        let mut node = Node::new();
        for number in 0..3 {
            node.store(SEVERE, number..number + 1, 60);
        }
        let file = node.segments().remove(0);
        node.pass(u32::from(is_sealed) * 2 * DAY);
        node.store(if is_sealed { SEVERE } else { MINOR }, 3..4, 60);
        damage(&file, page * 4096 + 40);
        node.restart();
        node.store(SEVERE, 4..5, 60);
        assert!((0..5).all(|number| node.has(number) == (number != lost)));
        let losses = node.status().losses;
        assert_eq!((losses.len(), losses[0].cause), (1, ArchiveLossCause::Damaged));
        assert!(!node.has(lost) && node.status().losses == losses);
    }
}

#[test]
fn scan_tells_a_damaged_block_from_an_empty_one() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    let (blocks, is_damaged) = node.archive.blocks_of(key(), &(0..9), DAY, || true);
    assert!(!is_damaged && node.archive.parts_of(&blocks[0]).is_some());
    damage(&node.segments()[0], 4096 + 40);
    assert_eq!(node.archive.parts_of(&blocks[0]), None);
}

#[test]
fn truncation_is_listed_for_every_event_that_it_costs() {
    for length in [40, 4096, 4136, 3 * 4096 + 40] {
        let mut node = Node::new();
        let start = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as u64 - 1_000_000_000;
        for number in start..start + 3 {
            node.store(SEVERE, number..number + 1, 60);
        }
        let file = File::options().write(true).open(&node.segments()[0]);
        file.unwrap().set_len(length).unwrap();
        node.restart();
        let request = ListArchive {
            tap: tap(),
            fingerprint: None,
            since_ns: 0,
            until_ns: None,
            cursor: 0,
        };
        let period = node.archive.list(&request).unwrap().status.losses[0].period;
        let is_listed = |number| (period.from_ns..period.until_ns).contains(&number);
        assert!(
            (start..start + 3).all(|number| node.has(number) || is_listed(number)),
            "{length}"
        );
    }
}

#[test]
fn deleted_directory_is_reported_and_created_again() {
    let mut node = Node::new();
    node.store(SEVERE, 1..3, 60);
    fs::remove_dir_all(&node.settings.directory).unwrap();
    assert_eq!(node.store(SEVERE, 3..4, 60), ArchiveOutcome::Whole);
    node.pass(HOUR);
    node.restart();
    assert!(node.has(3));
    assert_eq!((node.status().events, node.status().losses[0].events), (1, 2));
}

#[test]
fn damaged_state_file_costs_no_flow_and_a_later_version_is_left_alone() {
    let mut node = Node::new();
    node.pass(100 * DAY);
    node.store(SEVERE, 1..2, 60);
    let file = node.settings.directory.join("archive.json");
    fs::write(&file, r#"{"version":2}"#).unwrap();
    node.restart();
    node.pass(200 * DAY);
    assert_eq!(node.store(SEVERE, 2..3, 60), ArchiveOutcome::NotStored);
    assert!(node.problem().contains("format version 2") && !node.status().is_open);
    fs::write(&file, "{").unwrap();
    node.restart();
    node.pass(29 * DAY);
    assert!(node.has(1));
    node.pass(3 * DAY);
    assert!(node.segments().is_empty());
}

#[test]
fn replaced_key_opens_its_flows() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    let keys = tempfile::tempdir().unwrap();
    fs::write(keys.path().join("key"), [2; 32]).unwrap();
    node.settings.key = ArchiveKey::new(keys.path().join("key"), false);
    node.settings.key.reload();
    node.restart();
    node.store(SEVERE, 2..3, 60);
    assert_eq!(node.status().problem_cause, Some(ArchiveCause::KeyMissing));

    fs::write(keys.path().join("replaced-7"), [1; 32]).unwrap();
    node.settings.key.reload();
    node.pass(HOUR);
    assert_eq!(node.find(1).unwrap(), [part(1, 60)]);
    assert_eq!(node.find(2).unwrap(), [part(2, 60)]);
    assert_eq!(node.status().problem_cause, None);
}

#[test]
fn lost_key_hides_flows_and_deletes_none_until_it_returns() {
    let mut node = Node::new();
    node.archive.set_resume_state(key(), b"secret".into());
    node.store(SEVERE, 1..2, 60);
    let files = trawl_fixtures::stored::files(node.root.path());
    assert!(!files.iter().any(|file| has_secret(&node.root.path().join(file))));
    let path = node.root.path().join("key");
    node.settings.key = ArchiveKey::new(path.clone(), false);
    node.settings.key.reload();
    node.restart();
    assert_eq!(node.store(SEVERE, 2..3, 60), ArchiveOutcome::NotStored);
    assert_eq!(node.status().problem_cause, Some(ArchiveCause::KeyMissing));
    assert!(node.problem().starts_with("cannot read the archive key") && !path.exists());

    for (bytes, found, cause) in [
        (
            [2; 32],
            Err(LookupError::Unreadable),
            Some(ArchiveCause::KeyMissing),
        ),
        ([1; 32], Ok(vec![part(1, 60)]), None),
    ] {
        fs::write(&path, bytes).unwrap();
        node.settings.key.reload();
        node.pass(HOUR);
        assert_eq!((node.find(1), node.status().problem_cause), (found, cause));
    }
    assert_eq!(*node.archive.resume_state(key()).unwrap(), *b"secret");

    // The daemon still has the key, but the next one will not.
    fs::remove_file(path).unwrap();
    node.settings.key.reload();
    assert_eq!(node.store(SEVERE, 3..4, 60), ArchiveOutcome::Whole);
    assert_eq!(node.status().problem_cause, Some(ArchiveCause::KeyMissing));
}

#[test]
fn second_daemon_waits_for_the_directory() {
    let (mut first, mut second) = (Node::new(), Node::new());
    first.store(SEVERE, 1..2, 60);
    second.settings = first.settings.clone();
    second.restart();
    assert!(second.problem().contains("another trawl-captured"));
    drop(first.writer);
    second.pass(Duration::ZERO);
    assert!(second.has(1));
}

#[test]
fn scan_waits_a_while_for_an_archive_that_is_opening() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    drop(node.writer);
    let archive = Archive::new(node.settings);
    let parts_within = |time| archive.blocks_of(key(), &(0..u64::MAX), time, || true).0.len();
    assert_eq!(parts_within(Duration::from_millis(10)), 0);
    std::thread::scope(|scope| {
        let scan = scope.spawn(|| parts_within(Duration::from_secs(60)));
        std::thread::sleep(Duration::from_millis(50));
        let mut writer = Writer::new(Arc::clone(&archive));
        writer.step(Duration::ZERO, node.wall);
        assert_eq!(scan.join().unwrap(), 1);
    });
}

#[test]
fn dropped_context_is_a_problem() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    node.archive.note_dropped_context();
    assert!(node.problem().contains("some contexts were not stored"));
}

#[test]
fn stored_enums_keep_their_numbers() {
    use OmissionCause::*;
    let causes = [
        LinkDown,
        InterfaceDown,
        InterfaceSilent,
        OnlyFlowStarts,
        FlowLimit,
        NotArchived,
    ];
    let modes = [
        CaptureMode::ZeroCopy,
        CaptureMode::Copy,
        CaptureMode::Generic,
        CaptureMode::AfPacket,
    ];
    assert_eq!(
        postcard::to_allocvec(&(causes, modes)).unwrap(),
        [0, 1, 2, 6, 8, 9, 0, 1, 2, 3]
    );
}

proptest! {
    #[test]
    fn changed_block_yields_no_more_than_its_bytes(changes in prop::collection::vec((0..200usize, any::<u8>()), 1..6)) {
        let mut block = crate::pages::Pages::default();
        part(1, 200).encode(1, &mut block).unwrap();
        changes.into_iter().for_each(|(at, byte)| block[at] = byte);
        let parts = FlowPart::decode(&block, 0).unwrap_or_default();
        let packets = parts.iter().flat_map(|part| part.records.packets());
        prop_assert!(packets.map(|packet| packet.bytes.len()).sum::<usize>() < block.len());
    }
}

#[test]
fn unused_archive_saves_no_clock() {
    let mut node = Node::new();
    fs::create_dir(&node.settings.directory).unwrap();
    node.pass(DAY);
    assert_eq!(node.settings.directory.read_dir().unwrap().count(), 0);
}
