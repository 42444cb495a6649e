//! The rows of the captures that have the flow of a record.

use trawl_client::capture::CaptureSummary;
use trawl_client::capture::for_record::RecordFlow;

use crate::capture_row::CaptureRow;
use crate::pages::captures::newest_first;
use crate::watch::{Listing, Snapshot};

/// The newest comes first.
pub fn rows_of<'a>(listing: &'a Listing<CaptureRow>, flow: &RecordFlow<'_>) -> Vec<&'a CaptureRow> {
    newest_first(listing, |row| flow.has(&row.summary))
}

/// Empty if the user may not list captures.
pub fn captures_of<'a>(captures: &'a Snapshot<CaptureRow>, flow: &RecordFlow<'_>) -> Vec<&'a CaptureSummary> {
    let rows = captures.iter().flat_map(|listing| rows_of(listing, flow));
    rows.map(|row| &row.summary).collect()
}
