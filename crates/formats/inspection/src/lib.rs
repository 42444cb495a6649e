//! Prepares frames so that an analyzer inspects what the receiver got, on a link and from a file.
#![forbid(unsafe_code)]

pub mod bridge;
pub mod checksums;
pub mod gaps;
mod numbers;
mod pipeline;
mod quic;
pub mod tunnels;

pub use bridge::Cut;
pub use pipeline::{Counts, Pipeline, Reader};
pub use quic::MAX_ADDED_BYTES;

/// Whether Trawl has invented this frame for Suricata, or its outermost packet. It is no evidence.
#[must_use]
pub fn is_invented(frame: &[u8]) -> bool {
    bridge::is_invented(frame) || quic::is_wrapper(frame)
}

/// An Ethernet frame on its way to an analyzer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    pub bytes: &'a [u8],
    pub wire_length: u32,
    pub stamp_ns: u64,
}
