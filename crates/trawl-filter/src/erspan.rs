//! The frame inside ERSPAN, with which switches mirror traffic to a remote receiver (draft-foschiano-erspan-03).

use crate::tunnel::GreHeader;
use crate::view::{GRE, Layers, be16};

/// Protocol types of GRE. Type I has no sequence number and no header of its own.
const TYPE_1_OR_2: u16 = 0x88be;
const TYPE_3: u16 = 0x22eb;

/// The mirrored Ethernet frame; `None` when the frame carries none.
#[must_use]
pub fn mirrored_frame(frame: &[u8]) -> Option<&[u8]> {
    let (GRE, at) = Layers::of(frame)?.transport(frame)? else {
        return None;
    };
    frame_behind(frame, &GreHeader::at(frame, at)?)
}

/// The mirrored frame behind a GRE header.
pub(crate) fn frame_behind<'a>(frame: &'a [u8], gre: &GreHeader) -> Option<&'a [u8]> {
    let header = match gre.protocol {
        TYPE_1_OR_2 if !gre.has_sequence => 0,
        TYPE_1_OR_2 if version(frame, gre.end)? == 1 => 8,
        TYPE_3 if version(frame, gre.end)? == 2 => type_3_bytes(frame, gre.end)?,
        _ => return None,
    };
    frame.get(gre.end + header..)
}

fn version(frame: &[u8], at: usize) -> Option<u8> {
    Some(frame.get(at)? >> 4)
}

/// Length of a header of type III. `None` when its frame type is not Ethernet, but for example a bare IP packet.
fn type_3_bytes(frame: &[u8], at: usize) -> Option<usize> {
    let flags = be16(frame, at + 10)?;
    let has_platform_subheader = flags & 1 != 0;
    (flags & 0x7c00 == 0).then_some(if has_platform_subheader { 20 } else { 12 })
}

#[cfg(test)]
mod tests;
