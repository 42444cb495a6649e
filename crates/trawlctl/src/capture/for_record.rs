//! Plans the manual capture that cuts the flow of an observation from the history of its tap.

mod reach;
#[cfg(test)]
mod tests;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::api::ObjectMeta;
use trawl_api::limits::{MAX_SIZE, PRE_TRIGGER};
use trawl_api::names::OBSERVATION_ANNOTATION;
use trawl_api::{
    ByteSize, CaptureJob, CaptureJobSpec, GoDuration, LocalRef, NetworkTap, RequestType, TargetStatus,
};
use trawl_events::Observation;
use trawl_events::details::{Connection, Details};
use trawl_events::observation::Flow;
use trawl_lifecycle::policy::flow_filter;
use trawl_search::answer::Context;
use trawl_search::delivery::Span;
use trawl_search::join::{self, shift};

use crate::Failure;
use crate::search::describe::visible;

pub use reach::Reach;

/// Covers the time until the job is created, and small differences between clocks.
const MARGIN: SignedDuration = SignedDuration::from_secs(10);
/// How long before its first record a flow is taken to have begun, when no record states its start.
const ASSUMED_LEAD: SignedDuration = SignedDuration::from_secs(50);
/// The size limit of a flow whose size is unknown or small.
const DEFAULT_SIZE: u64 = 50 << 20;
/// Bytes of headers and pcapng block for each packet, with room for a tunnel.
const PACKET_OVERHEAD: u64 = 256;

/// A capture of one flow, and what it can contain.
#[derive(Debug)]
pub struct Plan {
    pub job: CaptureJob,
    pub reach: Reach,
    /// Says `reach` to the user.
    pub verdict: String,
    /// The first known time of the flow, or the earliest that a capture can ask for.
    start: Timestamp,
}

/// What the records say about the time of a flow.
struct FlowTimes {
    span: Span,
    /// Whether `span` begins with the first packet.
    has_start: bool,
    /// Whether `span` ends with the last packet.
    has_end: bool,
}

/// The tap of an observation. A drop of Hubble has none, and takes the only tap on its node.
pub fn choose_tap<'a>(
    observation: &Observation,
    taps: &'a [NetworkTap],
    named: Option<&str>,
) -> Result<&'a NetworkTap, Failure> {
    let own = Some(observation.tap.name.as_str()).filter(|name| !name.is_empty());
    if let Some(name) = named.or(own) {
        return taps.iter().find(|tap| tap.name_any() == name).ok_or_else(|| {
            Failure::new(format!("there is no tap \"{}\"", visible(name)))
                .hint("name a tap that sees the same traffic with --tap; trawlctl tap list shows them")
        });
    }
    let node = observation.target.node.as_str();
    let on_node = Vec::from_iter(taps.iter().filter(|tap| report_of(tap, node).is_some()));
    let node = visible(node);
    match on_node[..] {
        [tap] => Ok(tap),
        [] => Err(Failure::new(format!(
            "the record is of no tap, and no tap is on its node {node}"
        ))
        .hint("only a tap keeps packets; name one that sees this traffic with --tap and --node")),
        _ => {
            let names = Vec::from_iter(on_node.iter().map(|tap| tap.name_any()));
            Err(Failure::usage(format!(
                "the record is of no tap, and its node {node} has {} taps",
                names.len()
            ))
            .hint(format!("choose one with --tap: {}", names.join(", "))))
        }
    }
}

fn report_of<'a>(tap: &'a NetworkTap, node: &str) -> Option<&'a TargetStatus> {
    tap.status
        .as_ref()?
        .targets
        .iter()
        .find(|target| target.node_name == node)
}

/// Plans the capture on the node of the record. Its `preTrigger` counts from `now`, so create the job at once.
pub fn plan(context: &Context, tap: &NetworkTap, now: Timestamp) -> Result<Plan, Failure> {
    plan_on(context, tap, context.observation.target.node.as_str(), now)
}

/// Like [`plan`], on another node of the tap.
pub fn plan_on(context: &Context, tap: &NetworkTap, node: &str, now: Timestamp) -> Result<Plan, Failure> {
    let record = &context.observation;
    let filter = filter(context)?;
    let times = flow_times(context);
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
    let spec = CaptureJobSpec {
        request_type: RequestType::Manual,
        tap_ref: LocalRef::new(tap.name_any()),
        target_node: Some(node.into()),
        filter: Some(filter),
        filter_tunnels: Some(true),
        duration: duration(1),
        snaplen: 0,
        max_size: max_size(context),
        pre_trigger: Some(duration(seconds)),
        retention: None,
        policy_ref: None,
        trigger: None,
        deduplication_key: None,
    };
    let metadata = ObjectMeta {
        generate_name: Some("manual-".into()),
        annotations: Some([(OBSERVATION_ANNOTATION.into(), record.id.clone())].into()),
        ..ObjectMeta::default()
    };
    let verdict = reach::judge(record, &times, tap, node, now);
    Ok(Plan {
        job: CaptureJob {
            metadata,
            spec,
            status: None,
        },
        reach: verdict.reach,
        verdict: visible(&verdict.text),
        start: times.span.first.max(reach::earliest_request(now)),
    })
}

impl Plan {
    /// What the job that the API server has created will miss although the plan has it.
    pub fn warnings(&self, created: &CaptureJob) -> Vec<String> {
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
        late.into_iter()
            .chain(tunnels_warning(&self.job, created))
            .collect()
    }
}

/// An API server drops a field that its CRD lacks, and reports no error.
pub fn tunnels_warning(wanted: &CaptureJob, created: &CaptureJob) -> Option<String> {
    (wanted.spec.filter_tunnels == Some(true) && created.spec.filter_tunnels.is_none()).then(|| {
        "the CRD of this installation is older than trawlctl and has dropped spec.filterTunnels, so the capture may miss \
         packets inside tunnels"
            .into()
    })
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

fn filter(context: &Context) -> Result<String, Failure> {
    let record = &context.observation;
    let Some(flow) = &record.flow else {
        let type_ = record.observation_type;
        return Err(Failure::new(format!(
            "this {type_} record names no flow, so its packets cannot be selected"
        ))
        .hint("choose an alert or a connection"));
    };
    // Many of Zeek's logs name no protocol, but the record of their connection does.
    let flow = Flow {
        protocol: with_connections(context).find_map(|record| record.flow.as_ref()?.protocol.clone()),
        ..flow.clone()
    };
    let alert = match &record.details {
        Details::Signature(alert) => Some(alert),
        _ => None,
    };
    flow_filter(&flow, alert).map_err(|_| {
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
    let mut span = with_connections(context)
        .map(join::lifetime)
        .fold(join::lifetime(record), Span::union);
    // Zeek states no duration for a connection of one packet, and an analyzer stamps packets later than the history.
    span.last = shift(span.last, SignedDuration::from_secs(1));
    FlowTimes {
        span,
        has_start: has_end || states_start,
        has_end,
    }
}

/// Twice what Zeek has counted, since a mirror can deliver each packet twice.
fn max_size(context: &Context) -> ByteSize {
    let sum = |counts: [Option<u64>; 2]| counts.into_iter().flatten().fold(0, u64::saturating_add);
    let sizes = with_connections(context).filter_map(connection).map(|counted| {
        let packets = sum([counted.source_packets, counted.destination_packets]);
        let payload = sum([counted.source_bytes, counted.destination_bytes]);
        payload.saturating_add(packets.saturating_mul(PACKET_OVERHEAD))
    });
    let size = sizes.fold(0, u64::saturating_add).saturating_mul(2);
    let mebibytes = size.clamp(DEFAULT_SIZE, MAX_SIZE).div_ceil(1 << 20);
    ByteSize::parse(&format!("{mebibytes}Mi")).expect("a whole number of mebibytes")
}
