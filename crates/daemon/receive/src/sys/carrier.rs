//! The carrier of a link. Many drivers reset the link when an offload or the XDP program changes, and a real port then
//! negotiates for seconds.

use std::time::{Duration, Instant};

use super::netlink::Netlink;
use super::netlink::rtnetlink::{self, LinkFacts};

/// Longer than copper ports negotiate, and well below the time that a client waits for an attachment.
pub const NEGOTIATION_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads a link. `None` when it is gone or cannot be read.
pub(crate) fn read(index: u32) -> Option<LinkFacts> {
    rtnetlink::by_index(&mut Netlink::route().ok()?, index).ok()
}

/// Waits until the interface with this index can receive, was set down or is gone, or until the deadline.
pub fn wait(index: u32, deadline: Instant) {
    // `IFF_RUNNING` follows the carrier with a delay, in both directions.
    let is_ready = |link: &LinkFacts| link.has_carrier() && link.flags & libc::IFF_RUNNING as u32 != 0;
    while read(index).is_some_and(|link| link.is_up() && !is_ready(&link)) && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(20));
    }
}
