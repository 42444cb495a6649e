//! The output directory: captures with their manifests, and in `.state` what a cluster would remember.

mod export_numbers;
mod exports;
mod source;

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context as _, bail};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use parking_lot::Mutex;
use trawl_api::conditions::merge;
use trawl_api::validation::is_subdomain;
use trawl_api::{CaptureFailure, CaptureJob, CaptureJobStatus, FailedPhase, FailureReason, JobPhase};
use trawl_artifact::signature::SigningKey;
use trawl_clock::{ClockFile, ExpiryClock};
use trawl_config::pods::RecordingSpec;
use trawl_lifecycle::capture::event_captured;
use trawl_recorder::{Failure, Recording, annotated_copy_path, run_record_path};
use trawl_util::{Flush, replace_file};

use crate::disk_budget::{DiskBudget, result_of_cut};
use crate::{print, summary};
pub use export_numbers::ExportNumbers;
pub use exports::Exports;
pub use source::ArchiveSource;
pub use trawl_local::STATE;

const JOBS: &str = ".state/jobs";
/// Extensions of the files of a job.
const PART: &str = "pcapng.part";
const CAPTURE: &str = "pcapng";
const INTERRUPTED: &str = "interrupted.pcapng";
/// A program that crashes again and again keeps the remains of so many attempts.
const MAX_INTERRUPTIONS: usize = 4;

pub struct Directory {
    path: PathBuf,
    pub disk: DiskBudget,
    key: SigningKey,
    clock: Mutex<ClockFile>,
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
        let key_file = key_file(path);
        if !key_file.exists() {
            write_durably(&key_file, SigningKey::generate()?.1.as_bytes())?;
        }
        let key = read_key(path)?;
        write_if_changed(&path.join("public-key"), (key.public_key() + "\n").as_bytes())?;
        Ok(Self {
            path: path.into(),
            disk: DiskBudget::new(path),
            key,
            clock: Mutex::new(ClockFile::new(&path.join(STATE))),
            _lock: lock,
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn cursor_file(&self) -> PathBuf {
        self.path.join(STATE).join("cursor.json")
    }

    fn file(&self, job: &CaptureJob, extension: &str) -> PathBuf {
        self.path.join(format!("{}.{extension}", name(job)))
    }

    pub fn capture_file(&self, job: &CaptureJob) -> PathBuf {
        self.file(job, CAPTURE)
    }

    pub fn manifest_file(&self, job: &CaptureJob) -> PathBuf {
        manifest_of(&self.capture_file(job))
    }

    pub fn public_key(&self) -> String {
        self.key.public_key()
    }

    fn job_file(&self, job: &CaptureJob) -> PathBuf {
        self.path.join(JOBS).join(format!("{}.json", name(job)))
    }

    /// Those without a status have not ended.
    pub fn jobs(&self) -> io::Result<impl Iterator<Item = CaptureJob> + use<>> {
        read_jobs(&self.path.join(JOBS))
    }

    /// `None` if the job does not exist, or cannot be read.
    pub fn job(&self, name: &str) -> Option<CaptureJob> {
        let file = is_subdomain(name).then(|| self.path.join(JOBS).join(format!("{name}.json")))?;
        serde_json::from_slice(&fs::read(file).ok()?).ok()
    }

    /// When each job, or only the job `wanted`, was last changed. In nanoseconds since the epoch.
    pub fn job_versions(&self, wanted: Option<&str>) -> io::Result<BTreeMap<String, u64>> {
        let version = |entry: fs::DirEntry| {
            let name = entry.file_name().to_str()?.strip_suffix(".json")?.to_owned();
            wanted.is_none_or(|wanted| wanted == name).then_some(())?;
            let changed = entry.metadata().ok()?.modified().ok()?;
            Some((
                name,
                changed
                    .duration_since(SystemTime::UNIX_EPOCH)
                    .unwrap_or_default()
                    .as_nanos() as u64,
            ))
        };
        Ok(fs::read_dir(self.path.join(JOBS))?
            .flatten()
            .filter_map(version)
            .collect())
    }

    pub fn save_job(&self, job: &CaptureJob) -> io::Result<()> {
        write_durably(&self.job_file(job), &serde_json::to_vec(job)?)
    }

    /// Deletes a job with all its files.
    pub fn delete_job(&self, job: &CaptureJob) -> io::Result<()> {
        let captures = self.interrupted_files(job).chain([self.file(job, CAPTURE)]);
        let part = self.file(job, PART);
        let unfinished = [run_record_path(&part), annotated_copy_path(&part), part];
        let files = captures
            .flat_map(|file| [manifest_of(&file), file])
            .chain(unfinished);
        files
            .chain([self.job_file(job)])
            .try_for_each(|file| ignore_missing(fs::remove_file(file)))
    }

    pub fn has_job(&self, job: &CaptureJob) -> bool {
        self.job_file(job).exists()
    }

    pub fn create_job(&self, mut job: CaptureJob, now: Timestamp) -> io::Result<CaptureJob> {
        // A capture without room must not use up the hourly limit.
        self.disk
            .size_limit(job.spec.max_size.bytes())
            .map_err(io::Error::other)?;
        // A user may give the name of a deleted capture to another one.
        job.metadata.uid = Some(match job.spec.trigger {
            Some(_) => name(&job).into(),
            None => format!("{}-{:x}", name(&job), now.as_microsecond()),
        });
        job.metadata.creation_timestamp = Some(Time(now));
        self.save_job(&job)?;
        Ok(job)
    }

    /// Has `record` fill the file of a job, and ends the job. Returns the lines about the result.
    pub async fn record(
        &self,
        job: &mut CaptureJob,
        spec: &RecordingSpec,
        record: impl AsyncFnOnce(PathBuf) -> Result<Recording, Failure>,
    ) -> anyhow::Result<String> {
        let result = self.fill(job, spec, record).await;
        let (recording, now) = (result.as_ref().ok().and_then(Option::as_ref), Timestamp::now());
        let has_failed = result.is_err() || recording.is_some_and(|recording| recording.problem.is_some());
        let verdict = recording.and_then(|recording| recording.verdict.as_ref());
        job.status = Some(CaptureJobStatus {
            phase: Some(if has_failed {
                JobPhase::Failed
            } else {
                JobPhase::Completed
            }),
            completed_at: Some(Time(now)),
            packet_count: recording.and_then(|recording| recording.manifest.packet_count.try_into().ok()),
            conditions: Vec::from_iter(verdict.map(|verdict| merge(&[], &event_captured(verdict), 0, now))),
            runner_result: recording.and_then(result_of_cut),
            failure: result.as_ref().err().map(|error| CaptureFailure {
                reason: error
                    .downcast_ref::<Failure>()
                    .map_or(FailureReason::CaptureFailed, |failure| failure.reason),
                message: error.to_string(),
                failed_phase: FailedPhase::Capturing,
                attempts: 1,
            }),
            ..CaptureJobStatus::default()
        });
        let ended = self.remove_part(job).and_then(|()| self.save_job(job));
        let file = self.file(job, CAPTURE);
        let lines = match result? {
            Some(recording) => summary::report(job, &recording, &file),
            None => format!("finished before the restart: {}", file.display()),
        };
        Ok(ended.map(|()| lines)?)
    }

    /// `None` when the capture was finished already.
    async fn fill(
        &self,
        job: &CaptureJob,
        spec: &RecordingSpec,
        record: impl AsyncFnOnce(PathBuf) -> Result<Recording, Failure>,
    ) -> anyhow::Result<Option<Recording>> {
        let part = self.file(job, PART);
        let mut finished = None;
        if !manifest_of(&self.file(job, CAPTURE)).exists() {
            if let Err(error) = self.salvage(job, spec).await {
                tracing::warn!(capture = name(job), %error, "cannot sign what an interrupted capture has left");
            }
            self.remove_part(job)?;
            let mut recording = record(part.clone()).await?;
            let salvaged = manifest_of(&self.file(job, INTERRUPTED)).exists();
            if salvaged && recording.manifest.packet_count == 0 {
                fs::remove_file(&part)?;
                bail!(
                    "it was interrupted, and no packet has followed those in {}",
                    self.file(job, INTERRUPTED).display()
                );
            }
            if salvaged {
                let file = self.file(job, INTERRUPTED);
                tracing::warn!(capture = name(job), file = %file.display(), "the capture was repeated after a crash; this file has its earlier packets");
            }
            self.sign(&mut recording, &part, &manifest_of(&self.file(job, CAPTURE)))
                .await?;
            finished = Some(recording);
        }
        ignore_missing(fs::rename(part, self.file(job, CAPTURE)))?;
        File::open(&self.path)?.sync_all()?;
        Ok(finished)
    }

    /// Writes the manifest before the file gets its name, so that no capture is ever without one.
    async fn sign(&self, recording: &mut Recording, part: &Path, manifest: &Path) -> anyhow::Result<()> {
        self.key.sign(&mut recording.manifest)?;
        tokio::fs::File::open(part).await?.sync_all().await?;
        Ok(write_durably(manifest, &recording.manifest.to_json()?)?)
    }

    /// The name for what an interruption has left. `None` when that is nothing.
    fn name_for_remains(&self, job: &CaptureJob) -> Option<PathBuf> {
        fs::metadata(self.file(job, PART))
            .ok()
            .filter(|file| file.len() > 0)?;
        self.interrupted_files(job).find(|file| !file.exists())
    }

    fn interrupted_files(&self, job: &CaptureJob) -> impl Iterator<Item = PathBuf> {
        let later = (2..=MAX_INTERRUPTIONS).map(|number| self.file(job, &format!("{number}.{INTERRUPTED}")));
        std::iter::once(self.file(job, INTERRUPTED)).chain(later)
    }

    /// Judges and signs what a crash has left.
    async fn salvage(&self, job: &CaptureJob, spec: &RecordingSpec) -> anyhow::Result<()> {
        let (part, Some(file)) = (self.file(job, PART), self.name_for_remains(job)) else {
            return Ok(());
        };
        let mut recording = Recording::salvage(spec, &part).await?;
        if recording.manifest.packet_count == 0 {
            return Ok(fs::remove_file(part)?);
        }
        self.sign(&mut recording, &part, &manifest_of(&file)).await?;
        fs::rename(part, &file)?;
        print(&format!(
            "{}: {}",
            name(job),
            summary::report(job, &recording, &file)
        ));
        Ok(())
    }

    /// Keeps what could not be signed, as on a full disk, under another name.
    fn remove_part(&self, job: &CaptureJob) -> io::Result<()> {
        let part = self.file(job, PART);
        ignore_missing(fs::remove_file(run_record_path(&part)))?;
        ignore_missing(fs::remove_file(annotated_copy_path(&part)))?;
        if let Some(file) = self.name_for_remains(job) {
            tracing::warn!(file = %file.display(), "a capture was interrupted; this file has its packets, without a manifest");
            return fs::rename(part, file);
        }
        ignore_missing(fs::remove_file(part))
    }

    pub fn delete_expired(&self, now: Timestamp) -> io::Result<()> {
        let clock = self.clock.lock().advance(now.into()).clone();
        for job in self.jobs()? {
            if is_expired(&job, now, &clock) {
                self.delete_job(&job)?;
                tracing::info!(capture = name(&job), "deleted after its retention");
            }
        }
        if Exports::exist_in(&self.path)
            && let Some(exports) = Exports::try_open(&self.path)?
        {
            exports.delete_expired(now, &clock)?;
        }
        Ok(())
    }
}

pub fn key_file(output: &Path) -> PathBuf {
    output.join(STATE).join(trawl_config::signing::PRIVATE_KEY_FILE)
}

pub fn read_key(output: &Path) -> anyhow::Result<SigningKey> {
    let file = key_file(output);
    let name = || file.display().to_string();
    SigningKey::from_pem(&fs::read_to_string(&file).with_context(name)?).with_context(name)
}

fn read_jobs(directory: &Path) -> io::Result<impl Iterator<Item = CaptureJob> + use<>> {
    let files = fs::read_dir(directory)?.flatten().map(|entry| entry.path());
    Ok(files.filter(|path| path.extension().is_some_and(|extension| extension == "json")).filter_map(|path| {
        let job = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        job.inspect_err(|error| tracing::warn!(file = %path.display(), %error, "cannot read a job; its capture will not expire or count towards a limit")).ok()
    }))
}

fn is_expired(job: &CaptureJob, now: Timestamp, clock: &ExpiryClock) -> bool {
    let completed = job
        .status
        .as_ref()
        .and_then(|status| status.completed_at.as_ref());
    // An export has no status, and a full disk can leave any job without one.
    let ended = completed.map(|time| time.0).or_else(|| {
        job.metadata
            .creation_timestamp
            .as_ref()?
            .0
            .checked_add(job.spec.duration.get())
            .ok()
    });
    ended.is_some_and(|ended| {
        let kept = job
            .spec
            .effective_retention()
            .saturating_add(clock.skipped_since(ended.into()));
        ended.checked_add(kept).is_ok_and(|deadline| deadline <= now)
    })
}

fn manifest_of(capture: &Path) -> PathBuf {
    capture.with_added_extension("manifest.json")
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

fn create_private(path: &Path) -> io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)
}

/// Leaves an equal file alone, so that a full disk lets the program start and delete what has expired.
fn write_if_changed(path: &Path, bytes: &[u8]) -> io::Result<()> {
    match fs::read(path) {
        Ok(old) if old == bytes => Ok(()),
        _ => write_durably(path, bytes),
    }
}

/// After a crash or a power loss the file is whole or absent.
pub fn write_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_file(path, bytes, 0o600, Flush::FileAndDirectory)
}
