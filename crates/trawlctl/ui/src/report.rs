//! `trawlctl capture report`: the page of a capture as one file.

use std::path::Path;

use jiff::Timestamp;
use trawl_api::CaptureJob;
use trawl_view::View;

use super::download::Downloader;
use super::ledger::{Ledger, RecordFilter, Records};
use super::pages::evidence::{self, Evidence};
use super::pages::report;
use trawl_client::cli::{ClusterArgs, ReportArgs};
use trawl_client::connect::Cluster;
use trawl_client::download::{refuse_existing, write_new};
use trawl_client::progress::Progress;
use trawl_client::trust::Trust;
use trawl_client::{Failure, Platform, output, resource, view};

/// Writes the report. A damaged file gets one that says so, and is a failure all the same.
pub async fn run(cluster_args: &ClusterArgs, args: ReportArgs) -> Result<(), Failure> {
    args.tunnel_ports.configure();
    refuse_existing("--output", &args.output)?;
    let ledger = Ledger::open(&args.ledger)?;
    let is_file = args.capture.contains('/') || view::is_capture_name(Path::new(&args.capture));
    let (job, view) = match is_file {
        true => (None, read_file(cluster_args, &args).await?),
        false => download(cluster_args, &args)
            .await
            .map(|(job, platform, view)| (Some((job, platform)), view))?,
    };
    let job = job.as_ref().map(|(job, platform)| (job, *platform));
    write_new(&args.output, render(job, &view, &ledger).await?.as_bytes())?;
    let result = evidence::check(job.map(|(job, _)| job), &view);
    let checked = match view.signature() {
        _ if result.is_err() => "VERIFICATION FAILED".into(),
        Some(check) => check.to_string(),
        None => "no manifest, so nothing was compared".into(),
    };
    output::line(&format!(
        "{}: report on sha256 {}; {checked}",
        args.output.display(),
        view.measured().sha256
    ))?;
    result
}

/// The report, with the records that the ledger has now. Fails if they cannot be read.
pub(super) async fn render(
    job: Option<(&CaptureJob, Platform)>,
    view: &View,
    ledger: &Ledger,
) -> Result<String, Failure> {
    let (job, platform) = job.unzip();
    let records = audit_records(job, view, ledger).await?;
    let evidence = Evidence {
        job,
        platform,
        view: Some(view),
        records: &records,
        now: Timestamp::now(),
        has_links: false,
    };
    Ok(report::document(&evidence, view).0)
}

/// What the ledger has on a capture.
pub(super) async fn audit_records(
    job: Option<&CaptureJob>,
    view: &View,
    ledger: &Ledger,
) -> Result<Records, Failure> {
    let filter = job
        .map(RecordFilter::of_job)
        .or_else(|| view.manifest().map(RecordFilter::of_manifest));
    match ledger.clone().read(filter, None).await {
        Records::Failed(failure, _) => Err(failure),
        records => Ok(records),
    }
}

async fn read_file(cluster_args: &ClusterArgs, args: &ReportArgs) -> Result<View, Failure> {
    let (file, trust) = (
        Path::new(&args.capture),
        Trust::required(&args.gateway.trust, cluster_args)?,
    );
    let manifest = view::load_manifest(file, args.manifest.as_deref(), &trust).await?;
    view::read(file, manifest, &Progress::bytes("reading"))
}

async fn download(
    cluster_args: &ClusterArgs,
    args: &ReportArgs,
) -> Result<(CaptureJob, Platform, View), Failure> {
    let name = &args.capture;
    if args.manifest.is_some() {
        return Err(
            Failure::usage(format!("--manifest: {name} is the name of a capture"))
                .hint(format!("write a file as ./{name}")),
        );
    }
    let cluster = Cluster::load(cluster_args)?;
    let downloader = Downloader::new(args.gateway.clone())?;
    let job = resource::get(&cluster.connect().await?, name).await?;
    let (view, _) = downloader
        .view(&cluster, &job, &Progress::bytes("downloading"))
        .await?;
    Ok((job, cluster.platform(), view))
}
