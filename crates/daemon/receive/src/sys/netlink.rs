//! Netlink requests: links, addresses, routes, and XDP features of drivers.
//!
//! Reads only the attributes that are needed and skips unknown ones, as newer kernels add more. Responses refer to
//! the network namespace in which the socket was opened.

mod message;
pub(crate) mod netdev;
pub mod rtnetlink;

use std::fmt;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType, socket_with};

pub use message::{Message, attributes, read_string, read_u32};

use super::socket_option::set_option;

const ROUTE: u32 = 0;
const GENERIC: u32 = 16;
const SOL_NETLINK: i32 = 270;
const NETLINK_EXT_ACK: i32 = 11;
/// The kernel responds at once; this bounds the wait for a broken one.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const RECEIVE_BYTES: usize = 1 << 17;
/// Maximum number of tries to read a list that changes meanwhile.
const MAX_TRIES: usize = 4;

/// An error of the kernel, with its explanation when there is one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetlinkError {
    /// The error number.
    pub errno: i32,
    /// The kernel's explanation (`NLMSGERR_ATTR_MSG`).
    pub message: Option<String>,
}

impl std::error::Error for NetlinkError {}

impl fmt::Display for NetlinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let system = io::Error::from_raw_os_error(self.errno);
        match &self.message {
            Some(message) => write!(f, "{system}: {message}"),
            None => system.fmt(f),
        }
    }
}

impl From<io::Error> for NetlinkError {
    fn from(e: io::Error) -> Self {
        Self {
            errno: e.raw_os_error().unwrap_or(libc::EIO),
            message: None,
        }
    }
}

impl From<rustix::io::Errno> for NetlinkError {
    fn from(e: rustix::io::Errno) -> Self {
        io::Error::from(e).into()
    }
}

/// A netlink socket.
#[derive(Debug)]
pub struct Netlink {
    fd: OwnedFd,
    sequence: u32,
}

impl Netlink {
    /// Opens a socket for links, addresses and routes.
    pub fn route() -> Result<Self, NetlinkError> {
        Self::open(ROUTE)
    }

    /// Opens a socket for generic netlink.
    pub(crate) fn generic() -> Result<Self, NetlinkError> {
        Self::open(GENERIC)
    }

    fn open(family: u32) -> Result<Self, NetlinkError> {
        let protocol = std::num::NonZeroU32::new(family).map(Protocol::from_raw);
        let fd = socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            protocol,
        )?;
        set_socket_timeout(&fd, Timeout::Recv, Some(RESPONSE_TIMEOUT))?;
        // Older kernels do not know this option: errors are numbers without explanation then.
        let _ = set_option(fd.as_fd(), SOL_NETLINK, NETLINK_EXT_ACK, &1i32);
        Ok(Self { fd, sequence: 0 })
    }

    /// Sends a request and returns the bodies of the responses, starting with the header of the family.
    pub fn request(&mut self, request: Message) -> Result<Vec<Vec<u8>>, NetlinkError> {
        let mut bytes = request.finish();
        for _ in 1..MAX_TRIES {
            match self.exchange(&mut bytes) {
                Err(e) if e.errno == libc::EINTR => {}
                other => return other,
            }
        }
        self.exchange(&mut bytes)
    }

    fn exchange(&mut self, bytes: &mut [u8]) -> Result<Vec<Vec<u8>>, NetlinkError> {
        self.sequence += 1;
        message::set_sequence(bytes, self.sequence);
        rustix::net::send(&self.fd, bytes, SendFlags::empty())?;
        let (mut answers, mut buffer, mut changed) = (Vec::new(), vec![0; RECEIVE_BYTES], false);
        loop {
            let (_, length) = rustix::net::recv(&self.fd, &mut buffer[..], RecvFlags::TRUNC)?;
            let received = buffer.get(..length).ok_or(NetlinkError {
                errno: libc::EMSGSIZE,
                message: None,
            })?;
            for part in message::responses(received) {
                if part.sequence != self.sequence {
                    continue;
                }
                changed |= part.interrupted;
                match part.end()? {
                    true if changed => return Err(rustix::io::Errno::INTR.into()),
                    true => return Ok(answers),
                    false => answers.push(part.body.to_vec()),
                }
            }
        }
    }
}
