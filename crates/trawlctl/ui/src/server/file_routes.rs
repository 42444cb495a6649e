//! The routes of `trawlctl ui FILE`.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU8;

use axum::Router;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get, post};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderMap, StatusCode};
use jiff::Timestamp;
use maud::Markup;
use trawl_artifact::alert_match::AlertMatch;
use trawl_client::hunt::list::List;
use trawl_client::hunt::{self, Summary, TypedScope};
use trawl_client::search::describe::visible;
use trawl_client::search::files::Files;
use trawl_transcript::Capture;
use trawl_view::View;

use super::body::{self, BodyQuery};
use super::hunt_routes::{self, Ground};
use super::search_routes::{Searched, search_page};
use super::{attachment, live, respond};
use crate::download::FileState;
use crate::file::CaptureFile;
use crate::html::{self, Navigation, Page, Tab};
use crate::hunt::{Answer, HuntInFile, Outcome};
use crate::import::Import;
use crate::pages::transcript::{self, TranscriptQuery};
use crate::pages::{capture, files};
use crate::report;
use crate::search_form::{SearchForm, SearchPage};

struct ShownFile {
    name: String,
    /// Present if the file is a single capture.
    capture: Option<CaptureFile>,
    import: Import,
    hunt: HuntInFile,
}

/// The packets that a transcript is made of.
struct Packets {
    capture: Arc<dyn Capture + Send + Sync>,
    view: Option<Arc<View>>,
    warnings: Vec<String>,
}

impl ShownFile {
    fn page(&self, tab: Tab, title: impl Into<String>, content: Markup) -> Page {
        let navigation = Navigation {
            tab,
            tabs: html::FILE_TABS,
            subject: self.name.clone(),
        };
        Page {
            navigation: Some(navigation),
            ..Page::new(title, content)
        }
    }

    fn reloading(&self, tab: Tab, content: Markup) -> Response {
        (
            [("refresh", "1")],
            respond(&self.page(tab, &self.name, content), false),
        )
            .into_response()
    }

    /// The error is the response in place of the page.
    async fn files(&self, tab: Tab) -> Result<Arc<Files>, Box<Response>> {
        let result = self
            .import
            .files()
            .await
            .ok_or_else(|| self.reloading(tab, files::importing()))?;
        result.map_err(|failure| {
            let page = self.page(tab, &self.name, html::failure(&failure));
            respond(&page.with_status(StatusCode::UNPROCESSABLE_ENTITY), false).into()
        })
    }

    async fn packets(&self, query: &TranscriptQuery) -> Result<Packets, Box<Response>> {
        let Some(capture) = &self.capture else {
            let files = self.files(Tab::File).await?;
            let (packets, left_out) = files.packets_around(query.time);
            let warnings = left_out.into_iter().chain(files.warnings()).collect();
            return Ok(Packets {
                capture: Arc::new(packets),
                view: None,
                warnings,
            });
        };
        match capture.content().await.0 {
            FileState::Read(view, file) => Ok(Packets {
                capture: file,
                view: Some(view),
                warnings: Vec::new(),
            }),
            FileState::Reading(progress) => {
                Err(self.reloading(Tab::File, capture::reading(&progress)).into())
            }
            FileState::NotRead | FileState::Failed(_) => Err(Redirect::to(".").into_response().into()),
        }
    }

    /// The rule of the record, if that is an alert.
    async fn matched(&self, query: &TranscriptQuery) -> Option<AlertMatch> {
        let id = query.id.parse().ok()?;
        let mut files = self.import.files().await?.ok()?;
        let mut found = files.search(async |client| client.context(id).await).await;
        if files.needs_import() {
            files = self.import.files().await?.ok()?;
            found = files.search(async |client| client.context(id).await).await;
        }
        TranscriptQuery::of_record("", &found.ok()??.observation)?.matched
    }
}

impl Ground for ShownFile {
    const IS_FILE: bool = true;

    fn frame(&self, content: Markup) -> Page {
        self.page(Tab::Hunt, "Hunt", content)
    }

    fn indicators(
        self: Arc<Self>,
        list: List,
        scope: TypedScope,
        percent: Arc<AtomicU8>,
    ) -> BoxFuture<'static, Outcome> {
        let work = async move {
            let files = loop {
                if let Some(imported) = self.import.files().await {
                    break imported?;
                }
            };
            let found =
                hunt::for_indicators(&files.client(), (&list, &scope), (None, Some(&files)), &percent).await;
            let (answer, summary) = found.map_err(|failure| files.note_failure(failure))?;
            Ok((Answer::Indicators(answer.into()), summary))
        };
        work.boxed()
    }

    fn rules(
        self: Arc<Self>,
        rules: String,
        scope: TypedScope,
        _: Arc<AtomicU8>,
    ) -> BoxFuture<'static, Outcome> {
        let work = async move {
            let answer = (self.hunt)(scope, rules).await?;
            let summary = Summary::of_rules(&answer);
            Ok((Answer::Rules(answer), summary))
        };
        work.boxed()
    }
}

pub fn file_routes(path: &Path, capture: Option<CaptureFile>, import: Import, hunt: HuntInFile) -> Router {
    let name = visible(&path.file_name().unwrap_or(path.as_os_str()).to_string_lossy());
    let shown = Arc::new(ShownFile {
        name,
        capture,
        import,
        hunt,
    });
    Router::new()
        .route("/", get(first_page))
        .route("/alerts", search_route(SearchPage::Alerts))
        .route("/host", search_route(SearchPage::Host))
        .route("/records", search_route(SearchPage::Records))
        .route("/record", search_route(SearchPage::Record))
        .route("/timeline", search_route(SearchPage::Timeline))
        .route(
            "/follow",
            post(async |Query(query): Query<TranscriptQuery>| Redirect::to(&query.link())),
        )
        .route("/transcript", get(transcript_page))
        .route("/body", get(save_body))
        .route("/report", get(save_report))
        .with_state(shown.clone())
        .merge(hunt_routes::routes(shown))
}

async fn first_page(State(shown): State<Arc<ShownFile>>, headers: HeaderMap) -> Response {
    if shown.capture.is_some() {
        return live(&headers, move || capture_page(shown.clone())).await;
    }
    match shown.files(Tab::File).await {
        Ok(files) => respond(
            &shown.page(Tab::File, &shown.name, files::overview(&files)),
            false,
        ),
        Err(response) => *response,
    }
}

async fn capture_page(shown: Arc<ShownFile>) -> Page {
    let mut content = Markup::default();
    if let Some(file) = &shown.capture {
        let (file_state, records) = file.content().await;
        content = capture::of_file(&file_state, &records, Timestamp::now());
    }
    shown.page(Tab::File, &shown.name, content)
}

fn search_route(page: SearchPage) -> MethodRouter<Arc<ShownFile>> {
    let tab = if page == SearchPage::Alerts {
        Tab::Alerts
    } else {
        Tab::Records
    };
    get(
        async move |State(shown): State<Arc<ShownFile>>, Query(parameters)| {
            let form = SearchForm::from_parameters(page, parameters);
            let attempt = async || match shown.files(tab).await {
                Ok(files) => {
                    let form = form.clone().of_files(&files, Timestamp::now());
                    let frame = |tab, title, content| shown.page(tab, title, content);
                    let page = search_page(Searched::Files(&files), &form, frame).await;
                    (respond(&page, false), files.needs_import())
                }
                Err(response) => (*response, false),
            };
            match attempt().await {
                (_, true) => attempt().await.0,
                (response, false) => response,
            }
        },
    )
}

async fn transcript_page(
    State(shown): State<Arc<ShownFile>>,
    Query(mut query): Query<TranscriptQuery>,
) -> Response {
    let Packets {
        capture,
        view,
        warnings,
    } = match shown.packets(&query).await {
        Ok(packets) => packets,
        Err(response) => return *response,
    };
    query.matched = shown.matched(&query).await;
    let (status, content) = tokio::task::block_in_place(|| {
        transcript::content(&query, None, view.as_deref(), &*capture, &warnings)
    });
    respond(
        &shown.page(Tab::File, query.title(), content).with_status(status),
        false,
    )
}

async fn save_body(
    State(shown): State<Arc<ShownFile>>,
    Query(query): Query<TranscriptQuery>,
    Query(number): Query<BodyQuery>,
) -> Response {
    match shown.packets(&query).await {
        Ok(packets) => body::save(&query, number, None, packets.view.as_deref(), &*packets.capture),
        Err(_) => Redirect::to(&query.link()).into_response(),
    }
}

async fn save_report(State(shown): State<Arc<ShownFile>>) -> Response {
    let Some(file) = &shown.capture else {
        return Redirect::to(".").into_response();
    };
    let (FileState::Read(view, _), _) = file.content().await else {
        return Redirect::to(".").into_response();
    };
    match report::render(None, &view, &file.ledger).await {
        Ok(report) => attachment(&format!("{}.html", file.name()), report),
        Err(failure) => {
            let page = shown.page(Tab::File, "No report", html::failure(&failure));
            respond(&page.with_status(StatusCode::BAD_GATEWAY), false)
        }
    }
}
