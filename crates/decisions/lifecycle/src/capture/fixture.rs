//! A CaptureJob with a ready tap, whose facts a test changes one by one.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trawl_api::{
    ByteSize, CaptureJobSpec, CaptureJobStatus, Duplication, FailureReason, GoDuration, JobPhase, LocalRef,
    NetworkTapStatus, Outcome, RequestType, RunnerResult, TapPhase, TapType, TargetStatus,
};
use trawl_artifact::manifest::Manifest;

use super::*;
use crate::timing::Timing;

pub(crate) struct Fixture {
    pub generation: i64,
    pub created_at: Timestamp,
    pub namespace_ok: bool,
    pub deleting: bool,
    pub finalizer: bool,
    pub adopts: bool,
    pub legal_hold: Option<trawl_api::LegalHold>,
    pub clock_skew: SignedDuration,
    pub spec: CaptureJobSpec,
    pub status: CaptureJobStatus,
    pub tap: Option<Tap>,
    pub node: NodeFact,
    pub store_node: Option<&'static str>,
    pub job: JobFact,
    pub newest_work: Option<Timestamp>,
    pub runner: RunnerFact,
    pub artifact: ArtifactFact,
    pub cleanup: CleanupFact,
    pub recorded: Option<Transition>,
    pub now: Timestamp,
}

pub(crate) struct Tap {
    pub generation: i64,
    pub deleting: bool,
    pub type_: TapType,
    pub status: NetworkTapStatus,
}

/// The time of every test, plus `seconds`.
pub(crate) fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000).unwrap() + SignedDuration::from_secs(seconds)
}

pub(crate) fn failed_job(reason: &str) -> JobFact {
    JobFact::Failed {
        reason: reason.into(),
        message: "words".into(),
    }
}

pub(crate) fn verified(outcome: Outcome) -> VerifiedArtifact {
    VerifiedArtifact {
        profile: "local".into(),
        key: "captures/ns/uid/capture.pcapng".into(),
        etag: None,
        version_id: None,
        manifest: Manifest {
            packet_count: 7,
            size_bytes: 900,
            sha256: "ab".repeat(32),
            outcome,
            requested_from: at(-9),
            covered_from: at(-9),
            started_at: at(-9),
            ended_at: at(0),
            ..trawl_fixtures::capture::manifest("ns", "job", "uid", &[])
        },
        verdict: None,
        mirror_condition: None,
    }
}

impl Fixture {
    /// A new CaptureJob whose target is ready.
    pub fn new() -> Self {
        let spec = CaptureJobSpec {
            request_type: RequestType::Manual,
            tap_ref: LocalRef::new("mirror"),
            target_node: Some("node".into()),
            filter: None,
            duration: GoDuration::parse("10s").unwrap(),
            snaplen: 0,
            max_size: ByteSize::parse("1Mi").unwrap(),
            pre_trigger: None,
            start_time: None,
            retention: Some(GoDuration::parse("1h").unwrap()),
            policy_ref: None,
            trigger: None,
            deduplication_key: None,
            filter_tunnels: None,
            for_event: None,
            from_archive: None,
            with_context: None,
            exclude_from_context: None,
            other_flows_pre_trigger: None,
        };
        let mut fixture = Self {
            generation: 1,
            created_at: at(-1),
            namespace_ok: true,
            deleting: false,
            finalizer: true,
            adopts: false,
            legal_hold: None,
            clock_skew: SignedDuration::ZERO,
            spec,
            status: CaptureJobStatus::default(),
            tap: Some(Tap {
                generation: 1,
                deleting: false,
                type_: TapType::MirrorInterface,
                status: NetworkTapStatus {
                    phase: Some(TapPhase::Degraded),
                    ..NetworkTapStatus::default()
                },
            }),
            node: NodeFact::Eligible,
            store_node: None,
            job: JobFact::Absent,
            newest_work: None,
            runner: RunnerFact::Unknown,
            artifact: ArtifactFact::NotChecked,
            cleanup: CleanupFact::UNKNOWN,
            recorded: None,
            now: at(0),
        };
        for type_ in ["Accepted", "TargetsResolved", "WorkloadReady"] {
            fixture.tap_condition(type_, "True", 1);
        }
        fixture.heartbeat(-10);
        fixture
    }

    /// A capture whose Job is running.
    pub fn running() -> Self {
        let mut fixture = Self::new();
        fixture.job = JobFact::Active;
        fixture.status.phase = Some(JobPhase::Capturing);
        fixture.status.started_at = Some(at(-5).into());
        fixture.status.runner_job_ref = Some(LocalRef::new("trawl-capture-uid"));
        fixture
    }

    /// A capture that a policy requested.
    pub fn policy() -> Self {
        let digest = format!("sha256:{}", "0".repeat(64));
        let mut fixture = Self::new();
        fixture.spec.request_type = RequestType::Policy;
        fixture.spec.deduplication_key = Some(digest.clone());
        fixture.spec.policy_ref = Some(trawl_api::ImmutablePolicyReference {
            name: "p".into(),
            uid: "u".into(),
            generation: 1,
        });
        fixture.spec.trigger = Some(trawl_api::TriggerSnapshot {
            source: trawl_api::TriggerSource::HubbleDrop,
            fingerprint: digest,
            event_time: Time(at(-3)),
            observed_at: Time(at(-2)),
            flow: None,
            suricata: None,
            hubble: Some(trawl_api::HubbleSnapshot {
                drop_point: None,
                drop_reason: "POLICY_DENIED".into(),
                source_namespace: None,
                destination_namespace: None,
            }),
        });
        fixture
    }

    pub fn tap_mut(&mut self) -> &mut Tap {
        self.tap.as_mut().expect("a tap")
    }

    pub fn tap_condition(&mut self, type_: &str, status: &str, generation: i64) {
        let conditions = &mut self.tap_mut().status.conditions;
        conditions.retain(|c| c.type_ != type_);
        conditions.push(Condition {
            type_: type_.into(),
            status: status.into(),
            reason: "Accepted".into(),
            message: String::new(),
            observed_generation: Some(generation),
            last_transition_time: Time(at(-100)),
        });
    }

    /// Sets the time of the sensor's last report, in seconds from now.
    pub fn heartbeat(&mut self, seconds: i64) {
        self.tap_mut().status.targets = vec![TargetStatus {
            node_name: "node".into(),
            interface: "mirror0".into(),
            pod_ref: None,
            reporter_instance: "p/1".into(),
            heartbeat_time: Time(at(seconds)),
            last_packet_time: None,
            packets_observed: 0,
            kernel_drops: None,
            packets_cut_in_kernel: None,
            bytes_observed: None,
            exclusion: None,
            duplication: Duplication::Unknown,
            history_from: None,
            history_reach_milliseconds: None,
            flow_history: None,
            interfaces: Vec::new(),
            disk_history: None,
            archive: None,
            search: None,
            rejected_records: 0,
            problems: None,
            analyzers: vec![],
        }];
    }

    pub fn result(&mut self, outcome: Outcome, reason: Option<FailureReason>, exit_code: i32) {
        self.status.runner_result = Some(RunnerResult {
            outcome,
            reason,
            stop_reason: None,
            packet_count: None,
            size_bytes: None,
            sha256: None,
            store_room_bytes: None,
            exit_code,
            message: None,
        });
    }

    pub fn hold_until(&mut self, seconds: i64) {
        self.legal_hold = Some(trawl_api::LegalHold {
            by: "counsel".into(),
            reason: "case 17".into(),
            until: at(seconds),
        });
    }

    pub fn decide(&self) -> Decision {
        let tap = match &self.tap {
            None => TapFact::Missing,
            Some(tap) => TapFact::Found(TapView {
                uid: "tap-uid",
                generation: tap.generation,
                deleting: tap.deleting,
                type_: tap.type_,
                status: &tap.status,
                clock_skew: self.clock_skew,
            }),
        };
        decide(&CaptureFacts {
            generation: self.generation,
            created_at: self.created_at,
            namespace_ok: self.namespace_ok,
            deleting: self.deleting,
            finalizer: self.finalizer,
            adopts: self.adopts,
            legal_hold: self.legal_hold.clone(),
            spec: &self.spec,
            status: &self.status,
            job_name: "trawl-capture-uid",
            tap,
            node: self.node,
            store_node: self.store_node,
            job: self.job.clone(),
            newest_work: self.newest_work,
            runner: self.runner.clone(),
            artifact: self.artifact.clone(),
            cleanup: self.cleanup,
            recorded: self.recorded,
            now: self.now,
            timing: Timing::default(),
        })
    }

    /// The status while a transition cannot be recorded.
    pub fn audit_unavailable(&self) -> CaptureJobStatus {
        audit_unavailable(&self.status, self.generation, self.now)
    }

    /// The status after the Job could not be created.
    pub fn job_not_created(&self, error: &str) -> CaptureJobStatus {
        let decided = self.decide().status.expect("a status");
        job_not_created(&self.status, &decided, error, self.generation, self.now)
    }
}
