//! From one click to a transcript: `follow` asks for the capture and its download, and `transcript` waits for both.

use axum::extract::{Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use http::StatusCode;
use jiff::Timestamp;
use maud::{Markup, html};
use serde::Deserialize;
use trawl_api::CaptureJob;
use trawl_client::Failure;

use super::{AppState, page, to_capture};
use crate::capture_row::is_in_progress;
use crate::cluster::LiveCluster;
use crate::cut;
use crate::download::{FileState, has_artifact};
use crate::html::{self, Tab};
use crate::pages::transcript::{self, TranscriptQuery};
use crate::server::respond;

#[derive(Deserialize)]
pub struct NewCapture {
    /// Present if a capture must first be made for the record.
    nonce: Option<u32>,
}

pub async fn follow(
    State(cluster): State<AppState>,
    Query(mut query): Query<TranscriptQuery>,
    Query(new): Query<NewCapture>,
) -> Response {
    cluster.wait_until_loaded().await;
    if let Some(nonce) = new.nonce {
        let created = match query.id.parse() {
            Ok(id) => cut::create(&cluster, id, nonce, None).await,
            Err(error) => Err(Failure::new(format!("id: {error}"))),
        };
        match created {
            Ok(name) => query.name = name,
            Err(failure) => {
                let content = html! { (html::failure(&failure)) p { (transcript::origin(&query)) } };
                return answer(&cluster, &query, StatusCode::UNPROCESSABLE_ENTITY, &content);
            }
        }
    }
    if let Ok(Some(job)) = cluster.job(&query.name).await {
        cluster.request_read(&job);
    }
    Redirect::to(&query.link()).into_response()
}

pub async fn show(State(cluster): State<AppState>, Query(query): Query<TranscriptQuery>) -> Response {
    cluster.wait_until_loaded().await;
    // The page of the capture says why it cannot be read.
    let Ok(Some(job)) = cluster.job(&query.name).await else {
        return to_capture(&query.name);
    };
    let now = Timestamp::now();
    let file_state = file_state(&cluster, &job, now).await;
    if let FileState::Read(view, file) = &file_state {
        let (status, content) =
            tokio::task::block_in_place(|| transcript::content(&query, Some(&job), view, &**file));
        return answer(&cluster, &query, status, &content);
    }
    let is_waiting = matches!(file_state, FileState::Reading(_))
        || is_in_progress(job.status.as_ref().and_then(|status| status.phase));
    let content = transcript::unread(&query, &job, &file_state, now);
    (
        is_waiting.then_some([("refresh", "1")]),
        answer(&cluster, &query, StatusCode::OK, &content),
    )
        .into_response()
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

fn answer(cluster: &LiveCluster, query: &TranscriptQuery, status: StatusCode, content: &Markup) -> Response {
    let content = html! { (transcript::warnings(&cluster.cut_warnings.of(&query.name))) (content) };
    respond(
        &page(cluster, Tab::Captures, query.title(), content).with_status(status),
        false,
    )
}
