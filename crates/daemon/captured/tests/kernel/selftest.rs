//! `trawl-captured selftest` on veth pairs: with a good cable, with faulty ones, and with ports that it must not use.

use std::io::{BufRead, BufReader};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::net::{AddressFamily, RecvFlags, SocketType, eth};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::*;

/// Its sender, when the frames pass through a middle that the test controls.
const SOURCE: &str = "source0";
/// The other end of [`SOURCE`].
const MIDDLE: &str = "middle0";

fn selftest(host: &TestHost, send: &str, receive: &str) -> Command {
    let mut command = host.command(PROGRAM);
    command.args(["selftest", "--send", send, "--receive", receive]);
    command.args(["--duration", "100ms", "--max-size", "2Mi"]);
    command
        .arg("--dir")
        .arg(host.dir.path())
        .arg("--socket")
        .arg(host.socket());
    command
}

#[track_caller]
fn report(output: &Output, code: i32) -> Value {
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert_eq!(output.status.code(), Some(code), "{stderr}{stdout}");
    serde_json::from_str(&stdout).unwrap()
}

fn step<'a>(report: &'a Value, kind: &str) -> &'a Value {
    let steps = report["steps"].as_array().unwrap();
    steps.iter().find(|step| step["kind"] == kind).unwrap()
}

#[track_caller]
fn assert_finding(report: &Value, words: &str) {
    assert!(report["findings"].to_string().contains(words), "{report:#}");
}

fn frames_sent(host: &TestHost, port: &str) -> u64 {
    let count = host.shell(&format!("cat /sys/class/net/{port}/statistics/tx_packets"));
    count.trim().parse().unwrap()
}

fn settings(host: &TestHost) -> String {
    host.shell(&format!(
        "for port in {NEAR} {FAR}; do ethtool -k $port; ip -d link show $port; done"
    ))
}

#[track_caller]
fn assert_refused(host: &TestHost, [send, receive]: [&str; 2], words: &str) {
    let output = selftest(host, send, receive).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains(words), "{stderr}");
    assert_eq!(
        (output.status.code(), output.stdout.len()),
        (Some(2), 0),
        "{stderr}"
    );
}

fn host_with_source() -> TestHost {
    let host = TestHost::new();
    host.namespace.add_veth(&[MIDDLE], &[SOURCE]);
    host
}

/// Forwards all frames from [`SOURCE`] to [`NEAR`], except the untagged one of 1014 bytes.
fn host_that_loses_one_frame() -> TestHost {
    let host = host_with_source();
    host.shell(&format!(
        "tc qdisc add dev {MIDDLE} ingress
        tc filter add dev {MIDDLE} ingress prio 1 protocol ip u32 match u16 1000 0xffff at 2 classid 1:1
        tc filter add dev {MIDDLE} ingress prio 2 protocol all u32 match u32 0 0 action mirred egress redirect dev {FAR}"
    ));
    host
}

#[test]
fn passes_with_jumbo_frames_and_overload_in_both_backends() {
    for backend in ["af-xdp", "af-packet"] {
        let host = TestHost::with_queues(2, 4000);
        let before = settings(&host);
        let arguments = ["--json", "--backend", backend, "--send-threads", "2"];
        let report = report(&selftest(&host, FAR, NEAR).args(arguments).output().unwrap(), 0);
        let (sizes, overload) = (step(&report, "sizes"), step(&report, "ringOverload"));
        assert_eq!(sizes["frameBytes"], 4018);
        assert_eq!(sizes["file"]["intact"], 3955 + 3955 + 3947);
        assert!(
            overload["balance"]["lostRing"].as_u64().unwrap() > 0,
            "{overload}"
        );
        assert_eq!(report["losslessRates"].as_array().unwrap().len(), 2);
        assert_eq!(report["receiver"]["driver"], "veth");
        let steps = report["steps"].as_array().unwrap().iter();
        let sent: u64 = steps.map(|step| step["sent"].as_u64().unwrap()).sum();
        assert_eq!(frames_sent(&host, FAR), sent);
        assert_eq!(report["sender"]["counters"]["tx_packets"], sent);
        assert_eq!(settings(&host), before);
    }
}

#[test]
fn text_report_has_rates_and_no_address() {
    let host = TestHost::new();
    let output = selftest(&host, FAR, NEAR).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    for words in [
        "driver veth",
        "ring overload",
        "lossless rate with 1514 bytes",
        "\npassed",
    ] {
        assert!(text.contains(words), "{words}: {text}");
    }
    let addresses = host.shell(&format!(
        "cat /sys/class/net/{NEAR}/address /sys/class/net/{FAR}/address"
    ));
    assert!(addresses.lines().all(|address| !text.contains(address)), "{text}");
}

#[test]
fn fails_when_one_frame_vanishes_uncounted() {
    let host = host_that_loses_one_frame();
    let report = report(&selftest(&host, SOURCE, NEAR).arg("--json").output().unwrap(), 1);
    assert_finding(&report, "1 of 4357 frames are missing and 0 are counted as lost");
    assert_finding(&report, "the first has 1014 bytes, untagged");
}

#[test]
fn fails_when_one_bit_is_changed() {
    let host = host_that_loses_one_frame();
    let open = || rustix::net::socket(AddressFamily::PACKET, SocketType::RAW, Some(eth::IP));
    let (kept_back, far) = (
        host.namespace.spawn(open).join().unwrap().unwrap(),
        host.sender(FAR),
    );
    std::thread::spawn(move || {
        let mut frame = [0; 1014];
        rustix::net::recv(&kept_back, &mut frame, RecvFlags::empty()).unwrap();
        frame[700] ^= 1;
        far.send(&frame).unwrap();
    });
    let report = report(&selftest(&host, SOURCE, NEAR).arg("--json").output().unwrap(), 1);
    assert_finding(&report, "arrived with 1014 bytes and differs from byte 700 on");
    assert_eq!(step(&report, "sizes")["file"]["corrupted"], 1);
}

#[test]
fn interruption_restores_the_port_and_is_no_pass() {
    let host = TestHost::new();
    host.shell(&format!("ethtool -K {NEAR} gro on"));
    let before = settings(&host);
    let mut command = selftest(&host, FAR, NEAR);
    let mut child = command
        .arg("--json")
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().starts_with("listening")));
    assert_ne!(settings(&host), before);
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    assert_finding(
        &report(&child.wait_with_output().unwrap(), 3),
        "ended early: interrupted",
    );
    assert_eq!(settings(&host), before);
}

#[test]
fn check_finds_interrupts_that_a_killed_test_left_delayed() {
    let host = TestHost::new();
    let check = || {
        String::from_utf8(
            host.command(PROGRAM)
                .args(["check", NEAR])
                .output()
                .unwrap()
                .stdout,
        )
        .unwrap()
    };
    assert!(!check().contains("delayed"));
    host.shell(&format!(
        "cd /sys/class/net/{NEAR}; echo 2 >napi_defer_hard_irqs; echo 500000000 >gro_flush_timeout"
    ));
    assert!(check().contains("delayed by 500 ms (right: not delayed)"));
}

#[test]
fn sends_nothing_on_a_port_that_is_in_use() {
    let cases = [
        ("ip address add 192.0.2.1/24 dev PORT", "PORT has an IP address"),
        ("ip route add default dev PORT", "PORT has the default route"),
        (
            "ip link add br0 type bridge; ip link set PORT master br0",
            "PORT is a member of br0",
        ),
        (
            "ip link add upper0 link PORT type macvlan",
            "PORT carries the interface upper0",
        ),
    ];
    for (change, words) in cases {
        for port in [FAR, NEAR] {
            let host = TestHost::new();
            host.shell(&change.replace("PORT", port));
            assert_refused(&host, [FAR, NEAR], &words.replace("PORT", port));
            assert_eq!(frames_sent(&host, FAR), 0);
        }
    }
}

#[test]
fn refuses_what_is_no_free_port_with_a_link() {
    let host = host_with_source();
    assert_refused(&host, [NEAR, NEAR], "name the same port");
    host.ip(&["link", "property", "add", "dev", NEAR, "altname", "other0"]);
    assert_refused(&host, ["other0", NEAR], "name the same port");
    assert_refused(&host, ["lo", NEAR], "lo is not an Ethernet port");
    assert_refused(&host, ["absent0", NEAR], "absent0");
    host.ip(&["link", "set", MIDDLE, "down"]);
    assert_refused(&host, [MIDDLE, NEAR], "middle0 is down");
    assert_refused(&host, [SOURCE, NEAR], "source0 has no link");
    host.ip(&["link", "add", "upper0", "link", MIDDLE, "type", "macvlan"]);
    assert_refused(&host, ["upper0", NEAR], "upper0 is a macvlan device");
    host.shell(&format!(
        "echo 0 >/proc/sys/net/ipv6/conf/{FAR}/disable_ipv6; ip address add fe80::1/64 dev {FAR}"
    ));
    assert_refused(&host, [FAR, NEAR], "far0 has an IPv6 link-local address");
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_port_that_the_daemon_captures_on() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let _attachment = attach(&host.client(), source).await;
        assert_refused(&host, [FAR, NEAR], "the daemon captures on near0");
        assert_refused(&host, [NEAR, FAR], "the daemon captures on near0");
    }
}

#[test]
fn sends_eight_frames_into_a_switch_or_a_wrong_cable() {
    let host = host_with_source();
    assert_refused(&host, [SOURCE, NEAR], "none of the 8 frames");
    host.shell(&format!(
        "ip link add br0 up type bridge mcast_snooping 0; ip link set {MIDDLE} master br0; ip link set {FAR} master br0"
    ));
    assert_refused(&host, [SOURCE, NEAR], "none of the 8 frames");
    assert_eq!(frames_sent(&host, SOURCE), 16);
}

#[test]
fn sends_nothing_while_other_frames_arrive() {
    let host = host_with_source();
    let (far, is_over) = (host.sender(FAR), AtomicBool::new(false));
    let foreign = [&[0xff; 6][..], &[2; 6], &[0x08, 0x06], &[0; 46]].concat();
    let output = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                far.send(&foreign).unwrap();
                std::thread::sleep(Duration::from_millis(100));
            }
        });
        let output = selftest(&host, SOURCE, NEAR).output();
        is_over.store(true, Ordering::Relaxed);
        output.unwrap()
    });
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("frames of another sender"),
        "{output:?}"
    );
    assert_eq!((output.status.code(), frames_sent(&host, SOURCE)), (Some(2), 0));
}
