//! The exported files of the output directory. Their jobs are kept apart, so that they count for no limit and are never resumed.
//!
//! To sync each of thousands of files would take minutes, and a file and its manifest cannot be created in one step. So a
//! batch is written into `staging`, synced once, and committed by renaming that directory. Its files are then moved into
//! place, after a crash by the next holder of the lock. No file is ever replaced: if its name is taken, an export gets
//! the next number.

use std::collections::HashMap;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::{Verifier, verify};
use trawl_clock::ExpiryClock;

use super::export_numbers::{numbered, split};
use super::{
    CAPTURE, create_private, ignore_missing, is_expired, manifest_of, name, read_jobs, write_durably,
};

const EXPORTS: &str = ".state/exports";
const STAGING: &str = ".state/exports/staging";
const COMMITTED: &str = ".state/exports/committed";
/// The part of a batch that has its jobs. Each is in a file with the name of its staged capture, and has the name that the
/// capture is to get.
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

    fn file(&self, job: &CaptureJob) -> PathBuf {
        file_in(&self.output, job, CAPTURE)
    }

    /// The file and the manifest of an earlier export, unless one of them is gone or changed.
    pub fn earlier(&self, job: &CaptureJob, number: u64) -> Option<(PathBuf, Manifest)> {
        let file = self.file(&with_number(job, number));
        let manifest = Manifest::from_json(&fs::read(manifest_of(&file)).ok()?).ok()?;
        let mut verifier = Verifier::new();
        verifier.push(&fs::read(&file).ok()?);
        verify::compare(&manifest, verifier.measure()).ok()?;
        Some((file, manifest))
    }

    pub fn begin_batch(&self) -> io::Result<()> {
        create_directory(&self.output.join(STAGING).join(BATCH_JOBS))
    }

    /// Where the file of a job is recorded. It is discarded unless the job is added to the batch.
    pub fn staged_file(&self, job: &CaptureJob) -> PathBuf {
        file_in(&self.output.join(STAGING), job, CAPTURE)
    }

    /// Returns the path that the file gets, unless that is taken meanwhile.
    pub fn add_to_batch(
        &self,
        job: &CaptureJob,
        number: u64,
        manifest: &Manifest,
    ) -> anyhow::Result<PathBuf> {
        create_private(&manifest_of(&self.staged_file(job)))?.write_all(&manifest.to_json()?)?;
        let job_file = file_in(&self.output.join(STAGING).join(BATCH_JOBS), job, "json");
        let job = with_number(job, number);
        create_private(&job_file)?.write_all(&serde_json::to_vec(&job)?)?;
        Ok(self.file(&job))
    }

    /// Returns the paths that were taken, each with the path that its file has got.
    pub fn commit_batch(&self) -> io::Result<HashMap<PathBuf, PathBuf>> {
        rustix::fs::syncfs(&self.lock)?;
        fs::rename(self.output.join(STAGING), self.output.join(COMMITTED))?;
        self.publish()
    }

    fn publish(&self) -> io::Result<HashMap<PathBuf, PathBuf>> {
        let batch = self.output.join(COMMITTED);
        let (jobs, mut renamed) = (batch.join(BATCH_JOBS), HashMap::new());
        if jobs.exists() {
            for entry in fs::read_dir(&jobs)?.collect::<io::Result<Vec<_>>>()? {
                let job_file = entry.path();
                if job_file.extension().is_none_or(|extension| extension != "json") {
                    continue;
                }
                let mut job: CaptureJob = serde_json::from_slice(&fs::read(&job_file)?)?;
                let staged = batch.join(entry.file_name()).with_extension(CAPTURE);
                let wanted = self.file(&job);
                while !move_with_manifest(&staged, &self.file(&job))? {
                    job = with_number(&job, split(name(&job)).1 + 1);
                    write_durably(&job_file, &serde_json::to_vec(&job)?)?;
                    renamed.insert(wanted.clone(), self.file(&job));
                }
                fs::rename(job_file, self.job_file(&job))?;
            }
            File::open(&self.output)?.sync_all()?;
        }
        ignore_missing(fs::remove_dir_all(batch))?;
        Ok(renamed)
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

fn with_number(job: &CaptureJob, number: u64) -> CaptureJob {
    let mut renamed = job.clone();
    renamed.metadata.name = Some(numbered(split(name(job)).0, number));
    renamed
}

/// Moves both files, or returns `false` if one of the names is taken. After a crash, it moves what is left.
fn move_with_manifest(from: &Path, to: &Path) -> io::Result<bool> {
    if !move_unless_taken(&manifest_of(from), &manifest_of(to))? {
        return Ok(false);
    }
    let is_moved = move_unless_taken(from, to)?;
    if !is_moved {
        fs::rename(manifest_of(to), manifest_of(from))?;
    }
    Ok(is_moved)
}

fn move_unless_taken(from: &Path, to: &Path) -> io::Result<bool> {
    let moved = match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // NFS and many FUSE file systems lack the flag, and some also lack hard links. An empty file reserves the name.
        Err(Errno::INVAL) => File::create_new(to).and_then(|_| fs::rename(from, to)),
        moved => moved.map_err(io::Error::from),
    };
    match ignore_missing(moved) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        moved => moved.map(|()| true),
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
            let (_, manifest) = exports.earlier(&job, 1).unwrap();
            exports.begin_batch().unwrap();
            fs::rename(exports.file(&job), exports.staged_file(&job)).unwrap();
            fs::remove_file(manifest_of(&exports.file(&job))).unwrap();
            exports.add_to_batch(&job, 1, &manifest).unwrap();
            if is_committed {
                fs::rename(output.join(STAGING), output.join(COMMITTED)).unwrap();
            }
            exports.lock.unlock().unwrap();

            let next = Exports::try_open(output).unwrap().unwrap();
            assert_eq!(next.earlier(&job, 1).is_some(), is_committed);
            assert_eq!(
                stored::files(&output.join(EXPORTS)).len(),
                usize::from(is_committed)
            );
        }
    }

    #[test]
    fn name_that_is_taken_during_an_export_is_left_alone() {
        let root = tempfile::tempdir().unwrap();
        let (source, output) = (root.path().join("source"), root.path().join("output"));
        stored::copy("801334b0/standalone", &source);
        let mut jobs = read_jobs(&source.join(super::super::JOBS)).unwrap();
        let job = jobs.find(|job| job.status.is_some()).unwrap();
        let [source, exports] = [source, output].map(|path| Exports::try_open(&path).unwrap().unwrap());
        let (file, manifest) = source.earlier(&job, 1).unwrap();
        exports.begin_batch().unwrap();
        fs::copy(file, exports.staged_file(&job)).unwrap();
        let wanted = exports.add_to_batch(&job, 1, &manifest).unwrap();

        let second = exports.file(&with_number(&job, 2));
        let taken = [wanted.clone(), manifest_of(&second)];
        taken.iter().for_each(|path| fs::write(path, "mine").unwrap());
        let renamed = exports.commit_batch().unwrap();
        assert_eq!(renamed[&wanted], exports.earlier(&job, 3).unwrap().0);
        assert!(!manifest_of(&wanted).exists() && !second.exists());

        exports
            .delete_expired(Timestamp::MAX, &ExpiryClock::default())
            .unwrap();
        assert!(!renamed[&wanted].exists());
        assert_eq!(taken.map(|path| fs::read(path).unwrap()), [b"mine"; 2]);
    }
}
