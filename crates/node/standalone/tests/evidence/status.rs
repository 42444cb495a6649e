//! Each way of being blind shows in `status`, in the log and in systemd, and ends with its repair.

use std::fs::{self, File};
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use rustix::process::Signal;
use serde_json::Value;
use trawl_fixtures::encapsulations::Conversation;
use trawl_fixtures::evidence;
use trawl_fixtures::wait::{TIMEOUT, blocking};
use trawl_traffic::test_support::{FAR, NEAR};

use crate::cases::IMPLANT;
use crate::sensor::{PROGRAM, SHIPPED_POLICY, Sensor, case};
use crate::small_disk::SmallDisk;

impl Sensor {
    /// The exit code and the output.
    pub fn status(&self, flags: &[&str]) -> (i32, String) {
        let run = Command::new(PROGRAM)
            .args(["status", "-o"])
            .arg(self.path("captures"))
            .args(flags)
            .output()
            .unwrap();
        (
            run.status.code().unwrap(),
            String::from_utf8([run.stdout, run.stderr].concat()).unwrap(),
        )
    }

    fn wait_for_status(&self, what: &str, holds: impl Fn(i32, &[Value]) -> bool) -> Vec<Value> {
        let read = || {
            std::thread::sleep(Duration::from_millis(200));
            let (code, text) = self.status(&["--json"]);
            let answer: Value = serde_json::from_str(&text).unwrap();
            (
                code,
                answer["instances"][0]["problems"].as_array().unwrap().clone(),
            )
        };
        blocking::until(what, read, |(code, problems)| holds(*code, problems)).1
    }

    /// Waits until `status` has the problem, and the log has it with the priority of a warning. Returns its start.
    pub fn wait_for_problem(&self, kind: &str, words: &str) -> Value {
        let is_it =
            |problem: &Value| problem["kind"] == kind && problem["message"].as_str().unwrap().contains(words);
        let problems = self.wait_for_status(kind, |code, problems| code >= 3 && problems.iter().any(is_it));
        assert!(
            self.log()
                .lines()
                .any(|line| line.contains("<4>{") && line.contains(kind))
        );
        problems.into_iter().find(is_it).unwrap()["since"].take()
    }

    pub fn wait_for_end_of(&self, kind: &str) {
        self.wait_for_status(kind, |_, problems| {
            problems.iter().all(|problem| problem["kind"] != kind)
        });
        self.wait_for(&format!("{kind} has ended"), 1);
    }

    fn with_statistics(self, setting: &str) -> Self {
        self.with_setting(&format!("stats.{setting}"))
    }

    fn with_setting(mut self, setting: &str) -> Self {
        self.suricata.push(format!("--set={setting}"));
        self
    }

    fn age_log(&self, age: Duration) {
        File::open(self.path("eve.json"))
            .unwrap()
            .set_modified(SystemTime::now() - age)
            .unwrap();
    }

    pub fn assert_alert_gives_evidence(&self) {
        self.replay("one-alert.pcap");
        self.assert_evidence(&self.captures(1)[0], IMPLANT);
    }
}

#[test]
fn only_a_running_program_with_its_daemon_is_watching() {
    let mut sensor = Sensor::new(SHIPPED_POLICY);
    assert_eq!(sensor.status(&[]).0, 1);
    let _disk = SmallDisk::mount(sensor.path("captures"), "1g");
    sensor = sensor.start();
    sensor.wait_for_status("health", |code, problems| code == 0 && problems.is_empty());
    assert_eq!(sensor.count("<4>"), 0);
    let systemd = UnixDatagram::bind(sensor.path("notify")).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let notification = || {
        let mut bytes = [0; 4096];
        let length = systemd.recv(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    };
    assert_eq!(notification(), "WATCHDOG=1\nSTATUS=Watching");

    sensor.stop("daemon", Signal::KILL);
    blocking::until("systemd", notification, |text| {
        text.contains("STATUS=Blind: NoInterface since")
    });
    sensor.start_daemon();
    sensor.wait_for_end_of("NoInterface");
    sensor.signal("standalone", Signal::STOP);
    assert!(matches!(sensor.status(&[]), (5, text) if text.contains("is stopped, or hangs")));
    sensor.stop("standalone", Signal::KILL);
    assert!(matches!(sensor.status(&[]), (5, text) if text.contains("is not running")));
}

#[test]
fn suricata_without_rules_or_stopped_is_a_problem() {
    let sensor = Sensor::new(&case("policy.yaml")).with_statistics("interval=1");
    fs::write(sensor.path("rules"), "").unwrap();
    let mut sensor = sensor.start();
    sensor.wait_for_problem("NoRules", "");
    sensor.stop("suricata", Signal::TERM);
    let since = sensor.wait_for_problem("AnalyzerDown", "");
    sensor.stop("standalone", Signal::TERM);
    sensor.start_standalone();
    assert_eq!(sensor.wait_for_problem("AnalyzerDown", ""), since);
    sensor.append("rules", &case("field.rules"));
    sensor.start_suricata();
    sensor.wait_for_end_of("AnalyzerDown");
    sensor.wait_for_end_of("NoRules");
}

#[test]
fn silence_outlasts_a_restart_and_ends_with_a_packet() {
    let mut sensor = Sensor::new(&case("policy.yaml"));
    sensor.flags = &["--max-silence=10s"];
    let mut sensor = sensor.start();
    let since = sensor.wait_for_problem("Silent", "");
    sensor.stop("standalone", Signal::TERM);
    sensor.stop("daemon", Signal::TERM);
    sensor.start_daemon();
    sensor.start_standalone();
    assert_eq!(sensor.wait_for_problem("Silent", ""), since);
    sensor.replay("one-alert.pcap");
    sensor.wait_for_end_of("Silent");
}

#[test]
fn stale_log_is_a_problem_while_suricata_writes_another() {
    let sensor = Sensor::new(&case("policy.yaml")).with_setting("outputs.0.eve-log.filename=alerts.json");
    sensor.append("eve.json", "");
    sensor.age_log(Duration::from_hours(40 * 24));
    sensor
        .start()
        .wait_for_problem("LogUnreadable", "more than a day");
}

#[test]
fn log_replaced_without_sighup_still_gives_evidence() {
    let sensor = Sensor::new(&case("policy.yaml"))
        .with_statistics("interval=3600")
        .start();
    sensor.age_log(Duration::from_secs(80));
    fs::remove_file(sensor.path("eve.json")).unwrap();
    sensor.wait_for_problem("LogUnreadable", "is gone");
    sensor.append("eve.json", "");
    sensor.wait_for_end_of("LogUnreadable");
    sensor.assert_alert_gives_evidence();
    sensor.wait_for_problem("LogUnreadable", "SIGHUP");
}

#[test]
fn torn_record_and_truncation_are_reported_and_the_alert_is_captured() {
    let sensor = Sensor::new(&case("policy.yaml"))
        .with_statistics("interval=3600")
        .start();
    sensor.append("eve.json", &case("torn-record.txt"));
    sensor.assert_alert_gives_evidence();
    sensor.wait_for_problem("EventsMissed", "torn");
    fs::write(sensor.path("eve.json"), "").unwrap();
    sensor.wait_for("was truncated, which loses the alerts", 1);
}

#[test]
fn start_reports_the_findings_of_lint() {
    for (policy, words) in [
        ("policy-typo.yaml", "categories[0]: "),
        ("policy-kind.yaml", "kind: must be one of"),
    ] {
        Sensor::new(&case(policy))
            .start()
            .wait_for_problem("PolicySuspect", words);
    }
}

fn reported(file: &str) -> Vec<Vec<u8>> {
    evidence::frames(&format!("reports/{file}"))
}

/// Sends the frames again and again, until `status` has the problem.
fn repeat_until_problem(sensor: &Sensor, frames: &[Vec<u8>], kind: &str, words: &str) {
    let is_found = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (sender, began) = (sensor.namespace.sender(FAR), Instant::now());
            let is_wanted = |_: &_| !is_found.load(Ordering::Relaxed) && began.elapsed() < TIMEOUT;
            for frame in frames.iter().cycle().take_while(is_wanted) {
                sender.send(frame).unwrap();
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        sensor.wait_for_problem(kind, words);
        is_found.store(true, Ordering::Relaxed);
    });
}

/// Beside a Suricata with the configuration of its Debian package.
fn with_stock_suricata(flags: &'static [&'static str], arguments: &[&str]) -> Sensor {
    let mut sensor = Sensor::new(&case("policy.yaml"));
    sensor.flags = flags;
    sensor.start_daemon();
    let mut suricata = sensor.namespace.command("suricata");
    suricata.args([
        "-i",
        NEAR,
        "-l",
        ".",
        "--runmode=single",
        "--set=stats.interval=1",
        "--set=unix-command.enabled=no",
    ]);
    suricata
        .arg("-S")
        .arg(evidence::path("reports/local.rules"))
        .args(arguments);
    sensor.spawn("suricata", suricata, "ngine started");
    sensor.start_standalone();
    sensor
}

#[test]
fn defaults_of_suricata_that_silence_its_rules_are_problems() {
    std::thread::scope(|scope| {
        for (file, kind, words) in [
            (
                "offloaded-checksums.pcap",
                "AnalyzerDegraded",
                "checksum-validation",
            ),
            ("public-home-net.pcap", "AnalyzerWarning", "HOME_NET"),
        ] {
            scope.spawn(move || {
                repeat_until_problem(&with_stock_suricata(&[], &[]), &reported(file), kind, words);
            });
        }
    });
}

#[test]
fn home_net_is_checked_for_each_family() {
    // The IPv4 frame is between private addresses.
    let frames = [
        reported("syslog-only.pcap")[1..2].to_vec(),
        Conversation::IP6.frames(&[]),
    ]
    .concat();
    let sensor = with_stock_suricata(&[], &[]);
    repeat_until_problem(&sensor, &frames, "AnalyzerWarning", "IPv6; set HOME_NET");
    sensor.wait_for_problem("AnalyzerWarning", "2001:db8:1::/48");
}

#[test]
fn link_that_suricata_cannot_decode_names_the_ether_type() {
    const MACSEC: &[u8] = &[0x88, 0xe5, 0x0c, 0, 0, 0, 0, 1];
    const CISCO_TAG: &[u8] = &[0x89, 0x09, 1, 1, 0, 1, 0, 7];
    std::thread::scope(|scope| {
        for (headers, kind, words) in [
            ([MACSEC; 2], "Undecodable", "EtherType 0x88e5"),
            (
                [CISCO_TAG; 2],
                "Undecodable",
                "EtherType 0x8909; run Suricata on a feed",
            ),
            (
                [&[0x88, 0xb5][..], &[][..]],
                "PartlyUndecodable",
                "EtherType 0x88b5",
            ),
        ] {
            let plain = Conversation::IP4.frames(&[]);
            let frames = (plain.iter().zip(headers.iter().cycle()))
                .map(|(frame, header)| [&frame[..12], *header, &frame[12..]].concat());
            let frames = Vec::from_iter(frames);
            scope.spawn(move || repeat_until_problem(&with_stock_suricata(&[], &[]), &frames, kind, words));
        }
    });
}

#[test]
fn host_that_suricata_filters_is_only_a_warning() {
    let sensor = with_stock_suricata(&[], &["not net 10.9.0.0/24"]);
    // The first two frames are of another host.
    repeat_until_problem(
        &sensor,
        &reported("excluded-host-only.pcap")[2..],
        "AnalyzerWarning",
        "counts none",
    );
    assert_eq!(sensor.count("AnalyzerDown"), 0);
}

#[test]
fn link_of_broadcasts_with_alerts_is_a_warning_that_can_be_accepted() {
    let mut sensor = with_stock_suricata(&["--max-silence=10s"], &[]);
    repeat_until_problem(&sensor, &reported("multicast-plant.pcap"), "MostlyBroadcasts", "");
    // Its unicast frames are too few to prove a mirror.
    sensor.stop("standalone", Signal::TERM);
    sensor.start_standalone();
    repeat_until_problem(&sensor, &reported("syslog-only.pcap"), "MostlyBroadcasts", "");
    assert_eq!(sensor.count("BroadcastsOnly"), 0);
    sensor.stop("standalone", Signal::TERM);
    sensor.flags = &["--max-silence=10s", "--accept=BroadcastsOnly"];
    sensor.start_standalone();
    let frames = reported("multicast-plant.pcap");
    let problems = sensor.wait_for_status("acceptance", |code, problems| {
        sensor.namespace.sender(FAR).send(&frames[0]).unwrap();
        code == 0 && !problems.is_empty()
    });
    assert_eq!(problems[0]["severity"], "Accepted");
}

#[test]
fn suricata_that_reads_nothing_of_a_feed_with_a_cut_is_down() {
    let mut sensor = Sensor::new(&case("policy.yaml"));
    // It captures on another interface.
    sensor.flags = &[
        "--max-silence=10s",
        "--cut-encrypted",
        "--user=root",
        "--",
        "suricata",
        "-c",
        "suricata.yaml",
        "-s",
        "rules",
        "-l.",
        "--pcap=lo",
        "--set=stats.interval=1",
    ];
    sensor.namespace.ip(&["link", "set", "lo", "up"]);
    sensor.start_daemon();
    sensor.start_standalone();
    repeat_until_problem(
        &sensor,
        &reported("syslog-only.pcap"),
        "AnalyzerDown",
        "counts none",
    );
}
