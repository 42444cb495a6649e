//! Reads causes from the sentences of programs up to 0.3.0, which report no typed cause.
//!
//! No other module may decide by Trawl's own words. The words here are copies of the released ones, so they stay as they
//! are when a message is reworded.

use crate::FlowArchiveCause;

/// The cause of an archive's problem, as a sensor or its capture daemon has worded it.
#[must_use]
pub fn archive_cause(problem: &str) -> FlowArchiveCause {
    if problem.contains("cannot be read") || problem.contains("hangs") {
        FlowArchiveCause::Unreadable
    } else if problem.starts_with("the history did not have the packets of a recent event") {
        FlowArchiveCause::HistoryMiss
    } else if problem.starts_with("the flow of a recent event was not stored") {
        FlowArchiveCause::NotStored
    } else if problem.starts_with("alerts were not archived while the sensor waited") {
        FlowArchiveCause::AlertsSkipped
    } else {
        FlowArchiveCause::Other
    }
}
