//! TZSP, in which MikroTik's RouterOS mirrors frames over UDP: a version, a type, a link type of two bytes, a list of
//! tagged fields, and the frame.

use std::ops::Range;

use super::header::{Header, Step};
use super::ports::is_tzsp_port;
use super::tunnel::UDP_HEADER;
use crate::view::{Layers, PAYLOAD, Transport, UDP, be16};

/// The default UDP port of the receiver.
pub const PORT: u16 = 37008;
const TAG_PADDING: u8 = 0;
const TAG_END: u8 = 1;

/// What a TZSP datagram contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// An Ethernet frame at these offsets of its carrier. They end behind a carrier that is cut or fragmented.
    Frame(Range<usize>),
    /// A keepalive or another message without a frame.
    Control,
    /// The carrier ends within the header, and the datagram does not.
    Truncated,
    /// A damaged header, or another link type than Ethernet.
    Undecodable,
}

/// Whether a payload begins as version 1 does for a received or sent Ethernet frame.
#[inline]
pub(super) fn announces_frame(payload: &[u8]) -> bool {
    matches!(payload, [1, 0 | 1, 0, 1, ..])
}

/// Skips a header that [`announces_frame`]. `None` when the bytes end within it.
pub(super) fn skip(bytes: &[u8]) -> Option<Step> {
    let mut at = 4;
    loop {
        match *bytes.get(at)? {
            TAG_END => return Some(Step::to(Header::Ethernet, at + 1)),
            TAG_PADDING => at += 1,
            _ => at += 2 + usize::from(*bytes.get(at + 1)?),
        }
    }
}

/// `None` unless the outermost packet of a frame is TZSP.
pub(crate) fn content(frame: &[u8]) -> Option<Content> {
    let Transport { protocol: UDP, at } = Layers::of(frame)?.transport(frame)? else {
        return None;
    };
    let port = be16(frame, at + 2).filter(|port| is_tzsp_port(*port))?;
    let (start, end) = (at + UDP_HEADER, at + usize::from(be16(frame, at + 4)?));
    let payload = frame.get(start..end.min(frame.len()))?;
    let ends_early = if end > frame.len() {
        Content::Truncated
    } else {
        Content::Undecodable
    };
    Some(match payload {
        _ if announces_frame(payload) => match skip(payload) {
            Some(Step { length, .. }) if start + length + PAYLOAD <= end => {
                Content::Frame(start + length..end)
            }
            Some(_) => Content::Undecodable,
            None => ends_early,
        },
        [1, 3..=5, 0, _, ..] => Content::Control,
        [1] | [1, 0 | 1] | [1, 0 | 1, 0] => ends_early,
        // Clients use the port too, as an ephemeral one. So only a header with a single wrong byte counts as TZSP.
        [1, 0 | 1, 0, _, ..] | [1, 0 | 1, _, 1, ..] | [1, _, 0, 1, ..] => Content::Undecodable,
        // On a configured port, this may be VXLAN.
        [_, 0 | 1, 0, 1, ..] if port == PORT => Content::Undecodable,
        _ => return None,
    })
}
