//! Frames that a remote mirror has wrapped in ERSPAN or TZSP. The packet around such a frame is its *carrier*.

use std::ops::Range;

use super::header::{Header, Next};
use super::ports::is_tzsp_port;
use super::tzsp::{self, Content};
use crate::view::{FrameStart, GRE, Layers, TCP, Transport, UDP, be16};

/// The Ethernet frame that was mirrored with ERSPAN or TZSP; `None` when the frame carries none.
#[must_use]
pub fn mirrored_frame(frame: &[u8]) -> Option<&[u8]> {
    frame.get(locate(frame)?.1)
}

/// The header before the mirrored frame, and the offsets of that frame. The carrier may have two VLAN tags.
pub(crate) fn locate(frame: &[u8]) -> Option<(Header, Range<usize>)> {
    match Layers::of(frame)?.transport(frame)? {
        Transport { protocol: GRE, at } => {
            let gre = Header::Gre.skip(frame.get(at..)?)?;
            let Next::Header(header @ (Header::Erspan1 | Header::Erspan2 | Header::Erspan3)) = gre.next
            else {
                return None;
            };
            let erspan = header.skip(frame.get(at + gre.length..)?)?;
            let start = at + gre.length + erspan.length;
            (erspan.next == Next::Header(Header::Ethernet)).then_some((header, start..frame.len()))
        }
        Transport { protocol: UDP, at } if is_tzsp_port(be16(frame, at + 2)?) => {
            match tzsp::content(frame)? {
                Content::Frame(place) => Some((Header::Tzsp, place.start..place.end.min(frame.len()))),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Whether IP without extension headers may be a carrier; `false` is certain.
#[inline(always)]
pub(crate) fn resembles_carrier(frame: &[u8], start: &FrameStart<'_>, ip6: bool) -> bool {
    match start.protocol(ip6) {
        TCP => false,
        UDP => be16(frame, start.transport(ip6) + 2).is_some_and(is_tzsp_port),
        protocol => protocol == GRE,
    }
}
