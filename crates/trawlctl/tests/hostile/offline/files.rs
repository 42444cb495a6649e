//! Capture files as other programs write them: other link types, and compression.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use serde_json::json;
use sha2::{Digest, Sha256};
use tempfile::TempDir;
use trawl_fixtures::capture::link_types::headers;
use trawl_fixtures::capture::{PUBLIC_KEY, manifest, signed_json};
use trawl_fixtures::process::KillOnDrop;
use trawl_testbed::command::output;
use trawl_testbed::ui::TestUi;

use super::view::{START, block, by_tshark, flows_of, frame, head, packet};
use super::*;

const HOSTS: &str = "host 192.0.2.1 and host 198.51.100.1";

fn data(name: &str) -> String {
    format!("{}/tests/data/files/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn save(directory: &TempDir, name: &str, content: &[u8]) -> String {
    let path = directory.path().join(name);
    fs::write(&path, content).unwrap();
    path.to_str().unwrap().into()
}

/// The output of a command that succeeds, and its messages.
async fn json_of(args: &[&str]) -> (Value, String) {
    let done = call(&[args, &["-o", "json"]].concat()).await;
    assert_eq!(done.code, 0, "{args:?}: {done:?}");
    (serde_json::from_str(&done.out).unwrap(), done.err)
}

/// A section with one interface for each of these packets.
fn section(packets: &[(u16, Vec<u8>)]) -> Vec<u8> {
    let mut file = head(&[]);
    for (number, (link_type, bytes)) in (1_u32..).zip(packets) {
        file.extend(block(1, &[&link_type.to_le_bytes()[..], &[0; 6]].concat()));
        let mut packet = packet(START / 1000, bytes, bytes.len());
        packet[8..12].copy_from_slice(&number.to_le_bytes());
        file.extend(packet);
    }
    file
}

#[tokio::test]
async fn same_conversation_is_read_from_every_kind_of_file() {
    for (name, wire_bytes) in [
        ("plain.pcap", 448),
        ("plain.pcap.gz", 448),
        ("plain.pcap.zst", 448),
        ("sll2.pcap", 496),
        ("raw.pcap", 336),
    ] {
        let (view, messages) = json_of(&["capture", "view", &data(name)]).await;
        let (first, last) = ("2023-11-14T22:13:20Z", "2023-11-14T22:13:20.014Z");
        let flow = json!({
            "protocol": "TCP", "source": "192.0.2.1:40000", "destination": "198.51.100.1:7000",
            "packets": 8, "bytes": wire_bytes, "first": first, "last": last,
        });
        assert_eq!((&view["flows"], &*messages), (&json!([flow]), ""), "{name}");
        assert_eq!(
            [&view["firstPacket"], &view["lastPacket"]],
            [first, last],
            "{name}"
        );
        for (filter, matched) in [(HOSTS, 8), ("tcp dst port 7000", 5), ("udp", 0)] {
            let (test, _) = json_of(&["filter", "test", "--limit=1", filter, &data(name)]).await;
            assert_eq!(
                [&test["packets"], &test["matched"]],
                [8, matched],
                "{name}: {filter}"
            );
        }
    }
}

#[tokio::test]
async fn only_later_fragments_lack_ports() {
    let (view, _) = json_of(&["capture", "view", &data("fragments.pcap")]).await;
    assert_eq!(
        Vec::from_iter(flows_of(&view).into_keys()),
        [
            "UDP 192.0.2.1 198.51.100.1",
            "UDP 192.0.2.1:5060 198.51.100.1:5060",
            "UDP 2001:db8::1 2001:db8::2",
            "UDP [2001:db8::1]:5060 [2001:db8::2]:5060"
        ]
    );
}

#[tokio::test]
async fn lengths_of_802_3_are_not_shown_as_ethertypes() {
    let done = call(&["capture", "view", &data("llc.pcap")]).await;
    assert!(
        done.out.contains("TCP 8 (") && done.out.contains("STP 1 (") && !done.out.contains("EtherType"),
        "{done:?}"
    );
}

#[tokio::test]
async fn mapped_addresses_are_shown_and_matched() {
    let (view, _) = json_of(&["capture", "view", &data("mapped.pcap")]).await;
    assert_eq!(view["flows"][0]["source"], "[::ffff:192.0.2.1]:40000");
    let filter = "host ::ffff:192.0.2.1 and host ::ffff:198.51.100.1";
    let (test, _) = json_of(&["filter", "test", "--limit=0", filter, &data("mapped.pcap")]).await;
    assert_eq!(test["matched"], 8);
}

#[tokio::test]
async fn filter_test_names_what_may_hide_a_match() {
    use trawl_fixtures::encapsulations::{Conversation, Encapsulation, pcap};
    let mut frames = Conversation::IP4.frames(&[Encapsulation::Vxlan]);
    frames[0].truncate(60);
    let directory = TempDir::new().unwrap();
    let path = save(&directory, "vxlan.pcap", &pcap(&frames));
    let (test, _) = json_of(&["filter", "test", "--limit=0", HOSTS, &path]).await;
    assert_eq!(test["matched"], 7);
    let (test, messages) = json_of(&["filter", "test", "--limit=0", "--no-tunnels", HOSTS, &path]).await;
    assert_eq!(test["matched"], 0);
    for words in [
        "7 more packets match without --no-tunnels",
        "1 packets that do not match have a header",
    ] {
        assert!(messages.contains(words), "{messages}");
    }
}

#[tokio::test]
async fn flows_of_mixed_link_types_are_those_of_tshark() {
    let (mut file, mut count) = (Vec::new(), 0);
    // One section with IPv4 and one with IPv6; each packet is a flow of its own.
    for first_flow in [3, 2] {
        let ip = |number: usize| frame(first_flow + 5 * number as u16, false, 10)[14..].to_vec();
        let with_header = |(number, (link_type, header))| (link_type, [header, ip(number)].concat());
        let mut packets = Vec::from_iter(headers(&ip(0)).into_iter().enumerate().map(with_header));
        // tshark leaves the direction byte of this link type out of the length.
        packets.retain(|(link_type, _)| *link_type != 204);
        count += packets.len();
        file.extend(section(&packets));
    }
    let directory = TempDir::new().unwrap();
    let path = save(&directory, "mixed.pcapng", &file);
    let (view, messages) = json_of(&["capture", "view", "--flows=1000", &path]).await;
    assert_eq!((flows_of(&view), &*messages), (by_tshark(Path::new(&path)), ""));
    assert_eq!(view["flowCount"], count);
    let (test, _) = json_of(&["filter", "test", "--limit=0", "tcp port 443", &path]).await;
    assert_eq!(test["matched"], count);
}

#[tokio::test]
async fn packets_of_unknown_link_types_are_counted_and_named() {
    let directory = TempDir::new().unwrap();
    let packets = [(147, vec![0x45; 40]), (1, frame(3, false, 0)), (253, vec![0; 16])];
    let path = save(&directory, "x.pcapng", &section(&packets));
    let named = "1 of link type 147, 1 of Netlink";
    let (view, messages) = json_of(&["capture", "view", &path]).await;
    assert_eq!([&view["packets"], &view["flowCount"]], [3, 1]);
    assert_eq!(
        view["linkTypes"][2],
        json!({"linkType": 253, "name": "Netlink", "packets": 1, "undecodedPackets": 1})
    );
    assert!(
        messages.starts_with("warning: 2 packets") && messages.contains(named),
        "{messages}"
    );
    let done = call(&["filter", "test", "not udp", &path]).await;
    assert!(done.out.contains("3  untested  Netlink"), "{done:?}");
    assert!(
        done.out
            .ends_with("3 packets: 1 match, 0 do not, 2 were not tested\n"),
        "{done:?}"
    );
    assert!(done.code == 0 && done.err.contains(named), "{done:?}");
    let mut command = trawlctl();
    command.args(["ui", "--no-browser", &path]);
    let ui = TestUi::start(command).await.unwrap();
    ui.live("")
        .await
        .unwrap()
        .until(&[named, "10.0.0.3:40003"], &[])
        .await
        .unwrap();
}

#[tokio::test]
async fn filter_is_not_tested_on_ethernet_addresses_that_are_absent() {
    for filter in ["ether host 00:00:00:00:00:00", "not ether src 02:00:00:00:00:01"] {
        let (test, messages) = json_of(&["filter", "test", filter, &data("sll2.pcap")]).await;
        assert_eq!([&test["matched"], &test["untested"]], [0, 8]);
        assert_eq!(test["shown"][0]["tested"], false);
        assert!(
            messages.contains("no Ethernet header: 8 of Linux cooked v2"),
            "{messages}"
        );
    }
}

#[tokio::test]
async fn filter_sees_the_lengths_of_the_file() {
    let (test, _) = json_of(&["filter", "test", "len = 40", &data("raw.pcap")]).await;
    assert_eq!([&test["matched"], &test["shown"][0]["capturedBytes"]], [6, 40]);
}

#[tokio::test]
async fn compressed_capture_still_matches_its_manifest() {
    let (directory, content) = (TempDir::new().unwrap(), pcapng(20));
    let original = save(&directory, "x.pcapng", &content);
    let manifest = manifest("ns", "x", "uid", &content);
    let sha256 = manifest.sha256.clone();
    fs::write(format!("{original}.manifest.json"), signed_json(manifest)).unwrap();
    output("gzip", &[&original]).unwrap();
    let path = format!("{original}.gz");
    let (view, _) = json_of(&["capture", "view", "--manifest-key", PUBLIC_KEY, &path]).await;
    let stored = fs::read(&path).unwrap();
    let stored_sha256 = hex::encode(Sha256::digest(&stored));
    assert_eq!(
        [&view["signature"], &view["sha256"]],
        ["signature verified", &sha256]
    );
    assert_eq!(
        view["compressed"],
        json!({"format": "gzip", "sizeBytes": stored.len(), "sha256": stored_sha256})
    );
    let mut command = trawlctl();
    command.current_dir(&directory).args([
        "capture",
        "report",
        "x.pcapng.gz",
        "-o",
        "x.html",
        "--manifest-key",
        PUBLIC_KEY,
    ]);
    let done = run(command).await;
    assert!(
        done.code == 0 && done.out.contains("signature verified"),
        "{done:?}"
    );
    assert!(
        fs::read_to_string(directory.path().join("x.html"))
            .unwrap()
            .contains("gzip -d")
    );
}

#[tokio::test]
async fn compressed_file_that_is_cut_off_gives_its_packets_and_says_so() {
    let directory = TempDir::new().unwrap();
    for (name, format) in [("plain.pcap.gz", "gzip"), ("plain.pcap.zst", "zstd")] {
        let whole = fs::read(data(name)).unwrap();
        // Only the checksum is missing, so that the capture itself ends regularly.
        let path = save(&directory, "cut", &whole[..whole.len() - 2]);
        for args in [&["capture", "view"][..], &["filter", "test", "tcp"]] {
            let mut command = trawlctl();
            command.args(args).arg("-").stdin(fs::File::open(&path).unwrap());
            let done = run(command).await;
            assert!(done.code == 1 && done.out.contains("8 packets"), "{done:?}");
            let cause = format!("the {format} data ends early");
            assert_eq!(done.err.matches(&cause).count(), 1, "{done:?}");
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn file_that_expands_without_end_is_read_in_bounded_memory() {
    const ROUNDS: u32 = 80;
    const FLOWS_PER_ROUND: u32 = 2000;
    const LARGE_PACKET: u32 = 4 << 20;
    const MAX_MEMORY_KIB: u64 = 160 << 10;
    let zstd_block = |kind: u32, size: usize| ((size as u32) << 3 | kind << 1).to_le_bytes()[..3].to_vec();
    let raw = |bytes: &[u8]| [zstd_block(0, bytes.len()), bytes.to_vec()].concat();
    let zeros = [zstd_block(1, 128 << 10), vec![0]]
        .concat()
        .repeat(LARGE_PACKET as usize >> 17);
    let record = |second: u32, length: u32| [second, 0, length, length].map(u32::to_le_bytes).concat();

    let mut command = trawlctl();
    command.args(["capture", "view", "-o", "json", "-"]);
    let mut child = KillOnDrop::spawn(
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped()),
    );
    let mut input = child.stdin.take().unwrap();
    let header = &fs::read(data("plain.pcap")).unwrap()[..24];
    let with_window_of_8_mib = [0x28, 0xB5, 0x2F, 0xFD, 0, 13 << 3];
    input
        .write_all(&[&with_window_of_8_mib, &raw(header)[..]].concat())
        .unwrap();
    let mut udp = frame(0, false, 0);
    for round in 0..ROUNDS {
        let mut records = Vec::new();
        for flow in round * FLOWS_PER_ROUND..(round + 1) * FLOWS_PER_ROUND {
            udp[26..30].copy_from_slice(&flow.to_be_bytes());
            records.extend(record(flow.wrapping_mul(2_654_435_761), udp.len() as u32));
            records.extend(&udp);
        }
        records.extend(record(0, LARGE_PACKET));
        input.write_all(&[raw(&records), zeros.clone()].concat()).unwrap();
    }
    let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
    let peak = status.split_once("VmHWM:").unwrap().1.split_whitespace().next();
    assert!(peak.unwrap().parse::<u64>().unwrap() < MAX_MEMORY_KIB, "{status}");
    drop(input);
    let view: Value = serde_json::from_slice(&child.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(view["packets"], ROUNDS * (FLOWS_PER_ROUND + 1));
    assert!(view["sizeBytes"].as_u64().unwrap() >= 2 * 1024 * MAX_MEMORY_KIB);
}
