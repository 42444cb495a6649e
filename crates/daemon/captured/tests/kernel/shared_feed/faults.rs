//! Readers that stop, crash or write garbage, and requests that the daemon must refuse.

use std::os::fd::AsFd;

use trawl_control::{ErrorCode, SharedFeed};
use trawl_feed::{FeedFiles, Geometry, OpenFeed};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn reader_that_stops_or_writes_garbage_costs_no_capture_a_packet() {
    const FRAMES: u32 = 5000;
    for (queues, writes_garbage) in [(1, false), (1, true), (3, false), (3, true)] {
        let host = TestHost::with_spare_queues(queues);
        let (_daemon, client) = (host.daemon(), host.client());
        let _attachment = attach(&client, mirror(NEAR)).await;
        let geometry = Geometry::new(2, 512 << 10).unwrap();
        let open = OpenFeed::request(&client, feed("rings"), geometry).await.unwrap();
        let running = start(&client, capture("t", "udp", 60_000), host.path("f"))
            .await
            .unwrap();
        let (far, mut random) = (host.sender(FAR), Random::new());
        for number in 0..FRAMES {
            far.send(&frame(number, 1000 + number as u16 % 97, 1000)).unwrap();
            if writes_garbage {
                let words = (0..geometry.cursor_bytes() / 8)
                    .map(|_| random.between(0, u64::MAX) >> random.between(0, 64));
                let bytes: Vec<u8> = words.flat_map(u64::to_ne_bytes).collect();
                rustix::io::pwrite(&open.rings.files.cursors, &bytes, 0).unwrap();
            }
            if number % 500 == 499 {
                wait_for_frames(&client, u64::from(number) + 1).await;
            }
        }
        let is_counted = |feed: &FeedStatus| feed.packets + feed.dropped == u64::from(FRAMES);
        let status = wait_for_feed(&client, "every frame is counted", is_counted).await;
        if !writes_garbage {
            let rings = status.rings.unwrap();
            assert!(
                status.dropped > 3000 && rings.read == 0 && rings.oldest_unread_ns.is_some(),
                "{status:?}"
            );
        }
        running.cancel.cancel().unwrap();
        assert!(running.ended().await.1.iter().map(number_of).eq(0..FRAMES));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn next_reader_continues_where_a_killed_one_has_stopped() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon(), host.client());
    let script = "tcpdump -ni trawl0 -w /dev/null & echo $! >first; wait; exec tcpdump -ni trawl0 -c 300";
    let mut fed = Fed::start(&host, &[], &["sh", "-c", script]).await;
    host.send_flows(100);
    wait_until_read(&client, 100).await;
    let first = fed.output("first");
    run(&["sh", "-c", &format!("kill -STOP {first}")]);
    blocking::until_true("it has stopped", || {
        fs::read_to_string(format!("/proc/{}/stat", first.trim()))
            .unwrap()
            .contains(") T ")
    });
    host.send_flows(300);
    wait_for_feed(&client, "they wait in the ring", |feed| feed.packets == 400).await;
    run(&["sh", "-c", &format!("kill -KILL {first}")]);
    blocking::until("it ends", || fed.command.try_wait().unwrap(), Option::is_some);
    assert!(
        fed.output("stderr").contains("400 packets read, 0 unread"),
        "{}",
        fed.output("stderr")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_name_their_cause() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon(), host.client());
    let _attachment = attach(&client, mirror(NEAR)).await;
    type Change = fn(&mut SharedFeed);
    let cases: [(Change, ErrorCode, &str); 5] = [
        (|r| r.rings = 65, ErrorCode::InvalidBounds, "rings must be"),
        (|r| r.ring_bytes *= 2, ErrorCode::FeedFailed, "allocated bytes"),
        (
            |r| r.feed.selection.cut_off_bytes = Some(1),
            ErrorCode::InvalidBounds,
            "cutOffBytes",
        ),
        (
            |r| r.feed.selection.filter = Some("port".into()),
            ErrorCode::InvalidFilter,
            "",
        ),
        (|r| r.feed.tap = tap("other"), ErrorCode::InterfaceUnavailable, ""),
    ];
    for (change, code, words) in cases {
        let files = FeedFiles::allocate(Geometry::new(1, 1 << 20).unwrap()).unwrap();
        let mut request = SharedFeed {
            feed: feed("rings"),
            rings: 1,
            ring_bytes: 1 << 20,
        };
        change(&mut request);
        let refused = refusal(
            client
                .shared_feed(request, [files.data.as_fd(), files.cursors.as_fd()])
                .await,
        );
        assert!(
            refused.code == code && refused.message.contains(words),
            "{refused:?}"
        );
    }
    assert!(status_of(&client, "t").await.feeds.is_empty());
}
