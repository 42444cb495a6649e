//! Invariants of every capture, whatever fault it met.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};
use tokio::process::Command;
use trawl_api::{CaptureJob, JobPhase};
use trawl_artifact::manifest::Manifest;
use trawl_control::validation::MAX_RESERVATION_MS;
use trawl_fixtures::wait::Wait;
use trawl_testbed::capture_files;
use trawl_testbed::cluster::var;
use trawl_testbed::objects::{self, NAMESPACE};

use crate::installation::Installation;
use crate::run::{Subject, brief};
use crate::table::{Fault, Row, Special};

/// For removals in the background.
const SOON: Duration = Duration::from_secs(60);

/// Checks a capture that has ended or was deleted; returns the violations.
pub async fn check_ended(
    installation: &Installation,
    row: &Row,
    subject: &Subject,
    is_target: bool,
    job: Option<&CaptureJob>,
) -> Result<Vec<String>> {
    let mut violations = Vec::new();
    let mut check = |holds: bool, problem: String| {
        if !holds {
            violations.push(problem);
        }
    };
    // From Kubernetes 1.36 on, the Job controller waits for its cache (StaleControllerConsistencyJob).
    let version = installation.administrator.apiserver_version().await?;
    let may_be_stale = version.minor.trim_end_matches('+').parse::<u32>()? < 36;
    let history = installation.recorder.history(&subject.uid);
    check(
        history.jobs.len() <= 1,
        format!("{} Kubernetes Jobs", history.jobs.len()),
    );
    check(
        history.pods.len() <= row.max_pods(is_target, may_be_stale),
        format!("{} pods", history.pods.len()),
    );
    let Some(job) = job else {
        return Ok(violations);
    };
    let status = job.status.clone().context("no status")?;
    let condition = |type_| objects::condition(job, type_).is_some_and(|c| c.status == "True");
    let file = folder(installation, &subject.uid).join("capture.pcapng");
    match status.phase {
        Some(JobPhase::Completed) => {
            check(status.failure.is_none(), "Completed with a failure".into());
            check(
                condition("ArtifactVerified") && condition("Downloadable"),
                "Completed and not downloadable".into(),
            );
            check(
                status.artifact.is_some(),
                "Completed without naming an artifact".into(),
            );
        }
        Some(JobPhase::Expired) => {
            check(!condition("Downloadable"), "Expired and downloadable".into());
            check(
                condition("RetentionEnforced"),
                "Expired without saying that retention is enforced".into(),
            );
        }
        _ => {
            check(status.failure.is_some(), "Failed without a reason".into());
            check(!condition("Downloadable"), "Failed and downloadable".into());
        }
    }
    if status.artifact.is_some() && status.phase != Some(JobPhase::Expired) {
        let bytes = fs::read(&file).context("the artifact that the status names")?;
        let hash = hex::encode(Sha256::digest(&bytes));
        check(
            status.sha256.as_deref() == Some(hash.as_str()),
            "the artifact has another hash than the status".into(),
        );
        check(
            file.with_file_name("manifest.json").exists(),
            "an artifact without its manifest".into(),
        );
        let manifest = Manifest::from_json(&fs::read(file.with_file_name("manifest.json"))?)?;
        let is_own_start = status
            .started_at
            .as_ref()
            .is_none_or(|start| start.0 <= manifest.ended_at);
        check(
            is_own_start
                || status
                    .conditions
                    .iter()
                    .any(|c| c.message.contains("a repeated pod")),
            "the status has the start of a second pod, and does not say so".into(),
        );
        let capture_files::Numbered { numbers, others } = capture_files::numbers(&file)?;
        check(others == 0, format!("{others} packets of other traffic"));
        check(
            numbers.windows(2).all(|w| w[1] == w[0] + 1),
            "a gap or a duplicate in the artifact".into(),
        );
        check(
            status.packet_count == i64::try_from(numbers.len()).ok(),
            "the status counts other packets".into(),
        );
    } else if status.has_unverified_file() {
        check(
            !files_below(&folder(installation, &subject.uid)).is_empty(),
            "the unverified file that the status names is gone".into(),
        );
    } else if !left_in_store(installation, &subject.uid).await.is_empty() {
        check(
            false,
            "objects in the store without an artifact in the status".into(),
        );
    }
    if !matches!(row.fault, Fault::Special(Special::NodeGone)) {
        check(
            history.is_monotonic(),
            format!("phases went back: {:?}", history.phases),
        );
    }
    violations.extend(missing_records(installation, subject, &history.phases));
    let mut check = |holds: bool, problem: String| {
        if !holds {
            violations.push(problem);
        }
    };
    check(
        history.phases_after_end().is_empty(),
        format!("the phase changed after the end: {:?}", history.phases),
    );
    Ok(violations)
}

/// Deletes the capture, and checks that nothing of it is left.
pub async fn delete_and_check(
    installation: &Installation,
    subject: &Subject,
    job: Option<&CaptureJob>,
) -> Vec<String> {
    let mut violations = Vec::new();
    let again = match job {
        Some(job) => {
            let history = installation.recorder.history(&subject.uid);
            if !history.phases_after_end().is_empty() {
                violations.push(format!("the phase changed after the end: {:?}", history.phases));
            }
            objects::delete_job(&installation.cluster.client, job).await
        }
        None => {
            objects::nothing_left_of(
                &installation.cluster.client,
                "trawl.cloud/capturejob-uid",
                &subject.uid,
            )
            .await
        }
    };
    if let Err(error) = again {
        violations.push(brief(&error));
    }
    let left = left_in_store(installation, &subject.uid).await;
    if !left.is_empty() {
        violations.push(format!("left in the store: {left:?}"));
    }
    for program in ["trawl-runner", "trawl-reporter"] {
        if !installation.pods(program, &subject.uid).is_empty() {
            violations.push(format!("{program} still runs"));
        }
    }
    let pods = installation.recorder.history(&subject.uid).pods;
    let work = |pod: &String| installation.state.join("node/kubelet/pods").join(pod);
    let is_left = async || pods.iter().any(|pod| work(pod).exists());
    if soon("no work files").until(is_left, |left| !left).await.is_err() {
        violations.push("work files on the node".into());
    }
    violations
}

/// Waits until captured holds no capture. Only a reservation may take longer than [`SOON`]: that of a job which was
/// deleted before its pod ran counts as a capture until it expires.
async fn wait_for_no_capture(installation: &Installation) -> Result<()> {
    let counts = async || installation.open_and_expired().await;
    let is_idle = |counts: &Result<(u64, u64)>| matches!(counts, Ok((0, _)));
    let idle = || soon("captured holds no capture");
    if idle().until(counts, is_idle).await.is_ok() {
        return Ok(());
    }
    let (open, expired_before) = counts().await?;
    let (_, expired) = idle()
        .within(Duration::from_millis(MAX_RESERVATION_MS))
        .until(counts, is_idle)
        .await??;
    let reservations = expired.saturating_sub(expired_before);
    ensure!(
        reservations >= open,
        "captured held {open} captures for over {SOON:?}, and only {reservations} were reservations"
    );
    Ok(())
}

/// Checks that node and store hold nothing while no capture runs.
pub async fn check_leaks(installation: &Installation) -> Vec<String> {
    let mut violations = Vec::new();
    let closed = wait_for_no_capture(installation).await;
    violations.extend(closed.err().map(|error| error.to_string()));
    let parts = installation.store_root.join(".sgwtmp/multipart");
    let left = files_below(&parts);
    if !left.is_empty() {
        violations.push(format!("parts of uploads: {left:?}"));
    }
    violations
}

/// Runs `trawlctl audit verify` on the whole ledger with read-only credentials.
pub async fn check_ledger(installation: &Installation) -> Option<String> {
    let verify = async {
        let credentials = Path::new(&var("S3_CREDENTIALS")?).join("auditor");
        let out = Command::new(&installation.cluster.trawlctl)
            .args(["audit", "verify", "--bucket", "trawl-ledger"])
            .args(["--endpoint", &var("S3_ENDPOINT")?, "--ca", &var("S3_CA")?])
            .arg("--credentials-dir")
            .arg(credentials)
            .output()
            .await?;
        println!("{}", String::from_utf8_lossy(&out.stdout).trim_end());
        anyhow::ensure!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        Ok(())
    };
    let found: Result<()> = verify.await;
    found.err().map(|error| format!("the ledger: {error:#}"))
}

/// Phases without a record of an allowed transition.
fn missing_records(installation: &Installation, subject: &Subject, phases: &[JobPhase]) -> Vec<String> {
    let records: Vec<serde_json::Value> =
        files_below(&installation.state.join("s3/data/trawl-ledger/audit/v1/records"))
            .iter()
            .filter_map(|file| serde_json::from_slice(&fs::read(file).ok()?).ok())
            .filter(|record: &serde_json::Value| record["resource"]["uid"] == subject.uid.as_str())
            .collect();
    let allowed = |phase: &JobPhase| {
        let to = format!("-> {phase:?}");
        records.iter().any(|record| {
            record["action"] == "capturejob.transition"
                && record["decision"] == "allowed"
                && record["message"]
                    .as_str()
                    .is_some_and(|message| message.contains(&to))
        })
    };
    phases
        .iter()
        .filter(|phase| !allowed(phase))
        .map(|phase| format!("no record of the transition to {phase:?}"))
        .collect()
}

/// Where the store keeps a capture and its manifest on this machine's disk.
pub fn folder(installation: &Installation, uid: &str) -> PathBuf {
    installation
        .store_root
        .join(format!("captures/{NAMESPACE}/{uid}"))
}

/// Files of a capture on the disk of the S3 server, with old versions and delete markers.
async fn left_in_store(installation: &Installation, uid: &str) -> Vec<PathBuf> {
    let of_uid = || {
        let versions = installation.state.join("s3/versions");
        let mut all = files_below(&folder(installation, uid));
        all.extend(
            files_below(&versions)
                .into_iter()
                .filter(|p| p.to_string_lossy().contains(uid)),
        );
        all
    };
    let _ = soon("no files").until(async || of_uid(), Vec::is_empty).await;
    of_uid()
}

fn soon(what: &str) -> Wait<'_> {
    Wait::new(what).within(SOON).every(Duration::from_millis(200))
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for entry in entries.flatten() {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => found.extend(files_below(&entry.path())),
            _ => found.push(entry.path()),
        }
    }
    found
}
