//! Registers frame memory and binds the AF_XDP socket, through xsk-rs.

use std::error::Error;
use std::ffi::CString;
use std::io;
use std::num::NonZeroU32;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::ptr::NonNull;

use rustix::net::xdp::{SocketAddrXdp, SocketAddrXdpFlags};
use rustix::net::{AddressFamily, RecvFlags, SocketFlags, SocketType, socket_with};
use trawl_control::CaptureMode;
use xsk_rs::config::{BindFlags, FrameSize, Interface, LibxdpFlags, QueueSize, SocketConfig, UmemConfig};
use xsk_rs::{CompQueue, FillQueue, FrameDesc, RxQueue, Socket, TxQueue, Umem};

use super::program::Hook;
use super::umem_layout::{KERNEL_HEADROOM, UmemLayout};
use super::umem_region::UmemRegion;
use crate::ring::RingOptions;
use crate::ring::memory_budget::{self, Allocation, ChargedTo};
use crate::sys::available_memory;
use crate::sys::socket_option::{get_option, set_option};

const OPTION_ZERO_COPY: u32 = 1;
const SO_PREFER_BUSY_POLL: i32 = 69;
const SO_BUSY_POLL_BUDGET: i32 = 70;
/// Maximum number of frames that one busy poll takes from the driver.
const BUSY_BUDGET: u32 = 64;

/// Registered memory that no socket uses yet.
pub(super) struct RegisteredUmem {
    umem: Umem,
    buffers: Vec<FrameDesc>,
    region: UmemRegion,
}

/// The rings of a bound socket.
pub(super) struct Rings {
    pub rx: RxQueue,
    pub fill: FillQueue,
    _comp: CompQueue,
    _tx: TxQueue,
}

/// A bound socket whose fill ring has all buffers.
pub(super) struct BoundSocket {
    pub rings: Rings,
    pub region: UmemRegion,
    pub busy_poll: bool,
    /// Keeps the region mapped. Dropped after the rings, which need its descriptor to unmap.
    _umem: Umem,
}

impl RegisteredUmem {
    /// Maps and registers memory, on huge pages when enough of them are free.
    ///
    /// # Errors
    /// That of the system, or one that wraps [`crate::ring::OpenError::NoMemory`].
    pub fn register(interface: &str, layout: &UmemLayout) -> io::Result<Self> {
        if layout.fills_huge_pages() && available_memory::in_huge_pages() >= layout.byte_length() {
            if let Ok(memory) = Self::map(layout, true) {
                return Ok(memory);
            }
            // A pod may use only the huge pages that it has requested, however many are free.
            memory_budget::check(
                interface,
                &[Allocation::new(layout.byte_length(), ChargedTo::Cgroup)],
            )
            .map_err(io::Error::other)?;
        }
        Self::map(layout, false)
    }

    fn map(layout: &UmemLayout, huge: bool) -> io::Result<Self> {
        let config = UmemConfig::builder()
            .frame_size(FrameSize::new(layout.bytes as u32).map_err(|e| other(&e))?)
            .frame_headroom(0)
            .fill_queue_size(size(layout.fill_entries())?)
            .comp_queue_size(size(64)?)
            .build()
            .map_err(|e| other(&e))?;
        let count = NonZeroU32::new(layout.buffers as u32).ok_or_else(|| io::Error::other("no frames"))?;
        let (umem, mut buffers) = Umem::new(config, count, huge).map_err(|e| system(&e))?;
        // SAFETY: the buffer is in no ring yet.
        let mut first = unsafe { umem.data_mut(&mut buffers[0]) };
        let data = NonNull::from(first.contents_mut()).cast::<u8>();
        // SAFETY: the data of the first buffer begins at this offset in the mapping.
        let base = unsafe { data.sub(KERNEL_HEADROOM) };
        // SAFETY: the mapping has this length, and every user of the region keeps `umem` alive.
        let region = unsafe { UmemRegion::new(base, layout.buffers * layout.bytes) };
        Ok(Self {
            umem,
            buffers,
            region,
        })
    }

    /// Binds a socket on this memory to a queue.
    pub fn bind(&self, name: &str, queue: u32, bind: BindFlags, layout: &UmemLayout) -> io::Result<Rings> {
        let several = if layout.multi_buffer {
            BindFlags::XDP_USE_SG
        } else {
            BindFlags::empty()
        };
        let config = SocketConfig::builder()
            .rx_queue_size(size(layout.buffers)?)
            .tx_queue_size(size(64)?)
            .bind_flags(bind | several | BindFlags::XDP_USE_NEED_WAKEUP)
            .libxdp_flags(LibxdpFlags::XSK_LIBXDP_FLAGS_INHIBIT_PROG_LOAD)
            .build();
        let interface = interface_name(name);
        // SAFETY: the library loads no program, and no other socket shares the memory.
        let made = unsafe { Socket::new(config, &self.umem, &interface, queue) };
        let (tx, rx, rings) = made.map_err(|e| system(&e))?;
        let (fill, comp) = rings.ok_or_else(|| io::Error::other("the socket came without a fill ring"))?;
        Ok(Rings {
            rx,
            fill,
            _comp: comp,
            _tx: tx,
        })
    }
}

impl BoundSocket {
    /// Gives all buffers to the kernel.
    pub fn new(
        memory: RegisteredUmem,
        mut rings: Rings,
        layout: &UmemLayout,
        options: &RingOptions,
    ) -> io::Result<Self> {
        let RegisteredUmem {
            umem,
            buffers,
            region,
        } = memory;
        // SAFETY: the descriptors belong to this memory and are in no ring yet.
        let filled = unsafe { rings.fill.produce(&buffers) };
        if filled != layout.buffers {
            return Err(io::Error::other("the fill ring has no room for the buffers"));
        }
        let fd = socket_fd(&rings.rx);
        if let Some(microseconds) = options.busy_poll_us {
            set_option(fd, libc::SOL_SOCKET, SO_PREFER_BUSY_POLL, &1u32)?;
            set_option(fd, libc::SOL_SOCKET, libc::SO_BUSY_POLL, &microseconds)?;
            set_option(fd, libc::SOL_SOCKET, SO_BUSY_POLL_BUDGET, &BUSY_BUDGET)?;
        }
        Ok(Self {
            rings,
            region,
            _umem: umem,
            busy_poll: options.busy_poll_us.is_some(),
        })
    }

    pub fn fd(&self) -> BorrowedFd<'_> {
        socket_fd(&self.rings.rx)
    }

    /// The mode that the socket reports.
    pub fn mode(&self, hook: Hook) -> io::Result<CaptureMode> {
        let options: u32 = get_option(self.fd(), libc::SOL_XDP, libc::XDP_OPTIONS)?;
        Ok(match hook {
            _ if options & OPTION_ZERO_COPY != 0 => CaptureMode::ZeroCopy,
            Hook::Driver => CaptureMode::Copy,
            Hook::Generic => CaptureMode::Generic,
        })
    }

    pub fn wake_driver(&self) {
        if self.rings.fill.needs_wakeup() {
            wake_kernel(self.fd());
        }
    }
}

/// Makes the kernel process the fill ring, and receive when busy polling is on. Errors appear when the socket is
/// polled.
pub(super) fn wake_kernel(fd: BorrowedFd<'_>) {
    let _ = rustix::net::recv(fd, &mut [0u8; 0], RecvFlags::DONTWAIT);
}

/// Whether the socket still has its interface.
pub(super) fn is_bound(fd: BorrowedFd<'_>) -> bool {
    rustix::net::recv(fd, &mut [0u8; 0], RecvFlags::DONTWAIT) != Err(rustix::io::Errno::NXIO)
}

/// Whether the kernel refuses sockets for frames of several buffers, as before Linux 6.6. Asks the kernel, because vendors
/// backport: it checks the flags before it looks for the interface, and none has the index 0.
pub(crate) fn lacks_multi_buffer_sockets() -> bool {
    let address = SocketAddrXdp::new(SocketAddrXdpFlags::XDP_USE_SG, 0, 0);
    socket_with(AddressFamily::XDP, SocketType::RAW, SocketFlags::CLOEXEC, None)
        .is_ok_and(|socket| rustix::net::bind(socket, &address) == Err(rustix::io::Errno::INVAL))
}

/// Pads an interface name: xsk-rs copies `IFNAMSIZ` bytes, however short the name is.
fn interface_name(name: &str) -> Interface {
    let mut bytes = name.as_bytes().to_vec();
    bytes.resize(libc::IFNAMSIZ, 0);
    // SAFETY: C reads it through its pointer, up to the first zero.
    Interface::new(unsafe { CString::from_vec_unchecked(bytes) })
}

pub(super) fn socket_fd(rx: &RxQueue) -> BorrowedFd<'_> {
    // SAFETY: the descriptor stays open as long as the queue, which the result borrows.
    unsafe { BorrowedFd::borrow_raw(rx.fd().as_raw_fd()) }
}

fn size(entries: usize) -> io::Result<QueueSize> {
    QueueSize::new(entries as u32).map_err(|e| other(&e))
}

fn other(error: &dyn Error) -> io::Error {
    io::Error::other(error.to_string())
}

/// Extracts the system error that xsk-rs wraps.
fn system(error: &dyn Error) -> io::Error {
    let code = error
        .source()
        .and_then(|e| e.downcast_ref::<io::Error>())
        .and_then(io::Error::raw_os_error);
    code.map_or_else(|| other(error), io::Error::from_raw_os_error)
}
