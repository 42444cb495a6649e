//! Opens the capture that an argument `NAME|FILE` names: a file, or a verified download.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::Path;

use trawl_api::validation::is_subdomain;
use trawl_artifact::manifest::Manifest;
use trawl_client::cli::{ClusterArgs, GatewayArgs};
use trawl_client::connect::Cluster;
use trawl_client::download::{CaptureRef, Download, Installation, PartFile, TokenSource};
use trawl_client::progress::Progress;
use trawl_client::search::describe::visible;
use trawl_client::trust::{self, Trust};
use trawl_client::{Failure, view};
use trawl_events::observation::Flow;
use trawl_search::filter::IdPrefix;
use trawl_transcript::Event;
use trawl_ui::TranscriptQuery;
use trawl_view::{Caveats, header_comments};

/// Enough of a file to hold its section header, even in a compression with large blocks.
const HEAD_BYTES: u64 = 1 << 20;

pub struct Source {
    /// The name of the capture in messages.
    pub name: String,
    /// The capture file, which may be a pipe.
    pub content: File,
    pub manifest: Option<Manifest>,
    /// The installation that the capture was downloaded from.
    pub installation: Option<Installation>,
    /// The differences between the file and its manifest.
    pub problems: Vec<String>,
}

impl Source {
    /// `partial` accepts a Failed capture.
    pub async fn open(
        cluster_args: &ClusterArgs,
        path: &Path,
        gateway: &GatewayArgs,
        partial: bool,
    ) -> Result<Self, Failure> {
        let is_file = path.is_file() || view::is_capture_name(path);
        match path.to_str().filter(|name| is_subdomain(name) && !is_file) {
            Some(name) => download(cluster_args, name, gateway, partial).await,
            None => open_file(path, gateway).await,
        }
    }

    /// The ID that `text` is or begins, unless it may be the name of a capture.
    pub async fn record_named(cluster_args: &ClusterArgs, text: &str) -> Option<IdPrefix> {
        let whole = text.parse().ok().filter(|id: &IdPrefix| id.whole().is_some());
        if whole.is_some() {
            return whole;
        }
        // A download with a token needs no cluster.
        let connected = Cluster::load(cluster_args).ok()?.connect().await.ok()?;
        trawl_ui::handover::record_named(&connected, text).await
    }

    /// Downloads the capture that has the most of a record's flow. Also returns that flow, and the alert if the capture was
    /// not made for it.
    pub async fn of_record(
        cluster_args: &ClusterArgs,
        id: IdPrefix,
        gateway: &GatewayArgs,
    ) -> Result<(Self, Option<Flow>, Option<Event>), Failure> {
        let (cluster, tokens) = (Cluster::load(cluster_args)?, TokenSource::choose(&gateway.route)?);
        let (job, context) =
            trawl_ui::handover::capture_for_transcript(&cluster, gateway, &tokens, id).await?;
        let installation = Installation {
            namespace: cluster.namespace.clone(),
            cluster: Some(cluster),
        };
        let query = TranscriptQuery::of_record("", &context.observation)
            .filter(|query| query.needs_rule_from_record(&job));
        let alert = query
            .map(|query| query.selection())
            .transpose()?
            .and_then(|selection| selection.event);
        let is_partial = job.status.is_some_and(|status| status.failure.is_some());
        let name = job.metadata.name.unwrap_or_default();
        let source = download_from(installation, &name, gateway, &tokens, is_partial).await?;
        Ok((source, context.observation.flow, alert))
    }

    pub fn new(name: String, content: File) -> Self {
        Self {
            name,
            content,
            manifest: None,
            installation: None,
            problems: Vec::new(),
        }
    }

    /// What the file lacks, by its verdict and its manifest. Also returns the bytes that were consumed from `content`
    /// for the verdict, because a pipe cannot be read again.
    pub fn read_caveats(&self) -> Result<(Caveats, Vec<u8>), Failure> {
        let mut head = Vec::new();
        let read = (&self.content).take(HEAD_BYTES).read_to_end(&mut head);
        read.map_err(|error| unreadable(&self.name, error))?;
        let caveats = Caveats::of_comments(&header_comments(&head[..]), self.manifest.as_ref());
        Ok((caveats, head))
    }
}

async fn open_file(path: &Path, gateway: &GatewayArgs) -> Result<Source, Failure> {
    let keys = trust::parse_keys(&gateway.trust.manifest_key)?;
    if keys.is_some() && view::find_manifest(path, None).is_none() {
        return Err(
            Failure::usage("--manifest-key: there is no manifest beside the file")
                .hint("put it there as FILE.manifest.json"),
        );
    }
    if path == Path::new("-") {
        let name = "standard input";
        let input = io::stdin()
            .as_fd()
            .try_clone_to_owned()
            .map_err(|error| unreadable(name, error))?;
        return Ok(Source::new(name.into(), input.into()));
    }
    if path.is_dir() {
        return Err(unreadable(path.display(), "it is a directory"));
    }
    let file = File::open(path).map_err(|error| unreadable(path.display(), error))?;
    trawl_client::handover::refuse_archive(&file, path)?;
    let mut source = Source::new(path.display().to_string(), file);
    let manifest = view::load_manifest(path, None, &keys.map_or(Trust::Unchecked, Trust::Given)).await?;
    if manifest.is_some() {
        let view = view::read(path, manifest, &Progress::bytes("verifying"))?;
        let differs = |problem| format!("the file differs from its manifest: {problem}");
        source.problems = view.problems().iter().map(differs).collect();
        source.manifest = view.manifest().cloned();
    }
    Ok(source)
}

async fn download(
    cluster_args: &ClusterArgs,
    name: &str,
    gateway: &GatewayArgs,
    partial: bool,
) -> Result<Source, Failure> {
    let installation = Installation::find(cluster_args, &gateway.route).map_err(|failure| {
        failure.hint(format!(
            "there is no file {}, so it was taken for the name of a capture",
            visible(name)
        ))
    })?;
    download_from(
        installation,
        name,
        gateway,
        &TokenSource::choose(&gateway.route)?,
        partial,
    )
    .await
}

async fn download_from(
    installation: Installation,
    name: &str,
    gateway: &GatewayArgs,
    tokens: &TokenSource,
    partial: bool,
) -> Result<Source, Failure> {
    let progress = Progress::bytes("downloading");
    let capture = CaptureRef {
        namespace: &installation.namespace,
        name,
        partial,
    };
    let (file, manifest) = {
        let download = Download::begin(
            gateway,
            installation.cluster.as_ref(),
            &capture,
            tokens,
            &progress,
        )
        .await?;
        (
            download.capture(PartFile::unnamed).await?.into_file(),
            download.manifest.clone(),
        )
    };
    Ok(Source {
        manifest: Some(manifest),
        installation: Some(installation),
        ..Source::new(format!("capture {name}"), file.map_err(no_temporary_file)?)
    })
}

pub fn unreadable(name: impl Display, cause: impl Display) -> Failure {
    Failure::usage(visible(&format!("cannot read {name}: {cause}")))
}

pub fn no_temporary_file(error: impl Display) -> Failure {
    Failure::new(format!("cannot write a temporary file: {error}"))
        .hint("set TMPDIR to a writable directory with space for twice the uncompressed capture")
}
