//! From one click to a transcript: `follow` asks for the capture and its download, and `transcript` waits for both.

use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use http::StatusCode;
use jiff::Timestamp;
use maud::{Markup, html};
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use trawl_api::CaptureJob;
use trawl_artifact::alert_match::AlertMatch;
use trawl_client::capture::flow_in_context;

use super::{AppState, page, to_capture};
use crate::capture_row::is_in_progress;
use crate::cluster::LiveCluster;
use crate::download::{FileState, has_artifact};
use crate::html::{self, Tab};
use crate::pages::search::packets;
use crate::pages::transcript::{self, TranscriptQuery};
use crate::search_form::{Input, SearchForm, SearchPage};
use crate::server::body::{self, BodyQuery};
use crate::server::respond;
use crate::{cut, temporary_capture};

/// How long a page waits for its capture, before the page says so and reloads.
const CAPTURE_WAIT: Duration = Duration::from_secs(3);

#[derive(Deserialize)]
pub struct NewCapture {
    /// Present if a capture may be made for the record.
    nonce: Option<u32>,
}

pub async fn follow(
    State(cluster): State<AppState>,
    Query(mut query): Query<TranscriptQuery>,
    Query(new): Query<NewCapture>,
) -> Response {
    cluster.wait_until_loaded().await;
    if let Some(nonce) = new.nonce {
        match temporary_capture::capture_for(&cluster, &query, nonce).await {
            Ok(name) => query.name = name,
            Err(failure) => {
                let content = html! { (html::failure(&failure)) p { (transcript::origin(&query)) } };
                return answer(&cluster, &query, StatusCode::UNPROCESSABLE_ENTITY, content);
            }
        }
    }
    if let Ok(Some(job)) = cluster.job(&query.name).await {
        cluster.request_read(&job);
    }
    Redirect::to(&query.link()).into_response()
}

pub async fn keep(State(cluster): State<AppState>, Query(query): Query<TranscriptQuery>) -> Response {
    cluster.wait_until_loaded().await;
    match crate::keep::keep(&cluster, &query).await {
        Ok(name) => to_capture(&name),
        Err(failure) => {
            let record = SearchForm::new(SearchPage::Record).with(Input::Id, &query.id);
            let content = packets::not_created(&record.link(), Some(&query.name), &failure);
            let page = page(&cluster, Tab::Captures, "No capture", content);
            respond(&page.with_status(StatusCode::UNPROCESSABLE_ENTITY), false)
        }
    }
}

pub async fn show(State(cluster): State<AppState>, Query(mut query): Query<TranscriptQuery>) -> Response {
    cluster.wait_until_loaded().await;
    // The page of the capture says why it cannot be read.
    let Some(job) = ended_job(&cluster, &query.name).await else {
        return to_capture(&query.name);
    };
    if let Some(flow) = flow_in_context(&job).filter(|_| query.flow.is_empty()) {
        query.flow = flow.into();
    }
    let now = Timestamp::now();
    let file_state = file_state(&cluster, &job, now).await;
    if let FileState::Read(view, file) = &file_state {
        if query.needs_rule_from_record(&job) {
            query.matched = rule_of_alert(&cluster, &query).await;
        }
        let (status, content) = tokio::task::block_in_place(|| {
            transcript::content(
                &query,
                Some(&job),
                Some(view),
                &**file,
                &cluster.cut_warnings.of(&job),
            )
        });
        let content = html! { (content) (transcript::actions(&query, &job, cut::new_nonce())) };
        return answer(&cluster, &query, status, content);
    }
    let is_waiting = matches!(file_state, FileState::Reading(_))
        || is_in_progress(job.status.as_ref().and_then(|status| status.phase));
    let warnings = html::warnings("The capture may be incomplete.", &cluster.cut_warnings.of(&job));
    let content = html! { (warnings) (transcript::unread(&query, &job, &file_state, now)) };
    (
        is_waiting.then_some([(
            "refresh",
            if matches!(file_state, FileState::Reading(_)) {
                "1"
            } else {
                "0"
            },
        )]),
        answer(&cluster, &query, StatusCode::OK, content),
    )
        .into_response()
}

/// Saves a body from the file that was downloaded for the transcript.
pub async fn save_body(
    State(cluster): State<AppState>,
    Query(query): Query<TranscriptQuery>,
    Query(number): Query<BodyQuery>,
) -> Response {
    if let Ok(Some(job)) = cluster.job(&query.name).await
        && has_artifact(&job, Timestamp::now())
        && let FileState::Read(view, file) = cluster.file_state(&job)
    {
        return body::save(&query, number, Some(&job), Some(&view), &*file);
    }
    Redirect::to(&query.link()).into_response()
}

/// Takes the rule from the record, which costs a search.
async fn rule_of_alert(cluster: &LiveCluster, query: &TranscriptQuery) -> Option<AlertMatch> {
    let context = cut::record(cluster, query.id.parse().ok()?).await.ok()?;
    TranscriptQuery::of_record("", &context.observation)?.matched
}

/// The job once it has ended, or as it is after [`CAPTURE_WAIT`].
async fn ended_job(cluster: &LiveCluster, name: &str) -> Option<CaptureJob> {
    let deadline = Instant::now() + CAPTURE_WAIT;
    loop {
        let job = cluster.job(name).await.ok()??;
        if !is_in_progress(job.status.as_ref().and_then(|status| status.phase)) || Instant::now() >= deadline
        {
            return Some(job);
        }
        sleep(Duration::from_millis(20)).await;
    }
}

/// Begins the download that `follow` has asked for, once there is a file.
async fn file_state(cluster: &LiveCluster, job: &CaptureJob, now: Timestamp) -> FileState {
    if !has_artifact(job, now) {
        return FileState::NotRead;
    }
    if cluster.take_read_request(job)
        && let Err(failure) = cluster.read_packets(job.clone()).await
    {
        return FileState::Failed(failure);
    }
    cluster.file_state(job)
}

fn answer(cluster: &LiveCluster, query: &TranscriptQuery, status: StatusCode, content: Markup) -> Response {
    respond(
        &page(cluster, Tab::Captures, query.title(), content).with_status(status),
        false,
    )
}
