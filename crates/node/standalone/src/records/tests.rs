use std::fs::{self, File};
use std::io::Write;

use jiff::SignedDuration;
use serde_json::json;
use tempfile::TempDir;
use trawl_api::MuteAuthors;
use trawl_investigation::Search;
use trawl_local::RECORDS;
use trawl_search::Filter;
use trawl_search_sqlite::Store;

use super::*;

const DAY: Duration = Duration::from_secs(86_400);

/// A sensor on a fast clock.
struct Sensor {
    root: TempDir,
    ingester: Ingester,
    now: Timestamp,
    tick: Instant,
}

fn source(root: &Path) -> Source {
    Source {
        output: root.into(),
        log: root.join("eve.json"),
        origin: Origin::local("span0", "sensor"),
        mutes: Mutes::open(root),
        position: watch::Sender::default(),
    }
}

fn ingester(root: &Path) -> Ingester {
    Ingester::new(source(root), RowQueue::default())
}

fn line(time: Timestamp, port: u16, type_: &str, body: serde_json::Value) -> String {
    let record = json!({
        "event_type": type_, "proto": "UDP", type_: body,
        "src_ip": "10.9.0.1", "src_port": port, "dest_ip": "10.9.0.2", "dest_port": 53,
    });
    format!("{{\"timestamp\":\"{time}\",{}\n", &record.to_string()[1..])
}

impl Sensor {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join(STATE)).unwrap();
        File::create(root.path().join("eve.json")).unwrap();
        Self {
            ingester: ingester(root.path()),
            root,
            now: Timestamp::now(),
            tick: Instant::now(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn append(&self, text: &str) {
        let mut log = File::options()
            .append(true)
            .create(true)
            .open(self.path("eve.json"))
            .unwrap();
        log.write_all(text.as_bytes()).unwrap();
    }

    fn log(&self, ports: std::ops::Range<u16>) {
        let lookup = |port| {
            line(
                self.now,
                port,
                "dns",
                json!({"type": "query", "rrname": "shop.example"}),
            )
        };
        self.append(&String::from_iter(ports.map(lookup)));
    }

    fn run(&mut self, time: Duration) {
        (self.now, self.tick) = (self.now + time, self.tick + time);
        while self.ingester.step(self.now, self.tick, false) {
            self.now += Duration::from_millis(1);
        }
    }

    fn settle(&mut self) {
        (0..3).for_each(|_| self.run(Duration::from_secs(11)));
    }

    fn kill_and_start(&mut self) {
        std::mem::forget(std::mem::replace(&mut self.ingester, ingester(self.root.path())));
    }

    async fn search(&self) -> trawl_search::answer::Records {
        let store = Store::new(vec![self.path(RECORDS)]);
        Search::new(&store, self.now)
            .records(&Filter::default(), 5000)
            .await
            .unwrap()
    }

    async fn ports(&self) -> Vec<u16> {
        let records = self.search().await.observations.into_iter();
        let mut ports = Vec::from_iter(records.map(|record| record.flow.unwrap().ports().unwrap()[0]));
        ports.sort_unstable();
        ports
    }

    /// With their repeats, which a search would hide.
    async fn rows(&self) -> usize {
        use trawl_search::plan::{Order, Plan, Predicate, RowStore, Shape};
        let plan = Plan {
            filter: Predicate::TRUE,
            shape: Shape::Rows {
                order: Order::Any,
                limit: 5000,
            },
            timeout: DAY,
        };
        Store::new(vec![self.path(RECORDS)])
            .run(&plan)
            .await
            .unwrap()
            .rows
            .len()
    }

    fn problems(&self) -> String {
        let status = self.ingester.subscribe().borrow().clone();
        let problems = of_search(&status.delivery, self.now)
            .into_iter()
            .chain(status.problems);
        String::from_iter(problems.map(|problem| format!("{}: {}\n", problem.kind, problem.message)))
    }
}

#[tokio::test]
async fn kill_loses_and_doubles_no_record() {
    let mut sensor = Sensor::new();
    for round in 0..6 {
        let first = 1 + 30 * round;
        sensor.log(first..first + 10);
        sensor.run(Duration::from_secs(2));
        // These are read, but not committed.
        sensor.log(first + 10..first + 20);
        sensor.run(Duration::from_millis(10));
        if round % 2 == 1 {
            fs::rename(sensor.path("eve.json"), sensor.path(&format!("eve.json.{round}"))).unwrap();
        }
        sensor.log(first + 20..first + 30);
        sensor.kill_and_start();
    }
    sensor.settle();
    assert_eq!(sensor.ports().await, Vec::from_iter(1..=180));
    assert_eq!((sensor.rows().await, sensor.problems()), (180, String::new()));
}

#[tokio::test]
async fn torn_and_huge_lines_are_counted_and_lose_no_other() {
    let mut sensor = Sensor::new();
    sensor.log(1..2);
    sensor.append(r#"{"timestamp":"2027-01-01T00:00:00Z","event_ty"#);
    sensor.log(2..3);
    sensor.append(&("x".repeat(3 << 20) + "\n"));
    sensor.append(&line(sensor.now, 9, "flow", json!({})));
    sensor.log(3..4);
    sensor.settle();
    assert_eq!(sensor.ports().await, [1, 2, 3]);
    let gaps = sensor.search().await.coverage.gaps;
    assert_eq!(
        Vec::from_iter(gaps.iter().map(|gap| (gap.tap.as_str(), gap.count))),
        [("span0", 3)]
    );
    assert!(sensor.problems().contains("torn, malformed or longer than 1 MiB"));
}

#[tokio::test]
async fn log_that_is_gone_before_it_was_read_is_a_gap() {
    let mut sensor = Sensor::new();
    sensor.log(1..2);
    sensor.settle();
    let last_before = sensor.search().await.observations[0].event_time;
    sensor.kill_and_start();
    fs::write(sensor.path("new"), "").unwrap();
    fs::rename(sensor.path("new"), sensor.path("eve.json")).unwrap();
    sensor.log(3..4);
    sensor.settle();
    assert_eq!(sensor.ports().await, [1, 3]);
    assert!(sensor.search().await.coverage.gaps[0].from <= last_before);
    assert!(
        sensor.search().await.coverage.gaps[0]
            .cause
            .as_str()
            .contains("was not found")
    );
    assert!(
        sensor
            .problems()
            .starts_with("ObservationsLost: the log was deleted")
    );
}

#[tokio::test]
async fn log_rotated_twice_into_another_directory_loses_no_record() {
    let mut sensor = Sensor::new();
    fs::create_dir(sensor.path("old")).unwrap();
    sensor.log(1..2);
    sensor.settle();
    for port in 2..4 {
        fs::rename(
            sensor.path("eve.json"),
            sensor.path(&format!("old/eve.json.{port}")),
        )
        .unwrap();
        sensor.log(port..port + 1);
    }
    sensor.settle();
    assert_eq!(
        (sensor.ports().await, sensor.problems()),
        (vec![1, 2, 3], String::new())
    );
}

#[tokio::test]
async fn log_in_the_future_is_stored_and_named() {
    let mut sensor = Sensor::new();
    let ahead = sensor.now + SignedDuration::from_hours(24 * 900);
    sensor.append(&line(ahead, 1, "dns", json!({"type": "query"})));
    sensor.settle();
    assert_eq!(sensor.ports().await, [1]);
    assert!(
        sensor
            .problems()
            .contains("which is in the future; check the clock")
    );
}

#[tokio::test]
async fn damaged_file_is_written_again_from_the_log() {
    let mut sensor = Sensor::new();
    sensor.log(1..4);
    sensor.settle();
    sensor.ingester = ingester(sensor.root.path());
    fs::write(sensor.path("records/00000001.sqlite"), [7; 9000]).unwrap();
    sensor.settle();
    assert_eq!(sensor.ports().await, [1, 2, 3]);
    assert!(
        sensor
            .problems()
            .contains("00000001.sqlite: file is not a database")
    );
    assert_eq!(sensor.search().await.coverage.damage.len(), 1);
}

#[tokio::test]
async fn records_wait_in_the_log_while_the_store_fails() {
    let mut sensor = Sensor::new();
    fs::write(sensor.path(RECORDS), "").unwrap();
    sensor.log(1..4);
    sensor.settle();
    assert!(
        sensor
            .problems()
            .starts_with("SearchDelayed: delivery fails: cannot use")
    );
    fs::remove_file(sensor.path(RECORDS)).unwrap();
    sensor.settle();
    assert_eq!(
        (sensor.ports().await, sensor.problems()),
        (vec![1, 2, 3], String::new())
    );
}

#[tokio::test]
async fn records_expire_after_30_days_of_running_and_not_by_a_jump() {
    let mut sensor = Sensor::new();
    let mut clock = trawl_clock::ClockFile::new(&sensor.path(STATE));
    sensor.log(1..2);
    sensor.settle();
    clock.advance(sensor.now.into());
    sensor.run(90 * DAY);
    sensor.log(2..3);
    sensor.settle();
    assert_eq!(sensor.ports().await, [1, 2]);
    for (days, ports) in [(10, &[1, 2][..]), (21, &[])] {
        for _ in 0..days * 48 {
            clock.advance(sensor.now.into());
            sensor.run(DAY / 48);
        }
        assert_eq!(sensor.ports().await, ports);
    }
}

#[tokio::test]
async fn muted_alert_is_not_stored() {
    let mut sensor = Sensor::new();
    let mute = serde_json::from_value(json!({"ruleID": 7})).unwrap();
    Mutes::open(sensor.root.path())
        .set(vec![mute], &MuteAuthors::default())
        .unwrap();
    sensor.kill_and_start();
    for rule in [7, 8] {
        let alert = json!({"signature_id": rule, "signature": "x", "category": "", "severity": 1});
        sensor.append(&line(sensor.now, rule, "alert", alert));
    }
    sensor.settle();
    assert_eq!(sensor.ports().await, [8]);
}

#[tokio::test]
async fn files_that_are_removed_are_written_again_or_become_a_gap() {
    let mut sensor = Sensor::new();
    for port in 1..=3 {
        sensor.log(port..port + 1);
        sensor.run(DAY);
        sensor.settle();
    }
    fs::remove_file(sensor.path("records/00000002.sqlite")).unwrap();
    sensor.settle();
    let gaps = sensor.search().await.coverage.gaps;
    assert_eq!(
        (sensor.ports().await, gaps.len(), gaps[0].count),
        (vec![1, 3], 1, 0)
    );

    fs::remove_dir_all(sensor.path(RECORDS)).unwrap();
    sensor.log(4..5);
    sensor.settle();
    assert_eq!(sensor.ports().await, [1, 2, 3, 4]);
}

#[tokio::test]
async fn waiting_reader_notices_a_lost_log_and_ignores_later_mutes() {
    let sensor = Sensor::new();
    let (source, mut tick) = (source(sensor.root.path()), sensor.tick);
    let mut writer = trawl_search_sqlite::Writer::open(&sensor.path(RECORDS)).unwrap();
    let mut reader = reader::Reader::open(&source, None, DAY, tick).unwrap();
    let mut losses = Vec::new();
    sensor.log(1..2);
    reader.read(&source, &mut writer, &mut losses, sensor.now, tick);
    for number in 1..=2 {
        fs::rename(
            sensor.path("eve.json"),
            sensor.path(&format!("eve.json.{number}")),
        )
        .unwrap();
        let alert = json!({"signature_id": 7, "signature": "x", "category": "", "severity": 1});
        sensor.append(&line(sensor.now, 10 + number, "alert", alert));
        tick += Duration::from_secs(2);
        reader.wait(tick);
    }
    fs::remove_file(sensor.path("eve.json.2")).unwrap();
    let mute = serde_json::from_value(json!({"ruleID": 7})).unwrap();
    source.mutes.set(vec![mute], &MuteAuthors::default()).unwrap();
    for _ in 0..9 {
        tick += Duration::from_secs(2);
        reader.read(&source, &mut writer, &mut losses, sensor.now, tick);
    }
    writer.commit(b"", sensor.now).unwrap();
    let ports = sensor.ports().await;
    assert!(
        ports == [1, 11, 12] || ports == [1, 12] && losses.len() == 1,
        "{ports:?}"
    );
}

#[test]
fn one_read_takes_little_of_many_old_logs() {
    let sensor = Sensor::new();
    for number in 0..9 {
        sensor.log(1..4000);
        fs::rename(
            sensor.path("eve.json"),
            sensor.path(&format!("eve-{number}.json")),
        )
        .unwrap();
    }
    let mut source = source(sensor.root.path());
    source.log = sensor.path("eve-*.json");
    let mut writer = trawl_search_sqlite::Writer::open(&sensor.path(RECORDS)).unwrap();
    let mut reader = reader::Reader::open(&source, None, DAY, sensor.tick).unwrap();
    assert!(reader.read(&source, &mut writer, &mut Vec::new(), sensor.now, sensor.tick));
    assert_eq!(writer.waiting(), 3999);
}

mod stored {
    use trawl_fixtures::stored::{assert_whole, copy, document};
    use trawl_search::request::{Kind, Request};

    use super::*;

    #[tokio::test]
    async fn records_are_read_whole_and_found_by_their_terms() {
        let sensor = Sensor::new();
        copy("records-v1", sensor.root.path());
        let mut stored = document("records-v1/answer.json");
        // The order among the records of one time is not stored.
        let position = |record: &serde_json::Value| {
            trawl_search::filter::Position::of(&serde_json::from_value(record.clone()).unwrap())
        };
        stored["observations"]
            .as_array_mut()
            .unwrap()
            .sort_by_key(|record| std::cmp::Reverse(position(record)));
        assert_whole(&json!(sensor.search().await), &stored);
        let store = Store::new(vec![sensor.path(RECORDS)]);
        for query in [
            "address=10.77.0.20",
            "port=22",
            "name=example",
            "community_id=1:VCQ6NrpFcxQQqWs6jrHxCd50IMM=",
        ] {
            let Ok(Request::Records { filter, limit }) = Request::parse(Kind::Records, query) else {
                panic!("{query}");
            };
            let all = sensor.search().await.observations.into_iter();
            let expected = Vec::from_iter(
                all.filter(|record| filter.predicate().matches(&row::ObservationFields::new(record))),
            );
            let found = Search::new(&store, sensor.now)
                .records(&filter, limit)
                .await
                .unwrap();
            assert!(!expected.is_empty() && found.observations == expected, "{query}");
        }
    }

    #[tokio::test]
    async fn position_of_a_log_that_is_gone_gives_a_gap() {
        let mut sensor = Sensor::new();
        copy("records-v1", sensor.root.path());
        sensor.log(1..2);
        sensor.settle();
        assert!(
            sensor
                .problems()
                .starts_with("ObservationsLost: the log was deleted")
        );
    }
}
