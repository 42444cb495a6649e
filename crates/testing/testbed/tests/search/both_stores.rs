//! VictoriaLogs and SQLite give equal answers to the same generated requests.

use std::net::IpAddr;

use fastrand::Rng;
use serde_json::json;
use trawl_artifact::archive::ArchiveOutcome;
use trawl_events::details::ObservationType;
use trawl_fixtures::observations::observation;
use trawl_investigation::Follower;
use trawl_search::answer::{BlindPeriod, Decision};
use trawl_search::delivery::Span;
use trawl_search::filter::Id;
use trawl_search::plan::{Field, Row, RowStore};
use trawl_search_sqlite::{Store, Writer};
use trawl_testbed::gateway::TestEngine;

use crate::*;

const RECORDS: usize = 12_000;
const FILES: usize = 3;
/// Without and with `TRAWL_SEARCH_SEED`.
const REQUESTS: [usize; 2] = [90, 300];
const SECONDS: i64 = 30 * 3600;
const TAPS: [(&str, &str); 2] = [("dmz", "sensor-1"), ("office", "sensor-2")];
/// Syntax of LogsQL, SQL, FTS5, JSON and regular expressions.
const ODD: [&str; 7] = ["a\"b", "a\\b", "' OR 1=1 --", "NEAR(x*)", "%_", "Ärger", "a.*|("];

struct Generator {
    rng: Rng,
    now: Timestamp,
}

impl Generator {
    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.rng.usize(..values.len())]
    }

    /// Small numbers are frequent, and large ones rare.
    fn skewed(&mut self, end: u32) -> u32 {
        f64::from(end).powf(self.rng.f64()) as u32
    }

    fn address(&mut self) -> String {
        match (self.rng.u8(..5), self.skewed(60)) {
            (0, number) => format!("2001:db8:{:x}::{number:x}", number % 3 + 1),
            (1, number) => format!("198.51.100.{number}"),
            (_, number) => format!("10.{}.0.{number}", number % 3),
        }
    }

    fn name(&mut self) -> String {
        match (self.rng.u8(..12), self.skewed(300)) {
            (0, _) => format!("{}.example", self.pick(&ODD)),
            (1, number) => format!("a.b.c.d.Site{}.example.", number % 7),
            (_, number) => format!("www{number}.site{}.example", number % 7),
        }
    }

    fn path(&mut self) -> String {
        match self.rng.u8(..6) {
            0 => format!("/{}", self.pick(&ODD)),
            1 => format!("/a/very/long/common/start/of/paths/{}", self.skewed(30)),
            _ => format!("/page/{}", self.skewed(200)),
        }
    }

    fn message(&mut self) -> String {
        format!(
            "{} {}",
            self.pick(&["LOCAL Implant", "scan", "Policy"]),
            self.pick(&ODD)
        )
    }

    fn hash(&mut self) -> String {
        format!("{:064x}", self.skewed(50))
    }

    fn ja4(&mut self) -> String {
        format!("t13d1516h2_8daaf6152771_{:012x}", self.skewed(20))
    }

    fn port(&mut self) -> u32 {
        let rare = 40_000 + self.skewed(200);
        self.pick(&[53, 80, 443, rare, rare])
    }

    fn time(&mut self) -> Timestamp {
        // Half of all records are in one busy hour.
        let seconds = self.pick(&[3600, SECONDS]);
        self.now - SignedDuration::from_secs(self.rng.i64(1..seconds))
    }

    /// Whether Suricata has written them, and the details.
    fn details(&mut self) -> (bool, Value) {
        let (name, rule, either) = (self.name(), self.skewed(150), self.rng.bool());
        let log = |name: &str, body: Value| (true, json!({"log": {"name": name, "fields": {name: body}}}));
        match self.rng.u8(..16) {
            0..=2 => {
                let alert = json!({"rule_id": rule, "severity": rule % 6 + 1, "category": "", "message": self.message()});
                let mut details = json!({"signature": alert});
                if either {
                    details["signature"]["host"] = name.into();
                    details["signature"]["path"] = self.path().into();
                }
                (true, details)
            }
            3..=6 => {
                let bytes = either.then(|| self.rng.u32(..));
                (
                    self.rng.bool(),
                    json!({"connection": {"source_bytes": bytes, "duration_seconds": self.skewed(900)}}),
                )
            }
            7 => (either, json!({"dns": {"query": name}})),
            8 => (
                either,
                json!({"dns": {"query": name, "response_code": "NOERROR", "answers": [self.address()]}}),
            ),
            9 => (
                either,
                json!({"http": {"host": format!("{name}:8080"), "path": self.path()}}),
            ),
            10 => (either, json!({"tls": {"server_name": name, "ja4": self.ja4()}})),
            11 => (either, json!({"file": {"file_id": "F1", "sha256": self.hash()}})),
            12 => (
                false,
                json!({"notice": {"name": "Scan::Port", "message": self.message()}}),
            ),
            13 => {
                let type_ = self.pick(&["query", "answer", "response"]);
                log(
                    "dns",
                    json!({"type": type_, "rrname": name, "grouped": {"A": [self.address()]}}),
                )
            }
            14 if either => log("http", json!({"hostname": name, "url": self.path()})),
            14 => log("fileinfo", json!({"sha256": self.hash(), "state": "CLOSED"})),
            _ => log(
                "alert",
                json!({"signature_id": rule, "signature": self.message(), "category": "", "severity": 3}),
            ),
        }
    }

    fn record(&mut self, number: usize) -> Observation {
        let ((is_of_suricata, details), (tap, node)) = (self.details(), self.pick(&TAPS));
        // Every time is unique, but many share their microsecond.
        let time = self.time() + SignedDuration::from_nanos(number as i64);
        let mut record = observation(self.rng.u128(..), time, details);
        record["source"]["kind"] = if is_of_suricata { "Suricata" } else { "Zeek" }.into();
        record["tap"]["name"] = tap.into();
        record["tap"]["uid"] = format!("uid-{tap}").into();
        record["target"]["node"] = node.into();
        record["flow"] = json!({
            "source": {"ip": self.address(), "port": self.port()},
            "destination": {"ip": self.address(), "port": self.port()},
            "protocol": self.pick(&["tcp", "udp"]),
            "community_id": format!("1:{}=", self.skewed(5000)),
        });
        if self.rng.u8(..8) == 0 {
            let pod =
                json!({"namespace": "shop", "name": format!("web-{}", self.skewed(4)), "workload": "web"});
            record["flow"]["pods"] = json!({"lookup": "Complete", "source": pod});
            record["flow"]["vlan"] = 7.into();
        }
        if record["details"]["log"]["name"] == "alert" {
            record["flow"] = Value::Null;
        }
        serde_json::from_value(record).unwrap()
    }

    /// The rows of a sensor and of the worker that say more about some records.
    fn remarks(&mut self, records: &[&Observation]) -> [Vec<u8>; 2] {
        let (mut of_sensor, mut of_worker) = (Vec::new(), Vec::new());
        let alerts = records
            .iter()
            .filter(|record| record.observation_type == ObservationType::Signature);
        for alert in alerts.step_by(2) {
            let outcome = self.pick(&[
                ArchiveOutcome::Whole,
                ArchiveOutcome::Partial,
                ArchiveOutcome::Missing,
            ]);
            of_sensor.extend(TestEngine::archived_row(
                id(alert),
                alert.event_time,
                outcome,
                30 * 86_400,
            ));
            let decision = Decision {
                decided_at: alert.event_time,
                outcomes: Vec::new(),
                not_matched: self.rng.u64(..3),
            };
            row::write_decision(Id(id(alert)), alert.event_time, &decision, &mut of_worker);
        }
        let from = self.time();
        let to = from + SignedDuration::from_secs(self.rng.i64(1..900));
        let span = Span::at(from).union(Span::at(to));
        row::write_gap(
            to,
            span,
            self.rng.u64(1..999),
            self.pick(&ODD[..2]),
            &mut of_sensor,
        );
        let period = BlindPeriod {
            kind: "LinkDown".into(),
            analyzer: self.pick(&[None, Some("Zeek")]).map(Into::into),
            message: "the link is down".into(),
            from,
            to,
            ..BlindPeriod::default()
        };
        row::write_blind_period(to, &period, &mut of_sensor);
        [of_sensor, of_worker]
    }

    fn network(&mut self) -> String {
        let address = self.address();
        let bits = if address.contains(':') { 128 } else { 32 };
        let prefix = self.pick(&[bits, bits, bits, bits - 3, bits / 2 - 1, bits / 2, 0]);
        match self.rng.u8(..4) {
            0 => format!("[{address}/{prefix}]:{}", self.port()),
            _ => format!("{address}/{prefix}"),
        }
    }

    fn filter(&mut self) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        let mut names = Vec::new();
        for _ in 0..self.rng.usize(..4) {
            let name = self.name();
            let part = |text: String, skipped| text.chars().skip(skipped).collect::<String>();
            let (name, value) = match self.rng.u8(..20) {
                0 => ("since", self.time().to_string()),
                1 => ("until", self.time().to_string()),
                2 => ("type", self.pick(ObservationType::ALL).to_string()),
                3 => match self.rng.bool() {
                    true => ("tap", "dmz".into()),
                    false => ("node", "sensor-2".into()),
                },
                4 => ("severity", self.rng.u8(1..6).to_string()),
                5 => (self.pick(&["rule", "exclude_rule"]), self.skewed(150).to_string()),
                6 | 7 => (
                    self.pick(&["address", "address", "peer", "exclude_address"]),
                    self.network(),
                ),
                8 => (self.pick(&["port", "exclude_port"]), self.port().to_string()),
                9 => {
                    let labels = Vec::from_iter(name.trim_end_matches('.').split('.'));
                    (
                        self.pick(&["name", "name", "exclude_name"]),
                        labels[self.rng.usize(..labels.len())..].join("."),
                    )
                }
                10 => (
                    self.pick(&["message", "exclude_message"]),
                    part(self.message().to_uppercase(), self.rng.usize(..6)),
                ),
                11 => ("hash", self.hash()),
                12 => (
                    "url",
                    format!("{}{}", self.pick(&["", "http://www1.site1.example"]), self.path()),
                ),
                13 => ("ja4", self.ja4()),
                14 => ("community_id", format!("1:{}=", self.skewed(5000))),
                15 => (
                    self.pick(&["port", "exclude_port"]),
                    format!("80-{}", self.port().max(80)),
                ),
                16 => (
                    self.pick(&["name", "exclude_name"]),
                    self.pick(&["www1*.example", "*site3*", "a.*|(.ex*", "*"]).into(),
                ),
                17 => (
                    "url",
                    self.pick(&[
                        "https://www1.site1.example/page",
                        "http://*.site1.example/*/1",
                        "/a/*/paths",
                    ])
                    .into(),
                ),
                18 => (self.pick(&["message", "exclude_message"]), "local*a".into()),
                _ => ("pod", format!("shop/web-{}", self.skewed(4))),
            };
            if !names.iter().any(|other| ["since", "until"].contains(other))
                || !["since", "until"].contains(&name)
            {
                names.push(name);
                query.append_pair(name, &value);
            }
        }
        query.finish()
    }

    fn request(&mut self, records: &[Observation]) -> Request {
        let record = &records[self.rng.usize(..records.len())];
        let address: IpAddr = self.address().parse().unwrap();
        match self.rng.u8(..12) {
            0 => Request::Context { id: Id(id(record)) },
            1 => Request::Host {
                address,
                since: self.rng.bool().then(|| self.time()),
                until: None,
            },
            2 => Request::Timeline {
                address,
                time: record.event_time,
                alert: None,
            },
            3 | 4 => Request::Alerts {
                filter: filter(&self.filter()),
            },
            _ => Request::Records {
                filter: filter(&self.filter()),
                limit: self.pick(&[1, 20, 100]),
            },
        }
    }
}

async fn answer<S: RowStore<Error: std::fmt::Debug>>(store: &S, request: &Request, now: Timestamp) -> Value {
    let search = Search::new(store, now);
    match request.clone() {
        Request::Records { filter, limit } => json!(search.records(&filter, limit).await.unwrap()),
        Request::Alerts { filter } => json!(search.alerts(&filter).await.unwrap()),
        Request::Context { id } => json!(search.context(id).await.unwrap()),
        Request::Host {
            address,
            since,
            until,
        } => json!(search.host(address, since, until).await.unwrap()),
        Request::Timeline { address, time, .. } => json!(search.timeline(address, time).await.unwrap()),
        Request::Follow { filter, cursor } => {
            let (mut follower, mut all) = (Follower::new(&filter, cursor, now), Vec::new());
            for _ in 0..2 * FILES {
                all.extend(follower.poll(store, now).await.unwrap().observations);
            }
            all.sort_by_key(|record| record.event_time);
            json!(all)
        }
    }
}

/// The first place at which two documents differ.
fn difference(path: String, a: &Value, b: &Value) -> Option<String> {
    let inner = match (a, b) {
        _ if a == b => return None,
        (Value::Object(members), _) => members
            .iter()
            .find_map(|(key, a)| difference(format!("{path}.{key}"), a, &b[key])),
        (Value::Array(items), _) => {
            (0..items.len()).find_map(|at| difference(format!("{path}[{at}]"), &a[at], &b[at]))
        }
        _ => None,
    };
    inner.or(Some(format!(
        "{path}: {:.600} in VictoriaLogs, {:.600} in SQLite",
        a.to_string(),
        b.to_string()
    )))
}

#[tokio::test]
async fn generated_requests_have_equal_answers() {
    let seed = std::env::var("TRAWL_SEARCH_SEED").map(|seed| seed.parse().unwrap());
    let (count, seed) = (REQUESTS[usize::from(seed.is_ok())], seed.unwrap_or(1));
    let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap();
    let mut generator = Generator {
        rng: Rng::with_seed(seed),
        now,
    };
    let (engine, directory) = (TestEngine::start(), tempfile::tempdir().unwrap());
    let mut writer = Writer::open(directory.path()).unwrap();
    let records = Vec::from_iter((0..RECORDS).map(|number| generator.record(number)));
    for file in 0..FILES {
        // The files overlap, so some records are stored twice.
        let own = records
            .iter()
            .skip(file * RECORDS / FILES)
            .take(RECORDS / FILES + 200);
        for (tap, node) in TAPS {
            let own = Vec::from_iter(own.clone().filter(|record| record.tap.name.as_str() == tap));
            let [mut of_sensor, of_worker] = generator.remarks(&own);
            writer.add_rows(&sensor(tap, node), &of_sensor);
            writer.add_rows(&Sender::Worker, &of_worker);
            for record in own {
                writer.add(record);
                row::write_sensor_observation(record, &mut of_sensor);
            }
            engine.add_rows(&sensor(tap, node), &of_sensor).await;
            engine.add_rows(&Sender::Worker, &of_worker).await;
            writer
                .commit(
                    b"",
                    now - SignedDuration::from_hours(24 * (FILES - 1 - file) as i64),
                )
                .unwrap();
        }
    }
    let store = Store::new(vec![directory.path().into()]);
    let follow = Request::Follow {
        filter: filter("type=alert&port=53"),
        cursor: Some(0),
    };
    let requests = (0..count).map(|_| generator.request(&records));
    let (mut differences, mut with_records) = (Vec::new(), 0);
    for request in requests.chain([follow]) {
        let (of_engine, of_sqlite) = tokio::join!(
            answer(&engine.client, &request, now),
            answer(&store, &request, now)
        );
        with_records += usize::from(of_engine.to_string().contains("event_time"));
        differences.extend(difference(
            format!("{} {} ", request.kind(), request.query()),
            &of_engine,
            &of_sqlite,
        ));
    }
    assert!(differences.is_empty(), "seed {seed}:\n{}", differences.join("\n"));
    assert!(with_records > count / 2, "{with_records}");
}

#[test]
fn fields_of_an_observation_are_those_of_its_row() {
    fn text_at<'a>(row: &'a Value, name: &str) -> &'a Value {
        row.get(name)
            .unwrap_or_else(|| name.split('.').fold(row, |inner, key| &inner[key]))
    }
    let mut generator = Generator {
        rng: Rng::with_seed(1),
        now: ago(0),
    };
    for record in (0..200)
        .map(|number| generator.record(number))
        .chain(filters::recorded())
    {
        let written: Value = serde_json::from_slice(&rows([json!(record)])).unwrap();
        let fields = row::ObservationFields::new(&record).to_fields();
        for name in Field::ALL.iter().map(|field| field.name()) {
            let expected = match text_at(&written, name) {
                Value::Null => None,
                Value::String(text) => Some(text.clone()).filter(|text| !text.is_empty()),
                other => Some(other.to_string()),
            };
            assert_eq!(fields.get(name), expected.as_ref(), "{name}");
        }
        assert_eq!(row::read_observation(&fields), Some(record));
    }
}
