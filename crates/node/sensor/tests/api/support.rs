//! A scripted daemon behind a real control socket, and a namespace on a real API server.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::api::{DeleteParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use trawl_api::{NetworkTap, TargetStatus};
use trawl_config::analyzers::AnalyzerSettings;
use trawl_config::pods::{
    Analyzer, AnalyzerSpec, ObjectIdentity, SensorNote, SensorSource, SensorSpec, tap_objects_name,
};
use trawl_control::server::{Listener, receive_request};
use trawl_control::{
    ArchiveEvent, ArchiveOutcome, ArchiveStatus, AttachmentStatus, CaptureMode, Counters, DaemonStatus,
    ErrorCode, ErrorReply, InterfaceSpec, Receipt, Reply, RequestBody, Source, TapIdentity,
};
use trawl_testbed::gateway::{TestNamespace, new_namespace};

/// What the daemon answers.
#[derive(Default)]
pub struct Script {
    pub started_ns: u64,
    pub attached_ns: u64,
    pub counters: Counters,
    pub missing: bool,
    pub problem: Option<String>,
    pub attached: u32,
    pub detached: u32,
    pub active_captures: u32,
    /// Requests for the status.
    pub polls: u32,
    pub archive: Option<ArchiveStatus>,
    pub archived: Vec<ArchiveEvent>,
    /// The tap that was attached last.
    pub tap: Option<TapIdentity>,
}

/// The daemon. Dropping it closes all connections, as a killed one does.
pub struct Captured {
    task: tokio::task::JoinHandle<()>,
}

impl Captured {
    pub fn start(socket: &Path, script: Arc<Mutex<Script>>) -> Self {
        let listener = Listener::bind(socket, None).expect("the socket");
        let task = tokio::spawn(async move {
            // The connections live in here, so that they end with the daemon.
            let mut leases = Vec::new();
            while let Ok((mut connection, _)) = listener.accept().await {
                let Ok(Some((body, _))) = receive_request(&mut connection, Duration::from_secs(5)).await
                else {
                    continue;
                };
                let attach = matches!(body, RequestBody::Attach(_));
                let reply = answer(&mut script.lock().unwrap(), body);
                let _ = connection.send(&reply).await;
                if attach {
                    leases.push(connection);
                }
            }
        });
        Self { task }
    }

    pub async fn kill(self) {
        self.task.abort();
        let _ = self.task.await;
    }
}

fn answer(script: &mut Script, body: RequestBody) -> Reply {
    match body {
        RequestBody::Attach(_) if script.missing => Reply::Error(ErrorReply {
            code: ErrorCode::InterfaceUnavailable,
            field: Some("source.value.interface".into()),
            message: "interface mirror0 does not exist".into(),
        }),
        RequestBody::Attach(attach) => {
            script.attached += 1;
            script.tap = Some(attach.tap.clone());
            Reply::Attached(attachment(script, attach.tap))
        }
        RequestBody::Detach(_) => {
            script.detached += 1;
            Reply::Detached
        }
        RequestBody::Status => {
            script.polls += 1;
            Reply::Status(DaemonStatus {
                daemon_version: "test".into(),
                started_at_ns: script.started_ns,
                attachments: Vec::from_iter(script.tap.clone().map(|tap| attachment(script, tap))),
                features: (),
            })
        }
        RequestBody::ArchiveFlows(request) => {
            script.archived.extend(request.events.clone());
            let receipt = |event: &ArchiveEvent| Receipt {
                serial: event.serial,
                outcome: ArchiveOutcome::Whole,
                miss: None,
            };
            Reply::Receipts(request.events.iter().map(receipt).collect())
        }
        RequestBody::Feed(_) | RequestBody::SharedFeed(_) => Reply::Error(ErrorReply {
            code: ErrorCode::FeedFailed,
            field: None,
            message: "no analyzer runs".into(),
        }),
        RequestBody::SampleAddresses(_) => Reply::Addresses(Vec::new()),
        RequestBody::ShareDisk(_) => Reply::DiskShared,
        RequestBody::Capture(_)
        | RequestBody::ExportFlow(_)
        | RequestBody::ReadPast(_)
        | RequestBody::ListArchive(_)
        | RequestBody::DescribeContext(_)
        | RequestBody::Join(_)
        | RequestBody::Reserve(_) => {
            unreachable!("no analyzer runs")
        }
    }
}

fn attachment(script: &Script, tap: TapIdentity) -> AttachmentStatus {
    AttachmentStatus {
        never_record: None,
        exclusion: None,
        max_silence_ms: None,
        tap,
        source: Source::MirrorInterface(InterfaceSpec {
            interface: "mirror0".into(),
            promiscuous: true,
        }),
        ifindex: 3,
        mode: CaptureMode::Copy,
        mode_proved: true,
        mode_refusals: vec!["zero-copy: not offered".into()],
        link_up: true,
        attached_at_ns: script.attached_ns,
        last_packet_ns: (script.counters.packets > 0).then_some(1_800_000_000_000_000_000),
        counters: script.counters,
        active_captures: script.active_captures,
        problem: script.problem.clone(),
        closed: false,
        queues: vec![],
        history: None,
        traffic: None,
        mirror: None,
        nic: vec![],
        feeds: vec![],
        reservations: None,
        interfaces: Vec::new(),
        disk_history: None,
        flows_on_disk: None,
        archive: script.archive.clone(),
    }
}

/// A namespace with a tap, and the ConfigMap that the operator creates for it.
pub struct TestCluster {
    pub client: Client,
    pub namespace: String,
    pub spec: SensorSpec,
    pub dir: tempfile::TempDir,
}

impl TestCluster {
    pub async fn new() -> Self {
        let TestNamespace {
            admin: client,
            namespace,
            ..
        } = new_namespace().await;
        let tap = json!({"metadata": {"name": "mirror"}, "apiVersion": "trawl.cloud/v1alpha1", "kind": "NetworkTap",
            "spec": {"mode": "Passive", "type": "MirrorInterface", "mirrorInterface": {"interface": "mirror0",
                "promiscuous": true, "nodeSelector": {"matchLabels": {"a": "b"}}},
                "analyzers": {"zeek": {"enabled": true, "resources": {
                    "requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "1", "memory": "1Gi"}}}}}});
        let taps = Api::<NetworkTap>::namespaced(client.clone(), &namespace);
        let tap = serde_json::from_value(tap).unwrap();
        let tap = taps
            .create(&PostParams::default(), &tap)
            .await
            .expect("the tap is accepted");
        let uid = tap.uid().unwrap();
        let notes = serde_json::from_value(json!({"metadata": {"name": tap_objects_name(&uid)}})).unwrap();
        let configs = Api::<ConfigMap>::namespaced(client.clone(), &namespace);
        configs
            .create(&PostParams::default(), &notes)
            .await
            .expect("the notes");
        let spec = SensorSpec {
            accepted_problems: Vec::new(),
            never_record: None,
            max_silence_seconds: None,
            tap: ObjectIdentity {
                namespace: namespace.clone(),
                name: "mirror".into(),
                uid,
            },
            source: SensorSource::MirrorInterface,
            interface: "mirror0".into(),
            additional_interfaces: Vec::new(),
            promiscuous: true,
            analyzers: vec![AnalyzerSpec::new(
                Analyzer::Zeek,
                AnalyzerSettings::new(Analyzer::Zeek),
            )],
            content: Default::default(),
            spool_bytes: 1 << 20,
        };
        Self {
            client,
            namespace,
            spec,
            dir: tempfile::tempdir().unwrap(),
        }
    }

    pub fn socket(&self) -> PathBuf {
        self.dir.path().join("captured.sock")
    }

    pub async fn target(&self) -> Option<TargetStatus> {
        let taps = Api::<NetworkTap>::namespaced(self.client.clone(), &self.namespace);
        let status = taps.get("mirror").await.expect("the tap").status?;
        status.targets.into_iter().find(|t| t.node_name == "node-1")
    }

    pub async fn note(&self) -> Option<SensorNote> {
        let configs = Api::<ConfigMap>::namespaced(self.client.clone(), &self.namespace);
        let config = configs
            .get(&tap_objects_name(&self.spec.tap.uid))
            .await
            .expect("the notes");
        serde_json::from_str(config.data?.get("node-1")?).ok()
    }

    pub async fn end(self) {
        let how = DeleteParams::default();
        let _ = Api::<Namespace>::all(self.client.clone())
            .delete(&self.namespace, &how)
            .await;
    }
}
