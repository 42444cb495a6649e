//! `trawlctl capture`: jobs in the cluster.

pub(crate) mod adopt;
mod create;
mod delete;
mod for_pod;
pub mod for_record;
mod legal_hold;
mod list;
mod observation_file;
mod printable;
mod summary;
mod watch;

pub use adopt::adopt;
pub use create::create;
pub use delete::delete;
pub use legal_hold::legal_hold;
pub use list::{list, list_warning, states, summaries};
pub use summary::{CaptureSummary, flow_in_context};
pub use watch::{NO_PACKETS, follow, is_empty, waiting_for, watch};

/// The event that triggered a capture, or that a person requested it for.
pub fn event_of(spec: &trawl_api::CaptureJobSpec) -> Option<&trawl_api::TriggerSnapshot> {
    spec.trigger.as_ref().or(spec.for_event.as_deref())
}

/// The end of the window and the later start of the capture, if the capture was read from the history after its window.
pub fn times_of_the_past(status: &trawl_api::CaptureJobStatus) -> Option<(jiff::Timestamp, jiff::Timestamp)> {
    let (ended, started) = (status.capture_ended_at.as_ref()?.0, status.started_at.as_ref()?.0);
    (ended < started).then_some((ended, started))
}
