//! What a host on the watched link can make an analyzer write, through the log reader and the monitor.

use std::fmt::{Debug, Write as _};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata};
use trawl_events::Origin;

use super::*;
use crate::logs::{LogReader, Sign};

const SECRET: &str = "alice:not-a-password";
const OWN_SCRIPT: &str = "/usr/local/zeek/share/zeek/base/protocols/pop3/./main.zeek, line 523";
const CONTENT_SCRIPT: &str = "/etc/zeek/current/./ja3/./main.zeek, lines 9-12";

/// Collects the sensor's own log.
#[derive(Default)]
struct SensorLog(Mutex<String>);

impl tracing::Subscriber for SensorLog {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |field: &Field, value: &dyn Debug| {
            write!(self.0.lock(), "{field}={value:?} ").unwrap();
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[derive(Debug)]
struct Outcome {
    healthy: bool,
    state: AnalyzerState,
    reason: String,
    sensor_log: String,
    observations: Vec<Value>,
    spool_bytes: u64,
    logs: LogState,
}

/// What follows when a healthy analyzer writes `text` into its log `file`.
fn outcome(file: &str, text: impl AsRef<[u8]>) -> Outcome {
    let analyzer = match file {
        "eve.json" => Analyzer::Suricata,
        _ => Analyzer::Zeek,
    };
    let mut f = Fixture::new();
    f.monitor.analyzer = analyzer;
    let root = tempfile::tempdir().unwrap();
    let path = |name| root.path().join(name);
    fs::create_dir(path("logs")).unwrap();
    let alerts = || trawl_spool::Spool::open(&path("alerts"), 1 << 20).unwrap();
    let (mut output, origin) = (Vec::new(), Origin::local("t", "n"));
    let reader = LogReader::new(
        analyzer,
        path("logs"),
        path("cursors"),
        origin,
        &mut output,
        Box::new(alerts()),
    );
    fs::write(path("logs").join(file), text).unwrap();
    let (state, stop) = (watch::Sender::default(), CancellationToken::new());
    stop.cancel();
    let sensor_log = Arc::new(SensorLog::default());
    tracing::subscriber::with_default(sensor_log.clone(), || reader.run(|| None, &state, &stop)).unwrap();

    f.facts.logs = LogState::clone(&state.borrow());
    // The fixture's clock is ahead of the reader's, and the test's own disk may be full.
    let logs = &mut f.facts.logs;
    logs.volume_full_at = None;
    for message in [
        &mut logs.last_error,
        &mut logs.last_unreadable_input,
        &mut logs.last_stopped_log,
    ] {
        message.iter_mut().for_each(|message| message.at = f.facts.now);
    }
    f.run(1, analyze);
    let health = f.monitor.health(&f.facts);
    let observations = serde_json::Deserializer::from_slice(&output).into_iter();
    Outcome {
        healthy: health.healthy,
        state: health.state,
        reason: health.reason.unwrap_or_default(),
        sensor_log: sensor_log.0.lock().clone(),
        observations: observations.map(Result::unwrap).collect(),
        spool_bytes: alerts().used_bytes(),
        logs: f.facts.logs,
    }
}

pub(super) fn recorded(path: &str) -> String {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../formats/events/tests/data");
    fs::read_to_string(data.join(path)).unwrap()
}

fn reported(level: &str, message: &str, location: &str) -> Outcome {
    let level = format!("Reporter::{level}");
    let line = json!({"ts": 1.5, "level": level, "message": message, "location": location});
    outcome("reporter.log", format!("{line}\n"))
}

impl Outcome {
    #[track_caller]
    fn assert_no_secret(&self) {
        let shown = format!("{} {}", self.reason, self.sensor_log);
        assert!(!shown.contains("alice") && !shown.contains("not-a-"), "{shown}");
    }

    #[track_caller]
    fn assert_unremarkable(&self) {
        assert_eq!(
            (self.healthy, self.reason.as_str(), self.sensor_log.as_str()),
            (true, "", "")
        );
        assert_eq!(self.logs.records.malformed, 0);
    }
}

#[test]
fn spanning_tree_leaves_suricata_healthy_and_its_alerts_observed() {
    let found = outcome("eve.json", recorded("eve/suricata8-stp.json"));
    found.assert_unremarkable();
    assert_eq!((found.observations.len(), found.spool_bytes), (16, 0));
    for observation in found.observations {
        let log = &observation["details"]["log"];
        assert_eq!(log["name"], "alert");
        assert_eq!(log["fields"]["alert"]["signature_id"], 2_200_121);
    }
}

#[test]
fn damaged_frames_leave_suricata_healthy() {
    let text = recorded("eve/damaged-frames.json");
    let found = outcome("eve.json", &text);
    found.assert_unremarkable();
    assert_eq!(found.observations.len(), text.lines().count());
}

#[test]
fn suricata_8_has_every_counter_of_the_health_checks() {
    let found = outcome("eve.json", recorded("eve/suricata8-stats.json"));
    found.assert_unremarkable();
    let statistics = found.logs.statistics;
    for sign in Sign::ALL {
        assert!(statistics.sign(sign).is_some(), "{sign:?}");
    }
    let latest = format!("{:?}", statistics.latest);
    assert!(!latest.contains("None"), "{latest}");
}

#[test]
fn failed_inserts_degrade_only_near_a_memory_cap() {
    let far_segments = recorded("eve/far-segments.json");
    outcome("eve.json", &far_segments).assert_unremarkable();
    let with = |old: &str, new: &str| {
        assert!(far_segments.contains(old));
        far_segments.replace(old, new)
    };
    let peak = with(r#""memcap_pressure_max":10"#, r#""memcap_pressure_max":99"#);
    for text in [
        recorded("eve/memcaps.json"),
        with(r#""memcap_pressure":10"#, r#""memcap_pressure":99"#),
        with("memcap_pressure", "unknown"),
        // Suricata measures the pressure only once a second.
        far_segments.clone() + &peak,
        peak,
    ] {
        let found = outcome("eve.json", text);
        assert!(
            !found.healthy && found.reason.contains("stream.reassembly.memcap"),
            "{found:?}"
        );
    }
}

#[test]
fn unencoded_basic_credential_leaves_zeek_healthy_and_stays_secret() {
    let text = recorded("zeek/basic-auth/reporter.log");
    assert!(text.contains(SECRET));
    let found = outcome("reporter.log", text);
    assert_eq!((found.healthy, found.state), (true, Running), "{found:?}");
    found.assert_no_secret();
}

#[test]
fn no_message_of_zeek_is_quoted_and_only_the_content_degrades() {
    let messages = [
        String::new(),
        SECRET.into(),
        format!("pop3(x) {SECRET}"),
        format!("no such index (t[{SECRET}])"),
        format!("field value missing (alice$password) {SECRET}"),
        format!("bad conversion to count (to_count(s) and {SECRET})"),
        format!("error in decoding string {CONTENT_SCRIPT}: {SECRET}"),
        "error in decoding string alice/Input::READER_ASCII: Init: cannot open alice".into(),
        "error in decoding string /etc/zeek/current/alice/Input::READER_ASCII: /etc/zeek/current/alice, line 1: x".into(),
        "/etc/zeek/current/alice/Input::READER_RAW: Child process exited with non-zero return code 1".into(),
        "error in decoding string alice/Log::WRITER_ASCII: terminating thread".into(),
    ];
    let elsewhere = "/opt/zeek/current/share/zeek/base/init-bare.zeek, line 1";
    let both = format!("{OWN_SCRIPT} and {CONTENT_SCRIPT}");
    for location in [
        "",
        "<params>, line 1",
        OWN_SCRIPT,
        elsewhere,
        &both,
        CONTENT_SCRIPT,
    ] {
        for (message, level) in messages.iter().flat_map(|m| [(m, "ERROR"), (m, "WARNING")]) {
            let (found, is_of_content) = (reported(level, message, location), location == CONTENT_SCRIPT);
            found.assert_no_secret();
            assert_eq!(
                (found.healthy, found.reason.contains("ja3/main.zeek, line 9: ")),
                (!is_of_content || level == "WARNING", is_of_content),
                "{level} {location}: {message}: {}",
                found.reason
            );
            assert!(found.reason.ends_with(char::is_alphanumeric), "{}", found.reason);
        }
    }
}

#[test]
fn input_file_that_zeek_cannot_read_is_reported_without_its_name() {
    for (level, problem) in [
        ("WARNING", "Init: cannot open alice"),
        ("WARNING", "Init: cannot open alice; problem reading file header"),
        ("ERROR", "terminating thread"),
    ] {
        let found = reported(level, &format!("alice/Input::READER_ASCII: {problem}"), "");
        assert_eq!((found.healthy, found.state), (false, ContentStale), "{problem}");
        found.assert_no_secret();
    }
}

#[test]
fn log_that_zeek_no_longer_writes_degrades_it() {
    let found = reported("ERROR", "alice/Log::WRITER_ASCII: terminating thread", "");
    assert!(
        !found.healthy && found.reason.starts_with("a log is no longer written"),
        "{found:?}"
    );
    found.assert_no_secret();
}

#[test]
fn invalid_line_of_an_input_file_is_located() {
    let file = "/etc/zeek/current/intel.dat";
    let message = format!("{file}/Input::READER_ASCII: {file}, line 4: Bad address: {SECRET}");
    let found = reported("WARNING", &message, "");
    assert!(
        found.healthy && found.reason.contains(": intel.dat, line 4: "),
        "{found:?}"
    );
    found.assert_no_secret();
}

#[test]
fn records_that_traffic_can_spoil_are_mentioned_and_do_not_degrade() {
    let long = format!("{{\"uri\":\"{}\"}}\n", SECRET.repeat(60_000));
    let broken = format!("{{\"timestamp\":\"2026-08-29T11:59:30Z\",\"user\":\"{SECRET}\",\"value\":NaN}}\n");
    for (file, line) in [("http.log", &long), ("eve.json", &long), ("eve.json", &broken)] {
        let found = outcome(file, line.repeat(6));
        assert!(
            found.healthy && found.reason.contains("a record was rejected"),
            "{found:?}"
        );
        assert_eq!(found.logs.records.malformed, 6);
        found.assert_no_secret();
    }
}

#[test]
fn odd_value_costs_no_record_of_zeek() {
    let id = br#"{"ts":1.5,"id.orig_h":"192.0.2.1","id.resp_h":"192.0.2.2","#;
    let cases: [(&str, &[u8]); 6] = [
        ("dns.log", br#""answers":["a",null]"#),
        ("http.log", br#""status_code":-1,"host":"\ud800""#),
        ("http.log", b"\"host\":\"\xff\xfe\""),
        ("conn.log", br#""duration":1e308,"vlan":65536,"id.orig_p":-1"#),
        ("ssl.log", br#""cert_chain_fps":[null]"#),
        ("files.log", br#""fuid":"F1","total_bytes":18446744073709551616"#),
    ];
    for (file, fields) in cases {
        let found = outcome(file, [&id[..], fields, b"}\n"].concat().repeat(6));
        found.assert_unremarkable();
        assert_eq!(found.observations.len(), 6);
    }
}

#[test]
fn changed_log_format_degrades() {
    let connections = recorded("zeek/json-epoch/conn.log");
    for (file, text) in [
        ("conn.log", connections.replace("\"id.", "\"id_")),
        ("conn.log", connections.replace("\"ts\"", "\"time\"")),
        ("conn.log", recorded("zeek/tsv/conn.log").replace('\t', "|")),
        ("eve.json", format!("12/30/2026 [**] {SECRET}\n").repeat(6)),
        (
            "eve.json",
            recorded("eve/suricata8-stp.json").replace("signature_id", "sid"),
        ),
    ] {
        let found = outcome(file, text);
        assert!(
            !found.healthy && found.reason.contains("changes the log format"),
            "{found:?}"
        );
        found.assert_no_secret();
    }
}
