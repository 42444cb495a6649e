//! Sends frames out of an interface, many per system call, without copying them first.

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use super::packet_socket;
use super::socket_option::set_option;

/// Frames per system call.
const MAX_FRAMES: usize = 64;

/// A packet socket that only sends.
#[derive(Debug)]
pub struct Sender(OwnedFd);

impl Sender {
    /// Opens a socket on the interface of this index, in the network namespace of the calling thread. With `by_flow` the
    /// kernel chooses a transmit queue by the hash of the flow, which is the same for both directions. Otherwise the
    /// queue depends on the CPU of the sender, which is cheaper.
    pub fn open(index: u32, by_flow: bool) -> io::Result<Self> {
        let fd = packet_socket::open()?;
        let bypass = i32::from(!by_flow);
        set_option(fd.as_fd(), libc::SOL_PACKET, libc::PACKET_QDISC_BYPASS, &bypass)?;
        packet_socket::bind(fd.as_fd(), index, 0)?;
        Ok(Self(fd))
    }

    /// Sends the first of these frames without blocking. Returns how many were sent, at least one. An error refers to the
    /// first frame.
    pub fn send<'a>(&self, frames: impl Iterator<Item = &'a [u8]>) -> io::Result<usize> {
        let mut parts = Vec::from_iter(frames.take(MAX_FRAMES).map(|frame| libc::iovec {
            iov_base: frame.as_ptr().cast_mut().cast(),
            iov_len: frame.len(),
        }));
        // SAFETY: a message header is plain data, for which zero bytes are valid.
        let mut messages: [libc::mmsghdr; MAX_FRAMES] = unsafe { std::mem::zeroed() };
        let (count, flags) = (parts.len() as u32, libc::MSG_DONTWAIT);
        for (message, part) in messages.iter_mut().zip(&mut parts) {
            message.msg_hdr.msg_iov = part;
            message.msg_hdr.msg_iovlen = 1;
        }
        // SAFETY: the first `count` messages point into `parts`, whose entries point to bytes that are borrowed for `'a`.
        // All of them live through the call and do not move, and the kernel only reads the bytes.
        let sent = unsafe { libc::sendmmsg(self.0.as_raw_fd(), messages.as_mut_ptr(), count, flags as _) };
        usize::try_from(sent).map_err(|_| io::Error::last_os_error())
    }
}
