//! Chooses the capture for a transcript, and makes a temporary one if none is good enough.

use jiff::{SignedDuration, Timestamp};
use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_client::Failure;
use trawl_client::capture::for_record::{Plan, Reach, RecordFlow, Source};
use trawl_transcript::Transcript;

use crate::capture_row::{CaptureRow, is_in_progress};
use crate::cluster::LiveCluster;
use crate::cut;
use crate::download::{FileState, has_artifact};
use crate::pages::captures::newest_first;
use crate::pages::transcript::TranscriptQuery;
use crate::record_captures::captures_of;

/// A younger file is not fetched anew, although its flow goes on.
const FRESH_FOR: SignedDuration = SignedDuration::from_secs(10);
/// A flow without connections counts as ended after a silence of this length.
const SILENCE: SignedDuration = SignedDuration::from_secs(60);

const TCP: u8 = 6;

/// The name of the capture for a transcript: the best one that exists and is current, or else a new one.
pub async fn capture_for(
    cluster: &LiveCluster,
    query: &TranscriptQuery,
    nonce: u32,
) -> Result<String, Failure> {
    // A later click on the same page must get another name.
    let nonce = nonce.wrapping_add((Timestamp::now().as_second() / FRESH_FOR.as_secs()) as u32);
    if !query.is_in_context() {
        return capture_of_flow(cluster, query, nonce).await;
    }
    let now = Timestamp::now();
    if newest(cluster, |row| row.summary.has_whole_flow_of(&query.id, now)).is_none() {
        return capture_of_context(cluster, query, nonce).await;
    }
    let alone = TranscriptQuery {
        alert: String::new(),
        ..query.clone()
    };
    capture_of_flow(cluster, &alone, nonce).await
}

/// The query names the capture that the record's page has ranked first, if any.
async fn capture_of_flow(
    cluster: &LiveCluster,
    query: &TranscriptQuery,
    nonce: u32,
) -> Result<String, Failure> {
    if is_current(cluster, query, &query.name).await {
        return Ok(query.name.clone());
    }
    let context = match cut::record(cluster, cut::parse_id(&query.id)?).await {
        Err(_) if !query.name.is_empty() => return Ok(query.name.clone()),
        found => found?,
    };
    let plan = cut::plan(cluster, &context, None).await;
    let (flow, listing) = (
        RecordFlow::new(&context, Timestamp::now()),
        cluster.captures.snapshot(),
    );
    let captures = captures_of(&listing, &flow);
    if let Some(Source::Existing(best)) = flow.best_source(&captures, plan.as_ref().ok()) {
        // The flow may have grown, but a new capture must not have less of the earlier packets.
        let is_as_good = |plan: &Plan| {
            (plan.reach == Reach::Whole || best.is_from_archive && plan.is_known_to_be_archived())
                && (best.is_temporary || !flow.was_tried(&captures, plan))
        };
        if !plan.as_ref().is_ok_and(is_as_good) || is_current(cluster, query, &best.name).await {
            return Ok(best.name.clone());
        }
    }
    // The page of the earlier capture says what that capture lacks.
    let earlier = flow.best(&captures).map(|capture| capture.name.clone());
    let created = async { create(cluster, query, plan?, nonce).await };
    created.await.or_else(|failure| earlier.ok_or(failure))
}

/// One export of an alert's context serves all flows in that context.
async fn capture_of_context(
    cluster: &LiveCluster,
    query: &TranscriptQuery,
    nonce: u32,
) -> Result<String, Failure> {
    let now = Timestamp::now();
    let earlier = newest(cluster, |CaptureRow { summary, .. }| {
        let is_wanted =
            |record: &String| *record == query.id || summary.is_temporary && *record == query.alert;
        summary.has_context && summary.record.as_ref().is_some_and(is_wanted) && summary.is_usable(now)
    });
    if let Some(name) = &earlier
        && is_current(cluster, query, name).await
    {
        return Ok(name.clone());
    }
    let created = async {
        let alert = cut::record(cluster, cut::parse_id(&query.alert)?).await?;
        let plan = cut::plan(cluster, &alert, None).await?;
        match earlier.is_none() || plan.is_known_to_be_archived() {
            true => create(cluster, query, plan, nonce).await,
            false => Err(Failure::new(plan.verdict)),
        }
    };
    created.await.or_else(|failure| earlier.ok_or(failure))
}

async fn create(
    cluster: &LiveCluster,
    query: &TranscriptQuery,
    mut plan: Plan,
    nonce: u32,
) -> Result<String, Failure> {
    if !query.alert.is_empty() {
        plan.add_context();
    }
    plan.make_temporary();
    let name = cut::job_name("look", cut::parse_id(query.captured_record())?, nonce);
    cut::create(cluster, plan, name, None).await
}

fn newest(cluster: &LiveCluster, wanted: impl Fn(&CaptureRow) -> bool) -> Option<String> {
    let listing = cluster.captures.snapshot().ok()?;
    newest_first(&listing, wanted).first().map(|row| row.name.clone())
}

async fn is_current(cluster: &LiveCluster, query: &TranscriptQuery, name: &str) -> bool {
    match cluster.job(name).await {
        Ok(Some(job)) => !needs_another(cluster, query, &job).await,
        _ => false,
    }
}

/// Downloads the capture to learn whether its flow may have grown.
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

/// `find` reads the file, and returns `None` if the file lacks the flow.
fn may_have_grown(
    manifest: &Manifest,
    query: &TranscriptQuery,
    find: impl FnOnce() -> Option<Transcript>,
) -> bool {
    if query.is_in_context() {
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
