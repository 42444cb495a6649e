use std::time::Duration;

use rustix::process::Signal;
use trawl_control::{Attach, Capture, ChecksumAlgorithm, ErrorCode, Reply, StopReason};

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn disconnect_ends_only_the_capture_of_that_client() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let left = start(&client, capture("t", "", 60_000), host.path("left"))
            .await
            .unwrap();
        let other = start(&client, capture("t", "", 2_000), host.path("other"))
            .await
            .unwrap();
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        wait_for(&client, "the packet arrived", |s| s.counters.packets == 1).await;
        drop(left.replies);
        wait_for(&client, "one capture is left", |s| s.active_captures == 1).await;
        blocking::until_true("the file is finished", || is_finished(&host.path("left")));
        assert_eq!(packets_of(&host.path("left")).len(), 1);
        assert_eq!(other.ended().await.0.stop_reason, StopReason::Duration);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn half_close_cancels_capture_and_still_returns_summary() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "", 60_000), host.path("f"))
        .await
        .unwrap();
    host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
    wait_for(&client, "the packet arrived", |s| s.counters.packets == 1).await;
    running.cancel.cancel().unwrap();
    let (ended, packets) = running.ended().await;
    assert_eq!((ended.stop_reason, packets.len()), (StopReason::Cancelled, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_daemon_leaves_no_xdp_program_and_restart_attaches() {
    let host = TestHost::new();
    let mut daemon = host.daemon();
    let client = host.client();
    let mut attached = attach(&client, mirror(NEAR)).await;
    assert_eq!(xdp_programs(&host), 1);
    let running = start(&client, capture("t", "", 60_000), host.path("f"))
        .await
        .unwrap();
    daemon.signal(Signal::KILL);
    daemon.0.wait().unwrap();
    let mut replies = running.replies;
    assert!(
        replies.next().await.is_err(),
        "a capture whose daemon died is no success"
    );
    attached.closed().await;
    blocking::until_true("the program is gone", || xdp_programs(&host) == 0);
    let _daemon = host.daemon();
    let attached = attach(&client, mirror(NEAR)).await;
    assert_eq!(attached.status().mode, trawl_control::CaptureMode::Copy);
    assert_eq!(xdp_programs(&host), 1);
    client.detach(tap("t")).await.unwrap();
    assert_eq!(xdp_programs(&host), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_finishes_files_and_removes_socket_and_programs() {
    for source in both_sources() {
        let host = TestHost::new();
        let mut daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 60_000), host.path("f"))
            .await
            .unwrap();
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        wait_for(&client, "the packet arrived", |s| s.counters.packets == 1).await;
        daemon.signal(Signal::TERM);
        let (ended, packets) = running.ended().await;
        assert_eq!((ended.stop_reason, packets.len()), (StopReason::Error, 1));
        assert!(ended.message.unwrap().contains("stopping"));
        assert!(daemon.0.wait().unwrap().success());
        assert!(!host.socket().exists());
        assert_eq!(xdp_programs(&host), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn attachment_and_counters_survive_a_short_disconnect() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let attached = attach(&client, mirror(NEAR)).await;
    let first = attached.status().clone();
    host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
    wait_for(&client, "the packet arrived", |s| s.counters.packets == 1).await;
    drop(attached);
    tokio::time::sleep(Duration::from_millis(1500)).await;
    let again = attach(&client, mirror(NEAR)).await;
    assert_eq!(again.status().attached_at_ns, first.attached_at_ns);
    assert_eq!(again.status().counters.packets, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_interface_serves_one_tap_and_node_interface_many() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let attached = attach(&client, mirror(NEAR)).await;
    for source in [mirror(NEAR), node(NEAR)] {
        let refused = client
            .attach(Attach::new(tap("second"), source))
            .await
            .unwrap_err();
        let trawl_control::ClientError::Refused(refused) = refused else {
            panic!("{refused}")
        };
        assert_eq!(refused.code, ErrorCode::InterfaceConflict);
        assert!(refused.message.contains("trawl-system/t"), "{}", refused.message);
    }
    // An attachment without clients is replaced at once.
    drop(attached);
    let request = Attach::new(tap("second"), mirror(NEAR));
    // The daemon must see the disconnect first. An attachment that is not replaced stays for 30 s.
    let wait = Wait::new("the attachment is replaced").within(Duration::from_secs(20));
    let second = wait.until(async || client.attach(request.clone()).await, Result::is_ok);
    let second = second.await.unwrap().unwrap();
    assert_eq!(client.status().await.unwrap().attachments.len(), 1);
    let a = client.attach(Attach::new(tap("a"), node(FAR))).await.unwrap();
    let b = client.attach(Attach::new(tap("b"), node(FAR))).await.unwrap();
    assert_eq!(client.status().await.unwrap().attachments.len(), 3);
    drop((second, a, b));
}

#[tokio::test(flavor = "multi_thread")]
async fn link_down_is_a_problem_until_the_link_is_up() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        assert!(status_of(&client, "t").await.link_up);
        host.ip(&["link", "set", NEAR, "down"]);
        let down = wait_for(&client, "the link is down", |s| !s.link_up).await;
        assert!(down.problem.unwrap().contains("is down"));
        host.ip(&["link", "set", NEAR, "up"]);
        wait_for(&client, "the link is up", |s| s.link_up && s.problem.is_none()).await;
        let running = start(&client, capture("t", "", 2_500), host.path("f"))
            .await
            .unwrap();
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        assert_eq!(
            running.ended().await.1.len(),
            1,
            "frames arrive again after the flap"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_interface_ends_captures_and_is_reopened_when_recreated() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let attached = attach(&client, source).await;
        let running = start(&client, capture("t", "", 60_000), host.path("f"))
            .await
            .unwrap();
        host.ip(&["link", "del", NEAR]);
        let (ended, _) = running.ended().await;
        assert_eq!(ended.stop_reason, StopReason::Error);
        assert!(ended.message.unwrap().contains("is gone"));
        let gone = status_of(&client, "t").await;
        assert!(gone.problem.unwrap().contains("is gone"));
        let refused = start(&client, capture("t", "", 2_500), host.path("g"))
            .await
            .map(|_| ())
            .unwrap_err();
        assert_eq!(refused.code, ErrorCode::InterfaceUnavailable);
        host.add_link();
        wait_for(&client, "it is open again", |s| {
            s.problem.is_none() && s.ifindex != attached.status().ifindex
        })
        .await;
        let running = start(&client, capture("t", "", 2_500), host.path("h"))
            .await
            .unwrap();
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        assert_eq!(running.ended().await.1.len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn interface_that_returns_with_its_old_ifindex_is_reopened() {
    for source in both_sources() {
        let (host, elsewhere) = (TestHost::new(), TestHost::new());
        elsewhere.ip(&["link", "del", NEAR]);
        let _daemon = host.daemon();
        let client = host.client();
        let attached = attach(&client, source).await;
        host.ip(&["link", "set", NEAR, "netns", elsewhere.namespace.name()]);
        wait_for(&client, "it is gone", |s| {
            s.problem.as_deref().is_some_and(|p| p.contains("is gone"))
        })
        .await;
        elsewhere.ip(&["link", "set", NEAR, "netns", host.namespace.name()]);
        host.ip(&["link", "set", NEAR, "up"]);
        wait_for(&client, "it is back", |s| s.link_up && s.problem.is_none()).await;
        assert_eq!(
            status_of(&client, "t").await.ifindex,
            attached.status().ifindex,
            "this test is about the same number"
        );
        let running = start(&client, capture("t", "", 2_500), host.path("f"))
            .await
            .unwrap();
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        assert_eq!(running.ended().await.1.len(), 1, "frames arrive again");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_four_capabilities_are_enough_and_too_few_are_explained() {
    let host = TestHost::new();
    let serve = |capabilities: &str| {
        let mut command = host.command("setpriv");
        command
            .arg(format!("--bounding-set=-all{capabilities}"))
            .arg(format!("--inh-caps=-all{capabilities}"));
        command
            .arg(PROGRAM)
            .arg("serve")
            .arg("--socket")
            .arg(host.socket())
            .args(["--socket-group", "0"]);
        command
    };
    let daemon = host.start_daemon(serve(",+net_raw,+net_admin,+bpf,+ipc_lock"));
    let client = host.client();
    for source in both_sources() {
        let _attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 2_500), host.path("f"))
            .await
            .unwrap();
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        assert_eq!(running.ended().await.1.len(), 1);
        std::fs::remove_file(host.path("f")).unwrap();
        client.detach(tap("t")).await.unwrap();
    }
    drop(daemon);
    let _daemon = host.start_daemon(serve(""));
    for source in both_sources() {
        let refused = client
            .attach(Attach::new(tap("t"), source))
            .await
            .unwrap_err()
            .to_string();
        assert!(refused.contains("CAP_NET_RAW"), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn progress_comes_about_once_a_second_and_grows() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let mut running = start(&client, capture("t", "", 3_200), host.path("f"))
        .await
        .unwrap();
    let far = host.sender(FAR);
    let mut seen = Vec::new();
    loop {
        far.send(&frame(seen.len() as u32, 53, 1000)).unwrap();
        match running.replies.next().await.unwrap() {
            Some(Reply::Progress(p)) => seen.push(p),
            Some(Reply::Ended(_)) => break,
            other => panic!("{other:?}"),
        }
    }
    assert!((2..=3).contains(&seen.len()), "{seen:?}");
    assert!(
        seen.is_sorted_by(|a, b| a.bytes < b.bytes && a.packets < b.packets),
        "{seen:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_of_many_taps_with_their_verdicts_arrives_whole() {
    let host = TestHost::new();
    let _daemon = host.daemon_with(&["--history", "0"]);
    let client = host.client();
    let mut attached = Vec::new();
    for i in 0..24 {
        let request = Attach::new(tap(&format!("t{i}")), node(NEAR));
        attached.push(client.attach(request).await.unwrap());
    }
    let status = client.status().await.unwrap();
    let size = serde_json::to_vec(&status).unwrap().len();
    assert!(
        size > trawl_control::MAX_MESSAGE_BYTES,
        "this test is about a long status, not {size} bytes"
    );
    assert_eq!(status.attachments.len(), 24);
    assert!(status.attachments.iter().all(|a| !a.nic.is_empty()));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_capture_reports_the_checksum_that_it_asked_for() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, both_sources()[0].clone()).await;
    for checksum in [ChecksumAlgorithm::Sha256, ChecksumAlgorithm::Crc32] {
        let request = Capture {
            checksum,
            ..capture("t", "", 300)
        };
        let running = start(&client, request, host.path(&format!("{checksum:?}"))).await;
        host.sender(FAR).send(&frame(1, 53, 1000)).unwrap();
        let (ended, packets) = running.unwrap().ended().await;
        assert_eq!((ended.checksum.algorithm(), packets.len()), (checksum, 1));
    }
}
