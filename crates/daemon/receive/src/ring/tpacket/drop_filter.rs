//! Drops the frames of a mirror interface by a classic tc filter, where [`super::frame_drop`] cannot be had: before Linux
//! 6.6, or without the `bpf` system call.
//!
//! The filter outlives a killed process and leaves the interface deaf. So it has a handle by which the next process knows it,
//! and a lock tells a leftover from the filter of a running process. Filters and qdiscs of others are never removed.

use crate::sys::name_lock::NameLock;
use crate::sys::netlink::{Netlink, NetlinkError, rtnetlink};
use crate::sys::traffic_control::{self, FilterId};

/// The handle of the filter in a qdisc of another program: "trw0".
const HANDLE: u32 = 0x7472_7730;
/// The handle in a qdisc that was added for it, and is removed with it.
const HANDLE_IN_OWN_QDISC: u32 = HANDLE + 1;
/// The filter takes the first priority that no filter of another kind has.
const LAST_PRIORITY: u16 = 64;

/// The filter of an interface, removed on drop from any thread.
#[derive(Debug)]
pub(in crate::ring) struct DropFilter {
    netlink: Netlink,
    index: u32,
    _lock: Option<NameLock>,
}

impl DropFilter {
    /// Adds the filter, in place of a leftover.
    pub fn add(index: u32) -> Result<Self, NetlinkError> {
        // Any user can take the name of the lock, which must not prevent a capture.
        let lock = lock(index);
        let mut netlink = Netlink::route()?;
        remove(&mut netlink, index)?;
        let handle = match traffic_control::add_qdisc(&mut netlink, index, "clsact") {
            Ok(()) => HANDLE_IN_OWN_QDISC,
            Err(e) if e.errno == libc::EEXIST => HANDLE,
            Err(e) => return Err(e),
        };
        let added = add_first(&mut netlink, index, handle);
        if added.is_err() && handle == HANDLE_IN_OWN_QDISC {
            let _ = traffic_control::remove_unused_qdisc(&mut netlink, index);
        }
        added.map(|()| Self {
            netlink,
            index,
            _lock: lock,
        })
    }
}

impl Drop for DropFilter {
    fn drop(&mut self) {
        // What stays is a leftover, which the next process removes or reports.
        let _ = remove(&mut self.netlink, self.index);
    }
}

fn lock(index: u32) -> Option<NameLock> {
    NameLock::acquire(&format!("drop-filter-{index}"))
}

fn add_first(netlink: &mut Netlink, index: u32, handle: u32) -> Result<(), NetlinkError> {
    let mut priority = 1;
    loop {
        match traffic_control::add_drop_filter(netlink, index, FilterId { priority, handle }) {
            Err(e) if e.errno == libc::EINVAL && priority < LAST_PRIORITY => priority += 1,
            result => return result,
        }
    }
}

fn own_filters(netlink: &mut Netlink, index: u32) -> Result<Vec<FilterId>, NetlinkError> {
    let mut filters = traffic_control::bpf_filters(netlink, index)?;
    filters.retain(|id| [HANDLE, HANDLE_IN_OWN_QDISC].contains(&id.handle));
    Ok(filters)
}

fn remove(netlink: &mut Netlink, index: u32) -> Result<(), NetlinkError> {
    for id in own_filters(netlink, index)? {
        traffic_control::remove_filter(netlink, index, id)?;
        if id.handle == HANDLE_IN_OWN_QDISC {
            traffic_control::remove_unused_qdisc(netlink, index)?;
        }
    }
    Ok(())
}

/// Removes the filters that killed processes have left, on the interface with this index or on all. Returns what was removed,
/// and what could not be.
pub(crate) fn remove_leftovers(only: Option<u32>) -> Vec<String> {
    let Ok(mut netlink) = Netlink::route() else {
        return vec![];
    };
    let links = match only {
        Some(index) => rtnetlink::by_index(&mut netlink, index).map(|link| vec![link]),
        None => rtnetlink::all(&mut netlink),
    };
    let removed = links.unwrap_or_default().into_iter().filter_map(|link| {
        let FilterId { priority, handle } = *own_filters(&mut netlink, link.index).ok()?.first()?;
        let (name, _lock) = (link.name, lock(link.index)?);
        Some(match remove(&mut netlink, link.index) {
            Ok(()) => format!("removed the tc filter that a killed process had left on {name}"),
            Err(e) => format!(
                "a killed process left a tc filter that drops all frames of {name}, and it cannot be removed ({e}); run: \
                 tc filter del dev {name} ingress pref {priority} handle {handle:#x} bpf"
            ),
        })
    });
    removed.collect()
}
