//! `trawlctl capture handover`, and its button: gathers all that is known of one record into one archive.

mod contents;
pub(crate) mod documents;
mod source;

use jiff::Timestamp;
use trawl_api::{CaptureJob, NetworkTap};
use trawl_client::cli::{ClusterArgs, GatewayArgs, HandoverArgs};
use trawl_client::connect::{Cluster, api_failure};
use trawl_client::download::{PartFile, TokenSource, refuse_existing};
use trawl_client::handover::Part;
use trawl_client::progress::Progress;
use trawl_client::search::completeness::{self, SearchOutcome};
use trawl_client::search::packets::PacketJudge;
use trawl_client::search::timeline::RecordTimeline;
use trawl_client::search::{self, unknown_id};
use trawl_client::{Failure, output, resource};
use trawl_search::answer::Context;
use trawl_search::filter::Id;
use trawl_view::Caveats;

use crate::download::Downloader;
use crate::ledger::Ledger;
use crate::pages::evidence;
use crate::{cut, report};
use contents::Contents;
use source::CaptureRequest;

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

/// Finds the capture that has the most of a record's flow, or makes a temporary one. Prints what the capture may lack.
pub async fn capture_for_transcript(
    cluster: &Cluster,
    args: &GatewayArgs,
    tokens: &TokenSource,
    id: Id,
) -> Result<(CaptureJob, Context), Failure> {
    let (connected, namespace) = (cluster.connect().await?, &cluster.namespace);
    let gateway = search::Client::new(&args.route, tokens, Some(cluster), namespace).await?;
    let context = gateway.context(id).await?.ok_or_else(|| unknown_id(id))?;
    let request = CaptureRequest {
        cluster: &connected,
        id,
        nonce: cut::new_nonce(),
        is_for_transcript: true,
    };
    let show: output::Show = |line| {
        output::note(line);
        Ok(())
    };
    let taps = list_taps(&connected.client, namespace).await?;
    let (job, warnings) = request.capture(&gateway, &context, &taps, show).await?;
    output::warn(warnings);
    Ok((job, context))
}

async fn list_taps(client: &kube::Client, namespace: &str) -> Result<Vec<NetworkTap>, Failure> {
    let taps = resource::all(client, namespace).await;
    taps.map_err(|error| api_failure("cannot list the taps", namespace, &error))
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
        let connected = cluster.connect().await?;
        let taps = list_taps(&connected.client, &cluster.namespace).await?;
        // An archived alert can be handed over without a search engine.
        let (timeline, mut warnings) = match RecordTimeline::fetch(&gateway, &context, None).await {
            Ok(timeline) => (timeline, Vec::new()),
            Err(failure) => (None, vec![format!("the handover has no timeline: {failure}")]),
        };
        let request = CaptureRequest {
            cluster: &connected,
            id: *id,
            nonce: self.nonce,
            is_for_transcript: false,
        };
        let (job, planned) = request.capture(&gateway, &context, &taps, show).await?;
        let files = self.downloader.all(cluster, &job, &Progress::hidden()).await?;
        evidence::check(Some(&job), &files.view)?;
        let now = Timestamp::now();
        let of_file = files.view.caveats();
        warnings.extend(planned.into_iter().chain(of_file.warnings));
        if job.is_temporary() {
            warnings.push("the capture is a temporary one, so Trawl will soon have no copy of it".into());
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
                platform: cluster.platform(),
                filter,
                coverage,
                taps: Some(&taps),
                is_empty: false,
                now,
            }));
            let captures = trawl_client::capture::states(cluster, timeline.packets()).await;
            let judge = PacketJudge {
                files: None,
                index: timeline.packets(),
                taps: Some(&taps),
                captures: captures.as_ref(),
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
        let caveats = Caveats { warnings, ..of_file };
        documents.extend([
            (
                Part::Readme,
                documents::readme(&context.observation, &caveats).into(),
            ),
            (
                Part::Report,
                report::render(Some((&job, cluster.platform())), &files.view, self.ledger)
                    .await?
                    .into(),
            ),
            (Part::Manifest, files.manifest),
        ]);
        documents.sort_by_key(|(part, _)| *part);
        caveats.lines().try_for_each(|line| show(&line))?;
        Ok(Contents {
            id: *id,
            documents,
            capture: files.file,
            caveats,
        })
    }
}
