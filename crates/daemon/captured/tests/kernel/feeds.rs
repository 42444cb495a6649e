//! Feeds of taps with several receive queues.

use crate::support::*;

/// Threads of a process with this name.
fn threads(process: u32, name: &str) -> usize {
    let names = run(&["sh", "-c", &format!("cat /proc/{process}/task/*/comm")]);
    names.lines().filter(|line| *line == name).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_queue_has_a_sender_when_conversations_stay_on_one_queue() {
    // The kernel distributes the frames of a node tap by conversation. How a veth does it is not known.
    for (source, senders) in [(node(NEAR), 3), (mirror(NEAR), 1)] {
        let (host, analyzer) = (TestHost::with_spare_queues(3), TestHost::new());
        let daemon = host.daemon_with(&["--node-threads", "3"]);
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let _fed = client
            .feed(feed("mon0"), analyzer.namespace.open())
            .await
            .unwrap();
        let queues = analyzer.shell("ls -d /sys/class/net/mon0/queues/rx-*");
        assert_eq!(queues.lines().count(), 3, "{queues}");
        host.send_flows(300);
        wait_for(&client, "the analyzer has all", |s| {
            s.feeds.iter().any(|f| (f.packets, f.dropped) == (300, 0))
        })
        .await;
        assert_eq!(threads(daemon.0.id(), "trawl-feed"), senders);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn analyzer_gets_the_frames_of_all_queues_in_order() {
    const FRAMES: u32 = 1_000;
    let (host, analyzer) = (TestHost::with_spare_queues(3), TestHost::new());
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _fed = client
        .feed(feed("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
    let tcpdump = analyzer.tcpdump("mon0", &analyzer.path("f"));
    host.send_flows(FRAMES);
    let seen = tcpdump.finish(FRAMES as usize);
    assert!(seen.into_iter().eq((0..FRAMES).map(frame_of_flow)));
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_ends_when_the_mtu_of_its_tap_is_raised() {
    for source in both_sources() {
        let (host, analyzer) = (TestHost::new(), TestHost::new());
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let mut fed = client
            .feed(feed("mon0"), analyzer.namespace.open())
            .await
            .unwrap();
        let before = host.shell(&format!("cat /sys/class/net/{NEAR}/mtu"));
        host.ip(&["link", "set", NEAR, "mtu", "9000"]);
        let closed = tokio::time::timeout(wait::TIMEOUT, fed.closed());
        let reason = closed.await.unwrap().to_string();
        assert!(
            reason.contains(&format!("raised from {} to 9000", before.trim())),
            "{reason}"
        );
    }
}
