//! Faults of a real node. Each test checks that its fault has happened before it checks the daemon.

use std::time::Duration;

use rustix::process::Signal;
use trawl_control::{Attach, Client, ClientError, ErrorCode, StopReason};
use trawl_fixtures::process::KillOnDrop;

use crate::support::*;

fn is_increasing(packets: &[Packet]) -> bool {
    packets.is_sorted_by(|a, b| number_of(a) < number_of(b))
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_removes_leftover_feed_interfaces_and_nothing_else() {
    let (host, analyzer) = (TestHost::new(), TestHost::new());
    // An interface of another owner with a similar name.
    host.ip(&[
        "link", "add", "trawlf99", "type", "veth", "peer", "name", "stranger",
    ]);
    let mut daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let mut fed = client
        .feed(feed("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
    assert!(analyzer.shell("ip -o link show mon0").contains("UP"));
    daemon.signal(Signal::KILL);
    daemon.0.wait().unwrap();
    fed.closed().await;
    assert!(
        host.shell("ip -o link").contains("trawlf0"),
        "this test is about a leftover"
    );
    assert_eq!(xdp_programs(&host), 0);
    assert!(host.socket().exists(), "a killed daemon leaves its socket");
    let _daemon = host.daemon();
    blocking::until_true("the leftover is gone", || {
        !host.shell("ip -o link").contains("trawlf0")
    });
    assert!(host.shell("ip -o link").contains("trawlf99"));
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _fed = client
        .feed(feed("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn link_flap_loses_only_frames_that_did_not_arrive() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 5_000), host.path("f"))
            .await
            .unwrap();
        let traffic = Traffic::start(&host, 200);
        wait_for_frames(&client, 100).await;
        host.ip(&["link", "set", NEAR, "down"]);
        let down = wait_for(&client, "the link is down", |s| !s.link_up).await;
        host.ip(&["link", "set", NEAR, "up"]);
        wait_for(&client, "frames arrive again", |s| {
            s.link_up && s.counters.packets > down.counters.packets + 20
        })
        .await;
        let (ended, packets) = running.ended().await;
        let sent = traffic.stop();
        assert_eq!(ended.stop_reason, StopReason::Duration, "the capture goes on");
        assert!(is_increasing(&packets), "none twice, none out of order");
        let last = packets.last().map(number_of).unwrap();
        assert!(
            last + 1 > packets.len() as u32,
            "some frames met a link that was down"
        );
        assert!(last < sent && packets.len() > 100, "{} of {sent}", packets.len());
        let status = wait_for(&client, "all is well", |s| s.problem.is_none()).await;
        assert!(status.queues.iter().all(|q| q.rebinds == 0), "a flap is no stall");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_ring_is_reported_and_reopened() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _traffic = Traffic::start(&host, 500);
    let before = wait_for(&client, "frames arrive", |s| s.counters.packets > 50).await;
    let running = start(&client, capture("t", "", 60_000), host.path("f"))
        .await
        .unwrap();
    host.move_link_unnoticed(&daemon);
    let stalled = wait_for(&client, "it is printed", |s| s.problem.is_some()).await;
    assert!(
        stalled
            .problem
            .unwrap()
            .contains("none of them reaches trawl-captured")
    );
    let (ended, packets) = running.ended().await;
    assert_eq!(ended.stop_reason, StopReason::Error);
    assert!(ended.message.unwrap().contains("reopening it"));
    assert!(is_increasing(&packets));
    let again = wait_for(&client, "frames arrive again", |s| {
        s.rebinds() > before.rebinds() && s.queues[0].counters.packets > 50 && s.problem.is_none()
    })
    .await;
    assert_eq!(again.rebinds(), 1);
    assert!(again.counters.dropped_ring > Some(500), "{:?}", again.counters);
    let running = start(&client, capture("t", "", 500), host.path("g"))
        .await
        .unwrap();
    assert!(!running.ended().await.1.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn second_daemon_reports_socket_and_interface_in_use() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let _attachment = attach(&host.client(), mirror(NEAR)).await;
    let mut command = host.command(PROGRAM);
    command
        .args(["serve", "--socket-group", "0", "--socket"])
        .arg(host.socket());
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        printed.contains("another trawl-captured listens at") && printed.contains("captured.sock"),
        "{printed}"
    );
    host.client()
        .status()
        .await
        .expect("the first one is not disturbed");
    // With another socket it runs, and finds the XDP program of the first daemon on the interface.
    let other = host.path("other.sock");
    let mut command = host.command(PROGRAM);
    command
        .args(["serve", "--socket-group", "0", "--socket"])
        .arg(&other);
    let mut second = Daemon(command.stderr(std::process::Stdio::null()).spawn().unwrap());
    blocking::until_true("the second daemon listens", || {
        std::os::unix::net::UnixStream::connect(&other).is_ok()
    });
    let program = host.shell(&format!("ip -j -d link show {NEAR} | jq '.[0].xdp.prog.id'"));
    let request = Attach::new(tap("t"), mirror(NEAR));
    let refused = Client::new(&other).attach(request.clone()).await.unwrap_err();
    let ClientError::Refused(refused) = refused else {
        panic!("{refused}")
    };
    assert_eq!(refused.code, ErrorCode::InterfaceUnavailable);
    assert!(
        refused.message.contains(&format!("program {}", program.trim())),
        "{} has no {program}",
        refused.message
    );
    assert_eq!(xdp_programs(&host), 1, "the program of the first one stays");
    host.client().detach(tap("t")).await.unwrap();
    let _attachment = Client::new(&other).attach(request).await.expect("now it is free");
    second.signal(Signal::TERM);
    assert!(second.0.wait().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn daemon_stopped_repeatedly_counts_its_losses() {
    for source in both_sources() {
        let host = TestHost::new();
        let daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 4_000), host.path("f"))
            .await
            .unwrap();
        let traffic = Traffic::start(&host, 1000);
        for _ in 0..30 {
            daemon.signal(Signal::STOP);
            let stat = format!("/proc/{}/stat", daemon.0.id());
            blocking::until_true("it is stopped", || {
                std::fs::read_to_string(&stat).unwrap().contains(") T ")
            });
            tokio::time::sleep(Duration::from_millis(30)).await;
            daemon.signal(Signal::CONT);
            tokio::time::sleep(Duration::from_millis(30)).await;
        }
        let (ended, packets) = running.ended().await;
        traffic.stop();
        assert_eq!(ended.stop_reason, StopReason::Duration);
        let first = packets.first().map(number_of).unwrap();
        let last = packets.last().map(number_of).unwrap();
        let lost = ended.balance.lost_ring.unwrap() + ended.balance.lost_history + ended.balance.lost_writer;
        assert!(is_increasing(&packets));
        assert!(u64::from(last - first) < packets.len() as u64 + lost, "{ended:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_client_delays_no_other_and_still_gets_its_file() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let recording = Recording::start(&host, &["--duration", "2s", "-o", "f"]);
    recording.wait_for("records into f");
    wait_for(&client, "it has begun", |s| s.active_captures == 1).await;
    recording.signal(Signal::STOP);
    let traffic = Traffic::start(&host, 500);
    let other = start(&client, capture("t", "", 1_000), host.path("g"))
        .await
        .unwrap();
    assert!(other.ended().await.1.len() > 300, "others go on");
    wait_for(&client, "its capture is over", |s| s.active_captures == 0).await;
    traffic.stop();
    recording.signal(Signal::CONT);
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(0), "{printed}");
    assert!(packets_of(&host.path("f")).len() > 300, "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_that_fails_reports_why_and_removes_its_interfaces() {
    let (host, analyzer) = (TestHost::new(), TestHost::new());
    let _daemon = host.daemon();
    let client = host.client();
    let attached = attach(&client, mirror(NEAR)).await;
    let ends = || host.shell("ip -o link").matches("trawlf").count();
    let reason = |error: ClientError| match error {
        ClientError::Refused(refused) if refused.code == ErrorCode::FeedFailed => refused.message,
        other => panic!("{other}"),
    };
    // The analyzer deletes its end.
    let mut fed = client
        .feed(feed("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
    assert_eq!(ends(), 1);
    analyzer.ip(&["link", "del", "mon0"]);
    let why = reason(fed.closed().await);
    assert!(why.contains("was deleted"), "{why}");
    // The captured interface is re-created: the attachment stays open, and the feed must be requested again.
    let mut fed = client
        .feed(feed("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
    host.ip(&["link", "del", NEAR]);
    host.add_link();
    wait_for(&client, "it is open again", |s| {
        s.problem.is_none() && s.ifindex != attached.status().ifindex
    })
    .await;
    let why = reason(fed.closed().await);
    assert!(why.contains("near0 is gone"), "{why}");
    let mut fed = client
        .feed(feed("mon1"), analyzer.namespace.open())
        .await
        .unwrap();
    host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
    wait_for(&client, "the copy went out", |s| {
        s.feeds.iter().any(|f| f.packets == 1)
    })
    .await;
    client.detach(tap("t")).await.unwrap();
    let why = reason(fed.closed().await);
    assert!(why.contains("detached"), "{why}");
    blocking::until_true("nothing is left", || ends() == 0);
    assert!(!analyzer.shell("ip -o link").contains("mon"));
}

#[tokio::test(flavor = "multi_thread")]
async fn closed_output_pipes_end_neither_recording_nor_daemon() {
    let host = TestHost::new();
    let mut command = host.command(PROGRAM);
    command
        .args(["serve", "--socket-group", "0", "--socket"])
        .arg(host.socket());
    command
        .env("RUST_LOG", "trace")
        .stderr(std::process::Stdio::piped());
    let mut daemon = Daemon(command.spawn().unwrap());
    drop(daemon.0.stderr.take());
    blocking::until_true("the daemon listens", || {
        std::os::unix::net::UnixStream::connect(host.socket()).is_ok()
    });
    let client = host.client();
    for source in both_sources() {
        let _attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 1_000), host.path("f"))
            .await
            .unwrap();
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        assert_eq!(running.ended().await.1.len(), 1);
        std::fs::remove_file(host.path("f")).unwrap();
        client.detach(tap("t")).await.unwrap();
    }
    let mut command = host.command(PROGRAM);
    command.args([
        "record",
        "--alone",
        "--exclusive",
        "-i",
        NEAR,
        "--pre",
        "1s",
        "--duration",
        "1s",
        "-o",
    ]);
    command.arg(host.path("g")).arg("--socket").arg(host.socket());
    command.stderr(std::process::Stdio::piped());
    let mut recording = KillOnDrop::spawn(command.stdout(std::process::Stdio::piped()));
    drop(recording.stderr.take());
    drop(recording.stdout.take());
    assert!(recording.wait().unwrap().success());
    assert_eq!(packets_of(&host.path("g")).len(), 0);
    // `watch` ends when its output is closed.
    let mut command = host.command(PROGRAM);
    command
        .args(["watch", "--interface", NEAR, "--node"])
        .stdout(std::process::Stdio::piped());
    let mut watching = KillOnDrop::spawn(&mut command);
    drop(watching.stdout.take());
    let status = blocking::until_some("watch ends", || watching.try_wait().unwrap());
    assert!(status.success());
    daemon.signal(Signal::HUP);
    assert!(
        daemon.0.wait().unwrap().success(),
        "a terminal that goes stops it in order"
    );
}
