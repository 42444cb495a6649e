//! The endpoints for sensors: alerts, which are acknowledged once they are decided, orders, reports, observations and pods.
//! The gateway has two, by which it searches their archives and hunts.

mod archive_search;
mod hunts;
mod observations;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use axum::routing::post;
use axum::{Json, Router};
use jiff::Timestamp;
use tokio::sync::{Semaphore, mpsc};
use trawl_events::push::{self, Acknowledgement, MAX_BATCH_BYTES};
use trawl_lifecycle::tap::relay::{self, Report, Stored};
use trawl_pods::sync;
use trawl_policy::orders::{self, NumberedOrder, Poll};
use trawl_policy::sources::Source;
use trawl_search::{archives, delivery, hunt};

use crate::archive_orders::Recipient;
use crate::authenticate::{Authenticator, Caller, SensorIdentity};
use crate::decisions::{Batch, submit};
use crate::{PodWatch, Refusal, Worker, batch};

const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Batches in memory at a time.
const MAX_BATCHES: usize = 16;
const MAX_POLL_BYTES: usize = 16 << 10;
const MAX_REPORT_BYTES: usize = 32 << 10;

struct Ingest {
    authenticator: Authenticator,
    worker: Arc<Worker>,
    pods: Option<PodWatch>,
    permits: Semaphore,
    engine_permits: Semaphore,
    answer_permits: Semaphore,
}

pub fn router(authenticator: Authenticator, worker: Arc<Worker>, pods: Option<PodWatch>) -> Router {
    let ingest = Ingest {
        authenticator,
        worker,
        pods,
        permits: Semaphore::new(MAX_BATCHES),
        engine_permits: Semaphore::new(observations::MAX_REQUESTS),
        answer_permits: Semaphore::new(archive_search::MAX_ANSWERS),
    };
    Router::new()
        .route(push::PATH, post(receive_alerts))
        .route(orders::PATH, post(send_orders))
        .route(relay::PATH, post(receive_report))
        .route(delivery::INSERT_PATH, post(observations::insert))
        .route(delivery::CHECK_PATH, post(observations::check))
        .route(archives::SEARCH_PATH, post(archive_search::search))
        .route(archives::ANSWER_PATH, post(archive_search::answer))
        .route(hunt::POLL_PATH, post(hunts::poll))
        .route(hunt::FETCH_PATH, post(hunts::fetch))
        .route(hunt::REPORT_PATH, post(hunts::report))
        .route(sync::PATH, post(send_pods))
        .with_state(Arc::new(ingest))
}

async fn receive_alerts(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Acknowledgement>, Refusal> {
    let receive = async {
        let (sensor, batches) = ingest.authenticate(peer, &headers).await?;
        let _permit = ingest.permits.acquire().await;
        let body = read(body, MAX_BATCH_BYTES).await?;
        let batch::CheckedBatch { alerts, rejected } =
            tokio::task::block_in_place(|| batch::check(&body, &sensor))?;
        let decided = alerts.len() as u64;
        submit(&batches, alerts).await.ok_or(Refusal::NotLeading)?;
        ingest.worker.metrics.rejected_alerts.inc_by(rejected);
        Ok(Json(Acknowledgement { decided, rejected }))
    };
    let result = receive.await;
    ingest.worker.metrics.count_batch(result.as_ref().err());
    result
}

async fn send_orders(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Vec<NumberedOrder>>, Refusal> {
    let (sensor, batches) = ingest.authenticate(peer, &headers).await?;
    let mut poll: Poll =
        serde_json::from_slice(&read(body, MAX_POLL_BYTES).await?).map_err(|_| Refusal::Poll)?;
    let (worker, tap_uid) = (&ingest.worker, sensor.tap.uid.as_str());
    let gap = worker
        .state
        .lock()
        .sources
        .add_poll(tap_uid, &sensor.node, poll.lost_alerts, Timestamp::now());
    if let Some(gap) = gap {
        worker.report_gap(Source::Sensors(tap_uid.into()), gap);
    }
    worker.orders.add_poll(&sensor, &poll);
    for report in std::mem::take(&mut poll.drills) {
        worker.report_drill_sample(&sensor, report);
    }
    let recipient = Recipient {
        tap_uid: tap_uid.into(),
        node: sensor.node.clone(),
    };
    let archive_orders = worker.archive_orders.next(recipient, poll.archive_after);
    tokio::select! {
        // Reservations go first.
        biased;
        orders = tokio::time::timeout(worker.timing.poll_time, worker.orders.next(&sensor, &poll)) => Ok(Json(orders.unwrap_or_default())),
        orders = archive_orders => Ok(Json(orders)),
        () = batches.closed() => Err(Refusal::NotLeading),
    }
}

async fn receive_report(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Stored>, Refusal> {
    let (sensor, batches) = ingest.authenticate(peer, &headers).await?;
    let report: Report =
        serde_json::from_slice(&read(body, MAX_REPORT_BYTES).await?).map_err(|_| Refusal::Report)?;
    if report.target.node_name != sensor.node {
        return Err(Refusal::Forbidden("the report names another node than the token"));
    }
    tokio::select! {
        stored = ingest.worker.reports.add(&sensor.tap, report) => {
            stored.map(Json).map_err(|_| Refusal::Unavailable("the report was not stored; see the worker's log for the cause"))
        }
        () = batches.closed() => Err(Refusal::NotLeading),
    }
}

async fn send_pods(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<sync::Update>, Refusal> {
    let pods = ingest.pods.as_ref().ok_or(Refusal::NoPodNames)?;
    if let Caller::Gateway = ingest
        .authenticator
        .caller(peer.ip(), bearer_token(&headers)?)
        .await?
    {
        return Err(Refusal::Forbidden("the gateway may only search archives"));
    }
    let cursor = serde_json::from_slice(&read(body, MAX_POLL_BYTES).await?).map_err(|_| Refusal::Cursor)?;
    Ok(Json(pods.changes(cursor).await))
}

impl Ingest {
    /// Authenticates the sensor, if this replica leads.
    async fn authenticate(
        &self,
        peer: SocketAddr,
        headers: &HeaderMap,
    ) -> Result<(SensorIdentity, mpsc::Sender<Batch>), Refusal> {
        let token = bearer_token(headers)?;
        let batches = self
            .worker
            .state
            .lock()
            .batches
            .clone()
            .ok_or(Refusal::NotLeading)?;
        Ok((self.authenticator.authenticate(peer.ip(), token).await?, batches))
    }
}

fn bearer_token(headers: &HeaderMap) -> Result<&str, Refusal> {
    let value = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    value
        .and_then(|value| value.strip_prefix("Bearer "))
        .ok_or(Refusal::Unauthenticated)
}

async fn read(body: Body, limit: usize) -> Result<Bytes, Refusal> {
    let bytes = tokio::time::timeout(BODY_TIMEOUT, axum::body::to_bytes(body, limit)).await;
    bytes.ok().and_then(Result::ok).ok_or(Refusal::Body)
}
