//! Reconciles NetworkTaps: gathers facts, decides, applies the decision.

mod applied;
mod apply;
mod facts;
mod gather;
mod pod;
mod reconcile;
pub mod revision;
mod site;
mod workload;

pub use applied::AppliedGenerations;
pub use reconcile::reconcile;
