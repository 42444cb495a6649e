//! Leader election with a Lease of `coordination.k8s.io`.
//!
//! Only the leader may write. The [`Fence`] checks that before each request by the monotonic clock of this machine, so that a
//! process that was suspended cannot write after another one took over. Clocks of different machines are never compared.

mod candidate;
mod elect;
mod fence;
mod leader;

pub use candidate::Candidate;
pub use elect::{Elector, LeaseTiming, ObservedLease, Step};
pub use fence::{Fence, NotLeading, fenced};
pub use leader::Leader;
