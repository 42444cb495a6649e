//! How many packets the history holds, and how much memory it takes for them.

use std::ops::Range;

use trawl_control::{Attach, Capture, Client, Source};
use trawl_fixtures::wait;

use crate::support::*;

/// Fits into the receive buffers of one of eight queues.
const BURST: usize = 1500;

/// Sends packets of 512 bytes, each with the source port that `flow` names, no faster than they are received.
async fn send(host: &TestHost, client: &Client, numbers: Range<u32>, flow: impl Fn(u32) -> u16) {
    let far = host.sender(FAR);
    for burst in Vec::from_iter(numbers).chunks(BURST) {
        for &number in burst {
            let mut frame = frame(number, 53, 512);
            frame[34..36].copy_from_slice(&flow(number).to_be_bytes());
            far.send(&frame).unwrap();
        }
        wait_for_frames(client, u64::from(burst[burst.len() - 1]) + 1).await;
    }
}

/// 120,000 packets are six seconds at 20,000 a second.
async fn holds_six_seconds_while_the_load_moves(source: Source, option: &str) {
    const SENT: u32 = 180_000;
    let host = TestHost::with_queues(8, 1500);
    let _daemon = host.daemon_with(&["--history=64Mi", option]);
    let client = host.client();
    let _attachment = attach(&client, source).await;
    send(&host, &client, 0..30_000, |number| 1024 + number as u16 % 256).await;
    let young = wait_for(&client, "it is reported", |s| {
        s.history.is_some_and(|h| h.packets == 30_000)
    })
    .await;
    assert!(!young.history.unwrap().is_full);
    assert!(young.queues.iter().all(|queue| queue.counters.packets > 0));
    send(&host, &client, 30_000..80_000, |number| {
        1024 + number as u16 % 256
    })
    .await;
    send(&host, &client, 80_000..SENT, |number| (number / 40_000) as u16).await;
    let full = wait_for(&client, "it is full", |s| s.history.is_some_and(|h| h.is_full)).await;
    let history = full.history.unwrap();
    assert_eq!(
        (history.budget_bytes, history.used_bytes),
        (64 << 20, Some(64 << 20))
    );
    assert_eq!(
        (history.receive_buffer_bytes, history.feed_ring_bytes),
        (Some(32 << 20), Some(0))
    );

    let past = Capture {
        pre_trigger_ms: 300_000,
        snaplen: 64,
        ..capture("t", "", 100)
    };
    let running = start(&client, past, host.path("f")).await.unwrap();
    let (ended, packets) = running.ended().await;
    assert_eq!(
        (ended.balance.lost_history, ended.balance.lost_ring),
        (0, Some(0))
    );
    let mut numbers = Vec::from_iter(packets.iter().map(number_of));
    numbers.sort_unstable();
    assert!(numbers.len() >= 120_000, "{} packets", numbers.len());
    assert!(numbers.iter().copied().eq(numbers[0]..SENT));
}

#[tokio::test(flavor = "multi_thread")]
async fn default_history_holds_six_seconds_with_af_xdp() {
    holds_six_seconds_while_the_load_moves(mirror(NEAR), "--backend=af-xdp").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn default_history_holds_six_seconds_with_af_packet() {
    holds_six_seconds_while_the_load_moves(mirror(NEAR), "--backend=af-packet").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn default_history_holds_six_seconds_on_a_node_interface() {
    holds_six_seconds_while_the_load_moves(node(NEAR), "--node-threads=8").await;
}

fn with_age(name: &str, source: Source, mebibytes: u64, history_ms: u64) -> Attach {
    Attach {
        history_bytes: Some(mebibytes << 20),
        history_ms: Some(history_ms),
        ..Attach::new(tap(name), source)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn history_with_an_age_takes_memory_only_while_it_needs_it() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let client = host.client();
    let resident = || status_bytes(daemon.0.id(), "RssAnon");
    let _attachment = client
        .attach(with_age("t", node(NEAR), 1024, 5000))
        .await
        .unwrap();
    let empty = resident();
    assert!(empty < 32 << 20, "{empty} bytes");
    send(&host, &client, 0..30_000, |_| 1).await;
    assert!(resident() > empty + (8 << 20));
    let expired = wait_for(&client, "the packets have expired", |s| {
        s.history.is_some_and(|h| h.packets < 300)
    })
    .await;
    let history = expired.history.unwrap();
    assert_eq!((history.is_full, history.max_age_ms), (true, Some(5000)));
    assert!(history.complete_from_ns + 5_000_000_000 < trawl_dataplane::clock::realtime_ns());
    wait::until(
        "the memory is given back",
        async || resident(),
        |bytes| *bytes < empty + (4 << 20),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_that_an_age_may_still_need_is_given_to_no_other_tap() {
    let host = TestHost::new();
    let cgroup = Cgroup::with_memory_limit(300 << 20);
    let mut command = host.daemon_command(&[]);
    cgroup.enter(&mut command);
    let _daemon = host.start_daemon(command);
    let client = host.client();
    let _first = client
        .attach(with_age("t", node(NEAR), 128, 10_000))
        .await
        .unwrap();
    let refusal = refusal(client.attach(with_age("other", node(FAR), 128, 10_000)).await);
    assert!(refusal.message.contains("it takes 128 MiB"), "{refusal:?}");
    client
        .attach(with_age("other", node(FAR), 64, 10_000))
        .await
        .unwrap();
}
