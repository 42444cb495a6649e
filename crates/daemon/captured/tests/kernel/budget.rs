//! What the daemon costs: memory while everything is in use, CPU while nothing arrives.

use std::time::Duration;

use crate::support::*;

const HISTORY: u64 = 64 << 20;
/// Frames that the kernel receives into.
const RESERVE: u64 = 32 << 20;
/// Everything else.
const REST: u64 = 30 << 20;
/// Copied packets that wait for the writer of one capture.
const WAITING: u64 = 16 << 20;

/// User and system time of all threads, in hundredths of a second.
fn ticks(process: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let fields: Vec<_> = stat
        .rsplit(')')
        .next()
        .unwrap()
        .split_ascii_whitespace()
        .collect();
    fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_use_is_history_size_and_thirty_mebibytes() {
    for source in both_sources() {
        let host = TestHost::new();
        let daemon = host.daemon_with(&["--history", "64Mi"]);
        let client = host.client();
        let process = daemon.0.id();
        let bare = status_bytes(process, "VmRSS");
        let _attachment = attach(&client, source.clone()).await;
        let running = start(&client, capture("t", "", 8_000), host.path("f"))
            .await
            .unwrap();
        let far = host.sender(FAR);
        for i in 0..100_000 {
            far.send(&frame(i, 53, 1000)).unwrap();
            // The receive ring has room for so many, however slow the daemon is.
            if i % 10_000 == 0 {
                wait_for_frames(&client, i.into()).await;
            }
        }
        let status = wait_for(&client, "the history is full", |s| s.counters.packets > 60_000).await;
        let history = status.history.unwrap();
        let used = status_bytes(process, "VmHWM");
        println!("{source:?}: {bare} bytes bare, {used} at most, history {history:?}");
        assert!(
            history.packets > 10_000,
            "this test is about memory in use: {history:?}"
        );
        assert!(used < HISTORY + RESERVE + REST + WAITING, "{used} bytes");
        running.ended().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_daemon_uses_little_cpu() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let client = host.client();
    let _mirror = attach(&client, mirror(NEAR)).await;
    let other = trawl_control::Attach::new(tap("other"), node(FAR));
    let _node = client.attach(other).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = ticks(daemon.0.id());
    tokio::time::sleep(Duration::from_secs(10)).await;
    let spent = ticks(daemon.0.id()) - before;
    println!("{spent} hundredths of a second in 10 s, for two attachments");
    // One percent is the goal; the bound leaves room for a machine that is busy with other things.
    assert!(spent <= 30, "{spent} hundredths of a second in 10 s");
}
