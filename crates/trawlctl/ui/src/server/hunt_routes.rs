//! The page Hunt, for an installation and for a file.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use axum::Router;
use axum::extract::{DefaultBodyLimit, Multipart, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::StatusCode;
use maud::Markup;
use serde::Deserialize;
use trawl_client::Failure;
use trawl_client::hunt::list::List;
use trawl_client::hunt::{self, MAX_FILE_BYTES, Summary, TypedScope};

use super::cluster_routes::page;
use super::respond;
use crate::cluster::LiveCluster;
use crate::html::{Page, Tab};
use crate::hunt::{Answer, HuntForm, Outcome, Runs};
use crate::pages;

/// A longer text is not shown again in the form.
const MAX_SHOWN_BYTES: usize = 256 << 10;

/// Where the page hunts.
pub(super) trait Ground: Send + Sync + 'static {
    const IS_FILE: bool;

    fn frame(&self, content: Markup) -> Page;

    fn indicators(
        self: Arc<Self>,
        list: List,
        scope: TypedScope,
        percent: Arc<AtomicU8>,
    ) -> BoxFuture<'static, Outcome>;

    fn rules(
        self: Arc<Self>,
        rules: String,
        scope: TypedScope,
        percent: Arc<AtomicU8>,
    ) -> BoxFuture<'static, Outcome>;
}

impl Ground for LiveCluster {
    const IS_FILE: bool = false;

    fn frame(&self, content: Markup) -> Page {
        page(self, Tab::Hunt, "Hunt", content)
    }

    fn indicators(
        self: Arc<Self>,
        list: List,
        scope: TypedScope,
        percent: Arc<AtomicU8>,
    ) -> BoxFuture<'static, Outcome> {
        let work = async move {
            self.wait_until_loaded().await;
            let (cluster, taps) = (self.connection.reload()?, self.tap_objects().ok());
            let client = self.client(&cluster).await?;
            let (answer, summary) =
                hunt::for_indicators(&client, (&list, &scope), (taps.as_deref(), None), &percent).await?;
            Ok((Answer::Indicators(answer.into()), summary))
        };
        work.boxed()
    }

    fn rules(
        self: Arc<Self>,
        rules: String,
        scope: TypedScope,
        percent: Arc<AtomicU8>,
    ) -> BoxFuture<'static, Outcome> {
        let work = async move {
            let (hunt, cluster) = (scope.with_rules(rules, None)?, self.connection.reload()?);
            let answer = self.client(&cluster).await?.hunt_rules(&hunt, &percent).await?;
            let summary = Summary::of_rules(&answer);
            Ok((Answer::Rules(answer), summary))
        };
        work.boxed()
    }
}

struct Hunts<G> {
    ground: Arc<G>,
    runs: Runs,
}

#[derive(Deserialize)]
struct RunQuery {
    run: Option<u32>,
}

pub(super) fn routes<G: Ground>(ground: Arc<G>) -> Router {
    let runs = Runs::default();
    Router::new()
        .route(
            "/hunt",
            get(show::<G>)
                .post(start::<G>)
                .layer(DefaultBodyLimit::max(MAX_FILE_BYTES)),
        )
        .route("/hunt-cancel", post(cancel::<G>))
        .with_state(Arc::new(Hunts { ground, runs }))
}

impl<G: Ground> Hunts<G> {
    fn form(&self, form: &HuntForm, failure: Option<&Failure>, status: StatusCode) -> Response {
        let content = pages::hunt::form(form, G::IS_FILE, failure, &self.runs.running());
        respond(&self.ground.frame(content).with_status(status), false)
    }
}

async fn show<G: Ground>(State(hunts): State<Arc<Hunts<G>>>, Query(query): Query<RunQuery>) -> Response {
    let Some(id) = query.run else {
        return hunts.form(&HuntForm::default(), None, StatusCode::OK);
    };
    let Some(run) = hunts.runs.get(id) else {
        let failure = Failure::new("the result of this hunt is not kept").hint("start it again");
        return hunts.form(&HuntForm::default(), Some(&failure), StatusCode::NOT_FOUND);
    };
    match run.outcome.get() {
        None => {
            let content = pages::hunt::progress(id, run.percent.load(Ordering::Relaxed));
            ([("refresh", "1")], respond(&hunts.ground.frame(content), false)).into_response()
        }
        Some(Err(failure)) => hunts.form(&run.form, Some(failure), StatusCode::UNPROCESSABLE_ENTITY),
        Some(Ok((answer, summary))) => respond(
            &hunts
                .ground
                .frame(pages::hunt::result(answer, summary, G::IS_FILE)),
            false,
        ),
    }
}

async fn start<G: Ground>(State(hunts): State<Arc<Hunts<G>>>, fields: Multipart) -> Response {
    let mut form = HuntForm::default();
    let started = async {
        let (text, percent) = (read_form(fields, &mut form).await?, Arc::new(AtomicU8::new(0)));
        let (ground, scope) = (hunts.ground.clone(), form.scope.clone());
        let work = match form.has_rules {
            true => ground.rules(text, scope, percent.clone()),
            false => {
                let list = tokio::task::spawn_blocking(move || List::parse(&text)).await;
                ground.indicators(
                    list.expect("reading a list does not panic")?,
                    scope,
                    percent.clone(),
                )
            }
        };
        hunts.runs.start(form.clone(), percent, work)
    };
    match started.await {
        Ok(id) => Redirect::to(&pages::hunt::link(id)).into_response(),
        Err(failure) => hunts.form(&form, Some(&failure), StatusCode::UNPROCESSABLE_ENTITY),
    }
}

/// Returns the text of the file, or the pasted one.
async fn read_form(mut fields: Multipart, form: &mut HuntForm) -> Result<String, Failure> {
    let not_received = |_| {
        Failure::new(format!(
            "the form was not received, or has more than {} MiB",
            MAX_FILE_BYTES >> 20
        ))
    };
    let mut texts = Vec::new();
    while let Some(field) = fields.next_field().await.map_err(not_received)? {
        let name = field.name().unwrap_or_default().to_owned();
        let bytes = field.bytes().await.map_err(not_received)?;
        let text = || String::from_utf8_lossy(&bytes).into_owned();
        match name.as_str() {
            "with" => form.has_rules = text() == "rules",
            "since" => form.scope.since = text(),
            "until" => form.scope.until = text(),
            "tap" => form.scope.taps = vec![text().trim().into()],
            "text" if bytes.len() <= MAX_SHOWN_BYTES => form.pasted = text(),
            _ => {}
        }
        if ["text", "file"].contains(&name.as_str()) && !bytes.trim_ascii().is_empty() {
            texts.push(bytes);
        }
    }
    match <[_; 1]>::try_from(texts) {
        Ok([bytes]) => {
            let text = tokio::task::spawn_blocking(move || hunt::read_text("the file", &bytes[..])).await;
            text.expect("reading a text does not panic")
        }
        Err(_) => Err(Failure::usage("a hunt needs either a text or a file")),
    }
}

async fn cancel<G: Ground>(State(hunts): State<Arc<Hunts<G>>>, Query(query): Query<RunQuery>) -> Redirect {
    let run = query.run.and_then(|id| hunts.runs.get(id));
    run.iter().for_each(|run| run.cancel());
    Redirect::to(&run.map_or_else(|| "hunt".into(), |run| pages::hunt::link(run.id)))
}
