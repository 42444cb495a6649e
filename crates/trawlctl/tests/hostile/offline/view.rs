//! `trawlctl capture view`, compared with tshark.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use etherparse::PacketBuilder;
use serde_json::Value;
use trawl_fixtures::capture::{self, PUBLIC_KEY, signed_json};
use trawl_testbed::command::Finished;

use super::call;
use crate::trawlctl;

/// Begin of the capture, in nanoseconds since the epoch.
pub const START: u64 = 1_700_000_000_000_000_000;

pub fn block(kind: u32, body: &[u8]) -> Vec<u8> {
    let mut body = body.to_vec();
    body.resize(body.len().next_multiple_of(4), 0);
    let length = (body.len() as u32 + 12).to_le_bytes();
    [&kind.to_le_bytes()[..], &length, &body, &length].concat()
}

pub fn option(code: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [code.to_le_bytes(), (value.len() as u16).to_le_bytes()].concat();
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// A file as captured writes it, with the comments of a runner.
pub fn head(comments: &[&str]) -> Vec<u8> {
    let mut section = [&0x1A2B_3C4D_u32.to_le_bytes()[..], &[1, 0, 0, 0], &[0xff; 8]].concat();
    for comment in comments {
        section.extend(option(1, comment.as_bytes()));
    }
    section.extend([0; 4]);
    let mut interface = vec![1, 0, 0, 0, 0, 0, 0, 0];
    interface.extend([option(2, b"enp5s0"), option(9, &[9]), vec![0; 4]].concat());
    [block(0x0A0D_0D0A, &section), block(1, &interface)].concat()
}

pub fn packet(time: u64, frame: &[u8], kept: usize) -> Vec<u8> {
    let kept = &frame[..kept.min(frame.len())];
    let mut body = Vec::new();
    for word in [
        0,
        (time >> 32) as u32,
        time as u32,
        kept.len() as u32,
        frame.len() as u32,
    ] {
        body.extend(word.to_le_bytes());
    }
    body.extend(kept);
    block(6, &body)
}

/// A frame of flow `number`, there or back.
pub fn frame(number: u16, back: bool, payload: usize) -> Vec<u8> {
    let ([a, b], ports) = (
        [[10, 0, 0, (number % 200) as u8], [192, 168, 0, 1]],
        [40_000 + number, 443],
    );
    let ((from, to), (source, destination)) = match back {
        false => ((a, b), (ports[0], ports[1])),
        true => ((b, a), (ports[1], ports[0])),
    };
    let payload = vec![7; payload];
    let mut frame = Vec::new();
    let link = PacketBuilder::ethernet2([2; 6], [4; 6]);
    match number % 5 {
        0 => link
            .ipv4(from, to, 64)
            .udp(source, destination)
            .write(&mut frame, &payload),
        1 => link
            .single_vlan(etherparse::VlanId::try_new(42).expect("tag"))
            .ipv4(from, to, 64)
            .tcp(source, destination, 1, 1024)
            .write(&mut frame, &payload),
        2 => {
            let wide = |address: [u8; 4]| {
                let mut wide = [0xfd; 16];
                wide[12..].copy_from_slice(&address);
                wide
            };
            link.ipv6(wide(from), wide(to), 64)
                .tcp(source, destination, 1, 1024)
                .write(&mut frame, &payload)
        }
        _ => link
            .ipv4(from, to, 64)
            .tcp(source, destination, 1, 1024)
            .write(&mut frame, &payload),
    }
    .expect("frame");
    frame
}

fn arp() -> Vec<u8> {
    let mut frame = [&[0xff; 6][..], &[2; 6], &[8, 6, 0, 1, 8, 0, 6, 4, 0, 1]].concat();
    frame.resize(60, 0);
    frame
}

const COMMENTS: [&str; 5] = [
    "trawl CaptureJob trawl-system/x uid x-uid",
    "trawl NetworkTap trawl-system/north-south uid tap-uid",
    "trawl node sensor-1",
    "trawl requester ana@example.org",
    "trawl trigger SuricataAlert 2024897 \u{1b}[31mbad",
];

/// 3000 packets of 100 flows and some that are of none, over three seconds.
fn capture() -> Vec<u8> {
    let mut file = head(&COMMENTS);
    for number in 0..3000_u64 {
        let flow = (number * number % 100) as u16;
        let bytes = match number % 50 {
            0 => arp(),
            _ => frame(flow, number % 3 == 0, (number % 900) as usize),
        };
        file.extend(packet(START + number * 1_000_000, &bytes, 600));
    }
    let statistics = [&[0; 12][..], &option(1, b"seen 3000 = matched 3000"), &[0; 4]].concat();
    file.extend(block(5, &statistics));
    file
}

/// Packets and bytes by protocol and both ends, as tshark tells them.
pub fn by_tshark(path: &Path) -> BTreeMap<String, (u64, u64)> {
    let fields = [
        "frame.len",
        "ip.src",
        "ip.dst",
        "ipv6.src",
        "ipv6.dst",
        "tcp.srcport",
        "tcp.dstport",
        "udp.srcport",
        "udp.dstport",
    ];
    let mut command = Command::new("tshark");
    command.args(["-n", "-r"]).arg(path).args(["-T", "fields"]);
    for field in fields {
        command.args(["-e", field]);
    }
    let output = command.output().expect("tshark: apt-get install tshark");
    assert!(output.status.success(), "{output:?}");
    let mut flows = BTreeMap::new();
    for line in String::from_utf8(output.stdout).expect("text").lines() {
        let cells: Vec<&str> = line.split('\t').collect();
        let first = |a: usize, b: usize| if cells[a].is_empty() { cells[b] } else { cells[a] };
        let (from, to) = (first(1, 3), first(2, 4));
        if from.is_empty() {
            continue;
        }
        let protocol = if cells[5].is_empty() { "UDP" } else { "TCP" };
        let end = |address: &str, port: &str| match address.contains(':') {
            true => format!("[{address}]:{port}"),
            false => format!("{address}:{port}"),
        };
        let count = flows
            .entry(name(protocol, end(from, first(5, 7)), end(to, first(6, 8))))
            .or_insert((0, 0));
        count.0 += 1;
        count.1 += cells[0].parse::<u64>().expect("length");
    }
    flows
}

/// The same, from the output of `capture view -o json`.
pub fn flows_of(report: &Value) -> BTreeMap<String, (u64, u64)> {
    report["flows"]
        .as_array()
        .expect("flows")
        .iter()
        .map(|flow| {
            let text = |key: &str| flow[key].as_str().expect("text").to_owned();
            let number = |key: &str| flow[key].as_u64().expect("number");
            (
                name(&text("protocol"), text("source"), text("destination")),
                (number("packets"), number("bytes")),
            )
        })
        .collect()
}

fn name(protocol: &str, one: String, other: String) -> String {
    format!("{protocol} {} {}", one.clone().min(other.clone()), one.max(other))
}

struct Place {
    directory: tempfile::TempDir,
    file: PathBuf,
}

fn place(content: &[u8]) -> Place {
    let directory = tempfile::tempdir().expect("directory");
    let file = directory.path().join("x.pcapng");
    fs::write(&file, content).expect("file");
    Place { directory, file }
}

async fn view(file: &Path, args: &[&str]) -> Finished {
    call(&[&["capture", "view", file.to_str().expect("path")], args].concat()).await
}

#[tokio::test]
async fn flows_packets_and_bytes_are_those_that_tshark_counts() {
    let place = place(&capture());
    let done = view(&place.file, &["-o", "json", "--flows", "1000"]).await;
    assert_eq!(done.code, 0, "{done:?}");
    let report: Value = serde_json::from_str(&done.out).expect("JSON");
    let ours = flows_of(&report);
    let theirs = by_tshark(&place.file);
    assert!(theirs.len() > 15, "{}", theirs.len());
    assert_eq!(ours, theirs);
    assert_eq!(report["packets"], 3000);
    assert_eq!(report["flowCount"], theirs.len());
    let arp = report["protocols"]
        .as_array()
        .expect("protocols")
        .iter()
        .find(|p| p["protocol"] == "ARP");
    assert_eq!(arp.expect("ARP")["packets"], 60);
    let slices = report["timeline"]["packets"].as_array().expect("slices");
    assert_eq!(slices.iter().filter_map(Value::as_u64).sum::<u64>(), 3000);
}

#[tokio::test]
async fn view_shows_requester_reason_losses_and_timeline() {
    let content = capture();
    let place = place(&content);
    let mut manifest = capture::manifest("trawl-system", "x", "x-uid", &content);
    manifest.bounds.pre_trigger_ms = 1500;
    let beside = place.directory.path().join("x.pcapng.manifest.json");
    fs::write(&beside, signed_json(manifest)).expect("manifest");
    let done = view(&place.file, &["--manifest-key", PUBLIC_KEY]).await;
    assert_eq!(done.code, 0, "{done:?}");
    for words in [
        "Capture      trawl-system/x (uid x-uid)",
        "Requester    ana@example.org",
        "Why          trigger SuricataAlert 2024897  [31mbad",
        "Where        tap north-south, node sensor-1, interface enp5s0, mode zero-copy",
        "Filter       host 10.0.0.50",
        "covered from 2023-11-14T22:13:20Z until",
        "stopped by Duration",
        "the file matches it; signature verified",
        "NIC not measured",
        "not measured: nothing counts there",
        "  trigger    ",
        "^ 2023-11-14T22:13:21.5Z",
        "other flows (",
    ] {
        assert!(done.out.contains(words), "{words}: {}", done.out);
    }
    assert!(done.out.is_ascii(), "plain in a pipe: {}", done.out);
    assert!(
        done.out.lines().count() <= 45,
        "one screen: {}",
        done.out.lines().count()
    );
    let mark = done
        .out
        .lines()
        .find(|line| line.starts_with("  trigger"))
        .expect("mark");
    let line = done
        .out
        .lines()
        .find(|line| line.starts_with("  packets"))
        .expect("packets");
    let (at, length) = (mark.find('^').expect("^"), line.rfind('|').expect("|"));
    assert!(
        (at - 14) * 2 >= length - 16 && (at - 14) * 2 <= length - 12,
        "in the middle: {mark}\n{line}"
    );
}

#[tokio::test]
async fn view_without_a_manifest_shows_the_comments_of_the_file() {
    let place = place(&capture());
    let done = view(&place.file, &["--flows", "3"]).await;
    assert_eq!(done.code, 0, "{done:?}");
    for words in [
        "Capture      trawl-system/x uid x-uid",
        "Requester    ana@example.org",
        "tap trawl-system/north-south uid tap-uid, node sensor-1, interface enp5s0",
        "Manifest     none",
        "Losses       seen 3000 = matched 3000",
    ] {
        assert!(done.out.contains(words), "{words}: {}", done.out);
    }
    let foreign = capture::pcapng(5);
    let place = super::view::place(&foreign);
    let done = view(&place.file, &[]).await;
    assert!(
        done.out.contains("Capture      not in the file")
            && done.out.contains("Losses       not in the file"),
        "{}",
        done.out
    );
}

#[tokio::test]
async fn view_fails_for_a_file_that_differs_from_its_manifest() {
    let content = capture();
    let place = place(&content);
    let beside = place.directory.path().join("x.pcapng.manifest.json");
    let manifest = capture::manifest("trawl-system", "x", "x-uid", &content);
    fs::write(&beside, signed_json(manifest)).expect("manifest");
    let mut damaged = content.clone();
    let middle = content.len() / 2;
    damaged[middle] ^= 1;
    fs::write(&place.file, damaged).expect("file");
    let done = view(&place.file, &[]).await;
    assert_eq!(done.code, 1, "{done:?}");
    assert!(
        done.out.contains("DIFFERS FROM IT") && done.err.contains("sha256"),
        "{done:?}"
    );
    fs::write(&place.file, &content[..middle]).expect("file");
    let done = view(&place.file, &["-o", "json"]).await;
    assert_eq!(done.code, 1);
    let report: Value = serde_json::from_str(&done.out).expect("JSON");
    assert!(
        report["packets"].as_u64().is_some_and(|count| count > 1000),
        "what is whole is counted"
    );
    assert!(
        report["problems"][0]
            .as_str()
            .is_some_and(|problem| problem.contains("ends in the middle")),
        "{report}"
    );
    let done = view(
        &place.file,
        &["--manifest-key", "GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo="],
    )
    .await;
    assert!(
        done.code == 1 && done.err.contains("not trusted here"),
        "{done:?}"
    );
}

#[tokio::test]
async fn view_reads_standard_input_and_refuses_other_files() {
    let place = place(b"hello");
    let done = view(&place.file, &[]).await;
    assert!(
        done.code == 1 && done.err.contains("neither a pcapng nor a pcap"),
        "{done:?}"
    );
    let done = view(place.directory.path(), &[]).await;
    assert!(done.code == 2 && done.err.contains("directory"), "{done:?}");
    fs::write(&place.file, capture()).expect("file");
    let mut command = trawlctl();
    command.args(["capture", "view", "-"]);
    let mut child = command
        .stdin(fs::File::open(&place.file).expect("file"))
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("start");
    let status = child.wait().expect("wait");
    assert!(status.success());
}
