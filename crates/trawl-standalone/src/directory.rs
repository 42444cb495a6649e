//! The output directory: captures with their manifests, and in `.state` what a cluster would remember.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::{CaptureJob, CaptureJobStatus, JobPhase};
use trawl_artifact::signature::SigningKey;
use trawl_recorder::{Failure, Recording};

const STATE: &str = ".state";
const JOBS: &str = ".state/jobs";
/// Extensions of the files of a job.
const PART: &str = "pcapng.part";
const CAPTURE: &str = "pcapng";
const MANIFEST: &str = "pcapng.manifest.json";
const INTERRUPTED: &str = "interrupted.pcapng";

pub struct Directory {
    path: PathBuf,
    key: SigningKey,
    _lock: File,
}

pub fn name(job: &CaptureJob) -> &str {
    job.metadata.name.as_deref().unwrap_or_default()
}

impl Directory {
    /// Creates the directory and its signing key where they are missing.
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path.join(JOBS))?;
        let lock = File::open(path.join(STATE))?;
        lock.try_lock().ok().context("another trawl-standalone uses it")?;
        let key_file = path.join(STATE).join(trawl_config::signing::PRIVATE_KEY_FILE);
        if !key_file.exists() {
            write_durably(&key_file, SigningKey::generate()?.1.as_bytes())?;
        }
        let key = SigningKey::from_pem(&fs::read_to_string(&key_file)?)
            .with_context(|| key_file.display().to_string())?;
        // Not written again, so that a full disk lets it start and delete what has expired.
        let (public_file, public) = (path.join("public-key"), key.public_key() + "\n");
        if fs::read_to_string(&public_file).ok().as_ref() != Some(&public) {
            write_durably(&public_file, public.as_bytes())?;
        }
        Ok(Self {
            path: path.into(),
            key,
            _lock: lock,
        })
    }

    pub fn cursor_file(&self) -> PathBuf {
        self.path.join(STATE).join("cursor.json")
    }

    fn file(&self, job: &CaptureJob, extension: &str) -> PathBuf {
        self.path.join(format!("{}.{extension}", name(job)))
    }

    fn job_file(&self, job: &CaptureJob) -> PathBuf {
        self.path.join(JOBS).join(format!("{}.json", name(job)))
    }

    /// Those without a status have not ended.
    pub fn jobs(&self) -> io::Result<impl Iterator<Item = CaptureJob> + use<>> {
        let files = fs::read_dir(self.path.join(JOBS))?
            .flatten()
            .map(|entry| entry.path());
        Ok(files.filter(|path| path.extension().is_some_and(|extension| extension == "json")).filter_map(|path| {
            let job = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
            job.inspect_err(|error| tracing::warn!(file = %path.display(), %error, "cannot read a job; its capture will not expire")).ok()
        }))
    }

    pub fn create_job(&self, mut job: CaptureJob, now: Timestamp) -> io::Result<CaptureJob> {
        job.metadata.uid.clone_from(&job.metadata.name);
        job.metadata.creation_timestamp = Some(Time(now));
        write_durably(&self.job_file(&job), &serde_json::to_vec(&job)?)?;
        Ok(job)
    }

    /// Has `record` fill the file of a job, and ends the job. Returns a line about the result, and another with its warning.
    pub async fn record(
        &self,
        mut job: CaptureJob,
        record: impl AsyncFnOnce(PathBuf) -> Result<Recording, Failure>,
    ) -> anyhow::Result<String> {
        let result = self.fill(&job, record).await;
        let phase = if result.is_ok() {
            JobPhase::Completed
        } else {
            JobPhase::Failed
        };
        job.status = Some(CaptureJobStatus {
            phase: Some(phase),
            completed_at: Some(Time(Timestamp::now())),
            ..CaptureJobStatus::default()
        });
        let ended = self
            .rename_interrupted(&job)
            .and_then(|()| write_durably(&self.job_file(&job), &serde_json::to_vec(&job)?));
        result.and_then(|line| Ok(ended.map(|()| line)?))
    }

    async fn fill(
        &self,
        job: &CaptureJob,
        record: impl AsyncFnOnce(PathBuf) -> Result<Recording, Failure>,
    ) -> anyhow::Result<String> {
        let (part, capture) = (self.file(job, PART), self.file(job, CAPTURE));
        let mut summary = "finished before the restart".to_owned();
        let mut warning = None;
        // The manifest is written first, so that no capture is ever without one.
        if !self.file(job, MANIFEST).exists() {
            self.rename_interrupted(job)?;
            let mut recording = record(part.clone()).await?;
            self.key.sign(&mut recording.manifest)?;
            tokio::fs::File::open(&part).await?.sync_all().await?;
            write_durably(&self.file(job, MANIFEST), &recording.manifest.to_json()?)?;
            summary = summarize(job, &recording);
            warning = recording.verdict.and_then(|verdict| verdict.warning());
        }
        ignore_missing(fs::rename(part, &capture))?;
        File::open(&self.path)?.sync_all()?;
        let mut lines = format!("{summary}: {}", capture.display());
        if let Some(warning) = warning {
            tracing::warn!(
                capture = name(job),
                warning,
                "a capture may lack the packets of its alert"
            );
            lines += &format!("\n{}: warning: {warning}", name(job));
        }
        Ok(lines)
    }

    /// Saves what a crash or a full disk has left. The first such file has the packets before the alert.
    fn rename_interrupted(&self, job: &CaptureJob) -> io::Result<()> {
        let (part, interrupted) = (self.file(job, PART), self.file(job, INTERRUPTED));
        if fs::metadata(&part).is_ok_and(|file| file.len() > 0) && !interrupted.exists() {
            tracing::warn!(file = %interrupted.display(), "a capture was interrupted; this file has its packets, without a manifest");
            return fs::rename(part, interrupted);
        }
        ignore_missing(fs::remove_file(part))
    }

    pub fn delete_expired(&self, now: Timestamp) -> io::Result<()> {
        for job in self.jobs()? {
            let completed = job
                .status
                .as_ref()
                .and_then(|status| status.completed_at.as_ref());
            // A full disk can leave a job without its status.
            let ended = completed.map(|time| time.0).or_else(|| {
                job.metadata
                    .creation_timestamp
                    .as_ref()?
                    .0
                    .checked_add(job.spec.duration.get())
                    .ok()
            });
            if ended.is_some_and(|ended| ended <= now - job.spec.effective_retention()) {
                for extension in [PART, CAPTURE, MANIFEST, INTERRUPTED] {
                    ignore_missing(fs::remove_file(self.file(&job, extension)))?;
                }
                fs::remove_file(self.job_file(&job))?;
                tracing::info!(capture = name(&job), "deleted after its retention");
            }
        }
        Ok(())
    }
}

fn summarize(
    job: &CaptureJob,
    Recording {
        manifest, problem, ..
    }: &Recording,
) -> String {
    if manifest.covers_nothing() {
        return "failed, the capture window ended before the start of the packet history".into();
    }
    let alert = job
        .spec
        .trigger
        .as_ref()
        .map_or(manifest.started_at, |trigger| trigger.event_time.0);
    let before = alert
        .min(manifest.started_at)
        .duration_since(manifest.covered_from)
        .as_secs_f64();
    let side = if before < 0.0 { "after" } else { "before" };
    let short = if manifest.covered_from > manifest.requested_from {
        " (the history reached no further)"
    } else {
        ""
    };
    let lost = manifest
        .lost()
        .map_or_else(|| "unknown".into(), |lost| lost.to_string());
    let full = match manifest.full_at() {
        Some(at) if at < alert => ", maxSize was reached before the alert",
        Some(_) => " until maxSize",
        None => "",
    };
    let state = problem
        .as_ref()
        .map_or_else(|| "completed".into(), |problem| format!("partial ({problem})"));
    format!(
        "{state}, from {:.1} s {side} the alert{short}{full}, packets {}, lost {lost}",
        before.abs(),
        manifest.packet_count
    )
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| {
        if error.kind() == io::ErrorKind::NotFound {
            Ok(())
        } else {
            Err(error)
        }
    })
}

/// After a crash or a power loss the file is whole or absent.
fn write_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let partial = path.with_extension("partial");
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&partial)?;
    file.write_all(bytes)
        .and_then(|()| file.sync_all())
        .inspect_err(|_| drop(fs::remove_file(&partial)))?;
    fs::rename(partial, path)?;
    File::open(path.with_file_name("."))?.sync_all()
}
