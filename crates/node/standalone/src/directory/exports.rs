//! The exported files of the output directory. Their jobs are kept apart, so that they count for no limit and are never resumed.
//!
//! To sync each of thousands of files would take minutes, and a file and its manifest cannot be replaced in one step. So a
//! batch is written into `staging`, synced once, and committed by renaming that directory. Its files are then moved into
//! place, after a crash by the next holder of the lock.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::{Verifier, verify};
use trawl_clock::ExpiryClock;

use super::{CAPTURE, create_private, ignore_missing, is_expired, manifest_of, name, read_jobs};

const EXPORTS: &str = ".state/exports";
const STAGING: &str = ".state/exports/staging";
const COMMITTED: &str = ".state/exports/committed";
/// The part of a batch that has its jobs.
const BATCH_JOBS: &str = "jobs";

pub struct Exports {
    output: PathBuf,
    lock: File,
}

impl Exports {
    pub fn exist_in(output: &Path) -> bool {
        output.join(EXPORTS).exists()
    }

    /// Locks the exports, and cleans up after an interrupted one. `None` while another process has the lock.
    pub fn try_open(output: &Path) -> io::Result<Option<Self>> {
        create_directory(&output.join(EXPORTS))?;
        let lock = File::open(output.join(EXPORTS))?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => return Ok(None),
            other => other?,
        }
        let exports = Self {
            output: output.into(),
            lock,
        };
        ignore_missing(fs::remove_dir_all(output.join(STAGING)))?;
        exports.publish()?;
        Ok(Some(exports))
    }

    pub fn file(&self, job: &CaptureJob) -> PathBuf {
        file_in(&self.output, job, CAPTURE)
    }

    /// The manifest of an earlier export, unless its file is gone or damaged.
    pub fn earlier(&self, job: &CaptureJob) -> Option<Manifest> {
        let manifest = Manifest::from_json(&fs::read(manifest_of(&self.file(job))).ok()?).ok()?;
        let mut verifier = Verifier::new();
        verifier.push(&fs::read(self.file(job)).ok()?);
        verify::compare(&manifest, verifier.measure()).ok()?;
        Some(manifest)
    }

    pub fn begin_batch(&self) -> io::Result<()> {
        create_directory(&self.output.join(STAGING).join(BATCH_JOBS))
    }

    /// Where the file of a job is recorded. It is discarded unless the job is added to the batch.
    pub fn staged_file(&self, job: &CaptureJob) -> PathBuf {
        file_in(&self.output.join(STAGING), job, CAPTURE)
    }

    pub fn add_to_batch(&self, job: &CaptureJob, manifest: &Manifest) -> anyhow::Result<()> {
        create_private(&manifest_of(&self.staged_file(job)))?.write_all(&manifest.to_json()?)?;
        let job_file = file_in(&self.output.join(STAGING).join(BATCH_JOBS), job, "json");
        Ok(create_private(&job_file)?.write_all(&serde_json::to_vec(job)?)?)
    }

    pub fn commit_batch(&self) -> io::Result<()> {
        rustix::fs::syncfs(&self.lock)?;
        fs::rename(self.output.join(STAGING), self.output.join(COMMITTED))?;
        self.publish()
    }

    fn publish(&self) -> io::Result<()> {
        let batch = self.output.join(COMMITTED);
        let jobs = batch.join(BATCH_JOBS);
        if jobs.exists() {
            for job in read_jobs(&jobs)? {
                let (from, to) = (file_in(&batch, &job, CAPTURE), self.file(&job));
                ignore_missing(fs::rename(manifest_of(&from), manifest_of(&to)))?;
                ignore_missing(fs::rename(from, to))?;
                fs::rename(file_in(&jobs, &job, "json"), self.job_file(&job))?;
            }
            File::open(&self.output)?.sync_all()?;
        }
        ignore_missing(fs::remove_dir_all(batch))
    }

    fn job_file(&self, job: &CaptureJob) -> PathBuf {
        file_in(&self.output.join(EXPORTS), job, "json")
    }

    pub fn delete_expired(&self, now: Timestamp, clock: &ExpiryClock) -> io::Result<()> {
        for job in read_jobs(&self.output.join(EXPORTS))?.filter(|job| is_expired(job, now, clock)) {
            for file in [
                self.file(&job),
                manifest_of(&self.file(&job)),
                self.job_file(&job),
            ] {
                ignore_missing(fs::remove_file(file))?;
            }
            tracing::info!(capture = name(&job), "deleted after its retention");
        }
        Ok(())
    }
}

impl Drop for Exports {
    /// Frees the space of a batch that has failed, as on a full disk.
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(self.output.join(STAGING));
    }
}

fn file_in(directory: &Path, job: &CaptureJob, extension: &str) -> PathBuf {
    directory.join(format!("{}.{extension}", name(job)))
}

fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::stored;

    use super::*;

    #[test]
    fn interrupted_batch_is_published_only_if_it_was_committed() {
        for is_committed in [false, true] {
            let root = tempfile::tempdir().unwrap();
            let output = root.path();
            stored::copy("801334b0/standalone", output);
            let job = read_jobs(&output.join(super::super::JOBS))
                .unwrap()
                .find(|job| job.status.is_some())
                .unwrap();
            let exports = Exports::try_open(output).unwrap().unwrap();
            assert!(Exports::try_open(output).unwrap().is_none());
            let manifest = exports.earlier(&job).unwrap();
            exports.begin_batch().unwrap();
            fs::rename(exports.file(&job), exports.staged_file(&job)).unwrap();
            exports.add_to_batch(&job, &manifest).unwrap();
            if is_committed {
                fs::rename(output.join(STAGING), output.join(COMMITTED)).unwrap();
            }
            exports.lock.unlock().unwrap();

            let next = Exports::try_open(output).unwrap().unwrap();
            assert_eq!(next.earlier(&job).is_some(), is_committed);
            assert_eq!(
                stored::files(&output.join(EXPORTS)).len(),
                usize::from(is_committed)
            );
        }
    }
}
