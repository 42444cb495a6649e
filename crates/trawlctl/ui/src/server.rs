//! The HTTP server: the guard before all routes, and pages as documents or as server-sent events.
//!
//! All pages have one base path and link to each other relatively. Names of objects are in the query, and no path
//! leads to a file.

mod body;
mod cluster_routes;
mod file_routes;
mod handover_routes;
mod hunt_routes;
mod missed_routes;
mod mute_routes;
mod packet_routes;
mod rejections;
mod search_routes;

pub use cluster_routes::cluster_routes;
pub use file_routes::file_routes;

use std::convert::Infallible;
use std::fs::File;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Request, State};
use axum::middleware::{self, Next};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::get;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use tokio_util::io::ReaderStream;

use super::guard::{Access, Session};
use super::html::{self, Page};

/// Time between two renderings of a live page. Only one that differs is sent.
const LIVE_INTERVAL: Duration = Duration::from_secs(1);
const PING_INTERVAL: Duration = Duration::from_secs(5);

const CHUNK_BYTES: usize = 256 * 1024;

const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src data:; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    // With "no-referrer", browsers send "Origin: null" with our own forms.
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

/// Puts `routes` and the assets below the base path of the session, behind its guard.
pub fn guarded(routes: Router, session: Arc<Session>) -> Router {
    let asset = |media_type, text: &'static str| {
        get(move || async move { ([(header::CONTENT_TYPE, media_type)], text) })
    };
    let routes = routes
        .route("/style.css", asset("text/css; charset=utf-8", html::STYLE))
        .route("/live.js", asset("text/javascript; charset=utf-8", html::SCRIPT))
        .layer(middleware::map_response(rejections::explain));
    Router::new()
        .nest(session.base_path(), routes)
        .fallback(async || {
            (
                StatusCode::NOT_FOUND,
                "Not found. Go back, or open the link that trawlctl ui has printed.\n",
            )
        })
        .layer(middleware::from_fn_with_state(session, guard))
}

async fn guard(
    State(session): State<Arc<Session>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = match session.check(request.uri(), request.headers(), peer) {
        Access::Allow => next.run(request).await,
        Access::LogIn => (
            [(header::SET_COOKIE, session.set_cookie())],
            Redirect::to(&session.first_page()),
        )
            .into_response(),
        Access::Refuse(why) => {
            let text = format!(
                "Refused: {why}.\nCopy the link that trawlctl ui has printed into the address bar.\n"
            );
            (StatusCode::FORBIDDEN, text).into_response()
        }
    };
    for (name, value) in HEADERS {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

fn is_event_stream(headers: &HeaderMap) -> bool {
    headers
        .get(header::ACCEPT)
        .is_some_and(|accept| accept == "text/event-stream")
}

/// Answers with the page, or for an `EventSource` with its content whenever that changes.
async fn live<F>(headers: &HeaderMap, render: impl Fn() -> F + Send + 'static) -> Response
where
    F: Future<Output = Page> + Send,
{
    if !is_event_stream(headers) {
        let page = render();
        return respond(&page.await, true);
    }
    let events = futures::stream::unfold((render, String::new()), async |(render, sent)| {
        loop {
            if !sent.is_empty() {
                tokio::time::sleep(LIVE_INTERVAL).await;
            }
            let content = render().await.main().0;
            if content != sent {
                return Some((
                    Ok::<_, Infallible>(Event::default().data(&content)),
                    (render, content),
                ));
            }
        }
    });
    // Scripts do not see the comments that keep a connection alive by default.
    let ping = KeepAlive::new()
        .interval(PING_INTERVAL)
        .event(Event::default().event("ping").data("-"));
    Sse::new(events).keep_alive(ping).into_response()
}

fn respond(page: &Page, is_live: bool) -> Response {
    (page.status, Html(page.document(is_live).0)).into_response()
}

/// Answers with a file that the browser saves.
fn attachment(name: &str, body: impl Into<Body>) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".into()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename*=UTF-8''{}", html::encode(name)),
        ),
    ];
    (headers, body.into()).into_response()
}

/// The same for a file that is read from its present position, which is its start.
fn file_attachment(name: &str, file: File) -> Response {
    let length = file
        .metadata()
        .map(|found| [(header::CONTENT_LENGTH, found.len())])
        .ok();
    let chunks = ReaderStream::with_capacity(tokio::fs::File::from_std(file), CHUNK_BYTES);
    (length, attachment(name, Body::from_stream(chunks))).into_response()
}
