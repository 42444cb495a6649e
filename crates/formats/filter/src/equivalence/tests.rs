use proptest::prelude::*;

use super::*;
use crate::libpcap::generate;
use crate::test_support::{Fragment, Shape, shapes};
use crate::view::tests::trees;

fn code(text: &str, optimize: bool) -> Option<Code> {
    Code::new(generate(text, optimize).ok()?).ok()
}

fn are_equivalent(plain: &str, optimized: &str) -> bool {
    is_equivalent(&code(plain, false).unwrap(), &code(optimized, true).unwrap())
}

#[test]
fn packets_that_the_optimizer_of_libpcap_loses_are_kept() {
    let icmp = Shape {
        ip6: true,
        hosts: (1, 1),
        protocol: 58,
        ..Shape::tcp()
    };
    let later = Shape {
        fragment: Fragment::Later,
        ..icmp.clone()
    };
    for (text, shape) in [
        (
            "(tcp and greater 999) or not (src host 2001:db8::1 and greater 999)",
            icmp,
        ),
        (
            "(port 1 and icmp6[0] = 2) or not (src host 2001:db8::1 and port 1)",
            later,
        ),
    ] {
        let frame = shape.frame();
        assert!(
            crate::compile(text).unwrap().matches(&frame, frame.len() as u32),
            "{text}"
        );
    }
}

#[test]
fn usual_filters_keep_their_optimized_code() {
    let list = |count, term: fn(usize) -> String| Vec::from_iter((1..=count).map(term)).join(" or ");
    for text in [
        "host 10.0.0.1 and host 10.0.0.2 and tcp port 443 and port 50000",
        "net 10.0.0.0/8 and not portrange 1-1023 or net 0.0.0.0/0 and udp",
        "tcp[13] & 2 != 0 or (ip6 proto 6 and ip6[53] & 2 != 0)",
        "tcp port 80 and ip[2:2] - ((ip[0] & 0xf) << 2) - ((tcp[12] & 0xf0) >> 2) != 0",
        "icmp[0] = 8 or ether multicast and len > 100 and less 200",
        "udp or (vlan 7 and udp)",
        &list(100, |n| format!("host 10.0.0.{n}")),
        &list(40, |n| format!("host 2001:db8::{n}")),
        &list(40, |n| format!("port {n}")),
    ] {
        assert!(are_equivalent(text, text), "{text}");
    }
}

#[test]
fn filters_that_differ_in_one_number_are_told_apart() {
    for (one, other) in [
        ("port 1", "port 2"),
        ("portrange 1-9", "portrange 1-10"),
        ("len > 100", "len >= 100"),
        ("len > 0", "len >= 0"),
        ("len >= 4294967295", "len > 4294967295"),
        ("len + 1 > 100", "len > 100"),
        ("tcp[13] & 2 != 0", "tcp[12] & 2 != 0"),
        ("tcp[13] & 2 != 0", "tcp[13] & 3 != 0"),
        ("ip[8] > ip[9]", "ip[9] > ip[8]"),
        ("net 10.0.0.0/8", "net 10.0.0.0/9"),
    ] {
        assert!(
            !are_equivalent(one, other) && !are_equivalent(other, one),
            "{one}"
        );
    }
}

#[test]
fn search_of_a_million_paths_gives_up() {
    let pairs = (0..20).map(|n| format!("(ether[{n}] = 1 or ether[{}] = 1)", n + 20));
    let text = Vec::from_iter(pairs).join(" and ");
    assert!(!are_equivalent(&text, &text));
    assert_eq!(crate::libpcap::compile(&text), generate(&text, false));
}

/// Only an overflow of the stack fails this test: the search may give up.
#[test]
fn longest_chain_of_tests_fits_the_stack() {
    let ports = Vec::from_iter((0..224).map(|port| port.to_string()));
    let text = format!("not (port {})", ports.join("||"));
    let [first, second] = [format!("{text} and len >= 0"), text].map(|text| code(&text, false).unwrap());
    is_equivalent(&first, &second);
}

proptest! {
    /// Two filters that share a part are often, but not always, the same.
    #[test]
    fn equivalent_code_accepts_the_same_frames(
        shared in trees(), other in trees(), shapes in prop::collection::vec(shapes(), 32),
    ) {
        let longer = format!("({}) or ({})", shared.text(), other.text());
        if let Some((first, second)) = code(&shared.text(), false).zip(code(&longer, true))
            && is_equivalent(&first, &second)
        {
            for mut frame in shapes.iter().map(Shape::plain) {
                frame.resize(200, 0);
                prop_assert_eq!(first.accepts(&frame[..], 200), second.accepts(&frame[..], 200), "{}", longer);
            }
        }
    }
}
