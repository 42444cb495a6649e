//! Reads causes from the sentences of programs up to 0.3.0, which report no typed cause.
//!
//! The words here are copies of the released ones, so they stay as they are when a message is reworded. Other modules may
//! decide by Trawl's own words only where these are a format: the comments of capture files and the messages of audit
//! records, which `trawl-artifact` defines, and the denials of the admission policies for tickets.

use crate::FlowArchiveCause;
use crate::gateway::RefusalReason;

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

/// The reason of a gateway's refusal that has no header with one.
#[must_use]
pub fn refusal_reason(message: &str) -> Option<RefusalReason> {
    match message {
        "the ticket was created before this gateway was ready for it; try again with a new one" => {
            Some(RefusalReason::EarlyTicket)
        }
        "path not found" => Some(RefusalReason::UnknownPath),
        _ => message
            .contains("not a parameter of")
            .then_some(RefusalReason::UnknownParameter),
    }
}

/// Whether an operator has refused a webhook call for lack of proof. The API server passes on only the text of the refusal,
/// so later operators must keep these words too.
#[must_use]
pub fn lacks_proof(failed_call: &str) -> bool {
    failed_call.contains("no proof")
}
