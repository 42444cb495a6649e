//! `trawlctl capture download`: writes a verified file, or none.

mod connection;
mod credentials;
mod endpoint;
mod gateway;
mod https;
mod part;
mod response;
mod route;
pub mod ticket;
mod token;
mod transfer;
mod unverified;

use std::path::{Path, PathBuf};

use trawl_artifact::annex::Annex;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::TrustedKeys;

use crate::cli::{ClusterArgs, DownloadArgs, GatewayArgs, RouteArgs};
use crate::connect::Cluster;
use crate::progress::Progress;
use crate::{Failure, output, trust};
use trawl_view::SignatureCheck;
use trawl_view::table::bytes;

pub use connection::{Connection, Target};
pub use credentials::Credentials;
pub use endpoint::{Routes, check_flags, discover, find as find_routes};
use gateway::Gateway;
pub use https::describe_error;
pub use part::PartFile;
pub use response::{Refusal, SHA256_HEADER, TransferError};
pub use route::Route;
pub use ticket::Purpose;
pub use token::TokenSource;

/// Which capture is downloaded.
pub struct CaptureRef<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    /// Accept the file of a Failed capture.
    pub partial: bool,
}

/// A download whose manifest was fetched and checked.
pub struct Download<'a> {
    pub manifest: Manifest,
    pub signature: SignatureCheck,
    document: transfer::Document,
    gateway: Gateway<'a>,
    progress: &'a Progress,
}

impl<'a> Download<'a> {
    /// Finds the gateway and the trusted keys, and fetches the manifest.
    pub async fn begin(
        args: &GatewayArgs,
        cluster: Option<&'a Cluster>,
        capture: &CaptureRef<'_>,
        tokens: &'a TokenSource,
        progress: &'a Progress,
    ) -> Result<Self, Failure> {
        let keys = trust::trusted_keys(&args.trust, cluster).await?;
        let routes = endpoint::find(&args.route, cluster).await?;
        let credentials = Credentials {
            source: tokens,
            cluster,
            purpose: Purpose::Download(capture.name.into()),
        };
        let gateway = Gateway::new(routes, capture, credentials, progress);
        let document = transfer::document("manifest", &gateway, progress).await?;
        let manifest = check_manifest(&document.text, keys.as_ref(), capture.namespace, capture.name)?;
        Ok(Self {
            signature: trust::signature_check(&manifest, keys.as_ref()),
            manifest,
            document,
            gateway,
            progress,
        })
    }

    /// The manifest as it is stored.
    pub fn manifest_json(&self) -> &[u8] {
        &self.document.text
    }

    /// Fetches the capture into the file that `open` returns, and checks its hash and size.
    pub async fn capture(
        &self,
        open: impl FnOnce() -> Result<PartFile, Failure>,
    ) -> Result<PartFile, Failure> {
        transfer::capture(&self.gateway, open, &self.manifest, self.progress).await
    }

    /// Fetches the annex, if the capture has one.
    pub async fn annex(&self) -> Option<Result<Vec<u8>, Failure>> {
        let gateway = self.document.has_annex.then_some(&self.gateway)?;
        let annex = transfer::document("annex", gateway, self.progress).await;
        Some(annex.map(|annex| annex.text))
    }
}

/// The files that a download writes.
pub struct Destination {
    output: PathBuf,
    manifest: PathBuf,
}

impl Destination {
    /// Refuses files that exist. `flags` are the flags that name them.
    pub fn new(flags: [&str; 2], output: &Path, manifest: Option<PathBuf>) -> Result<Self, Failure> {
        refuse_existing(flags[0], output)?;
        let manifest = manifest.unwrap_or_else(|| manifest_path(output));
        if !part::is_unfinished(output) {
            refuse_existing(flags[1], &manifest)?;
        }
        Ok(Self {
            output: output.into(),
            manifest,
        })
    }
}

/// The installation whose gateway is asked.
pub struct Installation {
    /// `None`: there is no kubeconfig, and the flags name gateway, token and namespace.
    pub cluster: Option<Cluster>,
    pub namespace: String,
}

impl Installation {
    pub fn find(cluster_args: &ClusterArgs, gateway: &RouteArgs) -> Result<Self, Failure> {
        let flags_suffice = gateway.url.is_some() && (gateway.token_stdin || gateway.token_exec.is_some());
        match (Cluster::load(cluster_args), &cluster_args.namespace) {
            (Ok(cluster), _) => Ok(Self {
                namespace: cluster.namespace.clone(),
                cluster: Some(cluster),
            }),
            (Err(_), Some(namespace)) if flags_suffice => Ok(Self {
                cluster: None,
                namespace: namespace.clone(),
            }),
            (Err(failure), _) => Err(failure),
        }
    }
}

/// `trawlctl capture download`.
pub async fn run(cluster_args: &ClusterArgs, args: DownloadArgs) -> Result<(), Failure> {
    // Before any request and any token.
    let destination = Destination::new(["--output", "--manifest"], &args.output, args.manifest)?;
    let Installation { cluster, namespace } = Installation::find(cluster_args, &args.gateway.route)?;
    let tokens = TokenSource::choose(&args.gateway.route)?;
    let capture = CaptureRef {
        namespace: &namespace,
        name: &args.name,
        partial: args.partial,
    };
    if args.unverified {
        return unverified::save(
            &args.gateway.route,
            cluster.as_ref(),
            &capture,
            &tokens,
            &destination,
        )
        .await;
    }
    save(
        &args.gateway,
        cluster.as_ref(),
        &capture,
        &tokens,
        &destination,
        output::line,
    )
    .await
}

/// Downloads a capture with its manifest, and passes a line about each file to `show`. Both files get their names after
/// the verification.
pub async fn save(
    args: &GatewayArgs,
    cluster: Option<&Cluster>,
    capture: &CaptureRef<'_>,
    tokens: &TokenSource,
    destination: &Destination,
    show: output::Show,
) -> Result<(), Failure> {
    let Destination {
        output,
        manifest: manifest_file,
    } = destination;
    let progress = Progress::bytes("downloading");
    let download = Download::begin(args, cluster, capture, tokens, &progress).await?;
    let (manifest, text) = (&download.manifest, download.manifest_json());
    refuse_other(manifest_file, text)?;
    let part = download.capture(|| PartFile::open(output)).await?;
    publish(part, text, manifest_file)?;
    let signed = match download.signature {
        SignatureCheck::Verified => "hash and signature verified",
        _ => "hash matches the manifest, signature not checked",
    };
    show(&format!(
        "{}: {} bytes ({}), sha256 {}, {signed}",
        output.display(),
        manifest.size_bytes,
        bytes(manifest.size_bytes),
        manifest.sha256
    ))?;
    show(&format!("{}: its manifest", manifest_file.display()))?;
    crate::verify::caveats_of_saved_file(output, manifest).print();
    let save = |annex: Vec<u8>| save_annex(&annex, manifest, &annex_path(output), show);
    if let Some(Err(failure)) = download.annex().await.map(|annex| annex.and_then(save)) {
        eprintln!("warning: the annex was not saved: {failure}");
        eprintln!(
            "  what the switch lost is also in: trawlctl capture describe {}",
            capture.name
        );
    }
    Ok(())
}

fn save_annex(text: &[u8], manifest: &Manifest, path: &Path, show: output::Show) -> Result<(), Failure> {
    let annex = Annex::from_json(text, &manifest.sha256).map_err(|error| Failure::new(error.to_string()))?;
    if !has_content(path, text) {
        write_new(path, text)?;
    }
    show(&format!(
        "{}: {}",
        path.display(),
        trawl_api::sanitize(&annex.mirror_loss.to_string())
    ))
}

/// Path of the manifest of a capture file: `<file>.manifest.json`.
pub fn manifest_path(file: &Path) -> PathBuf {
    file.with_added_extension("manifest.json")
}

/// Path of the annex of a capture file: `<file>.annex.json`.
pub fn annex_path(file: &Path) -> PathBuf {
    file.with_added_extension("annex.json")
}

/// Parses the manifest; checks its signature, and that it belongs to this capture.
fn check_manifest(
    text: &[u8],
    keys: Option<&TrustedKeys>,
    namespace: &str,
    name: &str,
) -> Result<Manifest, Failure> {
    let manifest = trust::parse_manifest(text, keys).map_err(|problem| {
        Failure::new(format!("the manifest is rejected: {problem}"))
            .hint("no file was kept; tell the administrator; if the signing key was replaced, give the earlier one with --manifest-key")
    })?;
    if (manifest.job.namespace.as_str(), manifest.job.name.as_str()) != (namespace, name) {
        return Err(Failure::new("the manifest belongs to another capture")
            .hint("no file was kept; the stored objects were swapped: tell the administrator"));
    }
    Ok(manifest)
}

/// Renames both files, or neither. A process that is killed between the two leaves the manifest, which the next run
/// accepts.
fn publish(part: PartFile, text: &[u8], manifest_file: &Path) -> Result<(), Failure> {
    if has_content(manifest_file, text) {
        return part.publish();
    }
    write_new(manifest_file, text)?;
    part.publish().inspect_err(|_| {
        // Without its capture the manifest is useless.
        let _ = std::fs::remove_file(manifest_file);
    })
}

/// Writes a file that does not exist, whole or not at all.
pub fn write_new(path: &Path, text: &[u8]) -> Result<(), Failure> {
    let mut file = PartFile::open(path)?;
    if let Err(failure) = file.restart().and_then(|()| file.append(text)) {
        file.discard();
        return Err(failure.hint("free disk space, then run the same command again"));
    }
    file.publish()
}

/// Whether the file at `path` contains exactly `text`.
fn has_content(path: &Path, text: &[u8]) -> bool {
    let length = path
        .symlink_metadata()
        .map(|found| (found.is_file(), found.len()));
    length.is_ok_and(|found| found == (true, text.len() as u64))
        && std::fs::read(path).is_ok_and(|found| found == text)
}

/// Refuses an existing manifest, unless it is the same: then an interrupted run of this download left it.
fn refuse_other(manifest_file: &Path, text: &[u8]) -> Result<(), Failure> {
    if has_content(manifest_file, text) {
        return Ok(());
    }
    refuse_existing("--manifest", manifest_file)
}

pub fn refuse_existing(flag: &str, path: &Path) -> Result<(), Failure> {
    if path == Path::new("-") {
        return Err(Failure::usage(format!(
            "{flag}: `-` (standard output) is not supported, because the capture must be verified before it is used"
        ))
        .hint("name a file; for a file named -, write ./-"));
    }
    match path.symlink_metadata() {
        Ok(_) => Err(Failure::usage(format!(
            "{flag}: {} exists already and is not overwritten",
            path.display()
        ))
        .hint("choose another name, or move the file away")),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Failure::usage(format!("{flag}: {}: {error}", path.display()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_standard_output_but_not_a_file_named_dash() {
        assert!(refuse_existing("--output", Path::new("-")).is_err());
        assert!(refuse_existing("--output", Path::new("./-")).is_ok());
    }

    #[test]
    fn resumes_download_killed_between_the_two_renames() {
        let dir = tempfile::tempdir().expect("directory");
        let output = dir.path().join("x.pcapng");
        let manifest_file = manifest_path(&output);
        std::fs::write(&manifest_file, b"manifest").expect("manifest");
        assert!(
            !part::is_unfinished(&output),
            "no download was started, so the manifest belongs to another one"
        );
        let mut part = PartFile::open(&output).expect("part");
        part.append(b"capture").expect("append");
        assert!(part::is_unfinished(&output));

        assert!(refuse_other(&manifest_file, b"another_").is_err());
        refuse_other(&manifest_file, b"manifest").expect("ours");
        publish(part, b"manifest", &manifest_file).expect("publish");
        assert_eq!(std::fs::read(&output).expect("capture"), b"capture");
        assert_eq!(std::fs::read(&manifest_file).expect("manifest"), b"manifest");
        assert!(!part::is_unfinished(&output));
    }

    #[test]
    fn another_manifest_is_never_replaced_nor_removed() {
        let dir = tempfile::tempdir().expect("directory");
        let output = dir.path().join("x.pcapng");
        let manifest_file = manifest_path(&output);
        let part = PartFile::open(&output).expect("part");
        std::fs::write(&manifest_file, b"precious").expect("manifest");
        assert!(publish(part, b"manifest", &manifest_file).is_err());
        assert_eq!(std::fs::read(&manifest_file).expect("manifest"), b"precious");
        assert!(!output.exists());
    }
}
