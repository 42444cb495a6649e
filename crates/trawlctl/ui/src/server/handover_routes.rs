//! The routes of a handover: the form, the progress, and the download. None needs a script.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use http::{HeaderMap, StatusCode, header};
use maud::Markup;
use trawl_client::Failure;
use trawl_client::search::timeline::RecordTimeline;
use trawl_events::Observation;
use trawl_events::details::Details;

use super::cluster_routes::{AppState, page};
use super::search_routes::refuse_prefetch;
use super::{CHUNK_BYTES, attachment, respond};
use crate::cluster::LiveCluster;
use crate::cut;
use crate::handover::request::HandoverForm;
use crate::handover::runs::{Run, Runs};
use crate::html::Tab;
use crate::pages::handover;

/// How long the form waits for the alerts that it offers.
const NEARBY_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_NEARBY: usize = 15;

pub fn routes() -> Router<AppState> {
    Router::new()
        .route("/handover", get(show_form).post(start))
        .route("/handover-progress", get(progress))
        .route("/save-handover", post(save))
        .layer(Extension(Arc::new(Runs::default())))
}

/// The run that a query names.
fn find(runs: &Runs, query: Option<&str>) -> Option<Arc<Run>> {
    runs.get(query?.strip_prefix("run=")?.parse().ok()?)
}

async fn show_form(
    State(cluster): State<AppState>,
    Extension(runs): Extension<Arc<Runs>>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    // The other alerts come from a search, which the ledger records.
    if let Some(refusal) = refuse_prefetch(&headers) {
        return refusal;
    }
    let mut form = match find(&runs, query.as_deref()) {
        Some(run) => run.form.clone(),
        None => HandoverForm::parse(&query.unwrap_or_default()),
    };
    form.nonce = cut::new_nonce().to_string();
    let nearby = tokio::time::timeout(NEARBY_TIMEOUT, nearby_alerts(&cluster, &form.items)).await;
    let content = handover::form(&form, &nearby.ok().flatten().unwrap_or_default(), None);
    answer(&cluster, "Hand over", content, StatusCode::OK)
}

/// The other alerts in the timeline of the first record. The form works without them.
async fn nearby_alerts(cluster: &LiveCluster, items: &str) -> Option<Vec<Observation>> {
    let id = items.split_whitespace().next()?.parse().ok()?;
    let context = cut::record(cluster, id).await.ok()?;
    let fetch = cluster.search(async |client| RecordTimeline::fetch(&client, &context, None).await);
    let entries = fetch.await.ok()??.answer.entries.into_iter();
    let records = entries.map(|entry| entry.observation);
    let alerts = records
        .filter(|record| matches!(record.details, Details::Signature(_)) && !items.contains(&record.id));
    Some(alerts.take(MAX_NEARBY).collect())
}

async fn start(
    State(cluster): State<AppState>,
    Extension(runs): Extension<Arc<Runs>>,
    body: String,
) -> Response {
    let form = HandoverForm::parse(&body);
    match runs.start(cluster.clone(), &form) {
        Ok(run) => Redirect::to(&format!("handover-progress?run={run}")).into_response(),
        Err(failure) => refusal(&cluster, &form, &failure),
    }
}

async fn progress(
    State(cluster): State<AppState>,
    Extension(runs): Extension<Arc<Runs>>,
    RawQuery(query): RawQuery,
) -> Response {
    let Some(run) = find(&runs, query.as_deref()) else {
        return gone(&cluster);
    };
    match run.outcome.get() {
        None => {
            let content = handover::progress(&run.steps.lock(), run.download.position());
            let page = answer(&cluster, "Preparing the archive", content, StatusCode::OK);
            ([(header::REFRESH, "1")], page).into_response()
        }
        Some(Ok(archive)) => {
            let content = handover::ready(&archive.caveats, run.id);
            answer(&cluster, "The archive is ready", content, StatusCode::OK)
        }
        Some(Err(failure)) => refusal(&cluster, &run.form, failure),
    }
}

async fn save(
    State(cluster): State<AppState>,
    Extension(runs): Extension<Arc<Runs>>,
    RawQuery(query): RawQuery,
) -> Response {
    let run = find(&runs, query.as_deref());
    let Some(Ok(archive)) = run.as_ref().and_then(|run| run.outcome.get()) else {
        return gone(&cluster);
    };
    // Reads by offset, because two downloads share the file.
    let chunks = futures::stream::try_unfold((archive.file.clone(), 0), async |(file, offset)| {
        let mut chunk = vec![0; CHUNK_BYTES];
        let count = tokio::task::block_in_place(|| file.read_at(&mut chunk, offset))?;
        chunk.truncate(count);
        io::Result::Ok((count > 0).then_some((chunk, (file, offset + count as u64))))
    });
    let length = (archive.file.metadata().ok()).map(|found| [(header::CONTENT_LENGTH, found.len())]);
    (length, attachment(&archive.name, Body::from_stream(chunks))).into_response()
}

fn gone(cluster: &LiveCluster) -> Response {
    let failure = Failure::new("later handovers have replaced this one").hint("hand the records over again");
    refusal(cluster, &HandoverForm::default(), &failure)
}

fn refusal(cluster: &LiveCluster, form: &HandoverForm, failure: &Failure) -> Response {
    let content = handover::form(form, &[], Some(failure));
    answer(cluster, "No archive", content, StatusCode::UNPROCESSABLE_ENTITY)
}

fn answer(cluster: &LiveCluster, title: &str, content: Markup, status: StatusCode) -> Response {
    respond(
        &page(cluster, Tab::Captures, title, content).with_status(status),
        false,
    )
}
