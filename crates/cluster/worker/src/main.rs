//! The event worker.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use axum::http::Uri;
use clap::Parser;
use futures::FutureExt;
use trawl_hubble::RelayConfig;
use trawl_search_engine::{Engine, EngineArgs, outbox};
use trawl_serve::health::{self, Readiness};
use trawl_serve::logs::LogArgs;
use trawl_serve::metrics::Metrics;
use trawl_serve::tasks::Tasks;
use trawl_serve::tls;
use trawl_worker::authenticate::Authenticator;
use trawl_worker::{PodWatch, Search, Timing, Worker, ingest, leader};

/// Turns alerts and dropped flows into CaptureJobs, by the CapturePolicies of its namespace.
///
/// For a machine without a cluster, see trawl-standalone.
#[derive(Debug, Parser)]
#[command(name = "trawl-worker", version)]
struct Flags {
    /// Address to receive alerts on, always with TLS
    #[arg(long, default_value = "0.0.0.0:8443")]
    listen: SocketAddr,
    /// Directory with tls.crt and tls.key; read again when they change
    #[arg(long, default_value = "/tls")]
    tls_dir: PathBuf,
    /// Hubble Relay, such as https://hubble-relay.kube-system.svc:443. Without it HubbleDrop policies are Degraded
    #[arg(long, env = "HUBBLE_RELAY", value_name = "URL", value_parser = relay_url)]
    hubble_relay: Option<Uri>,
    /// A name that the certificate of Relay is valid for
    #[arg(
        long,
        env = "HUBBLE_SERVER_NAME",
        default_value = "instance.hubble-relay.cilium.io"
    )]
    hubble_server_name: String,
    /// Directory with Relay's ca.crt, and for mutual TLS tls.crt and tls.key; read for every connection
    #[arg(long, default_value = "/hubble")]
    hubble_tls_dir: PathBuf,
    /// Name of this cluster in a Cluster Mesh. Drops on the nodes of other clusters are then ignored
    #[arg(long, env = "HUBBLE_CLUSTER", value_name = "NAME")]
    hubble_cluster: Option<String>,
    #[command(flatten)]
    search: EngineArgs,
    /// Directory for the drops and decisions that wait for the search engine
    #[arg(long, value_name = "DIR", default_value = "/search-spool")]
    search_spool_dir: PathBuf,
    /// Watch the pods of all namespaces, so that the records and captures of node taps name them
    #[arg(long, env = "TRAWL_POD_NAMES")]
    pod_names: bool,
    /// Name of this replica in the leader election
    #[arg(long, env = "POD_NAME")]
    identity: String,
    /// Address to serve /healthz, /readyz and /metrics on, plain HTTP
    #[arg(long, default_value = "0.0.0.0:8081")]
    health_listen: SocketAddr,
    #[command(flatten)]
    logs: LogArgs,
}

fn relay_url(text: &str) -> Result<Uri, &'static str> {
    let url = text
        .parse()
        .ok()
        .filter(|url: &Uri| matches!(url.scheme_str(), Some("https" | "http")));
    url.ok_or("must be https://HOST:PORT, or http://HOST:PORT for a Relay without TLS")
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let flags = Flags::parse();
    flags.logs.init();
    let mut tasks = Tasks::new()?;
    let client = trawl_kube::client::infer().await?;
    let namespace = client.default_namespace().to_owned();
    let certificate = tls::load(tls::Files::in_directory(&flags.tls_dir), tls::HTTP1).await?;
    let listener = trawl_serve::listen::bind(flags.listen)
        .await
        .context("--listen")?;
    tracing::info!(namespace, address = %flags.listen, "trawl-worker starts");

    let metrics = Metrics::default();
    let relay = flags.hubble_relay.map(|url| RelayConfig {
        url,
        server_name: flags.hubble_server_name,
        tls_directory: flags.hubble_tls_dir,
        cluster: flags.hubble_cluster,
    });
    let timing = Timing::default();
    let search =
        Engine::new(&flags.search).map(|engine| Search::new(engine, &flags.search_spool_dir, &namespace));
    if let Some(search) = search.clone() {
        let delivery = search.run(outbox::Timing::default(), tasks.shutdown());
        tasks.spawn("search", delivery.map(anyhow::Ok));
    }
    let worker = Worker::new(relay, search, timing, &metrics);
    let authenticator = Authenticator::new(client.clone(), namespace, timing.review_lifetime);
    let pods = flags.pod_names.then(PodWatch::default);
    if let Some(pods) = pods.clone() {
        tokio::spawn(pods.run(client.clone()));
    }
    let router = ingest::router(authenticator, worker.clone(), pods);
    let election = leader::run(worker, client, flags.identity, tasks.shutdown());
    tasks.spawn("leader election", election.map(anyhow::Ok));
    health::start(flags.health_listen, Readiness::waiting_for(&[]), metrics).await?;
    let server = tls::server(listener, certificate, Duration::from_secs(8), tasks.shutdown());
    tasks.spawn(
        "alerts",
        server.serve(router.into_make_service_with_connect_info::<SocketAddr>()),
    );
    Ok(tasks.run(Duration::from_secs(10)).await?)
}
