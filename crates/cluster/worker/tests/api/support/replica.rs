//! One replica of the worker in the process of the test, and the requests that a sensor sends to it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt;
use parking_lot::Mutex;
use reqwest::StatusCode;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use trawl_events::push::{self, Acknowledgement};
use trawl_fixtures::wait;
use trawl_kube::lease::LeaseTiming;
use trawl_policy::orders::{self, NumberedOrder, Poll};
use trawl_serve::metrics::Metrics;
use trawl_worker::authenticate::Authenticator;
use trawl_worker::{PodWatch, Search, Timing, Worker, ingest, leader};

use super::faults::{Creates, intercept};
use super::{Sensor, Site};

/// Longer than any test.
pub const NEVER: Duration = Duration::from_secs(3600);

/// Short pauses. Timeouts keep their defaults and nothing expires, so that a busy machine changes no outcome.
pub fn short_timers() -> Timing {
    let short = Duration::from_millis(50);
    Timing {
        lease: LeaseTiming {
            retry_period: Duration::from_millis(200),
            ..LeaseTiming::default()
        },
        source_grace: Duration::ZERO,
        flush_interval: 4 * short,
        status_check: short,
        debounce: Duration::ZERO,
        create_retry: short,
        review_lifetime: NEVER,
        poll_time: short,
        order_lifetime: NEVER,
        drill_poll: short,
        // Most of these sensors never answer.
        join_timeout: short,
        join_wait: Duration::ZERO,
        ..Timing::default()
    }
}

/// Runs until it is dropped, which is a crash: the Lease is not released.
pub struct Replica {
    pub creates: Arc<Mutex<Creates>>,
    address: SocketAddr,
    http: reqwest::Client,
    metrics: Metrics,
    stop: oneshot::Sender<()>,
    election: JoinSet<()>,
    _server: JoinSet<std::io::Result<()>>,
}

impl Replica {
    /// Wires the worker as its program does, but without TLS.
    pub async fn start(site: &Site, identity: &str, timing: Timing) -> Result<Self> {
        Self::start_with(site, identity, timing, None).await
    }

    pub async fn start_with(
        site: &Site,
        identity: &str,
        timing: Timing,
        search: Option<Search>,
    ) -> Result<Self> {
        Self::wire(site, identity, timing, search, None).await
    }

    pub async fn start_with_pods(site: &Site) -> Result<Self> {
        Self::wire(site, "first", short_timers(), None, Some(PodWatch::default())).await
    }

    async fn wire(
        site: &Site,
        identity: &str,
        timing: Timing,
        search: Option<Search>,
        pods: Option<PodWatch>,
    ) -> Result<Self> {
        let (creates, metrics) = (Arc::<Mutex<Creates>>::default(), Metrics::default());
        let client = intercept(site.worker_client.clone(), creates.clone());
        let worker = Worker::new(None, search, timing, &metrics);
        let authenticator =
            Authenticator::new(client.clone(), site.namespace.clone(), timing.review_lifetime);
        let router = ingest::router(authenticator, worker.clone(), pods.clone());
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let service = router.into_make_service_with_connect_info::<SocketAddr>();
        let mut server = JoinSet::new();
        server.spawn(axum::serve(listener, service).into_future());
        if let Some(pods) = pods {
            server.spawn(pods.run(client.clone()).map(Ok));
        }
        let (stop, stopped) = oneshot::channel();
        let mut election = JoinSet::new();
        let stopped = stopped.then(async |sent| {
            if sent.is_err() {
                std::future::pending::<()>().await;
            }
        });
        election.spawn(leader::run(worker, client, identity.into(), stopped));
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]);
        Ok(Self {
            creates,
            address,
            http: http.timeout(wait::TIMEOUT).build()?,
            metrics,
            stop,
            election,
            _server: server,
        })
    }

    /// Stops as after SIGTERM.
    pub async fn stop(mut self) -> Result<()> {
        let _ = self.stop.send(());
        Ok(self.election.join_next().await.expect("the election runs")?)
    }

    pub async fn post(
        &self,
        path: &str,
        token: Option<&str>,
        body: impl Into<Vec<u8>>,
    ) -> Result<reqwest::Response> {
        let mut request = self.http.post(format!("http://{}{path}", self.address));
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        Ok(request.body(body.into()).send().await?)
    }

    /// Pushes a batch once, and returns the status and the text of the answer.
    pub async fn try_push(&self, token: Option<&str>, batch: &str) -> Result<(StatusCode, String)> {
        let response = self.post(push::PATH, token, batch).await?;
        Ok((response.status(), response.text().await?))
    }

    /// Pushes a batch until this replica leads, as a sensor does. It must then be acknowledged.
    pub async fn push(&self, sensor: &Sensor, batch: &str) -> Result<Acknowledgement> {
        let push = async || self.try_push(Some(&sensor.token), batch).await;
        let leads = |answer: &Result<_>| !matches!(answer, Ok((StatusCode::MISDIRECTED_REQUEST, _)));
        let (status, text) = wait::until("the replica leads", push, leads).await?;
        anyhow::ensure!(status == StatusCode::OK, "{status}: {text}");
        Ok(serde_json::from_str(&text)?)
    }

    /// Asks for orders once.
    pub async fn poll(&self, sensor: &Sensor, poll: &Poll) -> Result<Vec<NumberedOrder>> {
        let body = serde_json::to_string(poll)?;
        let response = self.post(orders::PATH, Some(&sensor.token), body).await?;
        Ok(response.error_for_status()?.json().await?)
    }

    /// The value of a series, such as `trawl_worker_leader`.
    pub fn metric(&self, series: &str) -> Option<u64> {
        let text = self.metrics.text();
        text.lines()
            .find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
    }
}
