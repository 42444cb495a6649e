//! `trawlctl capture handover`, and its button: gathers all that is known of one record into one archive.

mod documents;

use std::fs::File;
use std::io::{self, BufWriter, Read, Seek};
use std::time::Duration;

use jiff::Timestamp;
use kube::Api;
use trawl_api::{CaptureJob, NetworkTap};
use trawl_client::capture::{self, for_record};
use trawl_client::cli::{ClusterArgs, HandoverArgs};
use trawl_client::connect::{Cluster, api_failure};
use trawl_client::download::{PartFile, refuse_existing};
use trawl_client::handover::{self, Part};
use trawl_client::progress::Progress;
use trawl_client::search::completeness::{self, SearchOutcome};
use trawl_client::search::packets::PacketJudge;
use trawl_client::search::timeline::Around;
use trawl_client::search::{self, unknown_id};
use trawl_client::{Failure, output, resource};
use trawl_search::answer::Context;
use trawl_search::filter::Id;

use crate::download::{Downloader, has_artifact};
use crate::ledger::Ledger;
use crate::pages::evidence;
use crate::{cut, report};

/// Longer than a capture may wait for its pod.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(300);

pub async fn run(cluster_args: &ClusterArgs, args: HandoverArgs) -> Result<(), Failure> {
    refuse_existing("--output", &args.output)?;
    let (cluster, ledger) = (Cluster::load(cluster_args)?, Ledger::open(&args.ledger)?);
    let downloader = Downloader::new(args.gateway)?;
    // First, so that a wrong path costs no capture.
    let mut part = PartFile::open(&args.output)?;
    let request = Handover {
        cluster: &cluster,
        downloader: &downloader,
        ledger: &ledger,
        id: args.id,
        nonce: cut::new_nonce(),
    };
    if let Err(failure) = request
        .archive(output::line)
        .await
        .and_then(|archive| copy(archive, &mut part))
    {
        part.discard();
        return Err(failure);
    }
    part.publish()?;
    let path = args.output.display();
    output::line(&format!(
        "{path}: written; its recipient checks it with: trawlctl capture verify {path}"
    ))
}

fn copy(mut archive: File, part: &mut PartFile) -> Result<(), Failure> {
    part.restart()?;
    let mut buffer = vec![0; 256 << 10];
    loop {
        match archive.read(&mut buffer).map_err(temporary_file_failure)? {
            0 => return Ok(()),
            count => part.append(&buffer[..count])?,
        }
    }
}

fn temporary_file_failure(error: io::Error) -> Failure {
    Failure::new(format!("cannot use a temporary file: {error}"))
        .hint("set TMPDIR to a directory with space for the capture")
}

pub(crate) struct Handover<'a> {
    pub cluster: &'a Cluster,
    pub downloader: &'a Downloader,
    pub ledger: &'a Ledger,
    pub id: Id,
    /// As for [`cut::job_name`].
    pub nonce: u32,
}

impl Handover<'_> {
    /// The archive, in a temporary file. `show` gets the progress of the capture, and what the archive lacks.
    pub async fn archive(&self, show: output::Show) -> Result<File, Failure> {
        let (Self { cluster, id, .. }, Downloader { args, tokens }) = (self, self.downloader);
        let gateway = search::Client::new(args, tokens, Some(cluster), &cluster.namespace).await?;
        let context = gateway.context(*id).await?.ok_or_else(|| unknown_id(*id))?;
        let client = cluster.client().await?;
        let taps = resource::all::<NetworkTap>(&client, &cluster.namespace).await;
        let taps = taps.map_err(|error| api_failure("cannot list the taps", &cluster.namespace, &error))?;
        // An archived alert can be handed over without a search engine.
        let (around, mut warnings) = match Around::fetch(&gateway, &context, None).await {
            Ok(around) => (around, Vec::new()),
            Err(failure) => (None, vec![format!("the archive has no timeline: {failure}")]),
        };
        let (job, planned) = self.capture(&client, &gateway, &context, &taps, show).await?;
        let mut files = self.downloader.all(cluster, &job, &Progress::hidden()).await?;
        evidence::check(Some(&job), &files.view)?;
        let now = Timestamp::now();
        warnings.extend(planned.into_iter().chain(files.view.warnings()));
        if files
            .view
            .manifest()
            .is_none_or(|manifest| manifest.context.is_none())
        {
            warnings
                .push("the capture has no context, so it may lack the other flows of the timeline".into());
        }
        let mut documents = documents::of_records(&context, around.as_ref());
        if let Some(around) = &around {
            let (filter, coverage) = (&around.scope(), &around.timeline.coverage);
            warnings.extend(around.limits());
            warnings.extend(completeness::warnings(&SearchOutcome {
                filter,
                coverage,
                taps: Some(&taps),
                is_empty: false,
                now,
            }));
            let judge = PacketJudge {
                index: around.packets(),
                taps: Some(&taps),
                captures: None,
                now,
            };
            documents.push((Part::Timeline, (around.text(&judge) + "\n").into()));
        }
        let signature = files
            .view
            .manifest()
            .and_then(|manifest| manifest.signature.as_ref());
        documents.extend(
            signature.map(|signature| (Part::PublicKey, format!("{}\n", signature.public_key).into())),
        );
        documents.extend(files.annex.map(|annex| (Part::Annex, annex)));
        documents.extend([
            (
                Part::Readme,
                documents::readme(&context.observation, &warnings).into(),
            ),
            (
                Part::Report,
                report::render(Some(&job), &files.view, self.ledger).await?.into(),
            ),
            (Part::Manifest, files.manifest),
        ]);
        documents.sort_by_key(|(part, _)| *part);
        warnings
            .iter()
            .try_for_each(|warning| show(&format!("warning: {warning}")))?;
        let written = tokio::task::block_in_place(|| {
            let mut archive = tempfile::tempfile()?;
            files.file.rewind()?;
            handover::write(*id, &documents, &files.file, now, BufWriter::new(&archive))?;
            archive.rewind().map(|()| archive)
        });
        written.map_err(temporary_file_failure)
    }

    /// An export from the archive, or else the capture of a policy, or else a cut from the history; and what it lacks.
    async fn capture(
        &self,
        client: &kube::Client,
        gateway: &search::Client<'_>,
        context: &Context,
        taps: &[NetworkTap],
        show: output::Show,
    ) -> Result<(CaptureJob, Vec<String>), Failure> {
        let namespace = &self.cluster.namespace;
        let plan = |context: &Context| {
            for_record::plan(
                context,
                for_record::tap_of(context, taps, None)?,
                Timestamp::now(),
            )
        };
        let plan = for_record::best_plan(context, None, plan, |id| gateway.context(id)).await;
        if !plan.as_ref().is_ok_and(|plan| plan.job.spec.is_from_archive())
            && let Some(name) = context
                .packets
                .get(&context.observation.id)
                .and_then(|stored| stored.captures.first())
            && trawl_api::validation::is_subdomain(name.as_str())
            && let Ok(job) = Api::<CaptureJob>::namespaced(client.clone(), namespace)
                .get(name.as_str())
                .await
            && has_artifact(&job, Timestamp::now())
        {
            return Ok((job, Vec::new()));
        }
        let (mut plan, name) = (plan?, cut::job_name("handover", self.id, self.nonce));
        // Without a stored context, the flow history may still have one.
        let spec = &mut plan.job.spec;
        spec.with_context = (spec.is_from_archive() && context.observation.flow.is_some()).then_some(true);
        let warnings = cut::submit(client.clone(), namespace, plan, &name).await?;
        let ended =
            tokio::time::timeout(CAPTURE_TIMEOUT, capture::follow(client, namespace, &name, show)).await;
        ended.map_err(|_| {
            Failure::new(format!("the capture {name} has not ended"))
                .hint(format!("see why: trawlctl capture describe {name}"))
        })??;
        Ok((resource::get(client, namespace, &name).await?, warnings))
    }
}
