//! A capture of one minute with two packets, and all that is shown of it.

use std::fs::{self, File};
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use trawl_api::conditions::find;
use trawl_api::{CaptureJob, CaptureJobStatus, ConditionType};
use trawl_artifact::archive::{ArchivePart, Authentication, Unfollowed};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::trigger_flow::TriggerFlow;
use trawl_artifact::verdict::{FlowContents, Search, TriggerMatch, Verdict};
use trawl_client::verify;
use trawl_lifecycle::capture::{
    ArtifactFact, CaptureFacts, CleanupFact, JobFact, NodeFact, RunnerFact, TapFact, VerifiedArtifact, decide,
};
use trawl_pcapng::write::{FileHeader, header, packet_head, packet_tail};
use trawl_recorder::Recording;
use trawl_ui::status_pages::CapturePages;
use trawl_view::{Caveats, LoadedManifest, SignatureCheck, View};
use trawlctl::source::Source;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    Manual,
    Policy,
    Archive,
}

impl Origin {
    pub const ALL: [Self; 3] = [Self::Manual, Self::Policy, Self::Archive];
}

/// The window begins at second 0, the flow at second 10, and the event is at second 30.
pub fn at(second: i64) -> Timestamp {
    Timestamp::constant(1_800_000_000, 0) + SignedDuration::from_secs(second)
}

pub struct Capture {
    origin: Origin,
    pub manifest: Manifest,
    pub flow_start: Timestamp,
}

impl Capture {
    pub fn whole(origin: Origin) -> Self {
        let mut manifest = Manifest {
            requested_from: at(0),
            covered_from: at(0),
            started_at: at(0),
            ended_at: at(60),
            ..trawl_fixtures::capture::manifest("ns", "job", "uid", &file(&[], false))
        };
        manifest.archive = (origin == Origin::Archive).then(|| ArchivePart {
            until: at(60),
            unfollowed: Some(Unfollowed::Idle),
            authentication: Some(Authentication::Authenticated),
            ..ArchivePart::default()
        });
        Self {
            origin,
            manifest,
            flow_start: at(10),
        }
    }

    pub fn archive(&mut self) -> &mut ArchivePart {
        self.manifest.archive.as_mut().unwrap()
    }

    pub fn cut_packets(&mut self) {
        self.manifest.truncated_packets = self.manifest.packet_count;
    }

    fn verdict(&self) -> Option<Verdict> {
        let search = Search {
            event: at(30),
            is_late: false,
            flow_start: Some(self.flow_start),
            trigger: TriggerMatch::Exact,
            has_flow: Some(true),
            is_excluded: false,
            contents: FlowContents {
                wire_bytes: 5000,
                is_cut: self.manifest.truncated_packets > 0,
                ..FlowContents::default()
            },
        };
        (self.origin != Origin::Manual).then(|| search.judge(&self.manifest))
    }

    /// The job with the status that the operator gives it after the verification.
    pub fn job(&self) -> CaptureJob {
        let mut spec =
            json!({"tapRef": {"name": "t"}, "targetNode": "node", "duration": "60s", "maxSize": "1Mi"});
        let digest = format!("sha256:{}", "0".repeat(64));
        let event = json!({"source": "SuricataAlert", "fingerprint": digest, "eventTime": at(30), "observedAt": at(30),
            "flow": {"sourceIP": "10.0.0.1", "destinationIP": "10.0.0.2"},
            "suricata": {"ruleID": 1, "severity": 1, "flowStart": self.flow_start}});
        match self.origin {
            Origin::Manual => {}
            Origin::Policy => {
                (spec["requestType"], spec["trigger"]) = ("Policy".into(), event);
                spec["policyRef"] = json!({"name": "p", "uid": "u", "generation": 1});
                spec["deduplicationKey"] = digest.into();
            }
            Origin::Archive => (spec["forEvent"], spec["fromArchive"]) = (event, true.into()),
        }
        let mut job: CaptureJob =
            serde_json::from_value(json!({"metadata": {"name": "job", "uid": "uid"}, "spec": spec})).unwrap();
        let artifact = VerifiedArtifact {
            profile: "local".into(),
            key: "key".into(),
            etag: None,
            version_id: None,
            manifest: self.manifest.clone(),
            verdict: self.verdict(),
            mirror_condition: None,
        };
        let decision = decide(&CaptureFacts {
            generation: 1,
            created_at: at(0),
            namespace_ok: true,
            deleting: false,
            finalizer: true,
            adopts: false,
            legal_hold: None,
            spec: &job.spec,
            status: &CaptureJobStatus::default(),
            job_name: "runner",
            tap: TapFact::Missing,
            node: NodeFact::Eligible,
            store_node: None,
            job: JobFact::Succeeded,
            newest_work: None,
            runner: RunnerFact::Unknown,
            artifact: ArtifactFact::Verified(artifact.into()),
            cleanup: CleanupFact::UNKNOWN,
            recorded: None,
            now: at(70),
            timing: Default::default(),
        });
        job.status = decision.status;
        job
    }

    /// The name and the text of each view. The file has its verdict only if `states_verdict`.
    pub fn views(&self, states_verdict: bool) -> Vec<(&'static str, String)> {
        let (job, verdict) = (self.job(), self.verdict());
        let stated = verdict.clone().filter(|_| states_verdict);
        let comments = Vec::from_iter(stated.iter().map(Verdict::to_comment));
        let bytes = file(&comments, self.manifest.truncated_packets > 0);
        let measured = trawl_fixtures::capture::manifest("ns", "job", "uid", &bytes);
        let manifest = Manifest {
            sha256: measured.sha256,
            size_bytes: measured.size_bytes,
            ..self.manifest.clone()
        };
        let saved = tempfile::NamedTempFile::new().unwrap();
        fs::write(&saved, &bytes).unwrap();
        let loaded = LoadedManifest {
            manifest: manifest.clone(),
            path: "manifest.json".into(),
            signature: SignatureCheck::Verified,
        };
        let view = View::read("file".into(), &bytes[..], Some(loaded), |_| {}).unwrap();
        assert_eq!(view.problems(), [""; 0]);
        let source = Source {
            manifest: Some(manifest.clone()),
            ..Source::new("file".into(), File::open(&saved).unwrap())
        };
        let recording = Recording {
            manifest: manifest.clone(),
            problem: None,
            verdict: stated,
        };
        let (json, pages) = (view.json(1), CapturePages::of(&view, &bytes));
        let lines = |caveats: Caveats| Vec::from_iter(caveats.lines()).join("\n");
        let status = job.status.as_ref().unwrap();
        let message = trawl_notify::Message::of_job(&job).unwrap();
        let window = find(&status.conditions, ConditionType::WindowCovered);
        let mut views = vec![
            (
                "verify",
                lines(verify::caveats_by_manifest(&comments, Ok(&bytes[..]), &manifest)),
            ),
            ("verify --job", lines(verify::caveats_by_status(&comments, &job))),
            (
                "download",
                lines(verify::caveats_of_saved_file(saved.path(), &manifest)),
            ),
            ("view", view.text(1, true)),
            ("view -o json", format!("{} {}", json["warnings"], json["notes"])),
            ("analyze and follow", lines(source.read_caveats().unwrap().0)),
            (
                "conditions",
                status.conditions.iter().map(|found| &*found.message).collect(),
            ),
            ("status.shortfalls", json!(status.shortfalls).to_string()),
            ("notification", format!("{}: {}", message.summary, message.detail)),
            // The fields at the end of the report repeat `view`.
            (
                "report",
                pages.report.split("class=\"tiles\"").next().unwrap().into(),
            ),
            ("tile", pages.tile),
            ("transcript", pages.transcript),
            ("README", pages.readme),
            ("page of the handover", pages.handover),
            (
                "one machine",
                trawl_standalone::summary::report(&job, &recording, Path::new("file")),
            ),
        ];
        views.extend(window.map(|found| ("WindowCovered", format!("{}: {}", found.status, found.message))));
        views.extend(verdict.map(|verdict| ("verdict", verdict.message)));
        views
    }
}

/// Two datagrams of one flow, at its start and at the event.
fn file(comments: &[String], is_cut: bool) -> Vec<u8> {
    let mut file = header(&FileHeader {
        comments,
        ..FileHeader::default()
    });
    let flow = TriggerFlow {
        addresses: [[10, 0, 0, 1].into(), [10, 0, 0, 2].into()],
        protocol: 17,
        ports: Some([4000, 5000]),
    };
    let frame = &flow.frames(&[]).unwrap()[1];
    let kept = if is_cut { 100 } else { frame.len() };
    for second in [10, 30] {
        packet_head(
            &mut file,
            at(second).as_nanosecond() as u64,
            kept,
            frame.len() as u32,
            None,
        );
        file.extend(&frame[..kept]);
        packet_tail(&mut file, kept, None);
    }
    file
}
