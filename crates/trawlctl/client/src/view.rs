//! `trawlctl capture view`: a capture file on one screen.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::{Path, PathBuf};

use trawl_artifact::manifest::Manifest;
use trawl_view::{Error, LoadedManifest, View};

use crate::cli::{ClusterArgs, ViewArgs};
use crate::download::{annex_path, manifest_path};
use crate::progress::Progress;
use crate::trust::{self, Trust};
use crate::{Failure, output};

const NO_MANIFEST: &str = "--manifest-key: there is no manifest whose signature could be checked";
/// For a file that differs from its manifest.
pub const GET_AGAIN: &str = "do not rely on this file; download, export or copy it again";

/// Reads the file once and shows its content; fails if it differs from its manifest.
pub async fn run(cluster_args: &ClusterArgs, args: &ViewArgs) -> Result<(), Failure> {
    args.tunnel_ports.configure();
    let trust = Trust::optional(&args.trust, cluster_args)?;
    let manifest = load_manifest(&args.file, args.manifest.as_deref(), &trust).await?;
    let view = read(&args.file, manifest, &Progress::bytes("reading"))?;
    match args.output {
        Some(_) => output::json(&view.json(args.flows))?,
        None => output::line(&view.text(args.flows, !io::stdout().is_terminal()))?,
    }
    view.caveats().print();
    check(&view)
}

/// Fails if the file is damaged, or differs from its manifest.
pub fn check(view: &View) -> Result<(), Failure> {
    if view.problems().is_empty() {
        return Ok(());
    }
    let failure = Failure::new(format!("{}: {}", view.name(), view.problems().join("; ")));
    Err(failure.hint(match view.manifest() {
        Some(_) => GET_AGAIN,
        None => {
            "only the packets before the error were read; copy the file again, or wait until it is complete"
        }
    }))
}

/// The manifest of `--manifest`, otherwise the one beside the file if there is one.
pub fn find_manifest(file: &Path, flag: Option<&Path>) -> Option<PathBuf> {
    flag.map(Path::to_owned).or_else(|| beside(file, manifest_path))
}

/// The manifest or annex of a file, if it exists. That of a compressed capture may have the name from before the compression.
pub fn beside(file: &Path, path_of: fn(&Path) -> PathBuf) -> Option<PathBuf> {
    let original = is_compressed_name(file).then(|| path_of(&file.with_extension("")));
    let mut paths = [path_of(file)].into_iter().chain(original);
    paths.find(|path| file != Path::new("-") && path.exists())
}

fn is_compressed_name(file: &Path) -> bool {
    file.extension().is_some_and(|end| end == "gz" || end == "zst")
}

/// Whether the name is that of a pcapng or pcap file, compressed or not.
pub fn is_capture_name(file: &Path) -> bool {
    let original = match is_compressed_name(file) {
        true => file.with_extension(""),
        false => file.to_owned(),
    };
    original
        .extension()
        .is_some_and(|end| end == "pcapng" || end == "pcap")
}

/// Reads a capture file with its manifest, and the annex beside it.
pub fn read(file: &Path, manifest: Option<LoadedManifest>, progress: &Progress) -> Result<View, Failure> {
    let mut view = read_capture(file, manifest, progress)?;
    if let Some(annex) = beside(file, annex_path) {
        add_annex(&mut view, &annex);
    }
    Ok(view)
}

/// Blames the capture file if that is missing or may not be read, because its manifest is then not found either.
fn no_manifest_for_key(file: &Path) -> Failure {
    if file == Path::new("-") {
        return Failure::usage(NO_MANIFEST).hint("give --manifest FILE");
    }
    match File::open(file) {
        Ok(_) => Failure::usage(NO_MANIFEST).hint(format!(
            "give --manifest FILE, or save it as {}",
            manifest_path(file).display()
        )),
        Err(error) => Failure::usage(format!("cannot read {}: {error}", file.display())),
    }
}

/// Reads the manifest of [`find_manifest`], and checks its signature. With `--manifest-key`, there must be one.
pub async fn load_manifest(
    file: &Path,
    flag: Option<&Path>,
    trust: &Trust,
) -> Result<Option<LoadedManifest>, Failure> {
    let Some(path) = find_manifest(file, flag) else {
        return match trust {
            Trust::Given(_) => Err(no_manifest_for_key(file)),
            _ => Ok(None),
        };
    };
    let manifest = read_manifest(&path)?;
    let signature = trust.check(&manifest).await.map_err(|failure| {
        Failure::new(format!("{} is rejected: {failure}", path.display()))
            .hint(failure.advice().unwrap_or(GET_AGAIN))
    })?;
    Ok(Some(LoadedManifest {
        manifest,
        path,
        signature,
    }))
}

/// Does not check the signature.
pub(crate) fn read_manifest(path: &Path) -> Result<Manifest, Failure> {
    let bytes = trust::read_file(path)
        .map_err(|error| Failure::usage(format!("cannot read the manifest {}: {error}", path.display())))?;
    Manifest::from_json(&bytes).map_err(|error| {
        Failure::new(format!("{} is rejected: {error}", path.display()))
            .hint("download, export or copy both files again")
    })
}

/// A bad annex says nothing against the capture, so it is only a warning.
fn add_annex(view: &mut View, path: &Path) {
    if !path.is_file() {
        return;
    }
    let json = trust::read_file(path).map_err(|error| error.to_string());
    if let Err(problem) = json.and_then(|json| view.add_annex(&json).map_err(|error| error.to_string())) {
        eprintln!("warning: {} is ignored: {problem}", path.display());
    }
}

fn read_capture(path: &Path, manifest: Option<LoadedManifest>, progress: &Progress) -> Result<View, Failure> {
    let name = match path == Path::new("-") {
        true => "standard input".to_owned(),
        false => path.display().to_string(),
    };
    let fail = |error: io::Error| Failure::usage(format!("cannot read {name}: {error}"));
    let (source, length): (Box<dyn Read>, Option<u64>) = if path == Path::new("-") {
        (Box::new(io::stdin()), None)
    } else {
        let file = File::open(path).map_err(fail)?;
        crate::handover::refuse_archive(&file, path)?;
        let meta = file.metadata().map_err(fail)?;
        if meta.is_dir() {
            return Err(Failure::usage(format!("cannot read {name}: it is a directory")));
        }
        (Box::new(file), Some(meta.len()).filter(|length| *length > 0))
    };
    // A small file needs no bar.
    if length.is_some_and(|length| length > 64 << 20) {
        progress.start(0, length);
    }
    let view = View::read(name, source, manifest, |position| progress.set_position(position));
    progress.finish();
    Ok(view?)
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Read { .. } => Self::usage(error.to_string()),
            Error::Format { .. } => Self::new(error.to_string())
                .hint("name a pcapng or pcap file, which may be compressed with gzip or zstd"),
        }
    }
}
