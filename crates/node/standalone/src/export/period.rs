//! `export --filter`: writes the stored packets of a period, whether or not they have raised an alert.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;
use trawl_api::{CaptureJob, LocalRef, limits};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::shortfall::Class;
use trawl_config::pods::ObjectIdentity;
use trawl_control::Client;
use trawl_coverage::storage::{describe_loss, reported_loss};

use super::writer::ExportWriter;
use super::{EXIT_INCOMPLETE, EXIT_NOT_FOUND, archive_status};
use crate::directory::{ArchiveSource, name};
use crate::{ExportArgs, print};

/// The CaptureJob for the period of the flags, still without tap and node. `None` if the flags select alerts.
pub fn job(args: &ExportArgs) -> anyhow::Result<Option<CaptureJob>> {
    let Some((filter, since)) = args.filter.as_ref().zip(args.since) else {
        return Ok(None);
    };
    let length = Duration::try_from(since.duration_until(args.end(since)));
    let length = length.ok().context("--until must be later than --since")?;
    let spec = json!({
        "tapRef": {"name": ""}, "filter": filter, "filterTunnels": true, "duration": "1s",
        "maxSize": limits::MAX_SIZE.to_string(),
    });
    let name = since.strftime("period-%Y%m%dT%H%M%SZ").to_string();
    let mut job = CaptureJob::new(&name, serde_json::from_value(spec)?);
    (job.spec.set_period(Time(since), length))
        .map_err(|problem| anyhow::anyhow!("--since and --until: {problem}"))?;
    job.metadata.uid = Some(name);
    job.metadata.creation_timestamp = Some(Time(Timestamp::now()));
    Ok(Some(job))
}

/// Writes one file for each tap that has matching packets. A directory has several taps if its interface was changed.
pub async fn export(
    mut job: CaptureJob,
    source: ArchiveSource,
    args: &ExportArgs,
) -> anyhow::Result<ExitCode> {
    let (daemon, taps) = (
        Client::new(&source.socket),
        Vec::from_iter(source.taps().cloned()),
    );
    daemon
        .status()
        .await
        .context("the stored packets are unavailable")?;
    job.spec.target_node = Some(source.node.clone());
    let writer = ExportWriter::open(args, source).await?;
    let (mut empty, mut has_warning) = (Vec::new(), false);
    for tap in &taps {
        job.spec.tap_ref = LocalRef::new(tap.name.clone());
        let (recording, file) = writer.write_period(&job, tap).await?;
        has_warning |= warn_of_archive(&daemon, tap, &recording.manifest).await;
        let Some(file) = file else {
            if let Some(problem) = recording.problem {
                anyhow::bail!("{problem}");
            }
            empty.push(recording.manifest);
            continue;
        };
        let (manifest, name) = (&recording.manifest, name(&job));
        let state =
            (recording.problem).map_or_else(|| "completed".into(), |problem| format!("partial ({problem})"));
        print(&format!(
            "{name}: {state}, packets {}: {}",
            manifest.packet_count,
            file.display()
        ));
        let shortfalls = manifest.shortfalls();
        has_warning |= shortfalls.worst() > Some(Class::Expected);
        for (label, is_expected) in [("warning", false), ("note", true)] {
            let selected = shortfalls.filter(|found| (found.class() == Class::Expected) == is_expected);
            for sentence in selected.sentences() {
                print(&format!("{name}: {label}: {sentence}"));
            }
        }
    }
    if empty.len() == taps.len() {
        return report_nothing(&empty);
    }
    Ok(match has_warning {
        true => EXIT_INCOMPLETE.into(),
        false => ExitCode::SUCCESS,
    })
}

/// Names the flows of the period that the archive has lost, which a manifest does not list. Returns whether it has warned.
async fn warn_of_archive(daemon: &Client, tap: &ObjectIdentity, manifest: &Manifest) -> bool {
    // A daemon without an archive still has histories.
    let Ok(status) = archive_status(daemon, tap).await else {
        return false;
    };
    let [from_ns, until_ns] =
        [manifest.requested_from, manifest.requested_until()].map(Timestamp::as_nanosecond);
    let losses = status.losses.iter().filter(|loss| {
        i128::from(loss.period.from_ns) < until_ns && i128::from(loss.period.until_ns) > from_ns
    });
    let warnings = Vec::from_iter(
        losses
            .map(|loss| describe_loss(&reported_loss(loss)))
            .chain(status.problem),
    );
    for warning in &warnings {
        eprintln!("warning: {warning}");
    }
    !warnings.is_empty()
}

/// Says what was searched. `manifests` has one entry for each tap, and is not empty.
fn report_nothing(manifests: &[Manifest]) -> anyhow::Result<ExitCode> {
    let first = &manifests[0];
    let period = format!(
        "from {:.0} to {:.0}",
        first.requested_from,
        first.requested_until()
    );
    let taps = Vec::from_iter(manifests.iter().map(|manifest| manifest.tap.name.as_str())).join(" and ");
    ensure!(
        !manifests.iter().all(Manifest::covers_nothing),
        "no history of {taps} has the time {period}, and the archive has no matching packet of that time; trawl-standalone status shows how far back each store reaches"
    );
    for manifest in manifests {
        for sentence in manifest.shortfalls().sentences() {
            eprintln!("warning: {}: {sentence}", manifest.tap.name);
        }
    }
    let filter = first
        .filter
        .as_ref()
        .map(|filter| format!(" that matches '{filter}'"));
    eprintln!(
        "error: the histories and the archive of {taps} have no packet {period}{}; no file was written",
        filter.unwrap_or_default()
    );
    Ok(EXIT_NOT_FOUND.into())
}
