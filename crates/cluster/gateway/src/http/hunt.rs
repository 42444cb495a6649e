//! The routes of hunts. An answer is a line of progress every half second, and then the result.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::{MethodRouter, post};
use axum::{Extension, Router};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::HeaderMap;
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};
use trawl_investigation::Search;
use trawl_search::hunt::{
    self, INDICATOR_TIME_LIMIT, IndicatorHunt, MAX_REQUEST_BYTES, REPORT_INTERVAL, RuleHunt, Step,
};
use trawl_serve::connections::Source;

use super::search::{QUEUE_TIMEOUT, REVIEW_INTERVAL, to_json, with_type};
use super::{App, Delivery, finish};
use crate::authorize::{authenticate, check_identity};
use crate::checks::Identity;
use crate::error::{ApiError, ErrorCode};
use crate::request::{self, Access, BearerToken};
use crate::search::{self, SearchContext};
use crate::{decision_log, request_id};

const BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// Gives the last line of an answer, or its error.
type Work = BoxFuture<'static, Result<Bytes, String>>;

#[derive(Clone, Copy)]
enum With {
    Indicators,
    Rules,
}

impl With {
    fn name(self) -> &'static str {
        match self {
            Self::Indicators => hunt::INDICATORS,
            Self::Rules => hunt::RULES,
        }
    }

    fn access(self, namespace: &str) -> Access<'_> {
        match self {
            Self::Indicators => Access::Search { namespace },
            Self::Rules => Access::Hunt { namespace },
        }
    }
}

pub(super) fn routes<B: Delivery>() -> Router<Arc<App<B>>> {
    Router::new()
        .route(
            "/api/v1/namespaces/{namespace}/hunt/indicators",
            handler(With::Indicators),
        )
        .route("/api/v1/namespaces/{namespace}/hunt/rules", handler(With::Rules))
}

fn handler<B: Delivery>(with: With) -> MethodRouter<Arc<App<B>>> {
    post(
        move |State(app): State<Arc<App<B>>>,
              namespace: Result<Path<String>, PathRejection>,
              Extension(Source(source)): Extension<Source>,
              headers: HeaderMap,
              body: Body| async move {
            let (id, access) = (request_id::next(), with.access(&app.namespace));
            let identified = async {
                request::check_namespace(&app.namespace, &namespace.map(|path| path.0).unwrap_or_default())?;
                let token = BearerToken::from_headers(&headers);
                let caller = authenticate(&app.backend, &app.limits, access, source, token).await?;
                check_identity(&app.limits, &caller, access, source).map(|()| caller)
            };
            let (caller, outcome) = match identified.await {
                Ok(caller) => (Some(caller.clone()), answer(&app, &id, caller, with, body).await),
                Err(error) => (None, Err(error)),
            };
            app.metrics.count_search(with.name(), outcome.as_ref().err());
            decision_log::searched(&id, caller.as_ref(), with.name(), outcome.as_ref().err());
            finish(&id, outcome)
        },
    )
}

/// Reads the body only for a caller who has the permission, and a slot.
async fn answer<B: Delivery>(
    app: &Arc<App<B>>,
    request_id: &str,
    caller: Identity,
    with: With,
    body: Body,
) -> Result<Response, ApiError> {
    let mut context = SearchContext {
        request_id,
        access: with.access(&app.namespace),
        caller: &caller,
        name: String::new(),
        message: format!("hunt with {}", with.name()),
    };
    search::permit(&app.backend, &context).await?;
    let slots = match with {
        With::Indicators => &app.searches.indicator_hunts,
        With::Rules => &app.searches.rule_hunts,
    };
    let slot = timeout(QUEUE_TIMEOUT, slots.clone().acquire_owned()).await;
    let slot =
        slot.map_err(|_| ApiError::rate_limited("this gateway is running too many hunts", QUEUE_TIMEOUT))?;
    let percent = Arc::new(AtomicU8::new(0));
    let (message, work) = match with {
        With::Indicators => indicators(app.clone(), read(body).await?, percent.clone())?,
        With::Rules => rules(app.clone(), request_id.into(), read(body).await?, percent.clone())?,
    };
    context.message = message;
    search::record(&app.backend, &context).await?;
    let app = app.clone();
    let guarded = async move {
        let _slot = slot;
        let result = tokio::select! {
            result = work => result,
            cause = withdrawal(&app, with, &caller) => Err(cause),
        };
        result.unwrap_or_else(|cause| to_json(&Step::<()>::Error(cause)))
    };
    // The work is a part of the body, so it ends when the client leaves.
    let lines = futures::stream::unfold(Some((guarded.boxed(), percent)), async |running| {
        let (mut work, percent) = running?;
        Some(match timeout(REPORT_INTERVAL, &mut work).await {
            Ok(last) => (Ok::<_, Infallible>(last), None),
            Err(_) => {
                let line = to_json(&Step::<()>::Progress(percent.load(Ordering::Relaxed)));
                (Ok(line), Some((work, percent)))
            }
        })
    });
    Ok(with_type("application/x-ndjson", Body::from_stream(lines)))
}

fn invalid(problem: String) -> ApiError {
    ApiError::new(ErrorCode::BadRequest, problem)
}

async fn read<T: DeserializeOwned>(body: Body) -> Result<T, ApiError> {
    let bytes = timeout(BODY_TIMEOUT, axum::body::to_bytes(body, MAX_REQUEST_BYTES)).await;
    let bytes = bytes.ok().and_then(Result::ok).ok_or_else(|| {
        invalid(format!(
            "the body must be at most {} MiB, and arrive within a minute",
            MAX_REQUEST_BYTES >> 20
        ))
    })?;
    // The error of the parser can quote the body, and this message is logged.
    serde_json::from_slice(&bytes).map_err(|error| {
        invalid(format!(
            "the body is no valid hunt at line {}, column {}",
            error.line(),
            error.column()
        ))
    })
}

/// Also returns the message of the audit record.
fn indicators<B: Delivery>(
    app: Arc<App<B>>,
    hunt: IndicatorHunt,
    percent: Arc<AtomicU8>,
) -> Result<(String, Work), ApiError> {
    let (filter, message) = (hunt.check().map_err(invalid)?, hunt.describe());
    app.searches.sources.store()?;
    let work = async move {
        let engine = app
            .searches
            .sources
            .store()
            .map_err(|error| ApiError::from(error).message)?;
        let search = Search::new(engine, app.backend.now()).hunt(&filter, hunt.indicators, &percent);
        let answer = timeout(INDICATOR_TIME_LIMIT, search)
            .await
            .or(Err(hunt::TOO_SLOW))?;
        Ok(to_json(&Step::Answer(
            answer.map_err(|error| ApiError::from(error).message)?,
        )))
    };
    Ok((message, work.boxed()))
}

fn rules<B: Delivery>(
    app: Arc<App<B>>,
    id: String,
    hunt: RuleHunt,
    percent: Arc<AtomicU8>,
) -> Result<(String, Work), ApiError> {
    hunt.check().map_err(invalid)?;
    let message = hunt.describe();
    let work = async move {
        let answer = app.searches.sources.archives.hunt(id, hunt, &percent).await?;
        Ok(to_json(&Step::Answer(answer)))
    };
    Ok((message, work.boxed()))
}

/// Returns when the hunt may not go on, with the cause.
async fn withdrawal<B: Delivery>(app: &App<B>, with: With, caller: &Identity) -> String {
    let mut is_stopping = app.searches.is_stopping.subscribe();
    let review = async {
        loop {
            sleep(REVIEW_INTERVAL).await;
            match search::review(&app.backend, with.access(&app.namespace), caller).await {
                Err(error) if error.code == ErrorCode::Forbidden => return error.message,
                _ => {}
            }
        }
    };
    tokio::select! {
        cause = review => cause,
        () = is_stopping.wait_for(|is_stopping| *is_stopping).map(drop) => "the gateway is stopping; start the hunt again".into(),
    }
}
