//! Suricata on a feed against Suricata on the capture of the same packets.

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::Value;
use trawl_traffic::conversation::{Connection, Packet, Side, ethernet, fragments, in_gre, in_vxlan};

use super::*;

const CONVERSATIONS: u32 = 140;
/// The pattern spans two segments, so the rule matches only when one thread gets both directions in order.
const RULE: &str =
    r#"alert tcp any any -> any 80 (flow:established,only_stream; content:"/evil-request"; sid:1;)"#;
const CONFIGURATION: &str = "%YAML 1.1
---
stream: {checksum-validation: no}
vlan: {use-for-tracking: false}
unix-command: {enabled: no}
default-packet-size: 1522
threading: {detect-thread-ratio: 4}
outputs: [eve-log: {enabled: yes, filename: eve.json, community-id: true, types: [alert, stats]}]
";

/// The frames of a conversation, in one of seven forms.
fn conversation(number: u32, download: usize) -> Vec<Packet> {
    let mut connection = Connection::new(number);
    let mut packets = connection.open().to_vec();
    packets.push(connection.send(Side::Client, format!("GET /{:x<200}/evil-", "").as_bytes()));
    packets.push(connection.send(Side::Client, b"request HTTP/1.1\r\nHost: a\r\n\r\n"));
    packets.push(connection.send(Side::Server, b"HTTP/1.1 200 OK\r\n\r\n"));
    for _ in 0..download {
        packets.push(connection.send(Side::Server, &[b'.'; 1000]));
        packets.push(connection.acknowledge(Side::Client));
    }
    packets.extend(connection.close());
    let frames = |(side, packet): Packet| {
        let packets = match number % 7 {
            0 | 1 => vec![packet],
            2 => fragments(&packet, 96),
            3 => fragments(&packet, 96).into_iter().rev().collect(),
            4 => vec![in_vxlan(side, &packet)],
            5 => vec![in_gre(side, &packet)],
            _ => fragments(&in_vxlan(side, &packet), 128),
        };
        packets.into_iter().map(move |packet| match (number % 7, side) {
            (1, Side::Server) => (side, tagged(&ethernet(&packet), 7)),
            _ => (side, ethernet(&packet)),
        })
    };
    packets.into_iter().flat_map(frames).collect()
}

/// Sends each direction from a CPU of its own, and gives each CPU half of the queues. Returns the number of frames.
async fn send_asymmetrically(host: &TestHost, queues: u32, download: usize) -> u64 {
    let allowed = sched_getaffinity(None).unwrap();
    let cpus: Vec<_> = (0..32).filter(|cpu| allowed.is_set(*cpu)).take(2).collect();
    for queue in (0..queues).filter(|_| queues > 1) {
        let mask = 1u32 << cpus[queue as usize % 2];
        host.shell(&format!(
            "echo {mask:x} >/sys/class/net/{FAR}/queues/tx-{queue}/xps_cpus"
        ));
    }
    let (far, mut sent) = (host.sender(FAR), 0);
    for number in 0..CONVERSATIONS {
        for (side, frame) in conversation(number, download) {
            let mut cpu = CpuSet::new();
            cpu.set(cpus[side as usize]);
            sched_setaffinity(None, &cpu).unwrap();
            far.send(&frame).unwrap();
            sent += 1;
        }
        sched_setaffinity(None, &allowed).unwrap();
        wait_for_frames(&host.client(), sent).await;
    }
    sent
}

fn records(host: &TestHost, directory: &str) -> Vec<Value> {
    let text = fs::read_to_string(host.path(directory).join("eve.json")).unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn alerts(host: &TestHost, directory: &str) -> Vec<(String, String)> {
    let mut alerts: Vec<_> = records(host, directory)
        .iter()
        .filter(|record| record["event_type"] == "alert")
        .map(|alert| (alert["community_id"].to_string(), alert["timestamp"].to_string()))
        .collect();
    alerts.sort();
    alerts
}

async fn compare(threads: u32, queues: u32, options: &[&str], download: usize) -> FeedStatus {
    let host = TestHost::with_queues(queues, 1500);
    let (_daemon, client) = (host.daemon_with(&["--backend=af-xdp"]), host.client());
    let _attachment = attach(&client, mirror(NEAR)).await;
    fs::write(host.path("a.rules"), RULE).unwrap();
    let rings = format!("pcap: [{{interface: trawl0, threads: {threads}, checksum-checks: no}}]\n");
    fs::write(host.path("suricata.yaml"), format!("{CONFIGURATION}{rings}")).unwrap();
    let suricata = ["suricata", "-c", "suricata.yaml", "-S", "a.rules", "-l"];
    let live = [&suricata[..], &[".", "--pcap=trawl0", "--runmode=workers"]].concat();
    let fed = Fed::start(
        &host,
        &[&[format!("--threads={threads}").as_str()], options].concat(),
        &live,
    )
    .await;
    let running = start(&client, capture("t", "", 120_000), host.path("f"))
        .await
        .unwrap();
    let sent = send_asymmetrically(&host, queues, download).await;
    // The feed adds the segments that close cut connections.
    let is_read = |feed: &FeedStatus| {
        feed.rings.unwrap().read == feed.packets && feed.packets + feed.cut_off.unwrap_or(0) >= sent
    };
    let status = wait_for_feed(&client, "Suricata has read all", is_read).await;
    let used = status_of(&client, "t").await.queues;
    assert_eq!(
        used.iter().filter(|queue| queue.counters.packets > 0).count(),
        queues as usize
    );
    fed.stop();
    running.cancel.cancel().unwrap();
    running.ended().await;

    fs::create_dir(host.path("file")).unwrap();
    let mut offline = host.command("suricata");
    offline
        .args(&suricata[1..])
        .args(["file", "-r", "f", "--runmode=single"]);
    assert!(
        offline
            .current_dir(host.dir.path())
            .output()
            .unwrap()
            .status
            .success()
    );
    assert_eq!(alerts(&host, "file").len(), CONVERSATIONS as usize);
    assert_eq!(alerts(&host, "."), alerts(&host, "file"));
    let statistics = records(&host, ".").pop().unwrap();
    let wrong = [
        &statistics["stats"]["flow"]["wrong_thread"],
        &statistics["stats"]["tcp"]["pkt_on_wrong_thread"],
    ];
    assert!(
        wrong.iter().any(|n| n.is_u64()) && wrong.iter().all(|n| n.as_u64().unwrap_or(0) == 0),
        "{wrong:?}"
    );
    status
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_equal_those_of_the_file_with_one_queue() {
    for threads in [1, 4] {
        compare(threads, 1, &[], 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_equal_those_of_the_file_with_asymmetric_queues() {
    for threads in [1, 4] {
        compare(threads, 8, &[], 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cut_off_keeps_the_alerts_of_the_first_bytes() {
    let status = compare(4, 1, &["--cut-off=1Ki"], 10).await;
    assert!(status.cut_off > Some(1000), "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn debian_settings_log_no_password_without_an_alert() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon_with(&[]), host.client());
    let _attachment = attach(&client, mirror(NEAR)).await;
    let rule = r#"alert udp any any -> any any (msg:"marker"; sid:1;)"#;
    fs::write(host.path("a.rules"), rule).unwrap();
    let suricata = [
        "suricata",
        "--pcap=trawl0",
        "--runmode=single",
        "-knone",
        "-Sa.rules",
    ];
    let fed = Fed::start(&host, &["--private-log=logs"], &suricata).await;
    let mut ftp = Connection::to("10.1.0.1:21".parse().unwrap(), 0);
    let mut packets = ftp.open().to_vec();
    for (side, line) in [
        (Side::Server, "220 ready\r\n"),
        (Side::Client, "USER a\r\n"),
        (Side::Server, "331 password\r\n"),
        (Side::Client, "PASS planted-secret\r\n"),
        (Side::Server, "230 welcome\r\n"),
    ] {
        packets.push(ftp.send(side, line.as_bytes()));
    }
    packets.extend(ftp.close());
    packets.push(Connection::new(1).datagram(Side::Client, b"x"));
    let far = host.sender(FAR);
    for (_, packet) in packets {
        far.send(&ethernet(&packet)).unwrap();
    }
    let log = async || fed.output("logs/eve.json");
    wait::until("the alert", log, |log| log.contains("marker")).await;
    fed.stop();

    for record in records(&host, "logs") {
        assert!(
            ["alert", "stats", "flow", "dns"]
                .map(Value::from)
                .contains(&record["event_type"]),
            "{record}"
        );
    }
    for entry in fs::read_dir(host.path("logs")).unwrap() {
        let text = fs::read_to_string(entry.unwrap().path()).unwrap_or_default();
        assert!(!text.contains("planted-secret"), "{text}");
    }
}
