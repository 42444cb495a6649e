//! Makes a feed one-way. Otherwise an analyzer could send frames into the network stack of its node, past every
//! NetworkPolicy.

use crate::sys::netlink::{Netlink, NetlinkError};
use crate::sys::traffic_control::{self, FilterId};

/// Drops all that a new interface receives, also after captured was killed.
pub(super) fn drop_all(netlink: &mut Netlink, index: u32) -> Result<(), NetlinkError> {
    traffic_control::add_qdisc(netlink, index, "ingress")?;
    let first = FilterId {
        priority: 1,
        handle: 0,
    };
    traffic_control::add_drop_filter(netlink, index, first)
}
