//! Frames lost in the NIC or its driver.

use super::netlink::{Netlink, NetlinkError, rtnetlink};

/// Counts losses since it was opened, also after the thread moved to another network namespace.
#[derive(Debug)]
pub(crate) struct NicLosses {
    netlink: Netlink,
    index: u32,
    is_mirror: bool,
    before: u64,
}

impl NicLosses {
    /// Starts counting.
    pub fn open(index: u32, is_mirror: bool) -> Result<Self, NetlinkError> {
        let mut losses = Self {
            netlink: Netlink::route()?,
            index,
            is_mirror,
            before: 0,
        };
        losses.before = losses.total().ok_or(rustix::io::Errno::NODATA)?;
        Ok(losses)
    }

    /// Frames lost since then. `None` when the kernel no longer reports the counters, or has reset them.
    pub fn read(&mut self) -> Option<u64> {
        self.total()?.checked_sub(self.before)
    }

    fn total(&mut self) -> Option<u64> {
        let link = rtnetlink::by_index(&mut self.netlink, self.index).ok()?;
        // A veth has no other counter. On a node interface it includes captured frames that no protocol wanted.
        if self.is_mirror && link.kind.as_deref() == Some("veth") {
            link.dropped
        } else {
            link.lost
        }
    }
}
