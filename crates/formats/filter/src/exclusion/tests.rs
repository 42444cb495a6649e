use trawl_fixtures::encapsulations::{cases, fragments, tagged};

use super::*;
use crate::test_support::Shape;

fn compile(text: &str) -> Result<Option<Exclusion>, ExclusionError> {
    loop {
        match Exclusion::compile(text) {
            Err(ExclusionError::Filter(FilterError::TooSlow)) => {}
            compiled => return compiled,
        }
    }
}

fn verdicts(text: &str, frames: &[Vec<u8>]) -> Vec<bool> {
    let mut exclusion = compile(text).unwrap().unwrap();
    Vec::from_iter(
        frames
            .iter()
            .map(|frame| exclusion.excludes(frame, frame.len() as u32)),
    )
}

fn udp(port: u16) -> Shape {
    Shape {
        protocol: 17,
        ports: (49832, port),
        payload: vec![7; 400],
        ..Shape::tcp()
    }
}

#[test]
fn excludes_a_flow_inside_every_encapsulation_and_no_other() {
    for (name, frames) in cases() {
        let port = Packets::of(&frames[0])
            .innermost_ip()
            .and_then(|inner| inner.ports())
            .unwrap()[1];
        assert!(
            !verdicts(&format!("port {port}"), &frames).contains(&false),
            "{name}"
        );
        assert!(!verdicts("port 9", &frames).contains(&true), "{name}");
    }
}

#[test]
fn later_fragment_follows_its_first_and_is_excluded_without_one() {
    let [first, later] = fragments(&udp(445).frame());
    assert_eq!(
        verdicts("port 445", &[first.clone(), later.clone()]),
        [true, true]
    );
    assert_eq!(
        verdicts("port 53", &[first.clone(), later.clone()]),
        [false, false]
    );
    assert_eq!(verdicts("net 203.0.113.0/24", &[later, first]), [true, false]);
}

#[test]
fn copy_of_a_datagram_in_another_vlan_lets_no_excluded_fragment_through() {
    let [first, later] = fragments(&udp(445).frame());
    let frames = [
        tagged(&first, 20),
        tagged(&first, 10),
        tagged(&later, 20),
        tagged(&later, 10),
    ];
    assert_eq!(verdicts("vlan 20", &frames), [true, false, true, false]);
}

#[test]
fn copy_of_a_datagram_in_another_tunnel_lets_no_excluded_fragment_through() {
    let [first, later] = fragments(&udp(445).frame());
    let through = |end: u8, key: u8, frame: &[u8]| {
        let mut outer = ip4(47, 0, &[&[0x20, 0, 0x65, 0x58, 0, 0, 0, key][..], frame].concat());
        outer[29] = end;
        outer
    };
    let copies = |wrap: &dyn Fn(u8, &[u8]) -> Vec<u8>| {
        [(20, &first), (10, &first), (20, &later), (10, &later)].map(|(id, frame)| wrap(id, frame))
    };
    let by_end = copies(&|end, frame| through(end, 1, frame));
    assert_eq!(verdicts("host 203.0.113.20", &by_end), [true, false, true, false]);
    // Copies that differ only in a key cannot be told apart.
    let by_key = copies(&|key, frame| through(1, key, frame));
    assert_eq!(verdicts("ip[24:4] = 20", &by_key), [true, false, true, true]);
    let mut middle = later.clone();
    middle[20] |= 0x20;
    let reordered = [&by_key[..], &[through(1, 20, &middle)]].concat();
    assert_eq!(
        verdicts("ip[24:4] = 20", &reordered),
        [true, false, true, true, true]
    );
}

#[test]
fn datagram_with_the_id_of_an_excluded_one_has_its_own_verdict() {
    let frames = [445, 53].map(|port| fragments(&udp(port).frame())).concat();
    assert_eq!(verdicts("port 445", &frames), [true, true, false, false]);
}

#[test]
fn icmp_error_is_judged_by_the_packet_that_it_quotes() {
    for (ip6, protocol, error, echo) in [(false, ICMP, 3, 8), (true, ICMP6, 1, 128)] {
        let quoted = Shape { ip6, ..udp(514) };
        let message = |kind: u8| {
            let mut frame = quoted.frame();
            let (header, length_at, protocol_at) = if ip6 { (54, 18, 20) } else { (38, 16, 23) };
            frame.truncate(header);
            frame.extend([kind, 0, 0, 0, 0, 0, 0, 0].iter().chain(&quoted.packet()));
            let length = (frame.len() - if ip6 { header } else { 14 }) as u16;
            frame[length_at..][..2].copy_from_slice(&length.to_be_bytes());
            frame[protocol_at] = protocol;
            frame
        };
        assert_eq!(
            verdicts("port 514", &[message(error), message(echo)]),
            [true, false]
        );
        assert_eq!(verdicts("port 53", &[message(error)]), [false]);
    }
}

#[test]
fn test_of_a_vlan_does_not_hide_other_vlans_from_the_rest_of_the_filter() {
    let tagged = |id, port| {
        Shape {
            tags: vec![(0x8100, id)],
            ports: (49832, port),
            ..Shape::tcp()
        }
        .frame()
    };
    let frames = [tagged(20, 80), tagged(30, 445), tagged(30, 80)];
    assert_eq!(verdicts("port 445 or vlan 20", &frames), [true, true, false]);
    assert_eq!(verdicts("not vlan 20", &frames), [false, true, true]);
}

#[test]
fn refuses_a_filter_that_would_miss_what_it_names() {
    for text in [
        "vlan 20 or port 445",
        "geneve and port 445",
        "host ::ffff:192.0.2.1",
        "port",
    ] {
        assert!(compile(text).is_err(), "{text}");
    }
    assert!(compile("  ").unwrap().is_none());
}

/// A frame of untagged IPv4 without options. `fragment` has the flags and the offset.
fn ip4(protocol: u8, fragment: u16, payload: &[u8]) -> Vec<u8> {
    let length = (20 + payload.len() as u16).to_be_bytes();
    let rest = [64, protocol, 0, 0, 203, 0, 113, 1, 203, 0, 113, 2];
    let start = [8, 0, 0x45, 0];
    [
        &[2; 12][..],
        &start,
        &length,
        &[0, 1],
        &fragment.to_be_bytes(),
        &rest,
        payload,
    ]
    .concat()
}

#[test]
fn no_cut_into_fragments_hides_a_packet_in_a_tunnel_or_an_icmp_error() {
    let (frame, packet) = (udp(445).frame(), udp(445).packet());
    let vxlan = [0xc0, 0, 0x12, 0xb5, 0, 0, 0, 0, 8, 0, 0, 0, 0, 0, 1, 0];
    for (protocol, payload) in [
        (17, [&vxlan[..], &frame].concat()),
        (47, [&[0, 0, 8, 0][..], &packet].concat()),
        (4, packet.clone()),
        (ICMP, [&[3, 0, 0, 0, 0, 0, 0, 0][..], &packet].concat()),
        (AH, [&[4, 4][..], &[0; 22], &packet].concat()),
    ] {
        for cut in (8..200).step_by(8) {
            let first = ip4(protocol, 0x2000, &payload[..cut]);
            let later = ip4(protocol, cut as u16 / 8, &payload[cut..]);
            let frames = [later.clone(), first, later];
            assert_eq!(verdicts("port 445", &frames), [true; 3], "{protocol} {cut}");
            if cut == 192 {
                assert_eq!(verdicts("port 53", &frames[1..]), [false; 2], "{protocol}");
            }
        }
    }
}

#[test]
fn ports_behind_an_authentication_header_of_ip4_count() {
    let datagram = [0xc0, 0, 1, 0xbd, 0, 8, 0, 0];
    let frames = [ip4(AH, 0, &[&[17, 4][..], &[0; 22], &datagram].concat())];
    assert_eq!(verdicts("udp port 445", &frames), [true]);
    assert_eq!(verdicts("udp port 53", &frames), [false]);
}
