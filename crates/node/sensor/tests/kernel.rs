//! Mutes with the real daemon, supervisor and Suricata.

#[path = "support/pod.rs"]
mod pod;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use etherparse::PacketBuilder;
use jiff::{SignedDuration, Timestamp};
use pod::{Alerts, attach_and_wait, prepare, start_daemon};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trawl_analyzer::managed::site::SETTINGS_FILE;
use trawl_analyzer::managed::{self, AnalyzerReport};
use trawl_api::{Mute, Suppressions};
use trawl_config::pods::Analyzer::Suricata;
use trawl_config::volumes::SUPERVISOR_SOCKET;
use trawl_fixtures::wait;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

/// Rules 2 and 4 need the flowbits of 1 and 3. Rule 9 fires last.
const RULES: &str = r#"
alert udp any any -> any any (content:"first"; flowbits:set,a; sid:1;)
alert udp any any -> any any (content:"second"; flowbits:isset,a; sid:2;)
alert udp any any -> any any (content:"first"; flowbits:set,b; threshold:type limit, track by_src, count 99, seconds 1; sid:3;)
alert udp any any -> any any (content:"second"; flowbits:isset,b; sid:4;)
alert udp any any -> any any (content:"first"; sid:5;)
alert udp any any -> any any (content:"first"; sid:6;)
alert udp any any -> any any (content:"first"; sid:7;)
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
async fn fired(namespace: &NetworkNamespace, alerts: &Alerts, source: &str, destination: &str) -> Vec<u64> {
    alerts.0.lock().clear();
    let sender = namespace.sender(FAR);
    for payload in ["first", "second", "last"] {
        sender
            .send(&datagram(
                source.parse().unwrap(),
                destination.parse().unwrap(),
                payload,
            ))
            .unwrap();
    }
    let rule = |line: &str| {
        serde_json::from_str::<Value>(line).unwrap()["details"]["signature"]["rule_id"]
            .as_u64()
            .unwrap()
    };
    let read = async || BTreeSet::from_iter(alerts.0.lock().lines().map(rule));
    let rules = wait::until("the last alert", read, |rules| rules.contains(&9)).await;
    rules.into_iter().filter(|rule| *rule != 9).collect()
}

#[tokio::test]
async fn mutes_hide_only_their_alerts_and_end_without_the_control_plane() {
    let (root, namespace) = (tempfile::tempdir().unwrap(), NetworkNamespace::new());
    namespace.add_veth(&[NEAR], &[FAR]);
    let (link, mutes) = (watch::Sender::default(), watch::Sender::default());
    let mut context = prepare(root.path(), "suricata", link.subscribe());
    context.mutes = mutes.subscribe();
    std::fs::write(root.path().join("upstream/all.rules"), RULES).unwrap();
    let _daemon = start_daemon(&namespace, &context);
    let (socket, scratch) = (
        context.volumes.logs(Suricata).join(SUPERVISOR_SOCKET),
        root.path().join("scratch"),
    );
    tokio::spawn(async move { trawl_supervisor::serve(&socket, &scratch, std::future::pending()).await });
    let settings = json!({"disabledRules": [6, 66], "thresholds": ["suppress gen_id 1, sig_id 7"]});
    let site = watch::Sender::new(Some(Ok(
        [(SETTINGS_FILE.into(), settings.to_string().into())].into()
    )));
    let (publish, report) = watch::channel(AnalyzerReport::new(Suricata));
    let (alerts, stop) = (Alerts::default(), CancellationToken::new());

    let fired = async |source, destination| fired(&namespace, &alerts, source, destination).await;
    let loaded = async |list: &[Mute]| {
        let (digest, read) = (Suppressions::of(list, Timestamp::now()).digest(), async || {
            report.borrow().status.clone()
        });
        wait::until("the mutes are loaded", read, |status| {
            status.rules_loaded.is_some() && status.mutes_digest == digest
        })
        .await
    };
    let steps = async {
        let _stop = stop.drop_guard_ref();
        loaded(&[]).await;
        assert_eq!(fired("10.0.0.5:1", "192.0.2.1").await, [1, 2, 3, 4, 5]);

        let mut list: Vec<Mute> = serde_json::from_value(json!([
            {"ruleID": 1, "reason": "\nsuppress gen_id 1, sig_id 2"},
            {"ruleID": 3, "network": "10.0.0.5"}, {"ruleID": 3, "network": "2001:db8::/64"},
            {"ruleID": 5, "network": "0.0.0.0/0"}, {"ruleID": 6}, {"ruleID": 99},
        ]))
        .unwrap();
        let obstacle = context.volumes.config(Suricata).join("threshold.partial");
        std::fs::create_dir(&obstacle).unwrap();
        mutes.send_replace(Some(list.clone()));
        let reason = async || report.borrow().status.reason.clone().unwrap_or_default();
        wait::until("the failure is reported", reason, |text| {
            text.contains("cannot write its thresholds")
        })
        .await;
        std::fs::remove_dir(obstacle).unwrap();
        assert_eq!(loaded(&list).await.unknown_rules, [99, 66]);
        assert_eq!(fired("10.0.0.5:2", "192.0.2.1").await, [2, 4]);
        assert_eq!(fired("192.0.2.1:3", "10.0.0.5").await, [2, 4]);
        assert_eq!(fired("10.0.0.6:4", "192.0.2.1").await, [2, 3, 4]);
        assert_eq!(fired("[2001:db8::1]:5", "fd00::1").await, [2, 4, 5]);

        // Nothing more arrives after these two, and the content stays at its last good version.
        site.send_replace(Some(Err("the ConfigMap cannot be read".into())));
        let end = Timestamp::now() + SignedDuration::from_secs(2);
        for mute in &mut list[..2] {
            mute.until = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(end));
        }
        mutes.send_replace(Some(list.clone()));
        loaded(&list[2..]).await;
        assert!(Timestamp::now() >= end);
        assert_eq!(fired("10.0.0.5:6", "192.0.2.1").await, [1, 2, 3, 4]);
        let starts = std::fs::read_to_string(root.path().join("runs")).unwrap();
        assert_eq!(starts.matches("--pcap=").count(), 1, "Suricata was restarted");
    };
    let sink = Box::new(alerts.clone());
    let analyze = managed::run(
        &context,
        &context.spec.analyzers[0],
        site.subscribe(),
        sink,
        publish,
        &stop,
    );
    let ((), analyzed, _) = tokio::join!(
        steps,
        analyze,
        stop.run_until_cancelled(attach_and_wait(&context, &link))
    );
    analyzed.unwrap();
}
