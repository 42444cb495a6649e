//! What decisions remember of a CaptureJob.

use std::sync::OnceLock;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::find;
use trawl_api::names::TAP_UID_LABEL;
use trawl_api::{
    CaptureJob, ConditionType, FailureReason, FlowSnapshot, GoDuration, JobPhase, Outcome, Reason,
};
use trawl_events::observation::{Endpoint, Flow};
use trawl_filter::Filter;

use super::completeness::Completeness;
use super::join::Joins;
use crate::{Address, Protocol, Rule};

/// A flow, whichever of its ends sent the packet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FlowKey {
    protocol: Option<Protocol>,
    lower: Endpoint,
    higher: Endpoint,
    pub vlans: Vec<u16>,
}

impl FlowKey {
    pub fn of(flow: &Flow, vlans: Vec<u16>) -> Self {
        Self {
            protocol: flow.known_protocol(),
            lower: flow.source.min(flow.destination),
            higher: flow.source.max(flow.destination),
            vlans,
        }
    }
}

/// What the events have in common that a cooldown treats as repeats.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RepeatKey {
    pub flow: FlowKey,
    pub rule: Rule,
}

/// The bounds of a job.
#[derive(Debug)]
pub(super) struct JobBounds {
    /// Empty for all packets.
    pub filter: String,
    pub tunnel_port: Option<u16>,
    pub snaplen: i32,
    pub max_size: u64,
    pub duration: Duration,
    pub pre_trigger: Duration,
    pub others_pre_trigger: Duration,
    pub retention: Duration,
}

#[derive(Debug)]
pub(super) struct JobRecord {
    pub policy_uid: String,
    /// Unknown when the label was removed.
    pub tap_uid: Option<String>,
    pub node: Option<String>,
    pub fingerprint: String,
    pub key: RepeatKey,
    pub source: Address,
    pub event_time: Timestamp,
    pub flow_start: Option<Timestamp>,
    pub requested_at: Timestamp,
    pub bounds: JobBounds,
    pub is_active: bool,
    /// Whether it has failed, is being deleted, or lacks its event for a reason that another capture may not have.
    pub is_void: bool,
    pub failure: Option<FailureReason>,
    pub completeness: Option<Completeness>,
    pub joins: Joins,
    compiled: OnceLock<Option<Box<Filter>>>,
}

impl JobRecord {
    pub fn of(job: &CaptureJob, now: Timestamp) -> Option<Self> {
        let (spec, status) = (&job.spec, job.status.as_ref());
        let trigger = spec.trigger.as_ref()?;
        let (flow, alert) = (flow_of(trigger.flow.as_ref()?)?, trigger.suricata.as_ref());
        let vlans = alert
            .iter()
            .flat_map(|alert| &alert.vlans)
            .filter_map(|id| u16::try_from(*id).ok());
        let rule = match alert {
            Some(alert) => Rule::Signature(alert.rule_id),
            None => Rule::DropReason(trigger.hubble.as_ref()?.drop_reason.clone()),
        };
        let requested_at = status.and_then(|status| status.requested_at.as_ref());
        let labels = job.metadata.labels.as_ref();
        Some(Self {
            policy_uid: spec.policy_ref.as_ref()?.uid.clone(),
            tap_uid: labels.and_then(|labels| labels.get(TAP_UID_LABEL)).cloned(),
            node: spec.target_node.clone(),
            fingerprint: trigger.fingerprint.clone(),
            key: RepeatKey {
                flow: FlowKey::of(&flow, vlans.collect()),
                rule,
            },
            source: flow.source.ip,
            event_time: trigger.event_time.0,
            flow_start: alert.and_then(|alert| Some(alert.flow_start.as_ref()?.0)),
            requested_at: requested_at
                .or(job.metadata.creation_timestamp.as_ref())
                .map_or(now, |time| time.0),
            bounds: JobBounds {
                filter: spec.filter.clone().unwrap_or_default(),
                tunnel_port: alert.and_then(|alert| alert.tunnel_port?.try_into().ok()),
                snaplen: spec.snaplen,
                max_size: spec.max_size.bytes(),
                duration: spec.duration.get(),
                pre_trigger: spec.effective_pre_trigger(),
                others_pre_trigger: spec
                    .other_flows_pre_trigger
                    .as_ref()
                    .map_or(spec.effective_pre_trigger(), GoDuration::get),
                retention: spec.effective_retention(),
            },
            is_active: !status
                .and_then(|status| status.phase)
                .is_some_and(JobPhase::is_terminal),
            is_void: is_void(job),
            failure: status.and_then(|status| Some(status.failure.as_ref()?.reason)),
            completeness: status.and_then(Completeness::of),
            joins: Joins::default(),
            compiled: OnceLock::new(),
        })
    }

    /// Whether nothing is known against the claim that its file has, or will have, the packets of its event.
    pub fn is_sound(&self) -> bool {
        !self.is_void
            && self.node.is_some()
            && !matches!(self.completeness, Some(Completeness::Incomplete(_)))
    }

    pub fn matches(&self, frame: &[u8]) -> bool {
        let compile = || trawl_filter::compile(&self.bounds.filter).ok().map(Box::new);
        let filter = self.compiled.get_or_init(compile).as_ref();
        filter.is_some_and(|filter| filter.matches(frame, frame.len() as u32))
    }
}

fn is_void(job: &CaptureJob) -> bool {
    // The tap cannot see this flow, so each repeat would fail too, and would use up the hourly limit.
    let failure = job.status.as_ref().and_then(|status| status.failure.as_ref());
    if job.spec.target_node.is_none()
        || failure.is_some_and(|failure| failure.reason == FailureReason::FlowNotOnInterface)
    {
        return false;
    }
    job.metadata.deletion_timestamp.is_some()
        || job.status.as_ref().is_some_and(|status| {
            let verdict = find(&status.conditions, ConditionType::EventCaptured)
                .and_then(|found| Reason::from_wire(&found.reason));
            matches!(status.phase, Some(JobPhase::Failed | JobPhase::Expired))
                // A completed capture can have the failure of a repeated pod.
                || status.phase != Some(JobPhase::Completed) && status.runner_result.as_ref().is_some_and(|result| result.outcome == Outcome::Failed)
                || matches!(verdict, Some(Reason::HistoryTooShort | Reason::SizeLimitReached))
        })
}

fn flow_of(flow: &FlowSnapshot) -> Option<Flow> {
    let end = |ip: &Option<String>, port: Option<i32>| {
        Some(Endpoint::new(
            Address::parse(ip.as_ref()?).ok()?,
            port.and_then(|port| port.try_into().ok()),
        ))
    };
    let protocol = flow.protocol.as_ref().and_then(|name| Protocol::parse(name).ok());
    Some(Flow::new(
        end(&flow.source_ip, flow.source_port)?,
        end(&flow.destination_ip, flow.destination_port)?,
        protocol,
    ))
}
