//! The event worker.

mod expiry;

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use axum::http::Uri;
use clap::Parser;
use futures::FutureExt;
use trawl_hubble::RelayConfig;
use trawl_search_engine::expiry::Expiry;
use trawl_search_engine::{Engine, EngineArgs, outbox};
use trawl_serve::health::{self, Readiness};
use trawl_serve::logs::LogArgs;
use trawl_serve::metrics::Metrics;
use trawl_serve::tasks::Tasks;
use trawl_serve::tls;
use trawl_worker::authenticate::Authenticator;
use trawl_worker::{PodWatch, Search, Timing, Worker, ingest, leader};

/// Where the sensors send their alerts, always with TLS.
const ADDRESS: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 8443));
/// Has Relay's ca.crt, and for mutual TLS tls.crt and tls.key.
const HUBBLE_TLS_DIRECTORY: &str = "/hubble";
/// Has the drops and decisions that wait for the search engine.
const SEARCH_SPOOL_DIRECTORY: &str = "/search-spool";

/// Turns alerts and dropped flows into CaptureJobs, by the CapturePolicies of its namespace.
///
/// For a machine without a cluster, see trawl-standalone.
#[derive(Debug, Parser)]
#[command(name = "trawl-worker", version)]
struct Flags {
    /// Directory with tls.crt and tls.key; read again when they change
    #[arg(long, hide = true, default_value = "/tls")]
    tls_dir: PathBuf,
    /// Hubble Relay, such as https://hubble-relay.kube-system.svc:443. Without it HubbleDrop policies are Degraded
    #[arg(long, hide = true, env = "HUBBLE_RELAY", value_name = "URL", value_parser = relay_url)]
    hubble_relay: Option<Uri>,
    /// A name that the certificate of Relay is valid for
    #[arg(
        long,
        hide = true,
        env = "HUBBLE_SERVER_NAME",
        default_value = "instance.hubble-relay.cilium.io"
    )]
    hubble_server_name: String,
    /// Name of this cluster in a Cluster Mesh. Drops on the nodes of other clusters are then ignored
    #[arg(long, hide = true, env = "HUBBLE_CLUSTER", value_name = "NAME")]
    hubble_cluster: Option<String>,
    #[command(flatten)]
    search: EngineArgs,
    /// Only delete the expired days of the bundled search engine, whose data is in this directory
    #[arg(long, hide = true, value_name = "DIR", requires = "search_url")]
    expire_observations: Option<PathBuf>,
    #[command(flatten)]
    search_nodes: expiry::Nodes,
    /// Watch the pods of all namespaces, so that the records and captures of node taps name them
    #[arg(long, hide = true, env = "TRAWL_POD_NAMES")]
    pod_names: bool,
    /// Name of this replica in the leader election
    #[arg(long, hide = true, env = "POD_NAME")]
    identity: Option<String>,
    /// Address to serve /healthz, /readyz and /metrics on, plain HTTP
    #[arg(long, hide = true, default_value = "0.0.0.0:8081")]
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
    if let Some((directory, engine)) = flags.expire_observations.zip(Engine::new(&flags.search)) {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let expiry = Expiry::new(engine, &directory);
        flags.search_nodes.check(&expiry)?;
        return expiry::serve(expiry, flags.health_listen).await;
    }
    let identity = flags.identity.context("--identity or POD_NAME is required")?;
    let mut tasks = Tasks::new()?;
    let client = trawl_kube::client::infer().await?;
    let namespace = client.default_namespace().to_owned();
    let certificate = tls::load(tls::Files::in_directory(&flags.tls_dir), tls::HTTP1).await?;
    let listener = trawl_serve::listen::bind(ADDRESS)
        .await
        .with_context(|| format!("cannot listen on {ADDRESS}"))?;
    tracing::info!(namespace, address = %ADDRESS, "trawl-worker starts");

    let metrics = Metrics::default();
    let relay = flags.hubble_relay.map(|url| RelayConfig {
        url,
        server_name: flags.hubble_server_name,
        tls_directory: HUBBLE_TLS_DIRECTORY.into(),
        cluster: flags.hubble_cluster,
    });
    let timing = Timing::default();
    let search = Engine::new(&flags.search)
        .map(|engine| Search::new(engine, Path::new(SEARCH_SPOOL_DIRECTORY), &namespace));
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
    let election = leader::run(worker, client, identity, tasks.shutdown());
    tasks.spawn("leader election", election.map(anyhow::Ok));
    health::start(flags.health_listen, Readiness::waiting_for(&[]), metrics).await?;
    let server = tls::server(listener, certificate, Duration::from_secs(8), tasks.shutdown());
    tasks.spawn(
        "alerts",
        server.serve(router.into_make_service_with_connect_info::<SocketAddr>()),
    );
    Ok(tasks.run(Duration::from_secs(10)).await?)
}
