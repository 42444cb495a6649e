//! Sends frames out of an interface, many per system call, without copying them first.

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use super::packet_socket;
use super::socket_option::set_option;

/// Frames per system call.
const MAX_FRAMES: usize = 64;

/// Precedes each frame that is sent, and says what the kernel has to finish in it (`struct virtio_net_hdr`).
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VnetHeader {
    flags: u8,
    segment_type: u8,
    header_length: u16,
    segment_size: u16,
    /// Offset from which bytes are summed up.
    pub checksum_start: u16,
    /// Distance from there to the checksum.
    pub checksum_offset: u16,
}

impl VnetHeader {
    /// The frame has a checksum of which only the pseudo-header was summed up.
    pub fn with_unfinished_checksum(checksum_start: u16, checksum_offset: u16) -> Self {
        const NEEDS_CHECKSUM: u8 = 1;
        Self {
            flags: NEEDS_CHECKSUM,
            checksum_start,
            checksum_offset,
            ..Self::default()
        }
    }
}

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
        set_option(fd.as_fd(), libc::SOL_PACKET, libc::PACKET_VNET_HDR, &1i32)?;
        packet_socket::bind(fd.as_fd(), index, 0)?;
        Ok(Self(fd))
    }

    /// Sends the first of these frames, each given as a list of parts, without blocking. Returns how many were sent,
    /// at least one. An error refers to the first frame.
    pub fn send<'a, P>(&self, frames: impl Iterator<Item = (VnetHeader, P)>) -> io::Result<usize>
    where
        P: Iterator<Item = &'a [u8]>,
    {
        let mut headers = [VnetHeader::default(); MAX_FRAMES];
        let (mut parts, mut lengths, mut count) = (Vec::with_capacity(2 * MAX_FRAMES), [0; MAX_FRAMES], 0);
        for ((header, frame), (place, length)) in frames.zip(headers.iter_mut().zip(&mut lengths)) {
            *place = header;
            let before = parts.len();
            parts.push(libc::iovec {
                iov_base: std::ptr::from_mut(place).cast(),
                iov_len: size_of::<VnetHeader>(),
            });
            parts.extend(frame.map(|part| libc::iovec {
                iov_base: part.as_ptr().cast_mut().cast(),
                iov_len: part.len(),
            }));
            *length = parts.len() - before;
            count += 1;
        }
        // SAFETY: a message header is plain data, for which zero bytes are valid.
        let mut messages: [libc::mmsghdr; MAX_FRAMES] = unsafe { std::mem::zeroed() };
        let mut at = 0;
        for (message, length) in messages.iter_mut().zip(&lengths[..count]) {
            message.msg_hdr.msg_iov = parts[at..].as_mut_ptr();
            message.msg_hdr.msg_iovlen = *length as _;
            at += length;
        }
        let (count, flags) = (count as u32, libc::MSG_DONTWAIT);
        // SAFETY: the first `count` messages point into `parts`, whose entries point to `headers` and to bytes that are
        // borrowed for `'a`. All of them live through the call and do not move, and the kernel only reads the bytes.
        let sent = unsafe { libc::sendmmsg(self.0.as_raw_fd(), messages.as_mut_ptr(), count, flags as _) };
        usize::try_from(sent).map_err(|_| io::Error::last_os_error())
    }
}
