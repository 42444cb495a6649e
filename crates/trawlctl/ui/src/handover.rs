//! `trawlctl capture handover`, and its button: gathers all that is known of one record into one archive.

mod contents;
mod documents;

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use trawl_api::{CaptureJob, NetworkTap};
use trawl_client::capture;
use trawl_client::capture::for_record::{self, Reach};
use trawl_client::cli::{ClusterArgs, HandoverArgs};
use trawl_client::connect::{Cluster, api_failure};
use trawl_client::download::{PartFile, refuse_existing};
use trawl_client::handover::Part;
use trawl_client::progress::Progress;
use trawl_client::search::completeness::{self, SearchOutcome};
use trawl_client::search::packets::PacketJudge;
use trawl_client::search::timeline::RecordTimeline;
use trawl_client::search::{self, unknown_id};
use trawl_client::{Failure, output, resource};
use trawl_search::answer::Context;
use trawl_search::filter::Id;

use crate::capture_row::CaptureRow;
use crate::download::{Downloader, has_artifact, is_past_retention};
use crate::ledger::Ledger;
use crate::pages::evidence;
use crate::record_captures::{Source, best_source, captures_of};
use crate::watch::{CacheEntry, Listing};
use crate::{cut, report};
use contents::Contents;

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
    let gathered = request.gather(output::line).await;
    if let Err(failure) = gathered.and_then(|contents| contents.write_to(&mut part)) {
        part.discard();
        return Err(failure);
    }
    part.publish()?;
    let path = args.output.display();
    output::line(&format!(
        "{path}: written; its recipient checks it with: trawlctl capture verify {path} --manifest-key KEY\n\
         send the recipient KEY, the content of its public-key.txt, in another way than the archive"
    ))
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
    /// Makes or finds a capture, downloads it, and collects the documents. `show` gets its progress, and what the handover lacks.
    pub async fn gather(&self, show: output::Show) -> Result<Contents, Failure> {
        let (Self { cluster, id, .. }, Downloader { args, tokens }) = (self, self.downloader);
        let gateway = search::Client::new(&args.route, tokens, Some(cluster), &cluster.namespace).await?;
        let context = gateway.context(*id).await?.ok_or_else(|| unknown_id(*id))?;
        let client = cluster.client().await?;
        let taps = resource::all::<NetworkTap>(&client, &cluster.namespace).await;
        let taps = taps.map_err(|error| api_failure("cannot list the taps", &cluster.namespace, &error))?;
        // An archived alert can be handed over without a search engine.
        let (timeline, mut warnings) = match RecordTimeline::fetch(&gateway, &context, None).await {
            Ok(timeline) => (timeline, Vec::new()),
            Err(failure) => (None, vec![format!("the handover has no timeline: {failure}")]),
        };
        let (job, planned) = self.capture(&client, &gateway, &context, &taps, show).await?;
        let files = self.downloader.all(cluster, &job, &Progress::hidden()).await?;
        evidence::check(Some(&job), &files.view)?;
        let now = Timestamp::now();
        warnings.extend(planned.into_iter().chain(files.view.warnings()));
        if job.is_temporary() {
            warnings
                .push("the capture is a temporary one, so the cluster will soon have no copy of it".into());
        }
        if files
            .view
            .manifest()
            .is_none_or(|manifest| manifest.context.is_none())
        {
            warnings
                .push("the capture has no context, so it may lack the other flows of the timeline".into());
        }
        let mut documents = documents::of_records(&context, timeline.as_ref());
        if let Some(timeline) = &timeline {
            let (filter, coverage) = (&timeline.scope(), &timeline.answer.coverage);
            warnings.extend(timeline.limits());
            warnings.extend(completeness::warnings(&SearchOutcome {
                filter,
                coverage,
                taps: Some(&taps),
                is_empty: false,
                now,
            }));
            let judge = PacketJudge {
                index: timeline.packets(),
                taps: Some(&taps),
                captures: None,
                now,
            };
            documents.push((Part::Timeline, (timeline.text(&judge) + "\n").into()));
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
        Ok(Contents {
            id: *id,
            documents,
            capture: files.file,
        })
    }

    /// An export from the archive, or else the best of the existing captures and a cut from the history; and what it lacks.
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
        let reach = plan.as_ref().ok().map(|plan| plan.reach);
        // A new export has more of the context than an earlier one.
        if !plan.as_ref().is_ok_and(for_record::Plan::is_known_to_be_archived)
            && let Some(name) = existing_capture(client, namespace, context, reach).await?
        {
            let mut job = resource::get(client, namespace, &name).await?;
            if !has_artifact(&job, Timestamp::now()) {
                job = wait_for_capture(client, namespace, &name, show).await?;
            }
            let warning = format!(
                "the packets are those of the earlier capture {name}, so later ones of the flow are missing"
            );
            return Ok((job, vec![warning]));
        }
        let (mut plan, name) = (plan?, cut::job_name("handover", self.id, self.nonce));
        // Without a stored context, the flow history may still have one.
        plan.add_context();
        let warnings = cut::submit(client.clone(), namespace, plan, &name).await?;
        Ok((wait_for_capture(client, namespace, &name, show).await?, warnings))
    }
}

/// The name of a capture that is better than a new one with this reach.
async fn existing_capture(
    client: &kube::Client,
    namespace: &str,
    context: &Context,
    new: Option<Reach>,
) -> Result<Option<String>, Failure> {
    let (mut items, now) = (Vec::new(), Timestamp::now());
    let add = |job: CaptureJob| {
        // The flow may have grown since an earlier request, or that had other limits.
        let is_wanted = job.spec.policy_ref.is_some() || new != Some(Reach::Whole);
        items.extend(
            (is_wanted && !is_past_retention(&job, now)).then(|| Arc::new(CaptureRow::new(job, None, now))),
        );
    };
    let listed = resource::for_each(client, namespace, "", add).await;
    listed.map_err(|error| api_failure("cannot list the captures", namespace, &error))?;
    let listing = Listing {
        items,
        total_while_loading: None,
    };
    Ok(
        match best_source(captures_of(&listing, context), &context.observation, new) {
            Some(Source::Existing(row)) => Some(row.name.clone()),
            Some(Source::New) | None => None,
        },
    )
}

async fn wait_for_capture(
    client: &kube::Client,
    namespace: &str,
    name: &str,
    show: output::Show,
) -> Result<CaptureJob, Failure> {
    let followed =
        tokio::time::timeout(CAPTURE_TIMEOUT, capture::follow(client, namespace, name, show)).await;
    followed.map_err(|_| {
        Failure::new(format!("the capture {name} has not ended"))
            .hint(format!("see why: trawlctl capture describe {name}"))
    })??;
    resource::get(client, namespace, name).await
}
