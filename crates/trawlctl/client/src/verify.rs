//! `trawlctl capture verify`: succeeds if a trusted key signed the manifest of a capture, and the capture matches it.

mod evidence;
mod print;

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use trawl_api::{CaptureJob, ConditionType};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verify::compare;
use trawl_artifact::{Measured, Verifier};
use trawl_text::clean;

use crate::cli::{ClusterArgs, VerifyArgs};
use crate::connect::connect;
use crate::download::manifest_path;
use crate::progress::Progress;
use crate::trust::Trust;
use crate::{Failure, output, resource};
use evidence::{Capture, Evidence};
use trawl_view::{Caveats, LoadedManifest, SignatureCheck, View, header_comments};

/// Measures the file, compares, reports; fails when anything disagrees, or no trusted key has signed it.
pub async fn run(cluster_args: &ClusterArgs, args: VerifyArgs) -> Result<(), Failure> {
    let (evidence, trust) = (
        Evidence::open(&args)?,
        Trust::required(&args.trust, cluster_args)?,
    );
    let job = match &args.job {
        Some(name) => Some(resource::get::<CaptureJob>(&connect(cluster_args).await?, name).await?),
        None => None,
    };
    let mut captures = Vec::new();
    for capture in &evidence.captures {
        let is_signed = check_signature(capture, &args, &trust).await;
        let found = tokio::task::block_in_place(|| check(&evidence, capture, job.as_ref(), is_signed));
        captures.push(found.map_err(|error| unreadable(&args.file, &error))?);
    }
    let archive = tokio::task::block_in_place(|| {
        let measure = |archive: &File| measure(archive, Some(archive.metadata()?.len()));
        evidence.archive()?.map(measure).transpose()
    });
    let findings = Findings {
        archive: archive.map_err(|error| unreadable(&args.file, &error))?,
        captures,
    };
    match args.output {
        Some(_) => output::json(&print::json(&args.file, &evidence, &findings))?,
        None => output::line(&print::text(&args, &evidence, &findings))?,
    }
    if let Some(first) = findings.captures.iter().find(|found| !found.problems.is_empty()) {
        let problems = findings.sentences(|found| &found.problems).join("; ");
        let otherwise = "trawlctl capture view shows what can be read of it; it also reads pcap files";
        return Err(failed(&args.file, &problems).hint(first.advice.as_deref().unwrap_or(otherwise)));
    }
    findings.caveats().print();
    match (args.output, findings.is_signed(), findings.captures.len()) {
        (Some(_), ..) => Ok(()),
        (None, true, 1) => {
            output::line("verified: the capture matches its manifest, and a trusted key signed that")
        }
        (None, true, count) => output::line(&format!(
            "verified: each of the {count} captures matches its manifest, and a trusted key signed that"
        )),
        (None, false, _) => {
            output::line("valid: no signature was checked, so anyone could have written this file")
        }
    }
}

struct Findings<'a> {
    captures: Vec<CheckedCapture<'a>>,
    /// Size and hash of the handover archive.
    archive: Option<Measured>,
}

struct CheckedCapture<'a> {
    capture: &'a Capture,
    measured: Measured,
    /// Whether a trusted key signed the manifest, which the file may differ from.
    is_signed: bool,
    problems: Vec<String>,
    advice: Option<String>,
    caveats: Caveats,
}

impl<'a> Findings<'a> {
    fn is_signed(&self) -> bool {
        self.captures.iter().all(|found| found.is_signed)
    }

    fn is_valid(&self) -> bool {
        self.captures.iter().all(|found| found.problems.is_empty())
    }

    /// These sentences of all captures. Each names its capture, if there are several.
    fn sentences<'s>(&'s self, of: impl Fn(&'s CheckedCapture<'a>) -> &'s Vec<String>) -> Vec<String> {
        let named = self.captures.iter().flat_map(|found| {
            let entry = found.capture.entry.filter(|_| self.captures.len() > 1);
            let prefix = entry
                .map(|entry| format!("{}: ", entry.member))
                .unwrap_or_default();
            of(found)
                .iter()
                .map(move |sentence| format!("{prefix}{sentence}"))
        });
        named.collect()
    }

    fn caveats(&self) -> Caveats {
        Caveats {
            warnings: self.sentences(|found| &found.caveats.warnings),
            notes: self.sentences(|found| &found.caveats.notes),
        }
    }
}

fn check<'a>(
    evidence: &Evidence,
    capture: &'a Capture,
    job: Option<&CaptureJob>,
    is_signed: Result<bool, Failure>,
) -> io::Result<CheckedCapture<'a>> {
    let (file, size) = evidence.read(capture)?;
    let (measured, manifest) = (measure(file, size)?, capture.manifest.as_ref());
    let mut problems = differences(manifest, job, &measured);
    let advice = match &is_signed {
        Err(failure) if problems.is_empty() => failure.advice(),
        _ if manifest.is_some() || job.is_some() => Some(evidence.advice()),
        _ => None,
    };
    problems.extend(is_signed.as_ref().err().map(ToString::to_string));
    let comments = &measured.salvageable.comments;
    let caveats = match (manifest, job) {
        _ if !problems.is_empty() => Caveats::default(),
        (Some(manifest), _) => {
            caveats_by_manifest(comments, evidence.read(capture).map(|(file, _)| file), manifest)
        }
        (None, Some(job)) => caveats_by_status(comments, job),
        (None, None) => Caveats::of_comments(comments, None),
    };
    Ok(CheckedCapture {
        capture,
        is_signed: is_signed == Ok(true),
        advice: advice.map(Into::into),
        measured,
        problems,
        caveats,
    })
}

/// Whether a trusted key signed the manifest. It is false only with `--no-signature-check`.
async fn check_signature(capture: &Capture, args: &VerifyArgs, trust: &Trust) -> Result<bool, Failure> {
    match (&capture.manifest, trust) {
        (_, Trust::Unchecked) => Ok(false),
        (Some(manifest), trust) => Ok(trust.check(manifest).await? == SignatureCheck::Verified),
        (None, _) => Err(
            Failure::new("it has no manifest, so nothing shows who wrote it").hint(format!(
                "give --manifest FILE, or save the manifest as {}",
                manifest_path(&args.file).display()
            )),
        ),
    }
}

fn failed(path: &Path, problem: &str) -> Failure {
    Failure::new(format!("{} failed verification: {problem}", path.display()))
}

/// What a file with these section comments lacks or does not prove, if the file matches `manifest`.
pub fn caveats_by_manifest(
    comments: &[String],
    capture: io::Result<impl Read>,
    manifest: &Manifest,
) -> Caveats {
    let mut caveats = Caveats::of_comments(comments, Some(manifest));
    caveats.warnings.extend(claim_warnings(capture, manifest));
    caveats
}

/// What a file without a manifest lacks, by its verdict and the status of its job.
pub fn caveats_by_status(comments: &[String], job: &CaptureJob) -> Caveats {
    let status = job.status.clone().unwrap_or_default();
    let condition = status.content_warning();
    let is_stated_by = |type_: ConditionType| condition.is_some_and(|found| found.type_ == type_.as_str());
    let mut warnings = Vec::from_iter(condition.map(|found| format!("{}: {}", found.reason, found.message)));
    if !is_stated_by(ConditionType::EventCaptured) {
        warnings.extend(Caveats::of_comments(comments, None).warnings);
    }
    if !is_stated_by(ConditionType::WindowCovered) {
        warnings.extend(
            status
                .shortfalls
                .iter()
                .filter_map(|summary| summary.message.clone()),
        );
    }
    Caveats {
        warnings: Vec::from_iter(warnings.iter().map(|warning| clean(warning, 2048))),
        notes: Vec::new(),
    }
}

/// What a downloaded and verified file lacks of its event or its window.
pub fn caveats_of_saved_file(path: &Path, manifest: &Manifest) -> Caveats {
    let comments = File::open(path).map(header_comments);
    let mut caveats = caveats_by_manifest(
        comments.as_deref().unwrap_or_default(),
        File::open(path),
        manifest,
    );
    if let Err(error) = comments {
        let unread = format!("the file's verdict was not read: {error}; run trawlctl capture view");
        caveats.warnings.push(unread);
    }
    caveats
}

/// Reads a file from the archive again, to check the claims of its manifest against its frames.
fn claim_warnings(capture: io::Result<impl Read>, manifest: &Manifest) -> Vec<String> {
    if manifest.archive.is_none() {
        return Vec::new();
    }
    let claim = LoadedManifest {
        manifest: manifest.clone(),
        path: PathBuf::new(),
        signature: SignatureCheck::NotChecked,
    };
    match capture.map(|file| View::read(String::new(), file, Some(claim), |_| {})) {
        Ok(Ok(view)) if view.problems().is_empty() => view.claim_warnings(),
        _ => vec!["it was not checked whether the flow is whole, because the file cannot be read twice; run trawlctl capture view".into()],
    }
}

/// Reads `file` to its end. `size` is for the progress bar.
fn measure(mut file: impl Read, size: Option<u64>) -> io::Result<Measured> {
    let progress = Progress::bytes("verifying");
    progress.start(0, size.filter(|size| *size > 0));
    let (mut verifier, mut buffer, mut position) = (Verifier::new(), vec![0; 1 << 20], 0);
    loop {
        let count = file.read(&mut buffer)?;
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

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot read {}: {error}", path.display()))
}

fn differences(manifest: Option<&Manifest>, job: Option<&CaptureJob>, measured: &Measured) -> Vec<String> {
    let mismatch = manifest.and_then(|manifest| compare(manifest, measured.clone()).err());
    let mut found = Vec::from_iter(
        mismatch
            .iter()
            .flat_map(|error| &error.mismatches)
            .map(ToString::to_string),
    );
    found.extend(job.into_iter().flat_map(|job| compare_with_status(job, measured)));
    if let (true, Err(error)) = (found.is_empty(), &measured.contents) {
        found.push(format!("the file is not valid pcapng: {error}"));
    }
    found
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

#[cfg(test)]
mod tests {
    use trawl_artifact::verdict::Verdict;

    use super::*;

    #[test]
    fn file_that_cannot_be_read_again_keeps_the_warnings_of_its_manifest() {
        let mut manifest = trawl_fixtures::capture::manifest("ns", "x", "uid", &[]);
        manifest.outcome = trawl_api::Outcome::Failed;
        let directory = tempfile::tempdir().unwrap();
        let warnings = caveats_of_saved_file(&directory.path().join("moved.pcapng"), &manifest).warnings;
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        assert!(warnings[0].contains("the capture is partial"));
        assert!(warnings[1].contains("verdict was not read"));
    }

    #[test]
    fn warns_of_an_end_that_the_frames_do_not_prove() {
        let file =
            trawl_fixtures::stored::path("d7bf8c57/standalone/alert-e59a83f072d492eb5117378974746bbb.pcapng");
        let json = std::fs::read(manifest_path(&file)).unwrap();
        let mut manifest = Manifest::from_json(&json).unwrap();
        assert_eq!(claim_warnings(File::open(&file), &manifest), [""; 0]);
        manifest.archive.as_mut().unwrap().flow_ended = true;
        assert!(claim_warnings(File::open(&file), &manifest)[0].contains("says that the flow had ended"));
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
        let warnings = |comments| Caveats::of_comments(comments, Some(&manifest)).warnings;
        assert_eq!(warnings(&comments[..1]), [""; 0]);
        assert!(warnings(&comments)[0].starts_with("NotChecked: "));
    }
}
