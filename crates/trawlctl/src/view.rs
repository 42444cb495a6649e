//! `trawlctl capture view`: a capture file on one screen.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::Path;

use trawl_artifact::signature::TrustedKeys;
use trawl_view::{Error, LoadedManifest, View};

use crate::cli::ViewArgs;
use crate::download::{annex_path, manifest_path};
use crate::progress::Progress;
use crate::{Failure, output, trust};

/// Reads the file once and shows its content; fails if it differs from its manifest.
pub fn run(args: &ViewArgs) -> Result<(), Failure> {
    let manifest = load_manifest(args)?;
    let has_manifest = manifest.is_some();
    let mut view = read_capture(args, manifest)?;
    add_annex(&mut view, &annex_path(&args.file));
    match args.output {
        Some(_) => output::json(&view.json(args.flows))?,
        None => output::line(&view.text(args.flows, !io::stdout().is_terminal()))?,
    }
    if view.problems().is_empty() {
        return Ok(());
    }
    let failure = Failure::new(format!("{}: {}", file_name(args), view.problems().join("; ")));
    Err(match has_manifest {
        true => failure.hint("do not rely on this file; fetch it again with trawlctl capture download"),
        false => failure,
    })
}

/// Reads the manifest of `--manifest`, or the one beside the file.
fn load_manifest(args: &ViewArgs) -> Result<Option<LoadedManifest>, Failure> {
    let keys: Option<TrustedKeys> = trust::parse_keys(&args.manifest_key)?;
    let found = Some(manifest_path(&args.file)).filter(|path| args.file != Path::new("-") && path.exists());
    let Some(path) = args.manifest.clone().or(found) else {
        if keys.is_some() {
            return Err(Failure::usage(
                "--manifest-key: there is no manifest whose signature could be checked",
            )
            .hint("give --manifest FILE"));
        }
        return Ok(None);
    };
    let bytes = trust::read_file(&path)
        .map_err(|error| Failure::usage(format!("--manifest: {}: {error}", path.display())))?;
    let manifest = trust::parse_manifest(&bytes, keys.as_ref())
        .map_err(|problem| Failure::new(format!("--manifest: {} is rejected: {problem}", path.display())))?;
    let signature = match (&manifest.signature, keys) {
        (_, Some(_)) => "signature verified",
        (Some(_), None) => "signature not checked: give --manifest-key",
        (None, None) => "not signed",
    };
    Ok(Some(LoadedManifest {
        manifest,
        path,
        signature,
    }))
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

fn file_name(args: &ViewArgs) -> String {
    match args.file == Path::new("-") {
        true => "standard input".to_owned(),
        false => args.file.display().to_string(),
    }
}

fn read_capture(args: &ViewArgs, manifest: Option<LoadedManifest>) -> Result<View, Failure> {
    let name = file_name(args);
    let fail = |error: io::Error| Failure::usage(format!("cannot read {name}: {error}"));
    let (source, length): (Box<dyn Read>, Option<u64>) = if args.file == Path::new("-") {
        (Box::new(io::stdin()), None)
    } else {
        let file = File::open(&args.file).map_err(fail)?;
        let meta = file.metadata().map_err(fail)?;
        if meta.is_dir() {
            return Err(Failure::usage(format!("cannot read {name}: it is a directory")));
        }
        (Box::new(file), Some(meta.len()).filter(|length| *length > 0))
    };
    // A small file needs no bar.
    let progress = Progress::bytes("reading");
    if length.is_some_and(|length| length > 64 << 20) {
        progress.start(0, length);
    }
    let view = View::read(name, source, manifest, |position| progress.set_position(position));
    progress.finish();
    view.map_err(|error| match error {
        Error::Read { .. } => Failure::usage(error.to_string()),
        Error::Format { .. } => Failure::new(error.to_string()),
    })
}
