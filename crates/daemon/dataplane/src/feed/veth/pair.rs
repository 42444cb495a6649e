//! Creates, marks, moves and deletes a veth pair, by netlink.

use std::os::fd::{AsRawFd, BorrowedFd};

use super::name_lock::NAME_PREFIX;
use super::{FeedError, ingress};
use crate::interface::InterfaceName;
use crate::sys::ethtool::Ethtool;
use crate::sys::netlink::rtnetlink::{self, LinkFacts, ifinfo};
use crate::sys::netlink::{Message, Netlink, NetlinkError};

const NEW_LINK: u16 = 16;
const DELETE_LINK: u16 = 17;
const SET_LINK: u16 = 19;
const CREATE_EXCLUSIVELY: u16 = 0x600;
const NAME: u16 = 3;
const MTU_OF: u16 = 4;
const INFO: u16 = 18;
const INFO_KIND: u16 = 1;
const INFO_DATA: u16 = 2;
const VETH_PEER: u16 = 1;
const ALIAS: u16 = 20;
const FAMILIES: u16 = 26;
const INET6: u16 = libc::AF_INET6 as u16;
const INET6_ADDRESSES: u16 = 8;
const NO_ADDRESSES: u8 = 1;
const NAMESPACE: u16 = 28;
const TRANSMIT_QUEUES: u16 = 31;
const RECEIVE_QUEUES: u16 = 32;

const UP: u32 = libc::IFF_UP as u32;
const QUIET: u32 = libc::IFF_NOARP as u32;
/// Without it the kernel joins no multicast group and solicits no router.
const MULTICAST: u32 = libc::IFF_MULTICAST as u32;

/// Alias of local ends, by which a later daemon recognises them.
const ALIAS_PREFIX: &str = "trawl-captured: copies for ";
/// Disabled at the sending end: tags stay in the frame, and no work is left to a NIC that does not exist. The kernel
/// finishes checksums before it hands a frame over, because not every reader can tell an unfinished one.
const SENDER_OFFLOADS: [&str; 5] = [
    "tx-checksum-ip-generic",
    "tx-vlan-hw-insert",
    "tx-vlan-stag-hw-insert",
    "tx-tcp-segmentation",
    "tx-generic-segmentation",
];
/// Disabled at the reading end: frames are not merged, and tags stay in the frame. Suricata also warns of
/// segmentation offloads, which go with scatter-gather.
const READER_OFFLOADS: [&str; 6] = [
    "tx-scatter-gather",
    "rx-gro",
    "rx-gro-list",
    "rx-udp-gro-forwarding",
    "rx-vlan-hw-parse",
    "rx-vlan-stag-hw-parse",
];

/// The indexes of both ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pair {
    pub local: u32,
    pub peer: u32,
}

impl Pair {
    /// Creates both ends in this namespace, down.
    pub(super) fn create(
        netlink: &mut Netlink,
        end: &InterfaceName,
        mtu: u32,
        queues: u32,
    ) -> Result<Self, FeedError> {
        let step = "make a veth pair";
        let peer = initial_peer_name(end);
        let (mtu, queues, one) = (mtu.to_ne_bytes(), queues.to_ne_bytes(), 1u32.to_ne_bytes());
        let head = ifinfo(0, QUIET, QUIET | MULTICAST);
        let request = Message::new(NEW_LINK, CREATE_EXCLUSIVELY, &head)
            .string(NAME, end.as_str())
            .attribute(MTU_OF, &mtu)
            .attribute(TRANSMIT_QUEUES, &queues)
            // Without it the kernel uses a single receive queue at the other end, too.
            .attribute(RECEIVE_QUEUES, &one)
            .nest(INFO, &[], |m| {
                m.string(INFO_KIND, "veth").nest(INFO_DATA, &[], |m| {
                    m.nest(VETH_PEER, &head, |m| {
                        m.string(NAME, &peer)
                            .attribute(MTU_OF, &mtu)
                            .attribute(TRANSMIT_QUEUES, &one)
                            .attribute(RECEIVE_QUEUES, &queues)
                    })
                })
            });
        netlink.request(request).map_err(|e| FeedError::at(step, e))?;
        let local = rtnetlink::by_name(netlink, end).map_err(|e| FeedError::at(step, e))?;
        // Both ends are in one namespace, so each names the other as its lower link.
        let peer = local
            .lower
            .ok_or_else(|| FeedError::at(step, rustix::io::Errno::NODEV))?;
        Ok(Self {
            local: local.index,
            peer,
        })
    }
}

/// Name of the peer until it is moved to the namespace of the analyzer.
fn initial_peer_name(end: &InterfaceName) -> String {
    end.as_str().replacen(NAME_PREFIX, "trawlp", 1)
}

/// Marks the local end, moves the peer, and sets both up.
pub(super) fn set_up(
    netlink: &mut Netlink,
    pair: &Pair,
    end: &InterfaceName,
    name: &InterfaceName,
    netns: BorrowedFd<'_>,
) -> Result<(), FeedError> {
    let mark =
        Message::new(SET_LINK, 0, &ifinfo(pair.local, 0, 0)).string(ALIAS, &format!("{ALIAS_PREFIX}{name}"));
    netlink
        .request(mark)
        .map_err(|e| FeedError::at("mark the veth pair", e))?;
    set_link_without_ipv6(netlink, |m| m, ifinfo(pair.local, 0, 0))
        .map_err(|e| FeedError::at("turn off IPv6 addresses", e))?;
    ingress::drop_all(netlink, pair.local)
        .map_err(|e| FeedError::at("make the feed one-way (needs sch_ingress and cls_bpf)", e))?;
    disable_features(end, &SENDER_OFFLOADS)?;
    if let Ok(peer) = initial_peer_name(end).parse() {
        disable_features(&peer, &READER_OFFLOADS)?;
    }
    move_peer(netlink, pair.peer, name, netns)?;
    netlink
        .request(Message::new(SET_LINK, 0, &ifinfo(pair.local, UP, UP)))
        .map_err(|e| gone(e, name, "set the feed up"))?;
    let local =
        rtnetlink::by_index(netlink, pair.local).map_err(|e| gone(e, name, "read the state of the feed"))?;
    if local.is_up() && local.has_carrier() {
        Ok(())
    } else {
        Err(FeedError::Gone(name.clone()))
    }
}

/// Moves the peer, renames it and sets it up, in a single message: later it could be configured only from inside its
/// namespace, for which captured lacks the privilege. The local end is still down, so the peer has no carrier and
/// makes no IPv6 address before a later attribute of the same message forbids that.
fn move_peer(
    netlink: &mut Netlink,
    peer: u32,
    name: &InterfaceName,
    netns: BorrowedFd<'_>,
) -> Result<(), FeedError> {
    let target = netns.as_raw_fd().to_ne_bytes();
    let with_target = |m: Message| m.attribute(NAMESPACE, &target).string(NAME, name.as_str());
    let head = ifinfo(peer, UP | QUIET, UP | QUIET | MULTICAST);
    let moved = set_link_without_ipv6(netlink, with_target, head);
    moved.map_err(|e| match e.errno {
        libc::EEXIST => FeedError::NameTaken(name.clone()),
        _ => gone(e, name, "move an interface into the analyzer's network namespace"),
    })
}

/// Changes a link and disables IPv6 address generation, if the kernel supports IPv6.
fn set_link_without_ipv6(
    netlink: &mut Netlink,
    add_attributes: impl Fn(Message) -> Message,
    head: [u8; 16],
) -> Result<(), NetlinkError> {
    let without_ipv6_option = || add_attributes(Message::new(SET_LINK, 0, &head));
    let request = without_ipv6_option().nest(FAMILIES, &[], |m| {
        m.nest(INET6, &[], |m| m.attribute(INET6_ADDRESSES, &[NO_ADDRESSES]))
    });
    match netlink.request(request) {
        Err(e) if e.errno == libc::EAFNOSUPPORT => netlink.request(without_ipv6_option()).map(drop),
        other => other.map(drop),
    }
}

fn gone(e: NetlinkError, name: &InterfaceName, step: &'static str) -> FeedError {
    match e.errno {
        libc::ENODEV => FeedError::Gone(name.clone()),
        _ => FeedError::at(step, e),
    }
}

/// Disables features that the kernel has, and reads them back.
fn disable_features(name: &InterfaceName, features: &[&str]) -> Result<(), FeedError> {
    let step = "turn off the offloads of the feed";
    let tool = Ethtool::open().map_err(|e| FeedError::at(step, e))?;
    tool.set_features(name, features, false)
        .map_err(|e| FeedError::at(step, e))?;
    let after = tool.features(name).map_err(|e| FeedError::at(step, e))?;
    match after.iter().find(|f| f.on && features.contains(&f.name.as_str())) {
        None => Ok(()),
        Some(still) => Err(FeedError::System {
            step,
            source: NetlinkError {
                errno: libc::EOPNOTSUPP,
                message: Some(format!("{} stays on", still.name)),
            },
        }),
    }
}

/// Whether this link is a local end of this or another daemon.
pub(super) fn is_ours(link: &LinkFacts) -> bool {
    let number = link.name.strip_prefix(NAME_PREFIX).unwrap_or_default();
    let named = !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit());
    named && link.kind.as_deref() == Some("veth") && link.alias.starts_with(ALIAS_PREFIX)
}

/// Deletes a local end, and with it the peer.
pub(super) fn delete(netlink: &mut Netlink, index: u32) -> Result<(), NetlinkError> {
    netlink
        .request(Message::new(DELETE_LINK, 0, &ifinfo(index, 0, 0)))
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognises_local_ends_by_name_kind_and_alias() {
        let link = |name: &str, kind: &str, alias: &str| LinkFacts {
            name: name.into(),
            kind: Some(kind.into()),
            alias: alias.into(),
            ..LinkFacts::default()
        };
        let mark = format!("{ALIAS_PREFIX}mon0");
        assert!(is_ours(&link("trawlf0", "veth", &mark)));
        for other in [
            link("trawlf", "veth", &mark),
            link("trawlfx", "veth", &mark),
            link("veth0", "veth", &mark),
            link("trawlf0", "dummy", &mark),
            link("trawlf0", "veth", ""),
            link("trawlf0", "veth", "other"),
        ] {
            assert!(!is_ours(&other), "{other:?}");
        }
    }
}
