//! The CaptureJob for an event.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use sha2::{Digest, Sha256};
use trawl_api::names::{POLICY_UID_LABEL, TAP_UID_LABEL};
use trawl_api::validation::summary;
use trawl_api::{
    CaptureJob, CaptureJobSpec, DropPoint, FlowSnapshot, HubbleSnapshot, RequestType, SuricataSnapshot,
    TriggerSnapshot, TriggerSource,
};
use trawl_events::details::Signature;
use trawl_events::event::{DroppedPacket, Event, EventKind};
use trawl_events::observation::Flow;
use trawl_events::text::Text;

use super::wanted::WantedCapture;
use super::{Failure, drill, window};

pub(super) fn sha256(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

/// Builds the job, or says why the event gives none.
pub(super) fn build(wanted: &WantedCapture<'_>) -> Result<CaptureJob, Failure> {
    let WantedCapture {
        event,
        alert,
        flow,
        policy,
        tap,
        ..
    } = *wanted;
    let filter = policy.render(flow, alert)?.text;
    // One event gives one job for each policy, so creating the job twice fails.
    let hash = sha256(&format!(
        "{} {} {}",
        tap.uid, policy.reference.uid, wanted.fingerprint
    ));
    let name = format!("auto-{}-{}", &hash[..16], event.time.as_second());
    let bounds = &policy.spec.capture;
    let pre_trigger = window::pre_trigger(event, bounds);
    let mut spec = CaptureJobSpec {
        request_type: RequestType::Policy,
        tap_ref: policy.spec.tap_ref.clone(),
        target_node: tap
            .nodes
            .iter()
            .find(|node| *node == event.node.as_str())
            .cloned(),
        filter: Some(filter).filter(|filter| !filter.trim().is_empty()),
        filter_tunnels: None,
        duration: bounds.duration.clone(),
        snaplen: bounds.snaplen,
        max_size: bounds.max_size.clone(),
        other_flows_pre_trigger: Some(bounds.effective_pre_trigger())
            .filter(|own| own.get() < pre_trigger.get()),
        pre_trigger: Some(pre_trigger),
        retention: policy.spec.retention.clone(),
        policy_ref: Some(policy.reference.clone()),
        trigger: Some(trigger_snapshot(event)),
        start_time: None,
        for_event: None,
        from_archive: None,
        with_context: None,
        exclude_from_context: None,
        deduplication_key: Some(format!("sha256:{hash}")),
    };
    let mut problems = spec.validate();
    let mut omit =
        |field: &str| omit_description(spec.trigger.as_mut()?, field.strip_prefix("spec.trigger.")?);
    problems.retain(|problem| omit(&problem.field).is_none());
    if !problems.is_empty() {
        return Err(Failure::NotCreated(summary(&problems)));
    }
    let mut job = match &event.drill {
        Some(id) => drill::job(id.as_str(), spec),
        None => CaptureJob::new(&name, spec),
    };
    job.metadata.labels = Some(
        [
            (POLICY_UID_LABEL.into(), policy.reference.uid.clone()),
            (TAP_UID_LABEL.into(), tap.uid.clone()),
        ]
        .into(),
    );
    Ok(job)
}

/// The `spec.trigger.fingerprint` of a job for the observation with this id.
pub fn fingerprint(id: &str) -> String {
    format!("sha256:{}", sha256(id))
}

/// An event as a job states it.
pub fn trigger_snapshot(event: &Event) -> TriggerSnapshot {
    let (source, alert, dropped) = match &event.kind {
        EventKind::Alert { signature, .. } => (TriggerSource::SuricataAlert, Some(signature), None),
        EventKind::Drop(packet) => (TriggerSource::HubbleDrop, None, Some(packet)),
    };
    TriggerSnapshot {
        source,
        fingerprint: fingerprint(&format!("{:032x}", event.id)),
        event_time: Time(event.time),
        observed_at: Time(event.observed_at),
        flow: event.flow.as_ref().map(flow_snapshot),
        suricata: alert.map(alert_snapshot),
        hubble: dropped.map(drop_snapshot),
    }
}

/// Takes out and returns a field that only describes the event, so that an invalid value does not cost the capture.
/// `field` is a path within the snapshot, such as `flow.protocol`.
pub fn omit_description(trigger: &mut TriggerSnapshot, field: &str) -> Option<String> {
    match field {
        "flow.protocol" => trigger.flow.as_mut()?.protocol.take(),
        "flow.communityID" => trigger.flow.as_mut()?.community_id.take(),
        "suricata.category" => trigger.suricata.as_mut()?.category.take(),
        "suricata.message" => trigger.suricata.as_mut()?.message.take(),
        "suricata.rule" => trigger.suricata.as_mut()?.rule.take(),
        "suricata.packetDigest" => trigger.suricata.as_mut()?.packet_digest.take(),
        "hubble.sourceNamespace" => trigger.hubble.as_mut()?.source_namespace.take(),
        "hubble.destinationNamespace" => trigger.hubble.as_mut()?.destination_namespace.take(),
        _ => None,
    }
}

fn unless_empty<const MAX: usize>(text: &Text<MAX>) -> Option<String> {
    Some(text.as_str().to_owned()).filter(|text| !text.is_empty())
}

fn flow_snapshot(flow: &Flow) -> FlowSnapshot {
    FlowSnapshot {
        source_ip: Some(flow.source.ip.to_string()),
        source_port: flow.source.port.map(|port| port.get().into()),
        destination_ip: Some(flow.destination.ip.to_string()),
        destination_port: flow.destination.port.map(|port| port.get().into()),
        protocol: flow
            .protocol
            .as_ref()
            .map(|name| name.as_str().to_ascii_uppercase()),
        community_id: flow.community_id.as_ref().and_then(unless_empty),
    }
}

/// A damaged log may state any number, which must not make the job invalid.
pub(super) fn vlan_ids(alert: &Signature) -> impl Iterator<Item = u16> {
    alert.vlan.iter().map(|tag| tag & 0xfff)
}

fn alert_snapshot(alert: &Signature) -> SuricataSnapshot {
    SuricataSnapshot {
        rule_id: alert.rule_id,
        revision: alert.revision,
        severity: alert.severity.level().into(),
        category: unless_empty(&alert.category),
        message: unless_empty(&alert.message),
        rule: alert.rule.as_ref().and_then(unless_empty),
        packet_digest: alert.packet_digest.as_ref().and_then(unless_empty),
        flow_start: alert
            .flow_start
            .map(|start| Time(start.max(Timestamp::UNIX_EPOCH))),
        vlans: vlan_ids(alert).map(i32::from).collect(),
        tunnel_port: alert.tunnel_port.map(i32::from),
        late: alert.late,
        needs_other_flows: alert.needs_other_flows(),
        unverified_ip: alert.unverified_ip.map(|address| address.to_string()),
    }
}

fn drop_snapshot(packet: &DroppedPacket) -> HubbleSnapshot {
    let point = match (packet.source.is_local, packet.destination.is_local) {
        (true, true) => Some(DropPoint::WithinNode),
        (true, false) => Some(DropPoint::Egress),
        (false, true) => Some(DropPoint::Ingress),
        // Hubble says ingress whenever it does not know the sender, also for the link-local packets of a pod.
        (false, false) => packet.is_egress.then_some(DropPoint::Egress),
    };
    HubbleSnapshot {
        drop_reason: packet.reason.as_str().into(),
        source_namespace: packet.source.namespace.as_ref().and_then(unless_empty),
        destination_namespace: packet.destination.namespace.as_ref().and_then(unless_empty),
        drop_point: point,
    }
}
