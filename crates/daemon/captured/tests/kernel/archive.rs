//! The archive of alert flows under load and with faults, through the daemon's socket.

mod flows_on_disk;
mod never_record;

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use trawl_control::{
    ArchiveEvent, ArchiveFlows, ArchiveLossCause, ArchiveOutcome, ArchiveRule, ArchiveStatus, ArchiveTerms,
    Attachment, ClientError, Ended, ErrorCode, ExportFlow, FlowIdentity, OmissionCause, Receipt, Reply,
};
use trawl_dataplane::clock::realtime_ns;
use trawl_traffic::sender::packet::PacketSender;

use crate::support::*;

struct Sensor<'a> {
    host: &'a TestHost,
    daemon: Daemon,
    far: PacketSender,
    _attachment: Attachment,
}

impl<'a> Sensor<'a> {
    async fn start(host: &'a TestHost, directory: &Path, arguments: &[&str]) -> Self {
        let mut command = host.daemon_command(arguments);
        command.arg("--archive-dir").arg(directory);
        let daemon = host.start_daemon(command);
        let attachment = attach(&host.client(), mirror(NEAR)).await;
        // A UDP flow is whole only after five seconds of recorded silence.
        tokio::time::sleep(Duration::from_millis(5500)).await;
        Self {
            host,
            daemon,
            _attachment: attachment,
            far: host.sender(FAR),
        }
    }

    /// Sends ten frames to a port, and returns the alert on the last one.
    fn incident(&self, port: u16) -> ArchiveEvent {
        self.far.send(&frame(0, port, 1000)).unwrap();
        // The kernel may stamp a frame after the call has returned.
        let start_ns = realtime_ns() + 100_000_000;
        (1..10).for_each(|number| self.far.send(&frame(number, port, 1000)).unwrap());
        ArchiveEvent {
            serial: port.into(),
            fingerprint: port.to_string(),
            time_ns: start_ns,
            is_late: false,
            flow: FlowIdentity {
                addresses: [[10, 0, 0, 1].into(), [10, 0, 0, 2].into()],
                protocol: 17,
                ports: Some([4000, port]),
                vlans: vec![],
                start_ns: Some(start_ns),
            },
            terms: ArchiveTerms {
                rule: ArchiveRule { severity: 1, id: 1 },
                retention_seconds: 86_400,
                snaplen: 0,
                max_flow_bytes: 4 << 20,
            },
            description: String::new(),
            hints: Default::default(),
            context: Default::default(),
        }
    }

    async fn send(&self, events: Vec<ArchiveEvent>) -> Result<Vec<Receipt>, ClientError> {
        self.host
            .client()
            .archive(ArchiveFlows {
                tap: tap("t"),
                events,
            })
            .await
    }

    /// Waits until there are so many receipts, and returns the worst outcome.
    async fn outcome(&self, mut receipts: Vec<Receipt>, count: usize) -> ArchiveOutcome {
        let collect = async || {
            receipts.extend(self.send(vec![]).await.unwrap());
            receipts.len()
        };
        Wait::new("all receipts")
            .until(collect, |found| *found == count)
            .await
            .unwrap();
        receipts.iter().map(|receipt| receipt.outcome).max().unwrap()
    }

    async fn archive(&self, event: ArchiveEvent) -> ArchiveOutcome {
        tokio::time::sleep(Duration::from_millis(100)).await;
        self.outcome(self.send(vec![event]).await.unwrap(), 1).await
    }

    async fn wait_for(&self, what: &str, is_met: impl Fn(&ArchiveStatus) -> bool) -> ArchiveStatus {
        wait_for(&self.host.client(), what, |status| {
            is_met(status.archive.as_ref().unwrap())
        })
        .await
        .archive
        .unwrap()
    }

    async fn wait_for_problem(&self, words: &str) {
        self.wait_for(words, |archive| {
            archive.problem.as_ref().is_some_and(|text| text.contains(words))
        })
        .await;
    }
}

async fn export(host: &TestHost, port: u16) -> Result<(Ended, Vec<u32>), ClientError> {
    export_with(host, port, None).await
}

async fn export_with(
    host: &TestHost,
    port: u16,
    context: Option<trawl_control::ContextRequest>,
) -> Result<(Ended, Vec<u32>), ClientError> {
    export_without(host, port, context, None).await
}

async fn export_without(
    host: &TestHost,
    port: u16,
    context: Option<trawl_control::ContextRequest>,
    exclusion: Option<&str>,
) -> Result<(Ended, Vec<u32>), ClientError> {
    let path = host.path("export.pcapng");
    let request = ExportFlow {
        fingerprint: port.to_string(),
        capture: capture("t", "", 1000),
        context,
        context_exclusion: exclusion.map(Into::into),
    };
    let (mut replies, _) = host
        .client()
        .export_flow(request, File::create(&path).unwrap())
        .await?;
    loop {
        if let Reply::Ended(ended) = replies.next().await?.unwrap() {
            let numbers = check_file(&path, &ended, 1).iter().map(number_of).collect();
            return Ok((ended, numbers));
        }
    }
}

async fn assert_whole(host: &TestHost, port: u16) {
    assert_eq!(export(host, port).await.unwrap().1, Vec::from_iter(0..10));
}

fn segments(directory: &Path) -> Vec<PathBuf> {
    let files = trawl_fixtures::stored::files(directory).into_iter();
    files
        .filter(|file| file.extension() == Some("segment".as_ref()))
        .map(|file| directory.join(file))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn confirmed_flow_survives_a_kill_and_a_power_loss_and_needs_no_link() {
    let host = TestHost::new();
    let disk = Mount::ext4(host.path("disk"), 64);
    std::fs::write(host.path("key"), [7; 32]).unwrap();
    let key = format!("--archive-key={}", host.path("key").display());
    let sensor = Sensor::start(&host, &disk.0, &[&key]).await;
    assert_eq!(sensor.archive(sensor.incident(80)).await, ArchiveOutcome::Whole);
    drop(sensor);
    // The image has only what has reached the device.
    std::fs::copy(host.path("disk.img"), host.path("after.img")).unwrap();
    let after = Mount::image(host.path("after"));
    host.ip(&["link", "delete", NEAR]);
    let _daemon = host.daemon_with(&[&key, "--archive-dir", after.0.to_str().unwrap()]);
    assert_whole(&host, 80).await;
    assert!(
        !export(&host, 80)
            .await
            .unwrap()
            .0
            .notes
            .archive
            .unwrap()
            .has_ended
    );
    assert_eq!(refusal(export(&host, 81).await).code, ErrorCode::NotArchived);
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_saves_the_last_frames_and_the_outage_before_them() {
    let host = TestHost::new();
    let mut sensor = Sensor::start(&host, &host.path("archive"), &[]).await;
    sensor.archive(sensor.incident(80)).await;
    for (state, is_up) in [("down", false), ("up", true)] {
        host.ip(&["link", "set", FAR, state]);
        wait_for(&host.client(), state, |status| status.link_up == is_up).await;
    }
    host.sender(FAR).send(&frame(10, 80, 100)).unwrap();
    wait_for_frames(&host.client(), 11).await;
    sensor.daemon.signal(Signal::TERM);
    assert!(sensor.daemon.0.wait().unwrap().success());
    let _sensor = Sensor::start(&host, &host.path("archive"), &[]).await;
    let (ended, numbers) = export(&host, 80).await.unwrap();
    assert_eq!(
        (numbers.len(), ended.notes.omissions[0].cause),
        (11, OmissionCause::LinkDown)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn storm_on_a_hanging_disk_costs_no_packet_and_is_reported() {
    let host = TestHost::alone();
    let disk = Mount::ext4(host.path("disk"), 128);
    let sensor = Sensor::start(&host, &disk.0, &["--archive-size=64Mi"]).await;
    sensor.archive(sensor.incident(80)).await;
    let (frozen, load) = (disk.freeze(), Load::start(&host, 5000));
    for first in (10_000..13_000).step_by(50) {
        let events = (first..first + 50).map(|port| sensor.incident(port)).collect();
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(sensor.send(events).await.unwrap(), []);
    }
    sensor.wait_for_problem("is slow or hangs").await;
    assert_whole(&host, 80).await;
    drop((frozen, load));
    assert_eq!(sensor.outcome(vec![], 3000).await, ArchiveOutcome::Whole);
    assert_whole(&host, 11_500).await;
    assert_eq!(
        status_of(&host.client(), "t").await.counters.dropped_ring,
        Some(0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_costs_flows_only_when_the_reserved_room_is_gone() {
    let host = TestHost::new();
    let disk = Mount::ext4(host.path("disk"), 64);
    let sensor = Sensor::start(&host, &disk.0, &[]).await;
    sensor.archive(sensor.incident(80)).await;
    let fill = format!("cat /dev/zero >>{}/other 2>/dev/null || true", disk.0.display());
    host.shell(&fill);
    assert_eq!(sensor.archive(sensor.incident(79)).await, ArchiveOutcome::Whole);
    // Its blocks stay taken, and the archive cannot take back what is freed.
    host.shell(&format!(
        "cd {}; mv reserved taken; ln -s /dev/null reserved; {fill}",
        disk.0.display()
    ));
    // ext4 gives back some blocks when the other file is written out.
    let mut ports = 100..200;
    while sensor.archive(sensor.incident(ports.next().unwrap())).await != ArchiveOutcome::NotStored {}
    sensor.wait_for_problem("space left").await;
    host.shell(&format!(
        "rm {0}/other {0}/reserved; sync -f {0}",
        disk.0.display()
    ));
    assert_eq!(sensor.archive(sensor.incident(82)).await, ArchiveOutcome::Whole);
    assert_whole(&host, 80).await;
    assert_whole(&host, 82).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_named_and_flows_of_a_deleted_tap_expire() {
    let host = TestHost::new();
    let directory = host.path("archive");
    let sensor = Sensor::start(&host, &directory, &[]).await;
    sensor.archive(sensor.incident(80)).await;
    sensor.archive(sensor.incident(81)).await;
    File::options()
        .write(true)
        .open(&segments(&directory)[0])
        .unwrap()
        .write_all_at(b"damage", 5000)
        .unwrap();
    assert!(refusal(export(&host, 80).await).message.contains("damaged"));
    let loss = sensor
        .wait_for("a loss", |archive| !archive.losses.is_empty())
        .await
        .losses[0];
    assert_eq!((loss.cause, loss.events), (ArchiveLossCause::Damaged, 1));

    let entries = || segments(&directory).len();
    let (before, mut short) = (entries(), sensor.incident(82));
    short.terms.retention_seconds = 1;
    assert_eq!(sensor.archive(short).await, ArchiveOutcome::Whole);
    host.client().detach(tap("t")).await.unwrap();
    blocking::until_true("the flow leaves the disk", || entries() == before);
    assert_whole(&host, 81).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn key_that_appears_later_is_used_without_a_restart() {
    let host = TestHost::new();
    let (key, history) = (host.path("key"), host.path("history"));
    let arguments = [
        &format!("--archive-key={}", key.display()),
        "--disk-history=64Mi",
        &format!("--disk-history-dir={}", history.display()),
    ];
    let sensor = Sensor::start(&host, &host.path("archive"), &arguments).await;
    let lacks_key =
        |status: &ArchiveStatus| status.problem_cause == Some(trawl_control::ArchiveCause::KeyMissing);
    sensor.wait_for("the missing key", lacks_key).await;
    assert_eq!(
        sensor.archive(sensor.incident(80)).await,
        ArchiveOutcome::NotStored
    );
    assert!(segments(host.dir.path()).is_empty() && !key.exists());

    std::fs::write(key, [7; 32]).unwrap();
    sensor.wait_for("the key", |status| !lacks_key(status)).await;
    assert_eq!(sensor.archive(sensor.incident(81)).await, ArchiveOutcome::Whole);
    blocking::until_true("the history on disk", || !segments(&history).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn systemd_credential_replaces_the_default_key() {
    let host = TestHost::new();
    std::fs::write(host.path("trawl.archive-key"), [7; 32]).unwrap();
    let mut command = host.daemon_command(&["--disk-history=64Mi", "--disk-history-dir=history"]);
    command
        .current_dir(host.dir.path())
        .env("CREDENTIALS_DIRECTORY", host.dir.path());
    let _daemon = host.start_daemon(command);
    let _attachment = attach(&host.client(), mirror(NEAR)).await;
    blocking::until_true("a segment", || !segments(host.dir.path()).is_empty());
    trawl_history::Segment::read_blocks(&segments(host.dir.path())[0], &[[7; 32].into()]).unwrap();
    assert!(!host.path("trawl/archive.key").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_settings_and_events_name_their_cause() {
    let host = TestHost::new();
    for (argument, words) in [
        ("--archive-key=/dev/zero", "0 bytes, not 32"),
        ("--archive-size=0", "--archive-size is 0"),
    ] {
        let sensor = Sensor::start(&host, &host.path("archive"), &[argument]).await;
        sensor.wait_for_problem(words).await;
        assert_eq!(
            sensor.archive(sensor.incident(80)).await,
            ArchiveOutcome::NotStored
        );
        assert!(segments(host.dir.path()).is_empty());
        let mut wrong = sensor.incident(81);
        wrong.terms.snaplen = 1;
        assert_eq!(
            refusal(sensor.send(vec![wrong]).await).field.unwrap(),
            "terms.snaplen"
        );
    }
}
