//! Which flows the policies want archived. No cooldown or hourly limit applies to them.

mod event;

use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trawl_api::{GoDuration, StoreUse, TapType, TriggerSnapshot};
pub use trawl_artifact::archive::{ArchiveOutcome, ArchiveRequest};
use trawl_artifact::trigger_flow::TriggerFlow;
use trawl_events::details::Signature;
use trawl_events::event::{Event, EventKind};
use trawl_events::observation::Flow;
use trawl_events::values::Protocol;

use crate::decide::armed_tap;
use crate::{DecisionHistory, Policy, job};

/// Begins the problem of an archive that works, but has missed the packets of a recent event.
pub const HISTORY_MISS: &str = "the history did not have the packets of a recent event";
/// A dropped packet ranks after the most severe alerts.
const DROP_SEVERITY: u8 = 2;

/// The description that is stored with an archived flow, as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchivedEvent {
    /// The id of its observation.
    pub id: String,
    pub trigger: TriggerSnapshot,
    /// Whether its packets have the IPv4 addresses in mapped form.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ipv4_mapped: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub found_later: bool,
    /// As the policy stated it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<GoDuration>,
}

/// The requests of the policies that [`Engine::select`](crate::Engine::select) has returned for an event. A policy is
/// left out when another one keeps as much for as long.
pub fn requests(event: &Event, selected: &[Arc<Policy>], history: &DecisionHistory) -> Vec<ArchiveRequest> {
    let mut requests: Vec<ArchiveRequest> = Vec::new();
    for policy in selected {
        if event.drill.is_some()
            || !policy.spec.archives_flows()
            || armed_tap(event, policy, history).is_err()
        {
            continue;
        }
        let new = request(event, policy);
        if !requests.iter().any(|other| includes(other, &new)) {
            requests.retain(|other| !includes(&new, other));
            requests.push(new);
        }
    }
    requests
}

/// The request for the hit of a hunt, whose rule no policy need name: that of the armed policy that keeps flows longest.
/// Policies that match the hit come first.
pub fn request_for_hit(event: &Event, archiving: &[Arc<Policy>]) -> Option<ArchiveRequest> {
    let armed = archiving
        .iter()
        .filter(|policy| policy.spec.armed && policy.applies_to(event));
    let best = armed.max_by_key(|policy| {
        (
            policy.mismatch(event).is_none(),
            policy.spec.effective_retention(),
        )
    });
    best.map(|policy| request(event, policy))
}

fn includes(larger: &ArchiveRequest, smaller: &ArchiveRequest) -> bool {
    larger.retention >= smaller.retention
        && larger.max_flow_bytes >= smaller.max_flow_bytes
        && larger.context_of_each_host >= smaller.context_of_each_host
        && larger.context_between_hosts >= smaller.context_between_hosts
        && (larger.snaplen == 0 || (1..=larger.snaplen).contains(&smaller.snaplen))
}

fn request(event: &Event, policy: &Policy) -> ArchiveRequest {
    let alert = match &event.kind {
        EventKind::Alert { signature, .. } => Some(signature),
        EventKind::Drop(_) => None,
    };
    let mut trigger = job::trigger_snapshot(event);
    // The recorder adds the rule to the description with what the alert has matched, as far as there is room.
    job::omit_description(&mut trigger, "suricata.rule");
    let stored = ArchivedEvent {
        id: format!("{:032x}", event.id),
        trigger,
        ipv4_mapped: alert.is_some_and(|alert| alert.ipv4_mapped == Some(true)),
        found_later: event.is_found_later(),
        retention: policy.spec.retention.clone(),
    };
    // The tags of a flow in a tunnel may be inside it.
    let untunneled = alert.filter(|alert: &&Signature| alert.tunnel_port.is_none());
    let context = stored.trigger.suricata.as_ref();
    // The sensors of a cluster get policies that state the field, so it is absent only on one machine.
    let context = context.filter(|_| policy.spec.flow_history_use(TapType::MirrorInterface) != StoreUse::Off);
    ArchiveRequest {
        context_of_each_host: context.is_some_and(|alert| alert.severity == 1),
        context_between_hosts: context.is_some_and(|alert| alert.needs_other_flows == Some(true)),
        time: event.time,
        is_late: alert.is_some_and(|alert| alert.late == Some(true)),
        flow: event.flow.as_ref().and_then(|flow| on_the_wire(flow, alert)),
        flow_start: alert.and_then(|alert| alert.flow_start),
        vlans: untunneled.into_iter().flat_map(job::vlan_ids).collect(),
        rule_id: alert.map_or(0, |alert| alert.rule_id),
        severity: alert.map_or(DROP_SEVERITY, |alert| alert.severity.level()),
        retention: policy.spec.effective_retention(),
        snaplen: policy.spec.capture.snaplen.unsigned_abs(),
        max_flow_bytes: policy.spec.effective_max_flow_bytes(),
        description: serde_json::to_string(&stored).expect("all keys are strings"),
        id: stored.id,
        fingerprint: stored.trigger.fingerprint,
    }
}

fn on_the_wire(flow: &Flow, alert: Option<&Signature>) -> Option<TriggerFlow> {
    // A protocol without a name has no ports either, and the daemon finds such flows by their hosts.
    let protocol = flow.known_protocol().or(alert.map(|_| Protocol::Other(0)))?;
    let is_mapped = alert.is_some_and(|alert| alert.ipv4_mapped == Some(true));
    // Suricata also logs two zeros for a fragment or a broken header, but keeps no flow for those.
    let zeros = alert.and_then(|alert| alert.flow_start).map(|_| [0, 0]);
    Some(TriggerFlow {
        addresses: [flow.source.ip.get(), flow.destination.ip.get()].map(|address| match address {
            IpAddr::V4(plain) if is_mapped => plain.to_ipv6_mapped().into(),
            _ => address,
        }),
        protocol: protocol.number(),
        ports: flow.ports().or(zeros).filter(|_| protocol.has_ports()),
    })
}
