//! Mutes with the real daemon, supervisor and Suricata.

#[path = "support/pod.rs"]
mod pod;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use etherparse::PacketBuilder;
use jiff::{SignedDuration, Timestamp};
use pod::Pod;
use serde_json::json;
use tokio::sync::watch;
use trawl_analyzer::managed::site::SETTINGS_FILE;
use trawl_api::{Mute, Suppressions};
use trawl_config::pods::Analyzer::Suricata;
use trawl_config::volumes::SUPERVISOR_SOCKET;
use trawl_fixtures::wait;
use trawl_traffic::test_support::FAR;

/// Rules 2 and 4 need the flowbits of 1 and 3. Rule 8 has both directions. Rule 9 fires last.
const RULES: &str = r#"
alert udp any any -> any any (content:"first"; flowbits:set,a; sid:1;)
alert udp any any -> any any (content:"second"; flowbits:isset,a; sid:2;)
alert udp any any -> any any (content:"first"; flowbits:set,b; threshold:type limit, track by_src, count 99, seconds 1; sid:3;)
alert udp any any -> any any (content:"second"; flowbits:isset,b; sid:4;)
alert udp any any -> any any (content:"first"; sid:5;)
alert udp any any -> any any (content:"first"; sid:6;)
alert udp any any -> any any (content:"first"; sid:7;)
alert udp 10.0.0.0/8 any <> 192.0.2.8 any (content:"first"; sid:8;)
alert udp any any -> any any (content:"last"; sid:9;)
"#;

fn datagram(source: SocketAddr, destination: IpAddr, payload: &str) -> Vec<u8> {
    let (mut frame, ethernet) = (Vec::new(), PacketBuilder::ethernet2([2; 6], [4; 6]));
    let ip = match (source.ip(), destination) {
        (IpAddr::V4(from), IpAddr::V4(to)) => ethernet.ipv4(from.octets(), to.octets(), 64),
        (IpAddr::V6(from), IpAddr::V6(to)) => ethernet.ipv6(from.octets(), to.octets(), 64),
        _ => panic!("two families"),
    };
    ip.udp(source.port(), 7000)
        .write(&mut frame, payload.as_bytes())
        .unwrap();
    frame
}

/// Sends one flow, and returns the rules that alert on it.
async fn fired(pod: &Pod, source: &str, destination: &str) -> Vec<u64> {
    pod.observations.0.lock().clear();
    let sender = pod.namespace.sender(FAR);
    for payload in ["first", "second", "last"] {
        sender
            .send(&datagram(
                source.parse().unwrap(),
                destination.parse().unwrap(),
                payload,
            ))
            .unwrap();
    }
    let read = async || BTreeSet::from_iter(pod.observations.rules());
    let rules = wait::until("the last alert", read, |rules| rules.contains(&9)).await;
    rules.into_iter().filter(|rule| *rule != 9).collect()
}

#[tokio::test]
async fn mutes_hide_only_their_alerts_and_end_without_the_control_plane() {
    let (mut pod, mutes) = (Pod::new(Suricata, "suricata", |_| {}), watch::Sender::default());
    pod.context.mutes = mutes.subscribe();
    std::fs::write(pod.path("upstream/all.rules"), RULES).unwrap();
    let (socket, scratch) = (
        pod.context.volumes.logs(Suricata).join(SUPERVISOR_SOCKET),
        pod.path("scratch"),
    );
    tokio::spawn(async move { trawl_supervisor::serve(&socket, &scratch, std::future::pending()).await });
    let settings = json!({"disabledRules": [6, 66], "thresholds": ["suppress gen_id 1, sig_id 7"]});
    pod.site.send_replace(Some(Ok(
        [(SETTINGS_FILE.into(), settings.to_string().into())].into()
    )));

    let fired = async |source, destination| fired(&pod, source, destination).await;
    let loaded = async |list: &[Mute]| {
        let (digest, read) = (Suppressions::of(list, Timestamp::now()).digest(), async || {
            pod.status()
        });
        wait::until("the mutes are loaded", read, |status| {
            status.rules_loaded.is_some() && status.mutes_digest == digest
        })
        .await
    };
    let steps = async {
        loaded(&[]).await;
        assert_eq!(fired("10.0.0.5:1", "192.0.2.1").await, [1, 2, 3, 4, 5]);
        assert!(fired("192.0.2.8:1", "10.0.0.5").await.contains(&8));

        let mut list: Vec<Mute> = serde_json::from_value(json!([
            {"ruleID": 1, "reason": "\nsuppress gen_id 1, sig_id 2"},
            {"ruleID": 3, "network": "10.0.0.5"}, {"ruleID": 3, "network": "2001:db8::/64"},
            {"ruleID": 5, "network": "0.0.0.0/0"}, {"ruleID": 6}, {"ruleID": 8}, {"ruleID": 99},
        ]))
        .unwrap();
        mutes.send_replace(Some(list.clone()));
        assert_eq!(loaded(&list).await.unknown_rules, [99, 66]);
        assert_eq!(fired("10.0.0.5:2", "192.0.2.8").await, [2, 4]);
        assert_eq!(fired("192.0.2.8:3", "10.0.0.5").await, [2, 4]);
        assert_eq!(fired("10.0.0.6:4", "192.0.2.1").await, [2, 3, 4]);
        assert_eq!(fired("[2001:db8::1]:5", "fd00::1").await, [2, 4, 5]);

        // Nothing more arrives after these two, and the content stays at its last good version.
        pod.site
            .send_replace(Some(Err("the ConfigMap cannot be read".into())));
        let end = Timestamp::now() + SignedDuration::from_secs(2);
        for mute in &mut list[..2] {
            mute.until = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(end));
        }
        mutes.send_replace(Some(list.clone()));
        loaded(&list[2..]).await;
        assert!(Timestamp::now() >= end);
        assert_eq!(fired("10.0.0.5:6", "192.0.2.1").await, [1, 2, 3, 4]);
        let starts = std::fs::read_to_string(pod.path("runs")).unwrap();
        assert_eq!(starts.matches("--pcap=").count(), 1, "Suricata was restarted");
    };
    pod.run(steps).await;
}
