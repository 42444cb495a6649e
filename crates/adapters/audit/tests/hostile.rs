//! Killed processes and full disks.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use trawl_audit::{Action, Actor, Decision, Entry, Ledger, LedgerError, LocalLedger, Resource, verify};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::blocking;

const CHILD: &str = "TRAWL_AUDIT_TEST_CHILD";

fn entry(key: &str) -> Entry {
    Entry {
        recorded_at: jiff::Timestamp::now(),
        action: Action::CaptureJobManualCreate,
        decision: Decision::Allowed,
        reason: "Accepted".into(),
        message: "CaptureJob c may be created".into(),
        actor: Actor {
            username: "alice".into(),
            ..Actor::default()
        },
        resource: Resource {
            kind: "CaptureJob".into(),
            ..Resource::default()
        },
        request_id: key.into(),
        stable_key: key.into(),
        initiated_by: "test".into(),
        admission: None,
    }
}

/// Commits until the process is killed, and prints each acknowledged key.
async fn commit_forever(directory: &Path) -> ! {
    let (ledger, opened) = LocalLedger::open(directory).expect("the child opens it");
    for n in opened.report.records.. {
        let kept = ledger.commit(entry(&n.to_string())).await.expect("committed");
        println!("\ncommitted {}", kept.entry.stable_key);
    }
    unreachable!("the parent kills it long before")
}

#[tokio::test]
async fn acknowledged_records_survive_a_killed_process() {
    if let Ok(directory) = std::env::var(CHILD) {
        commit_forever(Path::new(&directory)).await;
    }
    let directory = tempfile::tempdir().unwrap();
    for round in 0..5 {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args([
                "--exact",
                "--nocapture",
                "acknowledged_records_survive_a_killed_process",
            ])
            .env(CHILD, directory.path())
            .stdout(Stdio::piped());
        let mut child = KillOnDrop::spawn(&mut command);
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut acknowledged = Vec::new();
        while acknowledged.len() < 50 + round * 17 {
            let line = lines.next().expect("the child goes on").unwrap();
            acknowledged.extend(line.strip_prefix("committed ").map(str::to_owned));
        }
        child.kill().unwrap();
        child.wait().unwrap();
        // Keys that were printed before the process died.
        let rest = lines.map_while(Result::ok);
        acknowledged.extend(rest.filter_map(|l| Some(l.strip_prefix("committed ")?.to_owned())));

        let (ledger, opened) = LocalLedger::open(directory.path()).unwrap();
        let text = std::fs::read_to_string(&opened.path).unwrap();
        for key in &acknowledged {
            assert!(
                text.contains(&format!("\"stableKey\":\"{key}\"")),
                "{key} is lost"
            );
        }
        assert_eq!(verify(&opened.path).unwrap().records, opened.report.records);
        drop(ledger);
        // The writer thread unlocks the file a moment later.
        let file = std::fs::File::open(&opened.path).unwrap();
        blocking::until("the ledger is unlocked", || file.try_lock(), Result::is_ok).unwrap();
        file.unlock().unwrap();
    }
}

/// A file system of 64 KiB of memory.
struct Small(tempfile::TempDir);

impl Small {
    fn mount() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=64k", "tmpfs"])
            .arg(directory.path())
            .status()
            .unwrap();
        assert!(mounted.success(), "mounting a tmpfs needs root");
        Self(directory)
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

#[tokio::test]
async fn a_full_disk_rejects_commits_and_keeps_the_file_valid() {
    let small = Small::mount();
    let ballast = small.0.path().join("ballast");
    std::fs::write(&ballast, vec![0; 20 << 10]).unwrap();
    let (ledger, opened) = LocalLedger::open(small.0.path()).unwrap();
    let mut kept = 0;
    let why = loop {
        match ledger.commit(entry(&kept.to_string())).await {
            Ok(_) => kept += 1,
            Err(LedgerError::Unavailable(why)) => break why,
            Err(other) => panic!("{other}"),
        }
        assert!(kept < 1000, "64 KiB do not hold that");
    };
    assert!(why.contains("No space left"), "{why}");
    let report = verify(&opened.path).unwrap();
    assert_eq!((report.records, report.unfinished), (kept, 0));
    assert!(ledger.commit(entry("again")).await.is_err());
    std::fs::remove_file(&ballast).unwrap();
    ledger.commit(entry("again")).await.unwrap();
    assert_eq!(verify(&opened.path).unwrap().records, kept + 1);
}
