//! The rings that earlier versions have written open whole and are continued, and their archived flows are exported.
//! The files are in `testing/fixtures/stored`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use pcap_file::pcapng::PcapNgReader;
use serde_json::{Value, json};
use trawl_control::{Client, Reply};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::stored::{self, assert_whole};
use trawl_fixtures::wait;
use trawl_history::{
    ArchiveKey, Directory, EncryptionKey, Reader, RingAndNic, RingOwner, Run, RunLimits, Settings, Snapshot,
    StoredRing, Writer,
};

/// Each ring, and the number of its frames.
const RINGS: [(&str, u32); 6] = [
    ("b9d0b08/history", 20),
    ("b9d0b08/history-encrypted", 10),
    ("801334b0/history", 20),
    ("d7bf8c57/history", 20),
    ("d7bf8c57/history-encrypted", 10),
    ("d7bf8c57/history-losses", 10),
];
const SECOND_NS: u64 = 1_000_000_000;

/// A copy of a stored history, with what the program that wrote it listed and exported.
struct History {
    directory: tempfile::TempDir,
    segments: Value,
}

impl History {
    fn copy(fixture: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        stored::copy(fixture, directory.path());
        let segments: Value = serde_json::from_str(&stored::text(&format!("{fixture}/list.json"))).unwrap();
        let mut files = stored::files(directory.path());
        files.retain(|file| file.extension().is_some_and(|extension| extension == "segment"));
        // An open segment is stored without the zeros at its end.
        for (file, segment) in files.iter().zip(segments.as_array().unwrap()) {
            let file = File::options().write(true).open(directory.path().join(file));
            file.unwrap().set_len(segment["bytes"].as_u64().unwrap()).unwrap();
        }
        Self { directory, segments }
    }

    fn list(&self) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_trawl-captured"));
        command.args("history list --segments --json --dir . --key test.key".split(' '));
        command.current_dir(&self.directory).output().unwrap()
    }

    fn owner_file(&self) -> PathBuf {
        let files = stored::files(self.directory.path());
        let owner = files.iter().find(|file| file.ends_with("tap.json")).unwrap();
        self.directory.path().join(owner)
    }

    fn key(&self) -> Option<EncryptionKey> {
        EncryptionKey::read(&self.directory.path().join("test.key")).ok()
    }

    /// Reads as `history export` does, which would end the window at the time of this machine's clock.
    fn read(&self, filter: &str) -> Vec<(Duration, Vec<u8>)> {
        let ring = StoredRing::list(self.directory.path()).unwrap().remove(0);
        let snapshot = ring
            .snapshot(self.key().as_slice(), &Snapshot::default())
            .unwrap();
        let from_ns = snapshot.covered_from_ns(0..u64::MAX).unwrap();
        let (mut reader, mut packets) = (
            Reader::new(trawl_filter::compile(filter).unwrap(), from_ns),
            Vec::new(),
        );
        reader.walk.extend(&snapshot, snapshot.until_ns().unwrap());
        while reader.step(&mut |packet| {
            assert_eq!(packet.wire_length as usize, packet.bytes.len());
            packets.push((Duration::from_nanos(packet.stamp_ns), packet.bytes.to_vec()));
        }) {}
        packets
    }

    fn exported_by_its_writer(&self) -> Vec<(Duration, Vec<u8>)> {
        packets(&self.directory.path().join("export.pcapng"))
    }

    /// Records one frame a second after the last segment, as a daemon that starts then. Returns its time.
    fn append(&self, frame: &[u8]) -> Duration {
        let settings = Settings::smallest(ArchiveKey::new(self.directory.path().join("test.key"), true));
        settings.key.reload();
        let last = self.segments.as_array().unwrap().last().unwrap();
        let stamp_ns = last["untilNs"].as_u64().unwrap() + SECOND_NS;
        let directory = Directory::open(self.directory.path(), settings).unwrap();
        directory.expire(stamp_ns);
        let ring = directory.ring(RingOwner {
            interface: "mirror0".into(),
            namespace: "trawl-system".into(),
            name: "north-south".into(),
        });
        let mut run = Run::default();
        run.add_copy(stamp_ns, frame, 60, u16::MAX);
        run.end_piece();
        let mut writer = Writer::new(&ring, RingAndNic::default(), RunLimits::new(&ring, 1, 64 << 20));
        writer.start_at(stamp_ns);
        writer.add(0, &run);
        writer.finish();
        Duration::from_nanos(stamp_ns)
    }
}

fn packets(file: &Path) -> Vec<(Duration, Vec<u8>)> {
    let (mut reader, mut packets) = (PcapNgReader::new(File::open(file).unwrap()).unwrap(), Vec::new());
    while let Some(block) = reader.next_block() {
        let packet = block.unwrap().0.into_enhanced_packet();
        packets.extend(packet.map(|packet| (packet.timestamp, packet.data.into_owned())));
    }
    packets
}

#[test]
fn rings_have_every_segment_and_packet() {
    for (fixture, frames) in RINGS {
        let history = History::copy(fixture);
        let output = history.list();
        assert!(output.status.success(), "{output:?}");
        assert_whole(
            &serde_json::from_slice(&output.stdout).unwrap(),
            &history.segments,
        );
        let read = history.read("");
        assert_eq!(read, history.exported_by_its_writer());
        assert!(
            read.into_iter()
                .map(|(_, frame)| frame)
                .eq((0..frames).map(stored::frame))
        );
    }
}

#[test]
fn stored_index_finds_hosts_ports_and_protocols() {
    for (fixture, frames) in RINGS {
        let history = History::copy(fixture);
        for filter in ["udp", "port 53", "host 10.9.0.1"] {
            assert_eq!(history.read(filter).len(), frames as usize, "{filter}");
        }
    }
}

#[test]
fn rings_are_continued_and_keep_their_packets() {
    for (fixture, frames) in RINGS {
        let (history, frame) = (History::copy(fixture), stored::frame(frames));
        let mut expected = history.exported_by_its_writer();
        expected.push((history.append(&frame), frame));
        assert_eq!(history.read(""), expected);
        let stated = fs::read_to_string(history.owner_file()).unwrap();
        assert!(
            stated.contains(r#""version":2"#),
            "an earlier release must not read it"
        );
    }
}

#[test]
fn ring_of_an_unknown_version_is_refused_by_name() {
    let history = History::copy(RINGS[0].0);
    fs::write(history.owner_file(), r#"{"version":3}"#).unwrap();
    let output = history.list();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && stderr.contains("has format version 3") && !stderr.contains("delete"),
        "{stderr}"
    );
    assert!(
        stderr.contains("trawl-standalone export -o DIR --filter"),
        "{stderr}"
    );
}

/// A daemon without a tap needs no privileges.
async fn serve_archive(directory: &Path) -> (KillOnDrop, Client) {
    let client = Client::new(directory.join("captured.sock"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_trawl-captured"));
    command.args("serve --log-level error --archive-dir . --disk-history-age 10000h --socket".split(' '));
    command.arg(client.socket()).current_dir(directory);
    command.arg(format!("--socket-group={}", rustix::process::getegid().as_raw()));
    command.env("XDG_STATE_HOME", directory);
    if directory.join("test.key").exists() {
        command.arg("--archive-key=test.key");
    }
    let daemon = KillOnDrop::spawn(&mut command);
    wait::until_true("the daemon listens", async || client.status().await.is_ok()).await;
    (daemon, client)
}

/// Returns the daemon's summary of the file.
async fn export(client: &Client, request: Value, file: &Path) -> Value {
    let export = client.export_flow(
        serde_json::from_value(request).unwrap(),
        File::create(file).unwrap(),
    );
    let (mut replies, _cancel) = export.await.unwrap();
    loop {
        if let Reply::Ended(ended) = replies.next().await.unwrap().unwrap() {
            return json!(ended);
        }
    }
}

/// The second host of a context is only in the flow history on disk.
#[tokio::test]
async fn archived_flow_and_its_context_are_exported_as_by_their_writer() {
    for fixture in [
        "d7bf8c57/archive",
        "d7bf8c57/archive-encrypted",
        "0.4.0/archive",
        "0.4.0/archive-encrypted",
    ] {
        let mut released = stored::document(&format!("{fixture}/export.json"));
        let directory = tempfile::tempdir().unwrap();
        stored::copy(fixture, directory.path());
        let (_daemon, client) = serve_archive(directory.path()).await;
        let mut request = json!({"fingerprint": "event-0", "capture": {
            "tap": {"namespace": "trawl-system", "name": "north-south", "uid": "1"},
            "durationMs": 1000, "maxSizeBytes": 1 << 20, "snaplen": 0,
        }});
        if let Some(Value::Object(context)) = released["notes"].get_mut("context") {
            let event = &stored::document(&format!("{fixture}/list.json"))["events"][0];
            request["context"] = json!({"hosts": context["hosts"], "timeNs": event["timeNs"]});
            // These end at the time of the export.
            context.retain(|name, _| name != "untilNs" && name != "gaps");
        }
        // Every archive has a key, which does not vouch for flows without encryption.
        if released["notes"]["archive"]["authentication"] == "NoKey" {
            released["notes"]["archive"]["authentication"] = "NotAuthenticated".into();
        }
        let file = directory.path().join("today.pcapng");
        let ended = export(&client, request, &file).await;
        for field in ["stopReason", "balance", "notes"] {
            assert_whole(&ended[field], &released[field]);
        }
        let (read, headers) = (packets(&file), &stored::frame(0)[..42]);
        assert_eq!(read, packets(&directory.path().join("export.pcapng")));
        assert!(
            read.into_iter()
                .map(|(_, frame)| frame)
                .filter(|frame| frame.starts_with(headers))
                .eq((0..10).map(stored::frame))
        );
    }
}

#[tokio::test]
async fn stored_context_and_flow_history_each_give_the_packets_of_a_handover() {
    let objects = stored::documents(&stored::text("d096a22f/objects.jsonl"));
    let (tap, trigger) = (&objects[0]["metadata"], &objects[3]["spec"]["trigger"]);
    let alert_time: jiff::Timestamp = "2027-01-05T10:24:06.850717Z".parse().unwrap();
    let request = json!({
        "fingerprint": trigger["fingerprint"],
        "context": {"hosts": ["192.0.2.11", "192.0.2.22"], "timeNs": alert_time.as_nanosecond() as u64},
        "capture": {
            "tap": {"namespace": tap["namespace"], "name": tap["name"], "uid": tap["uid"]},
            "durationMs": 1000, "maxSizeBytes": 1 << 20, "snaplen": 0,
        },
    });
    // The sensor stopped before it stored the minutes after the alert, so only the flow history has the last 20 packets.
    for (other_source, count) in [("flows", 78), ("aaf95e57f0390ddf-5-0-2592000-2678400", 98)] {
        let directory = tempfile::tempdir().unwrap();
        stored::copy("d096a22f/archive", directory.path());
        fs::remove_dir_all(directory.path().join(other_source)).unwrap();
        let (_daemon, client) = serve_archive(directory.path()).await;
        let file = directory.path().join("today.pcapng");
        export(&client, request.clone(), &file).await;
        // The sensor went on recording after the handover.
        let (today, released) = (packets(&file), packets(&directory.path().join("export.pcapng")));
        assert!(
            today.starts_with(&released[..count]),
            "without {other_source}: {} packets",
            today.len()
        );
    }
}
