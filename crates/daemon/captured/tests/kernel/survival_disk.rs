//! Outputs on full and on frozen file systems.

use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use trawl_control::{Capture, StopReason};

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_ends_only_its_own_capture_with_whole_packets() {
    for source in both_sources() {
        let host = TestHost::new();
        let disk = Mount::tmpfs(host.path("disk"), "2m");
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let full = start(&client, capture("t", "", 60_000), disk.0.join("f"))
            .await
            .unwrap();
        let fine = start(&client, capture("t", "", 4_000), host.path("fine"))
            .await
            .unwrap();
        let far = host.sender(FAR);
        for i in 0..3000 {
            far.send(&frame(i, 53, 1400)).unwrap();
            if i % 20 == 0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        let (ended, packets) = full.ended_without_statistics().await;
        assert_eq!(ended.stop_reason, StopReason::Error);
        let message = ended.message.unwrap();
        assert!(message.contains("No space left"), "{message}");
        assert!(
            packets.len() > 500 && ended.balance.lost_writer > 0,
            "{:?}",
            ended.balance
        );
        let whole: Vec<_> = packets.iter().map(number_of).collect();
        assert!(
            whole.iter().copied().eq(0..whole.len() as u32),
            "from the first on, none missing"
        );
        let (ended, packets) = fine.ended().await;
        assert_eq!((ended.stop_reason, packets.len()), (StopReason::Duration, 3000));
        assert_eq!(ended.balance.lost_writer, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_output_affects_only_its_capture_and_counts_losses() {
    for source in both_sources() {
        let host = TestHost::new();
        let disk = Mount::ext4(host.path("disk"), 64);
        let _daemon = host.daemon_with(&["--history", "8Mi"]);
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let request = Capture {
            max_size_bytes: 1 << 30,
            ..capture("t", "", 120_000)
        };
        let stuck = start(&client, request, disk.0.join("f")).await.unwrap();
        let fine = start(&client, capture("t", "", 120_000), host.path("fine"))
            .await
            .unwrap();
        // The writer must have begun before the file system is frozen.
        blocking::until_true("it has begun", || {
            std::fs::metadata(disk.0.join("f")).unwrap().len() > 0
        });
        let frozen = disk.freeze();
        let head = std::fs::metadata(disk.0.join("f")).unwrap().len();
        let far = host.sender(FAR);
        const SENT: u32 = 40_000;
        for i in 0..SENT {
            far.send(&frame(i, 53, 1000)).unwrap();
            if i % 200 == 0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        wait_for(&client, "all are there", |s| {
            s.counters.packets + s.counters.dropped_ring.unwrap() >= u64::from(SENT)
        })
        .await;
        // The file system stays frozen, so a daemon that waited for it would never answer.
        client.status().await.unwrap();
        fine.cancel.cancel().unwrap();
        stuck.cancel.cancel().unwrap();
        let (ended, packets) = fine.ended().await;
        let lost = ended.balance.lost_ring.unwrap() + ended.balance.lost_writer;
        assert_eq!(
            packets.len() as u64 + lost,
            u64::from(SENT),
            "{:?}",
            ended.balance
        );
        assert!(
            lost < u64::from(SENT) / 10,
            "a stuck neighbour must not cost this: {:?}",
            ended.balance
        );
        assert_eq!(
            std::fs::metadata(disk.0.join("f")).unwrap().len(),
            head,
            "this test is about a file that takes nothing"
        );
        drop(frozen);
        let (ended, packets) = stuck.ended().await;
        assert_eq!(ended.stop_reason, StopReason::Cancelled);
        let b = ended.balance;
        assert!(b.adds_up() && b.lost_writer + b.lost_history > 0, "{b:?}");
        assert!(packets.is_sorted_by(|a, b| number_of(a) < number_of(b)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn many_blocked_captures_share_one_memory_limit() {
    let host = TestHost::new();
    let disk = Mount::ext4(host.path("disk"), 64);
    let daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let mut captures = vec![];
    for number in 0..32 {
        let path = disk.0.join(number.to_string());
        captures.push(start(&client, capture("t", "", 120_000), path).await.unwrap());
    }
    let before = status_bytes(daemon.0.id(), "RssAnon");
    let _frozen = disk.freeze();
    let large = frame(1, 53, 1400);
    host.sender(FAR).send_batch(&vec![&large[..]; 7000]).unwrap();
    wait_for(&client, "all are there", |s| s.counters.packets == 7000).await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    let mib = (status_bytes(daemon.0.id(), "RssAnon") - before) >> 20;
    assert!(mib < 40, "{mib} MiB");
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_after_its_window_are_no_loss_of_a_blocked_capture() {
    for source in both_sources() {
        let host = TestHost::new();
        let disk = Mount::ext4(host.path("disk"), 64);
        let _daemon = host.daemon_with(&["--history", "4Mi"]);
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let stuck = start(&client, capture("t", "", 120_000), disk.0.join("f"))
            .await
            .unwrap();
        let frozen = disk.freeze();
        let (far, large) = (host.sender(FAR), frame(1, 53, 1400));
        for batch in 1..=6 {
            far.send_batch(&vec![&large[..]; 5000]).unwrap();
            wait_for(&client, "all are there", |s| s.counters.packets == batch * 5000).await;
            if batch == 3 {
                stuck.cancel.cancel().unwrap();
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
        drop(frozen);
        let balance = stuck.ended().await.0.balance;
        assert!(balance.seen == 15_000 && balance.lost_history > 0, "{balance:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn small_disk_is_not_allocated_ahead() {
    let host = TestHost::new();
    let disk = Mount::ext4(host.path("disk"), 64);
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "", 120_000), disk.0.join("f"))
        .await
        .unwrap();
    let large = frame(1, 53, 1500);
    host.sender(FAR).send_batch(&vec![&large[..]; 3600]).unwrap();
    let file = || running.path.metadata().unwrap();
    blocking::until_true("the packets are written", || file().len() > 5 << 20);
    assert!(file().blocks() * 512 < 6 << 20);
}
