//! The capture of an event whose past is larger than its file, in memory and on disk.

use std::time::Duration;

use trawl_control::{EventFlow, Join, OmissionCause, Reservation};
use trawl_traffic::test_support::FAR;

use super::*;

const EVENT_PORT: u16 = 7000;
const OTHER_PORT: u16 = 7001;

/// Sends numbered frames of 1400 bytes, of which every `nth` belongs to the event's flow.
async fn send(host: &TestHost, numbers: std::ops::Range<u32>, nth: u32) {
    let (sender, end) = (host.sender(FAR), numbers.end);
    for number in numbers {
        let port = if number.is_multiple_of(nth) {
            EVENT_PORT
        } else {
            OTHER_PORT
        };
        sender.send(&frame(number, port, 1400)).unwrap();
        if number.is_multiple_of(10) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    wait_for_frames(&host.client(), end.into()).await;
}

fn for_event(duration_ms: u64) -> Capture {
    let event = EventFlow {
        capture: "event".into(),
        filter: format!("udp port {EVENT_PORT}"),
        vlans: Vec::new(),
        others_pre_trigger_ms: None,
    };
    Capture {
        trigger_ns: Some(realtime_ns()),
        max_size_bytes: 1 << 20,
        snaplen: 0,
        event: Some(Box::new(event)),
        ..from_the_start("udp", duration_ms)
    }
}

/// Captures the event on frame 8000 while it is in memory, and again when it is only on disk.
async fn capture_twice(nth: u32) -> [(Vec<OmissionCause>, Vec<u32>); 2] {
    let host = TestHost::with_queues(2, 1500);
    let _daemon = daemon(&host, &host.path("history"), &["--history=8Mi"]);
    let _attachment = attach(&host.client(), mirror(NEAR)).await;
    send(&host, 0..8001, nth).await;
    let request = for_event(1);
    let first = run_capture(&host, request.clone()).await;
    send(&host, 8001..16_000, u32::MAX).await;
    let second = run_capture(&host, request).await;
    assert_eq!(second.0.disk.as_ref().unwrap().packets, second.0.packets);
    [first, second].map(|(ended, packets)| {
        assert!(
            ended.stop_reason == StopReason::Duration && ended.disk.is_some(),
            "{ended:?}"
        );
        let omitted = ended
            .notes
            .omissions
            .iter()
            .filter(|omission| omission.packets.is_some());
        (
            omitted.map(|omission| omission.cause).collect(),
            packets.iter().map(number_of).collect(),
        )
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn small_flow_stays_whole_among_bulk() {
    for (causes, numbers) in capture_twice(100).await {
        assert_eq!(causes, [OmissionCause::NoRoomForOtherFlows]);
        assert!(
            (0..8000)
                .step_by(100)
                .chain(7800..=8000)
                .all(|number| numbers.contains(&number)),
            "{numbers:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bulk_flow_keeps_its_start_and_its_trigger() {
    for (causes, numbers) in capture_twice(1).await {
        assert_eq!(causes, [OmissionCause::NoRoomForEventFlow]);
        assert!(
            (0..20).chain(7700..=8000).all(|number| numbers.contains(&number)),
            "{numbers:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_is_joined_only_while_it_has_room() {
    for queues in [1, 2] {
        let host = TestHost::with_queues(queues, 1500);
        let (_daemon, client) = (host.daemon(), host.client());
        let _attachment = attach(&client, mirror(NEAR)).await;
        let request = for_event(600_000);
        let joins = async |comment: &str| {
            let now = realtime_ns();
            let join = Join {
                tap: tap("t"),
                capture: "event".into(),
                is_same_flow: false,
                from_ns: now,
                until_ns: now,
                comment: Some(comment.into()),
            };
            Some(client.join(join).await.unwrap()?.until_ns >= now)
        };
        assert_eq!(joins("unknown").await, None);
        client
            .reserve(Reservation {
                capture: request.clone(),
                lifetime_ms: 60_000,
            })
            .await
            .unwrap();
        send(&host, 0..600, 2).await;
        assert_eq!(joins("in time").await, Some(true));
        send(&host, 600..720, 2).await;
        assert_eq!(joins("too late").await, Some(false));
        let (ended, _) = run_capture(&host, request).await;
        assert_eq!(
            (ended.stop_reason, ended.notes.joined),
            (StopReason::Size, vec!["in time".into()])
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn event_joins_the_part_from_disk() {
    let host = TestHost::new();
    let (_daemon, client) = (
        daemon(&host, &host.path("history"), &["--history=8Mi"]),
        host.client(),
    );
    let _attachment = attach(&client, mirror(NEAR)).await;
    let from_ns = realtime_ns();
    send(&host, 0..10, 2).await;
    let (until_ns, request) = (realtime_ns(), for_event(1));
    send(&host, 10..8000, u32::MAX).await;
    let mut running = start(&client, request, new_file(&host)).await.unwrap();
    assert!(running.summary().await.disk.is_some());
    let join = Join {
        tap: tap("t"),
        capture: "event".into(),
        is_same_flow: false,
        from_ns,
        until_ns,
        comment: None,
    };
    let coverage = client.join(join).await.unwrap().unwrap();
    assert!(
        coverage.from_ns <= from_ns && until_ns <= coverage.until_ns,
        "{coverage:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reservations_full_of_bulk_leave_memory_for_the_next_flow() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon_with(&["--history=8Mi"]), host.client());
    let _attachment = attach(&client, mirror(NEAR)).await;
    let reserve = async |duration_ms| {
        let capture = Capture {
            max_size_bytes: 100 << 20,
            ..for_event(duration_ms)
        };
        client
            .reserve(Reservation {
                capture: capture.clone(),
                lifetime_ms: 60_000,
            })
            .await
            .unwrap();
        capture
    };
    reserve(600_000).await;
    send(&host, 0..5000, u32::MAX).await;
    send(&host, 5000..6001, 2).await;
    let request = reserve(1).await;
    send(&host, 6001..14_000, u32::MAX).await;
    let numbers = Vec::from_iter(run_capture(&host, request).await.1.iter().map(number_of));
    assert!(
        (5000..=6000).step_by(2).all(|number| numbers.contains(&number)),
        "{numbers:?}"
    );
}
