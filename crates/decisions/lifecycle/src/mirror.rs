//! PortMirror: what to read, record and write next, and what the status shows.
//!
//! A reconciliation calls [`decide`], takes the [`Step`], adds its result to the [`MirrorFacts`], and repeats. A change
//! goes: read, intent into the ledger, managed ports into the status, write, read back, outcome into the ledger. So after
//! a crash at any point, the status has what a deletion must undo.

mod change;
mod contention;
pub mod counters;
mod decide;
mod facts;
pub mod plan;
mod status;
mod switch;
#[cfg(test)]
mod tests;

pub use change::{ChangeRecord, Stage};
pub use decide::{Step, decide};
pub use facts::{Attempt, MirrorFacts, Problem, owns_device};
pub use switch::{Identity, Port, Switch};
