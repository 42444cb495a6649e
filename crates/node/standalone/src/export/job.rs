//! The CaptureJob that exports the flow of an archived alert.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;
use trawl_api::{ByteSize, CaptureJob, CaptureJobSpec, GoDuration, LocalRef, RequestType};
use trawl_events::details::Signature;
use trawl_events::observation::Flow;
use trawl_policy::archive::ArchivedEvent;
use trawl_policy::flow_filter;

use super::listing::ListedAlert;
use crate::directory::ArchiveSource;

/// The most that the daemon exports of a flow.
const MAX_BYTES: u64 = 64 << 20;

pub fn name(alert: &ArchivedEvent, with_context: bool) -> String {
    format!("alert-{}{}", alert.id, if with_context { "-context" } else { "" })
}

pub fn build(
    ListedAlert { tap, event: alert }: &ListedAlert,
    source: &ArchiveSource,
    with_context: bool,
    now: Timestamp,
) -> anyhow::Result<CaptureJob> {
    let signature = signature(alert)?;
    // Without a filter, the file has all that the archive has stored for the alert.
    let filter = flow(alert).and_then(|flow| flow_filter(&flow, signature.as_ref()).ok());
    let spec = CaptureJobSpec {
        request_type: RequestType::Manual,
        tap_ref: LocalRef::new(tap.name.clone()),
        target_node: Some(source.node.clone()),
        filter,
        filter_tunnels: Some(true),
        duration: GoDuration::parse("1s")?,
        snaplen: 0,
        max_size: ByteSize::from_bytes(MAX_BYTES),
        pre_trigger: None,
        start_time: None,
        other_flows_pre_trigger: None,
        retention: alert.retention.clone(),
        policy_ref: None,
        trigger: None,
        for_event: Some(Box::new(alert.trigger.clone())),
        from_archive: Some(true),
        with_context: with_context.then_some(true),
        exclude_from_context: None,
        deduplication_key: None,
    };
    let mut job = CaptureJob::new(&name(alert, with_context), spec);
    job.metadata.uid = Some(name(alert, with_context));
    job.metadata.creation_timestamp = Some(Time(now));
    Ok(job)
}

pub fn flow(alert: &ArchivedEvent) -> Option<Flow> {
    let flow = alert.trigger.flow.as_ref()?;
    let flow = json!({
        "source": {"ip": flow.source_ip, "port": flow.source_port},
        "destination": {"ip": flow.destination_ip, "port": flow.destination_port},
        "protocol": flow.protocol.as_deref().map(str::to_ascii_lowercase),
    });
    serde_json::from_value(flow).ok()
}

/// The fields of the alert on which its filter depends.
fn signature(alert: &ArchivedEvent) -> serde_json::Result<Option<Signature>> {
    let signature = alert.trigger.suricata.as_ref().map(|rule| {
        serde_json::from_value(json!({
            "rule_id": rule.rule_id, "severity": rule.severity, "category": "", "message": "",
            "ipv4_mapped": alert.ipv4_mapped, "unverified_ip": rule.unverified_ip, "tunnel_port": rule.tunnel_port,
        }))
    });
    signature.transpose()
}
