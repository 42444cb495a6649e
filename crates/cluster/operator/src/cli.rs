//! Flags, subcommands, and the start of all servers and controllers.

use std::convert::Infallible;
use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use trawl_api::MirrorProvider;
use trawl_config::installation::Installation;
use trawl_config::store::StoreBackend;
use trawl_kube::lease::Candidate;
use trawl_lifecycle::timing::Timing;
use trawl_serve::health::{self, Readiness};
use trawl_serve::logs::LogArgs;
use trawl_serve::metrics::Metrics;
use trawl_serve::signals::ShutdownSignals;
use trawl_serve::tasks::Tasks;
use trawl_store::{Store, StoreError};

use crate::audit::ledger::ConfiguredLedger;
use crate::audit::metrics::AuditMetrics;
use crate::audit::sink::{self, Sink};
use crate::certificates::audit_sink::{READY_SINK, Settings};
use crate::certificates::{gateway, search_engine, worker};
use crate::context::Context;
use crate::controllers::{READY_CAPTURES, READY_TAPS};
use crate::leader_election::run_when_leading;
use crate::metrics as operator;
use crate::webhook::{self, Certificates};
use crate::{archive_key, search_password, signing_key, store_node};

const READY_STORE: &str = "artifact store";
/// Time for work under way after SIGTERM. What does not end by then is done again by the next operator.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Where the kernel tells the host's name, in a pod the pod's.
const HOSTNAME: &str = "/proc/sys/kernel/hostname";

/// Carries out NetworkTaps and CaptureJobs in one namespace.
#[derive(Debug, Parser)]
#[command(name = "trawl-operator", version, args_conflicts_with_subcommands = true)]
pub struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    /// Configuration file of the installation.
    #[arg(long, hide = true, default_value = "/etc/trawl/trawl.yaml")]
    config: PathBuf,
    /// Namespace to work in, in place of that of the configuration.
    #[arg(long, hide = true, env = "POD_NAMESPACE")]
    namespace: Option<String>,
    /// How long to go on serving after SIGTERM, so that the API server can learn that this replica ends.
    #[arg(long, hide = true, value_name = "SECONDS", default_value_t = 5)]
    shutdown_delay: u64,
    /// Directory with the files access-key-id and secret-access-key; the directory store does not use it.
    #[arg(long, hide = true, default_value = "/credentials")]
    credentials_dir: PathBuf,
    /// Directory with the same files for the bucket of the audit ledger; a local ledger does not use it.
    #[arg(long, hide = true, default_value = "/ledger-credentials")]
    ledger_credentials_dir: PathBuf,
    /// Where other programs commit audit records, always with TLS and certificates on both sides.
    #[arg(long, hide = true, default_value = "0.0.0.0:9444")]
    audit_listen: SocketAddr,
    /// Address to serve /healthz, /readyz and /metrics on.
    #[arg(long, hide = true, default_value = "0.0.0.0:8081")]
    health_listen: SocketAddr,
    /// Where the API server reaches the webhooks, always with TLS.
    #[arg(long, hide = true, default_value = "0.0.0.0:9443")]
    webhook_listen: SocketAddr,
    /// Directory with the files tls.crt and tls.key, read again when they change. Without it the operator makes and
    /// rotates its own certificate, and puts its authority into the webhook configurations.
    #[arg(long)]
    webhook_tls_dir: Option<PathBuf>,
    /// Providers that a new PortMirror may name, separated by commas. The component port-mirror sets them.
    #[arg(long, hide = true, env = "MIRROR_PROVIDERS", value_delimiter = ',')]
    mirror_providers: Vec<MirrorProvider>,
    /// Have the captures of node taps name their pods. The component pod-names sets it.
    #[arg(long, hide = true, env = "TRAWL_POD_NAMES")]
    pod_names: bool,
    /// Node of this pod, to which a directory store is pinned. The overlay directory sets it.
    #[arg(long, hide = true, env = "TRAWL_STORE_NODE")]
    store_node: Option<String>,
    /// Name of this replica among those that want to lead; without it the host's, which is the pod's.
    #[arg(long, hide = true)]
    identity: Option<String>,
    #[command(flatten)]
    logs: LogArgs,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Work with configuration files.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Work with audit ledgers.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Send a test message to each receiver of notifications; run it in the pod of the operator.
    TestNotifications,
}

#[derive(Debug, Subcommand)]
enum AuditCommand {
    /// Check a local ledger from its first record to its last; another process may be writing to it.
    Verify {
        /// The file.
        #[arg(default_value = "/var/lib/trawl/audit/ledger.jsonl")]
        file: PathBuf,
        /// Also print the records, one JSON document a line.
        #[arg(long)]
        print: bool,
    },
}

#[derive(Debug, Subcommand)]
enum ConfigCommand {
    /// Validate a configuration file without starting anything; lists every problem.
    Check {
        /// The file.
        file: PathBuf,
    },
    /// Print a configuration file with every default filled in.
    Show {
        /// The file.
        file: PathBuf,
    },
    /// Print the page that describes every field.
    Reference,
}

impl ConfigCommand {
    fn run(&self) -> anyhow::Result<()> {
        match self {
            Self::Check { file } => {
                Installation::load(file)?;
                write_stdout(format!("{}: valid\n", file.display()).as_bytes())
            }
            Self::Show { file } => write_stdout(Installation::load(file)?.to_yaml().as_bytes()),
            Self::Reference => write_stdout(trawl_config::reference::page().as_bytes()),
        }
    }
}

/// Writes to standard output. A reader that closes the pipe early is no error.
fn write_stdout(mut text: impl std::io::Read) -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    match std::io::copy(&mut text, &mut out).and_then(|_| out.flush()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        written => written.context("cannot write to standard output"),
    }
}

/// Runs a subcommand, or the operator until SIGTERM.
///
/// # Errors
/// The subcommand failed, or the operator cannot start or continue.
pub fn main(cli: Cli) -> anyhow::Result<()> {
    match &cli.command {
        None => {}
        Some(Command::Config(command)) => return command.run(),
        Some(Command::Audit(AuditCommand::Verify { file, print })) => return verify(file, *print),
        Some(Command::TestNotifications) => {
            return crate::notifications::test(&Installation::load(&cli.config)?.in_namespace(cli.namespace));
        }
    }
    let config = Installation::load(&cli.config)?.in_namespace(cli.namespace.clone());
    cli.logs.init();
    let store = Store::open(&config.store, &cli.credentials_dir).context("store")?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let identity = match cli.identity.clone() {
        Some(identity) => identity,
        None => {
            std::fs::read_to_string(HOSTNAME).with_context(|| format!("--identity, or else {HOSTNAME}"))?
        }
    };
    let candidate = Candidate::new(identity.trim().to_owned());
    let metrics = Metrics::default();
    let audit = AuditMetrics::new(&metrics);
    let ledger = ConfiguredLedger::open(&config, &cli.ledger_credentials_dir, &candidate.identity, audit);
    runtime.block_on(serve(
        config,
        store,
        ledger.context("audit.s3")?,
        metrics,
        cli,
        candidate,
    ))
}

/// Verifies a local ledger and prints a summary, after its records if `print` is set.
fn verify(file: &Path, print: bool) -> anyhow::Result<()> {
    let report = trawl_audit::verify(file).map_err(|error| anyhow::anyhow!("{}: {error}", file.display()))?;
    if print {
        let whole = std::fs::File::open(file)?.take(report.bytes);
        write_stdout(whole)?;
    }
    eprintln!("{}: {} records, whole", file.display(), report.records);
    if report.records > 0 {
        eprintln!("SHA-256 of the last line: {}", report.last_hash);
    }
    if report.unfinished > 0 {
        eprintln!("{} bytes of an unfinished record follow", report.unfinished);
    }
    Ok(())
}

async fn serve(
    mut config: Installation,
    store: Store,
    ledger: ConfiguredLedger,
    metrics: Metrics,
    cli: Cli,
    candidate: Candidate,
) -> anyhow::Result<()> {
    let client = trawl_kube::client::infer().await?;
    // A replica whose store or ledger is unavailable still answers, and says so. Without an endpoint nothing would.
    let readiness = Readiness::waiting_for(&[webhook::READY_LISTENER, sink::READY_LISTENER])
        .reporting(&[READY_STORE, READY_CAPTURES, READY_TAPS, READY_SINK])
        .reporting(&webhook::READY);
    readiness.export(&metrics);
    let measured = operator::Metrics::new(&metrics);
    health::start(cli.health_listen, readiness.clone(), metrics.clone()).await?;
    tokio::spawn(watch_store(
        store.clone(),
        config.namespace.clone(),
        readiness.clone(),
    ));
    tracing::info!(
        namespace = config.namespace,
        version = env!("CARGO_PKG_VERSION"),
        "trawl-operator starts"
    );
    let mut tasks = Tasks::new()?.with_shutdown_delay(Duration::from_secs(cli.shutdown_delay));
    tokio::spawn(archive_key::maintain(
        client.clone(),
        config.namespace.clone(),
        readiness.clone(),
    ));
    let store_node = cli
        .store_node
        .filter(|_| matches!(config.store.backend, StoreBackend::Directory(_)));
    if let Some(node) = &store_node {
        let mut signals = ShutdownSignals::new()?;
        tokio::select! {
            pinned = store_node::pin(&client, &config, &store, node) => pinned?,
            () = signals.recv() => return Ok(()),
        }
    }
    if config.signing.generate {
        let mut signals = ShutdownSignals::new()?;
        tokio::select! {
            prepared = signing_key::prepare(&client, &mut config, &readiness) => prepared.context("signing.generate")?,
            () = signals.recv() => return Ok(()),
        }
    }
    if config.gateway.issue_certificate {
        tokio::spawn(gateway::rotate(client.clone(), config.namespace.clone()));
    }

    let hooks = webhook::Setup {
        client: client.clone(),
        config: config.clone(),
        ledger: ledger.ledger.clone(),
        mirror_providers: cli.mirror_providers,
        certificates: Certificates::from_flags(cli.webhook_tls_dir, &config.namespace),
        configuration: trawl_api::webhooks::CONFIGURATION.into(),
        listen: cli.webhook_listen,
        readiness: readiness.clone(),
        metrics,
    };
    tasks.spawn("webhooks", webhook::serve(hooks, drop, tasks.shutdown()));
    let sink = Sink {
        client: client.clone(),
        ledger: ledger.ledger.clone(),
        settings: Settings::new(&config.namespace),
        listen: cli.audit_listen,
        readiness: readiness.clone(),
    };
    tasks.spawn("audit sink", sink::serve(sink, drop, tasks.shutdown()));
    tokio::spawn(search_password::maintain(
        client.clone(),
        config.namespace.clone(),
    ));
    tokio::spawn(search_engine::rotate(client.clone(), config.namespace.clone()));
    tokio::spawn(worker::rotate(client.clone(), config.namespace.clone()));
    let new_context = {
        let client = client.clone();
        move |fence| {
            let (client, config, store) = (client.clone(), config.clone(), store.clone());
            Context::new(client, config, store, ledger.ledger.clone(), Timing::default())
                .with_metrics(measured.clone())
                .with_pod_names(cli.pod_names)
                .with_store_node(store_node.clone())
                .with_replay(&ledger)
                .with_fence(fence)
        }
    };
    let work = run_when_leading(client, candidate, new_context, readiness, tasks.shutdown());
    tasks.spawn("controllers", async {
        work.await;
        Ok::<_, Infallible>(())
    });
    tasks.run(STOP_TIMEOUT).await?;
    Ok(())
}

/// Reports whether the store is available. Controllers continue without it; captures wait.
async fn watch_store(store: Store, namespace: String, readiness: Readiness) {
    let key = trawl_artifact::keys::manifest_key(&namespace, "00000000-0000-0000-0000-000000000000");
    loop {
        let state = match store.head(&key).await {
            Ok(_) | Err(StoreError::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.to_string()),
        };
        let pause = Duration::from_secs(if state.is_ok() { 15 } else { 3 });
        readiness.set(READY_STORE, state);
        tokio::time::sleep(pause).await;
    }
}
