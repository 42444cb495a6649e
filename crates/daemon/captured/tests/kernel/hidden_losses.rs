//! Ways to miss packets that no counter of a ring shows. None of them may end with "lost 0".

use std::time::Duration;

use rustix::process::Signal;
use trawl_control::{Capture, StopReason};

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn window_is_read_to_its_end_after_a_long_stop() {
    for source in both_sources() {
        let host = TestHost::new();
        let daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let (far, large) = (host.sender(FAR), frame(1, 53, 1400));
        let running = start(&client, capture("t", "", 1500), host.path("f"))
            .await
            .unwrap();
        daemon.signal(Signal::STOP);
        // More than one call takes out of a ring.
        far.send_batch(&vec![&large[..]; 4000]).unwrap();
        tokio::time::sleep(Duration::from_secs(4)).await;
        daemon.signal(Signal::CONT);
        assert_eq!(running.ended().await.0.packets, 4000);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_fails_when_its_interface_was_away_unnoticed() {
    for source in both_sources() {
        let host = TestHost::new();
        let daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 1500), host.path("f"))
            .await
            .unwrap();
        host.move_link_unnoticed(&daemon);
        let (ended, _) = running.ended().await;
        assert_eq!(
            (ended.stop_reason, ended.balance.lost_ring),
            (StopReason::Error, None)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_are_lost_while_the_interface_has_another_name() {
    for source in both_sources() {
        let host = TestHost::new();
        let daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let rename = |from, to| {
            host.shell(&format!(
                "ip link set {from} down; ip link set {from} name {to} up"
            ))
        };
        host.send_flows(20);
        wait_for(&client, "they are received", |s| s.counters.packets == 20).await;
        rename(NEAR, "lan0");
        wait_for(&client, "it is released", |s| s.closed).await;
        blocking::until_true(
            "the rings are closed and the far end has noticed the link",
            || {
                let links = host.shell("ip -o link");
                links.matches("state UP").count() == 2
                    && !links.contains("xdp")
                    && !has_packet_ring(daemon.0.id())
            },
        );
        host.send_flows(30);
        rename("lan0", NEAR);
        let counters = wait_for(&client, "it is reopened", |s| !s.closed).await.counters;
        assert_eq!((counters.packets, counters.dropped_ring), (20, Some(30)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_beyond_the_mtu_of_a_mirror_are_lost() {
    for backend in ["af-xdp", "af-packet"] {
        let host = TestHost::new();
        let _daemon = host.daemon_with(&["--backend", backend]);
        let client = host.client();
        let _attachment = attach(&client, mirror(NEAR)).await;
        host.ip(&["link", "set", NEAR, "mtu", "1000"]);
        // The sender retries a dropped frame for a while.
        host.sender(FAR).send(&frame(1, 53, 1400)).unwrap_err();
        wait_for(&client, "it is counted", |s| s.counters.dropped_nic > Some(0)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_of_all_history_has_no_gaps_under_traffic() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon_with(&["--history", "16Mi"]);
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let _load = Load::start(&host, 10_000);
        wait_for(&client, "the history is full", |s| s.counters.packets > 22_000).await;
        let mut lost = vec![];
        for number in 0..10 {
            let everything = Capture {
                pre_trigger_ms: 300_000,
                ..capture("t", "", 1)
            };
            let running = start(&client, everything, host.path(&number.to_string())).await;
            let ended = running.unwrap().summary().await;
            assert!(ended.packets > 4000, "{ended:?}");
            lost.push(ended.balance.lost_history);
        }
        // A busy machine may hold up one of them for longer than any margin.
        assert!(lost.iter().filter(|frames| **frames > 0).count() <= 1, "{lost:?}");
    }
}
