//! The two ports of the self-test: whether they may be used, and what their drivers report.

use std::collections::BTreeMap;
use std::io;

use super::probe;
use crate::interface::InterfaceName;
use crate::sys::device;
use crate::sys::ethtool_statistics::EthtoolStatistics;
use crate::sys::netlink::Netlink;
use crate::sys::netlink::rtnetlink::{self, AddressOrigin, LinkFacts};

/// The fields of `struct rtnl_link_stats64`, in their order.
const LINK_COUNTERS: &str = "rx_packets tx_packets rx_bytes tx_bytes rx_errors tx_errors rx_dropped tx_dropped multicast \
    collisions rx_length_errors rx_over_errors rx_crc_errors rx_frame_errors rx_fifo_errors rx_missed_errors \
    tx_aborted_errors tx_carrier_errors tx_fifo_errors";

/// What a port does in the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Floods its link.
    Sender,
    /// Is opened as a mirror interface.
    Receiver,
}

/// How a port is used.
struct PortUse {
    link: LinkFacts,
    all: Vec<LinkFacts>,
    is_ethernet: bool,
    has_address: bool,
    has_link_local_address: bool,
    has_default_route: bool,
}

/// Returns why a port must not be used for the test, and what to do. `None` when it may.
#[must_use]
pub fn conflict(name: &InterfaceName, role: Role) -> Option<String> {
    match read(name) {
        Ok(port) => judge(&port, role).map(|reason| format!("{name} {reason}")),
        Err(e) => Some(format!("cannot check whether {name} is in use: {e}")),
    }
}

fn read(name: &InterfaceName) -> io::Result<PortUse> {
    let mut netlink = Netlink::route().map_err(io::Error::other)?;
    let link = rtnetlink::by_name(&mut netlink, name).map_err(io::Error::other)?;
    let origin = rtnetlink::address_origin(&mut netlink, link.index).map_err(io::Error::other)?;
    Ok(PortUse {
        all: rtnetlink::all(&mut netlink).map_err(io::Error::other)?,
        is_ethernet: device::link(name)?.is_some_and(|link| link.ethernet && !link.loopback),
        has_address: origin != AddressOrigin::None,
        has_link_local_address: has_ipv6_address(&link.name)?,
        has_default_route: rtnetlink::has_default_route(&mut netlink, link.index)
            .map_err(io::Error::other)?,
        link,
    })
}

fn has_ipv6_address(name: &str) -> io::Result<bool> {
    // The thread's own directory exists with any kernel; the file only with IPv6.
    std::fs::metadata("/proc/thread-self/net")?;
    match std::fs::read_to_string("/proc/thread-self/net/if_inet6") {
        Ok(table) => Ok(table
            .lines()
            .any(|line| line.split_whitespace().last() == Some(name))),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(e),
    }
}

fn judge(port: &PortUse, role: Role) -> Option<String> {
    const ADVICE: &str = "name a port that this machine does not use";
    let (link, name) = (&port.link, &port.link.name);
    let is_virtual = |link: &LinkFacts| link.kind.as_deref().is_some_and(|kind| kind != "veth");
    if !port.is_ethernet {
        return Some(format!("is no Ethernet port; {ADVICE}"));
    }
    // A VLAN, bridge or tunnel without an address still sends through a port that may have one.
    if let Some(kind) = link.kind.as_ref().filter(|_| is_virtual(link)) {
        return Some(format!("is a {kind} device, not a port; {ADVICE}"));
    }
    if port.has_address {
        return Some(format!("has an IP address; {ADVICE}"));
    }
    if port.has_default_route {
        return Some(format!("has the default route; {ADVICE}"));
    }
    if let Some(index) = link.master {
        let master = port.all.iter().find(|other| other.index == index);
        let master = master.map_or("another interface", |master| &master.name);
        return Some(format!("is a member of {master}; {ADVICE}"));
    }
    if let Some(upper) = port
        .all
        .iter()
        .find(|l| l.lower == Some(link.index) && is_virtual(l))
    {
        return Some(format!("carries the interface {}; {ADVICE}", upper.name));
    }
    // Routers peer over link-local addresses alone, and the kernel sends frames of its own from them.
    if role == Role::Sender && port.has_link_local_address {
        return Some(format!(
            "has an IPv6 link-local address; if this machine does not use the port, run: sysctl -w \
             net/ipv6/conf/{name}/disable_ipv6=1"
        ));
    }
    (!link.is_up()).then(|| format!("is down; run: ip link set {name} up"))
}

/// What the driver of a port reports.
#[derive(Clone, Debug)]
pub struct Description {
    /// Name of the driver.
    pub driver: Option<String>,
    /// Version of the firmware.
    pub firmware: Option<String>,
    /// Descriptors of each receive ring.
    pub ring: Option<u32>,
}

/// Reads a port.
#[must_use]
pub fn describe(name: &InterfaceName) -> Description {
    let facts = probe::read(name);
    let (driver, firmware) = facts
        .driver
        .ok()
        .map(|found| (found.name, found.firmware))
        .unzip();
    Description {
        driver,
        firmware: firmware.filter(|version| !version.is_empty()),
        ring: facts.ring.ok().map(|ring| ring.now),
    }
}

/// The counters of a port that can be read: those of `ip -s -s link`, and those of `ethtool -S` with the prefix `driver.`.
/// Counters of the same name, which some drivers have for each queue, are added up.
#[must_use]
pub fn counters(name: &InterfaceName) -> BTreeMap<String, u64> {
    let link = Netlink::route().and_then(|mut netlink| rtnetlink::by_name(&mut netlink, name));
    let standard = link.map(|link| link.statistics).unwrap_or_default();
    let mut all = BTreeMap::from_iter(LINK_COUNTERS.split(' ').map(String::from).zip(standard));
    if let Ok(mut statistics) = EthtoolStatistics::open()
        && let Ok(values) = statistics.read(name)
    {
        for (counter, value) in statistics.names().iter().zip(values) {
            let sum = all.entry(format!("driver.{}", counter.trim())).or_default();
            *sum = sum.wrapping_add(value);
        }
    }
    all
}
