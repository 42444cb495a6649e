//! The temporary captures of transcripts: when a new one is made, and how its packets are kept.

use jiff::{SignedDuration, Timestamp};
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use trawl_api::limits::RETENTION;
use trawl_api::{CaptureJob, JobPhase};
use trawl_artifact::manifest::Manifest;
use trawl_client::Failure;
use trawl_client::connect::api_failure;
use trawl_search::filter::Id;
use trawl_transcript::Transcript;

use crate::capture_row::{CaptureRow, is_in_progress};
use crate::cluster::LiveCluster;
use crate::connection::Connection;
use crate::cut::{self, CaptureOptions};
use crate::download::{FileState, has_artifact};
use crate::pages::captures::newest_first;
use crate::pages::transcript::TranscriptQuery;

/// A younger file is not fetched anew, although its flow goes on.
const FRESH_FOR: SignedDuration = SignedDuration::from_secs(10);
/// A flow without connections counts as ended after so long a silence.
const SILENCE: SignedDuration = SignedDuration::from_secs(60);

const TCP: u8 = 6;

/// The name of the capture for a transcript: one that exists and is current, or else a new one. The one that the query
/// names is the first choice.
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
        .or_else(|| newest_temporary_capture(cluster, query));
    let job = match &existing {
        Some(name) => cluster.job(name).await.ok().flatten(),
        None => None,
    };
    if let (Some(name), Some(job)) = (&existing, &job)
        && !needs_another(cluster, query, job).await
    {
        return Ok(name.clone());
    }
    // A later click on the same page must get another name.
    let period = (Timestamp::now().as_second() / FRESH_FOR.as_secs()) as u32;
    let replaces = job.is_some_and(|job| has_artifact(&job, Timestamp::now()));
    let created = cut::create(
        cluster,
        id,
        nonce.wrapping_add(period),
        CaptureOptions {
            with_context: !query.alert.is_empty(),
            is_temporary: true,
            replaces,
            ..CaptureOptions::default()
        },
    )
    .await;
    // The page of the earlier capture says what it lacks.
    created.or_else(|failure| existing.ok_or(failure))
}

/// Keeps the packets of a temporary capture as evidence, and returns the name of the capture that has them. Only a
/// retention administrator may keep the file itself, so other users get the packets from the sensor again.
pub async fn keep_as_evidence(
    cluster: &LiveCluster,
    name: &str,
    id: Id,
    nonce: u32,
) -> Result<String, Failure> {
    let (job, connection) = (cluster.job(name).await.ok().flatten(), &cluster.connection);
    let stored = job.as_ref().filter(|job| has_artifact(job, Timestamp::now()));
    let deadline = stored.and_then(|job| job.status.as_ref()?.retention_deadline.as_ref());
    let advice = deadline.map(|deadline| {
        format!(
            "the temporary capture {name} has the packets until {:.0}; download it before that, or have a retention \
             administrator run: kubectl -n {} patch capturejob {name} --type merge -p '{}'",
            deadline.0,
            connection.namespace,
            longest_retention()
        )
    });
    let with_advice = |failure: Failure| match &advice {
        Some(advice) => failure.hint(advice),
        None => failure,
    };
    if let Some(job) = stored
        && (!job.is_temporary() || extend_retention(connection, name).await.map_err(with_advice)?)
    {
        return Ok(name.into());
    }
    let with_context = job.as_ref().is_none_or(|job| job.spec.has_context());
    // The flow history may have moved on, and a full archive evicts contexts first.
    let warning = (advice.as_ref().filter(|_| with_context))
        .map(|advice| format!("the context was read again; in case this file lacks a flow, {advice}"));
    let options = CaptureOptions {
        with_context,
        replaces: stored.is_some(),
        warning,
        ..CaptureOptions::default()
    };
    cut::create(cluster, id, nonce, options)
        .await
        .map_err(with_advice)
}

fn longest_retention() -> serde_json::Value {
    json!({"spec": {"retention": RETENTION.max_text}})
}

/// Gives a capture the longest retention. Returns `false` if RBAC or the webhook does not allow that.
async fn extend_retention(connection: &Connection, name: &str) -> Result<bool, Failure> {
    if !connection.may("patch", "capturejobs", Some(name)).await {
        return Ok(false);
    }
    let jobs = Api::<CaptureJob>::namespaced(connection.client(), &connection.namespace);
    let patch = Patch::Merge(longest_retention());
    match jobs.patch(name, &PatchParams::default(), &patch).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if matches!(status.code, 400 | 403 | 422) => Ok(false),
        Err(error) => Err(api_failure(
            "the capture was not kept",
            &connection.namespace,
            &error,
        )),
    }
}

fn newest_temporary_capture(cluster: &LiveCluster, query: &TranscriptQuery) -> Option<String> {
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
async fn needs_another(cluster: &LiveCluster, query: &TranscriptQuery, job: &CaptureJob) -> bool {
    let now = Timestamp::now();
    let status = job.status.clone().unwrap_or_default();
    if !has_artifact(job, now) {
        return !is_in_progress(status.phase);
    }
    let is_fresh = status
        .completed_at
        .is_none_or(|end| now.duration_since(end.0) < FRESH_FOR);
    if is_fresh || cluster.read_packets(job.clone()).await.is_err() {
        return false;
    }
    let (FileState::Read(view, file), Ok(selection)) = (cluster.file_state(job), query.selection()) else {
        return false;
    };
    let find = || tokio::task::block_in_place(|| Transcript::find(&*file, &selection)).ok();
    view.manifest()
        .is_some_and(|manifest| may_have_grown(manifest, query, find))
}

/// `find` reads the file, and returns `None` if that lacks the flow.
fn may_have_grown(
    manifest: &Manifest,
    query: &TranscriptQuery,
    find: impl FnOnce() -> Option<Transcript>,
) -> bool {
    if query.captured_record() != query.id {
        return manifest.context.as_ref().is_some_and(|context| {
            let is_later = query
                .time
                .is_some_and(|time| time > context.until - SignedDuration::from_secs(1));
            context.until < context.requested_until && (is_later || find().is_none_or(|found| found.is_open))
        });
    }
    if let Some(part) = manifest.archive {
        return !part.flow_ended && part.unfollowed.is_none();
    }
    match find() {
        Some(found) if found.flow.protocol == TCP => found.is_open,
        _ => manifest
            .last_packet
            .is_none_or(|last| manifest.ended_at.duration_since(last) < SILENCE),
    }
}
