//! Finishes what a node leaves to its NIC: checksums and TCP segmentation. AF_PACKET sees frames before the NIC does,
//! and an analyzer has to see them as they are on the wire.

mod headers;
mod segments;
#[cfg(test)]
mod tests;

use trawl_inspection::checksums::sum;

use headers::{Headers, UDP};
use segments::cut;

const ETHERNET_HEADER: usize = 14;

/// Passes the frames that the wire carries for this one to `each`. They are built in `buffer`.
pub(super) fn finish(frame: &[u8], mtu: usize, buffer: &mut Vec<u8>, mut each: impl FnMut(&[u8])) {
    let Some(transport) = Headers::read(frame).map(|headers| headers.transport) else {
        return each(frame);
    };
    let mut emit = |parts: &mut dyn Iterator<Item = &[u8]>| {
        buffer.clear();
        parts.for_each(|part| buffer.extend_from_slice(part));
        let checksum = match !sum(&buffer[transport.at..]) {
            0 if transport.protocol == UDP => 0xffff,
            checksum => checksum,
        };
        let at = transport.at + transport.checksum_offset();
        buffer[at..at + 2].copy_from_slice(&checksum.to_be_bytes());
        each(buffer);
    };
    match (frame.len() > mtu + ETHERNET_HEADER)
        .then(|| cut(frame, mtu))
        .flatten()
    {
        Some(segments) => segments
            .iter()
            .for_each(|segment| emit(&mut segment.parts(frame))),
        None => emit(&mut std::iter::once(frame)),
    }
}
