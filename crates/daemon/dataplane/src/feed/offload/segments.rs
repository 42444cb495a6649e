//! Cuts a frame that the node left to its NIC to cut (TSO, GSO) into the TCP segments that the wire carries.

use std::ops::Range;

use trawl_inspection::checksums::{fold, sum};

use super::headers::{Headers, Layer, TCP, Transport, UDP, pseudo_header_sum, u16_at};

const MIN_TCP_HEADER: usize = 20;

/// A frame of its own: new headers, and a part of the payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Segment {
    pub headers: Vec<u8>,
    /// Where the payload is in the frame that was cut.
    pub payload: Range<usize>,
}

impl Segment {
    /// The bytes of this segment of `frame`.
    pub fn parts<'a>(&'a self, frame: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        [&self.headers[..], &frame[self.payload.clone()]].into_iter()
    }
}

/// Cuts a frame into segments whose IP packets have at most `mtu` bytes. `None` when it has no TCP segment with an
/// unfinished checksum.
///
/// The segments of a connection with a lower MSS are joined up to the MTU, because AF_PACKET does not tell the MSS. It
/// would with `PACKET_VNET_HDR`, but with that option it loses frames which that header cannot describe (UFO, SCTP),
/// and leaves an undefined frame in the block for each.
pub(super) fn cut(frame: &[u8], mtu: usize) -> Option<Vec<Segment>> {
    let headers = Headers::read(frame).filter(|h| h.transport.protocol == TCP)?;
    let Some(Layer::Ipv4(network) | Layer::Ipv6(network)) = headers.layers.first().copied() else {
        return None;
    };
    let tcp = headers.transport.at;
    let header = 4 * usize::from(frame.get(tcp + 12)? >> 4);
    let payload = tcp + header;
    let size = mtu.checked_sub(payload - network)?;
    if header < MIN_TCP_HEADER || payload > frame.len() || size == 0 {
        return None;
    }
    let starts = (payload..frame.len()).step_by(size);
    let ends = |start: usize| frame.len().min(start + size);
    let segments = starts.enumerate().map(|(number, start)| Segment {
        headers: headers_of(frame, &headers, number, payload, start..ends(start)),
        payload: start..ends(start),
    });
    Some(segments.collect())
}

/// The headers of the segment with this number.
fn headers_of(
    frame: &[u8],
    headers: &Headers,
    number: usize,
    first: usize,
    payload: Range<usize>,
) -> Vec<u8> {
    let mut new = frame[..first].to_vec();
    let length = first + payload.len();
    for layer in &headers.layers {
        set_length(&mut new, *layer, length, number);
    }
    let ip = headers.layers.last().copied();
    let place = Place {
        offset: payload.start - first,
        is_last: payload.end == frame.len(),
    };
    set_tcp(&mut new, headers.transport, ip, length, place);
    // From the inside out: each sum covers the ones inside.
    for pair in headers.layers.windows(2).rev() {
        if let [ip, Layer::Udp(at)] = *pair {
            finish_tunnel_checksum(&mut new, ip, at, headers.transport, length);
        }
    }
    new
}

fn set_length(new: &mut [u8], layer: Layer, length: usize, number: usize) {
    match layer {
        Layer::Ipv4(at) => {
            put(new, at + 2, length - at);
            let id = usize::from(u16_at(new, at + 4).unwrap_or(0));
            put(new, at + 4, id + number);
            put(new, at + 10, 0);
            let header = at..at + 4 * usize::from(new[at] & 0xf);
            let checksum = !sum(&new[header]);
            put(new, at + 10, checksum.into());
        }
        Layer::Ipv6(at) => put(new, at + 4, length - at - 40),
        Layer::Udp(at) => put(new, at + 4, length - at),
    }
}

/// Where a segment is in the frame that was cut.
#[derive(Clone, Copy)]
struct Place {
    /// Offset of its payload in the whole payload.
    offset: usize,
    is_last: bool,
}

/// Sets what differs between segments.
fn set_tcp(
    new: &mut [u8],
    tcp: Transport,
    ip: Option<Layer>,
    length: usize,
    Place { offset, is_last }: Place,
) {
    const FIN_AND_PSH: u8 = 0x09;
    const CWR: u8 = 0x80;
    let sequence = &mut new[tcp.at + 4..tcp.at + 8];
    let number = sequence
        .iter()
        .fold(0, |number, byte| number << 8 | u32::from(*byte));
    sequence.copy_from_slice(&number.wrapping_add(offset as u32).to_be_bytes());
    let flags = &mut new[tcp.at + 13];
    *flags &= if is_last { !0 } else { !FIN_AND_PSH };
    *flags &= if offset == 0 { !0 } else { !CWR };
    if let Some(ip) = ip {
        let unfinished = pseudo_header_sum(new, ip, TCP, length - tcp.at);
        put(new, tcp.at + tcp.checksum_offset(), unfinished.into());
    }
}

/// Calculates the checksum of a tunnel's UDP header, if it has one. The sum over a TCP segment with its finished
/// checksum is the complement of the pseudo-header, so the payload need not be read.
fn finish_tunnel_checksum(new: &mut [u8], ip: Layer, udp: usize, tcp: Transport, length: usize) {
    const CHECKSUM: usize = 6;
    if u16_at(new, udp + CHECKSUM).unwrap_or(0) == 0 {
        return;
    }
    put(new, udp + CHECKSUM, 0);
    let segment = !u16_at(new, tcp.at + tcp.checksum_offset()).unwrap_or(0);
    let parts = [
        sum(&new[udp..tcp.at]),
        segment,
        pseudo_header_sum(new, ip, UDP, length - udp),
    ];
    let checksum = !fold(parts.into_iter().map(u64::from).sum());
    put(
        new,
        udp + CHECKSUM,
        if checksum == 0 { 0xffff } else { checksum.into() },
    );
}

/// Writes the low 16 bits of a number.
fn put(bytes: &mut [u8], at: usize, value: usize) {
    bytes[at..at + 2].copy_from_slice(&(value as u16).to_be_bytes());
}
