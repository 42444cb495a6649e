//! What every long-running program of Trawl starts with.
//!
//! | module | what it does | feature |
//! |---|---|---|
//! | [`logs`] | JSON lines on standard error, `--log-level` | always there |
//! | [`signals`] | SIGTERM, SIGINT and SIGHUP ask for a graceful stop | always there |
//! | [`file_limit`] | raises the limit on open files | always there |
//! | [`tasks`] | runs tasks until a signal arrives or one of them ends | `server` |
//! | [`health`] | `/healthz`, `/readyz` and `/metrics` | `server` |
//! | [`metrics`] | the registry behind `/metrics` | `server` |
//! | [`shares`] | a limit of which each caller gets only a share | `server` |
//! | [`connections`] | such a limit on open connections | `server` |
//! | [`listen`] | a TCP listener for both IPv4 and IPv6 | `server` or `tls` |
//! | [`tls`] | an HTTPS server that reloads its certificate and stops gracefully | `tls` |
//!
//! A new server begins with this `main.rs`:
//!
//! ```no_run
//! use std::net::SocketAddr;
//! use std::path::PathBuf;
//! use std::time::Duration;
//!
//! use clap::Parser;
//! use trawl_serve::health::{self, Readiness};
//! use trawl_serve::logs::LogArgs;
//! use trawl_serve::metrics::Metrics;
//! use trawl_serve::tasks::Tasks;
//! use trawl_serve::tls;
//!
//! #[derive(Parser)]
//! struct Cli {
//!     #[command(flatten)]
//!     logs: LogArgs,
//!     /// Address to serve /healthz, /readyz and /metrics on, plain HTTP
//!     #[arg(long, default_value = "0.0.0.0:8081")]
//!     health_listen: SocketAddr,
//!     /// Address to serve HTTPS on
//!     #[arg(long, default_value = "0.0.0.0:8443")]
//!     listen: SocketAddr,
//!     /// Directory with tls.crt and tls.key; reloaded when they change
//!     #[arg(long, default_value = "/tls")]
//!     tls_dir: PathBuf,
//! }
//!
//! #[tokio::main]
//! async fn main() -> anyhow::Result<()> {
//!     let cli = Cli::parse();
//!     cli.logs.init();
//!     let (readiness, metrics) = (Readiness::waiting_for(&["store"]), Metrics::default());
//!     health::start(cli.health_listen, readiness.clone(), metrics.clone()).await?;
//!
//!     let certificate = tls::load(tls::Files::in_directory(&cli.tls_dir), tls::HTTP2).await?;
//!     let listener = trawl_serve::listen::bind(cli.listen).await?;
//!     let mut tasks = Tasks::new()?;
//!     let server = tls::server(listener, certificate, Duration::from_secs(8), tasks.shutdown());
//!     tasks.spawn("API", server.serve(axum::Router::new().into_make_service()));
//!     tasks.run(Duration::from_secs(10)).await?;
//!     Ok(())
//! }
//! ```
#![forbid(unsafe_code)]

#[cfg(feature = "server")]
pub mod connections;
pub mod file_limit;
#[cfg(feature = "server")]
pub mod health;
#[cfg(any(feature = "server", feature = "tls"))]
pub mod listen;
pub mod logs;
#[cfg(feature = "server")]
pub mod metrics;
#[cfg(feature = "server")]
pub mod shares;
pub mod signals;
#[cfg(feature = "server")]
pub mod tasks;
#[cfg(feature = "tls")]
pub mod tls;
