//! Real downloads and uploads on feeds with cuts, beside an uncut feed. Suricata has its own event rules.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use tokio::sync::Barrier;
use trawl_fixtures::encapsulations::Conversation;
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::blocking;
use trawl_traffic::conversation::{Connection, Side, ethernet};
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

use crate::container::Container;
use crate::suricata::{Suricata, mark_rule};
use crate::{Pod, converse};

/// A connection in which one side sends far more than a cut-off of 64 KiB.
fn transfer(number: u32, sender: Side) -> Vec<Vec<u8>> {
    let mut connection = Connection::new(number);
    let mut packets = connection.open().to_vec();
    for _ in 0..200 {
        packets.push(connection.send(sender, &[0; 1400]));
        packets.push(connection.acknowledge(sender.other()));
    }
    packets.extend(connection.close());
    Vec::from_iter(packets.iter().map(|(_, packet)| ethernet(packet)))
}

/// A request that gets no answer. The client's reset has no ACK, as Linux sends it for a closed socket.
fn abandoned_request(number: u32) -> Vec<Vec<u8>> {
    let mut connection = Connection::new(number);
    let mut packets = connection.open().to_vec();
    packets.extend([
        connection.send(
            Side::Client,
            b"GET /abandoned HTTP/1.1\r\nHost: example.com\r\n\r\n",
        ),
        connection.acknowledge(Side::Server),
        connection.reset_without_acknowledgment(Side::Client),
    ]);
    Vec::from_iter(packets.iter().map(|(_, packet)| ethernet(packet)))
}

fn count<K: Ord>(keys: impl IntoIterator<Item = K>) -> BTreeMap<K, usize> {
    let mut counts = BTreeMap::new();
    keys.into_iter()
        .for_each(|key| *counts.entry(key).or_default() += 1);
    counts
}

fn logs(pod: &Pod, name: &str) -> Vec<Value> {
    let all = pod.observations.0.lock();
    let own = all.iter().filter(|one| one["details"]["log"]["name"] == name);
    Vec::from_iter(own.map(|one| one["details"]["log"]["fields"][name].clone()))
}

async fn compare_with_uncut(suricata: Suricata) {
    let cuts = [
        (false, None),
        (true, None),
        (false, Some(64 << 10)),
        (true, Some(1 << 20)),
    ];
    let mut pods = Vec::from(cuts.map(|cut| {
        suricata.pod(|spec| {
            (spec.cut_encrypted, spec.cut_off_bytes) = cut;
            spec.extra_logs = Some(
                ["flow", "http", "tls", "ssh", "fileinfo"]
                    .map(String::from)
                    .into(),
            );
        })
    }));
    let _containers = Vec::from_iter(pods.iter().map(Container::start));
    let senders = Vec::from_iter(pods.iter().map(|pod| pod.namespace.sender(FAR)));
    let seconds = std::env::var("TRAWL_CUT_SECONDS").map_or(0, |text| text.parse().unwrap());
    let barrier = Barrier::new(pods.len() + 1);
    let traffic = async {
        barrier.wait().await;
        let mut sent = 0_u32;
        let talk = move || {
            converse(seconds, |frame| {
                senders.iter().for_each(|sender| sender.send(frame).unwrap());
                sent += 1;
                // The frames of a second come at once.
                std::thread::sleep(Duration::from_millis(if sent.is_multiple_of(20) { 4 } else { 0 }));
            });
            for frame in abandoned_request(1) {
                senders.iter().for_each(|sender| sender.send(&frame).unwrap());
            }
        };
        tokio::task::spawn_blocking(talk).await.unwrap();
        barrier.wait().await;
    };
    let runs = join_all(pods.iter().map(|pod| {
        pod.run(async {
            pod.until_healthy().await;
            barrier.wait().await;
            barrier.wait().await;
            let status = pod.settled_status().await;
            assert_eq!(pod.tap().await.feeds[0].dropped, 0);
            status
        })
    }));
    let (statuses, ()) = tokio::join!(runs, traffic);

    let uncut = pods.remove(0);
    let alerts = count(uncut.observations.rules());
    for (pod, status) in pods.iter().zip(&statuses[1..]) {
        let (cut, own) = (
            status.packets_cut_off.max(status.packets_cut_encrypted),
            count(pod.observations.rules()),
        );
        eprintln!("{cut:?} packets cut; alerts {own:?}, and uncut {alerts:?}");
        assert!(status.healthy && cut > Some(500), "{status:?}");
        assert!(own.iter().all(|(rule, count)| Some(count) <= alerts.get(rule)));
        for (name, field) in [("http", "url"), ("tls", "sni"), ("ssh", "client")] {
            let [own, all] =
                [pod, &uncut].map(|pod| logs(pod, name).iter().filter(|log| !log[field].is_null()).count());
            assert!(own == all && all > 0, "{own} of {all} records of {name}");
        }
        // All connections have ended, so Suricata has seen each of them close.
        for one in pod.observations.0.lock().iter() {
            let log = &one["details"]["log"]["fields"];
            assert!(
                log["tcp"]["syn"] != true || log["flow"]["state"] != "established",
                "{log}"
            );
        }
    }
    // Of the downloads, only those of 3 kB and 70 kB are within the limit on bodies.
    let files = count(
        logs(&uncut, "fileinfo")
            .iter()
            .map(|file| (file["size"].as_u64(), file["sha256"].is_string())),
    );
    let expected = [(Some(3000), true), (Some(70_000), true), (Some(102_400), false)];
    assert!(files.keys().eq(&expected), "{files:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn suricata_8_logs_and_closes_cut_connections_without_further_alerts() {
    compare_with_uncut(Suricata::version_8()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn suricata_7_logs_and_closes_cut_connections_without_further_alerts() {
    compare_with_uncut(Suricata::version_7()).await;
}

#[test]
fn suricata_with_only_the_rules_of_the_user_raises_no_alert_for_a_cut() {
    let (root, namespace) = (tempfile::tempdir().unwrap(), NetworkNamespace::new());
    namespace.add_veth(&[NEAR], &[FAR]);
    let events = fs::read_to_string(Suricata::version_7().rules.join("stream-events.rules")).unwrap();
    fs::write(root.path().join("own.rules"), mark_rule() + &events).unwrap();
    let daemon = Path::new(env!("CARGO_BIN_EXE_trawl-sensor")).with_file_name("trawl-captured");
    let mut feed = namespace.command(daemon.to_str().unwrap());
    feed.args([
        "feed",
        "--user=root",
        "-i",
        NEAR,
        "--exclusive",
        "--cut-off=64Ki",
        "--",
        "suricata",
        "--pcap=trawl0",
        "--runmode=single",
    ]);
    feed.args([
        "-knone",
        "-l.",
        "--set=unix-command.enabled=no",
        "-S",
        "own.rules",
    ]);
    let _feed = KillOnDrop::spawn(feed.current_dir(root.path()));
    let read = |name| fs::read_to_string(root.path().join(name)).unwrap_or_default();
    blocking::until(
        "the start",
        || read("suricata.log"),
        |log| log.contains("ngine started"),
    );
    let sender = namespace.sender(FAR);
    let cut = [transfer(1, Side::Server), transfer(2, Side::Client)].concat();
    for frame in [cut, Conversation::IP4.frames(&[])].concat() {
        sender.send(&frame).unwrap();
    }
    let alerts = blocking::until("the last alert", || read("fast.log"), |log| log.contains("mark"));
    assert!(!alerts.contains("STREAM"), "{alerts}");
}
