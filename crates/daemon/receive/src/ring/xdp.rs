//! AF_XDP on a mirror interface (Linux 5.11 and later; jumbo frames 6.6). Needs CAP_NET_RAW, CAP_NET_ADMIN, CAP_BPF, and
//! CAP_IPC_LOCK or room in RLIMIT_MEMLOCK for the frames.
//!
//! Tries zero-copy, then the copy mode of the driver, then generic mode, and reports the mode that the sockets read
//! back. All queues use the same mode. The XDP program stamps each frame. The fill rings get their buffers before the
//! sockets enter the map of the program, so no frame is redirected to a socket without a buffer.

mod assembler;
mod clock_offset;
mod modes;
mod opener;
mod program;
mod queue;
mod shunt_code;
mod shunt_key;
mod shunt_table;
mod socket;
mod umem_layout;
mod umem_region;

use trawl_control::CaptureMode;

use super::history::History;
use super::memory_budget::{self, Allocation, ChargedTo};
use super::{OpenError, OpenRings, RingOptions, find_mirror_link};
use crate::interface::MirrorInterface;
use crate::sys::device::{self, Link};
use crate::sys::ethtool::Ethtool;
use crate::sys::netlink::{Netlink, netdev};
pub(crate) use modes::XdpSupport;
use opener::{Failure, Opener, Refusal};
pub(super) use program::owned;
pub(crate) use socket::lacks_multi_buffer_sockets;
pub(crate) use umem_layout::UmemLayout;

/// What the rings of an interface will be.
struct Plan {
    link: Link,
    queues: u32,
    layout: UmemLayout,
    /// See [`super::shunt::Shunt::may_cut`].
    may_cut: bool,
    /// Descriptors of each receive ring of the NIC; 0 when the driver does not report them.
    nic_ring: u32,
}

impl Plan {
    /// Plans the rings beside a history of so many bytes that does not exist yet. Refuses what shows without changing the
    /// interface.
    fn new(interface: &MirrorInterface, history_bytes: u64) -> Result<Self, OpenError> {
        let name = interface.0.as_str();
        let link = find_mirror_link(interface)?;
        let tool = Ethtool::open().map_err(|e| OpenError::at(name, "open an ethtool socket", e))?;
        let queues = tool.receive_queues(&interface.0).unwrap_or(1).max(1);
        let mtu = device::mtu(&interface.0).map_err(|e| OpenError::at(name, "read the MTU", e))?;
        // Some drivers report no name. An unknown driver gets the general buffer layout.
        let driver = tool
            .driver(&interface.0)
            .map_or_else(|_| String::new(), |driver| driver.name);
        let layout = UmemLayout::new(mtu, &driver, queues);
        memory_budget::check(
            name,
            &[
                Allocation::new(history_bytes, ChargedTo::HugePages),
                allocation(&layout, queues),
            ],
        )?;
        Ok(Self {
            link,
            queues,
            layout,
            may_cut: !crate::sys::nic_losses::counts_xdp_drops(&driver),
            nic_ring: tool.ring(&interface.0).map_or(0, |ring| ring.now),
        })
    }

    /// In zero-copy mode the buffers also fill the rings of the NIC. They grow for that into a quarter of the free memory at
    /// most, so that other taps and reservations find some.
    fn layout_of(&self, name: &str, mode: CaptureMode) -> UmemLayout {
        if mode != CaptureMode::ZeroCopy {
            return self.layout;
        }
        let fits =
            |layout: &UmemLayout| memory_budget::check(name, &[allocation(layout, self.queues); 4]).is_ok();
        self.layout.for_nic_ring(self.nic_ring, self.queues, fits)
    }

    fn support(&self) -> XdpSupport {
        let driver = Netlink::generic().and_then(|mut netlink| netdev::xdp(&mut netlink, self.link.index));
        XdpSupport {
            features: driver.ok().map(|driver| driver.features),
            multi_buffer: self.layout.multi_buffer,
            lacks_multi_buffer_sockets: self.layout.multi_buffer && lacks_multi_buffer_sockets(),
        }
    }
}

/// The memory of the buffers of all queues.
fn allocation(layout: &UmemLayout, queues: u32) -> Allocation {
    // Unlike the rings of AF_PACKET, frame memory counts for the cgroup, and the kernel kills a process that exceeds its limit.
    let charged_to = if layout.fills_huge_pages() {
        ChargedTo::HugePages
    } else {
        ChargedTo::Cgroup
    };
    Allocation::new(layout.byte_length() * u64::from(queues), charged_to)
}

/// Refuses what [`History::new`] and [`open`] would refuse, as far as that shows without changing the interface.
pub(super) fn check(interface: &MirrorInterface, options: &RingOptions) -> Result<(), OpenError> {
    Plan::new(interface, History::bytes(options)).map(drop)
}

/// Opens every receive queue of a mirror interface in the best mode that all of them support.
///
/// # Errors
/// See [`OpenError`].
pub fn open(interface: &MirrorInterface, options: &RingOptions) -> Result<OpenRings, OpenError> {
    let name = interface.0.as_str();
    let plan = Plan::new(interface, 0)?;
    let (support, mut opener) = (plan.support(), Opener::new(name, &plan, options));
    let (mut refusals, mut is_remediable) = (Vec::new(), false);
    for mode in [CaptureMode::ZeroCopy, CaptureMode::Copy, CaptureMode::Generic] {
        let opened = match support.obstacle(mode) {
            Some(obstacle) => Err(Failure::Refused(Refusal {
                reason: obstacle.into(),
                is_remediable: false,
            })),
            None => opener.open(mode, &plan.layout_of(name, mode)),
        };
        match opened {
            Ok(mut rings) => {
                refusals.append(&mut rings.refusals);
                return Ok(OpenRings { refusals, ..rings });
            }
            Err(Failure::Refused(refusal)) => {
                refusals.push(format!("{}: {}", mode.as_str(), refusal.reason));
                is_remediable = refusal.is_remediable;
            }
            Err(Failure::Fatal(error)) => return Err(error),
        }
    }
    Err(OpenError::NoMode {
        interface: name.into(),
        refusals,
        is_remediable,
    })
}
