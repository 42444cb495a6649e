//! How mirror interfaces without zero-copy are read: as their traffic decides, or by busy polling.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use trawl_control::{AttachmentStatus, CaptureMode, NicState};

use crate::changes::{foreign_program, verdict};
use crate::support::*;

/// Longer than losses must last before the modes are compared.
const LASTING: Duration = Duration::from_secs(8);

/// Sends frames until it is dropped: as fast as possible while AF_PACKET receives, and at most 32,000 a second
/// otherwise. So the traffic decides the comparison, and not which mode is faster on this machine.
struct Flood(Arc<AtomicBool>);

impl Flood {
    fn start(host: &TestHost, daemon: &Daemon) -> Self {
        let (far, stop) = (host.sender(FAR), Arc::new(AtomicBool::new(false)));
        let stopped = Arc::clone(&stop);
        let daemon = daemon.0.id();
        std::thread::spawn(move || {
            // So that other programs decide nothing.
            rustix::process::setpriority_process(None, -15).unwrap();
            let small = frame(1, 53, 60);
            while !stopped.load(Ordering::Relaxed) {
                far.send_batch(&[&small[..]; 32]).unwrap();
                if !has_packet_ring(daemon) {
                    std::thread::sleep(Duration::from_millis(1));
                }
            }
        });
        Self(stop)
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A daemon that gets CPU time before other programs, and its cgroup, which must be dropped after it.
fn prioritized_daemon(host: &TestHost, arguments: &[&str]) -> (Cgroup, Daemon) {
    let node = Cgroup::node();
    let mut command = host.daemon_command(arguments);
    node.enter(&mut command);
    let daemon = host.start_daemon(command);
    (node, daemon)
}

fn explains(status: &AttachmentStatus, text: &str) -> bool {
    status.mode_refusals.iter().any(|reason| reason.contains(text))
}

#[tokio::test(flavor = "multi_thread")]
async fn traffic_decides_between_copy_mode_and_af_packet() {
    let host = TestHost::new();
    let (_node, daemon) = prioritized_daemon(&host, &[]);
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    assert_eq!(attachment.status().mode, CaptureMode::Copy);
    assert!(explains(attachment.status(), "af-packet: not compared"));

    let flood = Flood::start(&host, &daemon);
    // The daemon counts for 30 ms whether a comparison is worthwhile. A sender without a CPU can miss that.
    let reopen = async || {
        client.detach(tap("t")).await.unwrap();
        attach(&client, mirror(NEAR)).await.status().clone()
    };
    let status = wait::until("AF_PACKET is chosen", reopen, |s| s.mode == CaptureMode::AfPacket).await;
    drop(flood);
    println!("{:?}", status.mode_refusals);
    assert!(explains(&status, " packets/s, af-packet "));
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_interface_belongs_to_captured_with_af_packet_too() {
    let host = TestHost::new();
    host.shell(&format!("ethtool -K {FAR} txvlan on"));
    let _daemon = host.daemon_with(&["--backend=af-packet"]);
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    assert_eq!(attachment.status().mode, CaptureMode::AfPacket);
    assert!(explains(attachment.status(), "turned off by --backend"));
    assert_eq!(verdict(attachment.status(), "rxVlan").state, NicState::Good);

    // The network stack gets none of the frames, as with AF_XDP.
    let received_by_ip = || host.shell("awk '/^Ip:/ {n = $4} END {print n}' /proc/net/snmp");
    let before = received_by_ip();
    let packets = status_of(&client, "t").await.counters.packets;
    let mut broadcast = frame(1, 53, 100);
    broadcast[..6].fill(0xff);
    host.sender(FAR).send_batch(&[&broadcast[..]; 50]).unwrap();
    wait_for(&client, "they are received", |s| {
        s.counters.packets >= packets + 50
    })
    .await;
    assert_eq!(received_by_ip(), before);

    // Another XDP program would take them before AF_PACKET.
    let lender = TestHost::new();
    let _lending = lender.daemon();
    let other = foreign_program(&lender, &lender.client()).await;
    host.shell(&format!("bpftool net attach xdpdrv id {other} dev {NEAR}"));
    let released = wait_for(&client, "it is reported", |s| s.problem.is_some()).await;
    let problem = released.problem.unwrap();
    assert!(problem.contains(&format!("XDP program {other}")), "{problem}");
    drop(attachment);
}

/// Makes the ring of a daemon, which has 16,384 buffers, overflow several times a second.
fn overflow_ring(host: &TestHost, daemon: &Daemon, time: Duration) {
    let (far, small, began) = (host.sender(FAR), frame(1, 53, 60), Instant::now());
    // So that other programs do not prolong the pauses.
    rustix::process::setpriority_process(None, -15).unwrap();
    while began.elapsed() < time {
        daemon.signal(Signal::STOP);
        for _ in 0..320 {
            far.send_batch(&[&small[..]; 64]).unwrap();
        }
        daemon.signal(Signal::CONT);
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rising_traffic_does_not_cost_the_history() {
    let host = TestHost::new();
    let (_node, _daemon) = prioritized_daemon(&host, &[]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _load = Load::start(&host, 20_000);
    tokio::time::sleep(LASTING).await;
    assert_eq!(status_of(&client, "t").await.rebinds(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn lasting_loss_compares_the_modes_once_no_feed_runs() {
    let (host, analyzer) = (TestHost::new(), TestHost::new());
    let (_node, daemon) = prioritized_daemon(&host, &["--history=0"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let fed = client
        .feed(feed("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
    overflow_ring(&host, &daemon, LASTING);
    let status = status_of(&client, "t").await;
    assert_eq!((status.rebinds(), status.feeds.len()), (0, 1));
    drop(fed);
    wait::until_true("the modes are compared", async || {
        let is_reopened = status_of(&client, "t").await.rebinds() > 0;
        if !is_reopened {
            overflow_ring(&host, &daemon, Duration::from_secs(1));
        }
        is_reopened
    })
    .await;
    let after = status_of(&client, "t").await;
    assert!(after.counters.dropped_ring > status.counters.dropped_ring);
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_polled_interface_is_not_reopened_when_it_loses_packets() {
    let host = TestHost::new();
    let (_node, daemon) = prioritized_daemon(&host, &["--busy-poll=50", "--history=0"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    overflow_ring(&host, &daemon, LASTING);
    let status = status_of(&client, "t").await;
    assert_eq!(status.rebinds(), 0);
    let lost = status.counters.dropped_ring.unwrap();
    assert!(lost > status.counters.packets / 100, "{lost}");
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_polling_defers_interrupts_and_never_sleeps() {
    let host = TestHost::new();
    let settings = "/sys/class/net/near0/napi_defer_hard_irqs /sys/class/net/near0/gro_flush_timeout";
    let read = || host.shell(&format!("echo $(cat {settings})"));
    let before = read();
    // Unlike `nsenter`, this shows the daemon the `/sys` of the namespace.
    let mut command = host.command(PROGRAM);
    command
        .args(["serve", "--busy-poll=50", "--socket-group=0", "--socket"])
        .arg(host.socket());
    let daemon = host.start_daemon(command);
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    assert_eq!(read(), "2 200000\n");
    assert!(!explains(attachment.status(), "busy-poll: "));

    let before_polling = receive_thread_sleeps(&daemon);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(receive_thread_sleeps(&daemon) - before_polling < 4, "it sleeps");
    host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
    wait_for(&client, "the frame is received", |s| s.counters.packets == 1).await;

    client.detach(tap("t")).await.unwrap();
    assert_eq!(read(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_polling_reports_interrupts_that_it_cannot_defer() {
    let host = TestHost::new();
    // This daemon sees the `/sys` of another namespace.
    let _daemon = host.daemon_with(&["--busy-poll=50"]);
    let attachment = attach(&host.client(), mirror(NEAR)).await;
    assert!(explains(
        attachment.status(),
        "busy-poll: interrupts of near0 cannot be deferred"
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_polling_accepts_interrupts_that_are_deferred_already() {
    let host = TestHost::new();
    host.shell("cd /sys/class/net/near0; echo 2 > napi_defer_hard_irqs; echo 200000 > gro_flush_timeout");
    let serve = "mount -o remount,bind,ro /sys && exec $0 serve --busy-poll=50 --socket-group=0 --socket $1";
    let mut command = host.command("sh");
    command.args(["-c", serve, PROGRAM]).arg(host.socket());
    let _daemon = host.start_daemon(command);
    let attachment = attach(&host.client(), mirror(NEAR)).await;
    assert!(!explains(attachment.status(), "busy-poll: "));
}

#[test]
fn second_recording_cannot_take_a_mirror_from_af_packet() {
    let host = TestHost::new();
    let first = Recording::start(
        &host,
        &["--exclusive", "--backend=af-packet", "--duration=60s", "-o", "f"],
    );
    first.wait_for("recording");
    let (code, printed) = Recording::start(&host, &["--exclusive", "--duration=1s", "-o", "g"]).finish();
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("another trawl-captured process"), "{printed}");
    first.signal(Signal::INT);
    let (code, printed) = first.finish();
    assert_eq!(code, Some(0), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn options_that_the_daemon_overrides_are_named() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let _attachment = attach(&host.client(), mirror(NEAR)).await;
    let arguments = [
        "--backend=af-packet",
        "--history=1Gi",
        "--duration=10ms",
        "-o",
        "f",
    ];
    let (_, printed) = Recording::start(&host, &arguments).finish();
    assert!(printed.contains("ignoring --history, --backend"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn kernel_that_refuses_the_shunt_gets_the_program_without_it() {
    let host = TestHost::new();
    let (daemon, client) = (host.daemon_with(&["--backend=af-xdp"]), host.client());
    let maps = std::path::Path::new("anon_inode:bpf-map");
    for is_refused in [false, true] {
        let _injection = is_refused.then(|| {
            crate::disk_history::faults::Injection::attach(&daemon, "mmap:error=EINVAL", Some(maps))
        });
        let _attachment = attach(&client, mirror(NEAR)).await;
        host.send_flows(100);
        let status = wait_for(&client, "the frames arrive", |status| {
            status.counters.packets == 100
        })
        .await;
        let says_so = status
            .mode_refusals
            .iter()
            .any(|text| text.starts_with("shunt: the kernel refuses it"));
        assert_eq!(
            (says_so, status.counters.shunted),
            (is_refused, (!is_refused).then_some(0))
        );
        client.detach(tap("t")).await.unwrap();
    }
}
