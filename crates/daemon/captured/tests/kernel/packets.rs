use trawl_control::CaptureMode;

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn restores_vlan_tags_that_the_kernel_stripped() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let running = start(
        &client,
        capture("t", "vlan 7 and udp port 53", 2_500),
        host.path("f"),
    )
    .await
    .unwrap();
    // The kernel moves the outer tag of each received frame into metadata before any reader sees it.
    let far = host.sender(FAR);
    far.send(&tagged(&frame(1, 53, 100), 7)).unwrap();
    far.send(&frame(2, 53, 100)).unwrap();
    far.send(&tagged(&tagged(&frame(3, 53, 100), 9), 7)).unwrap();
    far.send(&tagged(&frame(4, 53, 1400), 7)).unwrap();
    let (ended, packets) = running.ended().await;
    let got: Vec<_> = packets.iter().map(|p| p.bytes.clone()).collect();
    assert_eq!(
        got,
        [tagged(&frame(1, 53, 100), 7), tagged(&frame(4, 53, 1400), 7)]
    );
    assert_eq!(packets[0].wire_length, 104);
    assert_eq!(ended.balance.filtered, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_capture_contains_vlan_tags() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "vlan", 2_500), host.path("f"))
        .await
        .unwrap();
    let far = host.sender(FAR);
    let frames = [
        tagged(&frame(1, 53, 100), 7),
        tagged(&tagged(&frame(2, 53, 300), 100), 200),
    ];
    far.send(&frame(0, 53, 100)).unwrap();
    frames.iter().for_each(|f| far.send(f).unwrap());
    let (_, packets) = running.ended().await;
    assert_eq!(packets.into_iter().map(|p| p.bytes).collect::<Vec<_>>(), frames);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tagged_conversation_is_captured_by_a_plain_host_filter() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let filter = "host 10.0.0.1 and udp port 53";
        let running = start(&client, capture("t", filter, 2_500), host.path("f"))
            .await
            .unwrap();
        let reading = running.started.filter.clone().unwrap();
        assert_eq!((reading.normalized.as_str(), reading.vlan_tags), (filter, 2));
        let far = host.sender(FAR);
        let frames = [
            frame(1, 53, 100),
            tagged(&frame(2, 53, 100), 7),
            tagged(&tagged(&frame(3, 53, 100), 9), 7),
        ];
        far.send(&tagged(&frame(4, 54, 100), 7)).unwrap();
        frames.iter().for_each(|f| far.send(f).unwrap());
        let (ended, packets) = running.ended().await;
        assert_eq!(packets.into_iter().map(|p| p.bytes).collect::<Vec<_>>(), frames);
        assert_eq!(ended.balance.filtered, 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn captures_sent_packets_and_loopback_packets_once() {
    let host = TestHost::new();
    host.ip(&["link", "set", "lo", "up"]);
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let lo = client
        .attach(trawl_control::Attach::new(tap("lo"), node("lo")))
        .await
        .unwrap();
    let out = start(&client, capture("t", "", 2_500), host.path("out"))
        .await
        .unwrap();
    let looped = start(&client, capture("lo", "", 2_500), host.path("lo"))
        .await
        .unwrap();
    host.sender(NEAR).send(&frame(1, 53, 100)).unwrap();
    host.sender("lo").send(&frame(2, 53, 100)).unwrap();
    assert_eq!(out.ended().await.1.len(), 1);
    assert_eq!(looped.ended().await.1.len(), 1);
    drop(lo);
}

#[tokio::test(flavor = "multi_thread")]
async fn stamps_are_taken_per_packet_in_real_time() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 2_500), host.path("f"))
            .await
            .unwrap();
        let far = host.sender(FAR);
        let mut sent = Vec::new();
        for i in 0..50u32 {
            let before = trawl_dataplane::clock::realtime_ns();
            far.send(&frame(i, 53, 100)).unwrap();
            sent.push((before, trawl_dataplane::clock::realtime_ns()));
        }
        let (_, packets) = running.ended().await;
        assert_eq!(packets.len(), 50);
        let mut stamps: Vec<_> = packets.iter().map(|p| p.stamp_ns).collect();
        for (stamp, (before, after)) in stamps.iter().zip(&sent) {
            assert!(
                *stamp + 200_000 > *before,
                "{stamp} before it was sent at {before}"
            );
            assert!(
                *stamp < *after + 2_000_000_000,
                "{stamp} long after it was sent at {after}"
            );
        }
        stamps.dedup();
        assert_eq!(stamps.len(), 50, "a stamp of its own for each packet");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_actual_capture_mode_and_refusals_of_better_ones() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let attached = attach(&client, mirror(NEAR)).await;
    // veth has XDP in its driver and no zero-copy.
    assert_eq!(attached.status().mode, CaptureMode::Copy);
    assert!(
        attached
            .status()
            .mode_refusals
            .iter()
            .any(|r| r.starts_with("zero-copy: ")),
        "{:?}",
        attached.status()
    );
    assert!(!attached.status().mode_proved);
    host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
    wait_for(&client, "the mode is proved", |s| s.mode_proved).await;
    // Frames that need several buffers change nothing about that; an interface without XDP leaves the generic mode.
    host.ip(&["link", "add", "bridge0", "type", "bridge"]);
    host.ip(&["link", "set", "bridge0", "up"]);
    let bridge = client
        .attach(trawl_control::Attach::new(tap("b"), mirror("bridge0")))
        .await
        .unwrap();
    assert_eq!(bridge.status().mode, CaptureMode::Generic);
    assert_eq!(bridge.status().mode_refusals.len(), 3, "{:?}", bridge.status());
    host.ip(&[
        "link", "add", "big0", "mtu", "9000", "type", "veth", "peer", "name", "big1", "mtu", "9000",
    ]);
    host.ip(&["link", "set", "big0", "up"]);
    host.ip(&["link", "set", "big1", "up"]);
    let big = client
        .attach(trawl_control::Attach::new(tap("d"), mirror("big0")))
        .await
        .unwrap();
    assert_eq!(big.status().mode, CaptureMode::Copy, "{:?}", big.status());
    let running = start(&client, capture("d", "", 2_500), host.path("big"))
        .await
        .unwrap();
    let jumbo = host.sender("big1");
    let frames = [2000, 9014, 60, 5000].map(|length| frame(1, 53, length));
    frames.iter().for_each(|f| jumbo.send(f).unwrap());
    let (_, packets) = running.ended().await;
    assert_eq!(packets.into_iter().map(|p| p.bytes).collect::<Vec<_>>(), frames);
    let af_packet = client
        .attach(trawl_control::Attach::new(tap("n"), node(FAR)))
        .await
        .unwrap();
    assert_eq!(af_packet.status().mode, CaptureMode::AfPacket);
}

#[tokio::test(flavor = "multi_thread")]
async fn later_fragment_of_a_tunnel_is_kept_while_captures_start() {
    use trawl_fixtures::encapsulations::{Conversation, Encapsulation, fragments};
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let mut request = capture("t", "host 192.0.2.1 and tcp port 7000", 60_000);
    request.filter_tunnels = true;
    let flow = start(&client, request, host.path("flow")).await.unwrap();
    let [first, later] = fragments(&Conversation::IP4.frames(&[Encapsulation::Vxlan])[3]);
    let far = host.sender(FAR);
    far.send(&first).unwrap();
    wait_for_frames(&client, 1).await;
    let _other = start(&client, capture("t", "icmp", 60_000), host.path("other"))
        .await
        .unwrap();
    far.send(&later).unwrap();
    wait_for_frames(&client, 2).await;
    flow.cancel.cancel().unwrap();
    let (_, read) = flow.ended().await;
    assert_eq!(
        read.into_iter().map(|packet| packet.bytes).collect::<Vec<_>>(),
        [first, later]
    );
}
