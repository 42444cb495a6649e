//! The capture Job: has captured fill a file, checks it, and uploads it with a signed manifest.
//!
//! It has no capability and no API token, only the credential of the store. However it ends, the last progress record and
//! the exit code agree.
#![forbid(unsafe_code)]

mod pods;
mod progress;
mod retry;
mod room;
mod run;
mod upload;

use std::path::PathBuf;
use std::process::ExitCode;

pub use run::{Settings, run};

use tokio::time::Instant;
use trawl_artifact::outcome::FailureReason;
use trawl_config::pods::{FLOW_DETAILS_VARIABLE, RunnerSpec};
pub use trawl_recorder::{Failure, SigtermTime};
use trawl_serve::logs::LogArgs;
use trawl_serve::signals::ShutdownSignals;

/// Command line of the runner.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "trawl-runner", version, about = "Runs one capture and stores it.")]
pub struct Arguments {
    #[command(flatten)]
    pub logs: LogArgs,
    /// What to capture and where to store it: a RunnerSpec as JSON.
    #[arg(long, hide = true, value_name = "JSON")]
    pub spec: String,
    /// Control socket of captured.
    #[arg(long, hide = true, default_value = trawl_control::DEFAULT_SOCKET, value_name = "PATH")]
    pub socket: PathBuf,
    /// Directory for the capture file.
    #[arg(long, hide = true, value_name = "DIR")]
    pub work_dir: PathBuf,
    /// Directory for progress records, shared with the reporter.
    #[arg(long, hide = true, value_name = "DIR")]
    pub progress_dir: PathBuf,
    /// Directory with access-key-id and secret-access-key.
    #[arg(long, hide = true, value_name = "DIR")]
    pub credentials_dir: PathBuf,
    /// Private key that the manifest is signed with (Ed25519, PKCS #8 in PEM).
    #[arg(long, hide = true, value_name = "FILE")]
    pub signing_key: PathBuf,
    /// Directory with the worker's address, its CA and a token. With it, the capture names its pods.
    #[arg(long, hide = true, env = "TRAWL_WORKER_DIR", value_name = "DIR")]
    pub worker_dir: Option<PathBuf>,
}

/// Runs the Job and returns its exit code.
pub fn main(arguments: Arguments) -> ExitCode {
    let code = match tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime.block_on(start(arguments)),
        Err(error) => {
            tracing::error!(%error, "cannot start the async runtime");
            FailureReason::InternalError.exit_code()
        }
    };
    ExitCode::from(u8::try_from(code).unwrap_or(16))
}

async fn start(arguments: Arguments) -> i32 {
    let mut spec: RunnerSpec = match serde_json::from_str(&arguments.spec) {
        Ok(spec) => spec,
        Err(error) => {
            // Without the UID of the job no progress record can be written.
            tracing::error!(
                line = error.line(),
                column = error.column(),
                "--spec is not a RunnerSpec"
            );
            return FailureReason::InternalError.exit_code();
        }
    };
    if let (Some(packet), Ok(json)) = (
        &mut spec.recording.trigger_packet,
        std::env::var(FLOW_DETAILS_VARIABLE),
    ) {
        match serde_json::from_str(&json) {
            Ok(details) => packet.details = details,
            Err(_) => {
                tracing::warn!("cannot read {FLOW_DETAILS_VARIABLE}; searching only for the trigger packet");
            }
        }
    }
    let (signal, sigterm) = tokio::sync::watch::channel(None);
    match ShutdownSignals::new() {
        Ok(mut signals) => {
            tokio::spawn(async move {
                signals.recv().await;
                tracing::info!("stopping: finishing the capture and its upload");
                signal.send_replace(Some(Instant::now()));
                // Receivers wait for changes as long as the sender lives.
                signal.closed().await;
            });
        }
        Err(error) => tracing::warn!(%error, "cannot handle signals"),
    }
    let settings = Settings::new(arguments);
    run(spec, settings, sigterm).await
}
