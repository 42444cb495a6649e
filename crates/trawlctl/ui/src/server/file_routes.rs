//! The routes of `trawlctl ui FILE`.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use http::{HeaderMap, StatusCode};
use jiff::Timestamp;

use super::body::{self, BodyQuery};
use super::{attachment, live, respond};
use crate::download::FileState;
use crate::file::CaptureFile;
use crate::html::{self, Page};
use crate::pages::capture;
use crate::pages::transcript::{self, TranscriptQuery};
use crate::report;

pub fn file_routes(file: CaptureFile) -> Router {
    Router::new()
        .route("/", get(page))
        .route("/transcript", get(transcript_page))
        .route("/body", get(save_body))
        .route("/report", get(save_report))
        .with_state(Arc::new(file))
}

async fn page(State(file): State<Arc<CaptureFile>>, headers: HeaderMap) -> Response {
    live(&headers, move || render(file.clone())).await
}

async fn render(file: Arc<CaptureFile>) -> Page {
    let (file_state, records) = file.content().await;
    Page::new(
        file.name(),
        capture::of_file(&file_state, &records, Timestamp::now()),
    )
}

async fn transcript_page(
    State(file): State<Arc<CaptureFile>>,
    Query(query): Query<TranscriptQuery>,
) -> Response {
    let page = |content| Page::new(query.title(), content);
    match file.content().await.0 {
        FileState::Read(view, file) => {
            let (status, content) =
                tokio::task::block_in_place(|| transcript::content(&query, None, &view, &*file, &[]));
            respond(&page(content).with_status(status), false)
        }
        FileState::Reading(progress) => (
            [("refresh", "1")],
            respond(&page(capture::reading(&progress)), false),
        )
            .into_response(),
        FileState::NotRead | FileState::Failed(_) => Redirect::to(".").into_response(),
    }
}

async fn save_body(
    State(file): State<Arc<CaptureFile>>,
    Query(query): Query<TranscriptQuery>,
    Query(number): Query<BodyQuery>,
) -> Response {
    match file.content().await.0 {
        FileState::Read(view, file) => body::save(&query, number, None, &view, &file),
        _ => Redirect::to(&query.link()).into_response(),
    }
}

async fn save_report(State(file): State<Arc<CaptureFile>>) -> Response {
    let (FileState::Read(view, _), _) = file.content().await else {
        return Redirect::to(".").into_response();
    };
    match report::render(None, &view, &file.ledger).await {
        Ok(report) => attachment(&format!("{}.html", file.name()), report),
        Err(failure) => respond(
            &Page::new("No report", html::failure(&failure)).with_status(StatusCode::BAD_GATEWAY),
            false,
        ),
    }
}
