//! The command line: one subcommand for each kind of container in the pod of a tap.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, Parser, Subcommand};
use rustix::fs::Mode;
use trawl_config::analyzers::DEFAULT_SEARCH_SPOOL_MIB;
use trawl_config::pods::{Analyzer, SEARCH_SPOOL_VARIABLE, SensorSpec};
use trawl_config::volumes::{self, Volumes};
use trawl_serve::health::{self, Readiness};
use trawl_serve::logs::LogArgs;
use trawl_serve::metrics::Metrics;
use trawl_serve::signals::ShutdownSignals;
use trawl_serve::tasks::Tasks;

use crate::Timing;
use crate::context::{READY, Sensor};

/// Time after SIGTERM for the analyzers to exit, and for their last records and the last report.
const STOP_TIMEOUT: Duration = Duration::from_secs(28);

/// The programs in the pod of a NetworkTap. The operator starts them.
#[derive(Debug, Parser)]
#[command(name = "trawl-sensor", version)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    logs: LogArgs,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Prepares the volumes of the pod, and restores the last good rules and scripts. Uses no network.
    Init(PodArgs),
    /// Attaches the interface, runs the analyzers, and prints their observations as JSON lines.
    Run(RunArgs),
    /// Starts and stops the analyzer of this container when the sensor asks for it.
    Supervise {
        /// Where the analyzer writes its logs.
        log_directory: PathBuf,
    },
    /// Fails when the supervisor of this container does not answer.
    Probe {
        /// The log directory that was given to `supervise`.
        log_directory: PathBuf,
    },
    /// Fails when the analyzer in the PATH refuses Trawl's configuration. Used when an image is built.
    CheckAnalyzer {
        #[arg(value_parser = ["suricata", "zeek"])]
        name: String,
        /// A new directory for the configuration.
        directory: PathBuf,
    },
}

#[derive(Debug, Args)]
struct PodArgs {
    /// The sensor's configuration as JSON, which the operator writes.
    #[arg(long, hide = true)]
    spec: String,
    /// Directory in which the volumes are mounted.
    #[arg(long, hide = true, default_value = volumes::ROOT)]
    volumes: PathBuf,
}

impl PodArgs {
    fn spec(&self) -> anyhow::Result<SensorSpec> {
        serde_json::from_str(&self.spec)
            .context("cannot parse --spec; operator and sensor must have the same version")
    }
}

#[derive(Debug, Args)]
struct RunArgs {
    #[command(flatten)]
    pod: PodArgs,
    /// Socket of trawl-captured.
    #[arg(long, hide = true, default_value = trawl_control::DEFAULT_SOCKET)]
    socket: PathBuf,
    /// Name of this node.
    #[arg(long, hide = true, env = "NODE_NAME")]
    node_name: String,
    /// Name of this pod.
    #[arg(long, hide = true, env = "POD_NAME")]
    pod_name: String,
    /// Disk space for observations that wait for the search engine.
    #[arg(long, hide = true, env = SEARCH_SPOOL_VARIABLE, default_value_t = DEFAULT_SEARCH_SPOOL_MIB)]
    search_spool_mib: u32,
    /// Address to serve /healthz, /readyz and /metrics on.
    #[arg(long, hide = true, default_value = "0.0.0.0:8081")]
    health_listen: SocketAddr,
}

/// Runs a subcommand.
///
/// # Errors
/// It cannot start, or one of its tasks has failed.
pub fn main(cli: Cli) -> anyhow::Result<()> {
    cli.logs.init();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let result = match cli.command {
        Command::Init(pod) => crate::init::prepare(&pod.spec()?, &Volumes(pod.volumes)),
        Command::Run(args) => runtime.block_on(run(args)),
        Command::Supervise { log_directory } => runtime.block_on(supervise(&log_directory)),
        Command::Probe { log_directory } => {
            let supervisor = trawl_supervisor::Client::new(log_directory.join(volumes::SUPERVISOR_SOCKET));
            runtime
                .block_on(supervisor.status())
                .map(drop)
                .context("the supervisor")
        }
        Command::CheckAnalyzer { name, directory } => {
            let name = if name == "zeek" {
                Analyzer::Zeek
            } else {
                Analyzer::Suricata
            };
            trawl_analyzer::managed::image_check::run(name, &directory)
        }
    };
    // A thread can be blocked on standard output.
    runtime.shutdown_background();
    result
}

async fn run(args: RunArgs) -> anyhow::Result<()> {
    let mut tasks = Tasks::new()?;
    let sensor = Sensor {
        spec: args.pod.spec()?,
        volumes: Volumes(args.pod.volumes),
        node: args.node_name,
        pod: args.pod_name,
        search_spool_bytes: u64::from(args.search_spool_mib) << 20,
        client: trawl_kube::client::infer().await?,
        captured: trawl_control::Client::new(&args.socket).with_answer_timeout(Duration::from_secs(15)),
        readiness: Readiness::waiting_for(&[READY]),
        metrics: Metrics::default(),
        timing: Timing::default(),
    };
    health::start(
        args.health_listen,
        sensor.readiness.clone(),
        sensor.metrics.clone(),
    )
    .await?;
    tracing::info!(
        tap = sensor.spec.tap.name,
        interface = sensor.spec.interface,
        "trawl-sensor starts"
    );
    tasks.spawn("sensor", sensor.run(tasks.shutdown()));
    Ok(tasks.run(STOP_TIMEOUT).await?)
}

async fn supervise(log_directory: &Path) -> anyhow::Result<()> {
    // The sensor is another user of the same group, and needs write access to the socket and the logs.
    rustix::process::umask(Mode::RWXO);
    let mut signals = ShutdownSignals::new()?;
    let socket = log_directory.join(volumes::SUPERVISOR_SOCKET);
    let served = trawl_supervisor::serve(
        &socket,
        Path::new(trawl_analyzer::managed::state::SCRATCH),
        signals.recv(),
    )
    .await;
    served.with_context(|| format!("cannot listen on {}", socket.display()))
}
