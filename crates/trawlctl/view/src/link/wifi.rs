//! Data frames of IEEE 802.11 that are not encrypted.

use super::{Frame, le16, le32, llc};

/// Bits of the frame control field.
const VERSION_AND_TYPE: u16 = 0x000F;
const TYPE_DATA: u16 = 0x0008;
const NO_DATA: u16 = 0x0040;
const QOS: u16 = 0x0080;
const TO_DS: u16 = 0x0100;
const FROM_DS: u16 = 0x0200;
const PROTECTED: u16 = 0x4000;
const HT_CONTROL: u16 = 0x8000;
/// In the QoS control field: the frame aggregates several packets.
const A_MSDU: u16 = 0x0080;
/// In the sequence control field.
const FRAGMENT_NUMBER: u16 = 0x000F;

/// A frame after a radiotap header (radiotap.org).
pub fn radiotap(data: &[u8]) -> Option<Frame<'_>> {
    let (header, frame) = data.split_at_checked(le16(data, 2)?.into())?;
    data_frame(frame, is_padded(header).unwrap_or(false))
}

/// Whether the driver has aligned the body of the frame to four bytes.
fn is_padded(header: &[u8]) -> Option<bool> {
    const HAS_TIMER: u32 = 1;
    const HAS_FLAGS: u32 = 2;
    const HAS_NEXT_BITMAP: u32 = 1 << 31;
    const DATA_PAD: u8 = 0x20;
    let (present, mut at) = (le32(header, 4)?, 8_usize);
    while le32(header, at - 4)? & HAS_NEXT_BITMAP != 0 {
        at += 4;
    }
    if present & HAS_TIMER != 0 {
        at = at.next_multiple_of(8) + 8;
    }
    Some(present & HAS_FLAGS != 0 && header.get(at)? & DATA_PAD != 0)
}

pub fn data_frame(frame: &[u8], is_padded: bool) -> Option<Frame<'_>> {
    let control = le16(frame, 0)?;
    let has = |bit| control & bit != 0;
    let is_later_fragment = le16(frame, 22)? & FRAGMENT_NUMBER != 0;
    if control & VERSION_AND_TYPE != TYPE_DATA || has(NO_DATA | PROTECTED) || is_later_fragment {
        return None;
    }
    let (destination, source, mut body) = match (has(TO_DS), has(FROM_DS)) {
        (false, false) => (4, 10, 24_usize),
        (false, true) => (4, 16, 24),
        (true, false) => (16, 10, 24),
        (true, true) => (16, 24, 30),
    };
    if has(QOS) {
        if le16(frame, body)? & A_MSDU != 0 {
            return None;
        }
        body += if has(HT_CONTROL) { 6 } else { 2 };
    }
    let body = if is_padded { body.next_multiple_of(4) } else { body };
    let mut bytes = llc(frame.get(body..)?)?.bytes.into_owned();
    bytes[..6].copy_from_slice(&frame[destination..][..6]);
    bytes[6..12].copy_from_slice(&frame[source..][..6]);
    Some(Frame {
        bytes: bytes.into(),
        has_addresses: true,
    })
}
