use trawl_control::server::{Listener, REQUEST_DEADLINE, receive_request};
use trawl_control::{DaemonStatus, ErrorCode, ErrorReply, MissCause, Receipt, Reply, RequestBody};
use trawl_fixtures::wait::TIMEOUT;

use super::*;

/// A request in which every field is as long as it can be.
fn request() -> ArchiveRequest {
    ArchiveRequest {
        context_of_each_host: false,
        context_between_hosts: false,
        id: String::new(),
        fingerprint: "f".repeat(128),
        time: Timestamp::now(),
        is_late: false,
        flow: Some(TriggerFlow {
            addresses: [[0xffff_u16; 8].into(); 2],
            protocol: 132,
            ports: Some([u16::MAX; 2]),
        }),
        flow_start: Some(Timestamp::now()),
        vlans: vec![4095; 8],
        rule_id: u32::MAX,
        severity: 1,
        retention: Duration::from_secs(30 * 86_400),
        snaplen: 262_144,
        max_flow_bytes: 16 << 20,
        description: "\"".repeat(500),
    }
}

/// Takes one batch, and refuses all further events until the receipts of that batch are collected.
async fn serve(listener: Listener) {
    let mut receipts = Vec::new();
    loop {
        let (mut connection, _) = listener.accept().await.unwrap();
        let (RequestBody::ArchiveFlows(flows), _) = receive_request(&mut connection, REQUEST_DEADLINE)
            .await
            .unwrap()
            .unwrap()
        else {
            let status = Reply::Status(DaemonStatus::default());
            connection.send(&status).await.unwrap();
            continue;
        };
        let outcome = trawl_control::ArchiveOutcome::Whole;
        let new = Vec::from_iter(flows.events.iter().map(|event| Receipt {
            serial: event.serial,
            outcome,
            miss: None,
        }));
        let reply = match new.is_empty() || receipts.is_empty() {
            true => Reply::Receipts(std::mem::replace(&mut receipts, new)),
            false => Reply::Error(ErrorReply::new(ErrorCode::TooManyCaptures, "busy")),
        };
        connection.send(&reply).await.unwrap();
    }
}

#[tokio::test]
async fn refusals_and_invalid_events_cost_no_other_event() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("socket");
    tokio::spawn(serve(Listener::bind(&socket, None).unwrap()));
    let tap = ObjectIdentity {
        namespace: "n".repeat(63),
        name: "n".repeat(253),
        uid: "u".repeat(128),
    };
    let (queue, deliver) = ArchiveQueue::new(Client::new(socket), &tap, |_| {});
    tokio::spawn(deliver);
    queue.add(
        ArchiveRequest {
            snaplen: 1,
            ..request()
        },
        FlowHints::default(),
        None,
    );
    (0..100).for_each(|_| queue.add(request(), FlowHints::default(), None));
    queue.drain(TIMEOUT).await;
    let delivery = queue.subscribe().borrow().clone();
    assert_eq!(
        delivery.outcomes,
        [(ArchiveOutcome::Whole, 100), (ArchiveOutcome::Missing, 1)].into()
    );
    assert_eq!((delivery.missed(), delivery.problem), (1, None));
}

fn hints() -> FlowHints {
    FlowHints {
        unknown_addresses: [true; 2],
        logged_frame: Vec::from_iter((0..=255).cycle().take(60_000)),
        ..FlowHints::default()
    }
}

/// Queues all requests at once. Returns what a daemon gets whose history has none of them.
async fn deliver(requests: Vec<ArchiveRequest>) -> (Vec<ArchiveEvent>, ArchiveDelivery) {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("socket");
    let (listener, mut events) = (Listener::bind(&socket, None).unwrap(), Vec::new());
    let serve = async {
        loop {
            let (mut connection, _) = listener.accept().await.unwrap();
            let reply = match receive_request(&mut connection, REQUEST_DEADLINE)
                .await
                .unwrap()
                .unwrap()
                .0
            {
                RequestBody::ArchiveFlows(flows) => {
                    events.extend(flows.events.clone());
                    let receipts = flows
                        .events
                        .iter()
                        .map(|event| receipt(event.serial, Some(MissCause::NotRecorded)));
                    Reply::Receipts(receipts.collect())
                }
                _ => Reply::Status(DaemonStatus::default()),
            };
            connection.send(&reply).await.unwrap();
        }
    };
    let tap = ObjectIdentity {
        namespace: "n".into(),
        name: "n".into(),
        uid: "u".into(),
    };
    let (queue, task) = ArchiveQueue::new(Client::new(socket), &tap, |_| {});
    let hints = hints();
    for request in requests {
        queue.add(request, hints.clone(), None);
    }
    tokio::spawn(task);
    tokio::select! {
        () = serve => {}
        () = queue.drain(TIMEOUT) => {}
    }
    assert_eq!(queue.frame_budget.available_permits(), FRAME_BUDGET_BYTES);
    (events, queue.subscribe().borrow().clone())
}

fn receipt(serial: u64, miss: Option<MissCause>) -> Receipt {
    Receipt {
        serial,
        outcome: trawl_control::ArchiveOutcome::Partial,
        miss,
    }
}

#[tokio::test]
async fn logged_frames_are_cut_to_snaplen_message_and_memory() {
    let mut requests = vec![request(); 500];
    (requests[0].snaplen, requests[0].flow) = (96, None);
    requests[1].description = "\"".repeat(8192);
    let (events, delivery) = deliver(requests).await;
    for (number, bytes) in [(0, 96), (1, MAX_LOGGED_FRAME_BYTES), (499, HEADER_BYTES)] {
        assert_eq!(events[number].hints.logged_frame, hints().logged_frame[..bytes]);
        assert_eq!(events[number].hints.logged_length, 60_000);
    }
    assert!(events[0].flow.addresses[0].is_unspecified());
    assert!(
        delivery.last_missing.is_some(),
        "a stored copy hides no miss of the history"
    );
}

#[test]
fn invalid_logged_frame_is_refused() {
    for (bytes, logged_length) in [(MAX_LOGGED_FRAME_BYTES + 1, 0), (60, 59), (60, u32::MAX)] {
        let hints = FlowHints {
            logged_frame: vec![0; bytes],
            logged_length,
            ..FlowHints::default()
        };
        assert_eq!(event(1, &mut request(), hints), None);
    }
    for text in ["abc", "+1", "é"] {
        serde_json::from_value::<FlowHints>(serde_json::json!({"loggedFrame": text})).unwrap_err();
    }
}

#[test]
fn only_a_large_share_of_unmatched_packets_is_a_fault() {
    // Every `step`th packet fits no frame, and each raises 20 alerts.
    for (step, first_fault) in [(1, Some(16)), (2, Some(32)), (3, None)] {
        let mut matches = RecentMatches::default();
        let found = (1..200).find(|number| {
            let request = ArchiveRequest {
                time: Timestamp::from_second(*number).unwrap(),
                ..request()
            };
            let miss = (number % step == 0).then_some(MissCause::NoMatchingPacket);
            (0..20).any(|serial| matches.shows_fault(&request, receipt(serial, miss)))
        });
        assert_eq!(found, first_fault);
    }
}

#[tokio::test]
async fn event_without_a_receipt_at_the_end_is_not_stored() {
    let directory = tempfile::tempdir().unwrap();
    let tap = ObjectIdentity {
        namespace: "n".into(),
        name: "n".into(),
        uid: "u".into(),
    };
    let (queue, deliver) = ArchiveQueue::new(Client::new(directory.path().join("absent")), &tap, |_| {});
    let request = request();
    let time = request.time;
    queue.add(request, FlowHints::default(), None);
    timeout(POLL_INTERVAL, deliver).await.unwrap_err();
    assert_eq!(queue.subscribe().borrow().not_stored, [time..=time]);
}

#[tokio::test]
async fn severe_event_overtakes_the_others_and_is_given_up_last() {
    let minor = ArchiveRequest {
        severity: 3,
        snaplen: 96,
        description: String::new(),
        ..request()
    };
    let (events, _) = deliver(vec![minor.clone(), minor.clone(), request()]).await;
    assert_eq!(
        Vec::from_iter(events.iter().map(|event| event.terms.rule.severity)),
        [1, 3, 3]
    );

    let directory = tempfile::tempdir().unwrap();
    let tap = ObjectIdentity {
        namespace: "n".into(),
        name: "n".into(),
        uid: "u".into(),
    };
    let (given_up, mut severities) = mpsc::unbounded_channel();
    let (queue, task) = ArchiveQueue::new(Client::new(directory.path().join("absent")), &tap, move |all| {
        all.iter()
            .for_each(|(request, _)| _ = given_up.send(request.severity));
    });
    tokio::spawn(task);
    queue.add(request(), FlowHints::default(), None);
    (1..MAX_WAITING).for_each(|_| queue.add(minor.clone(), FlowHints::default(), None));
    queue
        .subscribe()
        .wait_for(|delivery| delivery.problem.is_some())
        .await
        .unwrap();
    queue.add(request(), FlowHints::default(), None);
    assert_eq!(timeout(TIMEOUT, severities.recv()).await, Ok(Some(3)));
}
