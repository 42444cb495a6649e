//! The event worker.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use trawl_serve::health::{self, Readiness};
use trawl_serve::logs::LogArgs;
use trawl_serve::metrics::Metrics;
use trawl_serve::tasks::Tasks;
use trawl_serve::tls;
use trawl_spool::Spool;
use trawl_worker::authenticate::Authenticator;
use trawl_worker::ingest;

/// Receives the alerts of the NetworkTaps in its namespace, and stores them.
#[derive(Debug, Parser)]
#[command(name = "trawl-worker", version)]
struct Flags {
    /// Address to receive alerts on, always with TLS
    #[arg(long, default_value = "0.0.0.0:8443")]
    listen: SocketAddr,
    /// Directory with tls.crt and tls.key; read again when they change
    #[arg(long, default_value = "/tls")]
    tls_dir: PathBuf,
    /// Directory for the alerts, as files of JSON lines
    #[arg(long, default_value = "/alerts")]
    alerts_dir: PathBuf,
    /// Disk space for them in MiB; beyond it the oldest are deleted
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u64).range(4..=4096))]
    alerts_mib: u64,
    /// Address to serve /healthz, /readyz and /metrics on, plain HTTP
    #[arg(long, default_value = "0.0.0.0:8081")]
    health_listen: SocketAddr,
    #[command(flatten)]
    logs: LogArgs,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let flags = Flags::parse();
    flags.logs.init();
    let mut tasks = Tasks::new()?;
    let client = trawl_kube::client::infer().await?;
    let namespace = client.default_namespace().to_owned();
    let spool = Spool::open(&flags.alerts_dir, flags.alerts_mib << 20).context("--alerts-dir")?;
    let certificate = tls::load(tls::Files::in_directory(&flags.tls_dir), tls::HTTP1).await?;
    let listener = tokio::net::TcpListener::bind(flags.listen)
        .await
        .context("--listen")?;
    tracing::info!(namespace, address = %flags.listen, "trawl-worker starts");

    let metrics = Metrics::default();
    let router = ingest::router(Authenticator::new(client, namespace), spool, &metrics);
    health::start(flags.health_listen, Readiness::waiting_for(&[]), metrics).await?;
    let server = tls::server(listener, certificate, Duration::from_secs(8), tasks.shutdown());
    tasks.spawn(
        "alerts",
        server.serve(router.into_make_service_with_connect_info::<SocketAddr>()),
    );
    Ok(tasks.run(Duration::from_secs(10)).await?)
}
