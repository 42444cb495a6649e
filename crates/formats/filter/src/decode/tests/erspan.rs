//! Frames that a switch mirrored with ERSPAN.

use proptest::prelude::*;

use crate::test_support::{Shape, gre, shapes};
use crate::{Options, compile, compile_with};

const SEQUENCE: u16 = 0x1000;

#[derive(Clone, Copy, Debug)]
enum Erspan {
    Type1,
    Type2,
    Type3,
    Type3WithSubheader,
}

impl Erspan {
    const ALL: [Self; 4] = [Self::Type1, Self::Type2, Self::Type3, Self::Type3WithSubheader];

    /// GRE with these other flags, and the header of ERSPAN.
    fn header(self, flags: u16) -> Vec<u8> {
        let type_3 = |last| vec![0x20, 100, 0, 7, 0, 0, 0, 1, 0, 0, 0x80, last];
        match self {
            Self::Type1 => gre(flags, 0x88be),
            Self::Type2 => [gre(flags | SEQUENCE, 0x88be), vec![0x10, 100, 0, 7, 0, 0, 0, 1]].concat(),
            Self::Type3 => [gre(flags | SEQUENCE, 0x22eb), type_3(0)].concat(),
            Self::Type3WithSubheader => [
                gre(flags | SEQUENCE, 0x22eb),
                type_3(1),
                vec![0x0c, 0, 0, 0, 0, 0, 0, 0],
            ]
            .concat(),
        }
    }
}

/// The packet between the switch and the sensor.
fn carrier() -> Shape {
    Shape {
        hosts: (200, 201),
        ..Shape::tcp()
    }
}

fn matches(text: &str, frame: &[u8]) -> bool {
    compile(text).unwrap().matches(frame, 2000)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4000, ..ProptestConfig::default() })]
    #[test]
    fn a_mirrored_frame_matches_as_it_would_without_erspan(
        erspan in prop::sample::select(Erspan::ALL.to_vec()), flags in prop::sample::select(vec![0u16, 0x8000, 0x2000, 0xa000]),
        outer in shapes(), inner in shapes(), cut in 0usize..200, tunnels in any::<bool>(),
        text in prop::sample::select(vec![
            "host 10.0.0.1", "not host 10.0.0.1", "tcp port 1", "not udp port 2", "vlan and host 10.0.0.2", "ip6[6] = 0",
            "ether[12:2] = 0x8100", "ether src 02:00:00:00:00:02", "icmp6 or sctp", "tcp[13] & 2 != 0", "greater 2000", "less 1999",
        ]),
    ) {
        let filter = compile_with(text, &Options { tunnels, ..Options::default() }).unwrap().filter;
        let mut alone = inner.frame();
        alone.truncate(alone.len().max(cut) - cut);
        let outer = Shape { hosts: if tunnels { carrier().hosts } else { outer.hosts }, ..outer };
        let frame = outer.with_gre(erspan.header(flags), &alone);
        prop_assert_eq!(filter.matches(&frame, 2000), filter.matches(&alone, 2000), "{} on {:?} in {:?}", text, inner, outer);
    }

    #[test]
    fn any_bytes_are_matched_without_a_panic(
        erspan in prop::sample::select(Erspan::ALL.to_vec()), outer in shapes(), inner in shapes(),
        flips in prop::collection::vec((0usize..120, any::<u8>()), 0..8), cut in 0usize..200,
    ) {
        let mut frame = outer.with_gre(erspan.header(0), &inner.frame());
        for (at, byte) in flips {
            if let Some(place) = frame.get_mut(at) { *place = byte; }
        }
        frame.truncate(cut);
        matches("tcp port 1 or ether host 02:00:00:00:00:09", &frame);
    }
}

#[test]
fn a_test_of_gre_applies_to_the_packet_of_the_mirror_session() {
    let frame = carrier().with_gre(Erspan::Type2.header(0), &Shape::tcp().frame());
    assert!(matches("ip proto 47 and host 10.0.0.200", &frame));
    assert!(
        matches("ip proto 47 and ip[34:2] & 0x3ff = 7", &frame),
        "its session"
    );
    assert!(!matches("ip proto 47 and host 10.0.0.1", &frame));
    assert!(!matches("not ip proto 47", &frame));
}

#[test]
fn host_cannot_hide_from_its_network_in_a_mirror_session() {
    let frame = carrier().with_gre(Erspan::Type2.header(0), &Shape::tcp().frame());
    assert!(matches("net 10.0.0.192/28", &frame));
    assert!(matches("net 192.0.2.0/24 or src net 10.0.0.192/28", &frame));
    assert!(!matches("net 10.0.0.192/28 and not host 10.0.0.200", &frame));
    assert!(!matches("net 192.0.2.0/24 or not tcp", &frame));
}

#[test]
fn payloads_other_than_ethernet_stay_closed() {
    let inner = Shape::tcp().frame();
    let header = |at: usize, byte: u8| {
        let mut header = Erspan::Type3.header(0);
        header[at] = byte;
        carrier().with_gre(header, &inner)
    };
    assert!(matches("host 10.0.0.1", &header(8, 0x20)));
    for (what, frame) in [
        ("a bare IP packet", header(18, 0x88)),
        ("another version of ERSPAN", header(8, 0x30)),
        ("another version of GRE", header(1, 1)),
        ("another protocol in GRE", header(3, 0xec)),
    ] {
        assert!(!matches("host 10.0.0.1", &frame), "{what}");
        assert!(matches("host 10.0.0.200", &frame), "{what}");
    }
}

#[test]
fn a_literal_filter_sees_the_carrier_only() {
    let frame = carrier().with_gre(Erspan::Type2.header(0), &Shape::tcp().frame());
    let literal = Options {
        literal: true,
        tunnels: false,
        tunnel_port: None,
    };
    let filter = compile_with("host 10.0.0.200", &literal).unwrap().filter;
    assert!(filter.matches(&frame, 2000));
}
