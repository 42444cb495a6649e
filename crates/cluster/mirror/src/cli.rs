//! The command line, and the start of the program.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Parser, value_parser};
use futures::FutureExt;
use trawl_audit::{SinkClient, sink};
use trawl_serve::health::{self, Readiness};
use trawl_serve::logs::LogArgs;
use trawl_serve::metrics::Metrics;
use trawl_serve::tasks::Tasks;

use crate::{MirrorMetrics, Settings, Timing};

/// Configures switches as the PortMirrors of its namespace declare, and reverts them on deletion.
///
/// To ask a switch without changing it, see trawlctl mirror check.
#[derive(Debug, Parser)]
#[command(name = "trawl-mirror", version)]
pub struct Flags {
    /// Seconds between two read-backs of a device, which find and repair drift
    #[arg(long, env = "RESYNC_SECONDS", default_value_t = 300, value_parser = value_parser!(u64).range(1..=600))]
    resync_seconds: u64,
    /// Seconds that a device has to answer one command
    #[arg(long, env = "DEVICE_TIMEOUT_SECONDS", default_value_t = trawl_routeros::DEFAULT_TIMEOUT.as_secs(), value_parser = value_parser!(u64).range(1..=60))]
    device_timeout_seconds: u64,
    /// The audit sink, as https://HOST:PORT; otherwise the Service trawl-audit
    #[arg(long, value_name = "URL")]
    audit_url: Option<String>,
    /// Directory with ca.crt, tls.crt and tls.key for the audit sink; read for every record
    #[arg(long, default_value = "/audit-tls")]
    audit_tls_dir: PathBuf,
    /// Name of this replica in the leader election
    #[arg(long, env = "POD_NAME")]
    identity: String,
    /// Address to serve /healthz, /readyz and /metrics on, plain HTTP
    #[arg(long, default_value = "0.0.0.0:8081")]
    health_listen: SocketAddr,
    #[command(flatten)]
    logs: LogArgs,
}

/// Runs until a signal stops the program.
///
/// # Errors
/// It cannot start, or the controller has failed.
pub async fn run(flags: Flags, timing: Timing) -> anyhow::Result<()> {
    flags.logs.init();
    let mut tasks = Tasks::new()?;
    let client = trawl_kube::client::infer().await?;
    let namespace = client.default_namespace();
    tracing::info!(namespace, "trawl-mirror starts");

    let audit_url = flags.audit_url.unwrap_or_else(|| sink::service_url(namespace));
    let metrics = Metrics::default();
    let settings = Settings {
        ledger: Arc::new(SinkClient::new(&audit_url, &flags.audit_tls_dir).context("--audit-url")?),
        metrics: MirrorMetrics::new(&metrics),
        resync: Duration::from_secs(flags.resync_seconds),
        device_timeout: Duration::from_secs(flags.device_timeout_seconds),
        timing,
    };
    health::start(flags.health_listen, Readiness::waiting_for(&[]), metrics).await?;
    let controller = crate::run(client, flags.identity, settings, tasks.shutdown());
    tasks.spawn("controller", controller.map(anyhow::Ok));
    Ok(tasks.run(Duration::from_secs(10)).await?)
}
