//! The way of alert flows into the archive, and out of it.
//!
//! A capture for each alert would filter the whole history each time. Instead, each queue notes the flow table's hash of
//! every frame in its [`frame_index`], where one pass finds the past of many flows without touching a packet. The queue's
//! [`sink`] copies those frames, and the later ones of the flows that are followed. One [`archiver`] thread for each tap merges
//! the queues, adds what the [reader of the past](crate::past) has, and passes parts of flows to the archive.

pub(crate) mod archiver;
mod assembly;
mod context;
mod disk_queries;
mod export;
mod flow_search;
mod follower;
mod followers;
pub(crate) mod frame_index;
mod limit;
mod logged_frame;
mod look_back;
pub(crate) mod messages;
mod namer;
mod pace;
mod resolve;
mod resume;
pub(crate) mod sink;
mod start;
#[cfg(test)]
mod tests;

pub use context::export::{ExportedContext, read_context};
pub use export::export_flow;

/// Two stamps of one packet, ours and that of an analyzer with a socket of its own, differ by less than this.
const SAME_STAMP_NS: u64 = 100_000;
/// An analyzer that reads a veth feed stamps a packet up to this much later.
pub(crate) const STAMP_DELAY_NS: u64 = 500_000_000;
/// Fragments, and segments that were reordered, arrive within this time.
pub(crate) const REORDER_NS: u64 = 20_000_000;

fn proof_frame<'a>(packet: &trawl_history::Packet<'a>) -> trawl_proof::Frame<'a> {
    trawl_proof::Frame {
        stamp_ns: packet.stamp_ns,
        bytes: packet.bytes,
        wire_length: packet.wire_length,
    }
}
