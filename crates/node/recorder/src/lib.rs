//! Records a capture file through the capture daemon, checks it, marks the trigger packet, and builds the manifest.
//!
//! The runner uploads the result; on one machine it stays in a directory.
#![forbid(unsafe_code)]

mod alert_match;
mod annotation;
pub mod archive;
mod capture;
mod capture_file;
mod check;
mod exclusion;
mod failure;
mod join;
mod manifest;
mod pod_names;
pub mod request;
mod run_record;
mod trigger_packet;

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::progress::ProgressBody;
use trawl_artifact::verdict::Verdict;
use trawl_config::pods::RecordingSpec;
use trawl_control::{Ended, Started};
use trawl_pods::PodTable;

use annotation::Annotation;
pub use annotation::annotated_copy_path;
use capture::{CaptureRun, LastReply};
use check::CaptureFile;
pub use failure::Failure;
pub use join::join;
use run_record::RunRecord;
pub use run_record::run_record_path;

/// When SIGTERM arrived, if it did.
pub type SigtermTime = Option<Instant>;
/// Called at each step of a recording.
pub type Progress<'a> = &'a (dyn Fn(ProgressBody) + Sync);
/// Gets the pods once the capture has ended, or says why it cannot. `None` leaves the file as it is.
pub type PodSource<'a> = Pin<Box<dyn Future<Output = Option<Result<PodTable, String>>> + Send + 'a>>;

/// Records through one capture daemon.
#[derive(Clone, Debug)]
pub struct Recorder {
    pub socket: PathBuf,
    /// How long the start is retried while the daemon is unavailable.
    pub start_budget: Duration,
    /// Set when the capture has started, or has to wait for a slot or for the daemon.
    pub has_first_answer: watch::Sender<bool>,
}

/// A checked file.
#[derive(Debug)]
pub struct Recording {
    /// Not signed yet.
    pub manifest: Manifest,
    /// Why the file is partial.
    pub problem: Option<String>,
    /// Whether the file holds the packets of its event. `None` for a manual capture.
    pub verdict: Option<Verdict>,
}

impl Recorder {
    /// Captures into the new file `path`. SIGTERM ends the capture early.
    ///
    /// # Errors
    /// The capture did not start, or left no file that can be trusted.
    pub async fn record(
        &self,
        spec: &RecordingSpec,
        path: &Path,
        progress: Progress<'_>,
        sigterm: watch::Receiver<SigtermTime>,
    ) -> Result<Recording, Failure> {
        request::check(spec)?;
        let run = capture::capture(spec, self, path, progress, sigterm).await?;
        // An interrupted export is repeated, not salvaged.
        let annotation = match run.record.notes.archive {
            Some(_) => Annotation::InPlace,
            None => Annotation::OnCopy,
        };
        Recording::of_run(spec, &run, path, annotation, progress, None).await
    }

    /// As [`Self::record`], and names the pods in a file that is not partial. It annotates in place, because the
    /// runner's volume has no room for a copy, and does not outlive a crash.
    ///
    /// # Errors
    /// As [`Self::record`].
    pub async fn record_with_pods(
        &self,
        spec: &RecordingSpec,
        path: &Path,
        progress: Progress<'_>,
        sigterm: watch::Receiver<SigtermTime>,
        pods: Option<PodSource<'_>>,
    ) -> Result<Recording, Failure> {
        request::check(spec)?;
        let run = capture::capture(spec, self, path, progress, sigterm).await?;
        Recording::of_run(spec, &run, path, Annotation::InPlace, progress, pods).await
    }
}

impl Recording {
    /// Cuts the file that a killed recorder has left at `path` to its whole packets, and judges it.
    ///
    /// # Errors
    /// It has no whole block, the state of its capture was not saved, or it was being annotated in place.
    pub async fn salvage(spec: &RecordingSpec, path: &Path) -> Result<Self, Failure> {
        let record = RunRecord::load(path).map_err(|error| {
            Failure::internal(format!("cannot read the state of the capture: {}", error.kind()))
        })?;
        let run = CaptureRun {
            record,
            last_reply: LastReply::Missing("salvaged after a crash".into()),
            matched: None,
        };
        Self::of_run(spec, &run, path, Annotation::OnCopy, &|_| {}, None).await
    }

    /// Checks and judges a file that the caller has had exported without a socket, as a simulation does.
    ///
    /// # Errors
    /// The file does not agree with `ended`.
    pub async fn of_export(
        spec: &RecordingSpec,
        started: Started,
        ended: Ended,
        path: &Path,
    ) -> Result<Self, Failure> {
        let run = CaptureRun {
            record: RunRecord {
                started,
                captured_version: env!("CARGO_PKG_VERSION").into(),
                lead_ms: 0,
                others_pre_trigger_ms: None,
                notes: ended.notes.clone(),
            },
            last_reply: LastReply::Ended(Box::new(ended)),
            matched: None,
        };
        Self::of_run(spec, &run, path, Annotation::InPlace, &|_| {}, None).await
    }

    async fn of_run(
        spec: &RecordingSpec,
        run: &CaptureRun,
        path: &Path,
        annotation: Annotation,
        progress: Progress<'_>,
        pods: Option<PodSource<'_>>,
    ) -> Result<Self, Failure> {
        let checked = check::check_file(spec, run, CaptureFile { path, annotation }, progress, pods).await?;
        let manifest = manifest::build(
            spec,
            &run.record,
            &checked.end,
            &checked.measured,
            &checked.contents,
        );
        let comments = &checked.measured.salvageable.comments;
        let verdict = Verdict::of_file(comments, manifest.packet_count, Some(&manifest));
        Ok(Self {
            manifest,
            verdict,
            problem: checked.problem,
        })
    }
}
