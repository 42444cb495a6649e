//! Receive rings: AF_XDP and AF_PACKET behind one trait, [`Ring`], and the history that they fill.

pub mod flow_history;
pub mod history;
mod memory_budget;
pub mod mirror;
pub mod prefetch;
pub mod queue;
pub mod shunt;
pub mod tpacket;
pub mod xdp;

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use trawl_control::CaptureMode;

pub use self::queue::Ring;
use self::tpacket::drop_filter::DropFilter;
use crate::interface::{InterfaceName, MirrorInterface};
use crate::sys::device::{self, Link};
use crate::sys::netlink::NetlinkError;

/// Settings of a ring.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RingOptions {
    /// Memory for the history of all queues, in bytes, without the buffers that the kernel receives into. Less than 8 MiB
    /// means 8 MiB.
    pub history_bytes: u64,
    /// How far back the history must reach, as far as its bytes allow. It takes only the memory that this needs. `None`:
    /// as far as possible.
    pub history_age: Option<Duration>,
    /// The most memory for the starts of flows, in bytes. `None`: twice the history, but at most 64 MiB more than it.
    pub flow_history_bytes: Option<u64>,
    /// AF_PACKET: number of sockets, each with a receive thread, over which flows are distributed (`PACKET_FANOUT`).
    /// 0 means 1.
    pub node_threads: u32,
    /// AF_XDP: the receive threads poll the driver, this many microseconds at a time, and never sleep.
    pub busy_poll_us: Option<u32>,
    /// How a mirror interface is read. `None`: by the one that can, and receives more.
    pub backend: Option<Backend>,
}

/// The kind of socket that reads an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backend {
    /// AF_XDP, in the best mode of the driver.
    AfXdp,
    /// AF_PACKET.
    AfPacket,
}

/// The open receive queues of an interface.
#[derive(Debug)]
pub struct OpenRings {
    /// Keeps the interface attached. Dropped before the queues.
    pub guard: Guard,
    /// In the order of the queue numbers.
    pub queues: Vec<Box<dyn Ring>>,
    /// The capture mode, as read back from the sockets.
    pub mode: CaptureMode,
    /// Why each better mode was refused, and warnings about the interface.
    pub refusals: Vec<String>,
}

/// The XDP attachment or tc filter, and promiscuous mode. All end when it is dropped.
#[derive(Debug)]
pub struct Guard {
    descriptors: Vec<OwnedFd>,
    filters: Vec<DropFilter>,
}

impl Guard {
    pub fn of(descriptors: impl IntoIterator<Item = OwnedFd>) -> Self {
        Self {
            descriptors: descriptors.into_iter().collect(),
            filters: Vec::new(),
        }
    }

    fn of_filter(filter: DropFilter) -> Self {
        Self {
            descriptors: Vec::new(),
            filters: vec![filter],
        }
    }

    pub fn extend(&mut self, other: Self) {
        self.descriptors.extend(other.descriptors);
        self.filters.extend(other.filters);
    }
}

/// Finds an interface that carries Ethernet frames.
fn find_link(interface: &InterfaceName) -> Result<Link, OpenError> {
    let name = interface.as_str();
    let found = device::link(interface).map_err(|e| OpenError::at(name, "read the link state", e))?;
    let link = found.ok_or_else(|| OpenError::NoSuchInterface(name.into()))?;
    if !link.ethernet {
        return Err(OpenError::NotEthernet(name.into()));
    }
    Ok(link)
}

/// Like [`find_link`], and refuses the loopback.
fn find_mirror_link(interface: &MirrorInterface) -> Result<Link, OpenError> {
    let link = find_link(&interface.0)?;
    if link.loopback {
        return Err(OpenError::NotEthernet(interface.0.to_string()));
    }
    Ok(link)
}

/// Opening a ring failed. Messages say what to do.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// No interface has this name in this network namespace.
    #[error(
        "interface {0} not found in this network namespace; check the name with `ip link`, and that the daemon runs in the node's network namespace"
    )]
    NoSuchInterface(String),
    /// The process lacks a capability.
    #[error(
        "no permission to {step} on {interface}; the process needs CAP_NET_RAW, CAP_NET_ADMIN, CAP_BPF and CAP_IPC_LOCK"
    )]
    NotPermitted {
        /// Interface name.
        interface: String,
        /// The step that failed.
        step: &'static str,
    },
    /// The interface does not carry Ethernet frames, or is the loopback and was named as a mirror interface.
    #[error("interface {0} does not carry Ethernet frames; name an Ethernet interface")]
    NotEthernet(String),
    /// The history and the receive buffers do not fit into the memory of the process or the machine.
    #[error("no memory for the history and the receive buffers of {interface}: {reason}")]
    NoMemory {
        /// Interface name.
        interface: String,
        /// What they need, what there is, and what to do.
        reason: String,
    },
    /// Every mode was refused.
    #[error("interface {interface} cannot be opened in any mode: {}", refusals.join("; "))]
    NoMode {
        /// Interface name.
        interface: String,
        /// One reason per mode, best mode first.
        refusals: Vec<String>,
        /// Whether the last one is another program or a limit of locked memory, which the user can remove.
        is_remediable: bool,
    },
    /// The kernel took neither a tcx program nor a tc filter.
    #[error(
        "cannot keep the frames of {interface} from the network stack: {source}; a tc filter needs CAP_NET_ADMIN and the kernel \
         modules sch_ingress and cls_bpf"
    )]
    NoDropFilter {
        /// Interface name.
        interface: String,
        /// Why the tc filter was refused.
        source: NetlinkError,
    },
    /// Any other error of the system.
    #[error("cannot {step} on {interface}: {source}")]
    System {
        /// Interface name.
        interface: String,
        /// The step that failed.
        step: &'static str,
        /// The error of the system.
        source: io::Error,
    },
}

impl OpenError {
    pub(crate) fn at(interface: &str, step: &'static str, source: io::Error) -> Self {
        let interface = interface.to_owned();
        match source.raw_os_error() {
            Some(libc::EPERM | libc::EACCES) => Self::NotPermitted { interface, step },
            Some(libc::ENODEV | libc::ENXIO) => Self::NoSuchInterface(interface),
            _ => Self::System {
                interface,
                step,
                source,
            },
        }
    }
}
