//! Feeds of node taps: what the node leaves to its NIC is finished before an analyzer sees it.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::thread::JoinHandle;

use trawl_dataplane::feed::{FeedOutput, Selected, Selection, Veth};
use trawl_dataplane::ring::history::Position;
use trawl_dataplane::{Engine, FeedHandle};

use crate::feed::{Analyzer, MON, all, batch, mon, tap};
use crate::support::*;

const SENT: usize = 1 << 20;

/// Two hosts with a TCP connection over veth, whose ends leave checksums and segmentation to each other.
struct Hosts {
    near: NetworkNamespace,
    far: NetworkNamespace,
}

impl Hosts {
    fn new() -> Self {
        let (near, far) = (enter_network(), NetworkNamespace::new());
        near.ip(&["link", "set", FAR, "netns", far.name()]);
        for (host, end, number) in [(&near, NEAR, 1), (&far, FAR, 2)] {
            host.shell(&format!(
                "echo 0 > /proc/sys/net/ipv6/conf/{end}/disable_ipv6
                 ip addr add 10.9.0.{number}/24 dev {end}
                 ip -6 addr add fd00::{number}/64 dev {end} nodad
                 ip link set {end} up"
            ));
        }
        Self { near, far }
    }

    /// The frames that the near end has sent and received.
    fn frames(&self) -> u64 {
        let read = || std::fs::read_to_string("/proc/thread-self/net/dev").unwrap();
        let table = self.near.spawn(read).join().unwrap();
        let row = table.lines().find(|row| row.contains(NEAR)).unwrap();
        let numbers = Vec::from_iter(row.split_whitespace().flat_map(str::parse::<u64>));
        numbers[1] + numbers[9]
    }

    /// Sends [`SENT`] bytes from the near host to the far one.
    fn transfer(&self, to: IpAddr) {
        let listener = self
            .far
            .spawn(move || TcpListener::bind(SocketAddr::new(to, 5001)).unwrap());
        let listener = listener.join().unwrap();
        let reader: JoinHandle<usize> = std::thread::spawn(move || {
            let (mut connection, _) = listener.accept().unwrap();
            connection.read_to_end(&mut Vec::new()).unwrap()
        });
        let mut connection = TcpStream::connect(SocketAddr::new(to, 5001)).unwrap();
        connection.write_all(&stream()).unwrap();
        drop(connection);
        assert_eq!(reader.join().unwrap(), SENT);
    }
}

fn stream() -> Vec<u8> {
    (0..SENT as u32).map(|n| (n * 7 + n / 255) as u8).collect()
}

fn feed(engine: &Engine, analyzer: &Analyzer, tap_mtu: u32) -> FeedHandle {
    let veth = Veth::create(&mon(), analyzer.netns(), tap(tap_mtu)).unwrap();
    let selection = Selection::default();
    let output = Selected::new(&selection, tap_mtu, veth);
    engine
        .feed(MON.into(), &selection, vec![Box::new(output)])
        .unwrap()
}

/// A TCP segment as an analyzer reads it.
struct Segment {
    sequence: u32,
    payload: Vec<u8>,
}

/// Reads a frame of IPv4 or IPv6 without options, and checks its checksums.
fn segment(frame: &[u8]) -> Segment {
    let tags = usize::from(frame[12] == 0x81) * 4;
    let ip = &frame[14 + tags..];
    let (addresses, tcp) = match ip[0] >> 4 {
        4 => {
            assert_eq!(sum(&ip[..20]), 0xffff, "the IPv4 header has a wrong checksum");
            assert_eq!(usize::from(u16::from_be_bytes([ip[2], ip[3]])), ip.len());
            (&ip[12..20], &ip[20..])
        }
        _ => (&ip[8..40], &ip[40..]),
    };
    let pseudo = [addresses, &[0, 6], &(tcp.len() as u16).to_be_bytes(), tcp].concat();
    assert_eq!(sum(&pseudo), 0xffff, "TCP has a wrong checksum");
    Segment {
        sequence: u32::from_be_bytes(*tcp[4..].first_chunk().unwrap()),
        payload: tcp[usize::from(tcp[12] >> 4) * 4..].to_vec(),
    }
}

fn sum(bytes: &[u8]) -> u32 {
    let word = |pair: &[u8]| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0));
    let sum: u32 = bytes.chunks(2).map(word).sum();
    let once = (sum & 0xffff) + (sum >> 16);
    (once & 0xffff) + (once >> 16)
}

/// Transfers a stream, and checks what an analyzer gets of it.
fn check_feed(to: &str, header_bytes: usize) {
    let hosts = Hosts::new();
    let analyzer = Analyzer::new();
    let engine = node_engine(&history(32 << 20));
    let feed = feed(&engine, &analyzer, 1500);
    let mut reader = analyzer.reader();
    let queue = &mut reader.queues[0];
    hosts.transfer(to.parse().unwrap());
    let (mut payloads, mut at, mut frames) = (BTreeMap::new(), Position::default(), 0);
    blocking::until_true("the analyzer has the whole stream", || {
        queue.receive().unwrap();
        frames += queue
            .visit(&mut at, u64::MAX, &mut |frame| {
                assert!(!frame.unfinished_checksum);
                if is_tcp(frame.bytes) {
                    let segment = segment(frame.bytes);
                    if !segment.payload.is_empty() {
                        payloads.insert(segment.sequence, segment.payload);
                    }
                }
            })
            .frames;
        payloads.values().map(Vec::len).sum::<usize>() >= SENT
    });
    let mss = 1500 - header_bytes;
    assert_eq!(payloads.values().map(Vec::len).max(), Some(mss));
    assert!(payloads.into_values().flatten().eq(stream()));
    let status = feed.status();
    assert_eq!((status.dropped, status.problem), (0, None));
    assert!(
        hosts.frames() < frames,
        "the node left no segmentation to its NIC"
    );
}

fn is_tcp(frame: &[u8]) -> bool {
    let ip = &frame[14..];
    if ip[0] >> 4 == 4 { ip[9] == 6 } else { ip[6] == 6 }
}

#[test]
fn analyzers_get_finished_checksums_and_segments_of_the_mss() {
    check_feed("10.9.0.2", 52);
}

#[test]
fn ipv6_segments_have_finished_checksums_too() {
    check_feed("fd00::2", 72);
}

#[test]
fn an_xdp_program_attaches_to_the_feed_of_an_ordinary_tap() {
    let _network = enter_network();
    let analyzer = Analyzer::new();
    let _veth = Veth::create(&mon(), analyzer.netns(), tap(1500)).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("pass");
    std::fs::write(path.with_extension("c"), "int pass(void *c) { return 2; }").unwrap();
    let path = path.display();
    run(&[
        "clang",
        "-O2",
        "-target",
        "bpf",
        "-c",
        &format!("{path}.c"),
        "-o",
        &format!("{path}.o"),
    ]);
    analyzer.shell(&format!("ip link set {MON} xdpdrv obj {path}.o sec .text"));
}

#[test]
fn frames_of_full_length_with_two_tags_fit_every_mtu() {
    let _network = enter_network();
    for mtu in [1500, 9000] {
        let analyzer = Analyzer::new();
        let mut veth = Veth::create(&mon(), analyzer.netns(), tap(mtu)).unwrap();
        let mut reader = analyzer.reader();
        let queue = &mut reader.queues[0];
        let plain = frame(1, mtu as usize + 14);
        let mut double = tagged(&tagged(&plain, 8), 9);
        let inner_first = double.clone();
        double[12..14].copy_from_slice(&[0x88, 0xa8]);
        let frames = [plain.clone(), tagged(&plain, 7), inner_first, double];
        let sent = veth.send(&all(&batch(&frames)));
        assert_eq!((sent.packets, sent.problem), (4, None));
        let mut from = queue.end();
        receive(queue, 4);
        let seen: Vec<_> = rest(queue, &mut from).0.into_iter().map(|f| f.bytes).collect();
        assert_eq!(seen, frames);
    }
}
