//! Raises the MTU of a mirror interface, because a full frame inside a tunnel is longer than 1500 bytes.

use serde::{Deserialize, Serialize};
use trawl_control::CaptureMode;

use super::Repairs;
use crate::nic::facts::{MtuRepair, NicFacts, TUNNEL_MTU};
use crate::nic::probe;
use crate::ring::OpenError;
use crate::ring::mirror::OpenMirror;
use crate::sys::netlink::{Netlink, rtnetlink};

/// Drivers that refuse XDP above an MTU of 1500. To try it would reset their link, and before Linux 6.3 their refusal looks
/// like that of a driver without XDP.
const STANDARD_MTU_DRIVERS: [&str; 2] = ["igc", "st_gmac"];
const STANDARD_MTU: u32 = 1500;
const REFUSES_XDP: &str = "the driver refuses XDP or zero-copy with a larger MTU";

/// An MTU that is raised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MtuChange {
    pub before: u32,
    pub raised: u32,
}

impl MtuChange {
    /// The change that an interface needs and allows, and what the NIC check reports of it. `None` if its MTU is large enough.
    pub fn plan(facts: &NicFacts) -> Option<(Option<Self>, MtuRepair)> {
        let link = facts.link.as_ref().ok().filter(|link| link.mtu < TUNNEL_MTU)?;
        let (raised, limit) = limit(facts.driver_name(), link.max_mtu);
        let before = link.mtu;
        let repair = MtuRepair {
            before,
            mtu: raised.max(before),
            errors_before: facts.length_errors().unwrap_or(0),
            limit: limit.map(Into::into),
        };
        Some(((raised > before).then_some(Self { before, raised }), repair))
    }

    /// Restores the MTU, unless another program has changed it meanwhile.
    pub fn restore(self, netlink: &mut Netlink, index: u32) -> Result<(), String> {
        match read(netlink, index)? == self.raised {
            true => set(netlink, index, self.before),
            false => Ok(()),
        }
    }
}

/// The MTU to set, and why it is below [`TUNNEL_MTU`].
fn limit(driver: &str, max_mtu: Option<u32>) -> (u32, Option<&'static str>) {
    match max_mtu {
        _ if STANDARD_MTU_DRIVERS.contains(&driver) => (STANDARD_MTU, Some(REFUSES_XDP)),
        Some(max) if max < TUNNEL_MTU => (max, Some("the driver has this limit")),
        _ => (TUNNEL_MTU, None),
    }
}

fn read(netlink: &mut Netlink, index: u32) -> Result<u32, String> {
    let link = rtnetlink::by_index(netlink, index);
    link.map(|link| link.mtu).map_err(|e| probe::describe(&e))
}

/// Sets the MTU and reads it back.
fn set(netlink: &mut Netlink, index: u32, mtu: u32) -> Result<(), String> {
    rtnetlink::set_mtu(netlink, index, mtu).map_err(|e| format!("an MTU of {mtu} was refused: {e}"))?;
    match read(netlink, index)? == mtu {
        true => Ok(()),
        false => Err(format!("the driver ignored an MTU of {mtu}")),
    }
}

/// Whether AF_XDP opened in a slower mode than the driver offers.
fn is_slower(opened: CaptureMode, offered: CaptureMode) -> bool {
    use CaptureMode::{Copy, Generic, ZeroCopy};
    matches!((opened, offered), (Generic, Copy | ZeroCopy) | (Copy, ZeroCopy))
}

impl Repairs {
    /// The MTU that captured has set. `None` while the interface has its own.
    #[must_use]
    pub fn raised_mtu(&self) -> Option<u32> {
        let repair = self.mtu.as_ref()?;
        (repair.mtu > repair.before).then_some(repair.mtu)
    }

    /// Opens the rings by `open`. If the raised MTU costs a mode of XDP, the interface gets its former MTU back.
    ///
    /// # Errors
    /// The error of `open`.
    pub fn open_rings(
        &mut self,
        mut open: impl FnMut() -> Result<OpenMirror, OpenError>,
    ) -> Result<OpenMirror, OpenError> {
        let first = open()?;
        let mode = first.best_mode;
        let is_suspect = || {
            let facts = probe::read(&self.name);
            facts.xdp.is_ok() && is_slower(mode, facts.expected_mode())
        };
        if self.raised_mtu().is_none() || !is_suspect() {
            return Ok(first);
        }
        // No driver tells its largest MTU for XDP, so only a second try shows whether the MTU is the cause.
        drop(first);
        self.set_mtu(|change| change.before);
        let second = open()?;
        if is_slower(mode, second.best_mode) {
            if let Some(repair) = &mut self.mtu {
                repair.limit = Some(REFUSES_XDP.into());
            }
            return Ok(second);
        }
        drop(second);
        self.set_mtu(|change| change.raised);
        open()
    }

    /// Sets one of the two MTUs of the planned change, and notes the result for the NIC check.
    pub(super) fn set_mtu(&mut self, choose: fn(MtuChange) -> u32) {
        let (Some((access, former)), Some(repair)) = (&mut self.changed, &mut self.mtu) else {
            return;
        };
        let Some(mtu) = former.mtu.map(choose) else {
            return;
        };
        match set(&mut access.netlink, former.index, mtu) {
            Ok(()) => repair.mtu = mtu,
            Err(why) => {
                repair.mtu = read(&mut access.netlink, former.index).unwrap_or(repair.before);
                repair.limit = Some(why);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::xdp::UmemLayout;

    #[test]
    fn the_raised_mtu_is_the_largest_that_costs_no_buffers() {
        for driver in ["ice", "igb", "mlx5_core", "veth"] {
            let layout = |mtu| UmemLayout::new(mtu, driver, 8);
            assert_eq!(layout(TUNNEL_MTU), layout(STANDARD_MTU), "{driver}");
        }
        assert_eq!(UmemLayout::new(TUNNEL_MTU + 1, "ice", 8).bytes, 4096);
    }

    #[test]
    fn stays_within_the_limits_of_the_driver() {
        assert_eq!(limit("ice", Some(9702)), (TUNNEL_MTU, None));
        assert_eq!(limit("", None), (TUNNEL_MTU, None));
        assert_eq!(limit("virtio_net", Some(1600)).0, 1600);
        assert_eq!(limit("igc", Some(9216)), (1500, Some(REFUSES_XDP)));
    }
}
