//! Reservations save the packets of a capture that starts after the history was recycled.

use std::time::Duration;

use tokio::time::sleep;
use trawl_control::{Capture, ErrorCode, Reservation, StopReason};
use trawl_dataplane::clock::realtime_ns;

use crate::support::*;

fn from_now(filter: &str, duration_ms: u64) -> Capture {
    Capture {
        trigger_ns: Some(realtime_ns()),
        pre_trigger_ms: 100,
        ..capture("t", filter, duration_ms)
    }
}

fn reservation(request: &Capture, lifetime_ms: u64) -> Reservation {
    Reservation {
        capture: request.clone(),
        lifetime_ms,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn late_capture_with_a_reservation_equals_one_that_started_at_once() {
    for source in both_sources() {
        let host = TestHost::with_queues(2, 1500);
        let _daemon = host.daemon_with(&["--history", "16Mi"]);
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let _load = Load::start(&host, 20_000);
        sleep(Duration::from_millis(300)).await;
        // One window is over before its capture comes.
        let mut reserved = Vec::new();
        for duration_ms in [300, 4000] {
            let request = Capture {
                pre_trigger_ms: 20,
                ..from_now("udp port 99", duration_ms)
            };
            let prompt = start(
                &client,
                request.clone(),
                host.path(&format!("prompt{duration_ms}")),
            )
            .await
            .unwrap();
            for _repeated in 0..2 {
                client.reserve(reservation(&request, 60_000)).await.unwrap();
            }
            reserved.push((request, prompt));
        }
        let triggered = realtime_ns();
        wait_for(&client, "a recycled history", |s| {
            s.history.is_some_and(|h| h.complete_from_ns > triggered)
        })
        .await;
        for (request, prompt) in reserved {
            let path = |name| host.path(&format!("{name}{}", request.duration_ms));
            let late = start(
                &client,
                Capture {
                    comments: vec!["c".repeat(1024); 16],
                    ..request.clone()
                },
                path("late"),
            )
            .await
            .unwrap();
            let unreserved = start(&client, request.clone(), path("unreserved")).await.unwrap();
            let from_ns = late.started.covered_from_ns;
            assert!(from_ns < triggered && unreserved.started.covered_from_ns > triggered);
            let ((ended, packets), (_, mut expected)) = (late.ended().await, prompt.ended().await);
            expected.retain(|packet| packet.stamp_ns >= from_ns);
            assert!(
                !packets.is_empty() && packets == expected,
                "{} of {}: {ended:?}",
                packets.len(),
                expected.len()
            );
        }
        let reservations = status_of(&client, "t").await.reservations.unwrap();
        assert_eq!((reservations.claimed, reservations.bytes), (2, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reservations_are_bounded_in_number_bytes_and_time() {
    let host = TestHost::new();
    let _daemon = host.daemon_with(&["--history", "16Mi"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let endless = refusal(client.reserve(reservation(&from_now("", 1), 120_001)).await);
    assert_eq!(endless.field.unwrap(), "lifetimeMs");
    let requests: Vec<_> = (0..16).map(|number| from_now("", 60_000 + number)).collect();
    for request in &requests {
        client.reserve(reservation(request, 6000)).await.unwrap();
    }
    assert_eq!(
        refusal(client.reserve(reservation(&from_now("", 1), 1)).await).code,
        ErrorCode::TooManyCaptures
    );

    let load = Load::start(&host, 20_000);
    wait_for(&client, "full reservations", |s| {
        s.reservations.unwrap().bytes >= 11 << 20
    })
    .await;
    let (beside, _) = start(&client, capture("t", "udp port 99", 2000), host.path("beside"))
        .await
        .unwrap()
        .ended()
        .await;
    assert_eq!(beside.balance.lost_history + beside.balance.lost_writer, 0);
    let status = status_of(&client, "t").await;
    assert!(status.reservations.unwrap().bytes <= 16 << 20);
    assert!(
        status.history.unwrap().packets > 8000,
        "no buffer is pinned: {status:?}"
    );

    load.stop();
    let claimed = start(&client, requests[0].clone(), host.path("claimed"))
        .await
        .unwrap();
    claimed.cancel.cancel().unwrap();
    let (ended, packets) = claimed.ended().await;
    assert_eq!(
        (ended.stop_reason, number_of(&packets[0])),
        (StopReason::Cancelled, 0)
    );
    assert!(ended.balance.lost_history > 0, "what did not fit is counted");
    wait_for(&client, "expired reservations", |s| s.active_captures == 0).await;
    let reservations = status_of(&client, "t").await.reservations.unwrap();
    assert_eq!(
        (
            reservations.bytes,
            reservations.claimed,
            reservations.expired,
            reservations.refused
        ),
        (0, 1, 15, 1)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_on_a_bulk_flow_leaves_room_for_others() {
    let host = TestHost::new();
    let _daemon = host.daemon_with(&["--history", "16Mi"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    client
        .reserve(reservation(&from_now("", 60_000), 60_000))
        .await
        .unwrap();
    let _load = Load::start(&host, 20_000);
    wait_for(&client, "a full reservation", |s| {
        s.reservations.unwrap().bytes >= 11 << 20
    })
    .await;
    sleep(Duration::from_millis(500)).await;
    let small = from_now("udp port 99", 200);
    client.reserve(reservation(&small, 60_000)).await.unwrap();
    sleep(Duration::from_secs(2)).await;
    let (ended, packets) = start(&client, small, host.path("f")).await.unwrap().ended().await;
    assert!(
        !packets.is_empty() && ended.balance.lost_history == 0,
        "{ended:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reservations_that_have_ended_leave_no_memory_behind() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let resident = || status_bytes(daemon.0.id(), "RssAnon");
    let before = resident();
    let _load = Load::start(&host, 20_000);
    for round in 0..3 {
        let request = from_now("", 60_000);
        client.reserve(reservation(&request, 60_000)).await.unwrap();
        wait_for(&client, "a large reservation", |s| {
            s.reservations.unwrap().bytes >= 30 << 20
        })
        .await;
        let mut running = start(&client, request, host.path(&format!("{round}")))
            .await
            .unwrap();
        running.cancel.cancel().unwrap();
        running.summary().await;
    }
    // The receive thread keeps up to 8 MiB of spare buffers, whose capacity can be twice that.
    let left = resident().saturating_sub(before);
    assert!(left < 20 << 20, "{left} bytes");
}

fn manual(job: usize) -> Capture {
    Capture {
        comments: vec![format!("job {job}")],
        ..capture("t", "udp port 99", 500)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn thirty_manual_captures_keep_their_windows_until_they_start() {
    let host = TestHost::new();
    let _daemon = host.daemon_with(&["--history", "16Mi"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    for job in 0..30 {
        client.reserve(reservation(&manual(job), 120_000)).await.unwrap();
    }
    let (requested, far) = (realtime_ns(), host.sender(FAR));
    let send = |number| far.send(&frame(number, 99, 100)).unwrap();
    send(0);
    let sent = realtime_ns();
    for number in 0..30_000 {
        far.send(&frame(number, 7, 1000)).unwrap();
        if number % 100 == 0 {
            sleep(Duration::from_millis(2)).await;
        }
    }
    wait_for(&client, "a recycled history", |s| {
        s.history.is_some_and(|h| h.complete_from_ns > sent)
    })
    .await;
    sleep(Duration::from_millis(600)).await;
    send(1);
    let mut running = Vec::new();
    // The last one has no reservation.
    for job in 0..=30 {
        let request = Capture {
            pre_trigger_ms: (realtime_ns() - requested) / 1_000_000,
            ..manual(job)
        };
        let claimed = realtime_ns();
        running.push((
            claimed,
            start(&client, request, host.path(&format!("{job}")))
                .await
                .unwrap(),
        ));
    }
    assert!(running.pop().unwrap().1.started.covered_from_ns > sent);
    for (claimed, capture) in running {
        let started = capture.started.clone();
        assert!(started.covered_from_ns <= requested && started.started_at_ns >= claimed);
        let (ended, packets) = capture.ended().await;
        assert_eq!(Vec::from_iter(packets.iter().map(number_of)), [0, 1]);
        assert_eq!(
            (ended.stop_reason, ended.ended_at_ns),
            (StopReason::Duration, started.started_at_ns + 500_000_000)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn manual_reservations_are_bounded_and_leave_room_for_events() {
    let host = TestHost::new();
    let _daemon = host.daemon_with(&["--history", "16Mi"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let everything = |job| Capture {
        filter: None,
        ..manual(job)
    };
    for job in 0..48 {
        client
            .reserve(reservation(&everything(job), 60_000))
            .await
            .unwrap();
    }
    let refused = refusal(client.reserve(reservation(&everything(48), 60_000)).await);
    assert_eq!(refused.code, ErrorCode::TooManyCaptures);
    let load = Load::start(&host, 2000);
    wait_for(&client, "full reservations", |s| {
        s.reservations.unwrap().bytes >= 7 << 20
    })
    .await;
    sleep(Duration::from_millis(500)).await;
    load.stop();
    assert!(status_of(&client, "t").await.reservations.unwrap().bytes <= 12 << 20);
    client
        .reserve(reservation(&from_now("", 1000), 60_000))
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn claimed_reservation_fills_its_whole_size() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon(), host.client());
    let _attachment = attach(&client, mirror(NEAR)).await;
    let request = Capture {
        duration_ms: 60_000,
        max_size_bytes: 1 << 20,
        ..manual(0)
    };
    client.reserve(reservation(&request, 120_000)).await.unwrap();
    let running = start(&client, request, host.path("out")).await.unwrap();
    wait_for(&client, "the reservation is claimed", |s| {
        s.reservations
            .is_some_and(|reservations| reservations.claimed == 1)
    })
    .await;
    let far = host.sender(FAR);
    (0..1000).for_each(|number| far.send(&frame(number, 99, 1400)).unwrap());
    let (ended, _) = running.ended().await;
    assert_eq!(ended.stop_reason, StopReason::Size);
    assert!(
        ((1 << 20) - 1440..=1 << 20).contains(&ended.bytes),
        "{}",
        ended.bytes
    );
}
