//! Analyzers get the frames inside TZSP, and captures keep the datagrams.

use serde_json::Value;
use trawl_fixtures::evidence;
use trawl_traffic::conversation::{ethernet, fragments};

use super::*;

const CONFIGURATION: &str = "%YAML 1.1
---
unix-command: {enabled: no}
default-packet-size: 1522
pcap: [{interface: trawl0, threads: 2}]
outputs: [eve-log: {enabled: yes, filename: eve.json, types: [alert]}]
";
/// The bytes of the carrier in `tzsp.pcap`.
const CARRIER: usize = 47;

#[tokio::test(flavor = "multi_thread")]
async fn suricata_alerts_on_http_inside_tzsp() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon(), host.client());
    let _attachment = attach(&client, mirror(NEAR)).await;
    fs::copy(evidence::path("field.rules"), host.path("a.rules")).unwrap();
    fs::write(host.path("a.yaml"), CONFIGURATION).unwrap();
    let suricata = "suricata -c a.yaml -S a.rules -l . --pcap=trawl0 --runmode=workers";
    let fed = Fed::start(&host, &["--threads=2"], &Vec::from_iter(suricata.split(' '))).await;
    let (far, frames) = (host.sender(FAR), evidence::frames("tzsp.pcap"));
    let mut damaged = frames[0].clone();
    damaged[46..48].fill(0xff);
    for frame in frames.iter().chain([&damaged]) {
        far.send(frame).unwrap();
    }
    // The first carrier and the damaged one are delivered too.
    wait_until_read(&client, frames.len() as u64 + 2).await;
    wait_for_feed(&client, "the error is counted", |feed| {
        feed.tzsp_errors == Some(1)
    })
    .await;
    let report = fed.stop();
    assert!(report.contains("1 tunnel errors"), "{report}");
    let alert: Value = serde_json::from_slice(&fs::read(host.path("eve.json")).unwrap()).unwrap();
    assert_eq!(alert["alert"]["signature_id"], 1);
    assert_eq!(alert["src_ip"], "198.51.100.1");
}

#[tokio::test(flavor = "multi_thread")]
async fn full_frame_on_a_configured_port_reaches_veth_and_capture() {
    let mut small = evidence::frames("tzsp.pcap").remove(0);
    small[36..38].copy_from_slice(&9999u16.to_be_bytes());
    let mut full = small.clone();
    full.resize(CARRIER + 1514, 7);
    // The lengths of the outer IP packet, the datagram and the inner IP packet.
    for (at, length) in [(16, 1547u16), (38, 1527), (CARRIER + 16, 1500)] {
        full[at..at + 2].copy_from_slice(&length.to_be_bytes());
    }
    let mut sent = vec![small.clone()];
    sent.extend(fragments(&full[14..], 1480).iter().map(|part| ethernet(part)));
    for source in both_sources() {
        let (host, analyzer) = (TestHost::new(), TestHost::new());
        let (_daemon, client) = (host.daemon_with(&["--tunnel-port=9999"]), host.client());
        let _attachment = attach(&client, source).await;
        let _fed = client
            .feed(feed("mon0"), analyzer.namespace.open())
            .await
            .unwrap();
        let tcpdump = analyzer.tcpdump("mon0", &analyzer.path("f"));
        let running = start(&client, capture("t", "tcp port 80", 120_000), host.path("f"))
            .await
            .unwrap();
        let far = host.sender(FAR);
        for frame in &sent {
            far.send(frame).unwrap();
        }
        assert_eq!(
            tcpdump.finish(3),
            [&small[..], &small[CARRIER..], &full[CARRIER..]]
        );
        running.cancel.cancel().unwrap();
        running.ended().await;
        let file = fs::read(host.path("f")).unwrap();
        assert!(
            sent.iter()
                .all(|frame| file.windows(frame.len()).any(|bytes| bytes == frame))
        );
    }
}
