//! The two ports of the self-test: whether they may be used, and what their drivers report.

use std::collections::BTreeMap;
use std::io;

use super::mirror_conflict::{self, LinkUse};
use super::probe;
use crate::interface::InterfaceName;
use crate::sys::device;
use crate::sys::ethtool_statistics::EthtoolStatistics;
use crate::sys::netlink::Netlink;
use crate::sys::netlink::rtnetlink::{self, AddressOrigin};

const ADVICE: &str = "name a port that this machine does not use";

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

/// Returns why a port must not be used for the test, and what to do. `None` when it may.
#[must_use]
pub fn conflict(name: &InterfaceName, role: Role) -> Option<String> {
    match find_conflict(name, role) {
        Ok(reason) => reason.map(|reason| format!("{name} {reason}")),
        Err(e) => Some(format!("cannot check whether {name} is in use: {e}")),
    }
}

fn find_conflict(name: &InterfaceName, role: Role) -> io::Result<Option<String>> {
    let port = mirror_conflict::read(name).map_err(io::Error::other)?;
    let (port, link) = port.zip(device::link(name)?).ok_or(io::ErrorKind::NotFound)?;
    if !link.ethernet || link.loopback {
        return Ok(Some(format!("is not an Ethernet port; {ADVICE}")));
    }
    // Routers peer over link-local addresses alone, and the kernel sends frames of its own from them.
    let is_link_local = role == Role::Sender && has_ipv6_address(&port.link.name)?;
    Ok(judge(&port, is_link_local))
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

/// Stricter than the rules for a mirror interface, whose advice to tap the interface in another way does not fit here.
fn judge(port: &LinkUse, is_link_local: bool) -> Option<String> {
    let (link, name) = (&port.link, &port.link.name);
    // A VLAN, bridge or tunnel without an address still sends through a port that may have one.
    if let Some(kind) = link.kind.as_ref().filter(|kind| *kind != "veth") {
        return Some(format!("is a {kind} device, not a port; {ADVICE}"));
    }
    if port.address != AddressOrigin::None {
        return Some(format!("has an IP address; {ADVICE}"));
    }
    if port.default_route {
        return Some(format!("has the default route; {ADVICE}"));
    }
    if let Some(index) = link.master {
        let master = port.all.iter().find(|other| other.index == index);
        let master = master.map_or("another interface", |master| &master.name);
        return Some(format!("is a member of {master}; {ADVICE}"));
    }
    if let Some(upper) = mirror_conflict::upper_device(link, &port.all) {
        return Some(format!("carries the interface {upper}; {ADVICE}"));
    }
    if is_link_local {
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
