//! The capture Job's sidecar: progress records become status.
//!
//! Its token grants access to the status of one CaptureJob. Progress records come from a container beside hostile traffic,
//! so it reads them only with the checks of `trawl-artifact`.
#![forbid(unsafe_code)]

mod derive;
mod directory_watcher;
mod job;
mod report;

use std::path::PathBuf;

use trawl_serve::logs::LogArgs;

pub use derive::{OwnedStatus, derive};
pub use job::ReportError;
pub use report::{Timing, run, run_with};

/// Command line of the reporter.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "trawl-reporter",
    version,
    about = "Turns progress records into the status of one CaptureJob."
)]
pub struct Arguments {
    #[command(flatten)]
    pub logs: LogArgs,
    /// Namespace of the CaptureJob.
    #[arg(long, hide = true)]
    pub namespace: String,
    /// Name of the CaptureJob.
    #[arg(long, hide = true)]
    pub job: String,
    /// UID of the CaptureJob; a job of the same name with another UID is not changed.
    #[arg(long, hide = true)]
    pub job_uid: String,
    /// Directory of the runner's progress records.
    #[arg(long, hide = true, value_name = "DIR")]
    pub progress_dir: PathBuf,
}
