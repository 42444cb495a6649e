//! Classic pcap (draft-ietf-opsawg-pcap).

use std::io::Read;

use super::{Packet, ReadError, Source};
use crate::TimestampResolution;
use crate::block::{ByteOrder, MAX_BLOCK};

/// What the first four bytes say.
#[derive(Clone, Copy)]
pub(super) struct Variant {
    order: ByteOrder,
    resolution: TimestampResolution,
    /// Bytes between the usual head of a record and its packet.
    extra_bytes: u32,
}

/// The variant of a file that begins with these bytes.
pub(super) fn recognise(magic: [u8; 4]) -> Option<Variant> {
    [ByteOrder::Little, ByteOrder::Big].into_iter().find_map(|order| {
        let (digits, extra_bytes) = match order.u32(&magic, 0) {
            0xA1B2_C3D4 => (6, 0),
            0xA1B2_3C4D => (9, 0),
            // "Modified" pcap, which FRITZ!Box routers write, adds interface, protocol and packet type.
            0xA1B2_CD34 => (6, 8),
            _ => return None,
        };
        Some(Variant {
            order,
            resolution: TimestampResolution::Decimal(digits),
            extra_bytes,
        })
    })
}

/// What the file header says about all packets.
pub(super) struct FileHeader {
    link_type: u16,
    variant: Variant,
}

impl FileHeader {
    /// Reads the header after its first 12 bytes.
    pub(super) fn read(source: &mut Source<impl Read>, variant: Variant) -> Result<Self, ReadError> {
        let rest = source.append(12, Vec::new())?;
        source.order = variant.order;
        source.at = 24;
        Ok(Self {
            // The upper half says whether frames end in a frame check sequence.
            link_type: variant.order.u32(&rest, 8) as u16,
            variant,
        })
    }

    pub(super) fn next_packet(&self, source: &mut Source<impl Read>) -> Result<Option<Packet>, ReadError> {
        let Some(head) = source.head::<16>()? else {
            return Ok(None);
        };
        let word = |at| source.order.u32(&head, at);
        let (seconds, fraction, captured, wire_length) = (word(0), word(4), word(8), word(12));
        if captured > MAX_BLOCK {
            return Err(source.damaged("its length is larger than any packet"));
        }
        source.append(self.variant.extra_bytes, Vec::new())?;
        let data = source.append(captured, Vec::new())?;
        source.at += 16 + u64::from(self.variant.extra_bytes + captured);
        let fraction = self.variant.resolution.nanoseconds(fraction.into(), 0);
        Ok(Some(Packet {
            link_type: self.link_type,
            wire_length: wire_length.max(captured),
            data,
            time_ns: fraction.map(|ns| u64::from(seconds) * 1_000_000_000 + ns),
            comment: None,
        }))
    }
}
