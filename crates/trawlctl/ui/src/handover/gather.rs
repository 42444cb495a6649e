//! Finds the records of a handover, gets a capture of each, and checks that none has a flow that is to be left out.

use std::io::{BufReader, Seek};

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::names::OBSERVATION_ANNOTATION;
use trawl_api::{CaptureJob, NetworkTap};
use trawl_client::Failure;
use trawl_client::connect::{Cluster, Connected};
use trawl_client::handover::{FlowExclusion, Remains};
use trawl_client::progress::Progress;
use trawl_client::search::completeness::{self, SearchOutcome};
use trawl_client::search::describe::visible;
use trawl_client::search::packets::PacketJudge;
use trawl_client::search::timeline::RecordTimeline;
use trawl_client::search::{self, unknown_id};
use trawl_events::Observation;
use trawl_search::answer::Context;
use trawl_search::filter::Id;
use trawl_text::counted;

use super::contents::Contents;
use super::documents::{Capture, Incident, Record};
use super::request::Request;
use super::source::{CaptureRequest, record_named, stored_job};
use super::{Show, list_taps};
use crate::download::Downloader;
use crate::ledger::Ledger;
use crate::pages::evidence;
use crate::{cut, report};

pub(super) struct Handover<'a> {
    pub cluster: &'a Cluster,
    pub downloader: &'a Downloader,
    pub ledger: &'a Ledger,
    pub request: &'a Request,
    pub show: Show<'a>,
    /// Counts the bytes of downloads. `None` shows them on standard error.
    pub progress: Option<&'a Progress>,
}

/// Where the records and their captures come from.
struct Sources<'a> {
    connected: &'a Connected,
    gateway: &'a search::Client<'a>,
    taps: &'a [NetworkTap],
}

impl Handover<'_> {
    /// Checks all items before it creates the first capture.
    pub async fn gather(&self) -> Result<Contents, Failure> {
        let (cluster, Downloader { args, tokens }) = (self.cluster, self.downloader);
        let gateway = search::Client::new(&args.route, tokens, Some(cluster), &cluster.namespace).await?;
        let connected = cluster.connect().await?;
        let (mut contexts, mut named) = (Vec::<(Id, Context)>::new(), Vec::new());
        for item in &self.request.items {
            let Some(prefix) = record_named(&connected, item).await else {
                named.push(self.named_capture(&connected, item).await?);
                continue;
            };
            (self.show)(&format!("{prefix}: searching its records"))?;
            let id = gateway.resolve(prefix).await?;
            if contexts.iter().all(|(known, _)| *known != id) {
                let context = gateway.context(id).await?.ok_or_else(|| unknown_id(id))?;
                self.refuse_own_flow(&context.observation)?;
                contexts.push((id, context));
            }
        }
        let taps = match contexts.is_empty() {
            true => Vec::new(),
            false => list_taps(&connected.client, &cluster.namespace).await?,
        };
        let sources = Sources {
            connected: &connected,
            gateway: &gateway,
            taps: &taps,
        };
        let mut incident = Incident::new(self.request, cluster.platform());
        for (id, context) in &contexts {
            let capture = self.capture_of(&sources, *id, context).await?;
            let record = Record {
                observation: context.observation.clone(),
                capture: incident.add_capture(capture),
            };
            incident.records.push(record);
        }
        for capture in named {
            incident.add_capture(capture);
        }
        for (_, context) in &contexts {
            self.add_records(&sources, context, &mut incident).await;
        }
        (self.show)("writing the report")?;
        Ok(tokio::task::block_in_place(|| incident.into_contents()))
    }

    fn refuse_own_flow(&self, record: &Observation) -> Result<(), Failure> {
        match (&self.request.exclusion, &record.flow) {
            (Some(exclusion), Some(flow)) if exclusion.matches(record) => {
                Err(Failure::usage(visible(&format!(
                    "the flows to leave out include that of the record {} itself, {flow}",
                    record.id
                )))
                .hint("name fewer flows, or do not hand that record over"))
            }
            _ => Ok(()),
        }
    }

    async fn named_capture(&self, connected: &Connected, name: &str) -> Result<Capture, Failure> {
        if !trawl_api::validation::is_subdomain(name) {
            let problem = format!("\"{}\" is neither an ID nor the name of a capture", visible(name));
            return Err(Failure::usage(problem).hint("trawlctl alerts and trawlctl capture list print them"));
        }
        let capture = self
            .download(stored_job(connected, name, self.show).await?, Vec::new())
            .await?;
        match self.remains_in(&capture)? {
            Some((exclusion, remains)) => {
                Err(cannot_exclude(&capture, remains).hint(how_to_cut(&capture, exclusion)))
            }
            None => Ok(capture),
        }
    }

    /// The best capture of the record that has none of the flows to leave out.
    async fn capture_of(&self, sources: &Sources<'_>, id: Id, context: &Context) -> Result<Capture, Failure> {
        let mut request = CaptureRequest {
            cluster: sources.connected,
            id,
            nonce: cut::new_nonce(),
            is_for_transcript: false,
            exclusion: self.request.exclusion.as_ref(),
            needs_new: false,
        };
        let mut found = request
            .capture(sources.gateway, context, sources.taps, self.show)
            .await?;
        loop {
            let (job, mut warnings) = found;
            let is_new = job.name_any() == request.new_name();
            if !job.spec.has_context() {
                warnings.push(
                    "the capture has no context, so it may lack the other flows of the timeline".into(),
                );
            }
            let capture = self.download(job, warnings).await?;
            let context_part = capture
                .files
                .view
                .manifest()
                .and_then(|manifest| manifest.context.as_ref());
            let is_filtered = context_part.is_none_or(|part| part.excluded.is_some());
            let refusal = match self.remains_in(&capture)? {
                None => return Ok(capture),
                // The sensor leaves undecoded packets out of a context, so these are of the record's own flow.
                Some((_, remains)) if is_new && is_filtered && remains.matched == 0 => return Ok(capture),
                Some((_, remains)) => cannot_exclude(&capture, remains),
            };
            if is_new || request.needs_new {
                return Err(refusal.hint(match is_filtered {
                    true => "they are in the record's own flow, or in the tunnel that carries it; name fewer flows",
                    false => "the installation is too old to leave flows out; upgrade it",
                }));
            }
            (self.show)(&format!(
                "{}: has flows to leave out, so a new capture is needed",
                capture.job.name_any()
            ))?;
            request.needs_new = true;
            let again = request
                .capture(sources.gateway, context, sources.taps, self.show)
                .await;
            found = again.map_err(|why| refusal.hint(format!("no other capture could be made: {why}")))?;
        }
    }

    async fn download(&self, job: CaptureJob, mut warnings: Vec<String>) -> Result<Capture, Failure> {
        (self.show)(&format!("{}: downloading and verifying", job.name_any()))?;
        let own_bar = Progress::bytes("downloading");
        let files = self
            .downloader
            .all(self.cluster, &job, self.progress.unwrap_or(&own_bar))
            .await?;
        evidence::check(Some(&job), &files.view)?;
        if job.is_temporary() {
            warnings.push("the capture is a temporary one, so Trawl will soon have no copy of it".into());
        }
        Ok(Capture {
            audit: report::audit_records(Some(&job), &files.view, self.ledger).await?,
            job,
            files,
            warnings,
        })
    }

    /// `None` if the capture has nothing that is to be left out.
    fn remains_in(&self, capture: &Capture) -> Result<Option<(&FlowExclusion, Remains)>, Failure> {
        let Some(exclusion) = &self.request.exclusion else {
            return Ok(None);
        };
        let mut file = &capture.files.file;
        let remains = tokio::task::block_in_place(|| {
            file.rewind()?;
            exclusion.remains_in(BufReader::new(file))
        });
        let remains = remains
            .map_err(|error| Failure::new(format!("the capture {} {error}", capture.job.name_any())))?;
        Ok((remains != Remains::default()).then_some((exclusion, remains)))
    }

    /// Adds the records of the flow, and the timeline with its records.
    async fn add_records(&self, sources: &Sources<'_>, context: &Context, incident: &mut Incident<'_>) {
        incident.add_observation(&context.observation);
        for related in &context.related {
            incident.add_observation(&related.observation);
        }
        // An archived alert can be handed over without a search engine.
        let mut timeline = match RecordTimeline::fetch(sources.gateway, context, None).await {
            Ok(Some(timeline)) => timeline,
            Ok(None) => return,
            Err(failure) => {
                let id = &context.observation.id;
                return incident.warn([format!("the handover has no timeline of {id:.8}: {failure}")]);
            }
        };
        (timeline.answer.entries).retain(|entry| incident.add_entry(entry));
        if self.request.exclusion.is_some() {
            // A name does not say in which flow it was seen.
            timeline.answer.names.clear();
        }
        let (taps, now) = (Some(sources.taps), Timestamp::now());
        incident.warn(timeline.limits());
        incident.warn(completeness::warnings(&SearchOutcome {
            platform: self.cluster.platform(),
            filter: &timeline.scope(),
            coverage: &timeline.answer.coverage,
            taps,
            is_empty: false,
            now,
        }));
        let captures = trawl_client::capture::states(self.cluster, timeline.packets()).await;
        let judge = PacketJudge {
            files: None,
            index: timeline.packets(),
            taps,
            captures: captures.as_ref(),
            now,
        };
        incident.timelines.push(timeline.text(&judge, None));
    }
}

fn cannot_exclude(capture: &Capture, remains: Remains) -> Failure {
    let packets = match remains.matched {
        0 => format!(
            "{} that cannot be decoded and may carry",
            counted(remains.undecoded, "packet")
        ),
        count => format!("{} of", counted(count, "packet")),
    };
    Failure::new(format!(
        "the capture {} has {packets} the flows to leave out, and a signed capture cannot be changed",
        capture.job.name_any()
    ))
}

/// How the user gets the packets of a stored capture without the excluded flows.
fn how_to_cut(capture: &Capture, exclusion: &FlowExclusion) -> String {
    let record = capture.job.annotations().get(OBSERVATION_ANNOTATION);
    match (
        record.and_then(|id| id.parse::<Id>().ok()),
        capture.files.view.manifest(),
    ) {
        (Some(id), _) => format!("hand over its record {id} instead, which gets a new capture"),
        (None, Some(manifest)) => {
            let own = manifest.filter.as_ref().map(|filter| format!("({filter}) and "));
            visible(&format!(
                "hand over a new capture without them: trawlctl capture create --tap {} --node {} --from {} --to {} \
                 --filter '{}not ({})'",
                manifest.tap.name,
                manifest.node,
                manifest.covered_from,
                manifest.covered_until(),
                own.unwrap_or_default(),
                exclusion.text()
            ))
        }
        (None, None) => "do not hand that capture over".into(),
    }
}
