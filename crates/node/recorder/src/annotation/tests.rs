use std::os::unix::fs::FileExt;

use serde_json::json;
use tempfile::TempDir;
use trawl_artifact::join::COMMENT_PREFIX;
use trawl_artifact::trigger_packet::NOT_FOUND;
use trawl_artifact::verdict::Verdict;
use trawl_config::pods::{FlowDetails, RecordingSpec, TriggerPacket};
use trawl_fixtures::capture::FIRST_PACKET_NS;
use trawl_fixtures::encapsulations::Conversation;
use trawl_pcapng::write::{self, FileHeader};
use trawl_pcapng::{PacketReader, comment};

use super::*;
use crate::Recording;

const PACKETS: u64 = 100;
const SECTOR: usize = 512;

/// The directory of a capture whose last packet is its trigger.
struct Capture(TempDir);

impl Capture {
    fn new() -> Self {
        let comments = &[NOT_FOUND.into(), Verdict::placeholder().to_comment()];
        let mut bytes = write::header(&FileHeader {
            comments,
            ..FileHeader::default()
        });
        // With 54 bytes, the trigger's comment moves a leading length to where a trailing one was.
        let frame = &Conversation::IP4.frames(&[])[2][..54];
        for number in 1..=PACKETS {
            write::packet_head(&mut bytes, FIRST_PACKET_NS + number * 1_000_000, 54, 54, None);
            bytes.extend(frame);
            write::packet_tail(&mut bytes, 54, None);
        }
        let started = json!({"interface": "mirror0", "mode": "af-packet", "startedAtNs": FIRST_PACKET_NS,
            "requestedFromNs": FIRST_PACKET_NS, "coveredFromNs": FIRST_PACKET_NS});
        let record = json!({"started": started, "capturedVersion": "0.3.0", "leadMs": 0,
            "notes": {"omissions": [], "joined": [format!("{COMMENT_PREFIX}by another alert")]}});
        let capture = Self(tempfile::tempdir().unwrap());
        fs::write(capture.path(), bytes).unwrap();
        fs::write(run_record_path(&capture.path()), record.to_string()).unwrap();
        capture
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("capture")
    }

    fn bytes(&self) -> Vec<u8> {
        fs::read(self.path()).unwrap()
    }

    fn packets(&self) -> Vec<(Option<u64>, Vec<u8>)> {
        let mut reader = PacketReader::open(io::BufReader::new(File::open(self.path()).unwrap())).unwrap();
        let mut packets = Vec::new();
        while let Some(packet) = reader.next_packet().unwrap() {
            packets.push((packet.time_ns, packet.data.clone()));
        }
        packets
    }

    /// What a crash at this moment would leave.
    fn remains(&self) -> Self {
        let remains = Self(tempfile::tempdir().unwrap());
        for name in trawl_fixtures::stored::files(self.0.path()) {
            fs::copy(self.0.path().join(&name), remains.0.path().join(&name)).unwrap();
        }
        remains
    }

    /// Returns whether there is a manifest to sign.
    fn salvage(&self) -> bool {
        let identity = json!({"namespace": "n", "name": "x", "uid": "u"});
        let spec = json!({"job": identity, "tap": identity, "node": "n", "durationMs": 1000, "maxSizeBytes": 1 << 20,
            "snaplen": 0});
        let mut spec: RecordingSpec = serde_json::from_value(spec).unwrap();
        spec.trigger_ns = Some(FIRST_PACKET_NS + PACKETS * 1_000_000);
        spec.trigger_packet = Some(TriggerPacket {
            filter: "tcp".into(),
            digest: None,
            details: FlowDetails::default(),
        });
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(Recording::salvage(&spec, &self.path())).is_ok()
    }
}

fn mark_trigger(file: &File) -> io::Result<()> {
    comment::move_to_packet(file, NOT_FOUND, file.metadata()?.len(), "trigger")
}

fn annotated(annotate: fn(&File) -> io::Result<()>) -> Vec<u8> {
    let capture = Capture::new();
    annotate(&capture_file::open(&capture.path()).unwrap()).unwrap();
    capture.bytes()
}

/// Writes each kind of annotation a sector at a time, and passes on the remains after every write.
fn interrupt(annotation: Annotation, prepare: fn(&Path), check: impl Fn(Capture)) {
    for bytes in [
        annotated(mark_trigger),
        annotated(|file| crate::join::name_in_file(file, &[format!("{COMMENT_PREFIX}by an alert")])),
        annotated(|file| crate::pod_names::add(file, &Err("unknown".into()), None, 1 << 20)),
    ] {
        let capture = Capture::new();
        prepare(&capture.path());
        // A disk writes them in any order.
        let mut sectors = Vec::from_iter((0..).zip(bytes.chunks(SECTOR)));
        sectors.sort_by_key(|(number, _)| number % 3);
        let remains = std::cell::RefCell::new(Vec::new());
        let write = |file: &mut File| {
            for (number, sector) in &sectors {
                file.write_all_at(sector, number * SECTOR as u64)?;
                remains.borrow_mut().push(capture.remains());
            }
            Ok(())
        };
        annotation.apply(&capture.path(), write).unwrap();
        assert!(capture.bytes() == bytes);
        remains.into_inner().into_iter().for_each(&check);
    }
}

#[test]
fn interruption_at_any_write_loses_and_invents_nothing() {
    let sent = Capture::new().packets();
    interrupt(
        Annotation::OnCopy,
        |_| {},
        |remains| {
            assert!(remains.salvage() && remains.packets() == sent);
            assert!(!annotated_copy_path(&remains.path()).exists());
        },
    );
}

#[test]
fn interrupted_annotation_without_a_copy_is_not_signed() {
    let prevent_copy = |path: &Path| fs::create_dir(annotated_copy_path(path)).unwrap();
    for annotation in [Annotation::InPlace, Annotation::OnCopy] {
        interrupt(annotation, prevent_copy, |remains| assert!(!remains.salvage()));
    }
}

#[test]
fn salvage_annotates_without_writing_to_the_original() {
    let capture = Capture::new();
    let (before, original) = (capture.bytes(), capture.0.path().join("original"));
    fs::hard_link(capture.path(), &original).unwrap();
    assert!(capture.salvage() && fs::read(original).unwrap() == before);
    let text = String::from_utf8_lossy(&capture.bytes()).into_owned();
    assert!(text.contains("by another alert") && !text.contains(NOT_FOUND));
}

#[test]
fn seam_that_an_earlier_release_has_left_is_cut_off() {
    let capture = Capture::new();
    let (before, sent, after) = (capture.bytes(), capture.packets(), annotated(mark_trigger));
    for seam in (before.len() - 1000..).step_by(4).take(44) {
        fs::write(capture.path(), [&after[..seam], &before[seam..]].concat()).unwrap();
        capture_file::salvage(&mut capture_file::open(&capture.path()).unwrap()).unwrap();
        let kept = capture.packets();
        assert!(sent.starts_with(&kept) && kept.len() > 85, "{seam}");
    }
}

#[test]
fn captures_that_end_together_have_one_copy_at_a_time() {
    let captures = [(); 4].map(|()| Capture::new());
    let count_copies = |_: &mut File| {
        // Gives the other threads the time to begin theirs.
        std::thread::sleep(std::time::Duration::from_millis(50));
        let has_copy = |capture: &&Capture| annotated_copy_path(&capture.path()).exists();
        Ok(captures.iter().filter(has_copy).count())
    };
    std::thread::scope(|scope| {
        for capture in &captures {
            scope.spawn(|| {
                assert_eq!(
                    Annotation::OnCopy.apply(&capture.path(), count_copies).unwrap(),
                    1
                );
            });
        }
    });
}
