//! The reader on recorded logs.

use std::fs;
use std::path::Path;

use serde_json::json;
use trawl_events::push::count_lines;
use trawl_spool::Spool;
use trawl_tail::Logs;

use super::*;

impl Sink for Spool {
    fn store(&mut self, alerts: &[u8]) {
        if !alerts.is_empty() {
            self.push(alerts).unwrap();
        }
    }
}

struct Fixture(Analyzer, tempfile::TempDir);

fn recorded(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../formats/events/tests/data")
        .join(path)
}

impl Fixture {
    fn new(analyzer: Analyzer) -> Self {
        let fixture = Self(analyzer, tempfile::tempdir().unwrap());
        fs::create_dir(fixture.log("")).unwrap();
        fixture
    }

    fn log(&self, name: impl AsRef<Path>) -> PathBuf {
        self.1.path().join("logs").join(name)
    }

    /// Starts a reader, and reads everything.
    fn read_into(&self, output: impl Write) -> io::Result<LogState> {
        let origin = Origin {
            source: serde_json::from_value(json!({"kind": self.0}))?,
            tap: serde_json::from_value(json!({"namespace": "n", "name": "t", "uid": "u"}))?,
            target: serde_json::from_value(json!({"node": "n", "interface": "i"}))?,
        };
        let alerts = Box::new(Spool::open(&self.1.path().join("alerts"), 1 << 20)?);
        let mut reader = LogReader::new(
            self.0,
            self.log(""),
            self.1.path().join("cursors"),
            origin,
            output,
            alerts,
        );
        while reader.read()? {}
        Ok(reader.records.state)
    }

    fn read(&self) -> (u64, LogState) {
        let mut output = Vec::new();
        let state = self.read_into(&mut output).unwrap();
        (count_lines(&output), state)
    }
}

#[test]
fn rotated_set_of_zeek_is_read_once_and_deleted() {
    let (f, mut lines) = (Fixture::new(Analyzer::Zeek), 0);
    for file in fs::read_dir(recorded("zeek/rotated")).unwrap().flatten() {
        fs::copy(file.path(), f.log(file.file_name())).unwrap();
        if !file.file_name().to_string_lossy().starts_with('.') {
            lines += count_lines(&fs::read(file.path()).unwrap());
        }
    }
    let (observations, LogState { records, .. }) = f.read();
    assert_eq!(
        (records.accepted + records.unsupported, records.malformed),
        (lines, 0)
    );
    assert!(observations > 100 && observations == records.by_type.iter().sum::<u64>());
    assert_eq!(
        fs::read_dir(f.log("")).unwrap().count(),
        8,
        "four current logs and their shadow files"
    );
    assert_eq!(f.read().0, 0);
}

#[test]
fn zeek_log_is_rotated_only_with_a_time_in_its_name() {
    let volume = LogVolume {
        analyzer: Analyzer::Zeek,
        directory: PathBuf::new(),
    };
    let name = |file| volume.name(file).map(|name| (name.log, name.is_current));
    assert_eq!(name("x509-26-12-17_15.14.14.log"), Some(("x509".into(), false)));
    assert_eq!(name("conn-2.log"), Some(("conn-2".into(), true)));
}

#[test]
fn restarted_reader_knows_the_columns_of_a_tsv_file() {
    let (f, text) = (
        Fixture::new(Analyzer::Zeek),
        fs::read_to_string(recorded("zeek/tsv/conn.log")).unwrap(),
    );
    fs::write(f.log("conn.log"), &text[..5000]).unwrap();
    let before = f.read().0;
    fs::write(f.log("conn.log"), &text).unwrap();
    assert_eq!(
        before + f.read().0,
        text.lines().filter(|line| !line.starts_with('#')).count() as u64
    );
}

#[test]
fn records_that_could_not_be_written_are_read_again() {
    let f = Fixture::new(Analyzer::Suricata);
    fs::copy(recorded("eve/eve.json"), f.log("eve.json")).unwrap();
    assert!(f.read_into(&mut [0; 100][..]).is_err());
    let (observations, state) = f.read();
    assert_eq!((observations, state.records.malformed), (12, 6));
    let spool = Spool::open(&f.1.path().join("alerts"), 0).unwrap();
    assert_eq!(count_lines(&spool.front(0).unwrap().unwrap().bytes), 11);
}

#[test]
fn long_eve_file_is_renamed_and_deleted_after_the_reopen() {
    let f = Fixture::new(Analyzer::Suricata);
    fs::write(f.log("eve.json"), vec![b'x'; volume::ROTATE_BYTES as usize]).unwrap();
    let (_, state) = f.read();
    assert_eq!((state.needs_reopen, state.records.malformed), (true, 1));
    fs::write(f.log("eve.json"), "").unwrap();
    assert!(!f.read().1.needs_reopen && !f.log("eve.json.1").exists());
}

#[test]
fn files_that_pose_as_logs_are_listed_for_removal() {
    let f = Fixture::new(Analyzer::Zeek);
    fs::create_dir(f.log("http.log")).unwrap();
    for (name, length) in [
        ("conn.log", 5000),
        (".shadow.conn.log", 6),
        (".shadow.large", 5000),
    ] {
        fs::write(f.log(name), vec![b'#'; length]).unwrap();
    }
    let mut names = f.read().1.to_remove;
    names.sort();
    assert_eq!(names, [".shadow.large", "http.log"]);
}

#[test]
fn reports_of_zeek_reach_the_state_by_their_kind() {
    let f = Fixture::new(Analyzer::Zeek);
    let report = |level: &str, message: &str, location: &str| {
        json!({"ts": 0.0, "level": format!("Reporter::{level}"), "message": message, "location": location})
            .to_string()
            + "\n"
    };
    let lines = report(
        "WARNING",
        "intel.dat/Input::READER_ASCII: Init: cannot open intel.dat",
        "",
    ) + &report(
        "ERROR",
        "field value missing (c$http$host)",
        "/etc/zeek/current/./a.zeek, line 9",
    );
    fs::write(f.log("reporter.log"), lines).unwrap();
    let loss =
        json!({"ts": 1.0, "ts_delta": 60.0, "peer": "zeek", "gaps": 3, "acks": 40, "percent_lost": 7.5});
    fs::write(f.log("capture_loss.log"), format!("{loss}\n")).unwrap();
    let (observations, state) = f.read();
    assert!(state.last_unreadable_input.is_some());
    assert_eq!(state.unreadable_file.unwrap(), "intel.dat");
    assert_eq!(
        state.last_error.unwrap().message,
        "a.zeek, line 9: field value missing"
    );
    assert_eq!(
        (observations, state.last_warning, state.statistics.sign(Sign::Gap)),
        (0, None, Some(3))
    );
}

#[test]
fn error_in_a_script_of_zeek_itself_is_a_warning() {
    let f = Fixture::new(Analyzer::Zeek);
    let location = "/usr/local/zeek/share/zeek/base/protocols/ssl/./main.zeek, line 9";
    let line =
        json!({"ts": 0.0, "level": "Reporter::ERROR", "message": "no such index", "location": location});
    fs::write(f.log("reporter.log"), format!("{line}\n")).unwrap();
    let (_, state) = f.read();
    assert_eq!(state.last_error, None);
    assert!(state.last_warning.unwrap().message.contains("no such index"));
}

#[test]
fn overloaded_reader_skips_protocol_records_and_no_alert() {
    struct Skipped(std::sync::mpsc::Sender<Timestamp>);
    impl Sink for Skipped {
        fn skip(&mut self, time: Timestamp) {
            self.0.send(time).unwrap();
        }

        fn store(&mut self, _: &[u8]) {}
    }
    let (f, (sender, skipped)) = (Fixture::new(Analyzer::Suricata), std::sync::mpsc::channel());
    let (cursors, origin) = (f.1.path().join("cursors"), Origin::local("t", "n"));
    let sink = Box::new(Skipped(sender));
    let mut reader = LogReader::new(f.0, f.log(""), cursors, origin, io::sink(), sink).adding_protocols();
    let mut log = fs::File::create(f.log("eve.json")).unwrap();
    let mut counts_after_more = |is_overloaded| {
        log.write_all(&fs::read(recorded("eve/suricata8-web.json")).unwrap())
            .unwrap();
        reader.records.is_overloaded = is_overloaded;
        while reader.read().unwrap() {}
        assert!(!reader.records.is_overloaded);
        let LogState {
            records, skipped_at, ..
        } = reader.records.state;
        assert_eq!(skipped_at.is_some(), is_overloaded);
        let alerts = records.by_type[ObservationType::Signature as usize];
        (alerts, records.accepted - alerts, skipped.try_iter().count())
    };
    assert_eq!(counts_after_more(false), (1, 7, 0));
    assert_eq!(counts_after_more(true), (2, 7, 7));
}
