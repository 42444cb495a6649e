//! The routes of searches, and their responses.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use axum::{Extension, Router};
use futures::StreamExt;
use http::{HeaderMap, Uri, header};
use serde::Serialize;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};
use trawl_investigation::{Follower, Search};
use trawl_search::Request;
use trawl_search::answer::Update;
use trawl_search::request::Kind;
use trawl_serve::connections::Source;
use trawl_serve::shares::{Permit, Shares};

use super::{App, Delivery, finish};
use crate::authorize::{authenticate, check_identity};
use crate::checks::Identity;
use crate::error::ApiError;
use crate::request::{self, Access, BearerToken};
use crate::search::{self, SearchContext};
use crate::sources::{Sources, WorkerArchives};
use crate::{decision_log, request_id};

/// Searches at a time, from their first query until their answer is sent. The largest takes about 45 MiB.
const MAX_SEARCHES: usize = 4;
/// The longest list takes about 100 MiB.
const MAX_INDICATOR_HUNTS: usize = 1;
const MAX_RULE_HUNTS: usize = 2;
const MAX_FOLLOWERS: usize = 32;
/// Followers that ask the engine at a time.
const MAX_POLLS: usize = 2;
/// How long a search waits for one of the others to end.
pub(super) const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A follower's permission is checked this often, and its next request is recorded after this long.
pub(super) const REVIEW_INTERVAL: Duration = Duration::from_secs(20);
const FOLLOW_TIME: Duration = Duration::from_secs(300);
const CHUNK_BYTES: usize = 32 << 10;

/// The engine and the archives, and the limits on their use.
pub(super) struct Searches {
    pub sources: Sources,
    running: Shares<String>,
    followers: Shares<String>,
    polls: Semaphore,
    pub indicator_hunts: Arc<Semaphore>,
    pub rule_hunts: Arc<Semaphore>,
    /// Ends the followers, which would delay the shutdown.
    pub is_stopping: watch::Sender<bool>,
}

impl Default for Searches {
    fn default() -> Self {
        Self {
            sources: Sources {
                store: None,
                archives: WorkerArchives(None),
            },
            running: Shares::new(MAX_SEARCHES, MAX_SEARCHES / 2),
            followers: Shares::new(MAX_FOLLOWERS, MAX_FOLLOWERS / 2),
            polls: Semaphore::new(MAX_POLLS),
            indicator_hunts: Semaphore::new(MAX_INDICATOR_HUNTS).into(),
            rule_hunts: Semaphore::new(MAX_RULE_HUNTS).into(),
            is_stopping: watch::Sender::new(false),
        }
    }
}

pub(super) fn routes<B: Delivery>() -> Router<Arc<App<B>>> {
    Router::new()
        .route(
            "/api/v1/namespaces/{namespace}/search/records",
            handler(Kind::Records),
        )
        .route(
            "/api/v1/namespaces/{namespace}/search/alerts",
            handler(Kind::Alerts),
        )
        .route(
            "/api/v1/namespaces/{namespace}/search/context",
            handler(Kind::Context),
        )
        .route("/api/v1/namespaces/{namespace}/search/host", handler(Kind::Host))
        .route(
            "/api/v1/namespaces/{namespace}/search/timeline",
            handler(Kind::Timeline),
        )
        .route(
            "/api/v1/namespaces/{namespace}/search/follow",
            handler(Kind::Follow),
        )
}

fn handler<B: Delivery>(kind: Kind) -> MethodRouter<Arc<App<B>>> {
    get(
        move |State(app): State<Arc<App<B>>>,
              namespace: Result<Path<String>, PathRejection>,
              Extension(source): Extension<Source>,
              uri: Uri,
              headers: HeaderMap| async move {
            let (id, namespace) = (
                request_id::next(),
                namespace.map(|path| path.0).unwrap_or_default(),
            );
            let identified = async {
                request::check_namespace(&app.namespace, &namespace)?;
                let request = Request::parse(kind, uri.query().unwrap_or_default())?;
                let (access, token) = (
                    Access::Search {
                        namespace: &namespace,
                    },
                    BearerToken::from_headers(&headers),
                );
                Ok((
                    authenticate(&app.backend, &app.limits, access, source.0, token).await?,
                    request,
                ))
            };
            let (caller, outcome) = match identified.await {
                Ok((caller, request)) => (
                    Some(caller.clone()),
                    answer(&app, &id, caller, source, request).await,
                ),
                Err(error) => (None, Err(error)),
            };
            app.metrics.count_search(kind.as_str(), outcome.as_ref().err());
            decision_log::searched(&id, caller.as_ref(), kind.as_str(), outcome.as_ref().err());
            finish(&id, outcome)
        },
    )
}

async fn answer<B: Delivery>(
    app: &Arc<App<B>>,
    request_id: &str,
    caller: Identity,
    Source(source): Source,
    request: Request,
) -> Result<Response, ApiError> {
    let namespace = app.namespace.as_str();
    let access = Access::Search { namespace };
    check_identity(&app.limits, &caller, access, source)?;
    let context = SearchContext {
        request_id,
        access,
        caller: &caller,
        name: match request {
            Request::Context { id } => id.to_string(),
            _ => String::new(),
        },
        message: search::describe(&request),
    };
    search::permit(&app.backend, &context).await?;
    search::record(&app.backend, &context).await?;
    let (sources, now) = (&app.searches.sources, app.backend.now());
    let slots = match request {
        Request::Follow { .. } => &app.searches.followers,
        _ => &app.searches.running,
    };
    let slot = timeout(QUEUE_TIMEOUT, slots.acquire(caller.username.clone(), 1)).await;
    let busy = || ApiError::rate_limited("this gateway is running too many searches", QUEUE_TIMEOUT);
    let slot = slot.ok().ok_or_else(busy)?;
    let search = || sources.store().map(|engine| Search::new(engine, now));
    let json = match request {
        Request::Records { filter, limit } => to_json(&sources.records(&filter, limit, now).await?),
        Request::Alerts { filter } => to_json(&search()?.alerts(&filter).await?),
        Request::Host {
            address,
            since,
            until,
        } => to_json(&search()?.host(address, since, until).await?),
        Request::Timeline { address, time, alert } => {
            to_json(&sources.timeline(address, time, alert, now).await?)
        }
        Request::Context { id } => to_json(&sources.context(id, now).await?),
        Request::Follow { filter, cursor } => {
            let following = Following {
                app: app.clone(),
                caller,
                follower: Follower::new(&filter, cursor, now),
                ends_at: Instant::now() + FOLLOW_TIME,
                reviewed_at: Instant::now(),
                _slot: slot,
            };
            return following.respond().await;
        }
    };
    // In chunks, so that the slot lasts as long as the memory of the answer.
    let length = json.len();
    let chunks = futures::stream::iter((0..length).step_by(CHUNK_BYTES)).map(move |start| {
        let _ = &slot;
        Ok::<_, Infallible>(json.slice(start..length.min(start + CHUNK_BYTES)))
    });
    let body = ([(header::CONTENT_LENGTH, length)], Body::from_stream(chunks));
    Ok(with_type("application/json", body))
}

pub(super) fn to_json(answer: &impl Serialize) -> Bytes {
    let mut json = serde_json::to_vec(answer).expect("all keys are strings");
    json.push(b'\n');
    json.into()
}

pub(super) fn with_type(media_type: &'static str, body: impl IntoResponse) -> Response {
    let headers = [
        (header::CONTENT_TYPE, media_type),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, body).into_response()
}

/// One follow request.
struct Following<B> {
    app: Arc<App<B>>,
    caller: Identity,
    follower: Follower,
    ends_at: Instant,
    reviewed_at: Instant,
    _slot: Permit,
}

impl<B: Delivery> Following<B> {
    /// The first poll precedes the response, so that a client whose stream has ended learns the cause from its next request.
    async fn respond(mut self) -> Result<Response, ApiError> {
        let first = self.poll().await?;
        let further = futures::stream::unfold(self, async |mut following| {
            Some((following.next().await?, following))
        });
        let updates = futures::stream::iter([first]).chain(further);
        let lines = updates.map(|update| Ok::<_, Infallible>(to_json(&update)));
        Ok(with_type("application/x-ndjson", Body::from_stream(lines)))
    }

    async fn poll(&mut self) -> Result<Update, ApiError> {
        let _permit = self.app.searches.polls.acquire().await;
        Ok(self
            .follower
            .poll(self.app.searches.sources.store()?, self.app.backend.now())
            .await?)
    }

    async fn next(&mut self) -> Option<Update> {
        sleep(POLL_INTERVAL).await;
        if Instant::now() >= self.ends_at || *self.app.searches.is_stopping.borrow() {
            return None;
        }
        if self.reviewed_at.elapsed() >= REVIEW_INTERVAL {
            let namespace = &self.app.namespace;
            search::review(&self.app.backend, Access::Search { namespace }, &self.caller)
                .await
                .ok()?;
            self.reviewed_at = Instant::now();
        }
        self.poll().await.ok()
    }
}
