//! Suricata 8 with 50,000 rules and 2Gi, among open connections that real programs have begun.

use std::fs;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use trawl_api::AnalyzerState;
use trawl_config::pods::Analyzer::Suricata;
use trawl_config::suricata_memory;
use trawl_traffic::conversation::{Connection, Packet, Side, ethernet};
use trawl_traffic::recorded::{Dialogue, SERVER_NAME, Segment};

use crate::container::Container;
use crate::{PATIENCE, Pod, rules, suricata_8};

const BAD_NAME: &str = "bad.example.com";
const RULES: &str = r#"
alert tls any any -> any any (msg:"planted"; tls.sni; content:"bad.example.com"; sid:2;)
alert http any any -> any any (msg:"planted"; http.host; content:"bad.example.com"; sid:3;)
"#;
const SERVER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(198, 51, 100, 1), 443);
const SEGMENT_BYTES: usize = 1448;
/// What Suricata counts for a flow.
const FLOW_BYTES: u64 = 296;

/// TLS 1.2 with a chain of three certificates, and TLS 1.3 with a post-quantum key. `tls/record.py` records them.
static FLIGHTS: LazyLock<[Vec<Segment>; 2]> = LazyLock::new(|| {
    let flight = |line: &str| {
        let (sender, hex) = line.split_once(' ').unwrap();
        let side = if sender == "client" {
            Side::Client
        } else {
            Side::Server
        };
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (side, Vec::from_iter((0..hex.len()).step_by(2).map(byte)))
    };
    [include_str!("tls/tls12.txt"), include_str!("tls/tls13.txt")]
        .map(|text| Vec::from_iter(text.lines().map(flight)))
});

/// Two of each thousand connections raise an alert.
fn name(number: u32) -> &'static str {
    if [500, 749].contains(&(number % 1000)) {
        BAD_NAME
    } else {
        SERVER_NAME
    }
}

/// A download that stays open. A quarter of them are TLS 1.2.
fn open_tls(number: u32) -> Vec<Packet> {
    let mut flights = FLIGHTS[usize::from(!number.is_multiple_of(4))].clone();
    let hello = &mut flights[0].1;
    let at = (hello.windows(SERVER_NAME.len())).position(|bytes| bytes == SERVER_NAME.as_bytes());
    hello[at.unwrap()..][..SERVER_NAME.len()].copy_from_slice(name(number).as_bytes());
    let mut connection = Connection::to(SERVER, number);
    let mut packets = connection.open().to_vec();
    for (side, flight) in &flights {
        packets.extend(
            flight
                .chunks(SEGMENT_BYTES)
                .map(|payload| connection.send(*side, payload)),
        );
    }
    packets.push(connection.acknowledge(Side::Client));
    packets
}

fn short_tls(number: u32) -> Vec<Packet> {
    let mut connection = Connection::to(SERVER, number);
    let mut packets = connection.open().to_vec();
    for (side, payload) in Dialogue::Tls13.segments_for(name(number)) {
        packets.push(connection.send(side, &payload));
    }
    packets.extend(connection.close());
    packets
}

/// Four fifths are TLS.
fn open_mixed(number: u32) -> Vec<Packet> {
    match number % 50 {
        0..9 => Dialogue::Http.packets(number, name(number)),
        9 => Dialogue::Ssh.packets(number, SERVER_NAME),
        _ => open_tls(number),
    }
}

fn frames(numbers: Range<u32>, packets: fn(u32) -> Vec<Packet>) -> impl Iterator<Item = Vec<u8>> {
    numbers.flat_map(packets).map(|(_, packet)| ethernet(&packet))
}

#[tokio::test(flavor = "multi_thread")]
async fn promised_connections_outlast_a_reload_and_a_million_end_nothing() {
    let promised = u32::try_from(suricata_memory::connections(2048)).unwrap();
    let pod = Pod::new(Suricata, &suricata_8(), |spec| spec.memory_bytes = 2 << 30);
    let publish_rules = |edition| {
        fs::write(pod.path("new"), rules::generate(49_998, edition) + RULES).unwrap();
        fs::rename(pod.path("new"), pod.path("upstream/all.rules")).unwrap();
    };
    publish_rules(0);
    let container = Container::start(&pod);
    let alerts = |message: &str| {
        let all = pod.observations.0.lock();
        let matching = all
            .iter()
            .filter(|one| one["details"]["signature"]["message"] == message);
        u32::try_from(matching.count()).unwrap()
    };
    let began = Instant::now();
    let finish_step = async |step: &str| {
        let sent = pod.report.borrow().statistics.latest.uptime;
        // Statistics follow the alerts in the log.
        pod.until("later statistics", |_| {
            pod.report.borrow().statistics.latest.uptime > sent.map(|at| at + 2)
        })
        .await;
        let (planted, status) = (alerts("planted"), pod.status());
        pod.observations.0.lock().clear();
        eprintln!(
            "{step} after {} s: {planted} alerts, peak of {} MiB, fullest cap at {:?} %, {:?}",
            began.elapsed().as_secs(),
            container.peak_mib(),
            pod.report.borrow().statistics.latest.blindness.peak_pressure,
            status.reason
        );
        assert_eq!((container.oom_kills(), pod.report.borrow().restarts), (0, 0));
        (planted, status)
    };
    pod.run(async {
        assert_eq!(pod.until_healthy().await.rules_loaded, Some(50_000));
        pod.send(frames(0..promised, open_tls)).await;

        // A thousand connections a second close and linger, before the reload and during it.
        let (mark, mut next, mut seconds) = (rules::mark(1), promised, 0);
        let mut ticks = tokio::time::interval(Duration::from_secs(1));
        while alerts(&mark) == 0 {
            ticks.tick().await;
            seconds += 1;
            assert!(seconds < PATIENCE.as_secs(), "the new rules are not loaded");
            if seconds == 15 {
                publish_rules(1);
            }
            let (_, probe) = Connection::new(next).send(Side::Client, mark.as_bytes());
            pod.send(frames(next..next + 1000, short_tls).chain([ethernet(&probe)]))
                .await;
            next += 1000;
        }
        let (planted, status) = finish_step("reloaded").await;
        assert_eq!(
            (planted, status.healthy, status.memcap_drops),
            (next / 500, true, Some(0)),
            "{status:?}"
        );
        let counters = pod.report.borrow().statistics.latest.blindness;
        assert_eq!(counters.emergencies, Some(0));
        assert!(
            counters.flow_bytes > Some(u64::from(promised) * FLOW_BYTES),
            "the connections are not open: {counters:?}"
        );

        let end = next + 1_000_000;
        pod.send(frames(next..end, open_mixed)).await;
        let (planted, status) = finish_step("a million").await;
        assert_eq!(status.state, Some(AnalyzerState::Degraded));
        assert!(status.reason.unwrap().contains("raise the memory limit"));
        assert!(
            planted >= 2000 * 9 / 10,
            "{planted} of 2,000 alerts during the overload"
        );

        // None of the last connections was closed, or has reached the ordinary time-out of 300 s.
        tokio::time::sleep(Duration::from_secs(20)).await;
        pod.observations.0.lock().clear();
        pod.send(frames(end..end + 10_000, open_mixed)).await;
        assert_eq!(finish_step("recovered").await.0, 20);
        pod.until_healthy().await;
    })
    .await;
}
