//! TZSP, and the carriers of mirrored frames.

use Encapsulation::{Erspan, QinQ, Tzsp, Vlan};
use trawl_fixtures::evidence;

use super::*;

#[test]
fn frame_in_tzsp_replaces_its_carrier() {
    let frames = evidence::frames("tzsp.pcap");
    let inner: Vec<_> = frames.iter().map(|frame| frame[47..].to_vec()).collect();
    for text in [
        "src host 192.0.2.1",
        "not tcp dst port 80",
        "udp",
        "host 203.0.113.1",
    ] {
        let filter = outermost(text);
        assert_eq!(verdicts(&filter, &frames), verdicts(&filter, &inner), "{text}");
    }
    let with_checksum = [&frames[0][..], &[7; 4]].concat();
    assert_eq!(mirrored_frame(&with_checksum), Some(&inner[0][..]));
}

#[test]
fn test_of_the_tzsp_port_applies_to_the_carrier() {
    let frames = Ends::IP4.frames(&[Tzsp]);
    for (text, is_kept) in [
        ("udp port 37008 and host 203.0.113.1", true),
        ("not port 37008", false),
    ] {
        assert_eq!(verdicts(&compile(text).unwrap(), &frames), [is_kept; 8], "{text}");
    }
}

#[test]
fn tunnel_filter_keeps_only_carriers_whose_address_it_names() {
    let alert = inside("host 203.0.113.66 and host 203.0.113.2");
    assert_eq!(verdicts(&alert, &evidence::frames("erspan-outer.pcap")), [true]);
    for mirror in [Erspan, Tzsp] {
        let frames = Ends::IP4.frames(&[mirror]);
        for (text, is_kept) in [
            ("host 203.0.113.1 and not port 22", true),
            ("host 203.0.113.1 and tcp", false),
            ("net 203.0.113.0/24", true),
            ("net 203.0.112.0 mask 255.255.254.0", true),
            ("net 203.0", true),
            ("net 203 or host 203.0.0.1", true),
            ("net 203.0.113.128/25 or net 2001:db8::/32 or udp", false),
            ("not host 192.0.2.1", false),
            ("udp", false),
        ] {
            assert_eq!(verdicts(&inside(text), &frames), [is_kept; 8], "{text}");
            assert_eq!(
                crate::Tracer::new(text, &INSIDE)
                    .unwrap()
                    .trace(&frames[0], 100)
                    .matched,
                is_kept
            );
        }
    }
}

#[test]
fn vlans_are_those_of_the_mirrored_frame() {
    let of = |nesting: &[Encapsulation]| Vec::from_iter(vlans(&Ends::IP4.frames(nesting)[0]));
    assert_eq!(of(&[QinQ, Vlan]), [10, 20, 100]);
    assert_eq!(of(&[Vlan, Tzsp, QinQ]), [10, 20]);
    assert!(of(&[]).is_empty() && vlans(&[]).next().is_none());
}
