//! Frames that arrive twice, as from switches that mirror both directions of their ports.

use trawl_control::TrafficSample;

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn duplicates_are_found_in_samples_and_dropped_only_on_request() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let attachment = attach(&client, source).await;
        assert_eq!(attachment.status().traffic, None, "nothing was looked at yet");
        let all = start(&client, capture("t", "", 60_000), host.path("all"))
            .await
            .unwrap();
        let mut request = capture("t", "", 60_000);
        request.drop_duplicates = true;
        let once = start(&client, request, host.path("once")).await.unwrap();
        let far = host.sender(FAR);
        for i in 0..2000 {
            far.send(&frame(i, 53, 300)).unwrap();
            far.send(&frame(i, 53, 300)).unwrap();
            if i % 50 == 0 {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
        }
        let is_half =
            |t: TrafficSample| t.frames > 300 && (t.frames * 4..=t.frames * 6).contains(&(t.duplicates * 10));
        wait_for(&client, "half of the frames are duplicates", |s| {
            s.traffic.is_some_and(is_half)
        })
        .await;
        all.cancel.cancel().unwrap();
        let (ended, read) = all.ended().await;
        assert_eq!((ended.balance.duplicates, read.len()), (None, 4000));

        once.cancel.cancel().unwrap();
        let (ended, read) = once.ended().await;
        let dropped = ended.balance.duplicates.unwrap();
        // On a busy machine the sender may pause between two copies for longer than 5 ms.
        assert!((1800..=2000).contains(&dropped), "{dropped}");
        assert_eq!((ended.balance.matched, read.len() as u64), (4000, 4000 - dropped));
        assert!(ended.balance.adds_up(), "{:?}", ended.balance);
        let mut numbers: Vec<_> = read.iter().map(number_of).collect();
        numbers.dedup();
        assert!(numbers.into_iter().eq(0..2000), "one of each frame is left");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retransmissions_keepalives_and_routed_copies_are_kept() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let mut request = capture("t", "", 60_000);
    request.drop_duplicates = true;
    let capture = start(&client, request, host.path("out")).await.unwrap();
    let far = host.sender(FAR);
    for i in 0..10 {
        let original = frame(i, 53, 300);
        let mut retransmitted = original.clone();
        retransmitted[IP_ID] += 1;
        let mut routed = original.clone();
        routed[IP_TTL] -= 1;
        for frame in [original, retransmitted, routed] {
            far.send(&frame).unwrap();
        }
        let keepalive = frame(1_000, 53, 60);
        far.send(&keepalive).unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    capture.cancel.cancel().unwrap();
    let (ended, read) = capture.ended().await;
    assert_eq!((ended.balance.duplicates, read.len()), (Some(0), 40));
}

/// Places in a [`frame`].
const IP_ID: usize = 19;
const IP_TTL: usize = 22;

#[tokio::test(flavor = "multi_thread")]
async fn different_frames_are_no_duplicates_and_erspan_is_recognized() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let far = host.sender(FAR);
    for i in 0..2000 {
        let inner = frame(i, 53, 300);
        far.send(&erspan(i, &inner)).unwrap();
        if i % 50 == 0 {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }
    let is_erspan = |t: TrafficSample| t.frames > 300 && t.erspan * 10 > t.frames * 9 && t.duplicates == 0;
    wait_for(&client, "all of them are ERSPAN", |s| {
        s.traffic.is_some_and(is_erspan)
    })
    .await;
}

/// A frame in ERSPAN type II.
pub fn erspan(sequence: u32, inner: &[u8]) -> Vec<u8> {
    let mut out = vec![2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2, 8, 0];
    let length = (20 + 8 + 8 + inner.len()) as u16;
    out.extend([0x45, 0]);
    out.extend(length.to_be_bytes());
    out.extend([0, 0, 0, 0, 64, 47, 0, 0, 192, 0, 2, 1, 192, 0, 2, 2]);
    out.extend([0x10, 0, 0x88, 0xbe]);
    out.extend(sequence.to_be_bytes());
    out.extend([0x10, 0, 0, 0, 0, 0, 0, 0]);
    out.extend(inner);
    out
}
