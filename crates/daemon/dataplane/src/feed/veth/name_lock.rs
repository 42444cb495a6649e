//! Finds a name for a local end, and locks it for the process that uses it.

use super::FeedError;
use crate::interface::InterfaceName;
use crate::sys::name_lock::NameLock;
use crate::sys::netlink::{Netlink, rtnetlink};

/// Prefix of the names of local ends; a number follows.
pub(super) const NAME_PREFIX: &str = "trawlf";
const MAX_FEEDS: u32 = 4096;

/// Locks the first name that is neither locked nor used by an interface.
pub(super) fn acquire_next(netlink: &mut Netlink) -> Result<(NameLock, InterfaceName), FeedError> {
    for number in 0..MAX_FEEDS {
        let name = format!("{NAME_PREFIX}{number}");
        let (Some(name_lock), Ok(end)) = (NameLock::acquire(&name), name.parse()) else {
            continue;
        };
        match rtnetlink::by_name(netlink, &end) {
            Ok(_) => {}
            Err(e) if e.errno == libc::ENODEV => return Ok((name_lock, end)),
            Err(e) => return Err(FeedError::at("find a free name", e)),
        }
    }
    Err(FeedError::NoNameFree)
}
