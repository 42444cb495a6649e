//! Verifies the archive of `trawlctl capture handover`. It never asks a cluster, because its recipient has none, or another.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use serde_json::json;
use trawl_artifact::signature::TrustedKeys;
use trawl_text::clean;

use super::{Reference, content_warnings, measure, print_warnings, problems, report, text, unreadable};
use crate::cli::VerifyArgs;
use crate::handover::{self, Part};
use crate::{Failure, output, trust};

pub fn run(file: &File, args: &VerifyArgs) -> Result<(), Failure> {
    if args.manifest.is_some() || args.job.is_some() {
        return Err(Failure::usage(
            "--manifest and --job do not apply to an archive, which has its own manifest",
        ));
    }
    let failed = |problem: String| {
        Failure::new(format!(
            "{} failed verification: {}",
            args.file.display(),
            clean(&problem, 2048)
        ))
        .hint("do not rely on this archive; ask its sender for it again")
    };
    let trusted = trust::parse_keys(&args.trust.manifest_key)?;
    let directory = tempfile::tempdir()
        .map_err(|error| Failure::new(format!("cannot create a temporary directory: {error}")))?;
    let parts = handover::unpack(BufReader::new(file), directory.path())
        .map_err(|error| failed(error.to_string()))?;
    let path = |part: Part| directory.path().join(part.as_str());
    let enclosed =
        (trusted.is_none() && !args.trust.no_signature_check).then(|| enclosed_key(&path(Part::PublicKey)));
    let (own_key, own_keys) = enclosed.transpose().map_err(failed)?.unzip();
    let manifest = trust::read_file(&path(Part::Manifest)).map_err(|error| unreadable(&args.file, &error))?;
    let manifest =
        trust::parse_manifest(&manifest, trusted.as_ref().or(own_keys.as_ref())).map_err(failed)?;
    let has_signature = manifest.signature.is_some();
    let reference = Reference::Manifest {
        manifest: Box::new(manifest),
        is_signature_checked: trusted.is_some(),
    };
    let capture = path(Part::Capture);
    let measured = measure(
        File::open(&capture).map_err(|error| unreadable(&args.file, &error))?,
        &args.file,
    )?;
    let problems = problems(&reference, &measured);
    let mut warnings = if problems.is_empty() {
        content_warnings(&capture, &reference, &measured)
    } else {
        Vec::new()
    };
    warnings.extend(own_key.iter().map(|key| {
        format!("the key {key} comes from the archive, so anyone could have signed it; get the key from the sender in another way, and give it with --manifest-key")
    }));
    let signature = match (&trusted, &own_key) {
        (Some(_), _) => "signature verified",
        (None, Some(_)) => "signed by the archive's own key",
        (None, None) if has_signature => "signature not checked",
        (None, None) => "not signed",
    };
    let names = |is_signed| {
        Vec::from_iter(
            parts
                .iter()
                .filter(|part| (has_signature && part.is_signed()) == is_signed)
                .map(|part| part.as_str()),
        )
    };
    if args.output.is_some() {
        let mut report = report(&args.file, &measured, &reference, &problems, &warnings);
        (report["signedParts"], report["unsignedParts"]) = (json!(names(true)), json!(names(false)));
        output::json(&report)?;
    } else {
        output::line(&text(
            &args.file,
            &measured,
            &format!("its manifest, {signature}"),
        ))?;
        output::line(&format!(
            "signed:        {}\nnot signed:    {}",
            names(true).join(", "),
            names(false).join(", ")
        ))?;
    }
    if !problems.is_empty() {
        return Err(failed(problems.join("; ")));
    }
    print_warnings(&warnings);
    match args.output {
        Some(_) => Ok(()),
        None => output::line(&format!(
            "verified: the capture matches its manifest, {signature}"
        )),
    }
}

fn enclosed_key(path: &Path) -> Result<(String, TrustedKeys), String> {
    let text = trust::read_file(path)
        .map_err(|_| format!("it has no {}, and --manifest-key is not given", Part::PublicKey))?;
    let key = String::from_utf8_lossy(text.trim_ascii()).into_owned();
    let keys = TrustedKeys::parse(&[&key]).map_err(|error| format!("{}: {error}", Part::PublicKey))?;
    Ok((key, keys))
}
