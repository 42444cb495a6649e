//! Explanations of single frames.

use crate::test_support::{Fragment, Shape, gre, matrix};
use crate::{Options, Trace, Tracer};

const BOTH: &str = "host 10.0.0.50 and host 192.168.1.100";

fn traced(text: &str, tunnels: bool, frame: &[u8]) -> Trace {
    let options = Options {
        literal: false,
        tunnels,
        tunnel_port: None,
    };
    Tracer::new(text, &options)
        .unwrap()
        .trace(frame, frame.len() as u32)
}

fn held(trace: &Trace) -> Vec<bool> {
    trace.tests.iter().map(|test| test.holds).collect()
}

#[test]
fn headers_are_described_in_one_line() {
    let frames = matrix();
    let headers = |n: usize| traced("tcp", true, &frames[n]).headers;
    assert_eq!(headers(0), "IPv4 10.0.0.50 > 192.168.1.100, TCP 49832 > 443");
    assert_eq!(
        headers(2),
        "vlan 100, IPv4 10.0.0.50 > 192.168.1.100, TCP 49832 > 443"
    );
    assert!(
        headers(3).starts_with("vlan 100, vlan 200, IPv4")
            || headers(3).starts_with("vlan 200, vlan 100, IPv4")
    );
    assert!(
        headers(7).ends_with("UDP, later fragment without its header"),
        "{}",
        headers(7)
    );
    assert!(headers(9).contains("extension headers, TCP"), "{}", headers(9));
    assert!(
        headers(11).contains("VXLAN with IPv4 10.0.0.50 > 192.168.1.100, TCP"),
        "{}",
        headers(11)
    );
    assert_eq!(headers(13), "ARP");
    assert_eq!(
        headers(15),
        "MPLS with IPv4 10.0.0.50 > 192.168.1.100, TCP 49832 > 443"
    );
    assert_eq!(
        traced("tcp", true, &[0; 9]).headers,
        "too short for an Ethernet frame"
    );
}

#[test]
fn each_test_has_its_own_result() {
    let frames = matrix();
    let trace = traced(
        "host 10.0.0.50 and tcp port 80 or 443 and not udp",
        false,
        &frames[2],
    );
    let texts: Vec<_> = trace.tests.iter().map(|test| test.text.as_str()).collect();
    assert_eq!(texts, ["host 10.0.0.50", "tcp port 80", "tcp port 443", "udp"]);
    assert_eq!(
        (trace.matched, held(&trace)),
        (true, vec![true, false, true, false])
    );
    assert_eq!(held(&traced(BOTH, false, &frames[10])), [false, false]);
}

#[test]
fn tests_after_vlan_apply_behind_the_tag() {
    let frames = matrix();
    let text = format!("vlan 100 and {BOTH}");
    assert_eq!(held(&traced(&text, false, &frames[2])), [true, true, true]);
    assert_eq!(held(&traced(&text, false, &frames[0])), [false, false, false]);
}

#[test]
fn tests_apply_to_the_inner_packet_when_only_it_matches() {
    let frames = matrix();
    let inside = traced(BOTH, true, &frames[11]);
    assert_eq!((inside.matched, held(&inside)), (true, vec![true, true]));
    let outside = traced(BOTH, false, &frames[11]);
    assert_eq!((outside.matched, held(&outside)), (false, vec![false, false]));
    assert!(!outside.headers.contains("VXLAN"), "{}", outside.headers);
}

#[test]
fn tests_apply_to_the_frame_inside_erspan() {
    let carrier = Shape {
        hosts: (200, 201),
        ..Shape::tcp()
    };
    let frame = carrier.with_gre(gre(0, 0x88be), &matrix()[2]);
    let inside = traced(BOTH, false, &frame);
    assert_eq!((inside.matched, held(&inside)), (true, vec![true, true]));
    assert_eq!(
        inside.headers,
        "IPv4 10.0.0.200 > 10.0.0.201, GRE, ERSPAN with vlan 100, IPv4 10.0.0.50 > 192.168.1.100, TCP 49832 > 443"
    );
    let itself = traced("proto 47", false, &frame);
    assert_eq!((itself.matched, held(&itself)), (true, vec![true]));
    assert_eq!(itself.headers, "IPv4 10.0.0.200 > 10.0.0.201, GRE");
}

#[test]
fn port_tests_match_later_fragments_unless_negated() {
    let later = Shape {
        fragment: Fragment::Later,
        ..Shape::tcp()
    };
    let frame = later.frame();
    assert_eq!(held(&traced("tcp port 443", false, &frame)), [true]);
    let negated = traced("not tcp port 443", false, &frame);
    assert_eq!((negated.matched, held(&negated)), (true, vec![false]));
}

#[test]
fn an_impossible_test_does_not_hold() {
    let trace = traced("tcp or (ip6 and host 10.0.0.50)", false, &matrix()[0]);
    assert!(trace.matched);
    assert_eq!(held(&trace), [true, false, true]);
}

#[test]
fn everything_matches_without_tests() {
    let trace = traced("", false, &matrix()[13]);
    assert!(trace.matched && trace.tests.is_empty());
}
