use etherparse::PacketBuilder;
use trawl_fixtures::encapsulations::{Conversation, Encapsulation, fragments, pcap};

use super::*;

const CONVERSATION: &str = ">FIELD-MARK|<fine|Closed|Closed";

fn udp(port: u16, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    let ip = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4([10, 0, 0, 1], [10, 0, 0, 2], 64);
    ip.udp(4000, port).write(&mut frame, payload).unwrap();
    frame
}

#[test]
fn follows_a_flow_in_every_encapsulation() {
    for conversation in [Conversation::IP4, Conversation::IP6] {
        for tunnel in Encapsulation::ALL {
            assert_eq!(shown(&conversation.frames(&[tunnel])), CONVERSATION, "{tunnel:?}");
        }
    }
}

#[test]
fn finds_a_named_flow_in_a_tunnel_on_any_port() {
    let vxlan = |frame: Vec<u8>| udp(10_800, &[&[8, 0, 0, 0, 0, 0, 1, 0], &frame[..]].concat());
    let file = pcap(&Vec::from_iter(
        Conversation::IP4.frames(&[]).into_iter().map(vxlan),
    ));
    assert_eq!(render(&file, &flow("192.0.2.1"), TEXT), CONVERSATION);
}

#[test]
fn reads_other_link_types() {
    let mut file = pcap(&Vec::from_iter(
        Conversation::IP4
            .frames(&[])
            .iter()
            .map(|frame| frame[14..].to_vec()),
    ));
    file[20] = 101;
    assert_eq!(render(&file, &Selection::default(), TEXT), CONVERSATION);
}

#[test]
fn reassembles_fragments_of_packets_and_of_tunnels() {
    for nesting in [&[][..], &[Encapsulation::Gre]] {
        let frames = Conversation::IP4.frames(nesting);
        let parts = Vec::from_iter(frames.iter().flat_map(|frame| fragments(frame).into_iter().rev()));
        assert_eq!(marked(&parts, 7), ">[FIELD-MARK]|<fine|Closed|Closed");
    }
}

#[test]
fn reassembles_fragments_of_ipv6() {
    let mut frames = Conversation::IP6.frames(&[]);
    let whole = frames.remove(3);
    for (field, part) in [(1, &whole[54..78]), (24, &whole[78..])] {
        let mut frame = [&whole[..54], &[6, 0, 0, field, 0, 0, 0, 9], part].concat();
        (frame[19], frame[20]) = (8 + part.len() as u8, 44);
        frames.insert(3, frame);
    }
    assert_eq!(shown(&frames), CONVERSATION);
}

#[test]
fn marks_missing_and_conflicting_fragments() {
    let [first, last] = fragments(&udp(53, b"12345678abcdefgh"));
    let [other, _] = fragments(&udp(53, b"87654321abcdefgh"));
    assert_eq!(shown(std::slice::from_ref(&first)), ">12345678|BadFragments");
    assert_eq!(
        shown(&[first, other, last.clone()]),
        ">12345678abcdefgh|BadFragments"
    );
    let found = Transcript::find(&pcap(&[udp(53, b"a"), last]), &flow("10.0.0.2:53")).unwrap();
    assert!(found.warnings[0].contains("missing fragment"));
}

fn with_wrong_checksum(mut frame: Vec<u8>) -> Vec<u8> {
    frame[50] ^= 1;
    frame
}

#[test]
fn leaves_out_and_counts_segments_with_a_wrong_checksum() {
    let (mut connection, mut frames) = open();
    let (mut other, _) = open();
    other.port += 1;
    frames.extend([
        with_wrong_checksum(connection.ahead(CLIENT, 0, "R", b"")),
        with_wrong_checksum(connection.ahead(CLIENT, 0, "A", b"benign")),
        connection.send(CLIENT, "A", b"attack"),
        other.send(CLIENT, "S", b""),
        with_wrong_checksum(other.send(CLIENT, "R", b"")),
    ]);
    assert_eq!(marked(&frames, 6), ">[attack]");
    let found = Transcript::find(&pcapng(&frames, 6, &[]), &Selection::default()).unwrap();
    assert_eq!(
        found.warnings,
        ["packets with these addresses and ports and a wrong checksum are left out: 2"]
    );
}

#[test]
fn keeps_wrong_checksums_that_offload_has_caused() {
    let frames = exchange(&[(CLIENT, b"ask"), (SERVER, b"answer")]);
    for first_wrong in [0, 3] {
        let mut frames = frames.clone();
        for frame in &mut frames[first_wrong..] {
            *frame = with_wrong_checksum(frame.clone());
        }
        assert_eq!(marked(&frames, 4), ">[ask]|<answer");
    }
}

#[test]
fn keeps_datagrams_apart() {
    let frames = [udp(53, b"one"), udp(53, b"two"), udp(53, b"three")[..44].to_vec()];
    assert_eq!(marked(&frames, 2), ">one|>[two]|>th|Truncated(3)");
}

#[test]
fn shows_type_and_data_of_icmp() {
    let mut frame = Vec::new();
    let ip = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4([10, 0, 0, 1], [10, 0, 0, 2], 64);
    ip.icmpv4_echo_request(1, 1).write(&mut frame, b"secret").unwrap();
    assert_eq!(
        render(&pcap(&[frame]), &flow("icmp 10.0.0.1:8 10.0.0.2"), TEXT),
        "Icmp { type_: 8, code: 0 }|>secret"
    );
}
