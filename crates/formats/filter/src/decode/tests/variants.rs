//! Optional parts of headers, and traffic that only resembles a tunnel.

use super::*;
use crate::test_support::Shape;
use crate::view::UDP;

fn packet(ends: Ends) -> Vec<u8> {
    ends.frames(&[])[3][14..].to_vec()
}

fn ethernet(parts: &[&[u8]]) -> Vec<u8> {
    [&[2; 12], parts.concat().as_slice()].concat()
}

fn udp(ports: (u16, u16), parts: &[&[u8]]) -> Vec<u8> {
    let shape = Shape {
        protocol: UDP,
        ports,
        payload: parts.concat(),
        ..Shape::tcp()
    };
    shape.frame()
}

fn gre(header: &[&[u8]], carried: &[u8]) -> Vec<u8> {
    Shape::tcp().with_gre(header.concat(), carried)
}

fn innermost_port(frame: &[u8]) -> Option<u16> {
    Some(Packets::of(frame).innermost_ip()?.ports()?[1])
}

#[test]
fn decodes_the_optional_parts_of_headers() {
    let (ip4, ip6, frame) = (packet(Ends::IP4), packet(Ends::IP6), &Ends::IP4.frames(&[])[3]);
    let snap = [0xaa, 0xaa, 3, 0, 0, 0, 8, 0];
    let mut ip4_from_8_0 = ip4.clone();
    ip4_from_8_0[12..14].copy_from_slice(&[8, 0]);
    let mut teredo_peer = ip6.clone();
    teredo_peer[10..12].fill(0);
    for (what, frame) in [
        (
            "pseudowire to an address like IP",
            ethernet(&[&[0x88, 0x47, 0, 6, 0x41, 9, 0x45], &frame[1..]]),
        ),
        (
            "IP with a source like an EtherType",
            ethernet(&[&[0x88, 0x47, 0, 6, 0x41, 9], &ip4_from_8_0]),
        ),
        (
            "compressed PPP",
            ethernet(&[&[0x88, 0x64, 0x11, 0, 0, 1, 0, 52, 0x21], &ip4]),
        ),
        (
            "MPLS in PPPoE",
            ethernet(&[&[0x88, 0x64, 0x11, 0, 0, 1, 0, 57, 2, 0x81, 0, 6, 0x41, 9], &ip4]),
        ),
        (
            "pseudowire without control word",
            ethernet(&[&[0x88, 0x48, 0, 6, 0x41, 9], frame]),
        ),
        (
            "NSH of type 1",
            ethernet(&[&[0x89, 0x4f, 0, 6, 1, 1], &[0; 20], &ip4]),
        ),
        ("tag in GRE", gre(&[&[0, 0, 0x81, 0, 0, 7, 8, 0]], &ip4)),
        ("MPLS in GRE", gre(&[&[0, 0, 0x88, 0x47, 0, 6, 0x41, 9]], &ip4)),
        (
            "source route",
            gre(
                &[&[0x40, 0, 8, 0, 0, 0, 0, 0], &[8, 0, 0, 4, 10, 0, 0, 9], &[0; 4]],
                &ip4,
            ),
        ),
        ("PPP in GRE version 0", gre(&[&[0, 0, 0x88, 0x0b, 0, 0x57]], &ip6)),
        (
            "IP in ERSPAN",
            gre(
                &[&[0x10, 0, 0x22, 0xeb], &[0; 4], &[0x20], &[0; 9], &[8, 0]],
                &ip4,
            ),
        ),
        (
            "802.11 in GRE",
            gre(&[&[0, 0, 0x82, 0, 0x88, 0x41], &[0; 32], &snap], &ip4),
        ),
        (
            "plain GTP",
            udp((2152, 2152), &[&[0x30, 0xff, 0, 51, 0, 0, 0, 1], &ip4]),
        ),
        (
            "GTP with a sequence",
            udp((9, 2152), &[&[0x32, 0xff, 0, 55], &[1; 8], &ip4]),
        ),
        (
            "VXLAN from its port",
            udp((4789, 9), &[&[8, 0, 0, 0, 0, 0, 1, 0], frame]),
        ),
        (
            "Teredo with authentication",
            udp((3544, 9), &[&[0, 1, 1, 2], &[7; 12], &[0; 8], &ip6]),
        ),
        ("Teredo between peers", udp((50_000, 9), &[&teredo_peer])),
    ] {
        assert_eq!(innermost_port(&frame), Some(7000), "{what}");
        assert!(keeps(&inside("tcp dst port 7000"), &frame), "{what}");
    }
}

#[test]
fn udp_that_only_resembles_a_tunnel_is_its_own_flow() {
    let (ip4, ip6) = (packet(Ends::IP4), packet(Ends::IP6));
    for (what, frame) in [
        ("IPv6 on any port", udp((50_000, 9), &[&ip6])),
        ("Teredo of another length", udp((3544, 9), &[&ip6, &[0]])),
        (
            "GTP that carries no user data",
            udp((2152, 9), &[&[0x30, 1, 0, 51, 0, 0, 0, 1], &ip4]),
        ),
        (
            "text from the port of Geneve",
            udp((6081, 9), &[b"0123456789 0123456789 0123456789"]),
        ),
    ] {
        assert_eq!(innermost_port(&frame), Some(9), "{what}");
    }
}

#[test]
fn decodes_raw_ip() {
    let packet = &Ends::IP6.frames(&[Encapsulation::Gre])[0][14..];
    let found: Vec<_> = Packets::of_ip(packet)
        .map(|packet| (packet.encapsulation(), packet.ports()))
        .collect();
    assert_eq!(found[1], (Some("GRE"), Some([40_000, 7000])));
}

#[test]
fn filter_finds_ip6_packets_with_mapped_addresses() {
    let mapped = |end: &str| end.parse().unwrap();
    let ends = Ends {
        client: mapped("[::ffff:192.0.2.1]:40000"),
        server: mapped("[::ffff:198.51.100.1]:7000"),
    };
    let compiled = compile_with("host ::ffff:192.0.2.1", &Options::default()).unwrap();
    assert!(keeps(&compiled.filter, &ends.frames(&[])[0]));
    assert!(!keeps(&compiled.filter, &Ends::IP4.frames(&[])[0]));
    assert_eq!(compiled.warnings, [crate::Warning::MappedAddress]);
    let both = compile_with("host (192.0.2.1 or ::ffff:192.0.2.1)", &Options::default()).unwrap();
    assert_eq!(both.warnings, []);
}
