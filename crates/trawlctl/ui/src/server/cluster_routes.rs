//! The routes of `trawlctl ui` on a cluster. Only a POST causes a download.

mod transcript;

use std::io::{BufReader, Seek};
use std::sync::Arc;

use axum::Router;

use axum::extract::{DefaultBodyLimit, Multipart, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get, post};
use http::{HeaderMap, StatusCode};
use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use serde::Deserialize;
use tokio::io::AsyncWriteExt;

use trawl_api::CaptureJob;

use super::{attachment, file_attachment, live, respond, search_routes};
use crate::cluster::LiveCluster;
use crate::connection::NoData;
use crate::download::{FileState, file_name, has_artifact};
use crate::html::{self, Navigation, Page, Tab};
use crate::pages::dry_run::{self, DryRun};
use crate::pages::{capture, captures, describe, health, mutes, now, policies};
use crate::report;
use trawl_client::policy::dry_run::Policies;
use trawl_client::{Failure, Platform};

/// Largest file of events for a dry run.
const MAX_EVENTS_BYTES: usize = 1 << 30;

pub(super) type AppState = Arc<LiveCluster>;

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct PageQuery {
    name: String,
    /// Words to search for.
    q: String,
    /// From 1.
    page: usize,
    /// Whether temporary captures are listed.
    temporary: bool,
}

pub fn cluster_routes(cluster: LiveCluster) -> Router {
    let cluster = Arc::new(cluster);
    Router::new()
        .route("/", live_route(now_page))
        .route("/tap", live_route(tap_page))
        .route("/mirror", live_route(mirror_page))
        .route("/captures", live_route(captures_page))
        .route("/capture", live_route(capture_page))
        .route("/policies", live_route(policies_page))
        .route("/health", live_route(health_page))
        .route("/transcript", get(transcript::show))
        .route("/follow", post(transcript::follow))
        .route("/keep", post(transcript::keep))
        .route("/body", get(transcript::save_body))
        .route("/read", action(read_packets))
        .route("/download", action(save_capture))
        .route("/manifest", action(save_manifest))
        .route("/report", action(save_report))
        .route(
            "/dry-run",
            post(dry_run)
                .get(show_dry_run)
                .layer(DefaultBodyLimit::max(MAX_EVENTS_BYTES)),
        )
        .merge(search_routes::routes())
        .merge(super::mute_routes::routes())
        .merge(super::missed_routes::routes())
        .with_state(cluster.clone())
        .merge(super::hunt_routes::routes(cluster))
}

fn live_route<F>(render: fn(AppState, PageQuery) -> F) -> MethodRouter<AppState>
where
    F: Future<Output = Page> + Send + 'static,
{
    get(
        move |State(cluster): State<AppState>, Query(query): Query<PageQuery>, headers: HeaderMap| async move {
            cluster.wait_until_loaded().await;
            live(&headers, move || render(cluster.clone(), query.clone())).await
        },
    )
}

/// A route that does something with the capture that the query names.
fn action<F>(act: fn(AppState, CaptureJob) -> F) -> MethodRouter<AppState>
where
    F: Future<Output = Result<Response, Failure>> + Send + 'static,
{
    post(
        move |State(cluster): State<AppState>, Query(PageQuery { name, .. }): Query<PageQuery>| async move {
            // The page of the capture says why it cannot be read.
            let Ok(Some(job)) = cluster.job(&name).await else {
                return to_capture(&name);
            };
            act(cluster.clone(), job).await.unwrap_or_else(|failure| {
                let page = page(
                    &cluster,
                    Tab::Captures,
                    "Download failed",
                    capture::download_failed(&name, &failure),
                );
                respond(&page.with_status(StatusCode::BAD_GATEWAY), false)
            })
        },
    )
}

pub(super) fn page(cluster: &LiveCluster, tab: Tab, title: impl Into<String>, content: Markup) -> Page {
    let mut failures = Vec::new();
    for problem in cluster.no_data_reasons() {
        if let NoData::Failed(failure) = problem
            && failures
                .iter()
                .all(|known: &Failure| known.advice() != failure.advice())
        {
            failures.push(failure);
        }
    }
    let connection = &cluster.connection;
    let navigation = Navigation {
        tab,
        tabs: html::TABS,
        subject: match cluster.platform() {
            Platform::Cluster => format!("{} / {}", connection.context, connection.namespace),
            Platform::Machine => connection.context.clone(),
        },
    };
    Page {
        navigation: Some(navigation),
        failures,
        ..Page::new(title, content)
    }
}

fn with_unlisted_sensors(cluster: &LiveCluster, list: &Markup) -> Markup {
    html! {
        @if !cluster.platform().is_cluster() { div { (html::warnings("The list is incomplete.", &cluster.unlisted_sensors())) } }
        (list)
    }
}

async fn now_page(cluster: AppState, _: PageQuery) -> Page {
    let objects = now::Objects {
        platform: cluster.platform(),
        taps: cluster.taps.snapshot(),
        mirrors: cluster.mirrors.snapshot(),
        policies: cluster.policies.snapshot(),
        captures: cluster.captures.snapshot(),
    };
    page(
        &cluster,
        Tab::Now,
        "Now",
        now::content(&objects, Timestamp::now()),
    )
}

async fn tap_page(cluster: AppState, PageQuery { name, .. }: PageQuery) -> Page {
    let content = describe::content(
        &cluster.taps.snapshot(),
        |reports| &reports.tap,
        &name,
        cluster.platform(),
        Timestamp::now(),
    );
    let tap = cluster.taps.get(&name).ok().flatten();
    let content = html! {
        div { @if let Some(history) = tap { (mutes::reminder(std::slice::from_ref(&history.tap), Timestamp::now())) } }
        (content)
    };
    page(&cluster, Tab::Now, format!("Tap {name}"), content)
}

async fn mirror_page(cluster: AppState, PageQuery { name, .. }: PageQuery) -> Page {
    let content = describe::content(
        &cluster.mirrors.snapshot(),
        |mirror| mirror,
        &name,
        cluster.platform(),
        Timestamp::now(),
    );
    page(&cluster, Tab::Now, format!("Mirror {name}"), content)
}

async fn captures_page(cluster: AppState, query: PageQuery) -> Page {
    let content = captures::content(
        &cluster.captures.snapshot(),
        &query.q,
        query.page,
        query.temporary,
    );
    page(
        &cluster,
        Tab::Captures,
        "Captures",
        with_unlisted_sensors(&cluster, &content),
    )
}

async fn capture_page(cluster: AppState, PageQuery { name, .. }: PageQuery) -> Page {
    if name.is_empty() {
        return page(
            &cluster,
            Tab::Captures,
            "Capture",
            describe::not_found::<CaptureJob>(),
        )
        .with_status(StatusCode::NOT_FOUND);
    }
    let (status, content) = match cluster.job(&name).await {
        Ok(Some(job)) => {
            let (records, file_state) = (cluster.records(&job).await, cluster.file_state(&job));
            let cut_warnings = cluster.cut_warnings.of(&job);
            (
                StatusCode::OK,
                capture::of_job(
                    &job,
                    cluster.platform(),
                    &cut_warnings,
                    &file_state,
                    &records,
                    cluster.may_download(&name).await,
                    Timestamp::now(),
                ),
            )
        }
        Ok(None) => (StatusCode::NOT_FOUND, describe::not_found::<CaptureJob>()),
        Err(NoData::Failed(failure)) => {
            let page = page(&cluster, Tab::Captures, name, Markup::default());
            return Page {
                failures: vec![failure],
                ..page
            }
            .with_status(StatusCode::SERVICE_UNAVAILABLE);
        }
        Err(denied) => (StatusCode::FORBIDDEN, html::placeholder("this capture", &denied)),
    };
    page(&cluster, Tab::Captures, name, content).with_status(status)
}

async fn policies_page(cluster: AppState, _: PageQuery) -> Page {
    let content = policies::content(
        &cluster.policies.snapshot(),
        &cluster.captures.snapshot(),
        cluster.platform(),
        Timestamp::now(),
    );
    page(
        &cluster,
        Tab::Policies,
        "Policies",
        with_unlisted_sensors(&cluster, &content),
    )
}

async fn health_page(cluster: AppState, _: PageQuery) -> Page {
    let content = health::content(
        cluster.checks().await.as_deref(),
        cluster.platform(),
        Timestamp::now(),
    );
    page(&cluster, Tab::Health, "Health", content)
}

pub(super) fn to_capture(name: &str) -> Response {
    Redirect::to(&html::link("capture", name)).into_response()
}

async fn read_packets(cluster: AppState, job: CaptureJob) -> Result<Response, Failure> {
    let response = to_capture(&job.name_any());
    cluster.read_packets(job).await.map(|()| response)
}

/// The browser gets the first byte after the last one was verified.
async fn save_capture(cluster: AppState, job: CaptureJob) -> Result<Response, Failure> {
    let file = cluster
        .downloader
        .file(&cluster.connection.reload()?, &job)
        .await?;
    Ok(file_attachment(&file_name(&job), file))
}

async fn save_manifest(cluster: AppState, job: CaptureJob) -> Result<Response, Failure> {
    let json = cluster
        .downloader
        .manifest(&cluster.connection.reload()?, &job)
        .await?;
    Ok(attachment(&format!("{}.manifest.json", file_name(&job)), json))
}

async fn save_report(cluster: AppState, job: CaptureJob) -> Result<Response, Failure> {
    let (FileState::Read(view, _), true) = (cluster.file_state(&job), has_artifact(&job, Timestamp::now()))
    else {
        return Ok(to_capture(&job.name_any()));
    };
    let report = report::render(Some((&job, cluster.platform())), &view, &cluster.ledger).await?;
    Ok(attachment(&format!("{}.html", job.name_any()), report))
}

async fn dry_run(State(cluster): State<AppState>, form: Multipart) -> Response {
    match evaluate_upload(&cluster, form).await {
        Ok(run) => Redirect::to(&format!("dry-run?run={}", cluster.dry_runs.add(&run))).into_response(),
        Err(failure) => dry_run_page(
            &cluster,
            StatusCode::UNPROCESSABLE_ENTITY,
            dry_run::failed(&failure),
        ),
    }
}

#[derive(Deserialize)]
struct DryRunQuery {
    run: Option<u64>,
}

async fn show_dry_run(State(cluster): State<AppState>, Query(query): Query<DryRunQuery>) -> Response {
    match query.run.and_then(|number| cluster.dry_runs.get(number)) {
        Some(content) => dry_run_page(&cluster, StatusCode::OK, content),
        None => {
            let failure = Failure::new("the result of this dry run is not kept");
            dry_run_page(&cluster, StatusCode::NOT_FOUND, dry_run::failed(&failure))
        }
    }
}

fn dry_run_page(cluster: &LiveCluster, status: StatusCode, content: Markup) -> Response {
    respond(
        &page(cluster, Tab::Policies, "Dry run", content).with_status(status),
        false,
    )
}

async fn evaluate_upload(cluster: &LiveCluster, mut form: Multipart) -> Result<DryRun, Failure> {
    let not_received = |error: &dyn std::error::Error| {
        Failure::new(format!("the events were not received: {}", trawl_client::connect::causes(error)))
            .hint("the file may be at most 1 GiB, and needs as much space in TMPDIR; trawlctl policy test reads larger ones")
    };
    let mut events = tokio::fs::File::from_std(tempfile::tempfile().map_err(|error| not_received(&error))?);
    while let Some(mut field) = form.next_field().await.map_err(|error| not_received(&error))? {
        while let Some(chunk) = field.chunk().await.map_err(|error| not_received(&error))? {
            events
                .write_all(&chunk)
                .await
                .map_err(|error| not_received(&error))?;
        }
    }
    events.flush().await.map_err(|error| not_received(&error))?;
    let mut events = events.into_std().await;
    events.rewind().map_err(|error| not_received(&error))?;
    cluster.wait_until_loaded().await;
    let listing = cluster
        .policies
        .snapshot()
        .ok()
        .filter(|listing| !listing.items.is_empty());
    let listing =
        listing.ok_or_else(|| Failure::new("no policy is available").hint("the page Policies says why"))?;
    let documents = listing
        .items
        .iter()
        .map(|history| serde_json::json!(history.policy));
    let policies = Policies::new(documents.collect()).map_err(Failure::new)?;
    tokio::task::block_in_place(|| DryRun::evaluate(policies, BufReader::new(events)))
}
