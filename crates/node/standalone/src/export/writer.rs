//! Records, signs and stores the files of many alerts, or of a period.

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use jiff::Timestamp;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::SigningKey;
use trawl_artifact::verdict::{Finding, Verdict};
use trawl_clock::ClockFile;
use trawl_config::installation::CaptureDefaults;
use trawl_config::pods::ObjectIdentity;
use trawl_control::Client;
use trawl_lifecycle::capture::recording;
use trawl_recorder::{Recorder, Recording};

use super::comparison::{Comparison, Export, compare, has_all_packets};
use super::job;
use super::listing::ListedAlert;
use crate::directory::{ArchiveSource, ExportNumbers, Exports, STATE, name, read_key};
use crate::disk_budget::DiskBudget;
use crate::own_daemon::START_TIMEOUT;
use crate::{ExportArgs, print, summary};

/// The files that share one sync.
const BATCH_FILES: usize = 256;
const PARALLEL_FILES: usize = 4;
pub(super) const LOCK_RETRY: Duration = Duration::from_millis(100);

#[derive(Default)]
pub struct ExportCounts {
    pub written: usize,
    pub kept: usize,
    pub failed: usize,
    /// Written or kept files that may lack the packets of their alert, or are not authenticated.
    pub with_warning: usize,
    /// Alerts without a file, because the tap leaves out their traffic on purpose.
    pub never_recorded: usize,
}

impl fmt::Display for ExportCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            written,
            kept,
            failed,
            with_warning,
            never_recorded,
        } = self;
        write!(
            f,
            "{written} written, {kept} kept, {failed} failed, {with_warning} with a warning"
        )?;
        if *never_recorded > 0 {
            write!(f, ", {never_recorded} never recorded")?;
        }
        Ok(())
    }
}

struct ExportedFile {
    is_new: bool,
    path: PathBuf,
    has_warning: bool,
    lines: String,
}

pub struct ExportWriter {
    exports: Exports,
    numbers: ExportNumbers,
    disk: DiskBudget,
    key: SigningKey,
    source: ArchiveSource,
    with_context: bool,
    slots: Semaphore,
}

impl ExportWriter {
    /// Waits for the end of another export into the directory, and deletes the expired exports of the output directory.
    pub async fn open(args: &ExportArgs, source: ArchiveSource) -> anyhow::Result<Arc<Self>> {
        let (output, target) = (&args.output, args.to.as_ref().unwrap_or(&args.output));
        let refusal = || match args.to {
            Some(_) => format!(
                "--to {}: not a directory with free space that the owner of the output directory can write; name a new one in a place that this user can reach",
                target.display()
            ),
            None => "cannot write into the output directory; --to names another place".into(),
        };
        let mut is_waiting = false;
        let exports = loop {
            if let Some(exports) = Exports::try_open(target).with_context(refusal)? {
                break exports;
            }
            if !std::mem::replace(&mut is_waiting, true) {
                eprintln!("waiting for another process that writes or deletes exports in this directory");
            }
            tokio::time::sleep(LOCK_RETRY).await;
        };
        if args.to.is_none() {
            delete_expired(&exports, output, Timestamp::now()).context("cannot delete expired exports")?;
        }
        Ok(Arc::new(Self {
            numbers: ExportNumbers::read(target).with_context(refusal)?,
            exports,
            disk: DiskBudget::new(target),
            key: read_key(output)?,
            source,
            with_context: args.context,
            slots: Semaphore::new(PARALLEL_FILES),
        }))
    }

    /// Prints the result for each alert when its file is in place.
    pub async fn write_all(
        self: Arc<Self>,
        mut alerts: impl ExactSizeIterator<Item = ListedAlert>,
    ) -> anyhow::Result<ExportCounts> {
        let mut counts = ExportCounts::default();
        while alerts.len() > 0 {
            let batch = self.write_batch(alerts.by_ref().take(BATCH_FILES)).await;
            for (name, result) in batch.context("the export has stopped")? {
                match result {
                    Ok(None) => {
                        counts.never_recorded += 1;
                        print(&format!("{name}: no file, because its traffic is never recorded"));
                    }
                    Ok(Some(file)) => {
                        counts.written += usize::from(file.is_new);
                        counts.kept += usize::from(!file.is_new);
                        counts.with_warning += usize::from(file.has_warning);
                        print(&format!("{name}: {}", file.lines));
                    }
                    Err(error) => {
                        counts.failed += 1;
                        eprintln!("{name}: failed: {error:#}");
                    }
                }
            }
        }
        Ok(counts)
    }

    async fn write_batch(
        self: &Arc<Self>,
        alerts: impl Iterator<Item = ListedAlert>,
    ) -> anyhow::Result<Vec<(String, anyhow::Result<Option<ExportedFile>>)>> {
        self.exports.begin_batch()?;
        let mut running = JoinSet::from_iter(alerts.map(|alert| {
            let writer = self.clone();
            async move {
                (
                    job::name(&alert.event, writer.with_context),
                    writer.write(&alert).await,
                )
            }
        }));
        let mut results = Vec::new();
        while let Some((name, result)) = running.join_next().await.transpose()? {
            if result.is_err() {
                // Without a daemon, each further alert would wait for its own timeout.
                Client::new(&self.source.socket).status().await?;
            }
            results.push((name, result));
        }
        let renamed = self.exports.commit_batch()?;
        for file in results
            .iter_mut()
            .filter_map(|(_, result)| result.as_mut().ok()?.as_mut())
        {
            if let Some(path) = renamed.get(&file.path) {
                file.lines = file
                    .lines
                    .replace(&*file.path.to_string_lossy(), &path.to_string_lossy());
            }
        }
        Ok(results)
    }

    /// Records the period of a job. Also returns the path of its signed file, unless no packet has matched.
    pub async fn write_period(
        &self,
        job: &CaptureJob,
        tap: &ObjectIdentity,
    ) -> anyhow::Result<(Recording, Option<PathBuf>)> {
        self.exports.begin_batch()?;
        let mut new = self.record(job, tap).await?;
        let mut path = None;
        if new.manifest.packet_count > 0 {
            self.key.sign(&mut new.manifest)?;
            path = Some(
                self.exports
                    .add_to_batch(job, self.numbers.next(job), &new.manifest)?,
            );
        }
        let mut renamed = self.exports.commit_batch()?;
        Ok((new, path.map(|path| renamed.remove(&path).unwrap_or(path))))
    }

    /// Fills the staged file of a job.
    async fn record(&self, job: &CaptureJob, tap: &ObjectIdentity) -> anyhow::Result<Recording> {
        let defaults = CaptureDefaults {
            drop_duplicates: self.source.drop_duplicates,
            ..CaptureDefaults::default()
        };
        let spec = recording(job, tap.clone(), defaults);
        let recorder = Recorder {
            socket: self.source.socket.clone(),
            start_budget: START_TIMEOUT,
            has_first_answer: watch::Sender::default(),
        };
        if let Err(cause) = self.disk.size_limit(spec.max_size_bytes) {
            anyhow::bail!("{cause}, or write to another disk with --to");
        }
        let (staged, no_sigterm) = (self.exports.staged_file(job), watch::Sender::default());
        Ok(self
            .disk
            .record(&recorder, &spec, &staged, no_sigterm.subscribe())
            .await?)
    }

    /// `None` if the tap's filter has left nothing to write.
    async fn write(&self, alert: &ListedAlert) -> anyhow::Result<Option<ExportedFile>> {
        let _slot = self.slots.acquire().await?;
        let job = job::build(alert, &self.source, self.with_context, Timestamp::now())?;
        let (mut new, staged) = (
            self.record(&job, &alert.tap).await?,
            self.exports.staged_file(&job),
        );
        let warning = new
            .problem
            .clone()
            .or(new.verdict.as_ref().and_then(Verdict::warning));
        let finding = new.verdict.as_ref().map(|verdict| verdict.finding);
        if new.manifest.packet_count == 0 && finding == Some(Finding::NeverRecorded) {
            return Ok(None);
        }
        ensure!(
            new.manifest.packet_count > 0,
            "the archive has no packet of its flow: {}",
            warning.unwrap_or_default()
        );
        let mut numbers = self.numbers.newest_first(&job);
        let earlier = numbers.find_map(|number| self.exports.earlier(&job, number));
        let (comparison, is_new) = match &earlier {
            Some((file, manifest)) => compare_files((&staged, &new.manifest), (file, manifest))
                .context("cannot compare it with the earlier file")?,
            None => (Comparison::Better, true),
        };
        let mut path = PathBuf::new();
        if let Some((file, manifest)) = earlier {
            path = file;
            // The report describes the file that is kept.
            if !is_new {
                new.manifest = manifest;
            }
        }
        let lines = match comparison {
            _ if is_new => {
                self.key.sign(&mut new.manifest)?;
                let file = self
                    .exports
                    .add_to_batch(&job, self.numbers.next(&job), &new.manifest)?;
                let earlier = std::mem::replace(&mut path, file);
                let mut lines = summary::report(&job, &new, &path);
                if comparison == Comparison::Worse {
                    lines += &format!(
                        "\n{}: warning: the archive no longer has all of {}",
                        name(&job),
                        earlier.display()
                    );
                }
                lines
            }
            Comparison::Better | Comparison::Same => format!("kept, {}", summary::report(&job, &new, &path)),
            Comparison::NotAuthenticated => format!(
                "warning: kept, because the archive no longer authenticates it: {}",
                path.display()
            ),
            Comparison::Worse => format!(
                "warning: kept, because the archive no longer has all of it: {}",
                path.display()
            ),
        };
        Ok(Some(ExportedFile {
            is_new,
            path,
            has_warning: warning.is_some()
                || new.manifest.flow_packets() == 0
                || new.manifest.shortfalls().iter().any(summary::is_export_warning)
                || matches!(comparison, Comparison::Worse | Comparison::NotAuthenticated),
            lines,
        }))
    }
}

/// Also returns whether the new file adds something. A flow can have grown at its end while it has lost its start.
fn compare_files<'a>(
    new: (&Path, &'a Manifest),
    earlier: (&Path, &'a Manifest),
) -> anyhow::Result<(Comparison, bool)> {
    let open =
        |(path, manifest): (&Path, &'a Manifest)| File::open(path).map(|file| Export { manifest, file });
    let comparison = compare(open(new)?, open(earlier)?)?;
    let adds = match comparison {
        Comparison::Better => true,
        Comparison::Worse => !has_all_packets(open(earlier)?, open(new)?)?,
        Comparison::Same | Comparison::NotAuthenticated => false,
    };
    Ok((comparison, adds))
}

/// Only the service saves the clock, and it may have been stopped for months.
fn delete_expired(exports: &Exports, output: &Path, now: Timestamp) -> std::io::Result<()> {
    let mut clock = ClockFile::new(&output.join(STATE)).read();
    clock.advance_without_jump(now.into());
    exports.delete_expired(now, &clock)
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::stored;

    use super::*;

    #[test]
    fn exports_expire_without_the_service_unless_it_has_seen_a_clock_jump() {
        let day = |day: i64| Timestamp::from_second(1_798_626_060 + day * 86_400).unwrap();
        for (last_run, today, kept) in [(0, 29, 2), (0, 31, 0), (400, 401, 2), (400, 431, 0)] {
            let root = tempfile::tempdir().unwrap();
            let (output, jobs) = (root.path(), root.path().join(".state/exports"));
            stored::copy("801334b0/standalone/.state/jobs", &jobs);
            let mut clock = ClockFile::new(&output.join(STATE));
            clock.advance(day(0).into());
            clock.advance(day(last_run).into());
            delete_expired(&Exports::try_open(output).unwrap().unwrap(), output, day(today)).unwrap();
            assert_eq!(stored::files(&jobs).len(), kept, "day {today}");
        }
    }
}
