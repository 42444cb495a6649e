//! Real downloads and uploads on feeds with cuts, beside an uncut feed. Suricata has its own event rules.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use tokio::sync::Barrier;
use trawl_config::pods::Analyzer::Suricata;
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::blocking;
use trawl_traffic::conversation::{Connection, Side, ethernet};
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

use crate::container::Container;
use crate::{Pod, converse, suricata_8};

const FIN_OUT_OF_WINDOW: u64 = 2_210_038;
const DEBIAN_RULES: &str = "/etc/suricata/rules";

/// A connection whose server sends so many segments and closes it. `is_lost` leaves them out.
fn download(number: u32, segments: usize, is_lost: bool) -> Vec<Vec<u8>> {
    let mut connection = Connection::new(number);
    let mut packets = connection.open().to_vec();
    for _ in 0..segments {
        let both = [
            connection.send(Side::Server, &[0; 1400]),
            connection.acknowledge(Side::Client),
        ];
        packets.extend(both.into_iter().filter(|_| !is_lost));
    }
    packets.push(connection.finish(Side::Server));
    Vec::from_iter(packets.iter().map(|(_, packet)| ethernet(packet)))
}

/// An upload far beyond a cut-off of 64 KiB. The client acknowledges the answer and the FIN with a smaller window.
fn upload_with_shrinking_window(number: u32) -> Vec<Vec<u8>> {
    const WINDOW: Range<usize> = 34..36;
    let mut connection = Connection::new(number);
    let mut packets = connection.open().to_vec();
    for _ in 0..200 {
        packets.push(connection.send(Side::Client, &[0; 1400]));
        packets.push(connection.acknowledge(Side::Server));
    }
    packets.push(connection.send(Side::Server, b"done"));
    packets.push(connection.finish(Side::Server));
    let mut last = connection.acknowledge(Side::Client);
    last.1[WINDOW].copy_from_slice(&2000_u16.to_be_bytes());
    packets.push(last);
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

/// Returns the pods with a cut, once they have ended.
async fn compare_with_uncut(program: &str, event_rules: &Path) -> Vec<Pod> {
    let cuts = [
        (false, None),
        (true, None),
        (false, Some(64 << 10)),
        (true, Some(1 << 20)),
    ];
    let mut pods = Vec::from(cuts.map(|cut| {
        let pod = Pod::new(Suricata, program, |spec| {
            (spec.cut_encrypted, spec.cut_off_bytes) = cut;
            spec.extra_logs = Some(
                ["flow", "http", "tls", "ssh", "fileinfo"]
                    .map(String::from)
                    .into(),
            );
        });
        for file in fs::read_dir(event_rules).unwrap().flatten() {
            let name = file.file_name().into_string().unwrap();
            if name.ends_with("-events.rules") {
                fs::copy(file.path(), pod.path("upstream").join(name)).unwrap();
            }
        }
        pod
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
            for frame in [abandoned_request(1), download(0, 100, true)].concat() {
                senders.iter().for_each(|sender| sender.send(&frame).unwrap());
            }
        };
        tokio::task::spawn_blocking(talk).await.unwrap();
        barrier.wait().await;
    };
    let runs = join_all(pods.iter().map(|pod| {
        pod.run(async {
            // The settings of a cut must outlast a reload.
            let loaded = pod.until_healthy().await.rules_loaded;
            let rule = "alert udp any any -> any 9 (sid:1;)";
            pod.site
                .send_replace(Some(Ok([("a.rules".into(), rule.into())].into())));
            pod.until("the reload", |status| {
                status.rules_loaded == loaded.map(|count| count + 1)
            })
            .await;
            barrier.wait().await;
            barrier.wait().await;
            // A stream event still alerts on a connection that was not cut.
            pod.until("the last alert", |_| {
                pod.observations.rules().contains(&FIN_OUT_OF_WINDOW)
            })
            .await;
            pod.handled().await;
            pod.status()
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
        assert_eq!(status.rules_loaded, statuses[0].rules_loaded);
        assert!(own.iter().all(|(rule, count)| Some(count) <= alerts.get(rule)));
        for (name, field) in [("http", "url"), ("tls", "sni"), ("ssh", "client")] {
            let [own, all] =
                [pod, &uncut].map(|pod| logs(pod, name).iter().filter(|log| !log[field].is_null()).count());
            assert!(own == all && all > 0, "{own} of {all} records of {name}");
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
    pods
}

#[tokio::test(flavor = "multi_thread")]
async fn suricata_8_raises_no_further_alert_and_keeps_no_finished_download() {
    let rules = std::env::var("TRAWL_SURICATA_8_RULES").expect("dev/test sets TRAWL_SURICATA_8_RULES");
    for pod in compare_with_uncut(&suricata_8(), rules.as_ref()).await {
        let all = pod.observations.0.lock();
        let flows = all.iter().map(|one| &one["details"]["log"]["fields"]);
        let open = flows.filter(|log| log["tcp"]["syn"] == true && log["flow"]["state"] == "established");
        // What remains are uploads, whose record may wait for the time-out.
        for flow in open.filter(|log| log["app_proto"].is_string()) {
            let [up, down] = ["bytes_toserver", "bytes_toclient"].map(|name| flow["flow"][name].as_u64());
            assert!(up > down, "{flow}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn suricata_7_raises_no_further_alert() {
    compare_with_uncut("suricata", DEBIAN_RULES.as_ref()).await;
}

#[test]
fn suricata_of_the_user_gets_the_rules_for_its_cut() {
    let (root, namespace) = (tempfile::tempdir().unwrap(), NetworkNamespace::new());
    namespace.add_veth(&[NEAR], &[FAR]);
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
        "-s",
        &format!("{DEBIAN_RULES}/stream-events.rules"),
    ]);
    let _feed = KillOnDrop::spawn(feed.current_dir(root.path()));
    let read = |name| fs::read_to_string(root.path().join(name)).unwrap_or_default();
    blocking::until(
        "the start",
        || read("suricata.log"),
        |log| log.contains("ngine started"),
    );
    let sender = namespace.sender(FAR);
    let cut = [download(1, 200, false), upload_with_shrinking_window(3)].concat();
    for frame in [cut, download(2, 100, true)].concat() {
        sender.send(&frame).unwrap();
    }
    let alerts = blocking::until(
        "the uncut connection",
        || read("fast.log"),
        |log| log.contains(":10002"),
    );
    assert!(
        !alerts.contains(":10001") && !alerts.contains(":10003"),
        "{alerts}"
    );
}
