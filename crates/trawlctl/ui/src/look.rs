//! Chooses the capture for a transcript: one that exists and is current, or else a new, temporary one.

use jiff::{SignedDuration, Timestamp};
use trawl_api::JobPhase;
use trawl_artifact::manifest::Manifest;
use trawl_client::Failure;
use trawl_transcript::Transcript;

use crate::capture_row::{CaptureRow, is_in_progress};
use crate::cluster::LiveCluster;
use crate::cut::{self, Purpose};
use crate::download::{FileState, has_artifact};
use crate::pages::captures::newest_first;
use crate::pages::transcript::TranscriptQuery;

/// A younger file is not fetched anew, although its flow goes on.
const FRESH_FOR: SignedDuration = SignedDuration::from_secs(10);
/// A flow without connections counts as ended after so long a silence.
const SILENCE: SignedDuration = SignedDuration::from_secs(60);

const TCP: u8 = 6;

/// The name of the capture. The one that the query names is the first choice.
pub async fn capture_for(
    cluster: &LiveCluster,
    query: &TranscriptQuery,
    nonce: u32,
) -> Result<String, Failure> {
    let id = query
        .captured_record()
        .parse()
        .map_err(|error| Failure::new(format!("id: {error}")))?;
    let existing = Some(query.name.clone())
        .filter(|name| !name.is_empty())
        .or_else(|| temporary_capture(cluster, query));
    if let Some(name) = &existing
        && !needs_another(cluster, query, name).await
    {
        return Ok(name.clone());
    }
    // A later click on the same page must get another name.
    let period = (Timestamp::now().as_second() / FRESH_FOR.as_secs()) as u32;
    let job = cluster.job(existing.as_deref().unwrap_or_default()).await;
    let replaces = job.is_ok_and(|job| job.is_some_and(|job| has_artifact(&job, Timestamp::now())));
    let created = cut::create(
        cluster,
        id,
        nonce.wrapping_add(period),
        Purpose::Look { replaces },
    )
    .await;
    // The page of the earlier capture says what it lacks.
    created.or_else(|failure| existing.ok_or(failure))
}

fn temporary_capture(cluster: &LiveCluster, query: &TranscriptQuery) -> Option<String> {
    let is_usable = |row: &CaptureRow| {
        row.is_temporary
            && row.origin.observation.as_deref() == Some(query.captured_record())
            && (row.has_context || query.captured_record() == query.id)
            && (is_in_progress(row.phase) || row.phase == Some(JobPhase::Completed) && !row.is_empty)
    };
    let listing = cluster.captures.snapshot().ok()?;
    newest_first(&listing, is_usable)
        .first()
        .map(|row| row.name.clone())
}

/// Downloads the capture to find out.
async fn needs_another(cluster: &LiveCluster, query: &TranscriptQuery, name: &str) -> bool {
    let (Ok(Some(job)), now) = (cluster.job(name).await, Timestamp::now()) else {
        return true;
    };
    let status = job.status.clone().unwrap_or_default();
    if !has_artifact(&job, now) {
        return !is_in_progress(status.phase);
    }
    let is_fresh = status
        .completed_at
        .is_none_or(|end| now.duration_since(end.0) < FRESH_FOR);
    if is_fresh || cluster.read_packets(job.clone()).await.is_err() {
        return false;
    }
    let (FileState::Read(view, file), Ok(selection)) = (cluster.file_state(&job), query.selection()) else {
        return false;
    };
    let transcript = tokio::task::block_in_place(|| Transcript::find(&*file, &selection)).ok();
    view.manifest()
        .is_some_and(|manifest| may_have_grown(manifest, query, transcript.as_ref()))
}

/// `transcript` is `None` if the file lacks the flow.
fn may_have_grown(manifest: &Manifest, query: &TranscriptQuery, transcript: Option<&Transcript>) -> bool {
    if query.captured_record() != query.id {
        let is_unfinished = |found: &Transcript| found.is_open;
        return manifest.context.as_ref().is_some_and(|context| {
            let is_later = query
                .time
                .is_some_and(|time| time > context.until - SignedDuration::from_secs(1));
            context.until < context.requested_until && (is_later || transcript.is_none_or(is_unfinished))
        });
    }
    match (manifest.archive, transcript) {
        (Some(part), _) => !part.flow_ended && part.unfollowed.is_none(),
        (None, Some(found)) if found.flow.protocol == TCP => found.is_open,
        (None, _) => manifest
            .last_packet
            .is_none_or(|last| manifest.ended_at.duration_since(last) < SILENCE),
    }
}
