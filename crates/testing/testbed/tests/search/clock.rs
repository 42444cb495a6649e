//! An appliance keeps the days of its engine through a wrong clock.

use std::time::Duration;

use tempfile::TempDir;
use trawl_appliance::StoredDays;
use trawl_fixtures::observations::alert;
use trawl_fixtures::victoria_logs::VictoriaLogs;
use trawl_testbed::gateway::search::{client_of, gzip};

use crate::*;

const DAY: i64 = 86_400;
/// Stands for an engine by whose clock the stored day is today.
const ANY_DAY: &[&str] = &["-retentionPeriod=50y", "-futureRetention=100y"];

struct Appliance {
    engine: VictoriaLogs,
    root: TempDir,
}

impl Appliance {
    async fn with_alert(time: Timestamp) -> Self {
        let root = tempfile::tempdir().unwrap();
        let engine = VictoriaLogs::start(&root.path().join("search"), ANY_DAY);
        let batch = gzip(&rows([alert(1, time)]));
        client_of(&engine.url())
            .insert(&Sender::Worker, batch)
            .await
            .unwrap();
        engine.flush();
        let appliance = Self { engine, root };
        assert_eq!(appliance.protect(time, true, 0), 0);
        appliance
    }

    /// Returns the number of days that are set aside.
    fn protect(&self, now: Timestamp, is_synchronized: bool, min_free_bytes: u64) -> usize {
        let days = StoredDays {
            engine: &self.root.path().join("search"),
            set_aside: &self.root.path().join("aside"),
            retention: Duration::from_secs(30 * 86_400),
            min_free_bytes,
        };
        days.protect(now, is_synchronized).unwrap();
        days.set_aside
            .read_dir()
            .unwrap()
            .flatten()
            .filter(|entry| entry.path().is_dir())
            .count()
    }

    fn starts_with_alert(&mut self, flags: &[&str]) -> bool {
        self.engine.restart(flags);
        let answer = self.engine.request("GET", "/select/logsql/query?query=*");
        answer.unwrap().contains("_time")
    }
}

#[tokio::test]
async fn days_survive_a_clock_that_is_ahead() {
    let mut appliance = Appliance::with_alert(ago(400 * DAY)).await;
    assert_eq!(appliance.protect(ago(0), false, 0), 1);
    assert!(!appliance.starts_with_alert(&["-retentionPeriod=30d"]));
    assert_eq!(appliance.protect(ago(0), false, 0), 1);
    assert_eq!(appliance.protect(ago(400 * DAY), true, 0), 0);
    assert!(appliance.starts_with_alert(ANY_DAY));
}

#[tokio::test]
async fn days_set_aside_are_deleted_on_release_or_for_space() {
    for min_free_bytes in [0, u64::MAX] {
        let mut appliance = Appliance::with_alert(ago(400 * DAY)).await;
        assert_eq!(appliance.protect(ago(0), true, 0), 1);
        if min_free_bytes == 0 {
            std::fs::remove_file(appliance.root.path().join("aside/clock.json")).unwrap();
        }
        assert_eq!(appliance.protect(ago(0), true, min_free_bytes), 0);
        assert!(!appliance.starts_with_alert(ANY_DAY));
    }
}

#[tokio::test]
async fn future_days_are_set_aside_only_by_a_synchronized_clock() {
    let appliance = Appliance::with_alert(ago(-400 * DAY)).await;
    assert_eq!(appliance.protect(ago(0), false, 0), 0);
    assert_eq!(appliance.protect(ago(0), true, 0), 1);
    std::fs::remove_file(appliance.root.path().join("aside/clock.json")).unwrap();
    assert_eq!(appliance.protect(ago(-31 * DAY), true, 0), 0);
}
