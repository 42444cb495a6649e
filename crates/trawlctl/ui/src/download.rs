//! The files of a capture in the cluster. Each read or download asks the gateway, which decides and records it.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use tokio::time::timeout;
use trawl_api::{CaptureJob, CaptureJobStatus, JobPhase, capture_uid};
use trawl_view::{LoadedManifest, View};

use trawl_client::Failure;
use trawl_client::cli::GatewayArgs;
use trawl_client::connect::Cluster;
use trawl_client::download::{CaptureRef, Download, PartFile, TokenSource, manifest_path};
use trawl_client::progress::Progress;

/// Longer than the retries of a gateway that cannot be reached.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(90);

/// How far the file of a capture was read.
#[derive(Clone, Default)]
pub enum FileState {
    #[default]
    NotRead,
    Reading(Arc<Progress>),
    /// The summary, and the file for transcripts.
    Read(Arc<View>, Arc<File>),
    Failed(Failure),
}

impl From<Result<(View, File), Failure>> for FileState {
    fn from(read: Result<(View, File), Failure>) -> Self {
        read.map_or_else(Self::Failed, |(view, file)| Self::Read(view.into(), file.into()))
    }
}

pub struct Downloaded {
    pub view: View,
    pub file: File,
    pub manifest: Vec<u8>,
    pub annex: Option<Vec<u8>>,
}

pub struct Downloader {
    pub args: GatewayArgs,
    pub tokens: TokenSource,
}

/// Whether the gateway has a file of this job, by its status.
pub fn has_artifact(job: &CaptureJob, now: Timestamp) -> bool {
    let is_stored = |status: &CaptureJobStatus| {
        status.artifact.is_some() && status.phase.is_some_and(JobPhase::is_terminal)
    };
    job.status.as_ref().is_some_and(is_stored) && !is_past_retention(job, now)
}

pub fn is_past_retention(job: &CaptureJob, now: Timestamp) -> bool {
    job.status
        .as_ref()
        .is_some_and(|status| status.is_past_retention(now))
}

pub fn file_name(job: &CaptureJob) -> String {
    format!("{}.pcapng", job.name_any())
}

impl Downloader {
    /// Reads standard input with `--token-stdin`.
    pub fn new(args: GatewayArgs) -> Result<Self, Failure> {
        Ok(Self {
            tokens: TokenSource::choose(&args.route)?,
            args,
        })
    }

    /// The manifest as it is stored.
    pub async fn manifest(&self, cluster: &Cluster, job: &CaptureJob) -> Result<Vec<u8>, Failure> {
        Ok(self
            .begin(cluster, job, &Progress::hidden())
            .await?
            .manifest_json()
            .to_vec())
    }

    /// The verified capture, in a temporary file without a name.
    pub async fn file(&self, cluster: &Cluster, job: &CaptureJob) -> Result<File, Failure> {
        fetch(&self.begin(cluster, job, &Progress::hidden()).await?).await
    }

    /// Downloads the capture to a temporary file without a name, and reads it.
    pub async fn view(
        &self,
        cluster: &Cluster,
        job: &CaptureJob,
        progress: &Progress,
    ) -> Result<(View, File), Failure> {
        self.all(cluster, job, progress)
            .await
            .map(|all| (all.view, all.file))
    }

    /// The same with the documents as they are stored.
    pub async fn all(
        &self,
        cluster: &Cluster,
        job: &CaptureJob,
        progress: &Progress,
    ) -> Result<Downloaded, Failure> {
        let download = self.begin(cluster, job, progress).await?;
        let (file, name) = (fetch(&download).await?, file_name(job));
        let manifest = LoadedManifest {
            manifest: download.manifest.clone(),
            path: manifest_path(name.as_ref()),
            signature: download.signature,
        };
        let mut view = tokio::task::block_in_place(|| View::read(name, &file, Some(manifest), |_| {}))?;
        // Without the annex, the page takes what the switch lost from the job's condition.
        let annex = download
            .annex()
            .await
            .and_then(Result::ok)
            .filter(|annex| view.add_annex(annex).is_ok());
        Ok(Downloaded {
            view,
            file,
            manifest: download.manifest_json().to_vec(),
            annex,
        })
    }

    async fn begin<'a>(
        &'a self,
        cluster: &'a Cluster,
        job: &CaptureJob,
        progress: &'a Progress,
    ) -> Result<Download<'a>, Failure> {
        let capture = CaptureRef {
            namespace: &cluster.namespace,
            name: &job.name_any(),
            partial: job
                .status
                .as_ref()
                .is_some_and(|status| status.phase == Some(JobPhase::Failed)),
        };
        let begin = Download::begin(&self.args, Some(cluster), &capture, &self.tokens, progress);
        let download = timeout(BEGIN_TIMEOUT, begin).await.map_err(|_| {
            Failure::new(format!("timed out after {} s waiting for a token and the manifest", BEGIN_TIMEOUT.as_secs()))
                .hint("check whether the command that makes the token waits for a login in the terminal, and try again")
        })??;
        if !download
            .manifest
            .belongs_to(&cluster.namespace, capture_uid(&job.metadata))
        {
            return Err(
                Failure::new("the manifest belongs to another capture of this name")
                    .hint("try again; if it persists, tell the administrator"),
            );
        }
        Ok(download)
    }
}

async fn fetch(download: &Download<'_>) -> Result<File, Failure> {
    let file = download.capture(PartFile::unnamed).await?.into_file();
    file.map_err(|error| Failure::new(format!("cannot read the temporary file: {error}")))
}
