//! One capture file on this machine, read again whenever it changes.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use trawl_view::View;

use super::cached::Cached;
use super::download::FileState;
use super::ledger::{self, Ledger, RecordFilter, Records};
use trawl_client::download::annex_path;
use trawl_client::progress::Progress;
use trawl_client::trust::Trust;
use trawl_client::{Failure, view};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub struct CaptureFile {
    source: Arc<Source>,
    content: Cached<Content>,
    pub ledger: Ledger,
}

#[derive(Clone)]
struct Content {
    version: Version,
    file_state: FileState,
    /// Of this version, which may be another capture than the one before.
    records: Arc<Cached<Records>>,
}

struct Source {
    path: PathBuf,
    manifest: Option<PathBuf>,
    trust: Trust,
    progress: Arc<Progress>,
}

/// Identifies the state of the capture, the manifest and the annex.
type Version = [Option<FileVersion>; 3];

#[derive(Clone, Copy, PartialEq, Eq)]
struct FileVersion {
    inode: u64,
    size: u64,
    ctime: i64,
    ctime_nsec: i64,
}

impl CaptureFile {
    pub fn open(
        path: PathBuf,
        manifest: Option<PathBuf>,
        trust: Trust,
        ledger: Ledger,
    ) -> Result<Self, Failure> {
        let problem = match path.metadata() {
            Ok(found) if found.is_file() && path != Path::new("-") => None,
            Ok(_) => Some("not a regular file".into()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(problem) = problem {
            return Err(
                Failure::usage(format!("cannot read {}: {problem}", path.display())).hint(
                    "name a capture, a log, a directory or a handover, or leave it out to see the sensors",
                ),
            );
        }
        Ok(Self {
            source: Arc::new(Source {
                path,
                manifest,
                trust,
                progress: Arc::new(Progress::hidden()),
            }),
            content: Cached::new(POLL_INTERVAL),
            ledger,
        })
    }

    pub fn name(&self) -> String {
        self.source
            .path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into()
    }

    /// What the file holds, and its ledger records.
    pub async fn content(&self) -> (FileState, Records) {
        let source = self.source.clone();
        let refresh = |previous: Option<Arc<Content>>| async move {
            let version = source.version();
            match previous.filter(|previous| previous.version == version) {
                Some(previous) => Arc::unwrap_or_clone(previous),
                None => Content {
                    version,
                    file_state: source.read().await.into(),
                    records: Arc::new(Cached::new(ledger::MAX_AGE)),
                },
            }
        };
        let reading = (FileState::Reading(self.source.progress.clone()), Records::Loading);
        let Some(content) = self.content.get(refresh).await else {
            return reading;
        };
        let manifest = match &content.file_state {
            FileState::Read(view, _) => view.manifest(),
            _ => None,
        };
        // "Matches its manifest" must not stand for a file that has changed since. One that still grows has no manifest.
        if manifest.is_some() && content.version != self.source.version() {
            return reading;
        }
        let records = self
            .ledger
            .cached(manifest.map(RecordFilter::of_manifest), &content.records)
            .await;
        (content.file_state.clone(), records)
    }
}

impl Source {
    fn version(&self) -> Version {
        let manifest = view::find_manifest(&self.path, self.manifest.as_deref());
        [
            Some(self.path.clone()),
            manifest,
            view::beside(&self.path, annex_path),
        ]
        .map(|path| {
            let found = path?.metadata().ok()?;
            Some(FileVersion {
                inode: found.ino(),
                size: found.size(),
                ctime: found.ctime(),
                ctime_nsec: found.ctime_nsec(),
            })
        })
    }

    async fn read(&self) -> Result<(View, File), Failure> {
        let file = File::open(&self.path)
            .map_err(|error| Failure::usage(format!("cannot read {}: {error}", self.path.display())))?;
        let manifest = view::load_manifest(&self.path, self.manifest.as_deref(), &self.trust).await?;
        let view = tokio::task::block_in_place(|| view::read(&self.path, manifest, &self.progress));
        Ok((view?, file))
    }
}
