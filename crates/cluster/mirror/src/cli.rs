//! The command line, and the start of the program.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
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
    /// The audit sink, as https://HOST:PORT; otherwise the Service trawl-audit
    #[arg(long, hide = true, value_name = "URL")]
    audit_url: Option<String>,
    /// Directory with ca.crt, tls.crt and tls.key for the audit sink; read for every record
    #[arg(long, hide = true, default_value = "/audit-tls")]
    audit_tls_dir: PathBuf,
    /// Name of this replica in the leader election
    #[arg(long, hide = true, env = "POD_NAME")]
    identity: String,
    /// Address to serve /healthz, /readyz and /metrics on, plain HTTP
    #[arg(long, hide = true, default_value = "0.0.0.0:8081")]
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
        timing,
    };
    health::start(flags.health_listen, Readiness::waiting_for(&[]), metrics).await?;
    let controller = crate::run(client, flags.identity, settings, tasks.shutdown());
    tasks.spawn("controller", controller.map(anyhow::Ok));
    Ok(tasks.run(Duration::from_secs(10)).await?)
}
