//! Starts the gateway and serves downloads until it is stopped.

use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use trawl_artifact::signature::{SignatureError, TrustedKeys};
use trawl_audit::{Ledger, LedgerError, SinkClient};
use trawl_config::installation::{ConfigError, Installation};
use trawl_config::signing::Signing;
use trawl_kube::client::{self, ClientError};
use trawl_search_engine::{Engine, EngineArgs};
use trawl_serve::connections::{self, Limits};
use trawl_serve::health::{self, Readiness};
use trawl_serve::metrics::Metrics;
use trawl_serve::signals::ShutdownSignals;
use trawl_serve::tls::{self, RustlsConfig};
use trawl_store::{Store, StoreError};

use crate::backend::Services;
use crate::checks::Trust;
use crate::http::App;
use crate::metrics::GatewayMetrics;
use crate::tickets::Tickets;

/// Settings of the command line.
#[derive(Clone, Debug)]
pub struct Options {
    pub config: PathBuf,
    /// In place of that of the configuration.
    pub namespace: Option<String>,
    pub credentials_dir: PathBuf,
    /// Address of the audit sink; by default the Service of the installation.
    pub audit_url: Option<String>,
    /// Directory of the certificate for the audit sink.
    pub audit_tls_dir: PathBuf,
    pub tls: tls::Files,
    pub listen: SocketAddr,
    pub health_listen: Option<SocketAddr>,
    pub search: EngineArgs,
}

/// Why the gateway cannot start or serve.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("--config: {0}")]
    Config(#[from] ConfigError),
    #[error("signing.publicKeys: {0}")]
    Keys(#[from] SignatureError),
    #[error("store: {0}")]
    Store(#[from] StoreError),
    #[error("--audit-url: {0}")]
    Audit(#[from] LedgerError),
    #[error(transparent)]
    Tls(#[from] tls::TlsError),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("cannot start: {0}")]
    Start(#[from] std::io::Error),
    #[error("cannot serve on {listen}: {source}")]
    Serve {
        listen: SocketAddr,
        source: std::io::Error,
    },
}

/// Where the Deployment mounts its access to the worker.
const WORKER_DIR: &str = "/worker";
const CONNECTIONS: Limits = Limits {
    total: 1024,
    per_source: 128,
    source: connections::by_network,
};
/// Time for open downloads after SIGTERM: less than the 30 s after which the kubelet kills a pod.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(25);
/// Time for a client to send a request, and longest idle time of a connection.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Closes connections whose client reads nothing for this long. The client can resume its download.
const WRITE_TIMEOUT: Duration = Duration::from_secs(120);
/// Longest head of a request in bytes: room for a token of 16 KiB and little else.
const MAX_HEAD_BYTES: usize = 32 * 1024;
/// Pause between two readiness checks.
const READINESS_INTERVAL: Duration = Duration::from_secs(10);

/// Runs until a signal stops the program.
pub async fn run(options: Options) -> Result<(), RunError> {
    let installation = Installation::load(&options.config)?.in_namespace(options.namespace);
    let store = Store::open(&installation.store, &options.credentials_dir)?;
    let sink = trawl_audit::sink::service_url(&installation.namespace);
    let ledger = SinkClient::new(
        options.audit_url.as_deref().unwrap_or(&sink),
        &options.audit_tls_dir,
    )?;
    let client = client::infer().await?;
    let tls = tls::load(options.tls, tls::HTTP1).await?;
    let tickets = Tickets::new(client.clone(), &installation.namespace);
    tokio::spawn(tickets.clone().sweep_forever());
    tokio::spawn(tickets.clone().limit_forever());
    let services = Services {
        tickets,
        client,
        store,
        ledger: Arc::new(ledger),
    };
    let metrics = Metrics::default();
    let measured = GatewayMetrics::new(&metrics);
    if let Some(listen) = options.health_listen {
        let readiness = Readiness::waiting_for(&["API server", "store", "audit ledger"]);
        tokio::spawn(watch_readiness(services.clone(), readiness.clone()));
        health::start(listen, readiness, metrics).await?;
    }
    let trust = Trust {
        store_profile: installation.store.profile,
        keys: TrustedKeys::parse(&installation.signing.public_keys)?,
    };
    let app = App::new(services, installation.namespace, trust, measured)
        .with_engine(Engine::new(&options.search))
        .with_worker(Some(PathBuf::from(WORKER_DIR)).filter(|directory| directory.exists()));
    let mut signals = ShutdownSignals::new()?;
    serve(
        app,
        tls,
        options.listen,
        |address| tracing::info!(%address, "listening"),
        async move {
            tokio::select! {
                _ = signals.recv() => tracing::info!("stopping"),
                () = generated_keys_changed(options.config, installation.signing) => {
                    tracing::info!("stopping, to start again with the new signing keys");
                }
            }
        },
    )
    .await
}

/// Resolves when the operator has published other keys than those in `signing`, and never if it generates none.
async fn generated_keys_changed(config: PathBuf, signing: Signing) {
    if !signing.generate {
        return std::future::pending().await;
    }
    while !Installation::load(&config).is_ok_and(|now| now.signing != signing) {
        tokio::time::sleep(READINESS_INTERVAL).await;
    }
}

/// The application with services that the caller has connected to.
pub fn app(
    client: Client,
    store: Store,
    ledger: Arc<dyn Ledger>,
    namespace: &str,
    trust: Trust,
) -> App<Services> {
    App::new(
        Services {
            tickets: Tickets::new(client.clone(), namespace),
            client,
            store,
            ledger,
        },
        namespace,
        trust,
        GatewayMetrics::new(&Metrics::default()),
    )
}

/// Serves `app` until `stop` resolves and open downloads have ended. Calls `listening` with the address once connections
/// are accepted.
pub async fn serve(
    app: App<Services>,
    tls: RustlsConfig,
    listen: SocketAddr,
    listening: impl FnOnce(SocketAddr) + Send + 'static,
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<(), RunError> {
    let failed = |source| RunError::Serve { listen, source };
    let listener = connections::listen(listen, WRITE_TIMEOUT).await.map_err(failed)?;
    listening(listener.local_addr().map_err(failed)?);
    let (metrics, is_stopping) = (app.metrics().clone(), app.stop_signal());
    let stop = async move {
        stop.await;
        is_stopping.send_replace(true);
    };
    let mut server = tls::server(listener, tls, SHUTDOWN_TIMEOUT, stop)
        .http1_only()
        .first_request_timeout(REQUEST_TIMEOUT)
        .accept_error_handler(move |_, error| {
            if connections::is_limit(error) {
                metrics.count_refused_connection();
            }
        });
    server
        .http_builder()
        .http1()
        .max_buf_size(MAX_HEAD_BYTES)
        .header_read_timeout(REQUEST_TIMEOUT);
    server
        .serve(connections::limited(app.router(), CONNECTIONS))
        .await
        .map_err(failed)
}

/// Ready while all services answer. During an outage requests get the status 503.
async fn watch_readiness(services: Services, readiness: Readiness) {
    loop {
        readiness.set("API server", services.check_api_server().await);
        readiness.set("store", services.check_store().await);
        readiness.set("audit ledger", services.check_ledger().await);
        tokio::time::sleep(READINESS_INTERVAL).await;
    }
}
