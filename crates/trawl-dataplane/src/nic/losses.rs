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
        Ok(Coverage { kinds, .. }) => {
            let counted = kinds.named().into_iter().filter(|(_, frames)| frames.is_some());
            let counted = Vec::from_iter(counted.map(|(kind, _)| kind));
            let causes = if counted.is_empty() {
                "all causes together".into()
            } else {
                counted.join(", ")
            };
            let consequence = "frames that the NIC loses are counted; docs/drivers.md names the counters";
            (
                Some(format!("counted: {causes}")),
                NicState::Good,
                consequence.into(),
            )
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

#[cfg(test)]
mod tests {
    use trawl_control::NicLossKinds;

    use super::*;

    #[test]
    fn names_the_counted_kinds_or_the_reason() {
        let kinds = NicLossKinds {
            full_ring: Some(0),
            oversize: None,
            crc: Some(0),
        };
        let lag = Duration::ZERO;
        let known = verdict(Ok(Coverage { kinds, lag }));
        assert_eq!(known.found.unwrap(), "counted: full ring, CRC");
        let unknown = verdict(Err(NotMeasured::UnknownDriver { driver: "sfc".into() }));
        assert_eq!((unknown.state, unknown.found), (NicState::Unknown, None));
        assert!(unknown.consequence.contains("the driver sfc"));
    }
}
