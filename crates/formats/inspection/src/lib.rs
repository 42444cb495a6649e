//! Prepares frames so that an analyzer inspects what the receiver got, on a link and from a file.
#![forbid(unsafe_code)]

pub mod bridge;
pub mod checksums;
pub mod gaps;
mod pipeline;
mod quic;
pub mod tunnels;

pub use bridge::{Cut, is_invented};
pub use pipeline::{Counts, Pipeline, Reader};
pub use quic::MAX_ADDED_BYTES;

/// An Ethernet frame on its way to an analyzer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    pub bytes: &'a [u8],
    pub wire_length: u32,
    pub stamp_ns: u64,
}
