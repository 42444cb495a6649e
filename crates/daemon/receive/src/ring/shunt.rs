//! The shunt of a receive queue: the kernel counts and drops the flows that the receive thread names.
//!
//! A flow is named by one of its frames, and only until the end of that frame's second on the clock. So every shunt ends by
//! itself, even if the daemon hangs.

use super::queue::Frame;

/// How much of a buffer is unread. Both numbers have the same unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fill {
    pub unread: u64,
    pub capacity: u64,
}

/// The place of a named flow in the kernel's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShuntSlot(pub u32);

/// Why a flow is dropped. The kernel has a count for each reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShuntReason {
    /// The sensor cannot keep up.
    Overload,
    /// No feed, capture or store wants its frames.
    Unwanted,
}

/// The table of shunted flows of one queue. No call waits or enters the kernel.
pub trait Shunt {
    /// The fill of the receive ring.
    fn fill(&mut self) -> Fill;

    /// Whether flows may be named as [`ShuntReason::Unwanted`]. They may not if the driver would report them as lost.
    fn may_cut(&self) -> bool;

    /// Whether [`Self::name`] would change anything. It does not if the frame's flow is named already, if another flow has
    /// its slot, or if the kernel would pass the frame.
    fn can_name(&self, frame: &Frame<'_>) -> bool;

    /// Makes the kernel drop the frames that have the tags, the addresses, the protocol and the ports of this one. Each
    /// direction is named by itself, and so are empty TCP segments. The shunt ends early with the first frame of either
    /// direction that opens or closes a connection and is newer than this one.
    fn name(&mut self, frame: &Frame<'_>, reason: ShuntReason) -> Option<ShuntSlot>;

    /// Ends the shunt of the flow that has this slot.
    fn lift(&mut self, slot: ShuntSlot);
}
