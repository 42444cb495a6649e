//! Connections with gaps, stray segments and wrong checksums.

use etherparse::{Ipv4Header, TcpHeader};
use trawl_traffic::conversation::Side::{Client, Server};

use super::*;

const EXPLOIT: &[u8] = b"GET /exploit HTTP/1.1\r\nHost: a\r\n\r\n";
const BODY_BYTES: usize = 400_000;
/// Of each response.
const KEPT_SEGMENTS: usize = 24;
const SEGMENT_BYTES: usize = 1400;

/// The packet with right checksums.
fn edited((side, packet): &Packet, edit: impl FnOnce(&mut TcpHeader)) -> Packet {
    let (mut ip, rest) = Ipv4Header::from_slice(packet).unwrap();
    let (mut tcp, payload) = TcpHeader::from_slice(rest).unwrap();
    edit(&mut tcp);
    ip.set_payload_len(tcp.header_len() + payload.len()).unwrap();
    ip.header_checksum = ip.calc_header_checksum();
    tcp.checksum = tcp.calc_checksum_ipv4(&ip, payload).unwrap();
    (*side, [&ip.to_bytes()[..], &tcp.to_bytes(), payload].concat())
}

fn with_checksums(packets: &[Packet]) -> Vec<Packet> {
    packets.iter().map(|packet| edited(packet, |_| ())).collect()
}

/// Both sides get a window of 256 KiB.
fn with_window_scaling(packets: &[Packet]) -> Vec<Packet> {
    let scale = |tcp: &mut TcpHeader| match tcp.syn {
        true => tcp.set_options_raw(&[1, 3, 3, 6]).unwrap(),
        false => tcp.window_size = 4096,
    };
    packets.iter().map(|packet| edited(packet, scale)).collect()
}

/// Downloads, of which only the starts are kept as in the flow history, and then [`EXPLOIT`]. Returns the missing bytes too.
fn cut_downloads(number: u32, downloads: usize) -> (Vec<Packet>, usize) {
    let mut connection = Connection::new(number);
    let (mut packets, mut missing) = (connection.open().to_vec(), 0);
    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {BODY_BYTES}\r\n\r\n");
    let response = [head.into_bytes(), vec![b'.'; BODY_BYTES]].concat();
    for _ in 0..downloads {
        packets.push(connection.send(Client, b"GET /big HTTP/1.1\r\nHost: a\r\n\r\n"));
        for (index, segment) in response.chunks(SEGMENT_BYTES).enumerate() {
            let pair = [connection.send(Server, segment), connection.acknowledge(Client)];
            match index < KEPT_SEGMENTS {
                true => packets.extend(pair),
                false => missing += segment.len(),
            }
        }
    }
    packets.push(connection.send(Client, EXPLOIT));
    packets.push(connection.send(Server, b"HTTP/1.1 204 No Content\r\n\r\n"));
    packets.extend(connection.close());
    (with_checksums(&packets), missing)
}

#[tokio::test]
async fn request_after_cut_downloads_raises_a_marked_alert() {
    for downloads in [1, 3] {
        let (packets, missing) = cut_downloads(0, downloads);
        for packets in [with_window_scaling(&packets), packets] {
            let phrases = [
                FOUND,
                "LOCAL new exploit (after a gap)",
                &format!("over {} packets of", packets.len()),
                &format!("1 TCP connection with gaps of {missing} bytes"),
            ];
            let done = Desk::new(&capture(&packets), RULE).analyze(&[]).await;
            expect(&done, 0, &phrases);
        }
    }
}

#[tokio::test]
async fn request_after_a_gap_raises_its_alert_although_its_answer_is_not_stored() {
    let (mut packets, _) = cut_downloads(0, 1);
    packets.truncate(packets.len() - 4);
    let later = ethernet(&Connection::new(1).datagram(Client, b"later").1);
    let file = [
        capture(&packets),
        packet(START + 10_000_000_000, &later, usize::MAX),
    ]
    .concat();
    expect(
        &Desk::new(&file, RULE).analyze(&[]).await,
        0,
        &[FOUND, "(after a gap)"],
    );
}

#[tokio::test]
async fn frames_that_nobody_decodes_are_named() {
    let frames = cut_downloads(0, 0).0.into_iter();
    let frames = frames.map(|(_, packet)| [&[2; 12][..], &[0x88, 0xb5], &packet].concat());
    let done = Desk::new(&capture_of(frames, usize::MAX), RULE)
        .analyze(&[])
        .await;
    expect(&done, 0, &["No alerts", "EtherType 0x88b5"]);
}

#[tokio::test]
async fn flowbit_crosses_a_gap_and_only_later_alerts_are_marked() {
    let rules = "alert http any any -> any any (http.uri; content:\"/big\"; flowbits:set,big; sid:1;)\n\
                 alert http any any -> any any (http.uri; content:\"/exploit\"; flowbits:isset,big; sid:2;)\n\
                 alert http any any -> any any (http.uri; content:\"/exploit\"; flowbits:isnotset,big; sid:3;)\n";
    let packets = [cut_downloads(0, 1).0, cut_downloads(1, 0).0].concat();
    let done = Desk::new(&capture(&packets), rules)
        .analyze(&["-o", "json"])
        .await;
    let marks = done.out.lines().map(|line| {
        let alert = &serde_json::from_str::<Value>(line).unwrap()["details"]["signature"];
        json!([alert["rule_id"], alert["after_gap"]])
    });
    assert_eq!(
        Value::from_iter(marks),
        json!([[1, null], [2, true], [3, null]]),
        "{done:?}"
    );
}

#[tokio::test]
async fn gaps_are_stated_without_an_alert() {
    let [(first, missing), (second, _)] = [0, 1].map(|number| cut_downloads(number, 1));
    let desk = Desk::new(
        &capture(&[first, second].concat()),
        &RULE.replace("/exploit", "/other"),
    );
    let gaps = format!("2 TCP connections with gaps of {} bytes", 2 * missing);
    expect(&desk.analyze(&[]).await, 0, &["No alerts", &gaps]);
}

#[tokio::test]
async fn stray_acknowledgment_is_no_gap_and_hides_no_handshake() {
    let server_name = b"\0\x12\0\0\0\x0e\0\x0c\0\0\x09a.example";
    let hello = [
        &b"\x16\x03\x01\0\x41\x01\0\0\x3d\x03\x03"[..],
        &[7; 32],
        b"\0\0\x02\xc0\x2f\x01\0",
        server_name,
    ];
    let mut connection = Connection::new(0);
    let mut packets = connection.open().to_vec();
    packets.extend([
        connection.send(Client, &hello.concat()),
        connection.acknowledge(Server),
    ]);
    packets.extend(connection.close());
    let stray = edited(&packets[4], |tcp| {
        tcp.sequence_number += 900_000_000;
        tcp.acknowledgment_number += 5_000_000;
    });
    let rule = r#"alert tls any any -> any any (tls.sni; content:"a.example"; sid:1;)"#;
    for at in [1, 3] {
        let mut packets = with_checksums(&packets);
        packets.insert(at, stray.clone());
        let done = Desk::new(&capture(&packets), rule).analyze(&[]).await;
        expect(&done, 0, &[FOUND, "over 9 packets"]);
        assert!(!(done.out + &done.err).contains("gap"));
    }
}

#[tokio::test]
async fn segment_with_a_wrong_checksum_does_not_hide_the_real_one() {
    let mut packets = cut_downloads(0, 0).0;
    let mut decoy = packets[3].clone();
    decoy.1[45..52].copy_from_slice(b"welcome");
    packets.insert(3, decoy);
    expect(
        &Desk::new(&capture(&packets), RULE).analyze(&[]).await,
        0,
        &[FOUND, "over 9 packets", "1 segment left out for a wrong checksum"],
    );
}

#[tokio::test]
async fn sender_with_checksum_offload_is_inspected() {
    for sender in [Client, Server] {
        let mut packets = cut_downloads(0, 0).0;
        for (_, packet) in packets.iter_mut().filter(|(side, _)| *side == sender) {
            // The NIC would complete this sum of the addresses, the protocol and the length.
            let words = packet[12..20]
                .as_chunks()
                .0
                .iter()
                .map(|word| u16::from_be_bytes(*word));
            let sum = words.map(usize::from).sum::<usize>() + 6 + packet.len() - 20;
            packet[36..38].copy_from_slice(&((sum % 0xffff) as u16).to_be_bytes());
        }
        let done = Desk::new(&capture(&packets), RULE).analyze(&[]).await;
        expect(&done, 0, &[FOUND, "over 8 packets"]);
        assert_eq!(done.err, "");
    }
}
