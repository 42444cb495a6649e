//! The shortcut for usual frames gives what the walk over their headers gives.

use super::*;
use crate::decode::problem::problem_by_headers;
use crate::test_support::matrix;

/// Returns whether the frame takes the shortcut.
fn assert_agreement(frame: &[u8]) -> bool {
    for port in [None, Some(443)] {
        let packets = Packets::of(frame).with_tunnel_port(port);
        let mut walk = packets.clone();
        let walked = Vec::from_iter(std::iter::from_fn(|| walk.next_by_headers()));
        let mut rest = packets.clone();
        assert_eq!(
            format!(
                "{:?}",
                (
                    Vec::from_iter(&mut rest),
                    rest.problem(),
                    packets.clone().innermost_ip()
                )
            ),
            format!("{:?}", (walked, walk.problem(), packets.innermost_by_headers())),
        );
    }
    for wire_length in [frame.len(), 1514] {
        let expected = problem_by_headers(frame, wire_length.max(frame.len()));
        assert_eq!(problem(frame, wire_length as u32), expected, "{frame:02x?}");
    }
    Packets::of(frame).only_packet().is_some()
}

#[test]
fn shortcut_agrees_on_cut_and_damaged_frames() {
    let mirrored = Ends::IP4.frames(&[Encapsulation::Tzsp]);
    let mut shortcuts = 0;
    for frame in matrix().iter().chain(&mirrored[..1]) {
        for at in 0..frame.len().min(80) {
            shortcuts += usize::from(assert_agreement(&frame[..at]));
            for value in [0, 1, 4, 17, 44, 47, 0x60, 0x81] {
                let mut damaged = frame.clone();
                damaged[at] = value;
                shortcuts += usize::from(assert_agreement(&damaged));
            }
        }
    }
    assert!(shortcuts > 1000, "{shortcuts}");
}
