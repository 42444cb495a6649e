//! Saves one HTTP body of a transcript. Its name and type never come from the packets, so no browser renders it.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::ops::ControlFlow;

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use serde::Deserialize;
use trawl_api::CaptureJob;
use trawl_client::Failure;
use trawl_transcript::{Capture, Extract, Transcript};
use trawl_view::View;

use super::file_attachment;
use crate::pages::transcript::{self, TranscriptQuery};

/// A compressed body can be far larger than its capture.
const MAX_BYTES: usize = 256 << 20;

#[derive(Deserialize)]
pub struct BodyQuery {
    body: u64,
}

pub fn save(
    query: &TranscriptQuery,
    BodyQuery { body }: BodyQuery,
    job: Option<&CaptureJob>,
    view: Option<&View>,
    capture: &dyn Capture,
) -> Response {
    let extracted = tokio::task::block_in_place(|| {
        transcript::check(job, view)?;
        extract(query, body, capture)
    });
    match extracted {
        Ok((file, true)) => file_attachment(&format!("body-{body}.bin"), file),
        Ok((file, false)) => file_attachment(&format!("body-{body}.incomplete.bin"), file),
        Err(failure) => (
            StatusCode::UNPROCESSABLE_ENTITY,
            format!("The body was not saved: {failure}.\n"),
        )
            .into_response(),
    }
}

/// The body in a temporary file, and whether it is whole.
fn extract(query: &TranscriptQuery, body: u64, capture: &dyn Capture) -> Result<(File, bool), Failure> {
    let unwritten = |error: io::Error| Failure::new(format!("cannot write a temporary file: {error}"));
    let unread = |error| Failure::new(format!("the file {error}"));
    let transcript = Transcript::find(capture, &query.selection()?).map_err(unread)?;
    let (mut file, mut size, mut written) = (tempfile::tempfile().map_err(unwritten)?, 0, Ok(()));
    let problems = transcript.extract(capture, Extract::Body(body), &mut |bytes| {
        size += bytes.len();
        written = file.write_all(bytes);
        match written.is_ok() && size <= MAX_BYTES {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    });
    let is_whole = problems.map_err(unread)?.is_empty() && transcript.damage.is_none() && size <= MAX_BYTES;
    written.and_then(|()| file.rewind()).map_err(unwritten)?;
    Ok((file, is_whole))
}
