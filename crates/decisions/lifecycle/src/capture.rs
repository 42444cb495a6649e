//! Life of a CaptureJob: Pending, Capturing, Storing, then Completed or Failed, and never back.

mod adoption;
mod archived;
mod blocked;
mod cleanup;
mod content;
mod decide;
mod decision;
mod facts;
mod failure;
pub mod one_machine;
mod readiness;
mod recording;
mod start;
mod status;
mod trigger;

#[cfg(test)]
pub(crate) mod fixture;
#[cfg(test)]
mod property_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod unavailable_tests;

pub use blocked::{audit_unavailable, job_not_created};
pub use content::event_captured;
pub use decide::decide;
pub use decision::{After, Before, Decision, Transition};
pub use facts::{
    ArtifactFact, CaptureFacts, CleanupFact, JobFact, NodeFact, ObjectsFact, RunnerFact, TapFact, TapView,
    VerifiedArtifact,
};
pub use recording::{manual_request_ns, recording};
pub use trigger::why_not_on_interface;
