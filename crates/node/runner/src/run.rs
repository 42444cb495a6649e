//! The steps of the Job: capture, check, sign, upload, and the result record.

use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::watch;
use trawl_artifact::keys;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::outcome::{FailureReason, Outcome, StopReason};
use trawl_artifact::progress::{CaptureResult, ProgressBody, ProgressWriter};
use trawl_artifact::signature::SigningKey;
use trawl_config::pods::RunnerSpec;
use trawl_recorder::{Recorder, Recording};
use trawl_store::Store;

use crate::progress::ProgressRecords;
use crate::retry::{StoreRetry, upload_failed};
use crate::{Arguments, Failure, SigtermTime, pods, room, upload};

/// Paths and time limits of the Job.
#[derive(Clone, Debug)]
pub struct Settings {
    pub socket: PathBuf,
    pub work_dir: PathBuf,
    pub progress_dir: PathBuf,
    pub credentials_dir: PathBuf,
    /// Private key that the manifest is signed with.
    pub signing_key: PathBuf,
    /// Access to the worker, if the capture names its pods.
    pub worker_dir: Option<PathBuf>,
    /// How long the start of the capture is retried while captured is unavailable.
    pub start_budget: Duration,
}

impl Settings {
    /// Paths from the command line, and a start budget of one minute.
    pub fn new(arguments: Arguments) -> Self {
        Self {
            socket: arguments.socket,
            work_dir: arguments.work_dir,
            progress_dir: arguments.progress_dir,
            credentials_dir: arguments.credentials_dir,
            signing_key: arguments.signing_key,
            worker_dir: arguments.worker_dir,
            start_budget: Duration::from_secs(60),
        }
    }
}

/// What the result record says about the file.
#[derive(Clone, Debug, Default)]
struct FileFacts {
    stop_reason: Option<StopReason>,
    packet_count: Option<u64>,
    size_bytes: Option<u64>,
    sha256: Option<String>,
    store_room_bytes: Option<u64>,
}

/// Runs the Job, writes the result record and returns the exit code that agrees with it. SIGTERM cancels a running
/// capture; a running upload is finished.
pub async fn run(job: RunnerSpec, settings: Settings, sigterm: watch::Receiver<SigtermTime>) -> i32 {
    let records = ProgressRecords::new(ProgressWriter::new(
        &settings.progress_dir,
        &job.recording.job.uid,
    ));
    let work = async {
        let mut facts = FileFacts::default();
        let outcome = capture_and_store(&job, &settings, &records, sigterm, &mut facts).await;
        (outcome, facts)
    };
    // Even after a panic the job needs its result record.
    let (outcome, facts) = AssertUnwindSafe(work).catch_unwind().await.unwrap_or_else(|_| {
        let failure = Failure::internal("the runner stopped unexpectedly; see its log");
        (Err(failure), FileFacts::default())
    });
    let result = result(outcome, facts);
    let code = result.exit_code;
    tracing::info!(
        outcome = result.outcome.as_str(),
        reason = result.reason.map(FailureReason::as_str),
        message = result.message,
        code,
        "result"
    );
    records.write(ProgressBody::Result(result));
    code
}

fn result(outcome: Result<(), Failure>, facts: FileFacts) -> CaptureResult {
    let failure = outcome.err();
    CaptureResult {
        outcome: if failure.is_none() {
            Outcome::Succeeded
        } else {
            Outcome::Failed
        },
        reason: failure.as_ref().map(|f| f.reason),
        stop_reason: facts.stop_reason,
        packet_count: facts.packet_count,
        size_bytes: facts.size_bytes,
        sha256: facts.sha256,
        store_room_bytes: facts.store_room_bytes,
        exit_code: failure.as_ref().map_or(0, |f| f.reason.exit_code()),
        message: failure.map(|f| f.message),
    }
}

async fn capture_and_store(
    job: &RunnerSpec,
    settings: &Settings,
    records: &ProgressRecords,
    sigterm: watch::Receiver<SigtermTime>,
    facts: &mut FileFacts,
) -> Result<(), Failure> {
    let key = signing_key(&settings.signing_key, &job.public_keys)?;
    let store = Store::open(&job.store, &settings.credentials_dir).map_err(upload_failed)?;
    // Runs beside the capture, so that it costs no time.
    let store_check = tokio::spawn({
        let store = store.clone();
        async move { store.check_conditional_writes().await }
    });
    let path = settings.work_dir.join("capture.pcapng");
    let recorder = Recorder {
        socket: settings.socket.clone(),
        start_budget: settings.start_budget,
        has_first_answer: watch::Sender::default(),
    };
    let progress = |body| records.write(body);
    let pods = settings
        .worker_dir
        .as_deref()
        .map(|directory| pods::fetch(directory, sigterm.clone()).boxed());
    let Recording {
        mut manifest,
        problem,
        ..
    } = recorder
        .record_with_pods(&job.recording, &path, &progress, sigterm.clone(), pods)
        .await?;
    let room = room::measure(&job.store, &settings.socket).await;
    *facts = FileFacts {
        store_room_bytes: room.map(|room| room.bytes().saturating_sub(manifest.size_bytes)),
        stop_reason: Some(manifest.stop_reason),
        packet_count: Some(manifest.packet_count),
        size_bytes: Some(manifest.size_bytes),
        sha256: Some(manifest.sha256.clone()),
    };
    let (size, bound) = (manifest.size_bytes, manifest.bounds.max_size_bytes);
    if size > bound {
        let message = format!("the file has {size} bytes, which exceeds its limit of {bound}");
        return Err(Failure::new(FailureReason::SizeExceeded, message));
    }

    key.sign(&mut manifest)
        .map_err(|e| Failure::internal(e.to_string()))?;
    let mut retry = StoreRetry::new(Duration::from_millis(job.upload_budget_ms), sigterm);
    let stored = async {
        room.and_then(|room| room::refusal(room, size))
            .map_or(Ok(()), Err)?;
        // The check beside the capture fails when the store was unavailable.
        if !matches!(retry.until_deadline(store_check).await, Some(Ok(Ok(())))) {
            let check = async || store.check_conditional_writes().await;
            retry.run("check of conditional writes", check).await?;
        }
        upload_artifact(&store, &path, &manifest, &mut retry).await
    };
    let stored = stored.await;
    let Some(problem) = problem else {
        return stored;
    };
    let message = match stored {
        Ok(()) => format!(
            "{problem}; {} whole packets are stored as a partial artifact",
            manifest.packet_count
        ),
        Err(failure) => format!("{problem}; the partial artifact could not be stored: {failure}"),
    };
    Err(Failure::new(FailureReason::CaptureFailed, message))
}

/// Uploads the capture file, then its manifest.
async fn upload_artifact(
    store: &Store,
    path: &Path,
    manifest: &Manifest,
    retry: &mut StoreRetry,
) -> Result<(), Failure> {
    let json = manifest.to_json().map_err(|e| Failure::internal(e.to_string()))?;
    let (namespace, uid) = (&manifest.job.namespace, &manifest.job.uid);
    let key = keys::capture_key(namespace, uid);
    upload::file(store, &key, path, manifest.size_bytes, &manifest.sha256, retry).await?;
    upload::bytes(store, &keys::manifest_key(namespace, uid), json.into(), retry).await
}

/// Reads the signing key before the capture: a capture without a trusted signature could not be verified.
fn signing_key(path: &Path, trusted: &[String]) -> Result<SigningKey, Failure> {
    let text = std::fs::read_to_string(path).map_err(|e| {
        Failure::internal(format!(
            "the signing key cannot be read ({}): check the Secret that signing.secret names",
            e.kind()
        ))
    })?;
    let key = SigningKey::from_pem(&text).map_err(|e| Failure::internal(e.to_string()))?;
    if trusted.contains(&key.public_key()) {
        return Ok(key);
    }
    Err(Failure::internal(
        "the key in the Secret that signing.secret names is not among signing.publicKeys: add its public key there, \
         or put the right key into the Secret",
    ))
}
