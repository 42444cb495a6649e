//! Analyzer feeds: a copy of the traffic, written into rings in shared memory or sent into a veth.

pub(crate) mod direct;
mod offload;
mod pending;
mod preparation;
mod rings;
mod router;
mod selection;
pub(crate) mod sender;
pub(crate) mod sink;
mod veth;

pub use preparation::Selected;
pub use rings::RingOutput;
pub use selection::Selection;
pub use trawl_inspection::Reader;
pub use veth::{FeedError, TapLink, Veth, clean_leftovers};

use crate::buffers::batch::BatchedPacket;
use crate::ring::queue::Frame;

/// Where a feed sends frames. Used by one thread.
pub trait FeedOutput: Send {
    /// Sends packets in order. Never waits for the reader: what the reader has no room for is dropped.
    fn send(&mut self, packets: &[BatchedPacket<'_>]) -> SendReport;

    /// Called about once a second while there is nothing to send, so that a missing reader is noticed before the next frame
    /// arrives. An output that buffers frames can send them here.
    fn idle(&mut self) -> SendReport {
        SendReport::default()
    }
}

/// Result of sending packets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SendReport {
    /// Frames that were sent.
    pub packets: u64,
    /// The bytes of the frames that were sent.
    pub bytes: u64,
    /// Frames that were dropped, mostly because the reader had no room.
    pub dropped: u64,
    /// Frames that the filter of the feed did not match.
    pub filtered: u64,
    /// Frames beyond the cut-off of their flow.
    pub cut_off: u64,
    /// Frames that were left out as encrypted bulk.
    pub encrypted: u64,
    /// Datagrams of TZSP and of unwrapped tunnels that gave no frame, because they were damaged or lacked a fragment.
    pub tzsp_errors: u64,
    /// TCP segments that were left out for a wrong checksum.
    pub wrong_checksums: u64,
    /// The current problem, if any.
    pub problem: Option<String>,
}

#[inline]
fn frame_of<'a>(batched: &BatchedPacket<'a>) -> Frame<'a> {
    Frame {
        bytes: batched.bytes(),
        wire_length: batched.packet.wire_length,
        stamp_ns: batched.packet.stamp_ns,
        unfinished_checksum: batched.packet.unfinished_checksum,
    }
}
