//! `trawlctl capture verify`: compares a capture file with its manifest, or with the status of its job.

mod archive;

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde_json::json;
use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verdict::{COMMENT_PREFIX, Verdict};
use trawl_artifact::verify::{compare, timestamp};
use trawl_artifact::{Measured, Verifier};
use trawl_decompress::Format;
use trawl_text::clean;

use crate::cli::{ClusterArgs, VerifyArgs};
use crate::connect::{Cluster, Connected, connect};
use crate::progress::Progress;
use crate::{Failure, output, resource, trust, view};
use trawl_view::table::{bytes, or_dash};
use trawl_view::{LoadedManifest, SignatureCheck, View};

/// What a file is compared with.
enum Reference {
    Nothing,
    Manifest {
        manifest: Box<Manifest>,
        is_signature_checked: bool,
    },
    Status(Box<CaptureJob>),
}

/// Measures the file, compares, reports; fails when anything disagrees.
pub async fn run(cluster_args: &ClusterArgs, mut args: VerifyArgs) -> Result<(), Failure> {
    let file = File::open(&args.file).map_err(|error| unreadable(&args.file, &error))?;
    if file_kind(&file, &args.file)? == FileKind::Handover {
        return tokio::task::block_in_place(|| archive::run(&file, &args));
    }
    args.manifest = manifest_to_check(&args)?;
    let reference = reference(cluster_args, &args).await?;
    let path = args.file.clone();
    let measured = tokio::task::spawn_blocking(move || measure(file, &path))
        .await
        .map_err(|error| Failure::new(format!("reading stopped: {error}")))??;
    let problems = problems(&reference, &measured);
    let compared_with = match &reference {
        Reference::Nothing => "nothing".to_owned(),
        Reference::Manifest {
            is_signature_checked, ..
        } => format!(
            "{}, {}",
            or_dash(args.manifest.as_ref().map(|path| path.display())),
            if *is_signature_checked {
                "signature verified"
            } else {
                "signature not checked"
            }
        ),
        Reference::Status(_) => format!("status of {}", or_dash(args.job.clone())),
    };
    let warnings = match problems.is_empty() {
        true => content_warnings(&args.file, &reference, &measured),
        false => Vec::new(),
    };
    match args.output {
        Some(_) => output::json(&report(&args.file, &measured, &reference, &problems, &warnings))?,
        None => output::line(&text(&args.file, &measured, &compared_with))?,
    }
    if problems.is_empty() {
        print_warnings(&warnings);
        if args.output.is_none() {
            output::line(match reference {
                Reference::Nothing => "valid: every block was read; give --manifest or --job to compare it",
                _ => "verified: no differences",
            })?;
        }
        return Ok(());
    }
    Err(Failure::new(format!(
        "{} failed verification: {}",
        args.file.display(),
        problems.join("; ")
    ))
    .hint(match reference {
        Reference::Nothing => "trawlctl capture view shows what can be read of it; it also reads pcap files",
        _ => view::GET_AGAIN,
    }))
}

#[derive(PartialEq, Eq)]
enum FileKind {
    Capture,
    Handover,
}

/// Refuses a compressed file, because a signature covers the bytes of a file as they were.
fn file_kind(file: &File, path: &Path) -> Result<FileKind, Failure> {
    let mut magic = [0; 6];
    let length = file.read_at(&mut magic, 0).unwrap_or(0);
    if let Some(format) = Format::of(&magic[..length]) {
        return Err(Failure::new(format!("{} is compressed", path.display()))
            .hint(format!("run {} on it, and verify the result", format.command)));
    }
    // The first header of a tar file has 512 bytes.
    let is_truncated_tar = path.extension().is_some_and(|end| end == "tar")
        && file.metadata().is_ok_and(|found| found.len() < 512);
    Ok(match is_truncated_tar || crate::handover::is_archive(file) {
        true => FileKind::Handover,
        false => FileKind::Capture,
    })
}

/// A key asks for a signature to be checked, so it selects the manifest beside the file.
fn manifest_to_check(args: &VerifyArgs) -> Result<Option<PathBuf>, Failure> {
    if args.trust.manifest_key.is_empty() || args.job.is_some() {
        return Ok(args.manifest.clone());
    }
    let found = view::find_manifest(&args.file, args.manifest.as_deref());
    found
        .map(Some)
        .ok_or_else(|| view::no_manifest_for_key(&args.file))
}

async fn reference(cluster_args: &ClusterArgs, args: &VerifyArgs) -> Result<Reference, Failure> {
    if let Some(path) = &args.manifest {
        let cluster = Cluster::load(cluster_args).ok();
        let keys = trust::trusted_keys(&args.trust, cluster.as_ref()).await?;
        let bytes = trust::read_file(path).map_err(|error| {
            Failure::usage(format!("--manifest: {}: {error}", path.display()))
                .hint("it must be a manifest that trawlctl capture download wrote")
        })?;
        let manifest = trust::parse_manifest(&bytes, keys.as_ref()).map_err(|problem| {
            Failure::new(format!("--manifest: {} is rejected: {problem}", path.display()))
                .hint("check the key of --manifest-key, or download, export or copy the manifest again")
        })?;
        return Ok(Reference::Manifest {
            manifest: Box::new(manifest),
            is_signature_checked: keys.is_some(),
        });
    }
    let Some(job) = &args.job else {
        return Ok(Reference::Nothing);
    };
    let Connected { client, namespace } = connect(cluster_args).await?;
    Ok(Reference::Status(Box::new(
        resource::get(&client, &namespace, job).await?,
    )))
}

/// What a verified file lacks, or does not prove.
fn content_warnings(path: &Path, reference: &Reference, measured: &Measured) -> Vec<String> {
    let file = &measured.salvageable;
    match reference {
        Reference::Nothing => Vec::from_iter(view::find_manifest(path, None).map(|manifest| {
            format!(
                "the file was not compared with {}, and its signature was not checked; give --manifest-key KEY",
                manifest.display()
            )
        })),
        Reference::Manifest { manifest, .. } => {
            [warnings(&file.comments, manifest), claim_warnings(path, manifest)].concat()
        }
        Reference::Status(job) => {
            let stated = job.status.as_ref().and_then(|status| status.content_warning());
            let stated =
                stated.map(|warning| clean(&format!("{}: {}", warning.reason, warning.message), 2048));
            let remarks = || {
                let verdict = Verdict::of_file(&file.comments, file.packets, None)?;
                (job.spec.is_from_archive() && verdict.has_remarks()).then(|| verdict.to_string())
            };
            Vec::from_iter(stated.or_else(remarks))
        }
    }
}

fn print_warnings(warnings: &[String]) {
    for warning in warnings {
        eprintln!("warning: {warning}");
    }
}

/// Prints what a verified file lacks of its event or its window.
pub fn warn_of_missing_packets(path: &Path, manifest: &Manifest) {
    print_warnings(&warnings_of_saved_file(path, manifest));
}

fn warnings_of_saved_file(path: &Path, manifest: &Manifest) -> Vec<String> {
    let stated = match header_comments(path) {
        Ok(comments) => warnings(&comments, manifest),
        Err(error) => [
            trawl_view::content_warnings(None, Some(manifest)),
            vec![format!(
                "the file's verdict was not read: {error}; run trawlctl capture view"
            )],
        ]
        .concat(),
    };
    [stated, claim_warnings(path, manifest)].concat()
}

fn header_comments(path: &Path) -> std::io::Result<Vec<String>> {
    // The longest section header.
    const HEADER_BYTES: u64 = 64 << 10;
    let (mut head, mut verifier) = (Vec::new(), Verifier::new());
    File::open(path)?.take(HEADER_BYTES).read_to_end(&mut head)?;
    verifier.push(&head);
    Ok(verifier.measure().salvageable.comments)
}

/// Reads a file from the archive again, to check the claims of its manifest against its frames.
fn claim_warnings(path: &Path, manifest: &Manifest) -> Vec<String> {
    if manifest.archive.is_none() {
        return Vec::new();
    }
    let claim = LoadedManifest {
        manifest: manifest.clone(),
        path: PathBuf::new(),
        signature: SignatureCheck::NotChecked,
    };
    match File::open(path).map(|file| View::read(String::new(), file, Some(claim), |_| {})) {
        Ok(Ok(view)) if view.problems().is_empty() => view.claim_warnings(),
        _ => vec!["it was not checked whether the flow is whole, because the file cannot be read twice; run trawlctl capture view".into()],
    }
}

fn warnings(comments: &[String], manifest: &Manifest) -> Vec<String> {
    let verdict = Verdict::of_file(comments, manifest.packet_count, Some(manifest));
    // A file of the first releases states none, which is no reason to warn.
    let is_stated = comments.iter().any(|comment| comment.starts_with(COMMENT_PREFIX));
    let verdict = verdict.filter(|verdict| is_stated || verdict.finding.is_captured().is_some());
    trawl_view::content_warnings(verdict.as_ref(), Some(manifest))
}

/// Reads a capture file to its end.
fn measure(mut file: File, path: &Path) -> Result<Measured, Failure> {
    let fail = |error: std::io::Error| unreadable(path, &error);
    let meta = file.metadata().map_err(fail)?;
    if meta.is_dir() {
        return Err(Failure::usage(format!("{} is a directory", path.display())));
    }
    let progress = Progress::bytes("verifying");
    progress.start(0, Some(meta.len()).filter(|len| *len > 0));
    let (mut verifier, mut buffer, mut position) = (Verifier::new(), vec![0; 1 << 20], 0);
    loop {
        let count = file.read(&mut buffer).map_err(fail)?;
        if count == 0 {
            break;
        }
        verifier.push(&buffer[..count]);
        position += count as u64;
        progress.set_position(position);
    }
    progress.finish();
    Ok(verifier.measure())
}

fn unreadable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("cannot read {}: {error}", path.display()))
}

fn problems(reference: &Reference, measured: &Measured) -> Vec<String> {
    match reference {
        Reference::Nothing => match &measured.contents {
            Ok(_) => Vec::new(),
            Err(error) => vec![format!("the file is not valid pcapng: {error}")],
        },
        Reference::Manifest { manifest, .. } => match compare(manifest, measured.clone()) {
            Ok(_) => Vec::new(),
            Err(error) => error.mismatches.iter().map(ToString::to_string).collect(),
        },
        Reference::Status(job) => compare_with_status(job, measured),
    }
}

/// The differences between a file and the status of its job.
pub fn compare_with_status(job: &CaptureJob, measured: &Measured) -> Vec<String> {
    let status = job.status.clone().unwrap_or_default();
    let mut found = Vec::new();
    match &status.sha256 {
        None => found.push("the status records no sha256 yet".to_owned()),
        Some(recorded) if *recorded != measured.sha256 => {
            found.push(format!(
                "sha256: the status says {recorded}, the file has {}",
                measured.sha256
            ));
        }
        Some(_) => {}
    }
    if let Some(size) = status
        .size_bytes
        .filter(|size| u64::try_from(*size) != Ok(measured.size_bytes))
    {
        found.push(format!(
            "sizeBytes: the status says {size}, the file has {}",
            measured.size_bytes
        ));
    }
    match &measured.contents {
        Err(error) => found.push(format!("the file is not valid pcapng: {error}")),
        Ok(file) => {
            if let Some(count) = status
                .packet_count
                .filter(|count| u64::try_from(*count) != Ok(file.packets))
            {
                found.push(format!(
                    "packetCount: the status says {count}, the file has {}",
                    file.packets
                ));
            }
        }
    }
    found
}

fn text(path: &Path, measured: &Measured, compared_with: &str) -> String {
    let file = &measured.salvageable;
    let stamp = |ns: Option<u64>| or_dash(ns.and_then(timestamp));
    let names: Vec<String> = file
        .interfaces
        .iter()
        .map(|interface| clean(&or_dash(interface.name.clone()), 256))
        .collect();
    [
        format!("file:          {}", path.display()),
        format!(
            "size:          {} bytes ({})",
            measured.size_bytes,
            bytes(measured.size_bytes)
        ),
        format!("sha256:        {}", measured.sha256),
        format!(
            "packets:       {} ({} cut to snaplen)",
            file.packets, file.truncated_packets
        ),
        format!(
            "interfaces:    {}",
            if names.is_empty() {
                "-".into()
            } else {
                names.join(", ")
            }
        ),
        format!("first packet:  {}", stamp(file.first_packet_ns)),
        format!("last packet:   {}", stamp(file.last_packet_ns)),
        format!("compared with: {compared_with}"),
    ]
    .join("\n")
}

fn report(
    path: &Path,
    measured: &Measured,
    reference: &Reference,
    problems: &[String],
    warnings: &[String],
) -> serde_json::Value {
    let file = &measured.salvageable;
    // Without a comparison the file is neither verified nor wrong.
    let verified = (!matches!(reference, Reference::Nothing)).then_some(problems.is_empty());
    json!({
        "file": path.display().to_string(),
        "sizeBytes": measured.size_bytes,
        "sha256": measured.sha256,
        "packetCount": file.packets,
        "truncatedPackets": file.truncated_packets,
        "firstPacket": file.first_packet_ns.and_then(timestamp).map(|time| time.to_string()),
        "lastPacket": file.last_packet_ns.and_then(timestamp).map(|time| time.to_string()),
        "wellFormed": measured.contents.is_ok(),
        "verified": verified,
        "signatureChecked": matches!(reference, Reference::Manifest { is_signature_checked: true, .. }),
        "problems": problems,
        "warnings": warnings,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_that_cannot_be_read_again_keeps_the_warnings_of_its_manifest() {
        let mut manifest = trawl_fixtures::capture::manifest("ns", "x", "uid", &[]);
        manifest.outcome = trawl_api::Outcome::Failed;
        let directory = tempfile::tempdir().unwrap();
        let warnings = warnings_of_saved_file(&directory.path().join("moved.pcapng"), &manifest);
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        assert!(warnings[0].contains("the capture is partial"));
        assert!(warnings[1].contains("verdict was not read"));
    }

    #[test]
    fn key_without_a_manifest_is_never_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let mut args = VerifyArgs {
            file: directory.path().join("x.pcapng"),
            manifest: None,
            job: None,
            trust: crate::cli::TrustArgs::default(),
            output: None,
        };
        assert_eq!(manifest_to_check(&args).ok(), Some(None));
        args.trust.manifest_key.push("key".into());
        assert!(manifest_to_check(&args).is_err());
        let beside = crate::download::manifest_path(&args.file);
        std::fs::write(&beside, "").unwrap();
        assert_eq!(manifest_to_check(&args).ok(), Some(Some(beside)));
    }

    #[test]
    fn warns_of_an_end_that_the_frames_do_not_prove() {
        let file =
            trawl_fixtures::stored::path("d7bf8c57/standalone/alert-e59a83f072d492eb5117378974746bbb.pcapng");
        let json = std::fs::read(crate::download::manifest_path(&file)).unwrap();
        let mut manifest = Manifest::from_json(&json).unwrap();
        assert_eq!(claim_warnings(&file, &manifest), [""; 0]);
        manifest.archive.as_mut().unwrap().flow_ended = true;
        assert!(claim_warnings(&file, &manifest)[0].contains("says that the flow had ended"));
    }

    #[test]
    fn warns_of_an_unchecked_file_unless_its_release_stated_no_verdict() {
        let mut manifest =
            trawl_fixtures::capture::manifest("n", "x", "u", &trawl_fixtures::capture::pcapng(2));
        manifest.packet_count = 2;
        let comments = [
            "trawl trigger flow TCP".into(),
            Verdict::placeholder().to_comment(),
        ];
        assert_eq!(warnings(&comments[..1], &manifest), [""; 0]);
        assert!(warnings(&comments, &manifest)[0].starts_with("NotChecked: "));
    }
}
