//! The sensor's part of a drill: finds a flow that is on the wire now, and logs an alert about it beside Suricata's.

use std::collections::HashSet;
use std::fs::File;
use std::io::{BufReader, Seek, Write};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, bail};
use jiff::Timestamp;
use rustix::fs::{MemfdFlags, Mode, OFlags, memfd_create};
use serde_json::json;
use trawl_analyzer::logs::DRILL_LOG;
use trawl_api::{CapturePolicy, SuricataAlertTrigger};
use trawl_config::pods::Analyzer;
use trawl_control::{Capture, ChecksumAlgorithm};
use trawl_events::details::Signature;
use trawl_events::observation::{Endpoint, Flow};
use trawl_events::values::Protocol;
use trawl_pcapng::{Packet, PacketReader};
use trawl_policy::orders::FlowSample;
use trawl_policy::{Policy, ResolvedTap};
use trawl_recorder::request::tap_identity;

use crate::context::Sensor;

const SEARCH_TIME: Duration = Duration::from_secs(15);
const SAMPLE_MS: u64 = 250;
/// Flows of one sample for which the filter is compiled.
const MAX_FLOWS: usize = 64;

/// Finds a flow that the policy would capture, and logs an alert about it if the policy matches alerts.
pub async fn run(sensor: &Sensor, id: &str, policy: &CapturePolicy) -> anyhow::Result<FlowSample> {
    let tap = ResolvedTap::on_node(&sensor.spec.tap.uid, &sensor.node);
    let policy = Policy::new(policy, Ok(tap)).map_err(|problem| anyhow!(problem.message))?;
    let alert = policy
        .spec
        .trigger
        .suricata_alert
        .as_ref()
        .map(matching_alert)
        .transpose()?;
    let began = Instant::now();
    while began.elapsed() < SEARCH_TIME {
        let next = tokio::time::sleep(Duration::from_millis(SAMPLE_MS));
        let packets = sample(sensor).await?;
        if let Some(found) = newest_match(&packets, &policy, alert.as_ref()) {
            if let Some(alert) = &alert {
                log_alert(sensor, id, alert, &found.flow, found.time)
                    .context("cannot write to the log volume of Suricata")?;
            }
            return Ok(found);
        }
        // On a busy link a sample is full at once.
        next.await;
    }
    bail!(
        "no packet that the policy's filter would capture arrived on node {} within {} s",
        sensor.node,
        SEARCH_TIME.as_secs()
    )
}

fn matching_alert(trigger: &SuricataAlertTrigger) -> serde_json::Result<Signature> {
    serde_json::from_value(json!({
        "rule_id": trigger.rule_ids.first().unwrap_or(&1),
        "severity": trigger.severities.first(),
        "category": trigger.categories.first().map_or("", String::as_str),
        "message": "Trawl drill",
    }))
}

/// The headers of the packets that arrive now. They are never written to disk.
async fn sample(sensor: &Sensor) -> anyhow::Result<Vec<Packet>> {
    let mut file = File::from(memfd_create("sample", MemfdFlags::CLOEXEC)?);
    let request = Capture {
        tap: tap_identity(&sensor.spec.tap),
        filter: None,
        filter_tunnels: false,
        drop_duplicates: false,
        duration_ms: SAMPLE_MS,
        max_size_bytes: 1 << 20,
        snaplen: 192,
        trigger_ns: None,
        // Covers the time between two samples.
        pre_trigger_ms: 100,
        comments: Vec::new(),
        checksum: ChecksumAlgorithm::default(),
        event: None,
        tunnel_port: None,
        flow_starts: false,
        priority: None,
    };
    let (mut replies, _) = sensor.captured.capture(request, &file).await?;
    while replies.next().await?.is_some() {}
    file.rewind()?;
    let mut packets = PacketReader::open(BufReader::new(file))?;
    Ok(std::iter::from_fn(|| packets.next_packet().transpose()).collect::<Result<_, _>>()?)
}

/// The newest packet that the policy would capture if an event named its flow.
fn newest_match(packets: &[Packet], policy: &Policy, alert: Option<&Signature>) -> Option<FlowSample> {
    let mut tried = HashSet::new();
    let flows = packets
        .iter()
        .rev()
        .filter_map(|packet| Some((flow_of(&packet.data)?, packet)));
    let mut distinct = flows
        .filter(|(flow, _)| tried.insert((flow.source, flow.destination)))
        .take(MAX_FLOWS);
    let (flow, packet) = distinct.find(|(flow, packet)| {
        policy
            .render(flow, alert)
            .is_ok_and(|filter| filter.compiled.matches(&packet.data, packet.wire_length))
    })?;
    let time = Timestamp::from_nanosecond(packet.time_ns?.into()).ok()?;
    Some(FlowSample { flow, time })
}

fn flow_of(frame: &[u8]) -> Option<Flow> {
    let (key, sender) = trawl_filter::summary::decode(frame).flow?;
    let [source, destination] =
        [sender, key.peer(sender)].map(|(ip, port)| Endpoint::new(ip.into(), Some(port)));
    Some(Flow::new(
        source,
        destination,
        Protocol::parse(&key.protocol_name()).ok(),
    ))
}

/// Appends the alert to a log of its own; in Suricata's it could split a record.
fn log_alert(
    sensor: &Sensor,
    id: &str,
    alert: &Signature,
    flow: &Flow,
    time: Timestamp,
) -> std::io::Result<()> {
    let line = json!({
        "timestamp": time, "event_type": "alert", "trawl_drill": id, "proto": flow.protocol,
        "src_ip": flow.source.ip, "src_port": flow.source.port,
        "dest_ip": flow.destination.ip, "dest_port": flow.destination.port,
        "alert": {
            "signature_id": alert.rule_id, "severity": alert.severity,
            "category": alert.category, "signature": alert.message,
        },
    });
    // Suricata may write to this directory, and is not trusted.
    let flags = OFlags::WRONLY
        | OFlags::CREATE
        | OFlags::APPEND
        | OFlags::NOFOLLOW
        | OFlags::NONBLOCK
        | OFlags::CLOEXEC;
    let file = rustix::fs::open(
        sensor.volumes.logs(Analyzer::Suricata).join(DRILL_LOG),
        flags,
        Mode::RUSR | Mode::WUSR,
    )?;
    File::from(file).write_all(format!("{line}\n").as_bytes())
}
