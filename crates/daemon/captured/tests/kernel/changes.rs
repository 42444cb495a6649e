//! Changes of an interface while it is attached. Each is noticed within about a second, ends captures with its reason, and
//! is made good when that is possible.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use trawl_control::{Attach, AttachmentStatus, Client, NicState, NicVerdict, StopReason};

use crate::support::*;

/// An XDP program that takes all frames: it is that of another interface, whose sockets refuse them.
pub async fn foreign_program(host: &TestHost, client: &Client) -> u32 {
    host.namespace.add_veth(&["lender0"], &["lender1"]);
    let request = Attach {
        history_bytes: Some(0),
        ..Attach::new(tap("lender"), mirror("lender0"))
    };
    client.attach(request).await.unwrap();
    program_of(host, "lender0")
}

async fn reopened(client: &Client, before: &AttachmentStatus) -> AttachmentStatus {
    wait_for(client, "it is open again", |s| {
        s.rebinds() > before.rebinds() && s.problem.is_none()
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn added_queues_are_captured_and_their_frames_counted_before() {
    let host = TestHost::with_spare_queues(2);
    let _daemon = host.daemon();
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    let before = attachment.status();
    assert_eq!(before.queues.len(), 2);
    let mut running = start(&client, capture("t", "", 60_000), host.path("f"))
        .await
        .unwrap();
    host.use_queues(4);
    host.send_flows(400);
    let ended = running.summary().await;
    assert_eq!(ended.stop_reason, StopReason::Error);
    assert!(ended.message.unwrap().contains("4 receive queues instead of 2"));
    let lost = ended.balance.lost_ring.unwrap();
    assert!(lost > 0, "some frames came to a queue without a socket");
    assert_eq!(packets_of(&running.path).len() as u64 + lost, 400);
    let again = reopened(&client, before).await;
    assert_eq!((again.queues.len(), again.queues[0].rebinds), (4, 1));
    let total = again.counters;
    assert_eq!((total.packets, total.dropped_ring), (400 - lost, Some(lost)));
    let sockets = verdict(&again, "sockets");
    assert_eq!(sockets.found.as_deref(), Some("4 of 4 queues"), "{sockets:?}");
    let mut running = start(&client, capture("t", "", 2_000), host.path("g"))
        .await
        .unwrap();
    host.send_flows(400);
    assert_eq!(running.summary().await.packets, 400);
    let queues = status_of(&client, "t").await.queues;
    assert!(queues.iter().all(|q| q.counters.packets > 0), "{queues:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn longer_frames_are_captured_after_the_mtu_is_raised() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    host.ip(&["link", "set", NEAR, "mtu", "9000"]);
    reopened(&client, attachment.status()).await;
    host.ip(&["link", "set", FAR, "mtu", "9000"]);
    let running = start(&client, capture("t", "", 2_000), host.path("f"))
        .await
        .unwrap();
    host.sender(FAR).send(&frame(1, 53, 9014)).unwrap();
    let (_, packets) = running.ended().await;
    assert_eq!(packets.len(), 1);
    assert_eq!(packets[0].bytes, frame(1, 53, 9014));
}

#[tokio::test(flavor = "multi_thread")]
async fn renamed_or_moved_interface_serves_its_new_user() {
    for moved in [false, true] {
        for source in both_sources() {
            let (host, elsewhere) = (TestHost::new(), TestHost::new());
            let _daemon = host.daemon();
            let client = host.client();
            let attachment = attach(&client, source).await;
            let running = start(&client, capture("t", "", 60_000), host.path("f"))
                .await
                .unwrap();
            host.ip(&["link", "set", NEAR, "down"]);
            host.ip(&["link", "set", NEAR, "name", "lan0"]);
            let user = if moved { &elsewhere } else { &host };
            if moved {
                host.ip(&["link", "set", "lan0", "netns", elsewhere.namespace.name()]);
            }
            user.ip(&["link", "set", "lan0", "up"]);
            let (ended, _) = running.ended().await;
            assert_eq!(ended.stop_reason, StopReason::Error);
            let words = if moved { "is gone" } else { "renamed to lan0" };
            assert!(ended.message.unwrap().contains(words));
            let problem = status_of(&client, "t").await.problem.unwrap();
            assert!(problem.contains(words), "{problem}");
            blocking::until_true("its new user has it alone", || {
                !user.shell("ip link show lan0").contains("prog/xdp")
            });
            let dump = user.tcpdump("lan0", &user.path("dump"));
            host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
            assert_eq!(dump.finish(1), [frame(1, 53, 100)]);
            // Another interface takes the name.
            host.namespace.add_veth(&[NEAR], &["far1"]);
            reopened(&client, attachment.status()).await;
            host.sender("far1").send(&frame(2, 53, 100)).unwrap();
            wait_for(&client, "its frames arrive", |s| s.counters.packets == 1).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn another_xdp_program_gets_the_interface_until_it_is_gone() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "", 60_000), host.path("f"))
        .await
        .unwrap();
    let other = foreign_program(&host, &client).await;
    // Otherwise it may look between the two steps, and find no program at all.
    daemon.signal(rustix::process::Signal::STOP);
    detach_program(&host, &format!("bpftool net attach xdpdrv id {other} dev {NEAR}"));
    daemon.signal(rustix::process::Signal::CONT);
    let (ended, _) = running.ended().await;
    assert_eq!(ended.stop_reason, StopReason::Error);
    assert!(
        ended
            .message
            .unwrap()
            .contains(&format!("XDP program {other} of another process"))
    );
    tokio::time::sleep(std::time::Duration::from_millis(2500)).await;
    assert_eq!(program_of(&host, NEAR), other, "it stays");
    let problem = status_of(&client, "t").await.problem.unwrap();
    assert!(problem.contains(&format!("XDP program {other}")), "{problem}");
    host.send_flows(30);
    host.shell(&format!("ip link set {NEAR} xdp off"));
    let again = reopened(&client, attachment.status()).await;
    assert_eq!(again.counters.dropped_ring, Some(30), "what arrived meanwhile");
    host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
    wait_for(&client, "frames arrive again", |s| s.counters.packets == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_capture_goes_on_beside_an_xdp_program_that_takes_packets() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let running = start(&client, capture("t", "", 8_000), host.path("f"))
        .await
        .unwrap();
    let other = foreign_program(&host, &client).await;
    host.shell(&format!("bpftool net attach xdpdrv id {other} dev {NEAR}"));
    let _traffic = Traffic::start(&host, 500);
    let xdp = |s: &AttachmentStatus| verdict(s, "xdp");
    let status = wait_for(&client, "it is reported", |s| xdp(s).state == NicState::Wrong).await;
    assert_eq!(
        xdp(&status).found.unwrap(),
        format!("program {other} of another process")
    );
    let (ended, _) = running.ended().await;
    assert_eq!(ended.stop_reason, StopReason::Duration, "{:?}", ended.message);
    let before = status_of(&client, "t").await;
    assert_eq!((before.rebinds(), before.problem), (0, None));
    host.shell(&format!("ip link set {NEAR} xdp off"));
    wait_for(&client, "frames arrive again", |s| {
        s.counters.packets > before.counters.packets + 100 && xdp(s).state == NicState::Good
    })
    .await;
}

pub fn verdict(status: &AttachmentStatus, item: &str) -> NicVerdict {
    status.nic.iter().find(|v| v.item == item).unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn rx_vlan_is_unknown_on_a_virtual_link_until_a_tagged_frame() {
    const WIRE: &str = "wire0";
    let (host, mirror_host) = (TestHost::new(), TestHost::new());
    // The sending end is in another network namespace, with the offloads that it has by default. Frames are redirected
    // into it, and the kernel keeps the tag of a received frame beside it.
    host.shell(&format!(
        "ethtool -K {FAR} txvlan on tx-vlan-stag-hw-insert on; ip link set {FAR} down; ip link set {FAR} name {WIRE}; \
         ip link set {WIRE} netns {}",
        mirror_host.namespace.name()
    ));
    mirror_host.shell(&format!(
        "ip link set {WIRE} up; tc qdisc add dev {NEAR} clsact; tc filter add dev {NEAR} ingress protocol all \
         u32 match u32 0 0 action mirred egress redirect dev {WIRE}"
    ));
    let _daemon = host.daemon();
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    let rx_vlan = verdict(attachment.status(), "rxVlan");
    assert_eq!(rx_vlan.state, NicState::Unknown, "{rx_vlan:?}");
    let sent = tagged(&frame(1, 53, 100), 7);
    let received = async |file| {
        let running = start(&client, capture("t", "udp", 2_000), host.path(file)).await;
        mirror_host.sender(FAR).send(&sent).unwrap();
        running.unwrap().ended().await.1[0].bytes.clone()
    };
    assert_eq!(received("f").await, frame(1, 53, 100), "the tag was lost");
    let (_, command) = rx_vlan.consequence.split_once("run there: ").unwrap();
    mirror_host.shell(&command.replace("INTERFACE", WIRE));
    assert_eq!(received("g").await, sent);
    wait_for(&client, "it is proved", |s| {
        verdict(s, "rxVlan").state == NicState::Repaired
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_xdp_program_is_attached_again_at_once() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    detach_program(&host, "");
    let again = reopened(&client, attachment.status()).await;
    assert_eq!(xdp_programs(&host), 1);

    // The second time it has to wait, and says so.
    detach_program(&host, "");
    let waiting = wait_for(&client, "it is reported", |s| s.problem.is_some()).await;
    let problem = waiting.problem.unwrap();
    assert!(problem.contains("was removed from near0; retrying"), "{problem}");
    reopened(&client, &again).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn captures_start_while_an_interface_is_reopened() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    // Takes a while to compile.
    let hosts: Vec<_> = (0..45).map(|n| format!("host 192.0.2.{n}")).collect();
    let request = capture("t", &hosts.join(" or "), 1);
    let done = Arc::new(AtomicBool::new(false));
    let requests: Vec<_> = (0..16)
        .map(|number| {
            let (client, done, request) = (host.client(), Arc::clone(&done), request.clone());
            let dir = host.path(&number.to_string());
            std::fs::create_dir(&dir).unwrap();
            tokio::spawn(async move {
                for file in 0.. {
                    if done.load(Ordering::Relaxed) {
                        break;
                    }
                    let running = start(&client, request.clone(), dir.join(file.to_string())).await;
                    running.unwrap().summary().await;
                }
            })
        })
        .collect();
    let mut last = attachment.status().clone();
    for _ in 0..3 {
        detach_program(&host, "");
        last = reopened(&client, &last).await;
    }
    done.store(true, Ordering::Relaxed);
    for request in requests {
        request.await.unwrap();
    }
}

/// Makes an interface that looks free, but whose queue has the socket of another process as long as the result lives.
fn add_busy_interface(host: &TestHost, name: &str, far: &str) -> impl Send + use<> {
    host.namespace.add_veth(&["lan0"], &[far]);
    host.shell("ethtool -K lan0 gro on");
    let owner = host.namespace.spawn(|| {
        let lan0 = trawl_dataplane::MirrorInterface("lan0".parse().unwrap());
        let opened = trawl_dataplane::ring::xdp::open(&lan0, &Default::default()).unwrap();
        let trawl_dataplane::ring::OpenRings { guard, queues, .. } = opened;
        drop(guard);
        queues
    });
    let queues = owner.join().unwrap();
    host.shell(&format!(
        "ip link set lan0 down; ip link set lan0 name {name}; ip link set {name} up"
    ));
    queues
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_reopening_is_reported_and_changes_no_offload() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    host.ip(&["link", "del", NEAR]);
    wait_for(&client, "it is gone", |s| s.problem.is_some()).await;
    let queues = add_busy_interface(&host, NEAR, FAR);
    let refused = wait_for(&client, "the refusal is reported", |s| {
        s.problem.as_deref().is_some_and(|p| p.contains("retrying"))
    })
    .await;
    assert!(refused.problem.unwrap().contains("bind the AF_XDP socket"));
    let changes = LinkMonitor::start(&host, NEAR);
    let joined = attach(&client, mirror(NEAR)).await;
    assert!(joined.status().closed && joined.status().problem.is_some());
    assert_eq!(changes.finish(), "", "a client that joins causes no attempt");
    let gro = host.shell(&format!("ethtool -k {NEAR} | grep generic-receive"));
    assert!(gro.contains(" on"), "{gro}");
    drop(queues);
    reopened(&client, attachment.status()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_requests_leave_a_refused_interface_alone() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let queues = add_busy_interface(&host, "mirror0", "mirror1");
    let request = || Attach::new(tap("t"), mirror("mirror0"));
    let first = refusal(client.attach(request()).await);
    assert!(first.message.contains("bind the AF_XDP socket"), "{first:?}");
    let changes = LinkMonitor::start(&host, "mirror0");
    for _ in 0..10 {
        assert_eq!(refusal(client.attach(request()).await), first);
    }
    assert_eq!(changes.finish(), "");
    drop(queues);
    let attempt = async || client.attach(request()).await.map(drop);
    wait::until("it is attached", attempt, Result::is_ok)
        .await
        .unwrap();
}

#[test]
fn recording_ends_and_waiting_goes_on_when_queues_are_added() {
    let host = TestHost::with_spare_queues(2);
    let recording = Recording::start(
        &host,
        &["--exclusive", "--alone", "--wait", "--duration", "60s", "-o", "f"],
    );
    recording.wait_for("waiting for the trigger");
    host.use_queues(4);
    recording.wait_for("reopened");
    host.send_flows(200);
    recording.signal(rustix::process::Signal::USR1);
    recording.wait_for("recording");
    host.send_flows(200);
    host.ip(&["link", "set", NEAR, "mtu", "9000"]);
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("the MTU of near0 was raised"), "{printed}");
    assert!(packets_of(&host.path("f")).len() >= 200, "{printed}");
}

#[test]
fn unreadable_interface_is_reported_until_it_can_be_read() {
    let host = TestHost::new();
    let recording = Recording::start(&host, &["--alone", "--wait", "--duration", "1s", "-o", "f"]);
    recording.wait_for("waiting for the trigger");
    // Reading needs a socket.
    let limit_files = |limit: &str| {
        let process = format!("--pid={}", recording.child.id());
        run(&["prlimit", &process, &format!("--nofile={limit}:1024")]);
    };
    limit_files("3");
    recording.wait_for("cannot read the state of interface near0: Too many open files");
    limit_files("1024");
    host.ip(&["link", "set", NEAR, "down"]);
    recording.wait_for("link of near0 is down");
    recording.signal(rustix::process::Signal::USR1);
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(0), "{printed}");
}
