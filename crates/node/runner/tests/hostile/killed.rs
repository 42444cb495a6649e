//! The runner as a process that is killed: the records and objects that it leaves are valid.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use trawl_artifact::manifest::Manifest;
use trawl_artifact::progress::{ProgressReader, RECORD_FILES};
use trawl_artifact::signature::{SigningKey, TrustedKeys};
use trawl_artifact::{Verifier, keys};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::Wait;

use crate::fake_captured::{self, Scenario};

/// A runner process with its directories.
struct RunnerProcess {
    root: tempfile::TempDir,
    key: SigningKey,
    runner: KillOnDrop,
}

impl RunnerProcess {
    /// Starts a runner against a fake captured that pauses before each message.
    fn start(packets: u64) -> Self {
        let root = tempfile::tempdir().unwrap();
        for directory in ["work", "progress", "store"] {
            std::fs::create_dir(root.path().join(directory)).unwrap();
        }
        let (key, text) = SigningKey::generate().unwrap();
        std::fs::write(root.path().join("private-key.pem"), text).unwrap();
        let scenario = Scenario::Paced {
            packets,
            pause_ms: 100,
        };
        fake_captured::serve(&root.path().join("captured.sock"), scenario);
        let identity =
            |name: &str| serde_json::json!({"namespace": "ns", "name": name, "uid": format!("{name}-uid")});
        let spec = serde_json::json!({
            "job": identity("job"), "tap": identity("tap"), "node": "node-1", "durationMs": 2_000,
            "maxSizeBytes": 1 << 30, "snaplen": 0, "uploadBudgetMs": 10_000, "dropDuplicates": true,
            "publicKeys": [key.public_key()],
            "store": {"profile": "local", "backend": {"directory": {"path": root.path().join("store")}}},
        });
        let path = |name: &str| root.path().join(name);
        let mut command = Command::new(env!("CARGO_BIN_EXE_trawl-runner"));
        command
            .arg("--spec")
            .arg(spec.to_string())
            .arg("--socket")
            .arg(path("captured.sock"))
            .arg("--work-dir")
            .arg(path("work"))
            .arg("--progress-dir")
            .arg(path("progress"))
            .arg("--credentials-dir")
            .arg(path("none"))
            .arg("--signing-key")
            .arg(path("private-key.pem"));
        let runner = KillOnDrop::spawn(&mut command);
        Self { root, key, runner }
    }

    /// Kills the runner as soon as `file` exists. It may have ended by itself by then.
    async fn kill_at(&mut self, file: &Path) -> ExitStatus {
        let is_written = async || {
            // In this order, because the runner may write the file and end between the two checks.
            let has_ended = self.runner.try_wait().unwrap().is_some();
            let exists = file.exists();
            assert!(exists || !has_ended, "ended too early");
            exists
        };
        let what = format!("{} is written", file.display());
        let wait = Wait::new(&what).every(Duration::from_micros(200));
        wait.until(is_written, |written| *written).await.unwrap();
        self.runner.kill().unwrap();
        self.runner.wait().unwrap()
    }

    /// Checks that records and stored objects are valid, and returns the number of records.
    fn assert_valid(&self) -> usize {
        let records = ProgressReader::new(self.root.path().join("progress"), "job-uid")
            .read()
            .unwrap();
        let stored = |key: String| std::fs::read(self.root.path().join("store").join(key)).ok();
        let capture = stored(keys::capture_key("ns", "job-uid"));
        let manifest = stored(keys::manifest_key("ns", "job-uid"));
        if let Some(bytes) = &capture {
            let mut verifier = Verifier::new();
            verifier.push(bytes);
            match &manifest {
                Some(manifest) => {
                    let manifest = Manifest::from_json(manifest).unwrap();
                    let trusted = TrustedKeys::parse(&[self.key.public_key()]).unwrap();
                    trusted.check(&manifest).unwrap();
                    verifier.finish(&manifest).unwrap();
                }
                None => drop(verifier.measure().contents.unwrap()),
            }
        }
        assert!(
            manifest.is_none() || capture.is_some(),
            "a manifest without its capture"
        );
        records.len()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn runner_killed_at_any_record_leaves_valid_records_and_objects() {
    for (n, file) in RECORD_FILES.into_iter().enumerate() {
        let mut runner = RunnerProcess::start(20_000);
        let path = runner.root.path().join("progress").join(file);
        let status = runner.kill_at(&path).await;
        let records = runner.assert_valid();
        assert!(records > n, "{file}: {records} records");
        // The fake pauses after the first two, so that the kill always comes before the next one.
        if n < 2 {
            assert_eq!((status.signal(), records), (Some(9), n + 1), "{file}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn runner_killed_during_upload_leaves_no_partial_object() {
    let mut hit = 0;
    for _ in 0..8 {
        let mut runner = RunnerProcess::start(200_000);
        let directory = runner.root.path().join("store/captures/ns/job-uid");
        let status = runner.kill_at(&directory).await;
        runner.assert_valid();
        let names = std::fs::read_dir(&directory).unwrap();
        let names: Vec<_> = names.map(|entry| entry.unwrap().file_name()).collect();
        let half = |name: &std::ffi::OsString| name.to_string_lossy().contains('#');
        hit += u32::from(status.signal() == Some(9) && names.iter().any(half));
    }
    assert!(hit > 0, "no kill interrupted the copy");
}
