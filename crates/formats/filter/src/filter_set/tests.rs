//! Verdicts of a set, compared with those of its filters.

use proptest::prelude::*;

use super::{CachedVerdicts, FilterSet, FrameShape};
use crate::test_support::{Fragment, Shape, gre, shapes};
use crate::view::tests::trees;
use crate::{Filter, Options, compile, compile_with};

/// Texts that read what few filters read: lengths, computed places, tags, payload.
const UNUSUAL: [&str; 14] = [
    "",
    "greater 100",
    "host 10.0.0.1 and less 110",
    "ip[2:2] - ((ip[0] & 0xf) << 2) > 60",
    "ip[ip[2:2]] + (ip6[4:2] * 3) / 7 = udp[ip[0] & 0xf]",
    "vlan 7 and host 10.0.0.1",
    "vlan and vlan and tcp port 1",
    "not vlan",
    "ether[12:2] = 0x8100 or tcp[13] & 2 != 0",
    "ip proto 47",
    "tcp[4:4] = 1",
    "ip6[40:2] = 1",
    "ether[60] = 0",
    "ip[1] + ip[8] > 64",
];

fn filters() -> impl Strategy<Value = Vec<Filter>> {
    let options = (prop::bool::weighted(0.1), prop::bool::weighted(0.1));
    let text = prop_oneof![
        3 => trees().prop_map(|tree| tree.text()),
        1 => prop::sample::select(UNUSUAL.map(String::from).to_vec()),
    ];
    let filter = (text, options).prop_filter_map("no packet matches", |(text, (literal, tunnels))| {
        Some(
            compile_with(
                &text,
                &Options {
                    literal,
                    tunnels,
                    tunnel_port: None,
                },
            )
            .ok()?
            .filter,
        )
    });
    prop::collection::vec(filter, 1..20).prop_flat_map(|filters| {
        // More than one word of verdicts.
        prop::sample::select(vec![1, 6]).prop_map(move |times| vec![filters.clone(); times].concat())
    })
}

/// Frames whose verdicts can be cached.
fn usual_frames() -> impl Strategy<Value = Vec<u8>> {
    shapes().prop_map(|shape| {
        let shape = Shape {
            protocol: if shape.protocol % 2 == 0 { 6 } else { 17 },
            fragment: Fragment::No,
            extensions: vec![],
            ..shape
        };
        let mut frame = shape.frame();
        if !shape.ip6 {
            without_ip4_options(&mut frame, 14 + 4 * shape.tags.len());
        }
        frame
    })
}

fn without_ip4_options(frame: &mut Vec<u8>, ip: usize) {
    frame[ip] = 0x45;
    frame.drain(ip + 20..ip + 24);
}

/// Frames of which most are usual, some of them mirrored or inside a tunnel.
fn frames() -> impl Strategy<Value = Vec<u8>> {
    let mirrored = |frame: Vec<u8>| Shape::tcp().with_gre(gre(0, 0x88be), &frame);
    let vxlan = |frame: Vec<u8>| {
        let outer = Shape {
            protocol: 17,
            ports: (9, 4789),
            payload: [vec![8, 0, 0, 0, 0, 0, 7, 0], frame].concat(),
            ..Shape::tcp()
        };
        let mut frame = outer.frame();
        without_ip4_options(&mut frame, 14);
        frame
    };
    prop_oneof![
        6 => usual_frames(),
        1 => shapes().prop_map(|shape| shape.frame()),
        2 => usual_frames().prop_map(mirrored),
        1 => usual_frames().prop_map(vxlan),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]
    #[test]
    fn verdicts_equal_those_of_each_filter(
        filters in filters(), frames in prop::collection::vec(frames(), 1..4),
        changes in prop::collection::vec((any::<prop::sample::Index>(), 0usize..80, any::<u8>(), 0usize..160, 60u32..130), 60),
    ) {
        let (mut set, mut cached) = (FilterSet::new(filters.clone()), CachedVerdicts::default());
        for (choice, at, byte, cut, wire_length) in changes {
            let frame = choice.get(&frames);
            let mut changed = frame.clone();
            if let Some(place) = changed.get_mut(at) { *place = byte; }
            let cut = &frame[..frame.len().min(cut)];
            for frame in [frame.as_slice(), &changed, cut, frame] {
                let found: Vec<_> = set.matches(frame, wire_length, Some(&mut cached)).collect();
                let each = filters.iter().enumerate().filter(|(_, filter)| filter.matches(frame, wire_length));
                prop_assert_eq!(found, each.map(|(i, _)| i).collect::<Vec<_>>(), "{:?}", frame);
            }
        }
    }
}

fn needles() -> Vec<Filter> {
    let texts = (0..64).map(|n| match n % 3 {
        0 => format!("host 10.0.0.{n} and host 10.0.0.2"),
        1 => format!("host 10.0.0.{n} and port 443"),
        _ => format!("tcp port {n}"),
    });
    texts.map(|text| compile(&text).unwrap()).collect()
}

/// A packet of this flow, in which all that changes within a flow is different.
fn packet(flow: u32, number: u8) -> Vec<u8> {
    let mut frame = Shape::tcp().frame();
    without_ip4_options(&mut frame, 14);
    for volatile in [17, 19, 25, 41, 45, 49, 51, 55] {
        frame[volatile] = number;
    }
    frame[26..30].copy_from_slice(&(0x0a00_0000 + flow).to_be_bytes());
    frame
}

#[test]
fn packets_of_a_known_flow_are_not_judged_again() {
    let (mut set, mut cached) = (FilterSet::new(needles()), [CachedVerdicts::default(); 1000]);
    for number in 0..10 {
        for (flow, cached) in (0..).zip(&mut cached) {
            assert_eq!(
                set.matches(&packet(flow, number), 100, Some(cached))
                    .any(|i| i == 1),
                flow == 1
            );
        }
        set.filters[1] = Filter::Everything;
    }
}

#[test]
fn verdicts_of_another_set_are_not_used() {
    let mut cached = CachedVerdicts::default();
    for (text, count) in [("host 10.0.0.9", 0), ("host 10.0.0.1", 8), ("host 10.0.0.9", 0)] {
        let mut set = FilterSet::new(vec![compile(text).unwrap(); 8]);
        assert_eq!(set.matches(&packet(1, 0), 100, Some(&mut cached)).count(), count);
    }
}

#[test]
fn filters_that_read_more_than_a_flow_has_in_common_are_judged_each_time() {
    let shape = FrameShape::of(&packet(1, 1)).unwrap();
    for (text, is_cached) in [
        ("host 10.0.0.1 and tcp port 443", true),
        ("ip6 host 2001:db8::1 or ether host 02:00:00:00:00:01", true),
        ("tcp[13] & 2 != 0", true),
        ("udp[4:2] > 100", true),
        ("icmp6[0] = 135", true),
        ("vlan 5 and host 10.0.0.1", true),
        ("tcp[4:4] = 1", false),
        ("ip[2:2] > 100", false),
        ("less 100", false),
        ("host 10.0.0.1 and greater 100", false),
        ("ip[ip[8]] = 1", false),
    ] {
        let found = compile(text).unwrap().relevant_bytes(shape);
        assert_eq!(found.is_some(), is_cached, "{text}");
    }
}

#[test]
fn only_a_filter_on_addresses_and_ports_rules_a_flow_out() {
    let mut frame = Shape::tcp().frame();
    let other_port = compile("port 999").unwrap();
    assert!(other_port.may_match_flow_of(&frame, 100), "it has IP options");
    frame[14] = 0x45;
    frame.drain(34..38);
    for (text, may_match) in [
        ("host 203.0.113.1 and host 203.0.113.2", false),
        ("udp or port 999 or net 2001:db8::/32", false),
        ("vlan 77", false),
        ("", true),
        ("tcp", true),
        ("greater 9000", true),
        ("tcp[tcpflags] = 0xff", true),
        ("tcp[20] = 0x77", true),
        ("ether host 02:77:77:77:77:77", true),
    ] {
        let filter = compile(text).unwrap();
        assert_eq!(
            filter.may_match_flow_of(&frame, frame.len() as u32),
            may_match,
            "{text}"
        );
    }
}
