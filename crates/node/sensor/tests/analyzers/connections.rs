//! Suricata 8 with 50,000 rules and 2Gi, among open connections that real programs have begun.

use std::fs;
use std::ops::Range;
use std::time::{Duration, Instant};

use trawl_api::AnalyzerState;
use trawl_config::pods::Analyzer::Suricata;
use trawl_traffic::conversation::ethernet;
use trawl_traffic::recorded::{Dialogue, SERVER_NAME};

use crate::container::Container;
use crate::{Pod, rules, suricata_8};

const BAD_NAME: &str = "bad.example.com";
const RULES: &str = r#"
alert tls any any -> any any (msg:"planted"; tls.sni; content:"bad.example.com"; sid:2;)
alert http any any -> any any (msg:"planted"; http.host; content:"bad.example.com"; sid:3;)
"#;
/// What the manual promises for 2Gi.
const PROMISED: u32 = 100_000;

/// Four fifths are TLS. Of each thousand, one of TLS and one of HTTP raise an alert.
fn frames(numbers: Range<u32>) -> impl Iterator<Item = Vec<u8>> {
    numbers.flat_map(|number| {
        let dialogue = match number % 50 {
            0..9 => Dialogue::Http,
            9 => Dialogue::Ssh,
            10..20 => Dialogue::Tls12,
            _ => Dialogue::Tls13,
        };
        let is_planted = [500, 749].contains(&(number % 1000));
        let packets = dialogue.packets(number, if is_planted { BAD_NAME } else { SERVER_NAME });
        packets.into_iter().map(|(_, packet)| ethernet(&packet))
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn promised_connections_are_inspected_and_ten_times_as_many_end_nothing() {
    let pod = Pod::new(Suricata, &suricata_8(), |spec| spec.memory_bytes = 2 << 30);
    fs::write(pod.path("upstream/all.rules"), rules::generate(49_998, 0) + RULES).unwrap();
    let container = Container::start(&pod);
    let count_alerts = async |numbers: Range<u32>| {
        let began = Instant::now();
        pod.observations.0.lock().clear();
        pod.send(frames(numbers.clone())).await;
        let (seconds, sent) = (
            began.elapsed().as_secs(),
            pod.report.borrow().statistics.latest.uptime,
        );
        // Statistics follow the alerts in the log.
        pod.until("later statistics", |_| {
            pod.report.borrow().statistics.latest.uptime > sent.map(|at| at + 2)
        })
        .await;
        let (alerts, status) = (pod.observations.rules().len(), pod.status());
        eprintln!(
            "{numbers:?} in {seconds} s: {alerts} alerts, peak of {} MiB, {:?}",
            container.peak_mib(),
            status.reason
        );
        assert_eq!((container.oom_kills(), pod.report.borrow().restarts), (0, 0));
        (alerts, status)
    };
    pod.run(async {
        assert_eq!(pod.until_healthy().await.rules_loaded, Some(50_000));
        let (alerts, status) = count_alerts(0..PROMISED).await;
        assert_eq!(
            (alerts, status.healthy, status.memcap_drops),
            (200, true, Some(0)),
            "{status:?}"
        );

        let (alerts, status) = count_alerts(PROMISED..10 * PROMISED).await;
        assert_eq!(status.state, Some(AnalyzerState::Degraded));
        assert!(status.reason.unwrap().contains("raise the memory limit"));
        assert!(
            alerts >= 1800 * 9 / 10,
            "{alerts} of 1,800 alerts during the overload"
        );

        // No connection was closed, and none has reached the ordinary time-out of 300 s.
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert_eq!(count_alerts(10 * PROMISED..10 * PROMISED + 10_000).await.0, 20);
        pod.until_healthy().await;
    })
    .await;
}
