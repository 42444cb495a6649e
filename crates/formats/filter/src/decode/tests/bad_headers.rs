//! Headers that are nested too deeply, cut off, or state what cannot be.

use super::*;

fn problem_of(frame: &[u8]) -> Option<Problem> {
    problem(frame, frame.len() as u32)
}

#[test]
fn decodes_up_to_the_limit_and_reports_deeper_nesting() {
    let nested = |tunnels| Ends::IP4.frames(&vec![Encapsulation::InIp4; tunnels]);
    assert_is_conversation(&nested(MAX_DEPTH - 1), Ends::IP4, "at the limit");
    for tunnels in [MAX_DEPTH, 400] {
        let frame = &nested(tunnels)[0];
        assert_eq!(Packets::of(frame).count(), MAX_DEPTH);
        assert_eq!(problem_of(frame), Some(Problem::TooDeep));
        assert!(!keeps(&flow_filter(Ends::IP4), frame));
    }
}

#[test]
fn only_the_outermost_erspan_is_free_of_the_limit() {
    let mirrored = |times| Ends::IP4.frames(&vec![Encapsulation::Erspan; times]);
    assert_is_conversation(&mirrored(MAX_DEPTH), Ends::IP4, "at the limit");
    assert_eq!(problem_of(&mirrored(MAX_DEPTH + 1)[0]), Some(Problem::TooDeep));
}

#[test]
fn skips_any_number_of_extension_headers() {
    let extended = |count| crate::test_support::Shape {
        ip6: true,
        extensions: vec![60; count],
        ..crate::test_support::Shape::tcp()
    };
    let frame = extended(80).frame();
    assert!(problem_of(&frame).is_none() && keeps(&inside("tcp port 443"), &frame));
    assert_eq!(
        problem(&frame[..200], frame.len() as u32),
        Some(Problem::Truncated)
    );
}

#[test]
fn reports_a_frame_that_ends_within_a_header() {
    use Encapsulation::{Gre, InIp6, Mpls, Nsh, Pbb, Pppoe, Pptp, QinQ};
    let frame = &Ends::IP4.frames(&[Pbb, QinQ, Mpls, Gre, Nsh, InIp6, Pptp, Pppoe])[3];
    let tcp = frame.len() - 31;
    for length in 0..=frame.len() {
        let expected = (length <= tcp + 12).then_some(Problem::Truncated);
        assert_eq!(
            problem(&frame[..length], frame.len() as u32),
            expected,
            "{length}"
        );
    }
}

#[test]
fn reports_impossible_lengths_and_versions() {
    const IP: usize = 14;
    const UDP: usize = IP + 20;
    const INNER: usize = UDP + 8 + 8 + 14;
    for (what, at, byte) in [
        ("IP header of 16 bytes", IP, 0x44),
        ("version 5", INNER, 0x55),
        ("longer than the frame", IP + 2, 1),
        ("shorter than its header", INNER + 3, 19),
        ("inner packet longer than the frame", INNER + 2, 0xff),
        ("UDP longer than IP", UDP + 4, 1),
        ("UDP shorter than its header", UDP + 5, 7),
        ("TCP header of 16 bytes", INNER + 32, 0x40),
        ("TCP header longer than its packet", INNER + 32, 0xf0),
    ] {
        let mut frame = Ends::IP4.frames(&[Encapsulation::Vxlan]).remove(0);
        frame[at] = byte;
        assert_eq!(problem_of(&frame), Some(Problem::Malformed), "{what}");
    }
}

#[test]
fn reports_tunnel_headers_of_length_zero() {
    for (encapsulation, at) in [(Encapsulation::Nsh, 15), (Encapsulation::Gtp, 54)] {
        let mut frame = Ends::IP4.frames(&[encapsulation]).remove(0);
        frame[at] = 0;
        assert_eq!(problem_of(&frame), Some(Problem::Malformed), "{encapsulation:?}");
    }
}

#[test]
fn offloaded_segment_without_a_length_is_no_problem() {
    let mut frame = Ends::IP4.frames(&[]).remove(3);
    frame[16..18].fill(0);
    assert_eq!(problem_of(&frame), None);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4000))]
    #[test]
    fn index_hides_no_damaged_frame_that_a_filter_keeps(
        nesting in nestings(), length in 0usize..500,
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
    ) {
        static FILTERS: LazyLock<[Filter; 3]> =
            LazyLock::new(|| ["host 192.0.2.1", "tcp port 7000", "ether[12] != 1 and udp"].map(inside));
        let mut frame = Ends::IP4.frames(&nesting).remove(3);
        for (at, byte) in changes {
            *at.get_mut(&mut frame) = byte;
        }
        frame.truncate(length);
        let mut keys = Vec::new();
        IndexKey::visit(&frame, |key| keys.push(key));
        for filter in FILTERS.iter().filter(|filter| keeps(filter, &frame)) {
            prop_assert!(filter.key_condition().is_satisfied_by(&|key| keys.contains(&key)));
        }
        let flow = Flow::of(&frame).map(|(flow, _)| flow.endpoints.map(|end| end.address));
        let hashed = Conversation::of(&frame).ip_addresses().map(|[a, b]| [a.min(b), a.max(b)]);
        prop_assert_eq!(flow, hashed);
        problem_of(&frame);
    }
}
