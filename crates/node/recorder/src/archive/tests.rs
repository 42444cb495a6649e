use trawl_artifact::trigger_flow::TriggerFlow;
use trawl_control::server::{Listener, REQUEST_DEADLINE, receive_request};
use trawl_control::{ErrorReply, Receipt, Reply, RequestBody};
use trawl_fixtures::wait::TIMEOUT;

use super::*;

/// A request in which every field is as long as it can be.
fn request() -> ArchiveRequest {
    ArchiveRequest {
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
            panic!("another request")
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
    queue.add(ArchiveRequest {
        snaplen: 1,
        ..request()
    });
    (0..100).for_each(|_| queue.add(request()));
    queue.drain(TIMEOUT).await;
    let delivery = queue.subscribe().borrow().clone();
    assert_eq!(
        delivery.outcomes,
        [(ArchiveOutcome::Whole, 100), (ArchiveOutcome::Missing, 1)].into()
    );
    assert_eq!((delivery.missed(), delivery.problem), (1, None));
}

#[test]
fn causes_of_misses_are_kept_apart() {
    let mut delivery = ArchiveDelivery {
        pending: 3,
        ..ArchiveDelivery::default()
    };
    let without_flow = ArchiveRequest {
        flow: None,
        ..request()
    };
    delivery.count(&without_flow, ArchiveOutcome::Missing);
    assert_eq!((delivery.without_flow, delivery.last_missing), (1, None));
    delivery.count(&request(), ArchiveOutcome::NotStored);
    delivery.count(&request(), ArchiveOutcome::Missing);
    assert!(delivery.last_not_stored.is_some() && delivery.last_missing.is_some());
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
    queue.add(request);
    timeout(POLL_INTERVAL, deliver).await.unwrap_err();
    assert_eq!(queue.subscribe().borrow().not_stored, [time..=time]);
}
