//! The `mtu` verdict with the counters of drivers whose link statistics lack the frames that were too long.

use super::*;
use crate::nic::facts::MtuRepair;
use crate::sys::nic_losses::tests::coverage_of;

fn mtu(driver: &str, named: &[(&str, u64)]) -> NicVerdict {
    let facts = NicFacts {
        losses: Some(coverage_of(driver, named)),
        ..correct_nic()
    };
    link::mtu(&facts, Purpose::Mirror)
}

#[test]
fn oversize_frames_in_the_counters_of_the_driver_make_the_mtu_wrong() {
    for (driver, named) in [
        (
            "ixgbe",
            &[("rx_no_dma_resources", 9), ("rx_long_length_errors", 20)][..],
        ),
        (
            "i40e",
            &[
                ("rx_missed_errors", 9),
                ("rx_dropped", 15),
                ("port.rx_oversize", 5),
            ],
        ),
        ("i40e", &[("rx_dropped", 9), ("port.rx_oversize", 20)]),
        ("ice", &[("rx_dropped", 9), ("rx_oversize.nic", 20)]),
    ] {
        let verdict = mtu(driver, named);
        assert_eq!(verdict.state, NicState::Wrong, "{driver}");
        assert_eq!(verdict.found.unwrap(), "1500, 20 frames of a wrong length so far");
    }
}

#[test]
fn the_mtu_says_when_longer_frames_vanish_uncounted() {
    let ice = mtu("ice", &[("rx_dropped", 9), ("rx_oversize.nic", 0)]);
    assert_eq!(
        ice.found.unwrap(),
        "1500; longer frames may be lost without a count"
    );
    let ixgbe = mtu(
        "ixgbe",
        &[("rx_no_dma_resources", 9), ("rx_long_length_errors", 0)],
    );
    assert_eq!(
        (ixgbe.state, ixgbe.found.unwrap()),
        (NicState::Good, "1500".into())
    );
}

#[test]
fn a_raised_mtu_is_judged_by_the_frames_since_then() {
    for (dropped, state) in [(20, NicState::Repaired), (21, NicState::Wrong)] {
        let mut facts = correct_nic();
        let link = facts.link.as_mut().unwrap();
        (link.mtu, link.length_errors) = (1642, Some(dropped));
        facts.mtu_repair = Some(MtuRepair {
            before: 1500,
            mtu: 1642,
            errors_before: 20,
            limit: None,
        });
        assert_eq!(link::mtu(&facts, Purpose::Mirror).state, state);
    }
}
