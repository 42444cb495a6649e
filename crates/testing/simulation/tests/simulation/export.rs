//! Passes an alert to the product, and has its flow exported and judged.

use std::fs::File;

use jiff::Timestamp;
use pcap_file::pcapng::{Block, PcapNgReader};
use serde_json::{from_value, json};
use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::trigger_packet::digest;
use trawl_artifact::verdict::Verdict;
use trawl_config::pods::RecordingSpec;
use trawl_control::{
    ArchiveEvent, ArchiveRule, ArchiveTerms, ContextScope, FlowHints, FlowIdentity, Started,
};
use trawl_dataplane::{CaptureSpec, export_flow, read_context};
use trawl_filter::{Filter, Options};
use trawl_policy::flow_filter;
use trawl_recorder::Recording;
use trawl_view::{LoadedManifest, SignatureCheck, View};

use crate::scenario::{Alert, Naming, Scenario};
use crate::sensor::{Sensor, directory};
use crate::wire::Tuple;

pub struct ExportedFile {
    /// With their stamps, from a reader that is not ours.
    pub frames: Vec<(u64, Vec<u8>)>,
    pub manifest: Manifest,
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

/// What an export is asked for, with the filter that the commands give it.
fn recording(scenario: &Scenario, number: usize, with_context: bool) -> RecordingSpec {
    let alert = &scenario.alerts[number];
    let Tuple {
        addresses,
        protocol,
        ports,
    } = scenario.logged(alert);
    let (ports, protocol) = (ports.unwrap_or_default(), protocol.to_string());
    let has_addresses = alert.naming != Naming::Addressless;
    let unverified = (0..2)
        .find(|end| has_addresses && unknown_addresses(scenario, alert)[*end])
        .map(|end| addresses[end]);
    let time = |ns: u64| Timestamp::from_nanosecond(ns.into()).unwrap();
    let end = |side: usize| json!({"ip": addresses[side], "port": (ports[side] > 0).then_some(ports[side])});
    let flow = json!({"source": end(0), "destination": end(1), "protocol": protocol});
    let signature =
        json!({"rule_id": 1, "severity": 1, "category": "", "message": "", "unverified_ip": unverified});
    // The frame that a foreign alert logs in this simulation lacks the addresses of that alert.
    let filter = (has_addresses && alert.naming != Naming::Foreign)
        .then(|| flow_filter(&from_value(flow).unwrap(), Some(&from_value(signature).unwrap())).unwrap());
    let event = json!({
        "source": "SuricataAlert", "fingerprint": number.to_string(),
        "eventTime": time(alert.time_ns), "observedAt": time(alert.time_ns),
        "flow": has_addresses.then(|| json!({
            "sourceIP": addresses[0], "sourcePort": ports[0],
            "destinationIP": addresses[1], "destinationPort": ports[1], "protocol": protocol,
        })),
        "suricata": {
            "ruleID": 1, "severity": 1, "unverifiedIP": unverified, "late": alert.is_late,
            "flowStart": alert.flow_start_ns.map(time), "needsOtherFlows": false,
            "packetDigest": alert.logs_frame.then(|| digest(&scenario.trigger(alert).bytes)),
        },
    });
    let spec = json!({
        "tapRef": {"name": "test"}, "targetNode": "test", "filter": filter, "filterTunnels": true,
        "duration": "1s", "maxSize": "64Mi", "forEvent": event, "fromArchive": true, "withContext": with_context,
    });
    let tap = json!({"namespace": "test", "name": "test", "uid": "test"});
    let job = CaptureJob::new("test", from_value(spec).unwrap());
    trawl_lifecycle::capture::recording(&job, from_value(tap).unwrap(), Default::default())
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
    let (recording, directory) = (recording(scenario, number, with_context), directory());
    let (request, path) = (
        trawl_recorder::request::request(&recording, now_ns),
        directory.path().join("flow.pcapng"),
    );
    let options = Options {
        tunnels: true,
        ..Options::default()
    };
    let compile = |text: &str| trawl_filter::compile_with(text, &options).unwrap().filter;
    let spec = CaptureSpec {
        filter: request.filter.as_deref().map_or(Filter::Everything, compile),
        filter_text: String::new(),
        trigger_ns: None,
        pre_trigger_ns: 0,
        duration_ns: 0,
        max_size: request.max_size_bytes,
        snaplen: 0,
        drop_duplicates: false,
        comments: request.comments,
        interface: target.interface.clone(),
        application: "test".into(),
        speed: None,
        checksum: request.checksum,
        event: None,
        flow_starts: false,
    };
    let context = trawl_recorder::request::context(&recording).map(|wanted| {
        read_context(
            &target.archive,
            target.tap,
            &wanted,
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
        mode: stored.event.mode,
        started_at_ns: now_ns,
        requested_from_ns: flow.requested_from_ns,
        covered_from_ns: flow.covered_from_ns,
        omissions: vec![],
        filter: None,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let judged = runtime
        .block_on(Recording::of_export(&recording, started, flow.ended, &path))
        .unwrap();
    let claim = LoadedManifest {
        manifest: judged.manifest.clone(),
        path: path.clone(),
        signature: SignatureCheck::NotSigned,
    };
    let view = View::read(String::new(), File::open(&path).unwrap(), Some(claim), drop).unwrap();
    let (mut reader, mut frames) = (PcapNgReader::new(File::open(path).unwrap()).unwrap(), vec![]);
    while let Some(block) = reader.next_block() {
        if let Block::EnhancedPacket(packet) = block.unwrap().0 {
            frames.push((packet.timestamp.as_nanos() as u64, packet.data.to_vec()));
        }
    }
    Some(ExportedFile {
        frames,
        objections: view
            .problems()
            .iter()
            .cloned()
            .chain(view.claim_warnings())
            .collect(),
        manifest: judged.manifest,
        verdict: judged.verdict.unwrap(),
    })
}
