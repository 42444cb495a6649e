//! Opens the capture to analyze: a file, or a verified download.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use trawl_api::NetworkTap;
use trawl_api::validation::is_subdomain;
use trawl_artifact::manifest::{DiskPart, Manifest};
use trawl_events::Origin;

use super::networks::Networks;
use super::{counted, no_temporary_file, unreadable};
use trawl_client::cli::{AnalyzeArgs, ClusterArgs};
use trawl_client::connect::Cluster;
use trawl_client::download::{CaptureRef, Download, Installation, PartFile, TokenSource};
use trawl_client::progress::Progress;
use trawl_client::search::describe::visible;
use trawl_client::{Failure, resource, trust, view};

pub struct Source {
    /// For messages.
    pub name: String,
    pub content: Box<dyn Read>,
    /// The tap, node and interface that the alerts name.
    pub origin: Origin,
    pub tap_networks: Option<Networks>,
    pub warnings: Vec<String>,
    /// In which a file differs from its manifest.
    pub problems: Vec<String>,
}

impl Source {
    fn new(name: String, content: impl Read + 'static) -> Self {
        Self {
            name,
            content: Box::new(content),
            origin: Origin::local("", ""),
            tap_networks: None,
            warnings: Vec::new(),
            problems: Vec::new(),
        }
    }

    fn add_manifest(&mut self, manifest: &Manifest) {
        let Origin { tap, target, .. } = &mut self.origin;
        tap.namespace = manifest.tap.namespace.as_str().into();
        tap.name = manifest.tap.name.as_str().into();
        tap.uid = manifest.tap.uid.as_str().into();
        target.node = manifest.node.as_str().into();
        target.interface = manifest.interface.as_str().into();
        if manifest.outcome == trawl_api::Outcome::Failed {
            let end = manifest.ended_at;
            self.warnings
                .push(format!("the capture is partial: it failed at {end:.0}"));
        }
        if let Some(lost @ 1..) = manifest.lost() {
            self.warnings
                .push(format!("{} got lost while capturing", counted(lost, "packet")));
        }
        self.warnings
            .extend(manifest.disk.iter().flat_map(DiskPart::shortfalls));
    }
}

pub async fn open(cluster_args: &ClusterArgs, args: &AnalyzeArgs) -> Result<Source, Failure> {
    let path = &args.capture;
    let is_file = path.is_file() || view::is_capture_name(path);
    match path.to_str().filter(|name| is_subdomain(name) && !is_file) {
        Some(name) => download(cluster_args, args, name).await,
        None => open_file(args),
    }
}

fn open_file(args: &AnalyzeArgs) -> Result<Source, Failure> {
    let path = &args.capture;
    let keys = trust::parse_keys(&args.gateway.trust.manifest_key)?;
    let manifest = view::find_manifest(path, None);
    if keys.is_some() && manifest.is_none() {
        return Err(
            Failure::usage("--manifest-key: there is no manifest beside the file")
                .hint("put it there as FILE.manifest.json"),
        );
    }
    if path == Path::new("-") {
        return Ok(Source::new("standard input".into(), io::stdin()));
    }
    if path.is_dir() {
        return Err(unreadable(path.display(), "it is a directory"));
    }
    let file = File::open(path).map_err(|error| unreadable(path.display(), error))?;
    let mut source = Source::new(path.display().to_string(), file);
    if manifest.is_some() {
        let view = view::read(path, manifest, keys.as_ref(), &Progress::bytes("verifying"))?;
        let differs = |problem| format!("the file differs from its manifest: {problem}");
        source.problems = view.problems().iter().map(differs).collect();
        source.add_manifest(view.manifest().expect("it was read with one"));
    }
    Ok(source)
}

async fn download(cluster_args: &ClusterArgs, args: &AnalyzeArgs, name: &str) -> Result<Source, Failure> {
    let Installation { cluster, namespace } =
        Installation::find(cluster_args, &args.gateway).map_err(|failure| {
            failure.hint(format!(
                "there is no file {}, so it was taken for the name of a capture",
                visible(name)
            ))
        })?;
    let (tokens, progress) = (
        TokenSource::choose(&args.gateway)?,
        Progress::bytes("downloading"),
    );
    let capture = CaptureRef {
        namespace: &namespace,
        name,
        partial: args.partial,
    };
    let download = Download::begin(&args.gateway, cluster.as_ref(), &capture, &tokens, &progress).await?;
    let file = download.capture(PartFile::unnamed).await?.into_file();
    let mut source = Source::new(format!("capture {name}"), file.map_err(no_temporary_file)?);
    source.add_manifest(&download.manifest);
    match tap(cluster.as_ref(), &download.manifest.tap.name).await {
        Ok(tap) => source.tap_networks = Some(Networks::of_tap(&tap.spec.analyzers)),
        Err(failure) if args.home_net.is_empty() => source.warnings.push(format!(
            "the home networks of the tap are unknown: {failure}; give --home-net"
        )),
        Err(_) => {}
    }
    Ok(source)
}

async fn tap(cluster: Option<&Cluster>, name: &str) -> Result<NetworkTap, Failure> {
    let cluster = cluster.ok_or_else(|| Failure::new("there is no kubeconfig"))?;
    resource::get(&cluster.client().await?, &cluster.namespace, name).await
}
