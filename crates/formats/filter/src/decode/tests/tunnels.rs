//! Packets inside VXLAN, GRE and Geneve.

use proptest::prelude::*;

use super::{INSIDE, keeps, outermost};
use crate::test_support::{Fragment, Shape, gre, shapes};
use crate::{Options, Warning, compile_with};

#[derive(Clone, Copy, Debug)]
enum Tunnel {
    Vxlan(u16),
    /// Flags of optional words.
    Gre(u16),
    BridgedGre(u16),
    /// Words of options.
    Geneve(u8),
    BridgedGeneve(u8),
}

fn tunnels() -> impl Strategy<Value = Tunnel> {
    let flags = prop::sample::select(vec![0u16, 0x8000, 0x2000, 0x1000, 0xa000, 0xb000]);
    prop_oneof![
        prop::sample::select(vec![4789u16, 8472]).prop_map(Tunnel::Vxlan),
        flags.clone().prop_map(Tunnel::Gre),
        flags.prop_map(Tunnel::BridgedGre),
        (0u8..6).prop_map(Tunnel::Geneve),
        (0u8..6).prop_map(Tunnel::BridgedGeneve),
    ]
}

impl Tunnel {
    /// The frame of `outer` with `inner` inside of it.
    fn around(self, outer: &Shape, inner: &Shape) -> Vec<u8> {
        let kind: u16 = if inner.ip6 { 0x86dd } else { 0x0800 };
        let (port, header) = match self {
            Self::Vxlan(port) => (port, vec![8, 0, 0, 0, 0, 0, 7, 0]),
            Self::Gre(flags) => return outer.with_gre(gre(flags, kind), &inner.packet()),
            Self::BridgedGre(flags) => return outer.with_gre(gre(flags, 0x6558), &inner.frame()),
            Self::Geneve(words) => (6081, geneve(words, kind)),
            Self::BridgedGeneve(words) => (6081, geneve(words, 0x6558)),
        };
        let carried = match self {
            Self::Geneve(_) => inner.packet(),
            _ => inner.frame(),
        };
        let carrier = Shape {
            protocol: 17,
            ports: (50000, port),
            payload: [header, carried].concat(),
            fragment: Fragment::No,
            ..outer.clone()
        };
        carrier.frame()
    }
}

fn geneve(words: u8, kind: u16) -> Vec<u8> {
    let [high, low] = kind.to_be_bytes();
    [
        vec![words, 0, high, low, 0, 0, 7, 0],
        vec![5; 4 * usize::from(words)],
    ]
    .concat()
}

fn outer() -> impl Strategy<Value = Shape> {
    shapes().prop_map(|shape| Shape {
        hosts: (200, 201),
        ..shape
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4000, ..ProptestConfig::default() })]
    #[test]
    fn an_inner_packet_matches_as_it_would_without_the_tunnel(
        tunnel in tunnels(), outer in outer(), inner in shapes(),
        text in prop::sample::select(vec![
            "host 10.0.0.1", "host 10.0.0.1 and host 10.0.0.2", "tcp port 1", "tcp dst port 2 and net 10.0.0.0/24",
            "udp port 3 and host 2001:db8::2", "icmp6 and host 2001:db8::1", "sctp and host 10.0.0.3",
            "tcp[13] & 2 != 0 and host 10.0.0.1", "ip6[40] = 0 and host 2001:db8::1", "ether host 02:00:00:00:00:01 and icmp",
        ]),
    ) {
        let frame = tunnel.around(&outer, &inner);
        let filter = compile_with(text, &INSIDE).unwrap().filter;
        let without = outermost(text);
        // A packet without Ethernet header of its own has no tags either.
        let bare = Shape { tags: vec![], ..inner.clone() };
        let alone = match tunnel {
            Tunnel::Gre(_) | Tunnel::Geneve(_) => bare.frame(),
            _ => inner.frame(),
        };
        prop_assert!(!keeps(&without, &frame), "outer addresses are others");
        prop_assert_eq!(keeps(&filter, &frame), keeps(&without, &alone), "{:?} {:?} in {:?}", tunnel, inner, outer);
    }

    #[test]
    fn any_bytes_are_matched_without_a_panic(
        start in prop::collection::vec(any::<u8>(), 0..90), tunnel in tunnels(), outer in outer(), inner in shapes(),
        flips in prop::collection::vec((0usize..120, any::<u8>()), 0..8), cut in 0usize..200,
    ) {
        let filter = compile_with("tcp port 1 or ether host 02:00:00:00:00:09 or len > 100000", &INSIDE).unwrap().filter;
        keeps(&filter, &start);
        let mut frame = tunnel.around(&outer, &inner);
        for (at, byte) in flips {
            if let Some(place) = frame.get_mut(at) { *place = byte; }
        }
        frame.truncate(cut);
        keeps(&filter, &frame);
    }
}

#[test]
fn headers_that_only_resemble_a_tunnel_are_ignored() {
    let plain = Shape::tcp();
    let far = Shape {
        hosts: (200, 201),
        ..Shape::tcp()
    };
    let filter = compile_with("host 10.0.0.1", &INSIDE).unwrap().filter;
    let good = Tunnel::Vxlan(4789).around(&far, &plain);
    let header = 14 + 24 + 8;
    assert!(keeps(&filter, &good));
    let mut unnamed = good.clone();
    unnamed[header] = 0;
    assert!(!keeps(&filter, &unnamed), "a VXLAN header that names no network");
    let mut other = good;
    other[header - 6..header - 4].copy_from_slice(&4790u16.to_be_bytes());
    assert!(!keeps(&filter, &other), "another port");
    let unknown = Tunnel::Gre(0x0002).around(&far, &plain);
    assert!(!keeps(&filter, &unknown), "GRE of version 2");
}

#[test]
fn warns_of_transport_header_bytes_found_behind_ip4_only() {
    let warnings = |text| compile_with(text, &Options::default()).unwrap().warnings;
    for text in [
        "tcp[tcpflags] & tcp-syn != 0",
        "not tcp[13] = 2",
        "host ::1 or tcp[0:2] = 80",
    ] {
        assert_eq!(warnings(text), [Warning::HeaderBytesOfIp4("tcp")], "{text}");
    }
    assert_eq!(warnings("udp[4:2] > 100"), [Warning::HeaderBytesOfIp4("udp")]);
    assert_eq!(
        warnings("ip6 and ip6[53] & 2 != 0 or ip[9] = 6 or icmp6[0] = 1"),
        []
    );
}
