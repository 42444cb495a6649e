//! Plans the manual capture that cuts the flow of an observation from the archive or the history of its tap.

mod archive;
mod caveats;
mod event;
mod reach;
mod related;
mod size;
mod sources;
#[cfg(test)]
mod tests;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::api::ObjectMeta;
use trawl_api::limits::{PRE_TRIGGER, RETENTION};
use trawl_api::names::{FLOW_ANNOTATION, OBSERVATION_ANNOTATION, TEMPORARY_ANNOTATION};
use trawl_api::{ByteSize, CaptureJob, CaptureJobSpec, GoDuration, LocalRef, NetworkTap, RequestType};
use trawl_events::details::{Connection, Details};
use trawl_events::observation::Flow;
use trawl_events::{AddresslessAlert, Observation};
use trawl_policy::flow_filter;
use trawl_search::answer::Context;
use trawl_search::delivery::Span;
use trawl_search::join;
use trawl_text::shift;

use crate::Failure;
use crate::cli::PacketSource;
use crate::search::describe::visible;
use crate::tap::report_of;

pub use reach::Reach;
pub use related::{alerts_of_flow, best_plan};
use size::FlowSize;
pub use sources::{RecordFlow, Source};

/// Covers the time until the job is created, and small differences between clocks.
const MARGIN: SignedDuration = SignedDuration::from_secs(10);
/// How long before its first record a flow is taken to have begun, when no record states its start.
const ASSUMED_LEAD: SignedDuration = SignedDuration::from_secs(50);

/// A capture of one flow, and what it can contain.
#[derive(Debug)]
pub struct Plan {
    pub job: CaptureJob,
    /// Of the archive if the job is `fromArchive`, and otherwise of the history.
    pub reach: Reach,
    pub history_reach: Reach,
    /// Says `reach` to the user.
    pub verdict: String,
    /// Why the file may have other packets too, or only the start of the flow, whatever the history has.
    pub caveats: Vec<String>,
    /// Whether no record states the end of the flow.
    pub may_be_open: bool,
    /// The first known time of the flow, or the earliest that a capture can ask for.
    start: Timestamp,
}

/// What the user may choose in place of what follows from the record.
#[derive(Clone, Copy, Default)]
pub struct Overrides<'a> {
    pub node: Option<&'a str>,
    pub max_size: Option<&'a ByteSize>,
    pub source: Option<PacketSource>,
}

/// What the records say about the time of a flow.
struct FlowTimes {
    span: Span,
    /// Whether `span` begins with the first packet.
    has_start: bool,
    /// Whether `span` ends with the last packet.
    has_end: bool,
}

/// The named tap, or the tap that has archived a drop, or the tap of the record.
pub fn tap_of<'a>(
    context: &Context,
    taps: &'a [NetworkTap],
    named: Option<&str>,
) -> Result<&'a NetworkTap, Failure> {
    let archiving =
        archive::archiving_tap(context).filter(|name| taps.iter().any(|tap| tap.name_any() == *name));
    choose_tap(&context.observation, taps, named.or(archiving))
}

/// The tap of an observation. A drop of Hubble has none, and takes the only tap on its node.
fn choose_tap<'a>(
    observation: &Observation,
    taps: &'a [NetworkTap],
    named: Option<&str>,
) -> Result<&'a NetworkTap, Failure> {
    let own = Some(observation.tap.name.as_str()).filter(|name| !name.is_empty());
    if let Some(name) = named.or(own) {
        return taps
            .iter()
            .find(|tap| tap.name_any() == name)
            .ok_or_else(|| match named {
                Some(_) => Failure::new(format!("there is no tap \"{}\"", visible(name)))
                    .hint("trawlctl tap list shows them"),
                None => Failure::new(format!(
                    "the tap \"{}\" of the record no longer exists",
                    visible(name)
                ))
                .hint("if another tap saw the same traffic at that time, name it with --tap"),
            });
    }
    let node = observation.target.node.as_str();
    let on_node = Vec::from_iter(taps.iter().filter(|tap| report_of(tap, node).is_some()));
    let node = visible(node);
    match on_node[..] {
        [tap] => Ok(tap),
        [] => Err(Failure::new(format!(
            "the record does not come from a tap, and no tap is on its node {node}"
        ))
        .hint("only a tap keeps packets; name one that sees this traffic with --tap and --node")),
        _ => {
            let names = Vec::from_iter(on_node.iter().map(|tap| tap.name_any()));
            Err(Failure::usage(format!(
                "the record does not come from a tap, and its node {node} has {} taps",
                names.len()
            ))
            .hint(format!("choose one with --tap: {}", names.join(", "))))
        }
    }
}

/// Whether `tap` is the tap of the observation, or has a sensor on its node.
pub fn is_on_node_of(tap: &NetworkTap, observation: &Observation) -> bool {
    observation.tap.name.as_str() == tap.name_any()
        || report_of(tap, observation.target.node.as_str()).is_some()
}

/// What the history of its tap has from the time of a record on.
pub fn history_from(record: &Observation, tap: &NetworkTap, now: Timestamp) -> Reach {
    let own = connection(record);
    let times = FlowTimes {
        span: join::lifetime(record),
        has_start: true,
        has_end: own.is_some(),
    };
    reach::judge(
        record,
        &times,
        FlowSize::of(own.into_iter()),
        tap,
        record.target.node.as_str(),
        now,
    )
    .reach
}

/// Plans the capture on the node of the record. Its `preTrigger` counts from `now`, so create the job at once.
pub fn plan(context: &Context, tap: &NetworkTap, now: Timestamp) -> Result<Plan, Failure> {
    plan_with(context, tap, Overrides::default(), now)
}

/// Like [`plan`], with the choices of the user.
pub fn plan_with(
    context: &Context,
    tap: &NetworkTap,
    overrides: Overrides<'_>,
    now: Timestamp,
) -> Result<Plan, Failure> {
    let record = &context.observation;
    let node = overrides.node.unwrap_or(record.target.node.as_str());
    let flow = AddresslessAlert::of(record)
        .is_none()
        .then(|| flow(context))
        .transpose()?;
    let filter = flow.as_ref().map(|flow| filter(record, flow)).transpose()?;
    let times = flow_times(context);
    let size = FlowSize::of(with_connections(context).filter_map(connection));
    let max_size = overrides.max_size.cloned().unwrap_or_else(|| size::limit(size));
    // The clock of this machine may be behind, but it cannot be earlier than the last report.
    let now = report_of(tap, node).map_or(now, |report| now.max(report.heartbeat_time.0));
    let lead = if times.has_start {
        MARGIN
    } else {
        MARGIN + ASSUMED_LEAD
    };
    let back = now.duration_since(times.span.first).max(SignedDuration::ZERO) + lead;
    let seconds = (back.as_secs_f64().ceil() as u64).min(PRE_TRIGGER.max.as_secs());
    let duration =
        |seconds: u64| GoDuration::parse(&format!("{seconds}s")).expect("whole seconds within a day");
    let annotations = [
        Some((OBSERVATION_ANNOTATION.into(), record.id.clone())),
        flow.as_ref()
            .map(|flow| (FLOW_ANNOTATION.into(), flow.to_string())),
    ];
    let caveats = [
        flow.and_then(|flow| caveats::other_packets(&flow, &times, now)),
        caveats::too_large(size, &max_size),
    ];
    let mut spec = CaptureJobSpec {
        request_type: RequestType::Manual,
        tap_ref: LocalRef::new(tap.name_any()),
        target_node: Some(node.into()),
        filter,
        filter_tunnels: Some(true),
        duration: duration(1),
        snaplen: 0,
        max_size,
        pre_trigger: Some(duration(seconds)),
        retention: None,
        policy_ref: None,
        trigger: None,
        deduplication_key: None,
        start_time: None,
        for_event: None,
        from_archive: None,
        with_context: None,
        exclude_from_context: None,
        other_flows_pre_trigger: None,
    };
    let unnamed = event::name_in(&mut spec, record).err();
    let metadata = ObjectMeta {
        generate_name: Some("manual-".into()),
        annotations: Some(annotations.into_iter().flatten().collect()),
        ..ObjectMeta::default()
    };
    let verdict = reach::judge(record, &times, size, tap, node, now);
    let history = Plan {
        job: CaptureJob {
            metadata,
            spec,
            status: None,
        },
        reach: verdict.reach,
        history_reach: verdict.reach,
        verdict: visible(&verdict.text),
        caveats: caveats.into_iter().flatten().chain(unnamed).collect(),
        may_be_open: !times.has_end,
        start: times.span.first.max(reach::earliest_request(now)),
    };
    archive::prefer(history, context, tap, overrides, size, now)
}

impl Plan {
    /// The ID of the record that the job is filed under.
    fn record(&self) -> Option<&String> {
        self.job.annotations().get(OBSERVATION_ANNOTATION)
    }

    /// Whether the job is an export that will find the flow, or a part of the flow.
    pub fn is_known_to_be_archived(&self) -> bool {
        self.job.spec.is_from_archive() && matches!(self.reach, Reach::Whole | Reach::Part)
    }

    /// Adds the context of its event, if the job is the export of a flow.
    pub fn add_context(&mut self) {
        let spec = &mut self.job.spec;
        if spec.is_from_archive() && spec.filter.is_some() {
            spec.with_context = Some(true);
        }
    }

    /// Makes the job one that is deleted after the shortest retention.
    pub fn make_temporary(&mut self) {
        self.job.spec.retention = GoDuration::parse(RETENTION.min_text).ok();
        self.job
            .annotations_mut()
            .insert(TEMPORARY_ANNOTATION.into(), "true".into());
    }

    /// The verdict unless the source has the whole flow, and the caveats.
    pub fn warnings_beforehand(&self) -> Vec<String> {
        let verdict = (self.reach != Reach::Whole).then_some(&self.verdict);
        verdict.into_iter().chain(&self.caveats).cloned().collect()
    }

    /// What the job that the API server has created will miss although the plan has it.
    pub fn warnings(&self, created: &CaptureJob) -> Vec<String> {
        if self.job.spec.is_from_archive() {
            return Vec::new();
        }
        let back = created.spec.effective_pre_trigger();
        let begins = created
            .creation_timestamp()
            .and_then(|time| time.0.checked_sub(back).ok());
        let late = begins.filter(|begins| *begins > self.start).map(|begins| {
            format!(
                "the capture begins at {begins:.0}, after the flow: its creation was delayed, or the clock of this machine \
                 is behind; create it again"
            )
        });
        Vec::from_iter(late)
    }
}

/// The record and Zeek's records of its connection.
fn with_connections(context: &Context) -> impl Iterator<Item = &Observation> {
    let related = context.related.iter().map(|related| &related.observation);
    std::iter::once(&context.observation).chain(related.filter(|record| connection(record).is_some()))
}

fn connection(record: &Observation) -> Option<&Connection> {
    match &record.details {
        Details::Connection(connection) => Some(connection),
        _ => None,
    }
}

fn flow(context: &Context) -> Result<Flow, Failure> {
    let record = &context.observation;
    let Some(flow) = &record.flow else {
        let type_ = record.observation_type;
        return Err(Failure::new(format!(
            "this {type_} record names no flow, so its packets cannot be selected"
        ))
        .hint("choose an alert or a connection"));
    };
    // Many of Zeek's logs name no protocol, but the record of their connection does.
    Ok(Flow {
        protocol: with_connections(context).find_map(|record| record.flow.as_ref()?.protocol.clone()),
        ..flow.clone()
    })
}

fn filter(record: &Observation, flow: &Flow) -> Result<String, Failure> {
    let alert = match &record.details {
        Details::Signature(alert) => Some(alert),
        _ => None,
    };
    flow_filter(flow, alert).map_err(|_| {
        Failure::new(format!(
            "no filter selects the flow {}",
            visible(&flow.to_string())
        ))
        .hint("write one: trawlctl capture create --tap NAME --from TIME --filter 'EXPRESSION'")
    })
}

fn flow_times(context: &Context) -> FlowTimes {
    let record = &context.observation;
    let has_end = with_connections(context).any(|record| connection(record).is_some());
    let states_start = matches!(&record.details, Details::Signature(alert) if alert.flow_start.is_some());
    let mut span = join::joint_lifetime(record, with_connections(context));
    // Zeek states no duration for a connection of one packet, and an analyzer stamps packets later than the history.
    span.last = shift(span.last, SignedDuration::from_secs(1));
    FlowTimes {
        span,
        has_start: has_end || states_start,
        has_end,
    }
}
