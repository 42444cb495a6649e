//! The bundled engine, with the arguments of its manifest, keeps its days through a wrong clock.

use std::fs::{self, File};
use std::path::PathBuf;

use tempfile::TempDir;
use trawl_fixtures::observations::alert;
use trawl_fixtures::victoria_logs::VictoriaLogs;
use trawl_fixtures::wait;
use trawl_search_engine::expiry::{Expiry, ExpiryError};
use trawl_testbed::gateway::search::{client_of, gzip};

use crate::*;

const DAY: i64 = 86_400;
const MANIFEST: &str = include_str!("../../../../../deploy/components/search/engine.yaml");

struct Pod {
    engine: VictoriaLogs,
    expiry: Expiry,
    data: TempDir,
}

impl Pod {
    fn start() -> Self {
        let data = tempfile::tempdir().unwrap();
        let engine = VictoriaLogs::start(data.path(), &[]);
        let expiry = Expiry::new(client_of(&engine.url()), data.path());
        let mut pod = Self { engine, expiry, data };
        pod.restart("30d", "10GiB");
        pod
    }

    /// Ends the engine in order, and starts both containers.
    fn restart(&mut self, retention: &str, size: &str) {
        let flags = MANIFEST.lines().filter_map(|line| line.trim().strip_prefix("- "));
        let flags = flags.filter(|flag| flag.to_lowercase().contains("retention") && flag.starts_with('-'));
        let flags = flags.map(|flag| flag.replace("$(RETENTION)", retention).replace("$(SIZE)", size));
        let flags = Vec::from_iter(flags);
        self.engine.stop();
        self.engine
            .restart(&Vec::from_iter(flags.iter().map(String::as_str)));
        self.expiry = Expiry::new(client_of(&self.engine.url()), self.data.path());
    }

    fn directory(&self, time: Timestamp) -> PathBuf {
        let name = time.strftime("partitions/%Y%m%d");
        self.data.path().join(name.to_string())
    }

    /// Stores an alert with the date `time`, while the clock of the engine shows `clock`.
    async fn store(&self, id: u128, time: Timestamp, clock: Timestamp) {
        let (client, batch) = (client_of(&self.engine.url()), gzip(&rows([alert(id, time)])));
        client.insert(&Sender::Worker, batch).await.unwrap();
        self.engine.flush();
        let directory = File::open(self.directory(time)).unwrap();
        directory.set_modified(clock.into()).unwrap();
    }

    async fn found_after_expiry(&mut self, clock: Timestamp) -> Vec<u128> {
        self.expiry.run_once(clock.into()).await.unwrap();
        found(&client_of(&self.engine.url()), &Filter::default()).await
    }

    fn end_postponement(&self) {
        fs::remove_file(self.data.path().join("clock.json")).unwrap();
    }
}

#[tokio::test]
async fn days_beyond_the_retention_are_deleted_from_the_disk() {
    let mut pod = Pod::start();
    for days in [0, 8, 29, 31] {
        let time = ago(days * DAY);
        pod.store(days.unsigned_abs().into(), time, time).await;
    }
    assert_eq!(pod.found_after_expiry(ago(0)).await, [0, 8, 29]);
    assert!(!pod.directory(ago(31 * DAY)).exists() && !pod.data.path().join("deleting").exists());
    pod.restart("7d", "10GiB");
    assert_eq!(pod.found_after_expiry(ago(0)).await, [0]);
}

#[tokio::test]
async fn days_stay_searchable_through_restarts_with_a_clock_ahead() {
    for has_saved_clock in [true, false] {
        let (mut pod, time) = (Pod::start(), ago(400 * DAY));
        pod.store(1, time, time).await;
        if has_saved_clock {
            assert_eq!(pod.found_after_expiry(time).await, [1]);
        }
        for _ in 0..2 {
            pod.restart("30d", "10GiB");
            assert_eq!(pod.found_after_expiry(ago(0)).await, [1]);
        }
        pod.end_postponement();
        assert!(pod.found_after_expiry(ago(0)).await.is_empty());
    }
}

#[tokio::test]
async fn days_survive_a_clock_in_the_past_and_its_correction() {
    let (mut pod, time) = (Pod::start(), ago(-4000 * DAY));
    pod.store(1, time, time).await;
    assert_eq!(pod.found_after_expiry(time).await, [1]);
    pod.restart("30d", "10GiB");
    pod.store(2, ago(0), ago(0)).await;
    for clock in [ago(0), time] {
        assert_eq!(pod.found_after_expiry(clock).await, [1, 2]);
    }
}

#[tokio::test]
async fn misdated_days_are_kept_for_one_retention() {
    let mut pod = Pod::start();
    pod.store(1, ago(4000 * DAY), ago(0)).await;
    pod.store(2, ago(-4000 * DAY), ago(-4000 * DAY)).await;
    assert_eq!(pod.found_after_expiry(ago(0)).await, [1, 2]);
    for (days, kept) in [(29, 2), (32, 0)] {
        pod.found_after_expiry(ago(-days * DAY)).await;
        pod.end_postponement();
        assert_eq!(pod.found_after_expiry(ago(-days * DAY)).await.len(), kept);
    }
}

#[tokio::test]
async fn day_from_the_far_past_does_not_extend_the_reach() {
    let (pod, oldest) = (Pod::start(), ago(40 * DAY));
    for (id, time) in [
        (1, ago(4000 * DAY)),
        (2, oldest),
        (3, ago(20 * DAY)),
        (4, ago(-400 * DAY)),
    ] {
        pod.store(id, time, ago(0)).await;
    }
    let records = all_records(&client_of(&pod.engine.url()), &Filter::default()).await;
    assert_eq!(records.unwrap().coverage.stored_since, Some(oldest));
}

#[tokio::test]
async fn full_engine_loses_a_future_day_before_today() {
    let mut pod = Pod::start();
    pod.store(1, ago(-400 * DAY), ago(DAY)).await;
    pod.store(2, ago(0), ago(0)).await;
    assert_eq!(pod.found_after_expiry(ago(0)).await, [1, 2]);
    pod.restart("30d", "1");
    assert_eq!(pod.found_after_expiry(ago(0)).await, [2]);
}

#[tokio::test]
async fn days_that_an_appliance_has_set_aside_return() {
    let (mut pod, time) = (Pod::start(), ago(DAY));
    pod.store(1, time, time).await;
    let (day, set_aside) = (pod.directory(time), pod.data.path().join("set-aside"));
    pod.restart("30d", "10GiB");
    let detach = time.strftime("/internal/partition/detach?name=%Y%m%d");
    pod.engine.request("POST", &detach.to_string()).unwrap();
    fs::create_dir(&set_aside).unwrap();
    fs::rename(&day, set_aside.join(day.file_name().unwrap())).unwrap();
    for _ in 0..2 {
        assert_eq!(pod.found_after_expiry(ago(0)).await, [1]);
    }
    assert!(!set_aside.exists());
}

#[tokio::test]
async fn expiry_deletes_nothing_without_a_stated_retention() {
    let (mut pod, time) = (Pod::start(), ago(40 * DAY));
    pod.store(1, time, time).await;
    pod.store(2, ago(0), ago(0)).await;
    pod.restart("a month", "10GiB");
    let invalid = pod.expiry.run_once(ago(0).into()).await;
    assert!(matches!(invalid, Err(ExpiryError::NoRetention)), "{invalid:?}");
    pod.engine.stop();
    let stopped = pod.expiry.run_once(ago(0).into()).await;
    assert!(matches!(stopped, Err(ExpiryError::Engine(_))), "{stopped:?}");
    pod.engine.restart(&["-retentionPeriod=90d"]);
    assert_eq!(pod.found_after_expiry(ago(0)).await, [1, 2]);
}

#[tokio::test]
async fn bundled_engine_expects_to_reach_its_retention() {
    let pod = Pod::start();
    pod.store(1, ago(4000 * DAY), ago(0)).await;
    pod.store(2, ago(DAY), ago(0)).await;
    let client = client_of(&pod.engine.url());
    let usage = wait::until_some("the metrics", async || {
        client
            .usage(ago(0))
            .await
            .ok()
            .filter(|usage| usage.disk.is_some())
    })
    .await;
    assert_eq!(usage.expected_reach_seconds, Some(30 * 86_400));
    assert!(usage.disk.unwrap().growth_bytes > 0);
}
