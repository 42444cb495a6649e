//! Passes an alert to the product, and has its flow exported and judged.

use std::fs::File;
use std::path::Path;

use jiff::Timestamp;
use pcap_file::pcapng::{Block, PcapNgReader};
use serde_json::{Value, from_value, json};
use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::trigger_packet::digest;
use trawl_artifact::verdict::Verdict;
use trawl_config::pods::RecordingSpec;
use trawl_control::validation::{JOINED_ROOM_BYTES, TOP_PRIORITY};
use trawl_control::{
    ArchiveEvent, ArchiveRule, ArchiveTerms, ContextScope, Ended, FlowHints, FlowIdentity, Started,
};
use trawl_dataplane::{CaptureSpec, EventSpec, export_flow, read_context};
use trawl_filter::{Filter, Options};
use trawl_policy::flow_filter;
use trawl_recorder::Recording;
use trawl_view::{LoadedManifest, SignatureCheck, View};

use crate::scenario::{Alert, MS, Naming, SECOND, Scenario};
use crate::sensor::{Sensor, directory};
use crate::wire::Tuple;

pub struct ExportedFile {
    /// Unique within a run.
    pub name: String,
    /// With their stamps, from a reader that is not ours.
    pub frames: Vec<(u64, Vec<u8>)>,
    pub manifest: Manifest,
    /// The placeholder for a capture without an event.
    pub verdict: Verdict,
    /// What `capture verify` would object to.
    pub objections: Vec<String>,
}

fn unknown_addresses(scenario: &Scenario, alert: &Alert) -> [bool; 2] {
    [0, 1].map(|end| {
        alert.naming == Naming::Addressless
            || (alert.naming == Naming::Forwarded && end == scenario.trigger(alert).side)
    })
}

pub fn event(scenario: &Scenario, number: usize) -> ArchiveEvent {
    let alert = &scenario.alerts[number];
    let Tuple {
        addresses,
        protocol,
        ports,
    } = scenario.logged(alert);
    ArchiveEvent {
        serial: number as u64,
        fingerprint: number.to_string(),
        time_ns: alert.time_ns,
        is_late: alert.is_late,
        flow: FlowIdentity {
            addresses,
            protocol,
            ports,
            vlans: vec![],
            start_ns: alert.flow_start_ns,
        },
        terms: ArchiveTerms {
            rule: ArchiveRule {
                severity: 1,
                id: alert.rule,
            },
            retention_seconds: 30 * 86_400,
            snaplen: 0,
            max_flow_bytes: scenario.max_flow_bytes,
        },
        description: String::new(),
        context: ContextScope {
            each_host: scenario.has_context,
            between_hosts: false,
        },
        hints: FlowHints {
            unknown_addresses: unknown_addresses(scenario, alert),
            logged_frame: if alert.logs_frame {
                scenario.trigger(alert).bytes.clone()
            } else {
                vec![]
            },
            ..FlowHints::default()
        },
    }
}

/// The address of an alert that comes from an HTTP header.
fn unverified(scenario: &Scenario, alert: &Alert) -> Option<std::net::IpAddr> {
    let has_addresses = alert.naming != Naming::Addressless;
    let end = (0..2).find(|end| has_addresses && unknown_addresses(scenario, alert)[*end])?;
    Some(scenario.logged(alert).addresses[end])
}

/// An alert as a CaptureJob states it.
pub fn snapshot(scenario: &Scenario, number: usize) -> Value {
    let alert = &scenario.alerts[number];
    let Tuple {
        addresses,
        protocol,
        ports,
    } = scenario.logged(alert);
    let ports = ports.unwrap_or_default();
    let time = |ns: u64| Timestamp::from_nanosecond(ns.into()).unwrap();
    json!({
        "source": "SuricataAlert", "fingerprint": number.to_string(),
        "eventTime": time(alert.time_ns), "observedAt": time(alert.time_ns),
        "flow": (alert.naming != Naming::Addressless).then(|| json!({
            "sourceIP": addresses[0], "sourcePort": ports[0],
            "destinationIP": addresses[1], "destinationPort": ports[1], "protocol": protocol.to_string(),
        })),
        "suricata": {
            "ruleID": 1, "severity": 1, "unverifiedIP": unverified(scenario, alert), "late": alert.is_late,
            "flowStart": alert.flow_start_ns.map(time), "needsOtherFlows": false,
            "packetDigest": alert.logs_frame.then(|| digest(&scenario.trigger(alert).bytes)),
        },
    })
}

/// What an export is asked for, with the filter that the commands give an export.
fn recording(scenario: &Scenario, number: usize, with_context: bool, now_ns: u64) -> RecordingSpec {
    let alert = &scenario.alerts[number];
    let Tuple {
        addresses,
        protocol,
        ports,
    } = scenario.logged(alert);
    let (ports, unverified) = (ports.unwrap_or_default(), unverified(scenario, alert));
    let end = |side: usize| json!({"ip": addresses[side], "port": (ports[side] > 0).then_some(ports[side])});
    let flow = json!({"source": end(0), "destination": end(1), "protocol": protocol.to_string()});
    let signature =
        json!({"rule_id": 1, "severity": 1, "category": "", "message": "", "unverified_ip": unverified});
    // The frame that a foreign alert logs in this simulation lacks the addresses of that alert.
    let filter = (!matches!(alert.naming, Naming::Addressless | Naming::Foreign))
        .then(|| flow_filter(&from_value(flow).unwrap(), Some(&from_value(signature).unwrap())).unwrap());
    let event = snapshot(scenario, number);
    let spec = json!({
        "tapRef": {"name": "test"}, "targetNode": "test", "filter": filter, "filterTunnels": true,
        "duration": "1s", "maxSize": "64Mi", "forEvent": event, "fromArchive": true, "withContext": with_context,
    });
    let tap = json!({"namespace": "test", "name": "test", "uid": "test"});
    let kind = if with_context { "context" } else { "flow" };
    let job = CaptureJob::new(
        &format!("{kind}-{number}-at-{}", now_ns / SECOND),
        from_value(spec).unwrap(),
    );
    trawl_lifecycle::capture::recording(&job, from_value(tap).unwrap(), Default::default())
}

/// What the daemon makes of the recorder's request.
pub fn capture_spec(recording: &RecordingSpec, now_ns: u64) -> CaptureSpec {
    let request = trawl_recorder::request::request(recording, now_ns);
    let options = Options {
        tunnels: request.filter_tunnels,
        ..Options::default()
    };
    let compile = |text: &str| trawl_filter::compile_with(text, &options).unwrap().filter;
    let event = request.event.map(|event| EventSpec {
        flow: compile(&event.filter),
        others_pre_trigger_ns: event.others_pre_trigger_ms.unwrap_or(request.pre_trigger_ms) * MS,
        has_top_priority: request.priority == Some(TOP_PRIORITY),
        capture: event.capture,
        vlans: event.vlans,
    });
    CaptureSpec {
        filter: request.filter.as_deref().map_or(Filter::Everything, compile),
        filter_text: String::new(),
        trigger_ns: request.trigger_ns,
        pre_trigger_ns: request.pre_trigger_ms * MS,
        duration_ns: request.duration_ms * MS,
        max_size: request.max_size_bytes - event.as_ref().map_or(0, |_| JOINED_ROOM_BYTES),
        snaplen: request.snaplen,
        drop_duplicates: request.drop_duplicates,
        comments: request.comments,
        interface: "test0".into(),
        application: "test".into(),
        speed: None,
        checksum: request.checksum,
        event,
        flow_starts: request.flow_starts,
    }
}

/// `None` when the archive does not have the alert.
pub fn export(
    scenario: &Scenario,
    number: usize,
    sensor: &Sensor,
    with_context: bool,
    now_ns: u64,
) -> Option<ExportedFile> {
    let target = &sensor.target;
    let stored = target.archive.flow_of(target.tap, &number.to_string()).ok()?;
    let (recording, directory) = (recording(scenario, number, with_context, now_ns), directory());
    let (mut spec, path) = (
        capture_spec(&recording, now_ns),
        directory.path().join("flow.pcapng"),
    );
    spec.drop_duplicates = false;
    let context = trawl_recorder::request::context(&recording).map(|wanted| {
        read_context(
            &target.archive,
            target.tap,
            &wanted,
            stored.event.flow_from_ns,
            sensor.past().as_deref(),
            now_ns,
        )
        .unwrap()
    });
    let flow = export_flow(
        &stored,
        context.as_ref(),
        &spec,
        File::create_new(&path).unwrap(),
        now_ns,
    );
    let started = Started {
        never_record: vec![],
        unauthenticated: false,
        interface: spec.interface,
        mode: Some(stored.event.mode),
        started_at_ns: now_ns,
        requested_from_ns: flow.requested_from_ns,
        covered_from_ns: flow.covered_from_ns,
        omissions: vec![],
        filter: None,
    };
    Some(finished_file(&recording, started, flow.ended, &path))
}

/// Has the recorder check the file and make its manifest.
pub fn finished_file(recording: &RecordingSpec, started: Started, ended: Ended, path: &Path) -> ExportedFile {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let judged = runtime
        .block_on(Recording::of_export(recording, started, ended, path))
        .unwrap();
    let claim = LoadedManifest {
        manifest: judged.manifest.clone(),
        path: path.into(),
        signature: SignatureCheck::NotSigned,
    };
    let view = View::read(String::new(), File::open(path).unwrap(), Some(claim), drop).unwrap();
    let (mut reader, mut frames) = (PcapNgReader::new(File::open(path).unwrap()).unwrap(), vec![]);
    while let Some(block) = reader.next_block() {
        if let Block::EnhancedPacket(packet) = block.unwrap().0 {
            frames.push((packet.timestamp.as_nanos() as u64, packet.data.to_vec()));
        }
    }
    ExportedFile {
        name: recording.job.name.clone(),
        frames,
        objections: view
            .problems()
            .iter()
            .cloned()
            .chain(view.claim_warnings())
            .collect(),
        manifest: judged.manifest,
        verdict: judged.verdict.unwrap_or_else(Verdict::placeholder),
    }
}
