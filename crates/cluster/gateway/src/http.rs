//! The routes of the API, and the response to each decision.

mod hunt;
mod search;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use futures::stream::{BoxStream, StreamExt};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use trawl_api::gateway::RefusalReason;
use trawl_artifact::range::Selection;
use trawl_search_engine::Engine;
use trawl_serve::connections::Source;

use crate::authorize::{Backend, Grant, authorize};
use crate::checks::{Artifact, Trust};
use crate::error::{ApiError, ErrorCode};
use crate::metrics::GatewayMetrics;
use crate::range::requested;
use crate::rate_limit::RateLimits;
use crate::request::{BearerToken, Part, Target};
use crate::{decision_log, request_id};

pub const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
pub const SHA256: HeaderName = HeaderName::from_static("x-trawl-sha256");
/// Spares clients a request, which counts against their rate limit, for an annex that does not exist.
const ANNEX: HeaderName = HeaderName::from_static("x-trawl-annex");
const PARTIAL: HeaderName = HeaderName::from_static("x-trawl-partial");
const UNVERIFIED: HeaderName = HeaderName::from_static("x-trawl-unverified");

/// Responses to `stream=true` that are sent at a time. Each holds up to about 1 MiB in the buffers of its two connections.
pub const MAX_STREAMS: usize = 64;
const STREAMS_RETRY: Duration = Duration::from_secs(10);

/// How an artifact reaches the caller. An `Err` is an outage, described for the log.
pub trait Delivery: Backend {
    /// A URL of the store that is valid for `ttl`, or `None` when the store has none and the gateway sends the bytes.
    fn presign(
        &self,
        artifact: &Artifact,
        ttl: Duration,
    ) -> impl Future<Output = Result<Option<String>, String>> + Send;
    /// These bytes of the verified version.
    fn read(
        &self,
        artifact: &Artifact,
        range: Range<u64>,
    ) -> impl Future<Output = Result<BoxStream<'static, Result<Bytes, std::io::Error>>, String>> + Send;
}

/// State that all requests share.
pub struct App<B> {
    backend: B,
    limits: Mutex<RateLimits>,
    streams: Arc<Semaphore>,
    searches: search::Searches,
    /// The served namespace.
    namespace: String,
    trust: Trust,
    metrics: GatewayMetrics,
}

impl<B: Delivery> App<B> {
    pub fn new(backend: B, namespace: impl Into<String>, trust: Trust, metrics: GatewayMetrics) -> Self {
        let limits = Mutex::new(RateLimits::new(Instant::now()));
        Self {
            backend,
            limits,
            streams: Arc::new(Semaphore::new(MAX_STREAMS)),
            searches: search::Searches::default(),
            namespace: namespace.into(),
            trust,
            metrics,
        }
    }

    /// Answers searches with this engine.
    #[must_use]
    pub fn with_engine(mut self, engine: Option<Engine>) -> Self {
        self.searches.sources.store = engine;
        self
    }

    /// Also searches the archives of the sensors. The directory has the address, CA and token for the worker.
    #[must_use]
    pub fn with_worker(mut self, directory: Option<PathBuf>) -> Self {
        self.searches.sources.archives.0 = directory;
        self
    }

    /// Set to true, it ends the responses that would go on for minutes.
    pub(crate) fn stop_signal(&self) -> watch::Sender<bool> {
        self.searches.is_stopping.clone()
    }

    pub fn metrics(&self) -> &GatewayMetrics {
        &self.metrics
    }

    pub fn router(self) -> Router {
        let route = |router: Router<Arc<Self>>, part: Part| {
            let path = format!(
                "/api/v1/namespaces/{{namespace}}/capturejobs/{{name}}/{}",
                part.as_str()
            );
            let handler = move |State(app): State<Arc<Self>>,
                                names: Names,
                                Extension(source): Extension<Source>,
                                uri: Uri,
                                method: Method,
                                headers: HeaderMap| async move {
                answer(&app, names, part, source, &uri, &method, &headers).await
            };
            router.route(&path, get(handler))
        };
        Part::ALL
            .into_iter()
            .fold(search::routes().merge(hunt::routes()), route)
            .fallback(async || {
                finish(
                    &request_id::next(),
                    Err(ApiError {
                        reason: Some(RefusalReason::UnknownPath),
                        ..ApiError::new(ErrorCode::NotFound, "path not found")
                    }),
                )
            })
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(Arc::new(self))
    }
}

type Names = Result<Path<(String, String)>, PathRejection>;

async fn method_not_allowed(uri: Uri) -> Response {
    let id = request_id::next();
    let (allowed, message) = match uri.path().rsplit('/').nth(1) == Some(trawl_search::hunt::PATH_SEGMENT) {
        true => ("POST", "only POST is allowed"),
        false => ("GET, HEAD", "only GET and HEAD are allowed"),
    };
    let mut response = finish(&id, Err(ApiError::new(ErrorCode::BadRequest, message)));
    *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
    response
        .headers_mut()
        .insert(header::ALLOW, HeaderValue::from_static(allowed));
    response
}

async fn answer<B: Delivery>(
    app: &App<B>,
    names: Names,
    part: Part,
    Source(source): Source,
    uri: &Uri,
    method: &Method,
    headers: &HeaderMap,
) -> Response {
    let (id, start) = (request_id::next(), Instant::now());
    let target = match names {
        Ok(Path((namespace, name))) => Target::parse(&app.namespace, &namespace, &name, part),
        Err(_) => Err(ApiError::new(
            ErrorCode::BadRequest,
            "the path is not valid UTF-8",
        )),
    };
    let target = match target {
        Ok(target) => target.with_query(uri.query()),
        Err(error) => {
            decision_log::failed(&id, None, None, &error);
            app.metrics
                .count_decision(part, Some(&error), false, start.elapsed());
            return finish(&id, Err(error));
        }
    };
    let decision = authorize(
        &app.backend,
        &app.limits,
        &app.trust,
        &target,
        &id,
        source,
        BearerToken::from_headers(headers),
    )
    .await;
    let caller = decision.caller;
    let outcome = match decision.outcome {
        Err(error) => Err(error),
        Ok(grant) => {
            let response = respond(app, &id, &target, &grant, method, headers).await;
            response.map(|reply| (grant, reply))
        }
    };
    let error = outcome.as_ref().err();
    app.metrics
        .count_decision(part, error, caller.is_some(), start.elapsed());
    match outcome {
        Err(error) => {
            decision_log::failed(&id, caller.as_ref(), Some(&target), &error);
            finish(&id, Err(error))
        }
        Ok((grant, Reply { delivery, response })) => {
            decision_log::allowed(&id, caller.as_ref(), &target, &grant, delivery);
            finish(&id, Ok(response))
        }
    }
}

/// The response to an allowed request.
struct Reply {
    /// How the artifact is delivered, for the log.
    delivery: &'static str,
    response: Response,
}

/// A redirect to the store, or the bytes.
async fn respond<B: Delivery>(
    app: &App<B>,
    request_id: &str,
    target: &Target,
    grant: &Grant,
    method: &Method,
    headers: &HeaderMap,
) -> Result<Reply, ApiError> {
    let outage = |cause: String| ApiError::unavailable("the artifact store", cause);
    if !target.wants_stream()
        && let Some(url) = app
            .backend
            .presign(&grant.artifact, grant.ttl)
            .await
            .map_err(outage)?
    {
        let location = HeaderValue::from_str(&url)
            .map_err(|_| outage("the presigned URL is not a valid header value".into()))?;
        let response = (StatusCode::SEE_OTHER, [(header::LOCATION, location)]).into_response();
        return Ok(Reply {
            delivery: "redirect",
            response: with_artifact_headers(response, grant)?,
        });
    }
    let etag = grant.artifact.sha256.as_ref().map(|hash| format!("\"{hash}\""));
    let (status, range) = match requested(headers, grant.size, etag.as_deref()) {
        Selection::Whole => (StatusCode::OK, 0..grant.size),
        Selection::Part(range) => (StatusCode::PARTIAL_CONTENT, range),
        // With the hash, so that a client that has all bytes can verify them.
        Selection::Unsatisfiable => {
            let response = with_artifact_headers(unsatisfiable(request_id, grant.size), grant)?;
            return Ok(Reply {
                delivery: "range not satisfiable",
                response,
            });
        }
    };
    let body = if *method == Method::HEAD || range.is_empty() {
        Body::empty()
    } else {
        let permit = target
            .wants_stream()
            .then(|| app.streams.clone().try_acquire_owned());
        let permit = permit
            .transpose()
            .map_err(|_| ApiError::rate_limited("this gateway is sending too many files", STREAMS_RETRY))?;
        let body = app.backend.read(&grant.artifact, range.clone()).await;
        // The permit is returned when the body is dropped.
        let body = body.map_err(outage)?.inspect(move |_| {
            let _ = &permit;
        });
        Body::from_stream(app.metrics.count_body(body.boxed()))
    };
    let mut response = (status, body).into_response();
    let out = response.headers_mut();
    let (kind, suffix) = match target.part() {
        Part::Capture => ("application/x-pcapng", "pcapng"),
        Part::Manifest => ("application/json", "manifest.json"),
        Part::Annex => ("application/json", "annex.json"),
    };
    let mark = if grant.artifact.is_unverified {
        ".unverified"
    } else {
        ""
    };
    out.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    out.insert(header::CONTENT_LENGTH, HeaderValue::from(range.end - range.start));
    out.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    out.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    out.insert(
        header::CONTENT_DISPOSITION,
        text(&format!(
            "attachment; filename=\"{}{mark}.{suffix}\"",
            target.name()
        ))?,
    );
    if status == StatusCode::PARTIAL_CONTENT {
        out.insert(
            header::CONTENT_RANGE,
            text(&format!("bytes {}-{}/{}", range.start, range.end - 1, grant.size))?,
        );
    }
    if let Some(etag) = etag {
        out.insert(header::ETAG, text(&etag)?);
    }
    Ok(Reply {
        delivery: "stream",
        response: with_artifact_headers(response, grant)?,
    })
}

fn unsatisfiable(request_id: &str, size: u64) -> Response {
    let error = ApiError::new(
        ErrorCode::BadRequest,
        "range: starts beyond the end of the object",
    );
    let mut response = error.response(request_id);
    *response.status_mut() = StatusCode::RANGE_NOT_SATISFIABLE;
    if let Ok(value) = text(&format!("bytes */{size}")) {
        response.headers_mut().insert(header::CONTENT_RANGE, value);
    }
    response
}

fn with_artifact_headers(mut response: Response, grant: &Grant) -> Result<Response, ApiError> {
    if let Some(hash) = &grant.artifact.sha256 {
        response.headers_mut().insert(SHA256, text(hash)?);
    }
    for (name, is_set) in [
        (ANNEX, grant.artifact.has_annex),
        (PARTIAL, grant.artifact.is_partial),
        (UNVERIFIED, grant.artifact.is_unverified),
    ] {
        if is_set {
            response
                .headers_mut()
                .insert(name, HeaderValue::from_static("true"));
        }
    }
    Ok(response)
}

fn text(value: &str) -> Result<HeaderValue, ApiError> {
    HeaderValue::from_str(value).map_err(|_| ApiError::unavailable("the gateway", "invalid header value"))
}

/// Adds the headers that every response has.
fn finish(request_id: &str, outcome: Result<Response, ApiError>) -> Response {
    let mut response = outcome.unwrap_or_else(|error| error.response(request_id));
    let headers = response.headers_mut();
    if let Ok(id) = HeaderValue::from_str(request_id) {
        headers.insert(REQUEST_ID, id);
    }
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
