//! A capture from disk, memory and the wire has the same packets as one that ran all the time.

use std::collections::BTreeMap;

use trawl_control::{Reservation, Source};

use super::*;

const WINDOWS: usize = 200;
const AT_ONCE: usize = 10;

/// Packets of two queues with the same stamp have no order.
fn sorted<'a>(packets: impl Iterator<Item = &'a Packet>) -> Vec<(u64, u32)> {
    let mut found: Vec<_> = packets
        .map(|packet| (packet.stamp_ns, number_of(packet)))
        .collect();
    found.sort_unstable();
    found
}

async fn random_windows(host: TestHost, source: Source) {
    let _daemon = daemon(&host, &host.path("history"), &["--disk-history=1Gi"]);
    let client = host.client();
    let _attachment = attach(&client, source).await;
    let live = start_live(&host).await;
    let load = Load::start(&host, 8_000);
    let began = wait_until_recycled(&client).await;
    wait_until_recycled(&client).await;
    let (mut random, mut windows, mut kinds) = (Random::new(), Vec::new(), BTreeMap::new());
    for _ in 0..WINDOWS / AT_ONCE {
        let memory_ns = realtime_ns() - status_of(&client, "t").await.history.unwrap().complete_from_ns;
        let mut running = Vec::new();
        for _ in 0..AT_ONCE {
            let ago_ns = random.between(0, 2) * random.between(0, memory_ns * 3 / 2);
            let pre_ns = random
                .between(0, memory_ns * 3 / 2)
                .min((realtime_ns() - began).saturating_sub(ago_ns));
            let filter = ["", "udp port 99"][random.between(0, 2) as usize];
            let request = Capture {
                trigger_ns: Some(realtime_ns() - ago_ns),
                pre_trigger_ms: pre_ns / MILLISECOND,
                ..from_the_start(filter, random.between(1, 200))
            };
            let end_ns = request.trigger_ns.unwrap() + request.duration_ms * MILLISECOND;
            running.push((
                start(&client, request, new_file(&host)).await.unwrap(),
                end_ns,
                filter,
            ));
        }
        for (running, end_ns, filter) in running {
            let started = running.started.clone();
            assert_eq!(started.covered_from_ns, started.requested_from_ns);
            let (ended, packets) = running.ended().await;
            let balance = ended.balance;
            assert_eq!(
                (balance.lost_history, balance.lost_writer, balance.lost_ring),
                (0, 0, Some(0)),
                "{ended:?}"
            );
            let kind = match ended.disk {
                None => "memory",
                Some(disk) if disk.until_ns == end_ns => "disk",
                Some(_) if end_ns < started.started_at_ns => "disk and memory",
                Some(_) => "disk, memory and live",
            };
            *kinds.entry(kind).or_insert(0) += 1;
            windows.push((
                started.covered_from_ns..end_ns,
                filter,
                balance.seen,
                sorted(packets.iter()),
            ));
        }
    }
    wait_for_frames(&client, load.stop().into()).await;
    let all = finish_live(live).await;
    for (window, filter, seen, got) in windows {
        let inside = sorted(all.iter().filter(|packet| window.contains(&packet.stamp_ns)));
        assert_eq!(seen, inside.len() as u64);
        let wanted: Vec<_> = inside
            .into_iter()
            .filter(|(_, number)| filter.is_empty() || number % 100 == 0)
            .collect();
        assert!(got == wanted, "{} packets instead of {}", got.len(), wanted.len());
    }
    println!("{kinds:?}");
    assert_eq!(kinds.len(), 4, "{kinds:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn random_windows_are_exact_on_a_mirror_with_two_queues() {
    random_windows(TestHost::with_queues(2, 1500).exclusively(), mirror(NEAR)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn random_windows_are_exact_on_a_node_interface() {
    random_windows(TestHost::alone(), node(NEAR)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn size_limit_ends_the_file_before_and_after_the_seam() {
    let host = TestHost::alone();
    let _daemon = daemon(&host, &host.path("history"), &["--history=8Mi"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let load = Load::start(&host, 5_000);
    wait_until_recycled(&client).await;
    wait_until_recycled(&client).await;
    load.stop();
    let whole = |max_size_bytes| Capture {
        snaplen: 0,
        max_size_bytes,
        ..from_the_start("", 1)
    };
    let (all, packets) = run_capture(&host, whole(1 << 30)).await;
    let from_disk = all.disk.unwrap().packets;
    for (limit, passes_seam) in [(1 << 20, false), (all.bytes - 100_000, true)] {
        let (ended, part) = run_capture(&host, whole(limit)).await;
        assert_eq!(
            (ended.stop_reason, ended.packets > from_disk),
            (StopReason::Size, passes_seam)
        );
        assert!((limit - 1500..=limit).contains(&ended.bytes), "{ended:?}");
        assert_eq!(
            (ended.balance.seen, ended.balance.lost_writer),
            (ended.packets + 1, 1)
        );
        assert!(packets.starts_with(&part));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_that_claims_a_reservation_gets_the_time_before_it() {
    let host = TestHost::alone();
    let _daemon = daemon(&host, &host.path("history"), &["--history=8Mi"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _load = Load::start(&host, 5_000);
    wait_until_recycled(&client).await;
    let request = Capture {
        trigger_ns: Some(realtime_ns()),
        ..from_the_start("", 3000)
    };
    let reservation = Reservation {
        capture: request.clone(),
        lifetime_ms: 60_000,
    };
    client.reserve(reservation).await.unwrap();
    wait_until_recycled(&client).await;
    let (ended, packets) = run_capture(&host, request.clone()).await;
    assert_eq!((number_of(&packets[0]), missing(&packets)), (0, 0));
    assert!(ended.disk.unwrap().until_ns < request.trigger_ns.unwrap());
    assert_eq!(status_of(&client, "t").await.reservations.unwrap().claimed, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn live_packets_outlast_a_slow_read_of_the_past() {
    let host = TestHost::alone();
    let daemon = daemon(
        &host,
        &host.path("history"),
        &["--history=8Mi", "--disk-history=1Gi"],
    );
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _load = Load::start(&host, 5_000);
    wait_until_recycled(&client).await;
    let segment = faults::segments(&host.path("history")).remove(0);
    // More arrives meanwhile than the history and the reservation have memory for.
    let _slow = faults::Injection::attach(&daemon, "pread64:delay_enter=8s:when=1", Some(&segment));
    let request = Capture {
        snaplen: 0,
        ..from_the_start("", 9000)
    };
    let (ended, packets) = run_capture(&host, request).await;
    assert_eq!(
        (
            number_of(&packets[0]),
            missing(&packets),
            ended.balance.lost_history
        ),
        (0, 0, 0)
    );
    assert!(ended.bytes > 30 << 20 && ended.disk.is_some(), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_leaves_a_gap_that_captures_report() {
    let host = TestHost::new();
    let (directory, client) = (host.path("history"), host.client());
    let far = host.sender(FAR);
    let mut first = daemon(&host, &directory, &[]);
    let attachment = attach(&client, mirror(NEAR)).await;
    (0..100).for_each(|number| far.send(&frame(number, 53, 100)).unwrap());
    wait_for(&client, "they have arrived", |status| {
        status.counters.packets == 100
    })
    .await;
    first.signal(rustix::process::Signal::TERM);
    assert!(first.0.wait().unwrap().success());
    let stopped = realtime_ns();
    drop(attachment);

    let _second = daemon(&host, &directory, &[]);
    let _attachment = attach(&client, mirror(NEAR)).await;
    (100..200).for_each(|number| far.send(&frame(number, 53, 100)).unwrap());
    let (ended, packets) = run_capture(&host, from_the_start("udp", 200)).await;
    assert!(packets.iter().map(number_of).eq(0..200));
    let disk = ended.disk.unwrap();
    assert!(
        matches!(disk.gaps[..], [gap] if (gap.from_ns..gap.until_ns).contains(&stopped)),
        "{disk:?}"
    );
    assert_eq!((disk.packets, ended.balance.lost_ring), (100, None));
    wait_until_written(&client, realtime_ns()).await;
    assert!(status_of(&client, "t").await.history_from_ns().unwrap() > stopped);
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_that_a_stop_leaves_unwritten_are_logged_and_a_gap() {
    const FRAMES: u32 = 12_000;
    let host = TestHost::new();
    let (directory, client, far) = (host.path("history"), host.client(), host.sender(FAR));
    let mut first = daemon(&host, &directory, &["--history=64Mi", "--disk-history-rate=1M"]);
    let attachment = attach(&client, mirror(NEAR)).await;
    wait_until_written(&client, realtime_ns()).await;
    for sent in (1000..=FRAMES).step_by(1000) {
        (sent - 1000..sent).for_each(|number| far.send(&frame(number, 53, 1400)).unwrap());
        wait_for(&client, "they have arrived", |status| {
            status.counters.packets == u64::from(sent)
        })
        .await;
    }
    let arrived_ns = realtime_ns();
    first.signal(rustix::process::Signal::TERM);
    assert!(first.0.wait().unwrap().success());
    drop(attachment);
    let log = std::fs::read_to_string(host.path("daemon.log")).unwrap();
    assert!(
        log.contains("timed out writing the newest packets to disk"),
        "{log}"
    );

    let _second = daemon(&host, &directory, &[]);
    let _attachment = attach(&client, mirror(NEAR)).await;
    let (ended, packets) = run_capture(&host, from_the_start("udp", 1)).await;
    assert!(packets.len() < FRAMES as usize && missing(&packets) == 0);
    let (disk, last_ns) = (ended.disk.unwrap(), ended.last_packet_ns.unwrap());
    assert!(
        matches!(disk.gaps[..], [gap] if (last_ns..arrived_ns).contains(&gap.from_ns) && gap.until_ns > arrived_ns),
        "{disk:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cut_off_is_counted_and_spares_memory_and_live_packets() {
    let host = TestHost::alone();
    let _daemon = daemon(
        &host,
        &host.path("history"),
        &["--history=8Mi", "--disk-history-cut-off=4Ki"],
    );
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _load = Load::start(&host, 5_000);
    wait_until_recycled(&client).await;
    wait_until_recycled(&client).await;
    let (ended, packets) = run_capture(&host, from_the_start("", 500)).await;
    let disk = ended.disk.unwrap();
    let (earlier, later) = packets.split_at(disk.packets as usize);
    assert!((2..30).contains(&earlier.len()) && missing(later) == 0);
    assert!(disk.cut_off >= missing(&packets) && missing(&packets) > 1000);
    assert_eq!(
        (disk.cut_off_bytes, ended.balance.lost_history),
        (Some(4096), disk.cut_off)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_read_is_given_up_for_a_stop_and_for_live_packets() {
    for is_stopped in [true, false] {
        let host = TestHost::alone();
        let disk = Mount::ext4(host.path("disk"), 128);
        let daemon = daemon(&host, &disk.0, &["--history=8Mi"]);
        let client = host.client();
        let _attachment = attach(&client, mirror(NEAR)).await;
        let _load = Load::start(&host, 5_000);
        wait_until_recycled(&client).await;
        let segment = faults::segments(&disk.0).remove(0);
        let _slow = faults::Injection::attach(&daemon, "pread64:delay_enter=11s", Some(&segment));
        // Takes the room for the packets that wait.
        let _ = Command::new("fallocate")
            .args(["-l", "1G"])
            .arg(disk.0.join("hog"))
            .output();
        let _ = std::fs::write(disk.0.join("rest"), vec![1; 8 << 20]);
        let request = Capture {
            snaplen: if is_stopped { 64 } else { 0 },
            ..from_the_start("", 6000)
        };
        let running = start(&client, request, new_file(&host)).await.unwrap();
        if is_stopped {
            daemon.signal(rustix::process::Signal::TERM);
        }
        let (ended, packets) = running.ended().await;
        assert_eq!(
            (missing(&packets), ended.balance.lost_history),
            (0, 0),
            "{ended:?}"
        );
        assert_eq!(ended.disk.unwrap().gaps.len(), 1);
    }
}
