//! Full frames inside tunnels, on a mirror interface with an MTU of 1500.

use rustix::process::Signal;
use trawl_control::NicState;

use crate::support::*;

const VXLAN_PORT: u16 = 4789;
/// Ethernet, IPv4 and UDP.
const HEADERS: usize = 42;

fn in_vxlan(inner: &[u8]) -> Vec<u8> {
    let mut outer = frame(0, VXLAN_PORT, HEADERS + 8 + inner.len());
    outer.truncate(HEADERS);
    [&outer[..], &[8, 0, 0, 0, 0, 0, 1, 0], inner].concat()
}

/// A host whose far end can send what a switch would mirror.
fn host() -> TestHost {
    let host = TestHost::new();
    host.ip(&["link", "set", FAR, "mtu", "2000"]);
    host
}

fn mtu(host: &TestHost) -> u32 {
    let text = host.shell(&format!("cat /sys/class/net/{NEAR}/mtu"));
    text.trim().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn full_frames_inside_tunnels_are_captured_and_the_mtu_is_restored() {
    let tunnelled = in_vxlan(&frame(1, 53, 1514));
    let sent = [tunnelled.clone(), in_vxlan(&tunnelled), frame(2, 53, 1656)];
    assert_eq!(sent.each_ref().map(Vec::len), [1564, 1614, 1656]);
    for options in [&[][..], &["--backend=af-packet"]] {
        let host = host();
        let (_daemon, client) = (host.daemon_with(options), host.client());
        let attachment = attach(&client, mirror(NEAR)).await;
        let item = attachment.status().nic.iter().find(|v| v.item == "mtu").unwrap();
        assert_eq!(
            (item.state, item.found.as_deref()),
            (NicState::Repaired, Some("1500"))
        );
        let running = start(&client, capture("t", "", 3_000), host.path("f"))
            .await
            .unwrap();
        let far = host.sender(FAR);
        sent.iter().for_each(|frame| far.send(frame).unwrap());
        let (_, packets) = running.ended().await;
        assert_eq!(
            Vec::from_iter(packets.into_iter().map(|packet| packet.bytes)),
            sent
        );
        let status = client.status().await.unwrap();
        assert_eq!(status.attachments[0].rebinds(), attachment.status().rebinds());
        client.detach(tap("t")).await.unwrap();
        assert_eq!(mtu(&host), 1500);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_mtu_is_restored_after_a_crash() {
    let host = host();
    let mut first = host.daemon();
    let attachment = attach(&host.client(), mirror(NEAR)).await;
    first.signal(Signal::KILL);
    first.0.wait().unwrap();
    drop(attachment);
    assert_eq!(mtu(&host), 1642);
    let _second = host.daemon();
    // It answers after it has restored what was left.
    host.client().status().await.unwrap();
    assert_eq!(mtu(&host), 1500);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_interface_and_a_larger_mtu_stay_unchanged() {
    for (source, before) in [(node(NEAR), 1500), (mirror(NEAR), 3000)] {
        let host = TestHost::with_queues(1, before);
        let (_daemon, client) = (host.daemon(), host.client());
        let _attachment = attach(&client, source).await;
        assert_eq!(mtu(&host) as usize, before);
    }
}
