//! What is sent arrives, as tcpdump receives it. Needs root: `dev/test kernel`.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::Wait;
use trawl_traffic::frame::Shape;
use trawl_traffic::pace::Plan;
use trawl_traffic::sender::broadcast::BroadcastSender;
use trawl_traffic::sender::segmented::SegmentingSender;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace, run};
use trawl_traffic::verify::{Expectations, Report, verify};

const PROGRAM: &str = env!("CARGO_BIN_EXE_trawl-traffic");

/// A namespace with a veth pair that takes jumbo frames and live frames, and a directory.
struct TestNetwork {
    namespace: NetworkNamespace,
    directory: tempfile::TempDir,
}

impl TestNetwork {
    fn new() -> Self {
        let namespace = NetworkNamespace::new();
        namespace.add_veth(&[NEAR, "mtu", "9000"], &[FAR, "mtu", "9000"]);
        // GRO makes the near end accept live frames; a queueing discipline makes senders wait instead of losing frames.
        namespace.shell(&format!(
            "ethtool -K {NEAR} gro on; tc qdisc replace dev {FAR} root pfifo"
        ));
        Self {
            namespace,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    fn command(&self, program: &str) -> Command {
        let mut command = self.namespace.command(program);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        command
    }

    /// Starts tcpdump and waits until it listens.
    fn receive(&self) -> Receiver {
        let file = self.directory.path().join("received.pcap");
        let mut command = self.command("tcpdump");
        command.args([
            "-i",
            "near0",
            "--immediate-mode",
            "-U",
            "-s",
            "9100",
            "-B",
            "131072",
            "-Z",
            "root",
            "-w",
        ]);
        let mut child = KillOnDrop::spawn(command.arg(&file).stderr(Stdio::piped()));
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        assert!(lines.next().unwrap().unwrap().contains("listening on"));
        std::thread::spawn(move || lines.for_each(drop));
        Receiver(child, file)
    }

    fn send(&self, arguments: &str) -> Value {
        let mut command = self.command(PROGRAM);
        command
            .args(["send", "--interface", "far0", "--json"])
            .args(arguments.split(' '));
        let output = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{arguments}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Sends frames, and verifies those that arrived.
    fn send_and_verify(&self, arguments: &str, expectations: &Expectations) -> Report {
        let receiver = self.receive();
        let sent = self.send(arguments);
        let report = receiver.finish(expectations.expect.unwrap(), expectations);
        assert_eq!(sent["packets"], expectations.expect.unwrap(), "{sent}");
        assert!(report.is_good(), "{arguments}: {report}");
        report
    }
}

struct Receiver(KillOnDrop, PathBuf);

impl Receiver {
    /// Waits until the file has so many packets, and verifies it.
    fn finish(mut self, packets: u64, expectations: &Expectations) -> Report {
        let wait = Wait::new("tcpdump has all packets").every(Duration::from_millis(50));
        // The report of the caller says more about missing packets than a timeout does.
        let _ = wait.until_blocking(
            || verified(&self.1, expectations).packets,
            |found| *found >= packets,
        );
        rustix::process::kill_process(
            rustix::process::Pid::from_child(&self.0),
            rustix::process::Signal::INT,
        )
        .unwrap();
        self.0.wait().unwrap();
        verified(&self.1, expectations)
    }
}

fn verified(path: &Path, expectations: &Expectations) -> Report {
    verify(BufReader::new(File::open(path).unwrap()), expectations).unwrap()
}

fn expect(packets: u64) -> Expectations {
    Expectations {
        expect: Some(packets),
        ..Expectations::default()
    }
}

#[test]
fn frames_of_every_kind_arrive_whole_and_in_order() {
    let network = TestNetwork::new();
    for (arguments, tags) in [
        ("--count 5000 --rate 50k", 0),
        ("--count 5000 --rate 50k --flows 16 --match 1/100 --size 512", 0),
        ("--count 5000 --rate 50k --vlan 7 --size imix", 1),
        ("--count 5000 --rate 50k --qinq 100.200 --size 68,900", 2),
        ("--count 5000 --rate 50k --vxlan 42 --size 110,3400", 0),
        (
            "--count 5000 --rate 50k --first 18446744073709546616 --size 60",
            0,
        ),
    ] {
        let report = network.send_and_verify(arguments, &expect(5000));
        assert_eq!(
            report.streams[0].tags.get(&tags),
            Some(&5000),
            "{arguments}: {report}"
        );
    }
}

#[test]
fn packet_socket_frames_arrive_whole_and_in_order() {
    let network = TestNetwork::new();
    for (arguments, tags) in [
        (
            "--sender packet --qdisc --count 3000 --rate 30k --size imix --flows 5",
            0,
        ),
        (
            "--sender packet --qdisc --count 3000 --rate 30k --size 9000,60",
            0,
        ),
        (
            "--sender packet --count 3000 --rate 30k --qinq 100.200 --size 68,1200",
            2,
        ),
        (
            "--sender packet --count 3000 --rate 30k --vxlan 42 --size 8000",
            0,
        ),
    ] {
        let report = network.send_and_verify(arguments, &expect(3000));
        assert_eq!(
            report.streams[0].tags.get(&tags),
            Some(&3000),
            "{arguments}: {report}"
        );
    }
}

#[test]
fn segmented_datagrams_arrive_as_frames_of_their_size() {
    let network = TestNetwork::new();
    let shell = |command: String| network.namespace.shell(&command);
    shell(format!("ethtool -K {FAR} tx-udp-segmentation off"));
    let arrived = || {
        let counter = |name| shell(format!("cat /sys/class/net/{NEAR}/statistics/rx_{name}"));
        ["packets", "bytes"].map(|name| counter(name).trim().parse::<u64>().unwrap())
    };
    for size in [60, 512, 1500] {
        let before = arrived();
        let plan = Plan {
            count: Some(160),
            ..Plan::default()
        };
        let sender = network
            .namespace
            .spawn(move || SegmentingSender::open(FAR, 4, size)?.send(&plan));
        assert_eq!(sender.join().unwrap().unwrap().frames, 160);
        let after = arrived();
        assert_eq!(
            [after[0] - before[0], after[1] - before[1]],
            [160, 160 * size as u64]
        );
    }
}

#[test]
fn broadcast_frames_are_whole_and_numbered_once() {
    let network = TestNetwork::new();
    let pair = ["source0", "copier0"];
    network.namespace.add_veth(&[pair[0]], &[pair[1]]);
    let counter = format!("cat /sys/class/net/{NEAR}/statistics/rx_packets");
    let arrived = || -> u64 { network.namespace.shell(&counter).trim().parse().unwrap() };
    for size in [60, 1500] {
        let (receiver, before) = (network.receive(), arrived());
        let sender = network.namespace.spawn(move || {
            let sender = BroadcastSender::open(FAR, pair, Shape::default(), size)?;
            sender.send(Duration::from_millis(20))
        });
        let sent = sender.join().unwrap().unwrap().frames;
        let arrived = arrived() - before;
        assert!((64..=sent).contains(&arrived), "{arrived} of {sent}");
        // The far end drops those that the near end has no room for.
        let expectations = Expectations {
            lost: sent,
            ..Expectations::default()
        };
        let report = receiver.finish(arrived, &expectations);
        assert!(report.is_good(), "{report}");
        assert_eq!(report.packets, arrived, "{report}");
    }
}

#[test]
fn keeps_the_rate_and_stops_after_the_duration() {
    let network = TestNetwork::new();
    let sent = network.send("--rate 100k --duration 1s");
    let rate = sent["packetsPerSecond"].as_f64().unwrap();
    // Never faster; how much slower is up to the load of the machine.
    assert!((10_000.0..=101_000.0).contains(&rate), "{sent}");
    let packets = sent["packets"].as_u64().unwrap();
    assert!((10_000..150_000).contains(&packets), "{sent}");
    assert_eq!(sent["interfaceSent"], packets, "{sent}");
}

#[test]
fn a_needle_filter_finds_exactly_its_share() {
    let network = TestNetwork::new();
    let receiver = network.receive();
    network.send("--count 5000 --rate 50k --match 1/100 --flows 3");
    let all = receiver.1.clone();
    receiver.finish(5000, &expect(5000));
    let needles = network.directory.path().join("needles.pcap");
    let (all, needles) = (all.to_str().unwrap(), needles.to_str().unwrap());
    run(&["tcpdump", "-r", all, "-w", needles, "udp port 9999"]);
    let report = verified(
        needles.as_ref(),
        &Expectations {
            every: 100,
            expect: Some(50),
            ..Expectations::default()
        },
    );
    assert!(report.is_good(), "{report}");
}

#[test]
fn what_cannot_be_sent_is_refused_with_what_to_do() {
    let network = TestNetwork::new();
    for (arguments, advice) in [
        ("--interface none0", "cannot be found in this network namespace"),
        ("--interface far0 --sender live --size 9000", "--sender packet"),
        ("--interface far0 --sender live --rate 100", "--sender packet"),
        ("--interface far0 --size 20", "60 to 65000 bytes"),
        ("--interface far0 --qinq 5", "100.200"),
    ] {
        let mut command = network.command(PROGRAM);
        command.arg("send").args(arguments.split(' '));
        let output = command.stderr(Stdio::piped()).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{arguments}: {printed}");
        assert!(printed.contains(advice), "{arguments}: {printed}");
    }
}

#[test]
fn replays_file_with_original_timing_or_at_a_rate() {
    let network = TestNetwork::new();
    let receiver = network.receive();
    network.send("--count 2000 --rate 20k --size 60,700");
    let file = network.directory.path().join("first.pcap");
    let first = receiver.1.clone();
    assert!(receiver.finish(2000, &expect(2000)).is_good());
    std::fs::rename(first, &file).unwrap();
    for (how, least) in [("", 0.09), (" --rate 10k", 0.19), (" --rate max", 0.0)] {
        let receiver = network.receive();
        let sent = network.send(&format!("--qdisc --replay {}{how}", file.display()));
        assert_eq!(sent["packets"], 2000, "{sent}");
        assert!(sent["seconds"].as_f64().unwrap() >= least, "{how}: {sent}");
        let report = receiver.finish(2000, &expect(2000));
        assert!(report.is_good(), "{how}: {report}");
    }
}

#[test]
fn namespace_that_a_killed_run_left_under_this_pid_is_passed_over() {
    let first = NetworkNamespace::new();
    let (stem, number) = first.name().rsplit_once('-').unwrap();
    let stale = format!("{stem}-{}", number.parse::<u32>().unwrap() + 1);
    run(&["ip", "netns", "add", &stale]);
    let second = std::panic::catch_unwind(NetworkNamespace::new);
    run(&["ip", "netns", "del", &stale]);
    assert_ne!(second.unwrap().name(), stale);
}
