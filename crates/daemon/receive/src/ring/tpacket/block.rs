//! Reads the frames in a block of a `TPACKET_V3` ring, as plain bytes: no `unsafe`, and a wrong header
//! yields no bytes.

use std::mem::offset_of;

use crate::ring::queue::Frame;

const TAG: usize = 4;
const ADDRESSES: usize = 12;
const HEADER: usize = offset_of!(libc::tpacket_block_desc, hdr);
const VARIANT: usize = offset_of!(libc::tpacket3_hdr, hv1);
/// Free bytes before each frame, into which its addresses move when a VLAN tag is inserted.
pub(super) const RESERVE: usize = 16;

/// Passes the frames of a block to `each`, with the VLAN tags that the kernel moved into metadata.
#[inline]
pub(super) fn visit(block: &mut [u8], mut each: impl FnMut(Frame<'_>)) {
    let word = |at: usize| u32_at(block, HEADER + at).unwrap_or(0);
    let frames = word(offset_of!(libc::tpacket_hdr_v1, num_pkts));
    let mut at = word(offset_of!(libc::tpacket_hdr_v1, offset_to_first_pkt)) as usize;
    for _ in 0..frames {
        let Some(mut packet) = Packet::read(block, at) else {
            return;
        };
        if packet.status & libc::TP_STATUS_VLAN_VALID != 0 {
            packet.insert_tag(block);
        }
        each(packet.frame(block));
        if packet.next == 0 {
            return;
        }
        at += packet.next;
    }
}

/// A frame in a block (`tpacket3_hdr`).
struct Packet {
    /// Offset of its header.
    at: usize,
    /// Distance to the next header; 0 in the last one.
    next: usize,
    stamp_ns: u64,
    kept: usize,
    length: u32,
    /// Distance from the header to the frame.
    start: usize,
    status: u32,
}

impl Packet {
    /// Reads the header at this offset.
    #[inline]
    fn read(block: &[u8], at: usize) -> Option<Self> {
        let header = block.get(at..)?;
        let word = |at| u32_at(header, at);
        let seconds = u64::from(word(offset_of!(libc::tpacket3_hdr, tp_sec))?);
        Some(Self {
            at,
            next: word(offset_of!(libc::tpacket3_hdr, tp_next_offset))? as usize,
            stamp_ns: seconds * 1_000_000_000 + u64::from(word(offset_of!(libc::tpacket3_hdr, tp_nsec))?),
            kept: word(offset_of!(libc::tpacket3_hdr, tp_snaplen))? as usize,
            length: word(offset_of!(libc::tpacket3_hdr, tp_len))?,
            start: usize::from(u16_at(header, offset_of!(libc::tpacket3_hdr, tp_mac))?),
            status: word(offset_of!(libc::tpacket3_hdr, tp_status))?,
        })
    }

    /// The frame. It has no bytes when the header points outside of its block.
    #[inline]
    fn frame<'a>(&self, block: &'a [u8]) -> Frame<'a> {
        let start = self.at + self.start;
        Frame {
            bytes: block.get(start..start + self.kept).unwrap_or(&[]),
            wire_length: self.length,
            stamp_ns: self.stamp_ns,
            unfinished_checksum: self.status & libc::TP_STATUS_CSUMNOTREADY != 0,
        }
    }

    fn insert_tag(&mut self, block: &mut [u8]) {
        let start = self.at + self.start;
        if self.kept < ADDRESSES || self.start < TAG || start + ADDRESSES > block.len() {
            return;
        }
        let field = VARIANT + offset_of!(libc::tpacket_hdr_variant1, tp_vlan_tci);
        let tci = u32_at(block, self.at + field).unwrap_or(0) as u16;
        let field = VARIANT + offset_of!(libc::tpacket_hdr_variant1, tp_vlan_tpid);
        let known = self.status & libc::TP_STATUS_VLAN_TPID_VALID != 0;
        let tpid = u16_at(block, self.at + field).filter(|_| known).unwrap_or(0x8100);
        block.copy_within(start..start + ADDRESSES, start - TAG);
        let tag = &mut block[start - TAG + ADDRESSES..start + ADDRESSES];
        tag[..2].copy_from_slice(&tpid.to_be_bytes());
        tag[2..].copy_from_slice(&tci.to_be_bytes());
        self.start -= TAG;
        self.kept += TAG;
        self.length = self.length.saturating_add(TAG as u32);
    }
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: usize = 96;

    /// A block with one frame. Its header is at 64 and its bytes begin at 160.
    fn block(frame: &[u8], status: u32, tci: u32, tpid: u16) -> Vec<u8> {
        let mut block = vec![0; 64 + START + frame.len()];
        let mut write_u32 =
            |field: usize, value: u32| block[64 + field..68 + field].copy_from_slice(&value.to_ne_bytes());
        write_u32(offset_of!(libc::tpacket3_hdr, tp_sec), 5);
        write_u32(offset_of!(libc::tpacket3_hdr, tp_nsec), 6);
        write_u32(offset_of!(libc::tpacket3_hdr, tp_snaplen), frame.len() as u32);
        write_u32(offset_of!(libc::tpacket3_hdr, tp_len), frame.len() as u32);
        write_u32(offset_of!(libc::tpacket3_hdr, tp_status), status);
        write_u32(offset_of!(libc::tpacket3_hdr, tp_mac), START as u32);
        write_u32(VARIANT + offset_of!(libc::tpacket_hdr_variant1, tp_vlan_tci), tci);
        let at = 64 + VARIANT + offset_of!(libc::tpacket_hdr_variant1, tp_vlan_tpid);
        block[at..at + 2].copy_from_slice(&tpid.to_ne_bytes());
        block[64 + START..].copy_from_slice(frame);
        for (field, value) in [
            (offset_of!(libc::tpacket_hdr_v1, num_pkts), 1u32),
            (offset_of!(libc::tpacket_hdr_v1, offset_to_first_pkt), 64),
        ] {
            block[HEADER + field..][..4].copy_from_slice(&value.to_ne_bytes());
        }
        block
    }

    /// Bytes, length on the wire and stamp of each frame.
    fn frames(block: &mut [u8]) -> Vec<(Vec<u8>, u32, u64)> {
        let mut frames = Vec::new();
        visit(block, |frame| {
            frames.push((frame.bytes.to_vec(), frame.wire_length, frame.stamp_ns));
        });
        frames
    }

    #[test]
    fn inserts_a_stripped_vlan_tag() {
        let frame: Vec<u8> = (0..60).collect();
        let both = libc::TP_STATUS_VLAN_VALID | libc::TP_STATUS_VLAN_TPID_VALID;
        for (status, kind) in [(both, [0x88, 0xa8]), (libc::TP_STATUS_VLAN_VALID, [0x81, 0])] {
            let wanted = [&frame[..12], &kind, &[1, 0x23], &frame[12..]].concat();
            assert_eq!(
                frames(&mut block(&frame, status, 0x0123, 0x88a8)),
                [(wanted, 64, 5_000_000_006)]
            );
        }
    }

    #[test]
    fn a_header_outside_its_block_yields_no_bytes() {
        let mut block = block(&[0; 60], libc::TP_STATUS_VLAN_VALID, 1, 0);
        assert_eq!(
            frames(&mut block[..64 + START + 5]),
            [(vec![], 60, 5_000_000_006)]
        );
        assert_eq!(frames(&mut block[..70]), []);
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn random_bytes_cause_no_access_outside_the_block(
            mut block in proptest::collection::vec(proptest::prelude::any::<u8>(), 0..300),
            at in 0usize..320,
            small in proptest::prelude::any::<bool>(),
        ) {
            if small && let Some(field) = block.get_mut(at + offset_of!(libc::tpacket3_hdr, tp_mac)..) {
                // Makes small offsets likely; random ones rarely fit.
                field.iter_mut().skip(1).take(1).for_each(|b| *b = 0);
            }
            if let Some(field) = block.get_mut(HEADER + offset_of!(libc::tpacket_hdr_v1, offset_to_first_pkt)..)
                && let Some(first) = field.first_chunk_mut()
            {
                *first = (at as u32).to_ne_bytes();
            }
            let length = block.len();
            visit(&mut block, |frame| assert!(frame.bytes.len() <= length));
        }
    }
}
