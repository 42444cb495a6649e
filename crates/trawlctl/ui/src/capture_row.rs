//! What the list keeps of each capture: a fraction of the object.

mod search;

use std::cmp::Reverse;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Api, Client, ResourceExt};
use trawl_api::names::{EVENT_ID_ANNOTATION, FLOW_ANNOTATION, OBSERVATION_ANNOTATION, REQUESTER_ANNOTATION};
use trawl_api::{
    CaptureJob, ConditionType, FlowSnapshot, ImmutablePolicyReference, JobPhase, adopted_uid, conditions,
};
use trawl_policy::drill;

use super::flow_search::FlowSearch;
use super::pages::captures::row_text;
use super::watch::{CacheEntry, Preview};
use search::SearchIndex;
use trawl_client::capture::{CaptureSummary, event_of, flow_in_context, is_empty, list_warning, waiting_for};
use trawl_client::search::describe::visible;
use trawl_client::search::packets::CaptureState;

/// Captures on one page.
pub const PAGE_SIZE: usize = 25;
/// Objects that are read at the same time for the first page.
const CONCURRENT_READS: usize = 8;

pub struct CaptureRow {
    pub name: String,
    pub resource_version: Option<String>,
    pub created: Timestamp,
    pub tap: String,
    pub requester: Option<String>,
    pub policy: Option<ImmutablePolicyReference>,
    pub is_drill: bool,
    pub is_temporary: bool,
    /// The flow that the capture is filed under.
    pub flow: Option<String>,
    pub why: String,
    pub filter: Option<String>,
    /// Of the event or the request.
    pub trigger_time: Timestamp,
    /// The requested window around it, in words.
    pub window: String,
    pub size: Option<u64>,
    pub phase: Option<JobPhase>,
    /// Why it has Failed, or is still Pending.
    pub reason: Option<String>,
    /// Says that the file lacks, or may lack, packets of its event or window.
    pub warning: Option<Box<Condition>>,
    /// Whether it is Completed without a packet.
    pub is_empty: bool,
    /// What the switch lost.
    pub mirror: Option<Box<Condition>>,
    pub summary: CaptureSummary,
    pub state: CaptureState,
    index: SearchIndex,
}

impl CacheEntry for CaptureRow {
    type Object = CaptureJob;

    fn new(job: CaptureJob, _previous: Option<&Self>, now: Timestamp) -> Self {
        let (name, why, created) = (job.name_any(), why(&job), created(&job));
        let (requester, is_drill) = (
            job.annotations().get(REQUESTER_ANNOTATION).cloned(),
            drill::is_drill(&job),
        );
        let (summary, is_in_context) = (CaptureSummary::of(&job, now), flow_in_context(&job).is_some());
        let stated_flow = job
            .annotations()
            .get(FLOW_ANNOTATION)
            .map(|flow| visible(flow).replace(" -> ", " → "));
        let ids = [EVENT_ID_ANNOTATION, OBSERVATION_ANNOTATION]
            .map(|name| job.annotations().get(name)?.parse().ok());
        let fingerprint = event_of(&job.spec).map(|event| event.fingerprint.clone());
        let (spec, status) = (job.spec, job.status.unwrap_or_default());
        let is_from_archive = spec.is_from_archive();
        // The event and the filter of such a capture are those of the alert, and not of the kept flow.
        let event_flow = event_of(&spec)
            .filter(|_| !is_in_context)
            .and_then(|event| event.flow.as_ref());
        let flow = event_flow.and_then(describe_flow).or(stated_flow);
        let filter = spec
            .filter
            .clone()
            .filter(|text| !text.is_empty() && !is_in_context);
        let policy = spec.policy_ref.clone();
        let failure = status.failure.as_ref().map(|failure| failure.reason.to_string());
        let reason = failure.or_else(|| Some(waiting_for(&status)?.reason.clone()));
        let warning = list_warning(&status).cloned().map(Box::new);
        let is_empty = is_empty(&status);

        let moment = spec
            .trigger
            .as_ref()
            .or(spec.for_event.as_deref().filter(|_| is_from_archive))
            .map(|trigger| &trigger.event_time)
            .or(spec.effective_start_time())
            .or(status.requested_at.as_ref());
        let trigger_time = moment.map_or(created, |time| time.0);
        let before = spec
            .pre_trigger
            .map(|time| format!("{time} before, "))
            .unwrap_or_default();
        let window = match is_from_archive {
            true if is_in_context => "the context of an alert, from the archive".into(),
            true if summary.has_context => "its flow and context, from the archive".into(),
            true => "its flow, from the archive".into(),
            false => format!("{before}{} after", spec.duration),
        };
        let time = format!("{trigger_time} {trigger_time:.0}");
        let unshown = [
            Some(time.as_str()),
            spec.target_node.as_deref(),
            requester.as_deref(),
            filter.as_deref(),
            status.sha256.as_deref(),
        ];
        let unshown = Vec::from_iter(unshown.into_iter().flatten()).join(" ");
        let mut row = Self {
            trigger_time,
            window,
            resource_version: job.metadata.resource_version,
            tap: spec.tap_ref.name,
            filter,
            size: status.size_bytes.and_then(|size| size.try_into().ok()),
            phase: status.phase,
            mirror: conditions::find(&status.conditions, ConditionType::MirrorComplete)
                .cloned()
                .map(Box::new),
            name,
            created,
            requester,
            policy,
            is_drill,
            is_temporary: summary.is_temporary,
            flow,
            why,
            reason,
            warning,
            is_empty,
            summary,
            state: CaptureState::of(&status),
            index: SearchIndex::default(),
        };
        let text = format!("{} {unshown}", row_text(&row));
        let ids = ids.into_iter().flatten().collect();
        row.index = SearchIndex::new(&row.name, &text, row.flow.as_deref(), ids, fingerprint);
        row
    }

    /// The newest captures and the newest of those in progress. A list of 10,000 whole objects takes many seconds.
    async fn preview(client: &Client, namespace: &str) -> kube::Result<Option<Preview<CaptureJob>>> {
        let mut all = trawl_client::capture::summaries(client, namespace, "").await?;
        if all.len() <= PAGE_SIZE {
            return Ok(None);
        }
        all.sort_by_key(|job| Reverse(created(job)));
        let running = all[PAGE_SIZE..]
            .iter()
            .filter(|job| is_in_progress(job.status.as_ref().and_then(|status| status.phase)));
        let names = Vec::from_iter(
            all[..PAGE_SIZE]
                .iter()
                .chain(running.take(PAGE_SIZE))
                .map(ResourceExt::name_any),
        );
        let api = &Api::<CaptureJob>::namespaced(client.clone(), namespace);
        let reads = stream::iter(names).map(|name| async move { api.get_opt(&name).await });
        // Without the permission to get jobs, there is no preview.
        let jobs: Option<Vec<_>> = reads.buffer_unordered(CONCURRENT_READS).try_collect().await.ok();
        Ok(jobs.map(|jobs| Preview {
            objects: jobs.into_iter().flatten().collect(),
            total: all.len(),
        }))
    }
}

impl CaptureRow {
    pub fn matches(&self, search: &FlowSearch) -> bool {
        self.index.matches(search)
    }
}

fn describe_flow(flow: &FlowSnapshot) -> Option<String> {
    let end = |address: &Option<String>, port: Option<i32>| {
        let address = address.as_ref()?;
        Some(match port {
            Some(port) if address.contains(':') => format!("[{address}]:{port}"),
            Some(port) => format!("{address}:{port}"),
            None => address.clone(),
        })
    };
    let (source, destination) = (
        end(&flow.source_ip, flow.source_port)?,
        end(&flow.destination_ip, flow.destination_port)?,
    );
    let protocol = flow.protocol.as_deref().unwrap_or_default().to_lowercase();
    Some(format!("{protocol} {source} → {destination}").trim_start().into())
}

pub fn is_in_progress(phase: Option<JobPhase>) -> bool {
    !phase.is_some_and(JobPhase::is_terminal)
}

pub fn created(job: &CaptureJob) -> Timestamp {
    job.creation_timestamp().map(|time| time.0).unwrap_or_default()
}

/// The cause of a capture in a few words.
pub fn why(job: &CaptureJob) -> String {
    let prefix = if job.spec.trigger.is_some() {
        ""
    } else {
        "On request. "
    };
    match event_of(&job.spec).map(|trigger| (&trigger.suricata, &trigger.hubble)) {
        _ if drill::is_drill(job) => "Drill".into(),
        _ if flow_in_context(job).is_some() => "On request, for a record".into(),
        Some((Some(alert), _)) => format!(
            "{prefix}Alert {}: {}",
            alert.rule_id,
            alert.message.as_deref().unwrap_or("no message")
        ),
        Some((_, Some(drop))) => format!("{prefix}Dropped flow: {}", drop.drop_reason),
        _ if adopted_uid(&job.metadata).is_some() => "Adopted from the store".into(),
        _ if job.annotations().contains_key(OBSERVATION_ANNOTATION) => "On request, for a record".into(),
        _ => "On request".into(),
    }
}
