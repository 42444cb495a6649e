//! The rows of docs/contributing/faults.md about the history on disk. In each, a live capture loses nothing, and what the history
//! lacks is counted or is a gap.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::FileExt;
use std::process::{Child, Stdio};
use std::time::Duration;

use tokio::time::sleep;
use trawl_control::Attachment;

use super::*;

/// The files of all segments, oldest first.
pub fn segments(directory: &Path) -> Vec<PathBuf> {
    let paths = |directory: &Path| {
        fs::read_dir(directory)
            .into_iter()
            .flatten()
            .map(|entry| entry.unwrap().path())
    };
    let mut found: Vec<_> = paths(directory).flat_map(|ring| paths(&ring)).collect();
    found.retain(|path| path.extension().is_some_and(|extension| extension == "segment"));
    found.sort();
    found
}

/// strace, which changes a system call of a running daemon until it is dropped. Calls are counted for each thread.
pub struct Injection(Child);

impl Injection {
    pub fn attach(daemon: &Daemon, injection: &str, only_on: Option<&Path>) -> Self {
        let (call, _) = injection.split_once(':').unwrap();
        let mut command = Command::new("strace");
        command.args(["-f", "-o", "/dev/null", "-p", &daemon.0.id().to_string()]);
        command.args([format!("--trace={call}"), format!("--inject={injection}")]);
        command.args(only_on.map(|path| format!("--trace-path={}", path.display())));
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("attached")));
        std::thread::spawn(move || lines.for_each(drop));
        Self(child)
    }
}

impl Drop for Injection {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A daemon under load, with a live capture of everything.
struct Sensor {
    live: Running,
    load: Load,
    _attachment: Attachment,
    daemon: Daemon,
    client: Client,
}

impl Sensor {
    async fn start(host: &TestHost, command: Command, per_second: u32) -> Self {
        let (daemon, client) = (host.start_daemon(command), host.client());
        Self {
            _attachment: attach(&client, mirror(NEAR)).await,
            live: start_live(host).await,
            load: Load::start(host, per_second),
            daemon,
            client,
        }
    }

    /// Stops the load, and captures all that the history has. Every frame that is missing there must be accounted for.
    async fn finish(self, host: &TestHost) -> DiskPart {
        let sent = self.load.stop();
        let running = start(&self.client, from_the_start("", 100), new_file(host))
            .await
            .unwrap();
        let from_ns = running.started.covered_from_ns;
        let (ended, packets) = running.ended().await;
        let (disk, all) = (ended.disk.unwrap(), finish_live(self.live).await);
        assert_eq!(
            (all.len() as u32, number_of(packets.last().unwrap())),
            (sent, sent - 1)
        );
        missing(&packets);
        let in_gap = |ns| {
            disk.gaps
                .iter()
                .any(|gap| (gap.from_ns..gap.until_ns).contains(&ns))
        };
        let covered = all
            .iter()
            .filter(|packet| packet.stamp_ns >= from_ns && !in_gap(packet.stamp_ns));
        let absent = (covered.count() - packets.len()) as u64;
        assert!(
            absent <= disk.lost && (absent == 0) == (disk.lost == 0),
            "{absent} are missing: {disk:?}"
        );
        assert_eq!(ended.balance.lost_history, disk.lost);
        disk
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_smaller_than_the_ring_keeps_the_newest_packets() {
    let host = TestHost::alone();
    let disk = Mount::ext4(host.path("disk"), 48);
    let sensor = Sensor::start(&host, daemon_command(&host, &disk.0, &[]), 10_000).await;
    wait_for_disk(&sensor.client, "the ring is larger than the memory", |disk| {
        disk.bytes >= 20 << 20
    })
    .await;
    let hog = disk.0.join("hog");
    let _ = Command::new("fallocate").args(["-l", "1G"]).arg(&hog).output();
    let before = wait_for_disk(&sensor.client, "it reports the disk", |disk| {
        disk.problem.is_some()
    })
    .await;
    assert!(before.problem.unwrap().contains("of 64 MiB"));
    let status = wait_for_disk(&sensor.client, "the ring has turned", |disk| {
        disk.packets > before.packets + 40_000
    })
    .await;
    assert!(
        status.is_recording && status.lost == 0 && status.bytes < 32 << 20,
        "{status:?}"
    );
    assert_eq!(sensor.finish(&host).await.lost, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_without_room_is_reported_and_used_once_it_has_some() {
    let host = TestHost::alone();
    let disk = Mount::tmpfs(host.path("disk"), "100m");
    fs::write(disk.0.join("hog"), vec![0; 98 << 20]).unwrap();
    let sensor = Sensor::start(&host, daemon_command(&host, &disk.0, &[]), 5_000).await;
    let status = wait_for_disk(&sensor.client, "it loses packets", |disk| disk.lost > 0).await;
    assert!(!status.is_recording && status.problem.unwrap().contains("no space left"));
    fs::remove_file(disk.0.join("hog")).unwrap();
    wait_until_recycled(&sensor.client).await;
    wait_for_disk(&sensor.client, "it has recovered", |disk| {
        disk.is_recording && disk.problem.is_none()
    })
    .await;
    assert!(sensor.finish(&host).await.lost > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_directory_is_reported_and_stops_no_capture() {
    let host = TestHost::new();
    let memory = Mount::tmpfs(host.path("memory"), "1g");
    let disk = Mount::ext4(host.path("disk"), 16);
    let key = format!("--disk-history-key={}/key", disk.0.display());
    for (directory, argument, words) in [
        (Path::new("/proc/history"), "--disk-history=64Mi", "No such file"),
        (&memory.0, "--disk-history=25%", "it is in memory"),
        (&memory.0, &key, "a reboot would not forget it"),
    ] {
        let _daemon = daemon(&host, directory, &[argument]);
        let attachment = attach(&host.client(), node(NEAR)).await;
        let problem = attachment.status().disk_history.clone().unwrap().problem.unwrap();
        assert!(problem.contains(words), "{problem}");
        host.sender(FAR).send(&frame(7, 53, 100)).unwrap();
        assert_eq!(
            run_capture(&host, from_the_start("udp port 53", 100))
                .await
                .1
                .len(),
            1
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_at_five_megabytes_a_second_loses_history_alone() {
    let host = TestHost::alone();
    let disk = Mount::ext4(host.path("disk"), 128);
    let slow = Cgroup::with_write_limit(&disk.0, 5_000_000);
    let mut command = daemon_command(&host, &disk.0, &[]);
    slow.enter(&mut command);
    let sensor = Sensor::start(&host, command, 15_000).await;
    let status = wait_for_disk(&sensor.client, "it loses packets", |disk| disk.lost > 20_000).await;
    assert!(status.packets > 5000, "{status:?}");
    assert!(sensor.finish(&host).await.lost >= 20_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_that_hangs_is_a_gap_and_is_reported() {
    let host = TestHost::alone();
    let disk = Mount::ext4(host.path("disk"), 128);
    let sensor = Sensor::start(&host, daemon_command(&host, &disk.0, &[]), 5_000).await;
    wait_until_recycled(&sensor.client).await;
    let frozen = disk.freeze();
    let status = wait_for_disk(&sensor.client, "it reports the disk", |disk| {
        disk.problem.is_some()
    })
    .await;
    assert!(!status.is_recording && status.problem.unwrap().contains("is slow or hangs"));
    let status = status_of(&sensor.client, "t").await;
    assert_eq!(
        status.history_from_ns(),
        status.history.map(|memory| memory.complete_from_ns)
    );
    let (ended, packets) = run_capture(&host, from_the_start("", 100)).await;
    let part = ended.disk.unwrap();
    assert_eq!((part.gaps.len(), ended.balance.lost_ring), (1, None), "{part:?}");
    assert!(part.packets > 0 && missing(&packets[part.packets as usize..]) == 0);
    drop(frozen);
    assert!(sensor.finish(&host).await.lost > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn read_errors_and_damage_lose_only_their_blocks() {
    let host = TestHost::alone();
    let directory = host.path("history");
    let sensor = Sensor::start(&host, daemon_command(&host, &directory, &[]), 5_000).await;
    wait_for_disk(&sensor.client, "three segments are sealed", |disk| {
        disk.bytes >= 16 << 20
    })
    .await;
    wait_until_recycled(&sensor.client).await;
    let files = segments(&directory);
    let damaged = fs::File::options().write(true).open(&files[0]).unwrap();
    damaged.write_all_at(b"damage", 100_000).unwrap();
    fs::remove_file(&files[1]).unwrap();
    let _errors = Injection::attach(&sensor.daemon, "pread64:error=EIO", Some(&files[2]));
    let disk = sensor.finish(&host).await;
    // The damaged block is lost. The deleted and the unreadable segment, of a second each, are one gap.
    assert!(
        (100..400).contains(&disk.lost)
            && matches!(disk.gaps[..], [gap] if gap.until_ns - gap.from_ns > 1500 * MILLISECOND),
        "{disk:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn power_loss_takes_only_the_last_seconds() {
    let host = TestHost::alone();
    let disk = Mount::ext4(host.path("disk"), 128);
    let sensor = Sensor::start(&host, daemon_command(&host, &disk.0, &[]), 5_000).await;
    wait_for_disk(&sensor.client, "two segments are sealed", |disk| {
        disk.bytes >= 12 << 20
    })
    .await;
    sensor.daemon.signal(rustix::process::Signal::STOP);
    let cut_ns = realtime_ns();
    // What the file system has only in memory is not in the copy.
    fs::copy(host.path("disk.img"), host.path("after.img")).unwrap();
    drop(sensor);
    let after = Mount::image(host.path("after"));
    let _daemon = daemon(&host, &after.0, &[]);
    let _attachment = attach(&host.client(), mirror(NEAR)).await;
    let (ended, packets) = run_capture(&host, from_the_start("", 1)).await;
    assert_eq!(
        (
            number_of(&packets[0]),
            missing(&packets),
            ended.disk.unwrap().gaps.len()
        ),
        (0, 0, 1)
    );
    assert!(cut_ns - ended.last_packet_ns.unwrap() < 2000 * MILLISECOND);
}

#[tokio::test(flavor = "multi_thread")]
async fn daemon_killed_at_every_step_leaves_all_that_it_had_reported() {
    let host = TestHost::alone();
    let (directory, client) = (host.path("history"), host.client());
    let _load = Load::start(&host, 15_000);
    let mut full = daemon(&host, &directory, &[]);
    let attachment = attach(&client, node(NEAR)).await;
    wait_for_disk(&client, "the ring is full", |disk| disk.bytes >= 64 << 20).await;
    full.0.kill().unwrap();
    drop((full, attachment));
    // A start seals the last segment with two writes and two flushes, and then allocates the next one.
    let steps = [
        ("pwrite64", 1..=4),
        ("writev", 1..=2),
        ("fdatasync", 1..=4),
        ("ftruncate", 1..=3),
        ("fallocate", 1..=3),
        ("fsync", 1..=2),
        ("flock", 1..=1),
        ("rename,?renameat,?renameat2", 1..=2),
    ];
    for (call, when) in steps
        .into_iter()
        .flat_map(|(call, times)| times.map(move |when| (call, when)))
    {
        let mut daemon = daemon(&host, &directory, &[]);
        let _kill = Injection::attach(&daemon, &format!("?{call}:signal=KILL:when={when}"), None);
        let request = trawl_control::Attach::new(tap("t"), node(NEAR));
        let (_attachment, mut reported) = (client.attach(request).await, None);
        let is_killed = async || {
            let Ok(mut status) = client.status().await else {
                return true;
            };
            reported = status
                .attachments
                .pop()
                .and_then(|own| own.disk_history?.recorded)
                .or(reported);
            false
        };
        let reached = format!("{call} {when} is reached");
        let wait = Wait::new(&reached).every(Duration::from_millis(20));
        wait.until(is_killed, |killed| *killed).await.unwrap();
        daemon.0.wait().unwrap();
        let disk = disk_part(&host, &directory, &["--from=-1h", "--to=-3s", "--filter=port 99"]);
        assert!(
            disk.packets > 0 && disk.read_bytes > 20 << 20,
            "after {call} {when}: {disk:?}"
        );
        if let Some(reported) = reported {
            assert!(
                newest_ns(&host, &directory) >= reported.until_ns,
                "after {call} {when}"
            );
        }
    }
    let _daemon = daemon(&host, &directory, &[]);
    let _attachment = attach(&client, node(NEAR)).await;
    let (ended, packets) = run_capture(&host, from_the_start("", 1)).await;
    let (disk, bytes) = (
        ended.disk.unwrap(),
        segments(&directory)
            .iter()
            .map(|file| file.metadata().unwrap().len())
            .sum::<u64>(),
    );
    let in_gap = |pair: &&[Packet]| {
        disk.gaps
            .iter()
            .any(|gap| pair[0].stamp_ns < gap.until_ns && pair[1].stamp_ns >= gap.from_ns)
    };
    let absent: u64 = packets.windows(2).filter(|pair| !in_gap(pair)).map(missing).sum();
    assert!(
        absent <= disk.lost && packets.len() > 30_000 && bytes <= 64 << 20,
        "{absent} are missing: {disk:?}"
    );
}

/// The end of the newest block in the files.
fn newest_ns(host: &TestHost, directory: &Path) -> u64 {
    let rows: Vec<serde_json::Value> =
        serde_json::from_str(&history(host, directory, &["list", "--json"]).1).unwrap();
    rows.last().unwrap()["untilNs"].as_u64().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_directory_and_link_down_leave_gaps_and_pass() {
    let host = TestHost::new();
    let (directory, client, far) = (host.path("history"), host.client(), host.sender(FAR));
    let _daemon = daemon(&host, &directory, &[]);
    let _attachment = attach(&client, node(NEAR)).await;
    let first = wait_until_written(&client, realtime_ns()).await.recorded.unwrap();
    fs::remove_dir_all(&directory).unwrap();
    wait_for_disk(&client, "it begins anew", |disk| {
        disk.recorded.is_some_and(|now| now.from_ns > first.from_ns)
    })
    .await;
    far.send(&frame(0, 53, 100)).unwrap();
    wait_until_written(&client, realtime_ns()).await;

    host.ip(&["link", "set", NEAR, "down"]);
    sleep(Duration::from_secs(2)).await;
    let down_ns = realtime_ns();
    sleep(Duration::from_secs(2)).await;
    host.ip(&["link", "set", NEAR, "up"]);
    // The kernel activates a link some time after that, and a frame before then is dropped or lies in the gap.
    wait_until_written(&client, realtime_ns()).await;
    blocking::until_true("the link takes frames", || far.send(&frame(1, 53, 100)).is_ok());
    wait_until_written(&client, realtime_ns()).await;
    let stored = segments(&directory);
    fs::write(stored[0].with_file_name("tap.json"), "damaged").unwrap();
    let disk = disk_part(&host, &directory, &["--from=-1m", "--filter=udp"]);
    assert!(
        matches!(disk.gaps[..], [gap] if (gap.from_ns..gap.until_ns).contains(&down_ns)),
        "{disk:?}"
    );
    assert_eq!(disk.packets, 2);
    let (_, printed) = history(&host, &directory, &["find", "--from=-1m"]);
    assert!(printed.contains("was down or silent from"), "{printed}");
}
