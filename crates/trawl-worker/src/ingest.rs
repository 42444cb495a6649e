//! The endpoint for alerts: authenticates, checks, stores, acknowledges.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::AUTHORIZATION;
use axum::routing::post;
use axum::{Json, Router};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use trawl_events::push::{Acknowledgement, MAX_BATCH_BYTES, PATH, count_lines};
use trawl_serve::metrics::Metrics;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;
use trawl_spool::{PushError, Spool};

use crate::authenticate::Authenticator;
use crate::{Refusal, batch};

const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Batches in memory at a time.
const MAX_BATCHES: usize = 32;

/// A counter with the label `result`.
struct Results(Family<[(&'static str, &'static str); 1], Counter>);

impl Results {
    fn register(metrics: &Metrics, name: &str, help: &str, results: &[&'static str]) -> Self {
        let counter = Self(Family::default());
        results.iter().for_each(|result| counter.add(result, 0));
        metrics.registry().register(name, help, counter.0.clone());
        counter
    }

    fn add(&self, result: &'static str, count: u64) {
        self.0.get_or_create(&[("result", result)]).inc_by(count);
    }
}

struct Ingest {
    authenticator: Authenticator,
    spool: Mutex<Spool>,
    permits: Semaphore,
    batches: Results,
    alerts: Results,
}

/// The route that stores alerts in `spool`.
pub fn router(authenticator: Authenticator, spool: Spool, metrics: &Metrics) -> Router {
    let outcomes = [&["acknowledged"][..], &Refusal::LABELS].concat();
    let ingest = Ingest {
        authenticator,
        spool: Mutex::new(spool),
        permits: Semaphore::new(MAX_BATCHES),
        batches: Results::register(metrics, "worker_batches", "Requests with alerts", &outcomes),
        alerts: Results::register(
            metrics,
            "worker_alerts",
            "Alerts of sensors",
            &["stored", "rejected", "evicted"],
        ),
    };
    Router::new()
        .route(PATH, post(receive))
        .with_state(Arc::new(ingest))
}

async fn receive(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: Request,
) -> Result<Json<Acknowledgement>, Refusal> {
    let result = ingest.accept(peer, request).await;
    ingest
        .batches
        .add(result.as_ref().map_or_else(Refusal::label, |_| "acknowledged"), 1);
    result.map(Json)
}

impl Ingest {
    async fn accept(&self, peer: SocketAddr, request: Request) -> Result<Acknowledgement, Refusal> {
        let (head, body) = request.into_parts();
        let token = head
            .headers
            .get(AUTHORIZATION)
            .and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
        let sender = self
            .authenticator
            .authenticate(peer.ip(), token.ok_or(Refusal::Unauthenticated)?)
            .await?;
        let _permit = self.permits.acquire().await;
        let body = tokio::time::timeout(BODY_TIMEOUT, axum::body::to_bytes(body, MAX_BATCH_BYTES)).await;
        let body = body.ok().and_then(Result::ok).ok_or(Refusal::Body)?;
        tokio::task::block_in_place(|| {
            let (alerts, counts) = batch::check(&body, &sender)?;
            if !alerts.is_empty() {
                self.store(&alerts)
                    .map_err(|error| Refusal::unavailable("cannot store alerts", error))?;
            }
            self.alerts.add("stored", counts.stored);
            self.alerts.add("rejected", counts.rejected);
            Ok(counts)
        })
    }

    /// No policy consumes alerts yet, so the oldest make room.
    fn store(&self, alerts: &[u8]) -> Result<(), PushError> {
        let mut spool = self.spool.lock();
        loop {
            match spool.push(alerts) {
                Err(PushError::Full) => {
                    let oldest = spool.front(0)?.ok_or(PushError::Full)?;
                    spool.remove(&oldest)?;
                    self.alerts.add("evicted", count_lines(&oldest.bytes));
                }
                result => return result,
            }
        }
    }
}
