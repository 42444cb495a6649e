//! Passes the observations of sensors on to the search engine: [`trawl_search::delivery`].
//!
//! Every replica does so, and without the permits of alerts, which a slow engine therefore cannot take.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use tokio::sync::SemaphorePermit;
use trawl_search::delivery::{Check, Checked, Inserted, MAX_INSERT_BYTES, MAX_RECEIPTS};
use trawl_search_engine::{Engine, Sender};

use super::{Ingest, bearer_token, read};
use crate::Refusal;

/// Requests to the engine at a time. Each may hold a batch in memory.
pub const MAX_REQUESTS: usize = 8;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_CHECK_BYTES: usize = 16 << 10;

/// An authenticated request whose turn it is.
struct Turn<'a> {
    engine: &'a Engine,
    sender: Sender,
    _permit: SemaphorePermit<'a>,
}

impl Ingest {
    async fn turn(&self, peer: SocketAddr, headers: &HeaderMap) -> Result<Turn<'_>, Refusal> {
        let search = self.worker.search.as_ref().ok_or(Refusal::NoEngine)?;
        let sensor = self
            .authenticator
            .authenticate(peer.ip(), bearer_token(headers)?)
            .await?;
        let permit = tokio::time::timeout(QUEUE_TIMEOUT, self.engine_permits.acquire()).await;
        let busy = || Refusal::Engine("the search engine is too slow for the sensors".into());
        Ok(Turn {
            engine: &search.engine,
            sender: Sender::Sensor {
                tap: sensor.tap,
                node: sensor.node,
            },
            _permit: permit.ok().and_then(Result::ok).ok_or_else(busy)?,
        })
    }
}

pub(super) async fn insert(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Inserted>, Refusal> {
    let turn = ingest.turn(peer, &headers).await?;
    let gzip = read(body, MAX_INSERT_BYTES)
        .await
        .or(Err(Refusal::Observations))?;
    let receipt = turn.engine.forward(&turn.sender, gzip.into()).await?;
    Ok(Json(Inserted { receipt }))
}

pub(super) async fn check(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Checked>, Refusal> {
    let turn = ingest.turn(peer, &headers).await?;
    let check = serde_json::from_slice::<Check>(&read(body, MAX_CHECK_BYTES).await?).ok();
    let check = check.filter(|check| check.receipts.len() <= MAX_RECEIPTS);
    let checked = turn
        .engine
        .check(&turn.sender, &check.ok_or(Refusal::Check)?)
        .await?;
    Ok(Json(Checked {
        usage: ingest
            .worker
            .search
            .as_ref()
            .and_then(|search| *search.usage.lock()),
        ..checked
    }))
}
