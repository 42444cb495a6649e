//! Filters with the default options, on frames with several packets.

use Encapsulation::{Erspan, Gre, Mpls, Tzsp, Vlan, Vxlan};

use super::*;

/// The inner packets are between 192.0.2.1 and port 7000 of 198.51.100.1, and the outer ones have 203.0.113.1.
#[track_caller]
fn assert_kept(nesting: &[Encapsulation], cases: &[(&str, bool)]) {
    let frames = Ends::IP4.frames(nesting);
    for &(text, is_kept) in cases {
        assert_eq!(
            verdicts(&compile(text).unwrap(), &frames),
            [is_kept; 8],
            "{text} in {nesting:?}"
        );
        let trace = crate::Tracer::new(text, &Options::default())
            .unwrap()
            .trace(&frames[0], 100);
        assert_eq!(trace.matched, is_kept);
    }
}

#[test]
fn named_host_is_found_in_every_layer() {
    for tunnel in [Vxlan, Gre, Tzsp, Erspan] {
        let cases = [
            ("host 192.0.2.1", true),
            ("host 203.0.113.1", true),
            ("host 192.0.2.1 and not net 203.0.113.0/24", true),
            ("host 192.0.2.1 and not port 7000", false),
        ];
        assert_kept(&[tunnel], &cases);
    }
}

#[test]
fn negated_port_refuses_a_frame_in_any_layer() {
    for nesting in [&[Vxlan][..], &[Gre, Vxlan], &[Mpls], &[Erspan, Vxlan]] {
        assert_kept(
            nesting,
            &[
                ("not port 7000", false),
                ("not (tcp and port 7000)", false),
                ("not tcp or not port 7000", false),
                ("not (ip proto 6 and (port 22 or port 7000))", false),
                ("not (icmp or (port 7000 and tcp))", false),
                ("not (udp and port 7000)", true),
                ("not (tcp and port 22)", true),
                ("not port 22", true),
                ("tcp and not port 22", true),
            ],
        );
    }
    assert_kept(
        &[Vxlan],
        &[("not port 4789", false), ("ip and not port 4789", false)],
    );
}

#[test]
fn inner_packet_does_not_bring_back_a_refused_outer_one() {
    assert_kept(
        &[Vxlan],
        &[
            ("not host 203.0.113.1", false),
            ("tcp and not host 203.0.113.1", false),
        ],
    );
    assert_kept(&[Vlan, Vxlan], &[("not vlan 100", false), ("not vlan 7", true)]);
    assert_kept(&[Mpls], &[("not host 192.0.2.1", false)]);
}

#[test]
fn host_cannot_hide_behind_an_inner_packet_that_it_makes_up() {
    let cases = [
        ("not host 192.0.2.1", true),
        ("not tcp", true),
        ("not (tcp or port 22)", true),
        ("not (tcp and host 192.0.2.1 and port 7000)", true),
        ("not (host 192.0.2.1 and port 7000)", true),
        ("host 203.0.113.1 and not port 7000", true),
    ];
    assert_kept(&[Vxlan], &cases);
}

#[test]
fn cut_inner_packet_does_not_hide_its_frame() {
    let (filter, frame) = (compile("not port 22").unwrap(), &Ends::IP4.frames(&[Vxlan])[0]);
    assert!((42..frame.len()).all(|length| keeps(&filter, &frame[..length])));
}
