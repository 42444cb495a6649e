//! Reads the settings of an interface. Uses sockets only, which refer to the network namespace of the calling thread;
//! `/sys` may show another one.

use std::io;

use super::facts::{NicFacts, Peer, Reading};
use crate::interface::InterfaceName;
use crate::ring::xdp;
use crate::sys::device;
use crate::sys::ethtool::Ethtool;
use crate::sys::netlink::rtnetlink::{self, LinkFacts};
use crate::sys::netlink::{Netlink, NetlinkError, netdev};
use crate::sys::nic_losses;

/// `TCP_V4_FLOW` and its like.
const FLOWS: [(&str, u32); 4] = [("TCP/IPv4", 1), ("UDP/IPv4", 2), ("TCP/IPv6", 5), ("UDP/IPv6", 6)];

pub(super) fn read(name: &InterfaceName) -> NicFacts {
    let link = Netlink::route().and_then(|mut n| rtnetlink::by_name(&mut n, name));
    let index = link.as_ref().map(|l| l.index).map_err(Clone::clone);
    let generic = |ask: fn(&mut Netlink, u32) -> _| ask(&mut Netlink::generic()?, index.clone()?);
    let queues = |ask: fn(&mut Netlink, u32) -> _| ask(&mut Netlink::generic()?, index.clone()?);
    let tool = Ethtool::open();
    let mut facts = NicFacts {
        name: name.to_string(),
        driver: ask(&tool, |t| t.driver(name)),
        channels: ask(&tool, |t| t.channels(name)),
        queues: queues(netdev::queues).map_err(|e| describe_netdev(&e)),
        hash: ask(&tool, |t| t.hash(name)),
        fields: ask(&tool, |t| {
            let fields = |(word, flow)| t.hash_fields(name, flow).map(|bits| (word, bits));
            FLOWS.into_iter().map(fields).collect()
        }),
        features: ask(&tool, |t| t.features(name)),
        ring: ask(&tool, |t| t.ring(name)),
        pause: ask(&tool, |t| t.sends_pause_frames(name)),
        stamping: ask(&tool, |t| t.stamping(name)),
        xdp: generic(netdev::xdp).map_err(|e| describe_netdev(&e)),
        losses: index
            .as_ref()
            .ok()
            .and_then(|index| nic_losses::coverage(*index, false).ok()),
        peer: link.as_ref().ok().and_then(peer),
        tagged_frames: None,
        mode: None,
        queue_buffer_bytes: None,
        mtu_repair: None,
        lacks_multi_buffer_sockets: xdp::lacks_multi_buffer_sockets(),
        speed: device::speed(name),
        cpus: std::thread::available_parallelism().ok().map(|n| n.get() as u32),
        link: link.map_err(|e| describe(&e)),
    };
    // Some drivers return zeros instead of an error.
    if facts.ring.as_ref().is_ok_and(|r| r.max == 0) {
        facts.ring = Err(NOT_REPORTED.into());
    }
    facts
}

fn peer(link: &LinkFacts) -> Option<Peer> {
    link.kind.as_ref().filter(|kind| *kind == "veth")?;
    let peer = rtnetlink::by_index(&mut Netlink::route().ok()?, link.lower?).ok()?;
    let features = Ethtool::open().ok()?.features(&peer.name.parse().ok()?).ok()?;
    Some(Peer {
        name: peer.name,
        features,
    })
}

const NOT_REPORTED: &str = "not reported by the driver";

fn ask<T>(tool: &io::Result<Ethtool>, question: impl FnOnce(&Ethtool) -> io::Result<T>) -> Reading<T> {
    let answer = match tool {
        Ok(tool) => question(tool).map_err(NetlinkError::from),
        Err(e) => Err(NetlinkError {
            errno: e.raw_os_error().unwrap_or(libc::EIO),
            message: None,
        }),
    };
    answer.map_err(|e| describe(&e))
}

/// The kernel itself answers requests of the `netdev` family, so an error there is not about the driver.
fn describe_netdev(refusal: &NetlinkError) -> String {
    match refusal.errno {
        libc::EOPNOTSUPP | libc::EINVAL => "not reported by this kernel".into(),
        _ => describe(refusal),
    }
}

/// Describes why a setting could not be read.
pub(super) fn describe(refusal: &NetlinkError) -> String {
    match refusal.errno {
        libc::EOPNOTSUPP | libc::EINVAL => NOT_REPORTED.into(),
        libc::ENODEV | libc::ENXIO => "interface not found in this network namespace".into(),
        libc::ENOENT => "not reported by this kernel".into(),
        libc::EPERM | libc::EACCES => "permission denied; CAP_NET_ADMIN is required".into(),
        _ => refusal.to_string(),
    }
}
