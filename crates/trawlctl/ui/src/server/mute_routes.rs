//! The routes that show and change mutes. A change is a POST, and is made with the user's own rights.

use std::time::Duration;

use axum::Router;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use http::{HeaderMap, StatusCode};
use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::NetworkTap;
use trawl_client::Failure;
use trawl_client::roles::Permission;
use trawl_client::tap::mute::preview::{self, Preview};
use trawl_client::tap::mute::{self, Change, Requester};

use super::cluster_routes::{AppState, page};
use super::search_routes::refuse_prefetch;
use super::{is_event_stream, live, respond};
use crate::cluster::LiveCluster;
use crate::html::{self, Page, Tab};
use crate::mute_form::{MuteForm, link, link_to_renew};
use crate::pages::describe::not_found;
use crate::pages::mutes::{self, MutePage};

/// How long a change may take to reach the cache, from which the next page is made.
const CACHE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the form waits for a preview that the user has not asked for. A flood of alerts can slow the search engine.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(5);

pub fn routes() -> Router<AppState> {
    Router::new()
        .route("/mutes", get(list))
        .route("/mute", get(show_form))
        .route("/mute", post(add))
        .route("/unmute", post(remove))
}

async fn list(State(cluster): State<AppState>, Query(last): Query<MuteForm>, headers: HeaderMap) -> Response {
    if let Some(refusal) = refuse_prefetch(&headers) {
        return refusal;
    }
    cluster.wait_until_loaded().await;
    if !is_event_stream(&headers) {
        crate::rule_names::fetch(&cluster).await;
    }
    live(&headers, move || list_page(cluster.clone(), last.clone())).await
}

async fn list_page(cluster: AppState, last: MuteForm) -> Page {
    let content = match cluster.tap_objects() {
        Ok(taps) => {
            let connection = &cluster.connection;
            let with_right = taps.into_iter().map(|tap| async move {
                let may_change = tap.mutes().is_empty()
                    || connection
                        .may_cached(Permission::CHANGE_TAP, &tap.name_any())
                        .await;
                (tap, may_change)
            });
            let taps = futures::future::join_all(with_right).await;
            mutes::list(&taps, &last, &cluster.rule_names, Timestamp::now())
        }
        Err(why) => html::placeholder("the taps", &why),
    };
    page(&cluster, Tab::Mutes, "Mutes", content)
}

async fn show_form(
    State(cluster): State<AppState>,
    Query(form): Query<MuteForm>,
    headers: HeaderMap,
) -> Response {
    // The preview is a search, which the ledger records.
    if let Some(refusal) = refuse_prefetch(&headers) {
        return refusal;
    }
    // A preview needs no reason.
    let checked = if form.reason.is_empty() {
        form.scope()
    } else {
        form.mute(Timestamp::now())
    };
    form_page(&cluster, &form, checked.err()).await
}

async fn add(State(cluster): State<AppState>, body: String) -> Response {
    // A form has the same encoding in a body as in a query.
    let uri = format!("/?{body}").parse().ok();
    let Some(Ok(Query(form))) = uri.as_ref().map(Query::<MuteForm>::try_from_uri) else {
        return (StatusCode::BAD_REQUEST, "The form is malformed or too long.\n").into_response();
    };
    match store(&cluster, &form, form.mute(Timestamp::now()).map(Change::Mute)).await {
        Ok(response) => response,
        Err(failure) => form_page(&cluster, &form, Some(failure)).await,
    }
}

async fn remove(State(cluster): State<AppState>, Query(form): Query<MuteForm>) -> Response {
    let change = form.existing_scope().map(Change::Unmute);
    store(&cluster, &form, change.clone())
        .await
        .unwrap_or_else(|failure| {
            let now = Timestamp::now();
            let content = html! {
                (html::failure(&failure))
                @if let (Ok(tap), Ok(change)) = (cached_tap(&cluster, &form.tap), change) {
                    @if cluster.platform().is_cluster() && change.applied_to(&tap, now).is_ok() { (mutes::yaml(&tap, &change, now)) }
                }
                p { a href="mutes" { "All mutes" } }
            };
            answer(&cluster, "Not unmuted", content, StatusCode::UNPROCESSABLE_ENTITY)
        })
}

async fn store(
    cluster: &LiveCluster,
    form: &MuteForm,
    change: Result<Change, Failure>,
) -> Result<Response, Failure> {
    let (connected, name, change) = (cluster.connection.connected(), form.tap.as_str(), change?);
    let requester = Requester {
        user: mute::user(&connected).await,
        confirmed: form.confirmed.clone(),
    };
    let (Change::Mute(scope) | Change::Unmute(scope)) = &change;
    // The next page offers to restore a mute that was lifted.
    let before = cached_tap(cluster, name).ok();
    let next = match before.as_ref().and_then(|tap| mute::find(tap, scope)) {
        Some(old) if matches!(change, Change::Unmute(_)) => {
            link_to_renew("mutes", name, old, Timestamp::now())
        }
        _ => link("mutes", name, scope),
    };
    // The name becomes part of a path.
    let stored = mute::apply(&connected, &html::encode(name), &change, &requester).await?;
    let cached = async {
        while cached_tap(cluster, name).is_ok_and(|tap| tap.metadata.generation < stored.metadata.generation)
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let _ = tokio::time::timeout(CACHE_TIMEOUT, cached).await;
    Ok(Redirect::to(&next).into_response())
}

/// The error stands in place of the tap.
fn cached_tap(cluster: &LiveCluster, name: &str) -> Result<NetworkTap, Markup> {
    let taps = cluster
        .tap_objects()
        .map_err(|why| html::placeholder("this tap", &why))?;
    taps.into_iter()
        .find(|tap| tap.name_any() == name)
        .ok_or_else(not_found::<NetworkTap>)
}

async fn form_page(cluster: &LiveCluster, form: &MuteForm, failure: Option<Failure>) -> Response {
    const TITLE: &str = "Mute a rule";
    cluster.wait_until_loaded().await;
    let tap = match cached_tap(cluster, &form.tap) {
        Ok(tap) => tap,
        Err(content) => return answer(cluster, TITLE, content, StatusCode::NOT_FOUND),
    };
    let now = Timestamp::now();
    let count = async {
        let scope = form.scope().ok()?;
        let filter = preview::filter(&tap, &scope, now);
        let search = cluster.search(async |client| client.alerts(&filter).await);
        let found = match form.preview.is_some() && failure.is_none() {
            true => search.await,
            false => tokio::time::timeout(PREVIEW_TIMEOUT, search)
                .await
                .unwrap_or_else(|_| Err(Failure::new("the search is slow; choose Preview to wait for it"))),
        };
        if let Ok(found) = &found {
            cluster.rule_names.insert_from(&[], found);
        }
        Some(Preview::new(cluster.platform(), &tap, &scope, found, now))
    };
    let connected = cluster.connection.connected();
    let (preview, user, may_change) = tokio::join!(
        count,
        mute::user(&connected),
        cluster.connection.may("patch", "networktaps", Some(&form.tap))
    );
    let status = if failure.is_some() {
        StatusCode::UNPROCESSABLE_ENTITY
    } else {
        StatusCode::OK
    };
    let page = MutePage {
        form,
        tap: &tap,
        platform: cluster.platform(),
        may_change,
        user,
        preview,
        failure,
    };
    answer(cluster, TITLE, page.content(now), status)
}

fn answer(cluster: &LiveCluster, title: &str, content: Markup, status: StatusCode) -> Response {
    respond(
        &page(cluster, Tab::Mutes, title, content).with_status(status),
        false,
    )
}
