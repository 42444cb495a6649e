//! Whole Jobs against a fake captured, with a store in a directory.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::outcome::{FailureReason, Outcome, StopReason};
use trawl_artifact::progress::{CaptureResult, ProgressBody, ProgressReader};
use trawl_artifact::signature::TrustedKeys;
use trawl_artifact::{Verifier, VerifyReport, keys};
use trawl_config::pods::{ObjectIdentity, RunnerSpec};
use trawl_config::store::{DirectoryConfig, StoreBackend, StoreConfig};
use trawl_control::ErrorCode;
use trawl_fixtures::capture::{PRIVATE_KEY, PUBLIC_KEY};
use trawl_fixtures::wait;
use trawl_runner::{Settings, SigtermTime, run};

use crate::fake_captured::{self, Scenario};

/// A Job with its directories.
pub struct TestJob {
    root: tempfile::TempDir,
    pub spec: RunnerSpec,
    pub signal: watch::Sender<SigtermTime>,
    start_budget: Duration,
}

impl TestJob {
    pub fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        for directory in ["work", "progress", "store"] {
            std::fs::create_dir(root.path().join(directory)).unwrap();
        }
        std::fs::write(root.path().join("private-key.pem"), PRIVATE_KEY).unwrap();
        let id = |name: &str| ObjectIdentity {
            namespace: "trawl-system".into(),
            name: name.into(),
            uid: format!("{name}-uid"),
        };
        let path = root.path().join("store").to_str().unwrap().to_owned();
        let recording = trawl_config::pods::RecordingSpec {
            job: id("job"),
            tap: id("tap"),
            node: "node-1".into(),
            filter: Some("tcp port 443".into()),
            filter_tunnels: true,
            drop_duplicates: true,
            duration_ms: 2_000,
            max_size_bytes: 1 << 20,
            snaplen: 0,
            trigger_ns: None,
            trigger: vec![],
            asked_ns: None,
            start_ns: None,
            pre_trigger_ms: 0,
            requester: Some("alice".into()),
            trigger_packet: None,
        };
        let spec = RunnerSpec {
            recording,
            upload_budget_ms: 2_000,
            public_keys: vec![PUBLIC_KEY.into()],
            store: StoreConfig {
                profile: "local".into(),
                backend: StoreBackend::Directory(DirectoryConfig { path }),
            },
        };
        Self {
            root,
            spec,
            signal: watch::channel(None).0,
            start_budget: Duration::from_secs(5),
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    pub fn serve(&self, scenario: Scenario) {
        fake_captured::serve(&self.path("captured.sock"), scenario);
    }

    pub async fn run(&self) -> i32 {
        let settings = Settings {
            socket: self.path("captured.sock"),
            work_dir: self.path("work"),
            progress_dir: self.path("progress"),
            credentials_dir: self.path("credentials"),
            signing_key: self.path("private-key.pem"),
            worker_dir: Some(self.path("worker")).filter(|path| path.exists()),
            start_budget: self.start_budget,
        };
        run(self.spec.clone(), settings, self.signal.subscribe()).await
    }

    /// The progress records, read as the reporter does, and the result among them.
    pub fn records(&self) -> (Vec<ProgressBody>, CaptureResult) {
        let read = ProgressReader::new(self.path("progress"), "job-uid")
            .read()
            .unwrap();
        let bodies: Vec<_> = read.into_iter().map(|record| record.body).collect();
        let Some(ProgressBody::Result(result)) = bodies.last().cloned() else {
            panic!("no result: {bodies:?}")
        };
        (bodies, result)
    }

    fn stored(&self, key: &str) -> Option<Vec<u8>> {
        std::fs::read(Path::new(&self.path("store")).join(key)).ok()
    }

    /// Manifest and capture file, with signature and contents verified.
    pub fn artifact(&self) -> (Manifest, VerifyReport) {
        let manifest = self
            .stored(&keys::manifest_key("trawl-system", "job-uid"))
            .expect("no manifest");
        let manifest = Manifest::from_json(&manifest).unwrap();
        TrustedKeys::parse(&[PUBLIC_KEY])
            .unwrap()
            .check(&manifest)
            .unwrap();
        let mut verifier = Verifier::new();
        verifier.push(
            &self
                .stored(&keys::capture_key("trawl-system", "job-uid"))
                .expect("no capture"),
        );
        let report = verifier.finish(&manifest).unwrap();
        (manifest, report)
    }

    fn assert_nothing_stored(&self) {
        assert_eq!(self.stored(&keys::capture_key("trawl-system", "job-uid")), None);
        assert_eq!(self.stored(&keys::manifest_key("trawl-system", "job-uid")), None);
    }

    pub fn assert_failed(&self, code: i32, reason: FailureReason) -> CaptureResult {
        let (_, result) = self.records();
        assert_eq!(
            (result.outcome, result.reason),
            (Outcome::Failed, Some(reason)),
            "{result:?}"
        );
        assert_eq!((result.exit_code, reason.exit_code()), (code, code));
        result
    }
}

#[tokio::test]
async fn stores_capture_and_manifest_and_writes_four_records() {
    let job = TestJob::new();
    job.serve(Scenario::Succeeds { packets: 1_000 });
    assert_eq!(job.run().await, 0);
    let (bodies, result) = job.records();
    assert_eq!(bodies.len(), 4);
    assert_eq!(
        (result.outcome, result.exit_code, result.packet_count),
        (Outcome::Succeeded, 0, Some(1_000))
    );
    let (manifest, report) = job.artifact();
    assert_eq!(
        (report.packet_count, manifest.outcome, manifest.truncated),
        (1_000, Outcome::Succeeded, false)
    );
    assert_eq!(result.sha256, Some(report.sha256));
    assert_eq!(manifest.filter.as_deref(), Some("tcp port 443"));
    let expansion = manifest.expansion.unwrap();
    assert_eq!(
        (expansion.normalized.as_str(), expansion.vlan_tags),
        ("tcp port 443", 2)
    );
    assert!(expansion.tunnels, "as the operator's instruction says");
    assert_eq!(expansion.left_out[0].layer, "ip6ExtensionHeaders");
    assert_eq!(manifest.versions.captured, "fake-1");
    let balance = manifest.loss_balance.unwrap();
    assert_eq!((balance.seen, balance.duplicates), (1_002, Some(1)));
    assert_eq!(
        manifest.first_packet.unwrap().as_nanosecond(),
        i128::from(fake_captured::FIRST_NS)
    );
}

#[tokio::test]
async fn stores_a_capture_without_packets() {
    let job = TestJob::new();
    job.serve(Scenario::Succeeds { packets: 0 });
    assert_eq!(job.run().await, 0);
    let (manifest, report) = job.artifact();
    assert_eq!((report.packet_count, manifest.first_packet), (0, None));
}

#[tokio::test]
async fn stores_whole_packets_when_captured_dies() {
    // The loss balance of a broken capture counts when it is about exactly the whole packets.
    for (scenario, expected, summed_up) in [
        (Scenario::Dies { packets: 5 }, "closed the connection", false),
        (
            Scenario::Breaks {
                packets: 5,
                message: "disk full",
            },
            "disk full",
            true,
        ),
    ] {
        let job = TestJob::new();
        job.serve(scenario);
        assert_eq!(job.run().await, 13);
        let result = job.assert_failed(13, FailureReason::CaptureFailed);
        assert!(result.message.as_ref().unwrap().contains(expected), "{result:?}");
        assert_eq!(
            (result.stop_reason, result.packet_count),
            (Some(StopReason::Error), Some(5))
        );
        let (manifest, report) = job.artifact();
        assert_eq!(
            (manifest.outcome, manifest.truncated, report.packet_count),
            (Outcome::Failed, !summed_up, 5)
        );
        assert_eq!(manifest.loss_balance.is_some(), summed_up);
    }
}

#[tokio::test]
async fn stores_nothing_when_captured_dies_before_the_first_block() {
    let job = TestJob::new();
    job.serve(Scenario::DiesEmpty);
    assert_eq!(job.run().await, 13);
    job.assert_failed(13, FailureReason::CaptureFailed);
    job.assert_nothing_stored();
}

#[tokio::test]
async fn every_refusal_has_its_exit_code_and_stores_nothing() {
    for (code, exit, reason) in [
        (ErrorCode::InvalidBounds, 10, FailureReason::InvalidBounds),
        (
            ErrorCode::InterfaceConflict,
            11,
            FailureReason::InterfaceUnavailable,
        ),
        (ErrorCode::InvalidFilter, 12, FailureReason::InvalidFilter),
        (ErrorCode::FilterRejectsAll, 12, FailureReason::InvalidFilter),
        (ErrorCode::TooManyCaptures, 13, FailureReason::CaptureFailed),
        (ErrorCode::Internal, 16, FailureReason::InternalError),
    ] {
        let job = TestJob::new();
        job.serve(Scenario::Refuses(code));
        assert_eq!(job.run().await, exit, "{code:?}");
        job.assert_failed(exit, reason);
        job.assert_nothing_stored();
    }
}

#[tokio::test]
async fn records_a_refused_filter() {
    let job = TestJob::new();
    job.serve(Scenario::Refuses(ErrorCode::FilterRejectsAll));
    job.run().await;
    let (bodies, _) = job.records();
    let ProgressBody::Filter(verdict) = &bodies[0] else {
        panic!("{bodies:?}")
    };
    assert!(!verdict.accepted && verdict.rejects_all && verdict.message.is_some());
}

#[tokio::test]
async fn does_not_store_a_file_that_differs_from_the_report() {
    for scenario in [
        Scenario::WrongChecksum,
        Scenario::WrongCount,
        Scenario::WrongBalance,
    ] {
        let job = TestJob::new();
        job.serve(scenario);
        assert_eq!(job.run().await, 13);
        job.assert_failed(13, FailureReason::CaptureFailed);
        job.assert_nothing_stored();
    }
}

#[tokio::test]
async fn stores_a_cancelled_capture_and_fails() {
    let job = TestJob::new();
    job.serve(Scenario::UntilCancelled);
    let signal = job.signal.clone();
    let started = job.path("progress/02-started.json");
    tokio::spawn(async move {
        wait::until_true("the capture has started", async move || started.exists()).await;
        signal.send(Some(Instant::now())).unwrap();
    });
    assert_eq!(job.run().await, 13);
    let result = job.assert_failed(13, FailureReason::CaptureFailed);
    assert_eq!(
        (result.stop_reason, result.packet_count),
        (Some(StopReason::Cancelled), Some(7))
    );
    let (manifest, _) = job.artifact();
    assert_eq!(
        (manifest.outcome, manifest.stop_reason),
        (Outcome::Failed, StopReason::Cancelled)
    );
    assert!(
        !manifest.truncated && manifest.loss_balance.is_some(),
        "the writer finished this file"
    );
}

#[tokio::test]
async fn cancellation_before_the_start_fails_at_once() {
    let job = TestJob {
        start_budget: Duration::from_secs(3600),
        ..TestJob::new()
    };
    job.signal.send_replace(Some(Instant::now()));
    assert_eq!(tokio::time::timeout(wait::TIMEOUT, job.run()).await.unwrap(), 13);
    job.assert_failed(13, FailureReason::CaptureFailed);
}

#[tokio::test]
async fn waits_for_captured_that_starts_late_or_restarts() {
    let job = TestJob {
        start_budget: wait::TIMEOUT,
        ..TestJob::new()
    };
    let socket = job.path("captured.sock");
    tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(700)).await;
        fake_captured::serve(&socket, Scenario::RestartedOnce);
    });
    assert_eq!(job.run().await, 0);
    assert_eq!(job.artifact().1.packet_count, 7);
}

#[tokio::test]
async fn lost_status_reply_is_retried() {
    let job = TestJob::new();
    job.serve(Scenario::DropsStatusOnce);
    assert_eq!(job.run().await, 0);
    assert_eq!(job.artifact().0.versions.captured, "fake-1");
}

#[tokio::test]
async fn refused_or_unreadable_status_costs_no_capture() {
    for scenario in [Scenario::RefusesStatus, Scenario::UnreadableStatus] {
        let job = TestJob::new();
        job.serve(scenario);
        assert_eq!(job.run().await, 0);
    }
}

#[tokio::test]
async fn missing_captured_is_an_unavailable_interface() {
    let job = TestJob {
        start_budget: Duration::from_secs(1),
        ..TestJob::new()
    };
    assert_eq!(job.run().await, 11);
    job.assert_failed(11, FailureReason::InterfaceUnavailable);
}

#[tokio::test]
async fn refuses_a_file_over_the_size_bound() {
    let job = TestJob::new();
    job.serve(Scenario::Succeeds { packets: 12_000 });
    assert_eq!(job.run().await, 14);
    job.assert_failed(14, FailureReason::SizeExceeded);
    job.assert_nothing_stored();
}

#[tokio::test]
async fn accepts_an_existing_object_only_with_the_same_content() {
    for (there, exit) in [(fake_captured::pcapng(3), 0), (fake_captured::pcapng(4), 15)] {
        let job = TestJob::new();
        let key = keys::capture_key("trawl-system", "job-uid");
        let place = job.path("store").join(&key);
        std::fs::create_dir_all(place.parent().unwrap()).unwrap();
        std::fs::write(&place, &there).unwrap();
        job.serve(Scenario::Succeeds { packets: 3 });
        assert_eq!(job.run().await, exit);
        assert_eq!(job.stored(&key), Some(there), "an object is never replaced");
        assert_eq!(
            job.stored(&keys::manifest_key("trawl-system", "job-uid"))
                .is_some(),
            exit == 0
        );
    }
}

#[tokio::test]
async fn captures_nothing_without_a_signing_key() {
    for key in [None, Some("hunter2")] {
        let job = TestJob::new();
        std::fs::remove_file(job.path("private-key.pem")).unwrap();
        if let Some(text) = key {
            std::fs::write(job.path("private-key.pem"), text).unwrap();
        }
        job.serve(Scenario::Succeeds { packets: 3 });
        assert_eq!(job.run().await, 16);
        let result = job.assert_failed(16, FailureReason::InternalError);
        let message = result.message.unwrap();
        assert!(
            message.contains("signing key") && !message.contains("hunter2"),
            "{message}"
        );
        assert_eq!(job.records().0.len(), 1, "captured was asked");
        job.assert_nothing_stored();
    }
}

#[tokio::test]
async fn captures_nothing_with_an_untrusted_signing_key() {
    let mut job = TestJob::new();
    job.spec.public_keys = vec!["GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=".into()];
    job.serve(Scenario::Succeeds { packets: 3 });
    assert_eq!(job.run().await, 16);
    let result = job.assert_failed(16, FailureReason::InternalError);
    let message = result.message.unwrap();
    assert!(message.contains("signing.publicKeys"), "{message}");
    assert_eq!(job.records().0.len(), 1, "captured was asked");
    job.assert_nothing_stored();
}

#[tokio::test]
async fn refuses_wrong_bounds_before_the_capture() {
    let mut job = TestJob::new();
    job.spec.recording.duration_ms = 0;
    assert_eq!(job.run().await, 10);
    let result = job.assert_failed(10, FailureReason::InvalidBounds);
    assert!(result.message.unwrap().starts_with("durationMs"));
}

#[tokio::test]
async fn missing_store_is_a_failed_upload() {
    let job = TestJob::new();
    std::fs::remove_dir(job.path("store")).unwrap();
    assert_eq!(job.run().await, 15);
    job.assert_failed(15, FailureReason::UploadFailed);
}
