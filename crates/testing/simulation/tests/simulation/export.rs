//! Passes an alert to the product, and has its flow exported and judged.

use std::fs::File;

use pcap_file::pcapng::{Block, PcapNgReader};
use serde_json::json;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verdict::Verdict;
use trawl_config::pods::{FlowDetails, RecordingSpec, TriggerFlow, TriggerPacket};
use trawl_control::{ArchiveEvent, ArchiveRule, ArchiveTerms, FlowHints, FlowIdentity, Started};
use trawl_dataplane::{ArchiveTarget, CaptureSpec, export_flow};
use trawl_recorder::Recording;
use trawl_view::{LoadedManifest, SignatureCheck, View};

use crate::scenario::{Alert, Naming, Scenario};
use crate::sensor::directory;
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
    } = scenario.named(alert);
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
        hints: FlowHints {
            unknown_addresses: unknown_addresses(scenario, alert),
            logged_frame: if alert.logs_frame {
                scenario.trigger(alert).bytes.clone()
            } else {
                vec![]
            },
            logged_length: 0,
        },
    }
}

fn recording(scenario: &Scenario, number: usize) -> RecordingSpec {
    let alert = &scenario.alerts[number];
    let (
        Tuple {
            addresses,
            protocol,
            ports,
        },
        unknown,
    ) = (scenario.named(alert), unknown_addresses(scenario, alert));
    let filter = |sides: [&str; 2]| {
        let hosts = (0..2)
            .filter(|end| !unknown[*end])
            .map(|end| format!("{} host {}", sides[end], addresses[end]));
        let ports = sides
            .iter()
            .zip(ports.into_iter().flatten())
            .map(|(side, port)| format!("{side} port {port}"));
        Vec::from_iter(hosts.chain(ports)).join(" and ")
    };
    let object = json!({"namespace": "test", "name": "test", "uid": "test"});
    let spec = json!({"job": object, "tap": object, "node": "test", "durationMs": 1000, "maxSizeBytes": 64 << 20, "snaplen": 0});
    RecordingSpec {
        trigger: vec![trawl_artifact::event_comment::flow_line(
            &protocol.to_string(),
            "client",
            "server",
            None,
        )],
        trigger_packet: Some(TriggerPacket {
            filter: filter(["src", "dst"]),
            digest: alert
                .logs_frame
                .then(|| trawl_artifact::trigger_packet::digest(&scenario.trigger(alert).bytes)),
            details: FlowDetails {
                reverse_filter: Some(filter(["dst", "src"])),
                flow: (alert.naming != Naming::Addressless).then_some(TriggerFlow {
                    addresses,
                    protocol,
                    ports,
                }),
                is_late: alert.is_late,
                flow_start_ns: alert.flow_start_ns,
                event_ns: Some(alert.time_ns),
                severity: Some(1),
                needs_other_flows: Some(false),
                archived: Some(number.to_string()),
                ..FlowDetails::default()
            },
        }),
        ..serde_json::from_value(spec).unwrap()
    }
}

/// `None` when the archive does not have the alert.
pub fn export(
    scenario: &Scenario,
    number: usize,
    target: &ArchiveTarget,
    now_ns: u64,
) -> Option<ExportedFile> {
    let stored = target.archive.flow_of(target.tap, &number.to_string()).ok()?;
    let (recording, directory) = (recording(scenario, number), directory());
    let (request, path) = (
        trawl_recorder::request::request(&recording, now_ns),
        directory.path().join("flow.pcapng"),
    );
    let spec = CaptureSpec {
        filter: trawl_filter::Filter::Everything,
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
    let flow = export_flow(&stored, &spec, File::create_new(&path).unwrap(), now_ns);
    let started = Started {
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
        if let Block::EnhancedPacket(packet) = block.unwrap() {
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
