//! AF_XDP on a mirror interface (Linux 5.11 and later; jumbo frames 6.6). Needs CAP_NET_RAW, CAP_NET_ADMIN, CAP_BPF, and
//! CAP_IPC_LOCK or room in RLIMIT_MEMLOCK for the frames.
//!
//! Tries zero-copy, then the copy mode of the driver, then generic mode, and reports the mode that the sockets read
//! back. All queues use the same mode. The XDP program stamps each frame. The fill rings get their buffers before the
//! sockets enter the map of the program, so no frame is redirected to a socket without a buffer.

mod clock_offset;
mod program;
mod queue;
mod socket;
mod umem_layout;
mod umem_region;

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use trawl_control::CaptureMode;
use xsk_rs::config::BindFlags;

use super::history::History;
use super::memory_budget::{self, ChargedTo};
use super::{Guard, OpenError, OpenRings, Ring, RingOptions, find_mirror_link};
use crate::interface::MirrorInterface;
use crate::sys::device::{self, Link};
use crate::sys::ethtool::Ethtool;
use crate::sys::interface_state;
use crate::sys::nic_losses::NicLosses;
use crate::sys::packet_socket::enter_promiscuous_mode;
use clock_offset::ClockOffset;
pub(super) use program::owned;
use program::{Hook, XdpProgram};
use queue::XdpQueue;
use socket::{BoundSocket, RegisteredUmem};
use umem_layout::UmemLayout;

/// The kernel releases queues and the XDP hook some time after their last owner closed them.
const BUSY_TIMEOUT: Duration = Duration::from_secs(3);

type Step<T> = Result<T, (&'static str, io::Error)>;

/// What the rings of an interface will be.
struct Plan {
    link: Link,
    queues: u32,
    layout: UmemLayout,
}

/// Plans the rings beside a history of so many bytes that does not exist yet. Refuses what shows without changing the
/// interface.
fn plan(interface: &MirrorInterface, history_bytes: u64) -> Result<Plan, OpenError> {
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
    let charged_to = if layout.fills_huge_pages() {
        ChargedTo::HugePages
    } else {
        ChargedTo::Cgroup
    };
    let buffers = (layout.byte_length() * u64::from(queues), charged_to);
    memory_budget::check(name, &[(history_bytes, ChargedTo::HugePages), buffers])?;
    Ok(Plan { link, queues, layout })
}

/// Refuses what [`History::new`] and [`open`] would refuse, as far as that shows without changing the interface.
pub(super) fn check(interface: &MirrorInterface, options: &RingOptions) -> Result<(), OpenError> {
    plan(interface, History::bytes(options)).map(drop)
}

/// Opens every receive queue of a mirror interface in the best mode that all of them support.
///
/// # Errors
/// See [`OpenError`].
pub fn open(interface: &MirrorInterface, options: &RingOptions) -> Result<OpenRings, OpenError> {
    let name = interface.0.as_str();
    let Plan { link, queues, layout } = plan(interface, 0)?;
    let mut refusals = Vec::new();
    let mut attempt = Opener {
        name,
        link,
        layout,
        options,
        memories: (0..queues).map(|_| None).collect(),
        deadline: Instant::now() + BUSY_TIMEOUT,
    };
    for bind_mode in BIND_MODES {
        match attempt.open(&bind_mode) {
            Ok((queues, mode, guard)) => {
                return Ok(OpenRings {
                    guard,
                    queues: queues
                        .into_iter()
                        .map(|queue| Box::new(queue) as Box<dyn Ring>)
                        .collect(),
                    mode,
                    refusals,
                });
            }
            Err((step, e)) if e.raw_os_error() == Some(libc::EPERM) => {
                return Err(OpenError::at(name, step, e));
            }
            Err((step, e)) => match e.downcast::<OpenError>() {
                Ok(refusal) => return Err(refusal),
                Err(e) => {
                    let reason = explain(step, &e, name, attempt.layout.multi_buffer);
                    refusals.push(format!("{}: {reason}", bind_mode.mode.as_str()));
                }
            },
        }
    }
    Err(OpenError::NoMode {
        interface: name.into(),
        refusals,
    })
}

struct BindMode {
    mode: CaptureMode,
    hook: Hook,
    bind: BindFlags,
}

const BIND_MODES: [BindMode; 3] = [
    BindMode {
        mode: CaptureMode::ZeroCopy,
        hook: Hook::Driver,
        bind: BindFlags::XDP_ZEROCOPY,
    },
    BindMode {
        mode: CaptureMode::Copy,
        hook: Hook::Driver,
        bind: BindFlags::XDP_COPY,
    },
    BindMode {
        mode: CaptureMode::Generic,
        hook: Hook::Generic,
        bind: BindFlags::XDP_COPY,
    },
];

struct Opener<'a> {
    name: &'a str,
    link: Link,
    layout: UmemLayout,
    options: &'a RingOptions,
    /// Memory that was registered for a refused mode is used again for the next one.
    memories: Vec<Option<RegisteredUmem>>,
    deadline: Instant,
}

impl Opener<'_> {
    fn open(&mut self, bind_mode: &BindMode) -> Step<(Vec<XdpQueue>, CaptureMode, Guard)> {
        let count = self.memories.len() as u32;
        // Others may come into use later: their frames are counted as lost until they have a socket.
        let allocated = interface_state::by_index(self.link.index).ok().flatten();
        let allocated = allocated.map_or(count, |state| state.allocated_queues.max(count));
        let redirect =
            XdpProgram::load(allocated, self.layout.multi_buffer).map_err(|e| ("load the XDP program", e))?;
        let link = retry_while_busy(self.deadline, || redirect.attach(self.link.index, bind_mode.hook))
            .map_err(|e| ("attach the XDP program", e))?;
        let bound: Vec<BoundSocket> = (0..count)
            .map(|queue| self.bind(queue, bind_mode))
            .collect::<Step<_>>()?;
        let mut mode = bind_mode.mode;
        for socket in &bound {
            mode = socket
                .mode(bind_mode.hook)
                .map_err(|e| ("read the socket's mode", e))?;
        }
        let promiscuous =
            enter_promiscuous_mode(self.link.index).map_err(|e| ("enter promiscuous mode", e))?;
        let losses = NicLosses::open(self.link.index, true).ok();
        for (queue, socket) in (0..).zip(&bound) {
            redirect
                .add_socket(queue, socket.fd())
                .map_err(|e| ("add the socket to the map of the XDP program", e))?;
            socket.wake_driver();
        }
        let counts = Arc::new(redirect.into_counters());
        // The same offset for all queues, or its measuring error would reorder their frames.
        let clock_offset = ClockOffset::new();
        let mut queues: Vec<_> = (0..)
            .zip(bound)
            .map(|(queue, socket)| {
                XdpQueue::new(
                    queue,
                    socket,
                    &self.layout,
                    mode,
                    Arc::clone(&counts),
                    clock_offset,
                )
            })
            .collect();
        if let Some(first) = queues.first_mut() {
            first.set_interface_losses(losses, count..allocated);
        }
        Ok((queues, mode, Guard::of([link, promiscuous])))
    }

    fn bind(&mut self, queue: u32, bind_mode: &BindMode) -> Step<BoundSocket> {
        let place = &mut self.memories[queue as usize];
        let memory = match place.take() {
            Some(memory) => memory,
            None => {
                RegisteredUmem::register(self.name, &self.layout).map_err(|e| ("register frame memory", e))?
            }
        };
        let socket = retry_while_busy(self.deadline, || {
            memory.bind(self.name, queue, bind_mode.bind, &self.layout)
        });
        match socket {
            Ok(rings) => BoundSocket::new(memory, rings, &self.layout, self.options)
                .map_err(|e| ("set up the socket", e)),
            Err(e) => {
                *place = Some(memory);
                Err(("bind the AF_XDP socket", e))
            }
        }
    }
}

fn retry_while_busy<T>(deadline: Instant, mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match attempt() {
            Err(e)
                if matches!(e.raw_os_error(), Some(libc::EBUSY | libc::EAGAIN))
                    && Instant::now() < deadline =>
            {
                std::thread::sleep(Duration::from_millis(20));
            }
            result => return result,
        }
    }
}

fn explain(step: &str, error: &io::Error, name: &str, multi_buffer: bool) -> String {
    let advice = match error.raw_os_error() {
        Some(libc::EOPNOTSUPP | libc::EINVAL) if multi_buffer => {
            "; the driver does not support it at all, or not with frames of several buffers (an MTU above 3478), which also need Linux 6.6"
        }
        Some(libc::EOPNOTSUPP) => "; the driver does not support it",
        Some(libc::EBUSY | libc::EEXIST) => {
            "; another program holds the interface: find it with `ip link` or `bpftool net`"
        }
        Some(libc::ENOBUFS | libc::ENOMEM) => "; give the process CAP_IPC_LOCK or a higher RLIMIT_MEMLOCK",
        Some(libc::ERANGE | libc::E2BIG) => "; the MTU is too large for it",
        Some(libc::ENETDOWN) => "; bring the interface up with `ip link set up`",
        _ => "",
    };
    format!("cannot {step} on {name}: {error}{advice}")
}
