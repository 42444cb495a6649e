//! Properties of an interface that open rings depend on. Others may change them at any time.

use std::io;

use super::ethtool::Ethtool;
use super::netlink::rtnetlink::{self, LinkFacts};
use super::netlink::{Netlink, NetlinkError};
use super::stacked_links;
use crate::interface::InterfaceName;

/// An interface at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InterfaceState {
    /// Kernel index. Stays when the interface is renamed; a new interface of the same name has another one.
    pub index: u32,
    /// Its name.
    pub name: String,
    /// Administratively up and with carrier.
    pub up: bool,
    /// How often the carrier came or went.
    pub carrier_changes: Option<u32>,
    /// MTU in bytes, without the Ethernet header.
    pub mtu: u32,
    /// Receive queues in use. `None` when the driver does not report them.
    pub queues: Option<u32>,
    /// Receive queues that can come into use.
    pub allocated_queues: u32,
    /// Id of the attached XDP program, of whatever process.
    pub xdp_program: Option<u32>,
    /// Whether a macvlan or similar link receives through it, in whatever network namespace.
    pub has_stacked_link: bool,
}

/// Reads the interface with this index. `None` when it is not in the network namespace of the calling thread.
///
/// # Errors
/// The error of the system.
pub fn by_index(index: u32) -> io::Result<Option<InterfaceState>> {
    read(Netlink::route().and_then(|mut netlink| rtnetlink::by_index(&mut netlink, index)))
}

/// Reads the interface that has this name now. `None` when there is none.
///
/// # Errors
/// The error of the system.
pub fn by_name(name: &InterfaceName) -> io::Result<Option<InterfaceState>> {
    read(Netlink::route().and_then(|mut netlink| rtnetlink::by_name(&mut netlink, name)))
}

fn read(link: Result<LinkFacts, NetlinkError>) -> io::Result<Option<InterfaceState>> {
    const RUNNING: u32 = (libc::IFF_UP | libc::IFF_RUNNING) as u32;
    let link = match link {
        Ok(link) => link,
        Err(e) if e.errno == libc::ENODEV => return Ok(None),
        Err(e) => return Err(io::Error::from_raw_os_error(e.errno)),
    };
    Ok(Some(InterfaceState {
        index: link.index,
        up: link.flags & RUNNING == RUNNING,
        carrier_changes: link.carrier_changes,
        mtu: link.mtu,
        queues: receive_queues(&link.name),
        allocated_queues: link.rx_queues.unwrap_or(1),
        xdp_program: link.xdp_program,
        has_stacked_link: stacked_links::any_is_up_on(link.index)?,
        name: link.name,
    }))
}

fn receive_queues(name: &str) -> Option<u32> {
    Ethtool::open().ok()?.receive_queues(&name.parse().ok()?)
}
