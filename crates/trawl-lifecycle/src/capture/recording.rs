//! What is recorded for a CaptureJob. A hold is claimed only by an equal capture, so both come from here.

use trawl_api::names::REQUESTER_ANNOTATION;
use trawl_api::{CaptureJob, GoDuration, TriggerSnapshot};
use trawl_config::installation::CaptureDefaults;
use trawl_config::pods::{ObjectIdentity, RecordingSpec, TriggerPacket};

use super::trigger;

/// The recording of `job` on `tap`.
pub fn recording(job: &CaptureJob, tap: ObjectIdentity, defaults: CaptureDefaults) -> RecordingSpec {
    let (metadata, spec, event) = (&job.metadata, &job.spec, job.spec.trigger.as_ref());
    RecordingSpec {
        job: ObjectIdentity {
            namespace: tap.namespace.clone(),
            name: metadata.name.clone().unwrap_or_default(),
            uid: metadata.uid.clone().unwrap_or_default(),
        },
        tap,
        node: spec.target_node.clone().unwrap_or_default(),
        filter: spec.filter.clone(),
        // Hubble names pods, whose addresses an overlay network carries inside tunnels.
        filter_tunnels: defaults.filter_tunnels || event.is_some_and(|event| event.hubble.is_some()),
        drop_duplicates: defaults.drop_duplicates,
        duration_ms: spec.duration.as_millis(),
        max_size_bytes: spec.max_size.bytes(),
        snaplen: u32::try_from(spec.snaplen).unwrap_or(0),
        trigger_ns: event.and_then(|event| u64::try_from(event.event_time.0.as_nanosecond()).ok()),
        asked_ns: None,
        pre_trigger_ms: spec.pre_trigger.as_ref().map_or(0, GoDuration::as_millis),
        trigger: trigger::policy_line(job)
            .into_iter()
            .chain(event.into_iter().flat_map(trigger::lines))
            .collect(),
        trigger_packet: event.and_then(trigger_packet),
        requester: metadata
            .annotations
            .as_ref()
            .and_then(|all| all.get(REQUESTER_ANNOTATION))
            .cloned(),
    }
}

fn trigger_packet(event: &TriggerSnapshot) -> Option<TriggerPacket> {
    let flow = event.flow.as_ref()?;
    let mut tests = vec![
        format!("src host {}", flow.source_ip.as_ref()?),
        format!("dst host {}", flow.destination_ip.as_ref()?),
    ];
    let protocol = flow
        .protocol
        .as_ref()
        .and_then(|name| trawl_policy::Protocol::parse(name).ok());
    tests.extend(protocol.map(|protocol| protocol.word().into()));
    tests.extend(flow.source_port.map(|port| format!("src port {port}")));
    tests.extend(flow.destination_port.map(|port| format!("dst port {port}")));
    Some(TriggerPacket {
        filter: tests.join(" and "),
        digest: event
            .suricata
            .as_ref()
            .and_then(|alert| alert.packet_digest.clone()),
    })
}
