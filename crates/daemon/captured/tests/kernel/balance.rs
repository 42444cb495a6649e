//! The loss balance accounts for every frame, also under overload.

use std::time::Duration;

use rustix::process::Signal;
use trawl_control::{Capture, Source, StopReason};
use trawl_traffic::frame::Shape;
use trawl_traffic::numbered::{self, NumberedFrames};
use trawl_traffic::pace::Plan;

use crate::support::*;

/// Sends numbered frames as fast as possible from the far end.
fn flood(host: &TestHost, size: usize, plan: Plan) -> u64 {
    let sender = host.namespace.spawn(move || {
        let shape = Shape {
            needle_every: 100,
            ..Shape::default()
        };
        let frames = NumberedFrames {
            shape,
            sizes: &[size],
            first: 0,
        };
        numbered::send(FAR, &frames, &plan).unwrap().frames
    });
    sender.join().unwrap()
}

async fn overload(source: Source, size: usize) {
    let host = TestHost::new();
    host.shell(&format!("ethtool -K {NEAR} gro on >/dev/null"));
    let daemon = host.daemon_with(&["--history", "4Mi"]);
    let client = host.client();
    let _attachment = attach(&client, source).await;
    let whole = Capture {
        max_size_bytes: 1 << 30,
        ..capture("t", "", 60_000)
    };
    let needle = Capture {
        filter: Some("udp port 9999".into()),
        ..whole.clone()
    };
    let everything = start(&client, whole, host.path("all")).await.unwrap();
    let needles = start(&client, needle, host.path("needles")).await.unwrap();
    let while_running = Plan {
        duration: Some(Duration::from_millis(300)),
        ..Plan::default()
    };
    let mut sent = flood(&host, size, while_running);
    // An AF_PACKET ring has 16 MiB beside the history: 120,000 short frames. The daemon stops while twice as many come,
    // so that the ring overflows on any machine.
    daemon.signal(Signal::STOP);
    let while_stopped = Plan {
        count: Some(250_000),
        ..Plan::default()
    };
    sent += flood(&host, size, while_stopped);
    daemon.signal(Signal::CONT);
    sent += flood(&host, size, while_running);
    // On a busy machine the kernel's own thread still has some to deliver.
    tokio::time::sleep(Duration::from_millis(500)).await;
    everything.cancel.cancel().unwrap();
    needles.cancel.cancel().unwrap();
    let (ended, packets) = everything.ended().await;
    let (some, found) = needles.ended().await;
    let b = ended.balance;
    println!("sent {sent}, {size} bytes: {b:?}; needles {:?}", some.balance);
    assert!(b.adds_up() && some.balance.adds_up());
    assert_eq!(packets.len() as u64, b.written);
    assert_eq!(found.len() as u64, some.balance.written);
    assert_eq!(
        some.balance.lost_writer, 0,
        "who wants little loses nothing because another wants much"
    );
    // A machine that writes faster than this test expects fills the largest file there may be.
    if ended.stop_reason != StopReason::Size {
        assert_eq!(b.seen, some.balance.seen);
    }
    let b = some.balance;
    let status = status_of(&client, "t").await;
    let c = status.counters;
    assert_eq!(c.packets, b.seen, "all came in the window");
    assert!(sent > c.packets, "{sent} were no more than could be taken");
    assert!(c.dropped_ring.unwrap() > 0, "the ring had room for all");
    assert_eq!(c.dropped_ring, b.lost_ring);
    if let Some(offered) = status.queues[0].offered {
        assert_eq!(
            offered,
            c.packets + c.dropped_ring.unwrap(),
            "the program counts for itself"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn balance_adds_up_under_overload() {
    for source in both_sources() {
        for size in [60, 1500] {
            overload(source.clone(), size).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sixty_four_captures_at_once_each_get_all_their_packets() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let mut all = Vec::new();
        for i in 0..64 {
            // Half of the captures share a filter; each of the others has its own.
            let filter = match i % 2 {
                0 => "udp port 99".to_owned(),
                _ => format!("udp port 99 and greater {}", 61 + i),
            };
            let path = host.path(&format!("{i}"));
            all.push(start(&client, capture("t", &filter, 2_500), path).await.unwrap());
        }
        let load = Load::start(&host, 15_000);
        tokio::time::sleep(Duration::from_secs(1)).await;
        let sent = load.stop();
        let wanted: Vec<_> = (0..sent).step_by(100).collect();
        let mut judged = 0;
        for (i, running) in all.into_iter().enumerate() {
            let (ended, packets) = running.ended().await;
            assert_eq!(ended.stop_reason, StopReason::Duration);
            assert_eq!(ended.balance.lost_writer, 0);
            if ended.balance.lost_ring == Some(0) {
                judged += 1;
                let least = if i % 2 == 0 { 0 } else { 61 + i };
                let numbers: Vec<_> = packets.iter().map(number_of).collect();
                let long = |n: &u32| length_of(*n) >= least;
                assert_eq!(numbers, wanted.iter().copied().filter(long).collect::<Vec<_>>());
                assert_eq!(ended.balance.seen, u64::from(sent));
            }
        }
        assert!(judged > 32, "only {judged} of 64 lost nothing in the ring");
    }
}
