//! Reconciles CaptureJobs: gathers facts, decides, applies the decision.

mod apply;
mod create;
mod facts;
mod finalizer;
mod gather;
pub mod job;
mod reconcile;

pub use reconcile::reconcile;
