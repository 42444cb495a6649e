//! What the operator does with a real S3 server: reading captures back, and copying audit records to the log.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;
use trawl_audit::{Action, Actor, Bucket, Decision, Entry, Ledger as _, ObjectLedger, Record, Resource};
use trawl_config::store::{S3Config, StoreBackend, StoreConfig};
use trawl_operator::audit::metrics::AuditMetrics;
use trawl_operator::audit::replay::{Cursor, Cursors, Replay, ReplayError};
use trawl_operator::error::Error;
use trawl_serve::metrics::Metrics;
use trawl_store::Store;

mod artifact;

fn get(name: &str) -> String {
    std::env::var(name)
        .unwrap_or_else(|_| panic!("{name} is not set: this test needs an S3 server; run dev/test store"))
}

fn open(bucket: &str, user: &str) -> Store {
    let s3 = S3Config {
        endpoint: get("S3_ENDPOINT"),
        bucket: bucket.into(),
        region: get("S3_REGION"),
        path_style: true,
        allow_http: false,
        ca_pem: Some(std::fs::read_to_string(get("S3_CA")).unwrap()),
        proxy: None,
    };
    let config = StoreConfig {
        profile: "ledger".into(),
        backend: StoreBackend::S3(s3),
    };
    Store::open(&config, &Path::new(&get("S3_CREDENTIALS")).join(user)).unwrap()
}

/// A new bucket. It is a directory of the server, which needs no lock for these laws.
fn fresh() -> (String, PathBuf) {
    let name = format!(
        "replay-{}-{}",
        std::process::id(),
        Timestamp::now().as_nanosecond()
    );
    let root = PathBuf::from(get("S3_CREDENTIALS"));
    let directory = root.parent().unwrap().join("data").join(&name);
    let secret = |file: &str| std::fs::read_to_string(root.join("root").join(file)).unwrap();
    let user = format!("{}:{}", secret("access-key-id"), secret("secret-access-key"));
    let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    let made = std::process::Command::new("curl")
        .args([
            "-sSf",
            "--noproxy",
            "*",
            "--cacert",
            &get("S3_CA"),
            "-X",
            "PUT",
            "--user",
            &user,
        ])
        .args(["-H", &format!("x-amz-content-sha256: {empty}")])
        .args(["-H", "x-amz-bucket-object-lock-enabled: true"])
        .args(["--aws-sigv4", &format!("aws:amz:{}:s3", get("S3_REGION"))])
        .arg(format!("{}/{name}", get("S3_ENDPOINT")))
        .status()
        .expect("curl");
    assert!(made.success());
    (name, directory)
}

fn entry(key: &str) -> Entry {
    Entry {
        recorded_at: Timestamp::now(),
        action: Action::CaptureJobTransition,
        decision: Decision::Allowed,
        reason: "CaptureStarted".into(),
        message: "Pending to Capturing".into(),
        actor: Actor {
            username: "trawl-operator".into(),
            ..Actor::default()
        },
        resource: Resource::default(),
        request_id: key.into(),
        stable_key: key.into(),
        initiated_by: "trawl-operator".into(),
        admission: None,
    }
}

/// A cursor that outlives the leader, as the ConfigMap does.
#[derive(Clone, Default)]
struct Shared(Arc<Mutex<Cursor>>);

impl Cursors for Shared {
    async fn load(&mut self) -> Result<Cursor, Error> {
        Ok(self.0.lock().unwrap().clone())
    }

    async fn save(&mut self, cursor: &Cursor) -> Result<(), Error> {
        *self.0.lock().unwrap() = cursor.clone();
        Ok(())
    }
}

struct World {
    bucket: String,
    directory: PathBuf,
    cursors: Shared,
    seen: Arc<Mutex<Vec<String>>>,
    registry: Metrics,
    metrics: AuditMetrics,
}

impl World {
    fn new() -> Self {
        let (bucket, directory) = fresh();
        let registry = Metrics::default();
        Self {
            bucket,
            directory,
            cursors: Shared::default(),
            seen: Arc::default(),
            metrics: AuditMetrics::new(&registry),
            registry,
        }
    }

    fn ledger(&self, now: fn() -> Timestamp) -> ObjectLedger {
        ObjectLedger::new(open(&self.bucket, "root"), "a", 1, now)
    }

    fn leader(&self) -> Replay<Shared, impl FnMut(&Record) + use<>> {
        let seen = self.seen.clone();
        let emit = move |record: &Record| seen.lock().unwrap().push(record.entry.stable_key.clone());
        let bucket = Bucket::new(open(&self.bucket, "root"));
        Replay::new(bucket, self.cursors.clone(), emit, self.metrics.clone())
    }

    /// What was copied since this was asked last.
    fn copied(&self) -> Vec<String> {
        std::mem::take(&mut *self.seen.lock().unwrap())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_copies_records_in_order_and_overlaps_after_failover() {
    fn long_ago() -> Timestamp {
        Timestamp::now() - Duration::from_secs(3600)
    }
    let world = World::new();
    let (old, new) = (world.ledger(long_ago), world.ledger(Timestamp::now));
    for key in ["1", "2"] {
        old.commit(entry(key)).await.unwrap();
    }
    new.commit(entry("3")).await.unwrap();
    let mut leader = world.leader();
    leader.round(Timestamp::now()).await.unwrap();
    assert_eq!(world.copied(), ["1", "2", "3"]);
    // A retry under a clock that has moved on is the same record, and not copied again.
    new.commit(entry("1")).await.unwrap();
    leader.round(Timestamp::now()).await.unwrap();
    new.commit(entry("4")).await.unwrap();
    leader.round(Timestamp::now()).await.unwrap();
    assert_eq!(world.copied(), ["4"]);
    world.leader().round(Timestamp::now()).await.unwrap();
    assert_eq!(world.copied(), ["3", "4"], "the last minutes, and nothing older");
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_overlap_copies_no_record_twice() {
    fn an_hour_ago() -> Timestamp {
        Timestamp::now() - Duration::from_secs(3600)
    }
    let world = World::new();
    world.ledger(an_hour_ago).commit(entry("1")).await.unwrap();
    world.ledger(Timestamp::now).commit(entry("2")).await.unwrap();
    let mut leader = world.leader();
    leader.round(Timestamp::now()).await.unwrap();
    assert_eq!(world.copied(), ["1", "2"]);
    let later = Timestamp::now() + Duration::from_secs(60 * 16);
    leader.round(later).await.unwrap();
    assert!(
        world.cursors.0.lock().unwrap().looked_back >= later,
        "it looked back"
    );
    assert_eq!(world.copied(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_overlap_copies_a_late_record_once() {
    fn an_hour_ago() -> Timestamp {
        Timestamp::now() - Duration::from_secs(3600)
    }
    let world = World::new();
    world.ledger(Timestamp::now).commit(entry("1")).await.unwrap();
    let mut leader = world.leader();
    leader.round(Timestamp::now()).await.unwrap();
    // Its claim was made an hour ago, its record only now.
    world.ledger(an_hour_ago).commit(entry("late")).await.unwrap();
    leader.round(Timestamp::now()).await.unwrap();
    assert_eq!(world.copied(), ["1"]);
    let later = |minutes: u64| Timestamp::now() + Duration::from_secs(60 * minutes);
    leader.round(later(16)).await.unwrap();
    assert_eq!(world.copied(), ["late"]);
    leader.round(later(40)).await.unwrap();
    assert!(world.copied().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_record_blocks_replay_until_it_is_skipped() {
    let world = World::new();
    let ledger = world.ledger(Timestamp::now);
    let mut keys = Vec::new();
    for key in ["1", "2", "3", "4"] {
        keys.push(ledger.commit(entry(key)).await.unwrap().ledger_key);
    }
    std::fs::write(world.directory.join(&keys[1]), "rubbish").unwrap();
    let mut leader = world.leader();
    for _ in 0..2 {
        let why = leader.round(Timestamp::now()).await.unwrap_err();
        assert!(
            matches!(&why, ReplayError::Blocked { key, .. } if *key == keys[1]),
            "{why}"
        );
        assert_eq!(
            world
                .registry
                .text()
                .lines()
                .filter(|l| *l == "trawl_audit_replay_blocked 1")
                .count(),
            1
        );
    }
    assert!(
        world.registry.text().contains("trawl_audit_replay_backlog 3"),
        "{}",
        world.registry.text()
    );
    assert_eq!(world.copied(), ["1"]);
    world.cursors.0.lock().unwrap().skip = vec![keys[1].clone()];
    leader.round(Timestamp::now()).await.unwrap();
    assert_eq!(world.copied(), ["3", "4"]);
    let text = world.registry.text();
    for line in [
        "trawl_audit_replay_blocked 0",
        "trawl_audit_replay_backlog 0",
        "trawl_audit_replayed_total 3",
    ] {
        assert!(text.contains(line), "{text}");
    }
}

/// Kilobytes of this process by a line of the kernel's account of it.
fn memory(line: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let found = status.lines().find_map(|l| l.strip_prefix(line)).unwrap();
    found.trim().trim_end_matches(" kB").parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_records_are_copied_with_flat_memory() {
    // The measurement needs a process of its own, which nextest gives to each test.
    let world = World::new();
    let mut template = world.ledger(Timestamp::now).commit(entry("0")).await.unwrap();
    world.leader().round(Timestamp::now()).await.unwrap();
    template.entry.message = "x".repeat(500);
    // The records alone: the copying asks for no claims. A second between them, as in life, bounds what is remembered.
    let store = open(&world.bucket, "root");
    let start = Timestamp::now() + Duration::from_secs(1);
    let puts = (0..10_000_u64).map(|n| {
        let donor = trawl_audit::record_key(start + Duration::from_secs(n), &format!("k{n}"));
        let mut record = template.clone();
        record.entry.stable_key = format!("k{n}");
        record.ledger_key = donor.clone();
        let bytes = serde_json::to_vec(&record).unwrap();
        let store = store.clone();
        async move { store.put_if_absent(&donor, bytes.into()).await }
    });
    futures::stream::iter(puts)
        .buffer_unordered(32)
        .try_for_each(|_| async { Ok(()) })
        .await
        .unwrap();
    let mut count = 0_u32;
    let counting = |_: &Record| count += 1;
    let bucket = Bucket::new(open(&world.bucket, "root"));
    let mut leader = Replay::new(bucket, world.cursors.clone(), counting, world.metrics.clone());
    let before = memory("VmRSS:") << 10;
    let begun = std::time::Instant::now();
    leader.round(Timestamp::now()).await.unwrap();
    let after = memory("VmRSS:") << 10;
    drop(leader);
    println!(
        "{:.0} records/s copied; resident {before} before, {after} after",
        f64::from(count) / begun.elapsed().as_secs_f64()
    );
    assert!(count >= 10_000, "{count}");
    assert!(after < before + (16 << 20), "{before} {after}");
}
