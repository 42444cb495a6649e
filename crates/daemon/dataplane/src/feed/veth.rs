//! A veth pair into the network namespace of an analyzer. captured sends into one end; the analyzer reads from the
//! other, under a name of its choice.
//!
//! The link carries nothing but the copied frames: neither end has an address, resolves any or announces itself, and
//! no offload changes a frame. A slow reader loses frames in its own socket; the sender never waits.

mod ingress;
mod name_lock;
mod pair;

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{FeedOutput, SendReport};
use crate::buffers::batch::BatchedPacket;
use crate::interface::InterfaceName;
use crate::ring::tpacket::frame_drop;
use crate::sys::name_lock::NameLock;
use crate::sys::namespace::is_network_namespace;
use crate::sys::netlink::{Netlink, NetlinkError, rtnetlink};
use crate::sys::sendmmsg::Sender;

/// What a frame needs beyond the MTU of its tap: two VLAN tags, and what the feed adds for Suricata. AF_PACKET makes room
/// for one tag, of 802.1Q alone.
const HEADROOM: u32 = 8 + trawl_inspection::MAX_ADDED_BYTES as u32;
/// Longest MTU of a veth. That of a loopback is longer.
const MAX_MTU: u32 = 65_535;
/// Minimum interval between two checks of the link while frames are refused.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of consecutive errors after which the rest of a batch is dropped.
const MAX_REFUSALS: u32 = 32;

/// Creating a feed failed. Messages say what to do.
#[derive(Debug, thiserror::Error)]
pub enum FeedError {
    /// The descriptor is not a network namespace.
    #[error(
        "the descriptor is not a network namespace but {0}; open /proc/PID/ns/net of the analyzer, or a file of /run/netns, and pass that"
    )]
    NotANetworkNamespace(&'static str),
    /// The interface name is taken in the analyzer's namespace.
    #[error(
        "an interface {0} exists in the analyzer's network namespace; choose another name, or delete it there"
    )]
    NameTaken(InterfaceName),
    /// The process lacks a capability.
    #[error(
        "no permission to {step}; trawl-captured needs CAP_NET_ADMIN and CAP_NET_RAW, also over the user namespace that the analyzer's network namespace belongs to"
    )]
    NotPermitted {
        /// The step that failed.
        step: &'static str,
    },
    /// All names for the local end are in use.
    #[error(
        "no interface name is free for another feed; delete unused interfaces whose names are trawlf and a number"
    )]
    NoNameFree,
    /// The interface disappeared during set-up.
    #[error(
        "the interface {0} disappeared during set-up; check that the analyzer's network namespace still exists, and retry"
    )]
    Gone(InterfaceName),
    /// Any other error of the kernel.
    #[error("cannot {step}: {source}")]
    System {
        /// The step that failed.
        step: &'static str,
        /// The error of the kernel.
        source: NetlinkError,
    },
}

impl FeedError {
    fn at(step: &'static str, source: impl Into<NetlinkError>) -> Self {
        let source = source.into();
        match source.errno {
            libc::EPERM | libc::EACCES => Self::NotPermitted { step },
            _ => Self::System { step, source },
        }
    }
}

/// The properties of a tap that its feeds have too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TapLink {
    /// MTU in bytes.
    pub mtu: u32,
    /// Number of receive queues, at least 1.
    pub queues: u32,
}

/// A veth pair with one end in the namespace of an analyzer. Does not keep the namespace alive. Deleted when this and
/// all its clones are dropped.
#[derive(Debug)]
pub struct Veth {
    link: Arc<Link>,
    sender: Sender,
    problem: Option<String>,
    checked_at: Option<Instant>,
}

/// The pair, which several senders can share.
#[derive(Debug)]
struct Link {
    /// Name of the analyzer's end.
    name: InterfaceName,
    /// Name and index of the local end.
    end: InterfaceName,
    index: u32,
    tap: TapLink,
    /// Opened in the namespace of the local end, so that it works from any thread.
    netlink: Mutex<Netlink>,
    /// Keeps mirrored broadcasts, such as router advertisements, from the network stack of the analyzer's namespace. A tc
    /// filter would not survive the move there; this needs Linux 6.6 and CAP_BPF.
    _peer_drop: Option<OwnedFd>,
    /// Released last: otherwise another process could take the end for a leftover before it is deleted.
    _name_lock: NameLock,
}

impl Veth {
    /// Creates a pair in the network namespace of the calling thread and moves one end into `netns` under this name.
    /// Both ends are up when this returns, and carry the frames of this tap. Frames are distributed over as many queues
    /// as the tap has, those of a conversation always to the same. Needs CAP_NET_ADMIN over both namespaces, and
    /// CAP_NET_RAW.
    ///
    /// # Errors
    /// See [`FeedError`]. No interface is left behind.
    pub fn create(name: &InterfaceName, netns: OwnedFd, tap: TapLink) -> Result<Self, FeedError> {
        require_network_namespace(netns.as_fd())?;
        let mut netlink = Netlink::route().map_err(|e| FeedError::at("open a netlink socket", e))?;
        let (name_lock, end) = name_lock::acquire_next(&mut netlink)?;
        let mtu = (tap.mtu + HEADROOM).min(MAX_MTU);
        let pair = pair::Pair::create(&mut netlink, &end, mtu, tap.queues)?;
        // Deletes the pair when a later step fails.
        let link = Link {
            name: name.clone(),
            end,
            index: pair.local,
            tap,
            netlink: Mutex::new(netlink),
            _peer_drop: frame_drop::drop_received(pair.peer).ok(),
            _name_lock: name_lock,
        };
        pair::set_up(&mut link.netlink.lock(), &pair, &link.end, name, netns.as_fd())?;
        Self::sender_of(Arc::new(link))
    }

    /// Another sender into the same interface, for another thread. Must be called in the network namespace in which the
    /// pair was created.
    ///
    /// # Errors
    /// The socket could not be opened.
    pub fn try_clone(&self) -> Result<Self, FeedError> {
        Self::sender_of(Arc::clone(&self.link))
    }

    fn sender_of(link: Arc<Link>) -> Result<Self, FeedError> {
        let has_queues = link.tap.queues > 1;
        let sender =
            Sender::open(link.index, has_queues).map_err(|e| FeedError::at("open a packet socket", e))?;
        Ok(Self {
            link,
            sender,
            problem: None,
            checked_at: None,
        })
    }

    /// Name of the interface in the analyzer's namespace.
    #[must_use]
    pub fn interface(&self) -> &InterfaceName {
        &self.link.name
    }

    /// Name of the local end.
    #[must_use]
    pub fn end(&self) -> &InterfaceName {
        &self.link.end
    }

    /// Reads the state of the link and describes its problem.
    fn link_problem(&self) -> Option<String> {
        let (name, end) = (&self.link.name, &self.link.end);
        match rtnetlink::by_index(&mut self.link.netlink.lock(), self.link.index) {
            Ok(link) if !link.is_up() => Some(format!(
                "{end}, the feed's end on the node, is down; run: ip link set {end} up"
            )),
            Ok(link) if !link.has_carrier() => Some(format!(
                "{name} is down in the analyzer's network namespace; run there: ip link set {name} up"
            )),
            Ok(_) => None,
            Err(e) if e.errno == libc::ENODEV => Some(format!(
                "{name} is gone: it was deleted, or its network namespace ended; end this feed and ask for it again"
            )),
            Err(e) => Some(format!("cannot read the state of {name}: {e}")),
        }
    }

    /// Finds out why frames are refused, but not for every batch.
    fn check_link(&mut self) {
        if self.checked_at.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL) {
            self.problem = self.link_problem();
            self.checked_at = Some(Instant::now());
        }
    }
}

impl FeedOutput for Veth {
    fn send(&mut self, packets: &[BatchedPacket<'_>]) -> SendReport {
        let (mut sent, mut at, mut refused, mut too_long) = (SendReport::default(), 0, 0, None);
        while at < packets.len() && refused < MAX_REFUSALS {
            match self.sender.send(packets[at..].iter().map(BatchedPacket::bytes)) {
                Ok(count) => {
                    let accepted = &packets[at..at + count];
                    sent.packets += count as u64;
                    sent.bytes += accepted.iter().map(|p| u64::from(p.packet.kept)).sum::<u64>();
                    (at, refused) = (at + count, 0);
                }
                Err(e) if is_invalid_frame(&e) => {
                    too_long = Some(packets[at].packet.kept);
                    sent.dropped += 1;
                    at += 1;
                }
                Err(e) => {
                    let is_temporary = is_full(&e);
                    sent.dropped += 1;
                    (at, refused) = (at + 1, if is_temporary { refused + 1 } else { MAX_REFUSALS });
                }
            }
        }
        sent.dropped += (packets.len() - at) as u64;
        if refused > 0 {
            self.check_link();
        } else if sent.packets > 0 {
            (self.problem, self.checked_at) = (None, None);
        }
        let mtu = self.link.tap.mtu;
        let long = |length| {
            format!(
                "a frame of {length} bytes is too short for Ethernet, or too long for the tap's MTU of {mtu}, and was not sent"
            )
        };
        sent.problem = self.problem.clone().or_else(|| too_long.map(long));
        sent
    }

    fn idle(&mut self) -> SendReport {
        self.problem = self.link_problem();
        SendReport {
            problem: self.problem.clone(),
            ..SendReport::default()
        }
    }
}

fn is_invalid_frame(e: &io::Error) -> bool {
    matches!(e.raw_os_error(), Some(libc::EMSGSIZE | libc::EINVAL))
}

fn is_full(e: &io::Error) -> bool {
    matches!(
        e.raw_os_error(),
        Some(libc::EAGAIN | libc::ENOBUFS | libc::ENOMEM | libc::EINTR)
    )
}

impl Drop for Link {
    fn drop(&mut self) {
        // An error means that the pair is gone already, or that the next start of the daemon deletes the pair.
        let _ = pair::delete(self.netlink.get_mut(), self.index);
    }
}

/// Deletes local ends that a killed daemon left in the network namespace of the calling thread: those with our name
/// and alias whose process has ended. Returns their names.
///
/// # Errors
/// The links could not be listed.
pub fn clean_leftovers() -> Result<Vec<String>, FeedError> {
    let step = "list leftover feeds";
    let mut netlink = Netlink::route().map_err(|e| FeedError::at(step, e))?;
    let all = rtnetlink::all(&mut netlink).map_err(|e| FeedError::at(step, e))?;
    let mut deleted = Vec::new();
    for found in all.iter().filter(|l| pair::is_ours(l)) {
        // Locked during deletion, so that no other process creates an interface of this name meanwhile.
        let Some(_name_lock) = NameLock::acquire(&found.name) else {
            continue;
        };
        if pair::delete(&mut netlink, found.index).is_ok() {
            deleted.push(found.name.clone());
        }
    }
    Ok(deleted)
}

fn require_network_namespace(fd: BorrowedFd<'_>) -> Result<(), FeedError> {
    const NSFS: rustix::fs::FsWord = 0x6e73_6673;
    let step = "read the type of the descriptor";
    let system = rustix::fs::fstatfs(fd).map_err(|e| FeedError::at(step, e))?;
    if system.f_type != NSFS {
        return Err(FeedError::NotANetworkNamespace("no namespace at all"));
    }
    match is_network_namespace(fd).map_err(|e| FeedError::at(step, e))? {
        true => Ok(()),
        false => Err(FeedError::NotANetworkNamespace("another kind of namespace")),
    }
}
