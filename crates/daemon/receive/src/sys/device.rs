//! State of an interface, read by ioctl: unlike `/sys`, this sees the network namespace of the calling thread.

use std::io;
use std::os::fd::AsFd;

use super::ethtool::Ethtool;
use super::ioctl::{ioctl, query_socket, request};
use crate::interface::InterfaceName;

/// The current state of an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// Kernel index. A different one means another interface of the same name.
    pub index: u32,
    /// Administratively up and with carrier.
    pub up: bool,
    /// A loopback, where each packet appears twice.
    pub loopback: bool,
    /// Ethernet framing.
    pub ethernet: bool,
    /// Its MAC address.
    pub address: [u8; 6],
}

/// Reads the state of an interface. `None` when no interface has this name.
///
/// # Errors
/// The interface could not be read.
pub fn link(name: &InterfaceName) -> io::Result<Option<Link>> {
    let socket = query_socket()?;
    let index = match rustix::net::netdevice::name_to_index(&socket, name.as_str()) {
        Ok(index) => index,
        Err(rustix::io::Errno::NODEV | rustix::io::Errno::NXIO) => return Ok(None),
        Err(e) => return Err(e.into()),
    };
    let mut request = request(name);
    ioctl(socket.as_fd(), libc::SIOCGIFFLAGS as libc::c_ulong, &mut request)?;
    // SAFETY: the kernel filled the flags member for this request.
    let flags = i32::from(unsafe { request.ifr_ifru.ifru_flags }) & 0xffff;
    let mut hardware = super::ioctl::request(name);
    ioctl(
        socket.as_fd(),
        libc::SIOCGIFHWADDR as libc::c_ulong,
        &mut hardware,
    )?;
    // SAFETY: the kernel filled the address member for this request.
    let address = unsafe { hardware.ifr_ifru.ifru_hwaddr };
    let family = address.sa_family;
    let running = libc::IFF_UP | libc::IFF_RUNNING;
    let loopback = flags & libc::IFF_LOOPBACK != 0;
    let ethernet = family == libc::ARPHRD_ETHER || family == libc::ARPHRD_LOOPBACK;
    Ok(Some(Link {
        index,
        up: flags & running == running,
        loopback,
        ethernet,
        address: std::array::from_fn(|at| address.sa_data[at].to_ne_bytes()[0]),
    }))
}

/// MTU in bytes, without the Ethernet header.
///
/// # Errors
/// The error of the system.
pub fn mtu(name: &InterfaceName) -> io::Result<u32> {
    let mut request = request(name);
    ioctl(
        query_socket()?.as_fd(),
        libc::SIOCGIFMTU as libc::c_ulong,
        &mut request,
    )?;
    // SAFETY: the kernel filled the MTU member for this request.
    let mtu = unsafe { request.ifr_ifru.ifru_mtu };
    Ok(mtu.max(0).cast_unsigned())
}

/// Link speed in bits per second, when the driver reports it.
#[must_use]
pub fn speed(name: &InterfaceName) -> Option<u64> {
    Ethtool::open().ok()?.speed(name)
}
