//! The flow history on disk, with the daemon's default sizes unless a disk is to fill.

use std::fs;

use trawl_control::{Attach, ContextRequest, DescribeContext, FlowsOnDiskStatus};
use trawl_history::{EncryptionKey, Segment};

use super::*;

impl Sensor<'_> {
    async fn ask_for_disk(&self, flows_on_disk: Option<bool>) -> Option<FlowsOnDiskStatus> {
        let request = Attach {
            flows_on_disk,
            ..Attach::new(tap("t"), mirror(NEAR))
        };
        self.host.client().attach(request).await.unwrap();
        status_of(&self.host.client(), "t").await.flows_on_disk
    }

    async fn wait_for_disk(
        &self,
        what: &str,
        is_met: impl Fn(&FlowsOnDiskStatus) -> bool,
    ) -> FlowsOnDiskStatus {
        let status = wait_for(&self.host.client(), what, |status| {
            status.flows_on_disk.as_ref().is_some_and(&is_met)
        })
        .await;
        status.flows_on_disk.unwrap()
    }

    pub(super) async fn record_on_disk(self) -> Self {
        self.ask_for_disk(Some(true)).await;
        self.wait_for_disk("a recording", |disk| disk.from_ns.is_some())
            .await;
        self
    }

    pub(super) async fn stop(mut self) {
        tokio::time::sleep(Duration::from_millis(200)).await;
        self.daemon.signal(Signal::TERM);
        assert!(self.daemon.0.wait().unwrap().success());
    }
}

async fn recording<'a>(host: &'a TestHost, arguments: &[&str]) -> Sensor<'a> {
    Sensor::start(host, &host.path("archive"), arguments)
        .await
        .record_on_disk()
        .await
}

pub(super) fn has_on_disk(host: &TestHost, directory: &Path, marker: &[u8]) -> bool {
    let key = EncryptionKey::read(&host.path("trawl/archive.key")).unwrap();
    let has_marker = |bytes: &Vec<u8>| bytes.windows(marker.len()).any(|found| found == marker);
    let mut grep = std::process::Command::new("grep");
    let in_clear_text = grep
        .args(["-rqaF", str::from_utf8(marker).unwrap()])
        .arg(directory);
    assert_eq!(in_clear_text.status().unwrap().code(), Some(1));
    let mut blocks = segments(directory)
        .into_iter()
        .map(|file| Segment::read_blocks(&file, std::slice::from_ref(&key)).unwrap());
    blocks.any(|blocks| blocks.iter().any(has_marker))
}

#[tokio::test(flavor = "multi_thread")]
async fn late_alert_finds_its_flow_and_its_context_from_before_a_restart() {
    let host = TestHost::new();
    let sensor = recording(&host, &[]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (_, event) = (sensor.incident(53), sensor.incident(80));
    sensor.stop().await;
    let sensor = recording(&host, &[]).await;
    sensor.incident(445);
    let time_ns = event.time_ns;
    assert_ne!(sensor.archive(event).await, ArchiveOutcome::Missing);
    let (ended, numbers) = export(&host, 80).await.unwrap();
    assert_eq!(numbers, Vec::from_iter(0..10));
    assert!(
        ended
            .notes
            .omissions
            .iter()
            .any(|gap| gap.cause == OmissionCause::NotRecorded),
        "{ended:?}"
    );

    tokio::time::sleep(Duration::from_secs(1)).await;
    let context = ContextRequest {
        hosts: vec![[10, 0, 0, 1].into()],
        time_ns,
    };
    let (ended, numbers) = export_with(&host, 80, Some(context.clone())).await.unwrap();
    let exported = ended.notes.context.unwrap();
    assert_eq!((numbers.len(), exported.packets), (30, 20));
    // An exclusion never takes the flow of the event.
    for (filter, excluded) in [("port 445", 10), ("host 10.0.0.1", 20), ("port 9", 0)] {
        let shaped = export_without(&host, 80, Some(context.clone()), Some(filter)).await;
        let (ended, numbers) = shaped.unwrap();
        let stated = ended.notes.context.unwrap().excluded_packets;
        assert_eq!((numbers.len() as u64, stated), (30 - excluded, Some(excluded)));
    }
    let tap = capture("t", "", 1000).tap;
    let described = host
        .client()
        .describe_context(DescribeContext { tap, context })
        .await;
    // Compares only the first two gaps. A third one ends at the time of each request.
    let described = described.unwrap();
    assert_eq!(
        (&described.part.gaps[..2], described.is_unstored),
        (&exported.gaps[..2], false)
    );
    let context = ContextRequest {
        hosts: exported.hosts,
        time_ns: time_ns - 3_600_000_000_000,
    };
    let tap = capture("t", "", 1000).tap;
    let never_stored = host
        .client()
        .describe_context(DescribeContext { tap, context })
        .await;
    assert!(never_stored.unwrap().is_unstored);
}

#[tokio::test(flavor = "multi_thread")]
async fn context_is_read_from_disk_without_the_tap_and_damage_there_is_reported() {
    let host = TestHost::new();
    let sensor = recording(&host, &[]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (_, event) = (sensor.incident(53), sensor.incident(80));
    let context = ContextRequest {
        hosts: vec![[10, 0, 0, 1].into()],
        time_ns: event.time_ns,
    };
    sensor.archive(event).await;
    sensor.stop().await;
    let context_packets = async || {
        let (ended, _) = export_with(&host, 80, Some(context.clone())).await.unwrap();
        ended.notes.context.unwrap().packets
    };
    let daemon = host.daemon_with(&["--archive-dir", host.path("archive").to_str().unwrap()]);
    assert_eq!(context_packets().await, 10);
    drop(daemon);

    let ring = fs::read_dir(host.path("archive/flows")).unwrap().next().unwrap();
    for file in fs::read_dir(ring.unwrap().path()).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = fs::read(&path).unwrap();
        for packets in bytes
            .chunks_mut(trawl_history::PAGE)
            .filter(|page| page.starts_with(b"TrP1"))
        {
            packets[40] ^= 1;
        }
        fs::write(path, bytes).unwrap();
    }
    let sensor = recording(&host, &[]).await;
    assert!(context_packets().await < 10);
    let is_named = |disk: &FlowsOnDiskStatus| disk.problem.iter().any(|text| text.contains("damaged"));
    sensor.wait_for_disk("the damage", is_named).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn open_flow_goes_on_after_a_restart_without_a_new_alert() {
    let host = TestHost::new();
    let sensor = Sensor::start(&host, &host.path("archive"), &[]).await;
    sensor.archive(sensor.incident(80)).await;
    sensor.stop().await;
    let sensor = Sensor::start(&host, &host.path("archive"), &[]).await;
    sensor.far.send(&frame(10, 80, 100)).unwrap();
    let exported = async || export(&host, 80).await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    sensor.stop().await;
    let _daemon = host.daemon_with(&["--archive-dir", host.path("archive").to_str().unwrap()]);
    let (ended, numbers) = exported().await;
    assert_eq!(numbers, Vec::from_iter(0..11));
    let [gap] = &ended.notes.omissions[..] else {
        panic!("{ended:?}")
    };
    assert_eq!(gap.cause, OmissionCause::NotRecorded);
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_of_the_past_has_flow_starts_from_before_a_restart() {
    let host = TestHost::new();
    let sensor = recording(&host, &[]).await;
    sensor.incident(80);
    sensor.stop().await;
    let _sensor = recording(&host, &[]).await;
    let request = trawl_control::Capture {
        pre_trigger_ms: 60_000,
        flow_starts: true,
        ..capture("t", "udp port 80", 1000)
    };
    let running = start(&host.client(), request, host.path("past.pcapng"))
        .await
        .unwrap();
    let (mut replies, path) = (running.replies, running.path);
    let ended = loop {
        if let Reply::Ended(ended) = replies.next().await.unwrap().unwrap() {
            break ended;
        }
    };
    assert_eq!(check_file(&path, &ended, 1).len(), 10);
    let causes = Vec::from_iter(ended.notes.omissions.iter().map(|gap| gap.cause));
    assert!(
        causes.contains(&OmissionCause::OnlyFlowStarts) && causes.contains(&OmissionCause::NotRecorded),
        "{causes:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_of_the_past_has_archived_flows_once_where_no_history_reaches() {
    let host = TestHost::new();
    let sensor = Sensor::start(&host, &host.path("archive"), &[]).await;
    let (event, _) = (sensor.incident(80), sensor.incident(81));
    let mut of_other_rule = event.clone();
    (of_other_rule.fingerprint, of_other_rule.terms.rule.id) = ("other".into(), 2);
    sensor.archive(event).await;
    sensor.archive(of_other_rule).await;
    sensor.stop().await;
    let sensor = Sensor::start(&host, &host.path("archive"), &[]).await;
    sensor.wait_for("the flows", |archive| archive.events == 2).await;
    sensor.far.send(&frame(10, 80, 100)).unwrap();
    let request = trawl_control::Capture {
        pre_trigger_ms: 60_000,
        flow_starts: true,
        ..capture("t", "udp", 500)
    };
    let mut running = start(&host.client(), request, host.path("past.pcapng"))
        .await
        .unwrap();
    let ended = running.summary().await;
    let numbers = Vec::from_iter(check_file(&running.path, &ended, 1).iter().map(number_of));
    assert_eq!(numbers, Vec::from_iter(0..11));
    let unrecorded = ended
        .notes
        .omissions
        .iter()
        .find(|gap| gap.cause == OmissionCause::NotRecorded);
    assert_eq!(unrecorded.map(|gap| gap.from_ns), ended.first_packet_ns);
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_that_fails_is_reported_and_captures_go_on_from_memory() {
    let host = TestHost::new();
    let disk = Mount::ext4(host.path("disk"), 128);
    let sensor = Sensor::start(&host, &disk.0, &[]).await.record_on_disk().await;
    // From then on, every read and write of the file system is an error.
    host.shell(&format!("mount -o remount,abort {}", disk.0.display()));
    let event = sensor.incident(80);
    sensor
        .wait_for_disk("a failing disk", |disk| disk.problem.is_some())
        .await;
    assert_eq!(sensor.archive(event).await, ArchiveOutcome::NotStored);
    let request = trawl_control::Capture {
        pre_trigger_ms: 60_000,
        flow_starts: true,
        ..capture("t", "udp port 80", 500)
    };
    let mut running = start(&host.client(), request, host.path("past.pcapng"))
        .await
        .unwrap();
    assert_eq!(running.summary().await.packets, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn payload_is_written_only_while_a_client_asks_for_it() {
    let host = TestHost::new();
    let directory = host.path("archive");
    let send = async |sensor: &Sensor<'_>, marker: &str| {
        let mut marked = frame(0, 80, 100);
        marked[50..50 + marker.len()].copy_from_slice(marker.as_bytes());
        sensor.far.send(&marked).unwrap();
        tokio::time::sleep(Duration::from_millis(1500)).await;
    };
    let sensor = Sensor::start(&host, &directory, &["--flow-history-disk=64Mi"]).await;
    assert_eq!(sensor.ask_for_disk(None).await, None);
    assert!(!directory.join("flows").exists());
    let sensor = sensor.record_on_disk().await;
    assert!(
        sensor.ask_for_disk(None).await.is_some(),
        "a new pod has not read its policies yet"
    );
    send(&sensor, "while it is on").await;
    let left = sensor.ask_for_disk(Some(false)).await.unwrap();
    assert!(
        left.bytes > 0 && left.from_ns.is_none() && left.problem.is_none(),
        "{left:?}"
    );
    tokio::time::sleep(Duration::from_millis(500)).await;
    send(&sensor, "after it was turned off").await;
    sensor.stop().await;
    assert!(
        has_on_disk(&host, &directory, b"while it is on")
            && !has_on_disk(&host, &directory, b"after it was turned off")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_that_is_absent_full_or_hanging_is_reported_and_costs_the_archive_nothing() {
    let host = TestHost::new();
    let disk = Mount::ext4(host.path("disk"), 128);
    fs::write(disk.0.join("flows"), "in the way").unwrap();
    let sensor = Sensor::start(&host, &disk.0, &[]).await;
    let has_problem = |words: &'static str| {
        move |disk: &FlowsOnDiskStatus| disk.problem.as_ref().is_some_and(|text| text.contains(words))
    };
    sensor.ask_for_disk(Some(true)).await;
    sensor.wait_for_disk("a problem", has_problem("cannot use")).await;
    assert_eq!(sensor.archive(sensor.incident(80)).await, ArchiveOutcome::Whole);
    sensor.stop().await;

    fs::remove_file(disk.0.join("flows")).unwrap();
    let sensor = Sensor::start(&host, &disk.0, &[]).await.record_on_disk().await;
    let frozen = disk.freeze();
    let event = sensor.incident(81);
    sensor.wait_for_disk("a hanging disk", has_problem("")).await;
    drop(frozen);
    assert_eq!(sensor.archive(event).await, ArchiveOutcome::Whole);
    sensor.stop().await;

    // The archive may still grow by 2 MiB.
    fs::remove_dir_all(disk.0.join("flows")).unwrap();
    let free = trawl_history::FileSystem::of(&disk.0).unwrap().free_bytes;
    let sensor = Sensor::start(
        &host,
        &disk.0,
        &[&format!("--archive-keep-free={}", free - (2 << 20))],
    )
    .await;
    sensor.ask_for_disk(Some(true)).await;
    sensor.wait_for_disk("a full disk", has_problem("")).await;
    assert_eq!(sensor.archive(sensor.incident(82)).await, ArchiveOutcome::Whole);
}

#[tokio::test(flavor = "multi_thread")]
async fn context_without_a_flow_history_is_one_gap() {
    let host = TestHost::new();
    let sensor = Sensor::start(&host, &host.path("archive"), &["--flow-history=0"]).await;
    assert!(
        sensor
            .ask_for_disk(Some(true))
            .await
            .unwrap()
            .problem
            .unwrap()
            .contains("in memory")
    );
    let (_, event) = (sensor.incident(53), sensor.incident(80));
    let context = ContextRequest {
        hosts: vec![[10, 0, 0, 1].into()],
        time_ns: event.time_ns,
    };
    sensor.archive(event).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let part = export_with(&host, 80, Some(context))
        .await
        .unwrap()
        .0
        .notes
        .context
        .unwrap();
    let gaps = Vec::from_iter(part.gaps.iter().map(|gap| (gap.from_ns, gap.until_ns)));
    assert_eq!(gaps, [(part.from_ns, part.until_ns)]);
}
