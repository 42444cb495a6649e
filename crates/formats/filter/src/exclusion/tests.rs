mod ambiguities;

use trawl_fixtures::encapsulations::{Conversation, Encapsulation, cases, fragments, tagged};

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
fn frames_with_cisco_tags_are_judged_by_their_addresses() {
    for tag in [Encapsulation::SecurityGroupTag, Encapsulation::TimeTag] {
        let frames = Conversation::IP4.frames(&[tag]);
        assert_eq!(verdicts("net 192.0.2.0/24", &frames), [true; 8], "{tag:?}");
        assert_eq!(verdicts("net 10.9.0.0/24", &frames), [false; 8], "{tag:?}");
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
        "mpls or port 445",
        "vlan 4096 or vlan 1",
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

fn causes(text: &str, frames: &[Vec<u8>]) -> Vec<Option<Cause>> {
    let mut exclusion = compile(text).unwrap().unwrap();
    Vec::from_iter(
        frames
            .iter()
            .map(|frame| exclusion.judge(frame, frame.len() as u32)),
    )
}

fn ethernet(header: &[u8], rest: &[u8]) -> Vec<u8> {
    [&[2; 12][..], header, rest].concat()
}

fn datagram(ports: [u16; 2], payload: &[u8]) -> Vec<u8> {
    let header = [ports[0], ports[1], 8 + payload.len() as u16, 0].map(u16::to_be_bytes);
    ip4(17, 0, &[header.as_flattened(), payload].concat())
}

#[test]
fn leaves_out_what_it_cannot_decode() {
    let (frame, packet) = (udp(445).frame(), udp(445).packet());
    let unknown_tag = ethernet(&[0x88, 0xb5, 1, 1, 0, 1, 0, 7], &frame[12..]);
    let in_vxlan = |frame: &[u8]| datagram([50_000, 4789], &[&[8, 0, 0, 0, 0, 0, 1, 0], frame].concat());
    let too_deep = (0..20).fold(frame.clone(), |inner, _| ip4(4, 0, &inner[14..]));
    let [first, later] = fragments(&datagram([5247, 50_000], &frame));
    for (name, frames) in [
        (
            "unknown tag",
            vec![tagged(&unknown_tag, 5), in_vxlan(&unknown_tag), unknown_tag],
        ),
        (
            "MACsec",
            vec![ethernet(&[0x88, 0xe5, 0, 0, 0, 0, 0, 1], &frame[12..])],
        ),
        ("LLC", vec![ethernet(&[0, 99, 6, 6, 3], &packet)]),
        (
            "ISL",
            vec![ethernet(
                &[1, 0, 0xaa, 0xaa, 3, 0, 0, 0x0c, 0, 20, 0, 0, 0, 0],
                &frame,
            )],
        ),
        (
            "MPLS",
            vec![ethernet(&[0x88, 0x47, 0, 0, 1, 64, 0x10, 0, 0, 0], &packet)],
        ),
        (
            "WCCP",
            vec![ip4(
                47,
                0,
                &[&[0, 0, 0x88, 0x3e, 0, 0, 0, 0][..], &packet].concat(),
            )],
        ),
        ("EtherIP", vec![ip4(97, 0, &[&[0x30, 0][..], &frame].concat())]),
        ("L2TP", vec![datagram([1701, 1701], &frame)]),
        ("CAPWAP", vec![first, later]),
        (
            "TZSP with 802.11",
            vec![datagram(
                [50_000, 37008],
                &[&[1, 0, 0, 18, 1][..], &frame].concat(),
            )],
        ),
        ("cut", [8, 30, 39].map(|length| in_vxlan(&frame[..length])).into()),
        ("too deep", vec![too_deep]),
    ] {
        assert_eq!(causes("port 9", &frames)[0], Some(Cause::Undecoded), "{name}");
        assert!(!verdicts("port 9", &frames).contains(&false), "{name}");
    }
}

#[test]
fn undecoded_tunnel_is_left_out_in_an_icmp_error_and_behind_an_authentication_header() {
    for (port, is_excluded) in [(5247, true), (5000, false)] {
        let tunnel = datagram([50_000, port], &udp(445).frame());
        let frames = [
            ip4(ICMP, 0, &[&[3, 4, 0, 0, 0, 0, 0, 0][..], &tunnel[14..]].concat()),
            ip4(AH, 0, &[&[17, 4][..], &[0; 22], &tunnel[34..]].concat()),
        ];
        assert_eq!(verdicts("port 445", &frames), [is_excluded; 2], "{port}");
    }
}

#[test]
fn redirect_of_ip6_is_judged_by_the_packet_that_it_quotes() {
    let quoted = Shape {
        ip6: true,
        ..udp(514)
    };
    let options = [2, 1, 2, 2, 2, 2, 2, 2, 4, 57, 0, 0, 0, 0, 0, 0];
    let message = [&[137][..], &[0; 39], &options, &quoted.packet()].concat();
    let mut frame = [&quoted.frame()[..54], &message[..]].concat();
    frame[18..20].copy_from_slice(&(message.len() as u16).to_be_bytes());
    frame[20] = ICMP6;
    let frames = [frame];
    assert_eq!(verdicts("port 514", &frames), [true]);
    assert_eq!(verdicts("port 53", &frames), [false]);
}

#[test]
fn records_protocols_that_carry_no_other_packet() {
    let frames = [
        ethernet(&[8, 6], &[0; 46]),
        ethernet(&[0x88, 0xcc], &[0; 46]),
        tagged(&ethernet(&[0x88, 9], &[0; 46]), 5),
        ethernet(&[0, 38, 0x42, 0x42, 3], &[0; 43]),
        ethernet(&[0, 46, 0xaa, 0xaa, 3, 0, 0, 0x0c, 0x20, 0], &[0; 38]),
        ethernet(&[0x88, 0x64, 0x11, 0, 0, 1, 0, 10, 0xc0, 0x21], &[0; 38]),
        ip4(50, 0, &[7; 100]),
        datagram([5247, 53], &[7; 100]),
        // A packet broker has sliced it behind its headers.
        udp(53).frame()[..64].to_vec(),
    ];
    assert_eq!(causes("port 9", &frames), [None; 9]);
}

#[test]
fn vlan_is_a_test_like_any_other() {
    let frame = |ids: &[u16], port| {
        ids.iter()
            .fold(udp(port).frame(), |frame, id| tagged(&frame, *id))
    };
    let frames = [
        frame(&[30], 80),
        frame(&[40], 445),
        frame(&[40, 7], 80),
        frame(&[50], 445),
        frame(&[], 445),
    ];
    for (text, expected) in [
        ("vlan 30 or vlan 40", [true, true, true, false, false]),
        ("vlan 30 or port 445", [true, true, false, true, true]),
        (
            "port 445 and (vlan 30 or vlan 40)",
            [false, true, false, false, false],
        ),
        ("port 445 and vlan", [false, true, false, true, false]),
        (
            "(ip or ip6) and not (vlan 30 or vlan 40)",
            [false, false, false, true, true],
        ),
        (
            "vlan and ether[14:2] & 0xfff = 30",
            [true, false, false, false, false],
        ),
    ] {
        assert_eq!(verdicts(text, &frames), expected, "{text}");
    }
}

#[test]
fn vlan_counts_inside_tunnels_but_not_around_a_remote_mirror() {
    use Encapsulation::{Erspan, Tzsp, Vlan, Vxlan};
    let nestings = [
        [Vxlan, Vlan],
        [Vlan, Vxlan],
        [Tzsp, Vlan],
        [Vlan, Tzsp],
        [Vlan, Erspan],
    ];
    let frames = nestings.map(|nesting| Conversation::IP4.frames(&nesting).remove(0));
    assert_eq!(
        verdicts("vlan 7 or vlan 100", &frames),
        [true, true, true, false, false]
    );
}

#[test]
fn one_packet_that_a_negation_matches_excludes_its_frame() {
    let frames = Conversation::IP4.frames(&[Encapsulation::Vxlan]);
    for text in ["ip and not port 4789", "ip and not port 7000"] {
        assert_eq!(verdicts(text, &frames), [true; 8], "{text}");
    }
}

#[test]
fn line_breaks_and_tabs_count_as_spaces() {
    let exclusion = compile("port 445\r\n\tor port 53\n").unwrap().unwrap();
    assert_eq!(exclusion.text(), "port 445   or port 53");
    assert!(compile("\n").unwrap().is_none());
    assert!(Ambiguity::of("src\nport 53\n").is_some());
}
