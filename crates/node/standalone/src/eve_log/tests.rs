use std::fs::File;
use std::io::Write;

use jiff::Timestamp;
use serde_json::json;
use trawl_events::values::Port;

use super::*;

struct Machine {
    root: tempfile::TempDir,
    now: Instant,
}

impl Machine {
    fn new() -> Self {
        Self {
            root: tempfile::tempdir().unwrap(),
            now: Instant::now(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().canonicalize().unwrap().join(name)
    }

    fn open(&self, eve: &str) -> anyhow::Result<EveLog> {
        let origin = Origin::local("mirror0", "sensor-1");
        EveLog::open(&self.path(eve), false, self.path("cursor"), origin)
    }

    /// Logs an alert that is known by its source port.
    fn alert(&self, name: &str, port: u16) -> File {
        let line = json!({
            "timestamp": Timestamp::now(), "event_type": "alert", "proto": "UDP",
            "src_ip": "10.9.0.1", "src_port": port, "dest_ip": "10.9.0.2", "dest_port": 53,
            "alert": {"signature_id": 1, "severity": 1},
        });
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(self.path(name))
            .unwrap();
        file.write_all(format!("{line}\n").as_bytes()).unwrap();
        file
    }

    fn old_alert(&self, name: &str, age: Duration) {
        self.alert(name, 9).set_modified(SystemTime::now() - age).unwrap();
    }

    /// The ports of the new alerts, sorted.
    fn read(&mut self, log: &mut EveLog) -> Vec<u16> {
        self.now += Duration::from_secs(3600);
        let mut ports = Vec::new();
        while log.read(self.now, |(alert, _)| {
            ports.extend(alert.flow.unwrap().source.port.map(Port::get));
        }) {}
        cursor_file::write(&self.path("cursor"), &log.cursors()).unwrap();
        log.check(self.now);
        ports.sort_unstable();
        ports
    }

    fn problem(&mut self, log: &mut EveLog) -> Option<LogFault> {
        self.read(log);
        LogFault::find(&log.files.pattern, &log.files.set)
    }
}

const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn follows_new_files_through_restarts_without_loss_or_repetition() {
    for (eve, [first, second, third]) in [
        (
            "eve-%Y%m%d.json",
            ["eve-20261229.json", "eve-20261230.json", "eve-20261231.json"],
        ),
        (
            "%Y/%m/eve.json",
            ["2026/11/eve.json", "2026/12/eve.json", "2027/01/eve.json"],
        ),
        ("eve.json", ["eve.1.json", "eve.2.json", "eve.10.json"]),
        ("eve.1.json", ["eve.1.json", "eve.2.json", "eve.3.json"]),
        ("eve-%H.json", ["eve-23.1.json", "eve-23.2.json", "eve-00.1.json"]),
        ("*/eve*.json", ["a/eve.json", "a/eve-x.json", "b/eve.json"]),
    ] {
        let mut machine = Machine::new();
        machine.alert(first, 9);
        let mut log = machine.open(eve).unwrap();
        machine.alert(first, 1);
        machine.alert(second, 2);
        machine.alert("other.json", 9);
        assert_eq!(machine.read(&mut log), [1, 2], "{eve}");
        drop(log);
        machine.alert(second, 3);
        machine.alert(third, 4);
        let mut log = machine.open(eve).unwrap();
        assert_eq!(machine.read(&mut log), [3, 4], "{eve}");
        machine.alert(first, 5);
        assert_eq!(machine.read(&mut log), [5], "{eve}");
        assert_eq!(machine.problem(&mut log), None, "{eve}");
    }
}

#[test]
fn reads_the_rest_of_a_log_that_was_rotated_meanwhile() {
    let mut machine = Machine::new();
    machine.alert("eve.json", 9);
    drop(machine.open("eve.json").unwrap());
    machine.alert("eve.json", 1);
    fs::rename(machine.path("eve.json"), machine.path("eve.json.1")).unwrap();
    machine.alert("eve.json", 2);
    machine.old_alert("eve.json.2", MINUTE);
    let mut log = machine.open("eve.json").unwrap();
    assert_eq!(machine.read(&mut log), [1, 2]);
}

#[test]
fn reads_the_rest_of_every_log_that_was_rotated_meanwhile() {
    let mut machine = Machine::new();
    let logs = [("eth0/eve.json", 1), ("eth1/eve.json", 2)];
    logs.iter().for_each(|(log, _)| drop(machine.alert(log, 9)));
    drop(machine.open("*/eve.json").unwrap());
    for (log, port) in logs {
        machine.alert(log, port);
        fs::rename(machine.path(log), machine.path(&format!("{log}.1"))).unwrap();
        machine.alert(log, 10 + port);
    }
    let mut log = machine.open("*/eve.json").unwrap();
    assert_eq!(machine.read(&mut log), [1, 2, 11, 12]);
}

#[test]
fn busy_log_hides_no_problem_of_a_quiet_one() {
    let mut machine = Machine::new();
    machine.old_alert("eth1/eve.json", 2 * MINUTE);
    machine.alert("eth0/eve.json", 9);
    let mut log = machine.open("*/eve.json").unwrap();
    let (quiet, dated) = (
        machine.path("eth1/eve.json"),
        machine.path("eth1/eve-20261229.json"),
    );
    machine.old_alert("eth1/eve-20261229.json", MINUTE);
    assert_eq!(
        machine.problem(&mut log),
        Some(LogFault::Superseded(dated.clone()))
    );
    fs::remove_file(dated).unwrap();
    fs::remove_file(&quiet).unwrap();
    assert_eq!(machine.problem(&mut log), Some(LogFault::Gone(quiet)));
}

#[test]
fn change_to_a_pattern_does_not_read_the_archive() {
    let mut machine = Machine::new();
    machine.old_alert("eve-01.json", 24 * 60 * MINUTE);
    machine.alert("eve-02.json", 9);
    drop(machine.open("eve-02.json").unwrap());
    machine.alert("eve-02.json", 1);
    let mut log = machine.open("eve-%d.json").unwrap();
    assert_eq!(machine.read(&mut log), [1]);
}

#[test]
fn pattern_may_match_nothing_yet() {
    let mut machine = Machine::new();
    let mut log = machine.open("eve-%d.json").unwrap();
    assert_eq!(machine.problem(&mut log), Some(LogFault::NotFound));
    machine.alert("eve-01.json", 1);
    assert_eq!(machine.read(&mut log), [1]);
}

#[test]
fn follows_a_named_link_to_each_new_target() {
    let mut machine = Machine::new();
    let (link, first, second) = (machine.path("eve.json"), machine.path("a/1"), machine.path("a/2"));
    machine.alert("a/1", 9);
    std::os::unix::fs::symlink(first, &link).unwrap();
    let mut log = machine.open("eve.json").unwrap();
    machine.alert("a/1", 1);
    machine.alert("a/2", 2);
    fs::remove_file(&link).unwrap();
    std::os::unix::fs::symlink(second, &link).unwrap();
    assert_eq!(machine.read(&mut log), [1, 2]);
    assert_eq!(machine.problem(&mut log), None);
}

#[test]
fn follows_a_link_to_the_directory_to_its_new_target() {
    let mut machine = Machine::new();
    machine.alert("a/eve.json", 9);
    std::os::unix::fs::symlink("a", machine.path("current")).unwrap();
    let mut log = machine.open("current/eve.json").unwrap();
    machine.alert("b/eve.json", 1);
    fs::remove_file(machine.path("current")).unwrap();
    std::os::unix::fs::symlink("b", machine.path("current")).unwrap();
    assert_eq!(machine.read(&mut log), [1]);
    assert_eq!(machine.problem(&mut log), None);
}

#[test]
fn reads_alerts_behind_a_syslog_prefix() {
    let mut machine = Machine::new();
    machine.alert("syslog", 9);
    let mut log = machine.open("syslog").unwrap();
    for (port, prefix) in [(1, "@cee: "), (2, "Dec 29 09:00:00 sensor-1 suricata[812]: ")] {
        let mut file = File::options().append(true).open(machine.path("syslog")).unwrap();
        file.write_all(prefix.as_bytes()).unwrap();
        machine.alert("syslog", port);
    }
    assert_eq!(machine.read(&mut log), [1, 2]);
}

#[test]
fn existing_name_is_no_pattern() {
    let mut machine = Machine::new();
    machine.alert("[a]/100%.json", 9);
    let mut log = machine.open("[a]/100%.json").unwrap();
    machine.alert("[a]/100%.json", 1);
    assert_eq!(machine.read(&mut log), [1]);
}

#[test]
fn notices_a_newer_log_that_it_does_not_follow() {
    for (eve, newer) in [
        ("eve-20261229.json", "eve-20261230.json"),
        ("eve.json", "eve-20261230.json"),
        ("2026/12/eve.json", "2027/01/eve.json"),
    ] {
        let mut machine = Machine::new();
        machine.old_alert(eve, MINUTE);
        machine.old_alert(newer, 2 * MINUTE);
        machine.alert("eve-dns.json", 9);
        let mut log = machine.open(eve).unwrap();
        assert_eq!(machine.problem(&mut log), None, "{eve}");
        machine.alert(newer, 1);
        assert_eq!(
            machine.problem(&mut log),
            Some(LogFault::Superseded(machine.path(newer)))
        );
    }
}

#[test]
fn notices_that_the_log_is_gone() {
    for (eve, file) in [("eve.json", "eve.json"), ("eve-%d.json", "eve-02.json")] {
        let mut machine = Machine::new();
        machine.old_alert("eve-01.json", 2 * MINUTE);
        machine.old_alert(file, MINUTE);
        let mut log = machine.open(eve).unwrap();
        fs::remove_file(machine.path(file)).unwrap();
        assert_eq!(
            machine.problem(&mut log),
            Some(LogFault::Gone(machine.path(file)))
        );
        machine.alert(file, 1);
        assert_eq!(machine.problem(&mut log), None);
    }
}

#[test]
fn refusal_to_start_names_its_cause() {
    let machine = Machine::new();
    machine.alert("dated/eve-20261229.json", 9);
    rustix::fs::mkfifoat(rustix::fs::CWD, machine.path("pipe"), rustix::fs::Mode::RWXU).unwrap();
    let _listener = std::os::unix::net::UnixListener::bind(machine.path("socket")).unwrap();
    for (eve, words) in [
        ("eve.json", "start Suricata first"),
        ("absent/eve-%d.json", "absent does not exist"),
        ("eve.json.gz", "is compressed"),
        ("dated", "is a directory"),
        ("dated/eve.json", "eve-20261229.json does"),
        ("pipe", "only files are read"),
        ("socket", "only files are read"),
    ] {
        let error = machine.open(eve).err().unwrap().to_string();
        assert!(error.contains(words), "{eve}: {error}");
    }
}

#[test]
fn alerts_without_addresses_are_events_without_a_flow() {
    let mut flows = Vec::new();
    let (mut records, now) = (Records::new(Origin::local("mirror0", "sensor-1")), Instant::now());
    for line in include_str!("../../../../formats/events/tests/data/eve/suricata8-stp.json").lines() {
        flows.extend(
            records
                .parse(Line::Complete(line.as_bytes()), now)
                .map(|(alert, _)| alert.flow),
        );
    }
    flows.dedup();
    assert_eq!(flows, [None]);
    assert_eq!((records.activity.has_record, records.problem(now)), (true, None));
}

#[test]
fn alert_is_read_after_a_record_torn_at_any_byte() {
    let alert = r#"{"timestamp":"2026-01-01T00:00:00.000000+0000","event_type":"alert","proto":"UDP","src_ip":"10.9.0.1","dest_ip":"10.9.0.2","alert":{"signature_id":1,"severity":1,"signature":"{\"timestamp\":\""}}"#;
    for length in 2..=alert.len() {
        let (mut records, now) = (Records::new(Origin::local("mirror0", "sensor-1")), Instant::now());
        let line = format!("{}{alert}", &alert[..length]);
        assert!(
            records.parse(Line::Complete(line.as_bytes()), now).is_some(),
            "{line}"
        );
        assert_eq!(records.problem(now).unwrap().kind, Kind::EventsMissed);
        assert_eq!(records.problem(now + 60 * MINUTE), None);
    }
}

#[test]
fn records_from_before_the_start_are_no_activity() {
    let mut machine = Machine::new();
    machine.alert("eve.json", 9);
    drop(machine.open("eve.json").unwrap());
    machine.alert("eve.json", 1);
    let mut log = machine.open("eve.json").unwrap();
    assert_eq!(machine.read(&mut log), [1]);
    assert!(!log.take_activity().has_record);
    machine.alert("eve.json", 2);
    machine.read(&mut log);
    assert!(log.take_activity().has_record);
}

#[test]
fn unread_alerts_of_a_truncated_log_are_read_once_from_its_copy() {
    for eve in ["eve.json", "eve.json*"] {
        let mut machine = Machine::new();
        machine.alert("eve.json", 9);
        machine.alert("eve.json.2", 8);
        let mut log = machine.open(eve).unwrap();
        machine.read(&mut log);
        let file = machine.alert("eve.json", 1);
        fs::copy(machine.path("eve.json"), machine.path("eve.json.1")).unwrap();
        file.set_len(0).unwrap();
        machine.alert("eve.json", 2);
        assert_eq!(
            [machine.read(&mut log), machine.read(&mut log)].concat(),
            [1, 2],
            "{eve}"
        );
    }
}

impl Machine {
    fn compress(&self, name: &str) {
        assert!(
            std::process::Command::new("gzip")
                .arg(self.path(name))
                .status()
                .unwrap()
                .success()
        );
    }

    /// Rotates eve.json to this generation, by a copy or by renaming.
    fn rotate(&self, generation: &str, is_copy: bool) {
        let (log, rotated) = (self.path("eve.json"), self.path(generation));
        match is_copy {
            true => fs::copy(&log, rotated).map(drop).unwrap(),
            false => fs::rename(&log, rotated).unwrap(),
        }
        File::create(log).unwrap();
    }

    /// The alerts of enough reads to give up a missing file, and the message of `EventsMissed`.
    fn read_and_check(&mut self, log: &mut EveLog) -> (Vec<u16>, String) {
        let ports = Vec::from_iter((0..4).flat_map(|_| self.read(log)));
        (
            ports,
            log.last_loss
                .take()
                .map(|(_, problem)| problem.message)
                .unwrap_or_default(),
        )
    }
}

#[test]
fn compressed_generations_are_read_once_whenever_it_restarts() {
    for (is_copy, restarts) in [false, true]
        .into_iter()
        .flat_map(|is_copy| (0..16).map(move |bits| (is_copy, bits)))
    {
        let mut machine = Machine::new();
        machine.alert("eve.json", 9);
        let (mut log, mut read) = (machine.open("eve.json").unwrap(), Vec::new());
        // File times come from a coarse clock.
        std::thread::sleep(Duration::from_millis(20));
        for port in 0..4 {
            machine.alert("eve.json", 10 + port);
            let generation = format!("eve.json-2027010{port}");
            machine.rotate(&generation, is_copy);
            machine.compress(&generation);
            if restarts & (1 << port) != 0 {
                drop(log);
                log = machine.open("eve.json").unwrap();
                read.extend(machine.read(&mut log));
            }
        }
        let (rest, loss) = machine.read_and_check(&mut log);
        assert_eq!([read, rest].concat(), [10, 11, 12, 13], "{is_copy} {restarts}");
        assert!(
            loss.is_empty() || (is_copy && loss.contains("truncated")),
            "{loss}"
        );
    }
}

#[test]
fn copy_that_is_shorter_than_what_was_read_repeats_nothing() {
    let mut machine = Machine::new();
    File::create(machine.path("eve.json")).unwrap();
    let mut log = machine.open("eve.json").unwrap();
    std::thread::sleep(Duration::from_millis(20));
    machine.alert("eve.json", 1);
    fs::copy(machine.path("eve.json"), machine.path("eve.json.1")).unwrap();
    let file = machine.alert("eve.json", 2);
    assert_eq!(machine.read(&mut log), [1, 2]);
    file.set_len(0).unwrap();
    assert_eq!(machine.read_and_check(&mut log).0, [0; 0]);
    machine.compress("eve.json.1");
    let mut log = machine.open("eve.json").unwrap();
    assert_eq!(machine.read_and_check(&mut log), (vec![], String::new()));
}

#[test]
fn rest_of_a_log_that_is_gone_or_damaged_is_missed() {
    for damage in [None, Some(&b"\x1f\x8b\x08\0"[..]), Some(b"\xfd7zXZ\0")] {
        let mut machine = Machine::new();
        machine.alert("eve.json", 9);
        drop(machine.open("eve.json").unwrap());
        machine.rotate("elsewhere", false);
        damage.inspect(|bytes| fs::write(machine.path("eve.json.1.gz"), bytes).unwrap());
        machine.alert("eve.json", 1);
        let mut log = machine.open("eve.json").unwrap();
        let (mut ports, mut kinds) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            ports.extend(machine.read(&mut log));
            kinds.extend(log.check(machine.now).iter().map(|problem| problem.kind));
        }
        kinds.dedup();
        assert_eq!((ports, kinds), (vec![1], vec![Kind::EventsMissed]));
    }
}

#[test]
fn loss_is_shown_for_the_rest_of_its_time_after_a_restart() {
    let machine = Machine::new();
    machine.alert("eve.json", 9);
    let mut log = machine.open("eve.json").unwrap();
    let missed = Problem {
        since: Some(Timestamp::now() - SHOWN_FOR / 2),
        ..Problem::new(Kind::EventsMissed, "the log was deleted")
    };
    log.resume(vec![missed.clone()], machine.now);
    assert_eq!(log.check(machine.now + SHOWN_FOR / 4), [missed]);
    assert_eq!(log.check(machine.now + SHOWN_FOR / 2), []);
}

#[test]
fn logs_rotated_into_another_directory_are_read_once() {
    for (names, is_compressed) in [
        (["old/eve.json.1", "old/eve.json.2", "old/eve.json.3"], false),
        (
            [
                "old/eve.json-20270101",
                "old/eve.json-20270102",
                "old/eve.json-20270103",
            ],
            true,
        ),
        (
            [
                "old/2027-01-01/eve.json",
                "old/2027-01-02/eve.json",
                "old/2027-01-03/eve.json",
            ],
            false,
        ),
        (["old/ids.1", "old/ids.2", "old/ids.3"], false),
    ] {
        for reads_between in [false, true] {
            let mut machine = Machine::new();
            machine.alert("eve.json", 9);
            machine.old_alert("old/eve.json.9", MINUTE);
            let (mut log, mut read) = (machine.open("eve.json").unwrap(), Vec::new());
            // File times come from a coarse clock.
            std::thread::sleep(Duration::from_millis(20));
            for (name, port) in names.into_iter().zip(1..) {
                machine.alert("eve.json", port);
                machine.alert("old/other.json.1", 9);
                fs::create_dir_all(machine.path(name).parent().unwrap()).unwrap();
                machine.rotate(name, false);
                if is_compressed {
                    machine.compress(name);
                }
                if reads_between {
                    read.extend(machine.read(&mut log));
                }
            }
            machine.alert("eve.json", 4);
            let (rest, loss) = machine.read_and_check(&mut log);
            read.extend(rest);
            read.sort_unstable();
            assert_eq!((read, loss), (vec![1, 2, 3, 4], String::new()), "{names:?}");
            assert_eq!(machine.problem(&mut log), None, "{names:?}");
            let mut log = machine.open("eve.json").unwrap();
            assert_eq!(
                machine.read_and_check(&mut log),
                (vec![], String::new()),
                "{names:?}"
            );
        }
    }
}
