//! The verdict on whether the frames that a NIC loses are counted.

use std::time::Duration;

use trawl_control::{NicState, NicVerdict};

use super::Purpose;
use crate::interface::InterfaceName;
use crate::sys::netlink::{Netlink, rtnetlink};
use crate::sys::nic_losses::{self, Coverage, NotMeasured};

pub(super) fn read(name: &InterfaceName, purpose: Purpose) -> Result<Coverage, NotMeasured> {
    let link = rtnetlink::by_name(&mut Netlink::route()?, name)?;
    nic_losses::coverage(link.index, purpose == Purpose::Mirror)
}

/// The longest time until a loss of this interface shows in its counters. Zero when they are not measured.
#[must_use]
pub fn loss_lag(name: &InterfaceName) -> Duration {
    read(name, Purpose::Mirror).map_or(Duration::ZERO, |coverage| coverage.lag)
}

/// Whether the losses of an interface are measured, and why not.
#[must_use]
pub fn loss_verdict(name: &InterfaceName, purpose: Purpose) -> NicVerdict {
    verdict(read(name, purpose))
}

fn verdict(coverage: Result<Coverage, NotMeasured>) -> NicVerdict {
    let (found, state, consequence) = match coverage {
        Ok(coverage) => {
            let consequence =
                "frames that the NIC loses are counted; docs/operate/nic-check.md names the counters";
            (Some(causes(&coverage)), NicState::Good, consequence.into())
        }
        Err(why) => (
            None,
            NicState::Unknown,
            format!("losses in the NIC are not measured, because {why}"),
        ),
    };
    NicVerdict {
        item: NicVerdict::LOSSES.into(),
        found,
        wanted: None,
        state,
        consequence,
    }
}

/// The causes that are counted, and those that can occur and are not.
fn causes(coverage: &Coverage) -> String {
    let mut counted = vec![match coverage.has_oversize_in_full_ring {
        true => "full ring and oversize together",
        false => "full ring",
    }];
    counted.extend(coverage.kinds.oversize.map(|_| "oversize"));
    counted.extend(coverage.kinds.crc.map(|_| "CRC"));
    let mut others = Vec::from_iter(coverage.hides_oversize().then_some("oversize"));
    others.extend((coverage.is_hardware && coverage.kinds.crc.is_none()).then_some("CRC"));
    match others.is_empty() {
        true => format!("counted: {}", counted.join(", ")),
        false => format!(
            "counted: {}; not measured: {}",
            counted.join(", "),
            others.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::nic_losses::tests::coverage_of;

    #[test]
    fn names_the_causes_that_are_counted_and_the_others() {
        let ice = [
            ("rx_dropped", 0),
            ("rx_oversize.nic", 0),
            ("rx_crc_errors.nic", 0),
        ];
        let old_i40e = [
            ("rx_dropped", 0),
            ("port.rx_oversize", 0),
            ("port.rx_crc_errors", 0),
        ];
        for (driver, named, found) in [
            (
                "i40e",
                &old_i40e[..],
                "counted: full ring and oversize together, CRC",
            ),
            ("ena", &[], "counted: full ring; not measured: oversize, CRC"),
            ("ice", &ice, "counted: full ring, CRC; not measured: oversize"),
            ("igb", &[], "counted: full ring, oversize, CRC"),
            ("veth", &[], "counted: full ring and oversize together"),
            ("tun", &[], "counted: full ring"),
        ] {
            assert_eq!(verdict(Ok(coverage_of(driver, named))).found.unwrap(), found);
        }
    }

    #[test]
    fn names_the_reason_why_nothing_is_measured() {
        let unknown = verdict(Err(NotMeasured::UnknownDriver { driver: "sfc".into() }));
        assert_eq!((unknown.state, unknown.found), (NicState::Unknown, None));
        assert!(unknown.consequence.contains("the driver sfc"));
        let why = |kind: &str| verdict(Err(NotMeasured::Virtual { kind: kind.into() })).consequence;
        assert!(why("bridge").contains("a bridge interface does not count"));
        assert!(why("bond").contains("adds up"), "{}", why("bond"));
    }
}
