//! Links, addresses and routes (`rtnetlink(7)`, `include/uapi/linux/if_link.h`).

use super::{Message, Netlink, NetlinkError, attributes, read_string, read_u32};
use crate::interface::InterfaceName;

const GET_LINK: u16 = 18;
const SET_LINK: u16 = 19;
const GET_ADDRESS: u16 = 22;
const GET_ROUTE: u16 = 26;
const IFINFO: usize = 16;
const RTMSG: usize = 12;
const IFADDR: usize = 8;
const UNICAST: u8 = 1;
const SCOPE_LINK: u8 = 253;
/// `IFF_LOWER_UP`: there is a carrier. `IFF_RUNNING` follows with a delay.
const LOWER_UP: u32 = 1 << 16;

mod kind {
    pub const ADDRESS: u16 = 1;
    pub const ADDRESS_ORIGIN: u16 = 11;
    pub const NAME: u16 = 3;
    pub const MTU: u16 = 4;
    pub const LOWER: u16 = 5;
    pub const MASTER: u16 = 10;
    pub const INFO: u16 = 18;
    pub const INFO_KIND: u16 = 1;
    pub const ALIAS: u16 = 20;
    pub const STATISTICS: u16 = 23;
    pub const PROMISCUITY: u16 = 30;
    pub const RX_QUEUES: u16 = 32;
    pub const CARRIER_CHANGES: u16 = 35;
    pub const LOWER_NAMESPACE: u16 = 37;
    pub const XDP: u16 = 43;
    pub const MAX_MTU: u16 = 51;
    pub const PERMANENT_ADDRESS: u16 = 54;
    pub const XDP_PROGRAM: u16 = 4;
    pub const ROUTE_INTERFACE: u16 = 4;
    pub const ROUTE_MULTIPATH: u16 = 9;
}

/// Attributes of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkFacts {
    pub index: u32,
    pub name: String,
    /// The permanent hardware address, or the present one of a virtual link.
    pub address: Vec<u8>,
    /// `IFF_*`.
    pub flags: u32,
    pub mtu: u32,
    /// The largest MTU that the driver accepts. `None` when it names no limit.
    pub max_mtu: Option<u32>,
    /// How often the carrier came or went.
    pub carrier_changes: Option<u32>,
    /// Index of the bridge, bond, team, VRF or switch that this link is a port of.
    pub master: Option<u32>,
    /// Index of the lower link, when that is in this namespace.
    pub lower: Option<u32>,
    /// `veth`, `vlan`, `bond`... `None` for hardware.
    pub kind: Option<String>,
    pub alias: String,
    /// Number of users of promiscuous mode. `None` when the kernel does not report it.
    pub promiscuity: Option<u32>,
    /// Allocated receive queues. Fewer may be in use.
    pub rx_queues: Option<u32>,
    /// Frames of invalid length.
    pub length_errors: Option<u64>,
    /// The fields of `struct rtnl_link_stats64`. [`LinkCounter`] has their places.
    pub statistics: Vec<u64>,
    /// Id of the attached XDP program.
    pub xdp_program: Option<u32>,
}

impl LinkFacts {
    pub fn is_up(&self) -> bool {
        self.flags & libc::IFF_UP as u32 != 0
    }

    pub fn has_carrier(&self) -> bool {
        self.flags & LOWER_UP != 0
    }
}

/// The structure before the attributes of a link message (`struct ifinfomsg`).
pub fn ifinfo(index: u32, flags: u32, change: u32) -> [u8; IFINFO] {
    let mut head = [0; IFINFO];
    head[4..8].copy_from_slice(&index.to_ne_bytes());
    head[8..12].copy_from_slice(&flags.to_ne_bytes());
    head[12..].copy_from_slice(&change.to_ne_bytes());
    head
}

/// Reads a link by name.
pub fn by_name(netlink: &mut Netlink, name: &InterfaceName) -> Result<LinkFacts, NetlinkError> {
    one(
        netlink,
        Message::new(GET_LINK, 0, &ifinfo(0, 0, 0)).string(kind::NAME, name.as_str()),
    )
}

/// Reads a link by index.
pub fn by_index(netlink: &mut Netlink, index: u32) -> Result<LinkFacts, NetlinkError> {
    one(netlink, Message::new(GET_LINK, 0, &ifinfo(index, 0, 0)))
}

/// Sets the MTU of a link.
pub(crate) fn set_mtu(netlink: &mut Netlink, index: u32, mtu: u32) -> Result<(), NetlinkError> {
    let request = Message::new(SET_LINK, 0, &ifinfo(index, 0, 0)).attribute(kind::MTU, &mtu.to_ne_bytes());
    netlink.request(request).map(drop)
}

fn one(netlink: &mut Netlink, request: Message) -> Result<LinkFacts, NetlinkError> {
    let answers = netlink.request(request)?;
    let link = answers.first().and_then(|body| read(body));
    link.ok_or_else(|| rustix::io::Errno::NODEV.into())
}

/// Reads all links of the namespace.
pub fn all(netlink: &mut Netlink) -> Result<Vec<LinkFacts>, NetlinkError> {
    let answers = netlink.request(Message::list(GET_LINK, &ifinfo(0, 0, 0)))?;
    Ok(answers.iter().filter_map(|body| read(body)).collect())
}

fn read(body: &[u8]) -> Option<LinkFacts> {
    let mut link = LinkFacts {
        index: read_u32(body.get(4..)?)?,
        flags: read_u32(body.get(8..)?)?,
        ..LinkFacts::default()
    };
    let mut in_other_namespace = false;
    for (found, value) in attributes(body.get(IFINFO..)?) {
        match found {
            kind::NAME => link.name = read_string(value),
            kind::PERMANENT_ADDRESS => link.address = value.into(),
            kind::ADDRESS if link.address.is_empty() => link.address = value.into(),
            kind::MTU => link.mtu = read_u32(value)?,
            kind::MAX_MTU => link.max_mtu = read_u32(value).filter(|mtu| *mtu != 0),
            kind::CARRIER_CHANGES => link.carrier_changes = read_u32(value),
            kind::MASTER => link.master = read_u32(value).filter(|m| *m != 0),
            kind::LOWER => link.lower = read_u32(value).filter(|l| *l != 0),
            kind::LOWER_NAMESPACE => in_other_namespace = true,
            kind::ALIAS => link.alias = read_string(value),
            kind::PROMISCUITY => link.promiscuity = read_u32(value),
            kind::RX_QUEUES => link.rx_queues = read_u32(value),
            kind::STATISTICS => {
                let fields = value.as_chunks().0.iter();
                link.statistics = fields.map(|bytes| u64::from_ne_bytes(*bytes)).collect();
                link.length_errors = link.statistics.get(LinkCounter::Length as usize).copied();
            }
            kind::XDP => {
                let mut inside = attributes(value);
                let program = inside.find(|(k, _)| *k == kind::XDP_PROGRAM);
                link.xdp_program = program.and_then(|(_, v)| read_u32(v));
            }
            kind::INFO => {
                let mut inside = attributes(value);
                link.kind = inside
                    .find(|(k, _)| *k == kind::INFO_KIND)
                    .map(|(_, v)| read_string(v));
            }
            _ => {}
        }
    }
    // An index in another namespace would be mistaken for an unrelated link of this one.
    link.lower = link.lower.filter(|_| !in_other_namespace);
    Some(link)
}

/// Counters of received frames, by their place in `struct rtnl_link_stats64`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkCounter {
    Dropped = 6,
    Length = 10,
    Crc = 12,
    Fifo = 14,
    Missed = 15,
}

/// Where the address of a link comes from. Counts IPv4 addresses, and IPv6 ones that are not link-local. With several
/// addresses the greatest variant applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AddressOrigin {
    /// The link has no address.
    #[default]
    None,
    /// Made by the kernel from a router advertisement, possibly a mirrored one (reported since Linux 5.18).
    Advertised,
    /// Set by an administrator or program.
    Configured,
}

/// Reads where the address of a link comes from.
pub(crate) fn address_origin(netlink: &mut Netlink, index: u32) -> Result<AddressOrigin, NetlinkError> {
    let answers = netlink.request(Message::list(GET_ADDRESS, &[0; IFADDR]))?;
    let each = answers.iter().map(|body| origin_in(body, index));
    Ok(each.max().unwrap_or_default())
}

fn origin_in(body: &[u8], index: u32) -> AddressOrigin {
    /// `IFAPROT_KERNEL_RA`.
    const ADVERTISED: u8 = 2;
    let (Some([family, _, _, scope]), Some(of)) = (body.first_chunk(), body.get(4..).and_then(read_u32))
    else {
        return AddressOrigin::None;
    };
    let counts = *family == libc::AF_INET as u8 || (*family == libc::AF_INET6 as u8 && *scope != SCOPE_LINK);
    if of != index || !counts {
        return AddressOrigin::None;
    }
    let mut more = attributes(body.get(IFADDR..).unwrap_or_default());
    match more.any(|(found, value)| found == kind::ADDRESS_ORIGIN && value == [ADVERTISED]) {
        true => AddressOrigin::Advertised,
        false => AddressOrigin::Configured,
    }
}

/// Whether a default route of the main table, of IPv4 or IPv6, uses this link.
pub(crate) fn has_default_route(netlink: &mut Netlink, index: u32) -> Result<bool, NetlinkError> {
    let answers = netlink.request(Message::list(GET_ROUTE, &[0; RTMSG]))?;
    Ok(answers.iter().any(|body| is_default_route(body, index)))
}

fn is_default_route(body: &[u8], index: u32) -> bool {
    let Some(head) = body.first_chunk::<RTMSG>() else {
        return false;
    };
    let (prefix, table, sort) = (head[1], head[4], head[7]);
    if prefix != 0 || table != libc::RT_TABLE_MAIN || sort != UNICAST {
        return false;
    }
    attributes(&body[RTMSG..]).any(|(found, value)| match found {
        kind::ROUTE_INTERFACE => read_u32(value) == Some(index),
        kind::ROUTE_MULTIPATH => next_hops(value).any(|hop| hop == index),
        _ => false,
    })
}

/// The interfaces in the `rtnexthop` structures of a multipath route.
fn next_hops(mut bytes: &[u8]) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_ne_bytes(*bytes.first_chunk()?));
        let index = read_u32(bytes.get(4..)?)?;
        bytes = bytes.get(length.max(8).next_multiple_of(4)..).unwrap_or_default();
        Some(index)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Length of the netlink header.
    const HEADER: usize = 16;

    #[test]
    fn missing_counters_are_unknown_not_zero() {
        let counters: Vec<u8> = (0..25u64).flat_map(u64::to_ne_bytes).collect();
        for (bytes, fields, length_errors) in [(200, 25, Some(10)), (87, 10, None), (0, 0, None)] {
            let message = Message::new(GET_LINK, 0, &ifinfo(7, 0, 0));
            let message = message.attribute(kind::STATISTICS, &counters[..bytes]);
            let link = read(&message.finish()[HEADER..]).unwrap();
            assert_eq!(
                (link.statistics.len(), link.length_errors),
                (fields, length_errors)
            );
        }
    }
}
