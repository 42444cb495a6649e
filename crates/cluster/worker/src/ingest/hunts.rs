//! Passes a hunt of the gateway on to the sensors, and their reports back: [`trawl_search::hunt`].

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use serde::de::DeserializeOwned;
use trawl_policy::orders::Order;
use trawl_search::hunt::{HuntPoll, HuntReport, MAX_REQUEST_BYTES, RuleAnswer};

use super::{Ingest, MAX_POLL_BYTES, bearer_token, read};
use crate::Refusal;
use crate::authenticate::Caller;

/// Has 2,000 hits.
const MAX_REPORT_BYTES: usize = 8 << 20;

async fn parse<T: DeserializeOwned>(body: Body, limit: usize) -> Result<T, Refusal> {
    serde_json::from_slice(&read(body, limit).await?).or(Err(Refusal::Hunt))
}

pub(super) async fn poll(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<RuleAnswer>, Refusal> {
    let caller = ingest
        .authenticator
        .caller(peer.ip(), bearer_token(&headers)?)
        .await?;
    if !matches!(caller, Caller::Gateway) {
        return Err(Refusal::Forbidden("only the gateway may hunt"));
    }
    let worker = &ingest.worker;
    worker.state.lock().batches.as_ref().ok_or(Refusal::NotLeading)?;
    let HuntPoll { id, start } = parse(body, MAX_REQUEST_BYTES + MAX_POLL_BYTES).await?;
    if let Some(request) = start {
        let taps = Vec::from_iter(worker.state.lock().taps.values().cloned());
        for (tap_uid, node) in worker.hunts.start(&id, request, taps.iter().map(|tap| &**tap))? {
            worker.orders.add(&tap_uid, &node, Order::Hunt(id.clone()));
        }
    }
    worker.hunts.poll(&id).map(Json).ok_or(Refusal::NoHunt)
}

pub(super) async fn fetch(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Refusal> {
    let (sensor, _) = ingest.authenticate(peer, &headers).await?;
    let id: String = parse(body, MAX_POLL_BYTES).await?;
    let request = ingest.worker.hunts.request(&id, &sensor).ok_or(Refusal::NoHunt)?;
    Ok(Json(&*request).into_response())
}

pub(super) async fn report(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<bool>, Refusal> {
    let (sensor, _) = ingest.authenticate(peer, &headers).await?;
    let _permit = ingest.answer_permits.acquire().await;
    let HuntReport { id, report } = parse(body, MAX_REPORT_BYTES).await?;
    Ok(Json(ingest.worker.hunts.add_report(&id, &sensor, report)))
}
