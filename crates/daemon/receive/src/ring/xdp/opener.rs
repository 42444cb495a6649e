//! Attaches the XDP program and binds the sockets, in one mode after the other. Both modes of the driver use one
//! attachment, because many drivers reset the link for each.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use backon::BlockingRetryable;
use trawl_control::CaptureMode;
use xsk_rs::config::BindFlags;

use super::Plan;
use super::clock_offset::ClockOffset;
use super::program::{Hook, XdpProgram};
use super::queue::XdpQueue;
use super::shunt_table::QueueShunt;
use super::socket::{BoundSocket, RegisteredUmem};
use super::umem_layout::UmemLayout;
use crate::ring::{Guard, OpenError, OpenRings, Ring, RingOptions};
use crate::sys::interface_state;
use crate::sys::nic_losses::NicLosses;
use crate::sys::packet_socket::enter_promiscuous_mode;

/// The kernel releases queues and the XDP hook some time after their last owner closed them.
const BUSY_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a mode could not be opened.
pub(super) enum Failure {
    /// Another mode may work.
    Refused(Refusal),
    /// No other mode would.
    Fatal(OpenError),
}

/// The refusal of one mode.
#[derive(Clone)]
pub(super) struct Refusal {
    pub reason: String,
    /// Whether it is another program or a limit of locked memory, and not the kernel or the driver.
    pub is_remediable: bool,
}

/// The XDP program on its interface.
struct Attached {
    hook: Hook,
    program: XdpProgram,
    link: OwnedFd,
}

pub(super) struct Opener<'a> {
    name: &'a str,
    plan: &'a Plan,
    options: &'a RingOptions,
    /// Queues that can come into use: their frames are counted as lost until they have a socket.
    allocated_queues: u32,
    /// What a refused mode has left for the next one.
    attached: Option<Attached>,
    /// Why the driver did not take the program. It is not asked twice.
    driver_refusal: Option<Refusal>,
    deadline: Instant,
}

impl<'a> Opener<'a> {
    pub fn new(name: &'a str, plan: &'a Plan, options: &'a RingOptions) -> Self {
        let state = interface_state::by_index(plan.link.index).ok().flatten();
        Self {
            name,
            plan,
            options,
            allocated_queues: state.map_or(0, |state| state.allocated_queues).max(plan.queues),
            attached: None,
            driver_refusal: None,
            deadline: Instant::now() + BUSY_TIMEOUT,
        }
    }

    /// Opens all queues in this mode.
    pub fn open(&mut self, mode: CaptureMode, layout: &UmemLayout) -> Result<OpenRings, Failure> {
        let (hook, flags) = match mode {
            CaptureMode::ZeroCopy => (Hook::Driver, BindFlags::XDP_ZEROCOPY),
            CaptureMode::Copy => (Hook::Driver, BindFlags::XDP_COPY),
            CaptureMode::Generic | CaptureMode::AfPacket => (Hook::Generic, BindFlags::XDP_COPY),
        };
        let attached = self.attach(hook)?;
        let bound = (0..self.plan.queues).map(|queue| self.bind(queue, flags, layout));
        match bound.collect() {
            Ok(bound) => self.start(attached, bound, layout),
            Err(failure) => {
                self.attached = Some(attached);
                Err(failure)
            }
        }
    }

    fn attach(&mut self, hook: Hook) -> Result<Attached, Failure> {
        // The program on the other hook is detached here: an interface cannot have both.
        if let Some(attached) = self.attached.take().filter(|attached| attached.hook == hook) {
            return Ok(attached);
        }
        if let (Hook::Driver, Some(refusal)) = (hook, &self.driver_refusal) {
            return Err(Failure::Refused(refusal.clone()));
        }
        let program = XdpProgram::load(
            self.allocated_queues,
            self.plan.queues,
            self.plan.layout.multi_buffer,
        )
        .map_err(|e| self.failure("load the XDP program", e))?;
        let link = retry_while_busy(self.deadline, || program.attach(self.plan.link.index, hook))
            .map_err(|e| self.failure("attach the XDP program", e));
        if let (Hook::Driver, Err(Failure::Refused(refusal))) = (hook, &link) {
            self.driver_refusal = Some(refusal.clone());
        }
        link.map(|link| Attached { hook, program, link })
    }

    fn bind(&self, queue: u32, flags: BindFlags, layout: &UmemLayout) -> Result<BoundSocket, Failure> {
        let memory = RegisteredUmem::register(self.name, layout)
            .map_err(|e| self.failure("register frame memory", e))?;
        let rings = retry_while_busy(self.deadline, || memory.bind(self.name, queue, flags, layout))
            .map_err(|e| self.failure("bind the AF_XDP socket", e))?;
        BoundSocket::new(memory, rings, layout, self.options)
            .map_err(|e| self.failure("set up the socket", e))
    }

    /// Lets the frames through to the sockets.
    fn start(
        &self,
        attached: Attached,
        bound: Vec<BoundSocket>,
        layout: &UmemLayout,
    ) -> Result<OpenRings, Failure> {
        let Attached { hook, program, link } = attached;
        let index = self.plan.link.index;
        let mut mode = CaptureMode::Generic;
        for socket in &bound {
            mode = socket
                .mode(hook)
                .map_err(|e| self.failure("read the socket's mode", e))?;
        }
        let promiscuous =
            enter_promiscuous_mode(index).map_err(|e| self.failure("enter promiscuous mode", e))?;
        let losses = NicLosses::open(index, true).ok();
        for (queue, socket) in (0..).zip(&bound) {
            program
                .add_socket(queue, socket.fd())
                .map_err(|e| self.failure("add the socket to the map of the XDP program", e))?;
            socket.wake_driver();
        }
        let table = program.shunt.as_ref().ok().cloned();
        let refusal = program.shunt.as_ref().err().map(|error| {
            format!("shunt: the kernel refuses it ({error}), so a full ring drops packets of any kind")
        });
        let counts = Arc::new(program.into_counters());
        // The same offset for all queues, or its measuring error would reorder their frames.
        let clock_offset = ClockOffset::new();
        let mut queues: Vec<_> = (0..)
            .zip(bound)
            .map(|(queue, socket)| {
                let shunt = table.clone().map(|table| QueueShunt {
                    table,
                    queue,
                    may_cut: self.plan.may_cut,
                });
                XdpQueue::new(
                    queue,
                    socket,
                    layout,
                    mode,
                    Arc::clone(&counts),
                    clock_offset,
                    shunt,
                )
            })
            .collect();
        if let Some(first) = queues.first_mut() {
            first.set_interface_losses(losses, self.plan.queues..self.allocated_queues);
        }
        Ok(OpenRings {
            guard: Guard::of([link, promiscuous]),
            queues: Vec::from_iter(queues.into_iter().map(|queue| Box::new(queue) as Box<dyn Ring>)),
            mode,
            refusals: Vec::from_iter(refusal),
        })
    }

    fn failure(&self, step: &'static str, error: io::Error) -> Failure {
        if error.raw_os_error() == Some(libc::EPERM) {
            return Failure::Fatal(OpenError::at(self.name, step, error));
        }
        match error.downcast::<OpenError>() {
            Ok(refusal) => Failure::Fatal(refusal),
            Err(error) => {
                let advice = advice(&error, self.plan.layout.multi_buffer);
                Failure::Refused(Refusal {
                    reason: format!("cannot {step} on {}: {error}{advice}", self.name),
                    is_remediable: matches!(
                        error.raw_os_error(),
                        Some(libc::EBUSY | libc::EAGAIN | libc::EEXIST | libc::ENOBUFS | libc::ENOMEM)
                    ),
                })
            }
        }
    }
}

fn retry_while_busy<T>(deadline: Instant, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    attempt
        .retry(std::iter::repeat(Duration::from_millis(20)))
        .when(|e| matches!(e.raw_os_error(), Some(libc::EBUSY | libc::EAGAIN)) && Instant::now() < deadline)
        .call()
}

fn advice(error: &io::Error, multi_buffer: bool) -> &'static str {
    match error.raw_os_error() {
        Some(libc::EOPNOTSUPP | libc::EINVAL) if multi_buffer => {
            "; the driver does not support it at all, or not with this MTU"
        }
        Some(libc::EOPNOTSUPP) => "; the driver does not support it",
        Some(libc::EACCES) => {
            "; before Linux 6.1.53 the kernel refuses the program of a process without CAP_PERFMON"
        }
        Some(libc::EBUSY | libc::EEXIST) => {
            "; another program uses the interface: find it with `ip link` or `bpftool net`"
        }
        Some(libc::ENOBUFS | libc::ENOMEM) => "; give the process CAP_IPC_LOCK or a higher RLIMIT_MEMLOCK",
        Some(libc::ERANGE | libc::E2BIG) => "; the MTU is too large for it",
        Some(libc::ENETDOWN) => "; bring the interface up with `ip link set up`",
        _ => "",
    }
}
