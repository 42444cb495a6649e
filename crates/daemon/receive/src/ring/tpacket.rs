//! AF_PACKET with a `TPACKET_V3` ring (Linux 4.20 and later). Needs CAP_NET_RAW, and CAP_NET_ADMIN for promiscuous mode.
//!
//! Captures received and sent frames, as every sniffer does. On a loopback, where each frame appears twice, only the
//! received copy is taken. A VLAN tag that the kernel moved into metadata is put back into the frame.

mod block;
pub(crate) mod drop_filter;
pub mod frame_drop;
mod queue;

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use trawl_control::CaptureMode;

use super::history::History;
use super::memory_budget::{self, Allocation, ChargedTo};
use super::{Guard, OpenError, OpenRings, Ring, RingOptions, find_link, find_mirror_link};
use crate::interface::{InterfaceName, MirrorInterface, NodeInterface};
use crate::sys::device::Link;
use crate::sys::interface_state;
use crate::sys::nic_losses::NicLosses;
use crate::sys::packet_socket::{bind, enter_promiscuous_mode};
use crate::sys::socket_option::{get_option, set_option};
use drop_filter::DropFilter;
use queue::PacketQueue;

const PACKET_IGNORE_OUTGOING: i32 = 23;

/// Bytes of a block. Holds any frame, and is small because a link with little traffic fills no block: the kernel
/// retires each after a timeout, so more blocks outlast a longer pause of the receive thread.
pub(super) const BLOCK_BYTES: usize = 128 << 10;
/// Blocks that the queues of an interface share for the kernel to receive into.
const SHARED_BLOCKS: usize = (32 << 20) / BLOCK_BYTES;
/// Blocks below which a queue loses frames at any rate.
const MIN_BLOCKS: usize = 4;
/// Leaves each thread 4 MiB to receive into.
const MAX_MIRROR_THREADS: u32 = 8;

fn threads(options: &RingOptions) -> usize {
    options.node_threads.max(1) as usize
}

fn blocks_per_queue(options: &RingOptions) -> usize {
    (SHARED_BLOCKS / threads(options)).max(MIN_BLOCKS)
}

/// Refuses what [`History::new`] and [`open`] would refuse, as far as that shows without opening anything.
///
/// # Errors
/// See [`OpenError`].
pub fn check(interface: &InterfaceName, options: &RingOptions) -> Result<(), OpenError> {
    find_link(interface)?;
    check_memory(interface, options, History::bytes(options))
}

/// Checks that the rings fit beside a history of so many bytes that does not exist yet.
fn check_memory(
    interface: &InterfaceName,
    options: &RingOptions,
    history_bytes: u64,
) -> Result<(), OpenError> {
    let rings = (blocks_per_queue(options) * BLOCK_BYTES * threads(options)) as u64;
    // The rings are memory of the kernel, for which no cgroup is charged.
    let allocations = [
        Allocation::new(history_bytes, ChargedTo::HugePages),
        Allocation::new(rings, ChargedTo::Machine),
    ];
    memory_budget::check(interface.as_str(), &allocations)
}

/// Opens the ring on a node interface, with one queue per thread. The kernel distributes flows over the queues by
/// their hash.
///
/// # Errors
/// See [`OpenError`].
pub fn open(interface: &NodeInterface, options: &RingOptions) -> Result<OpenRings, OpenError> {
    let link = find_link(&interface.name)?;
    let selection = FrameSelection {
        promiscuous: interface.promiscuous,
        is_mirror: false,
    };
    open_queues(&interface.name, link, selection, options)
}

/// Like [`check`], for [`open_mirror`].
pub(super) fn check_mirror(interface: &MirrorInterface, options: &RingOptions) -> Result<(), OpenError> {
    check_memory(
        &interface.0,
        &mirror_options(find_mirror_link(interface)?, options),
        History::bytes(options),
    )
}

/// The options with a thread for each receive queue of a mirror interface.
fn mirror_options(link: Link, options: &RingOptions) -> RingOptions {
    let state = interface_state::by_index(link.index).ok().flatten();
    let queues = state.and_then(|state| state.queues).unwrap_or(1);
    RingOptions {
        node_threads: queues.min(MAX_MIRROR_THREADS),
        ..*options
    }
}

/// Opens the ring on a mirror interface: receives no sent frames. Call [`drop_received`] before.
pub(super) fn open_mirror(
    interface: &MirrorInterface,
    options: &RingOptions,
) -> Result<OpenRings, OpenError> {
    let link = find_mirror_link(interface)?;
    let selection = FrameSelection {
        promiscuous: true,
        is_mirror: true,
    };
    open_queues(&interface.0, link, selection, &mirror_options(link, options))
}

/// Keeps the frames of a mirror interface from the network stack until the result is dropped.
pub(super) fn drop_received(interface: &MirrorInterface) -> Result<Guard, OpenError> {
    let index = find_mirror_link(interface)?.index;
    if let Ok(link) = frame_drop::drop_received(index) {
        return Ok(Guard::of([link]));
    }
    let filter = DropFilter::add(index).map_err(|source| OpenError::NoDropFilter {
        interface: interface.0.to_string(),
        source,
    })?;
    Ok(Guard::of_filter(filter))
}

/// Which frames a ring receives, beside those for this machine.
#[derive(Clone, Copy, Debug)]
struct FrameSelection {
    promiscuous: bool,
    is_mirror: bool,
}

fn open_queues(
    interface: &InterfaceName,
    link: Link,
    selection: FrameSelection,
    options: &RingOptions,
) -> Result<OpenRings, OpenError> {
    check_memory(interface, options, 0)?;
    let name = interface.as_str();
    let threads = threads(options);
    let mut queues = Vec::with_capacity(threads);
    let received_only = selection.is_mirror || link.loopback;
    let mut group = None;
    for _ in 0..threads {
        let fd = open_blocked_socket(name, received_only)?;
        let queue = PacketQueue::new(fd, blocks_per_queue(options))
            .map_err(|e| OpenError::at(name, "set up the TPACKET_V3 ring", e))?;
        bind(queue.socket(), link.index, libc::ETH_P_ALL as u16)
            .map_err(|e| OpenError::at(name, "bind the AF_PACKET socket", e))?;
        // Between the bind and the join, the socket is offered every frame of the interface. Its filter rejects them.
        if threads > 1 {
            group = Some(
                join_fanout(queue.socket(), group)
                    .map_err(|e| OpenError::at(name, "join the fanout group", e))?,
            );
        }
        queues.push(queue);
    }
    let mut promiscuity = None;
    if selection.promiscuous {
        let socket = enter_promiscuous_mode(link.index)
            .map_err(|e| OpenError::at(name, "enter promiscuous mode", e))?;
        promiscuity = Some(socket);
    }
    if let (Some(first), Ok(losses)) = (
        queues.first_mut(),
        NicLosses::open(link.index, selection.is_mirror),
    ) {
        first.set_nic_losses(losses);
    }
    for queue in &mut queues {
        queue
            .start()
            .map_err(|e| OpenError::at(name, "start receiving", e))?;
    }
    Ok(OpenRings {
        guard: Guard::of(promiscuity),
        queues: queues
            .into_iter()
            .map(|queue| Box::new(queue) as Box<dyn Ring>)
            .collect(),
        mode: CaptureMode::AfPacket,
        refusals: Vec::new(),
    })
}

/// Opens a socket that receives nothing before [`accept_frames`]: otherwise each member of a fanout group would
/// receive all frames until it has joined.
fn open_blocked_socket(name: &str, received_only: bool) -> Result<OwnedFd, OpenError> {
    // Protocol 0 queues nothing before the ring is mapped and the socket is bound.
    let fd = socket_with(AddressFamily::PACKET, SocketType::RAW, SocketFlags::CLOEXEC, None)
        .map_err(|e| OpenError::at(name, "open an AF_PACKET socket", io::Error::from(e)))?;
    if received_only {
        set_option(fd.as_fd(), libc::SOL_PACKET, PACKET_IGNORE_OUTGOING, &1i32)
            .map_err(|e| OpenError::at(name, "ignore sent frames", e))?;
    }
    let mut reject_all = libc::sock_filter {
        code: (libc::BPF_RET | libc::BPF_K) as u16,
        jt: 0,
        jf: 0,
        k: 0,
    };
    let program = libc::sock_fprog {
        len: 1,
        filter: &raw mut reject_all,
    };
    set_option(fd.as_fd(), libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program)
        .map_err(|e| OpenError::at(name, "attach a filter to the AF_PACKET socket", e))?;
    Ok(fd)
}

/// Removes the filter that rejects every frame.
fn accept_frames(fd: BorrowedFd<'_>) -> io::Result<()> {
    set_option(fd, libc::SOL_SOCKET, libc::SO_DETACH_FILTER, &0i32)
}

/// Adds a bound socket to a fanout group, or creates a group with an id that no other group has. Returns the id.
fn join_fanout(fd: BorrowedFd<'_>, group: Option<u16>) -> io::Result<u16> {
    let flags = libc::PACKET_FANOUT_HASH
        | if group.is_none() {
            libc::PACKET_FANOUT_FLAG_UNIQUEID
        } else {
            0
        };
    let option = (flags << 16) | u32::from(group.unwrap_or(0));
    set_option(fd, libc::SOL_PACKET, libc::PACKET_FANOUT, &option)?;
    let option: u32 = get_option(fd, libc::SOL_PACKET, libc::PACKET_FANOUT)?;
    Ok(option as u16)
}
