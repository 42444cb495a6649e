//! The route that lists the events behind a count of a policy or a tap.

use axum::Router;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::get;
use http::{HeaderMap, StatusCode};
use maud::Markup;
use trawl_api::CapturePolicy;

use super::cluster_routes::{AppState, page};
use super::respond;
use super::search_routes::refuse_prefetch;
use crate::cluster::LiveCluster;
use crate::html::{self, Tab};
use crate::pages::describe::not_found;
use crate::pages::missed::{MissedQuery, Scan};

/// Searches for one page, and the events in each. The page links to the older events.
const MAX_SEARCHES: usize = 5;
const EVENTS_PER_SEARCH: usize = 1000;

pub fn routes() -> Router<AppState> {
    Router::new().route("/missed", get(show))
}

async fn show(
    State(cluster): State<AppState>,
    Query(query): Query<MissedQuery>,
    headers: HeaderMap,
) -> Response {
    if let Some(refusal) = refuse_prefetch(&headers) {
        return refusal;
    }
    cluster.wait_until_loaded().await;
    let (status, content) = search(&cluster, &query).await;
    respond(
        &page(&cluster, Tab::Policies, "Events without a capture", content).with_status(status),
        false,
    )
}

async fn search(cluster: &LiveCluster, query: &MissedQuery) -> (StatusCode, Markup) {
    let policies = match cluster.policies.snapshot() {
        Ok(listing) => listing.items,
        Err(why) => return (StatusCode::OK, html::placeholder("policies", &why)),
    };
    let Some(mut scan) = Scan::new(query, policies.iter().map(|history| &history.policy)) else {
        return (StatusCode::NOT_FOUND, not_found::<CapturePolicy>());
    };
    for _ in 0..MAX_SEARCHES {
        let Some(filter) = scan.filter() else { break };
        match cluster
            .search(async |client| client.records(&filter, EVENTS_PER_SEARCH).await)
            .await
        {
            Ok(answer) => scan.add(answer),
            Err(failure) => return (StatusCode::BAD_GATEWAY, html::failure(&failure)),
        }
    }
    (StatusCode::OK, scan.content())
}
