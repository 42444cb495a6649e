//! Authorised downloads of captures, and searches for observations.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Parser;
use trawl_gateway::{run, tls};
use trawl_search_engine::EngineArgs;
use trawl_serve::logs::LogArgs;

/// Serves capture artifacts and searches to authorised users.
#[derive(Debug, Parser)]
#[command(name = "trawl-gateway", version)]
struct Flags {
    /// The installation's configuration file
    #[arg(long, hide = true, default_value = "/etc/trawl/trawl.yaml")]
    config: PathBuf,
    /// Namespace to serve, in place of that of the configuration
    #[arg(long, hide = true, env = "POD_NAMESPACE")]
    namespace: Option<String>,
    /// Directory with access-key-id and secret-access-key; not used by the directory store
    #[arg(long, hide = true, default_value = "/credentials")]
    credentials_dir: PathBuf,
    /// Address of the audit sink, https://host:port; otherwise that of the Service trawl-audit
    #[arg(long, hide = true)]
    audit_url: Option<String>,
    /// Directory with ca.crt, tls.crt and tls.key for the audit sink; read again when they change
    #[arg(long, hide = true, default_value = "/audit-tls")]
    audit_tls_dir: PathBuf,
    /// PEM certificate chain to serve with; read again when it changes
    #[arg(long, hide = true, default_value = "/tls/tls.crt")]
    tls_cert: PathBuf,
    /// PEM private key of the certificate
    #[arg(long, hide = true, default_value = "/tls/tls.key")]
    tls_key: PathBuf,
    /// Address to serve downloads on, always with TLS
    #[arg(long, hide = true, default_value = "0.0.0.0:8443")]
    listen: SocketAddr,
    /// Address to serve /healthz and /readyz on, plain HTTP
    #[arg(long, hide = true)]
    health_listen: Option<SocketAddr>,
    #[command(flatten)]
    search: EngineArgs,
    #[command(flatten)]
    logs: LogArgs,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let flags = Flags::parse();
    flags.logs.init();
    run::run(run::Options {
        config: flags.config,
        namespace: flags.namespace,
        credentials_dir: flags.credentials_dir,
        audit_url: flags.audit_url,
        audit_tls_dir: flags.audit_tls_dir,
        tls: tls::Files {
            cert: flags.tls_cert,
            key: flags.tls_key,
        },
        listen: flags.listen,
        health_listen: flags.health_listen,
        search: flags.search,
    })
    .await?;
    Ok(())
}
