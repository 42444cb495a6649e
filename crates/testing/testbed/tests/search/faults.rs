//! Whatever happens to the engine, each observation is found afterwards or counted as lost.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio_util::sync::{CancellationToken, DropGuard};
use trawl_fixtures::observations::{alert, observation};
use trawl_fixtures::victoria_logs::VictoriaLogs;
use trawl_fixtures::wait;
use trawl_search::delivery::{Check, Span};
use trawl_search_engine::outbox::{Loss, Outbox, OutboxState, Timing};
use trawl_testbed::gateway::TestEngine;
use trawl_testbed::gateway::search::{client_of, gzip};

use crate::*;

const FLUSHES_SOON: &str = "-inmemoryDataFlushInterval=1s";
const NEVER_FLUSHES: &str = "-inmemoryDataFlushInterval=1h";

/// The outbox of a sensor, with short timers.
pub struct Delivery {
    pub outbox: Arc<Outbox>,
    added: u128,
    _running: DropGuard,
    _directory: tempfile::TempDir,
}

impl Delivery {
    pub fn to(engine: Engine, spool_bytes: u64) -> Self {
        let (directory, stop) = (tempfile::tempdir().unwrap(), CancellationToken::new());
        let short = Duration::from_millis(50);
        let timing = Timing {
            seal: short,
            // The engine shows an insert after a second, and a cluster after two.
            settle: Duration::from_secs(3),
            check_interval: 4 * short,
            retry: short,
            probe: 4 * short,
            ..Timing::default()
        };
        let outbox = Outbox::open(directory.path(), spool_bytes);
        let destination = Arc::new(engine).destination(sensor("dmz", "sensor-02"));
        tokio::spawn(outbox.clone().run(destination, timing, stop.clone()));
        Self {
            outbox,
            added: 0,
            _running: stop.drop_guard(),
            _directory: directory,
        }
    }

    /// Every hundredth is an alert.
    pub fn add(&mut self, count: u128) {
        let record = |id: u128| match id % 100 {
            0 => alert(id, ago(0)),
            _ => observation(
                id,
                ago(0),
                json!({"dns": {"query": format!("{:x}.example", id.wrapping_pow(41))}}),
            ),
        };
        self.outbox
            .add(&rows((self.added..self.added + count).map(record)));
        self.added += count;
    }

    async fn until(&self, what: &str, done: impl Fn(&OutboxState) -> bool) -> OutboxState {
        wait::until(what, async || self.outbox.state(), done).await
    }

    /// Waits until the spool is empty, and every observation is counted.
    pub async fn settle(&self) -> OutboxState {
        let is_settled = |state: &OutboxState| {
            u128::from(state.stored + state.lost) == self.added && state.spool_bytes == 0
        };
        self.until("all are stored or lost", is_settled).await
    }

    async fn until_problem(&self, words: &str) {
        self.until(words, |state| {
            state
                .problem
                .as_ref()
                .is_some_and(|problem| problem.contains(words))
        })
        .await;
    }

    /// The engine has exactly what was not counted as lost, and its gaps have the rest.
    async fn assert_accounted(&self, engine: &Engine) -> OutboxState {
        let state = self.settle().await;
        let stored = found(engine, &Filter::default()).await;
        assert_eq!(
            (stored.len() as u64, state.waiting, &state.problem),
            (state.stored, 0, &None)
        );
        let in_gaps = async || {
            let gaps = all_records(engine, &filter("type=log"))
                .await
                .unwrap()
                .coverage
                .gaps;
            gaps.iter().map(|gap| gap.count).sum::<u64>()
        };
        wait::until("the gaps have the losses", in_gaps, |lost| *lost == state.lost).await;
        state
    }
}

fn start(flags: &[&str], spool_bytes: u64) -> (TestEngine, Delivery) {
    let mut engine = TestEngine::start();
    engine.process.restart(flags);
    let delivery = Delivery::to(client_of(&engine.process.url()), spool_bytes);
    (engine, delivery)
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_a_killed_engine_had_acknowledged_are_sent_again() {
    let (mut engine, mut delivery) = start(&[NEVER_FLUSHES], 16 << 20);
    delivery.add(1000);
    let count = async || found(&engine.client, &Filter::default()).await.len();
    wait::until("they are searchable", count, |count| *count == 1000).await;
    engine.process.restart(&[FLUSHES_SOON]);
    delivery.add(1000);
    assert_eq!(delivery.assert_accounted(&engine.client).await.lost, 0);

    // What was counted as stored is on the disk.
    engine.process.restart(&[]);
    assert_eq!(found(&engine.client, &Filter::default()).await.len(), 2000);
}

#[tokio::test]
async fn rows_in_the_memory_of_the_engine_do_not_count_as_stored() {
    let (mut engine, time) = (TestEngine::start(), ago(1));
    engine.process.restart(&[NEVER_FLUSHES]);
    let receipt = engine
        .client
        .insert(&Sender::Worker, gzip(&rows([alert(1, time)])))
        .await
        .unwrap();
    engine.process.flush();
    let check = Check {
        receipts: vec![receipt],
        span: Span::at(time),
    };
    assert!(
        engine
            .client
            .check(&Sender::Worker, &check)
            .await
            .unwrap()
            .in_memory
    );
    engine.process.restart(&[]);
    let checked = client_of(&engine.process.url())
        .check(&Sender::Worker, &check)
        .await;
    assert_eq!(checked, Ok(Default::default()));
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_engine_is_reported_and_shows_no_duplicates() {
    let (engine, mut delivery) = start(&[FLUSHES_SOON], 16 << 20);
    delivery.add(100);
    delivery.settle().await;
    engine.process.signal("STOP");
    delivery.add(1000);
    delivery.until_problem("did not answer").await;
    delivery.add(1000);
    assert_eq!(delivery.outbox.state().waiting, 2000);
    engine.process.signal("CONT");
    assert_eq!(delivery.assert_accounted(&engine.client).await.lost, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn outage_beyond_the_spool_loses_counted_records_and_no_alert() {
    let (mut engine, mut delivery) = start(&[], 512 << 10);
    engine.process.kill();
    delivery.until_problem("unreachable").await;
    while delivery.outbox.state().lost < 200 {
        let before = delivery.outbox.state();
        delivery.add(40);
        // So that the journal is never full.
        delivery
            .until("the rows are sealed", |state| {
                state.spool_bytes != before.spool_bytes || state.lost >= before.lost + 40
            })
            .await;
    }
    engine.process.restart(&[FLUSHES_SOON]);
    let state = delivery.assert_accounted(&engine.client).await;
    assert_eq!(state.last_loss.unwrap().1, Loss::SpoolFull);
    assert_eq!(
        found(&engine.client, &filter("type=alert")).await.len() as u128,
        delivery.added.div_ceil(100)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_from_the_past_and_the_future_are_dropped_and_counted() {
    let (engine, mut delivery) = start(&[FLUSHES_SOON, "-futureRetention=100y"], 16 << 20);
    delivery.outbox.add(&rows([
        alert(0, ago(30 * 86_400)),
        alert(1, ago(-30 * 86_400)),
        alert(2, ago(0)),
    ]));
    delivery.added = 3;
    let state = delivery.assert_accounted(&engine.client).await;
    assert_eq!((state.lost, state.last_loss.unwrap().1), (2, Loss::Discarded));
    delivery.outbox.add(&rows([alert(3, ago(-30 * 86_400))]));
    delivery.added = 4;
    assert_eq!(delivery.assert_accounted(&engine.client).await.lost, 3);
}

/// A file system of 64 MiB.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn mount() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=64m", "tmpfs"])
            .arg(directory.path())
            .status();
        assert!(mount.unwrap().success(), "this test needs root");
        Self(directory)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.0.path()).status();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn engine_out_of_disk_loses_nothing() {
    let disk = SmallDisk::mount();
    let (mut process, filler) = (
        VictoriaLogs::start(&disk.0.path().join("data"), &[FLUSHES_SOON]),
        disk.0.path().join("filler"),
    );
    let client = client_of(&process.url());
    let mut delivery = Delivery::to(client_of(&process.url()), 16 << 20);
    delivery.add(500);
    delivery.settle().await;

    // Below its reserve of 10 MB it refuses inserts, and still answers searches.
    std::fs::write(&filler, vec![0; 58 << 20]).unwrap();
    let refused = async || client.insert(&Sender::Worker, gzip(b"")).await.err();
    wait::until("the engine is read-only", refused, |error| {
        *error == Some(EngineError::DiskFull)
    })
    .await;
    delivery.add(500);
    delivery.until_problem("out of disk space").await;
    assert_eq!(found(&client, &Filter::default()).await.len(), 500);
    std::fs::remove_file(&filler).unwrap();
    delivery.settle().await;

    // Without the reserve it acknowledges rows, and crashes when it writes them.
    process.restart(&[FLUSHES_SOON, "-storage.minFreeDiskSpaceBytes=0"]);
    std::fs::write(&filler, vec![0; 65 << 20]).unwrap_err();
    delivery.add(500);
    delivery.until_problem("unreachable").await;
    std::fs::remove_file(&filler).unwrap();
    process.restart(&[FLUSHES_SOON]);
    assert_eq!(delivery.assert_accounted(&client).await.lost, 0);
}
