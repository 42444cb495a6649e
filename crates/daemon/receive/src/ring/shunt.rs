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

/// The table of shunted flows of one queue. No call waits or enters the kernel.
pub trait Shunt {
    /// The fill of the receive ring.
    fn fill(&mut self) -> Fill;

    /// Whether [`Self::name`] would change anything. It does not if the frame's flow is named already, if another flow has
    /// its slot, or if the kernel would pass the frame.
    fn can_name(&self, frame: &Frame<'_>) -> bool;

    /// Makes the kernel drop the frames that have the tags, the addresses, the protocol and the ports of this one. Each
    /// direction is named by itself, and so are empty TCP segments. The shunt ends early with the first frame of either
    /// direction that opens or closes a connection and is newer than this one.
    fn name(&mut self, frame: &Frame<'_>) -> Option<ShuntSlot>;

    /// Ends the shunt of the flow that has this slot.
    fn lift(&mut self, slot: ShuntSlot);
}
