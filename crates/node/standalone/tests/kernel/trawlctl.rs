//! `trawlctl --local` with a running and a stopped sensor.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::net::UnixStream;

use super::*;

/// The groups `nogroup` and `users` of Debian.
const ANALYSTS: u32 = 65534;
const OTHERS: u32 = 100;

impl Machine {
    /// A `~` stands for a space within an argument.
    pub(super) fn trawlctl_command(&self, program: &Path, arguments: &str) -> Command {
        let mut command = Command::new(program);
        command
            .arg(format!("--local={NEAR}"))
            .args(arguments.split_whitespace().map(|word| word.replace('~', " ")))
            .env("XDG_STATE_HOME", self.path("state"))
            .current_dir(self.root.path());
        command
    }

    fn run_trawlctl(&self, arguments: &str) -> (i32, String) {
        outcome(&mut self.trawlctl_command(&Path::new(PROGRAM).with_file_name("trawlctl"), arguments))
    }

    /// Fails unless the command has this exit code and prints these words. Returns all that it printed.
    #[track_caller]
    pub(super) fn trawlctl(&self, arguments: &str, code: i32, words: &str) -> String {
        let (found, text) = self.run_trawlctl(arguments);
        assert!(
            found == code && text.contains(words),
            "{arguments}: {found}: {text}"
        );
        text
    }

    pub(super) fn wait_for_trawlctl(&self, arguments: &str, words: &str) -> String {
        blocking::until(
            words,
            || self.run_trawlctl(arguments).1,
            |text| text.contains(words),
        )
    }

    /// Logs an alert on the flow of `raise_alert(1)`, with these fields replaced.
    fn log(&self, fields: &Value) {
        let mut line = json!({
            "timestamp": Timestamp::now(), "event_type": "alert", "proto": "UDP",
            "src_ip": "10.9.0.1", "src_port": 1, "dest_ip": "10.9.0.2", "dest_port": 53,
        });
        json_patch::merge(&mut line, fields);
        let mut log = File::options().append(true).open(self.path("eve.json")).unwrap();
        log.write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    fn connect(&self) -> UnixStream {
        UnixStream::connect(self.path(NEAR).join("trawlctl.sock")).unwrap()
    }

    fn ask(&self, request: &str) -> String {
        let (mut stream, mut answer) = (self.connect(), String::new());
        writeln!(stream, "{request}").unwrap();
        BufReader::new(stream).read_line(&mut answer).unwrap();
        answer
    }

    fn numbers_in(&self, file: &str) -> Vec<u64> {
        numbers(&self.path(file)).unwrap().numbers
    }
}

fn outcome(command: &mut Command) -> (i32, String) {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().unwrap(), text)
}

#[test]
fn captures_are_listed_created_downloaded_and_deleted() {
    let machine = Machine::new();
    let running = machine.start(&mut machine.with_own_daemon());
    machine.trawlctl("capture list", 0, "No captures on this machine");
    let before = Timestamp::now();
    machine.raise_alert(1);
    machine.wait_printed("completed");
    let listed = machine.trawlctl(
        &format!("capture list --tap {NEAR} --phase Completed -o name"),
        0,
        "/auto-",
    );
    let name = listed.trim().rsplit('/').next().unwrap();
    machine.trawlctl(
        &format!("capture download {name} -o policy.pcapng"),
        0,
        "signature verified",
    );
    machine.trawlctl(&format!("capture verify policy.pcapng --job {name}"), 0, "");
    machine.trawlctl("policy list", 0, "on-severe-alert");

    let create = format!("capture create --tap {NEAR} --filter udp~port~53");
    let period = format!("{create} --from {before} --to {}", Timestamp::now());
    machine.trawlctl(&format!("{period} past --download past.pcapng"), 0, "Completed");
    for file in ["policy.pcapng", "past.pcapng"] {
        assert_eq!(machine.numbers_in(file), Vec::from_iter(0..10));
    }
    machine.trawlctl("capture follow past", 0, "10.9.0.1:1");
    machine.trawlctl("capture list -o wide", 0, "root");

    machine.trawlctl(&format!("{create} --duration 1h live"), 0, "created");
    machine.trawlctl("capture delete live --yes", 1, "still running");
    for (flags, words) in [
        ("past", "exists already"),
        ("../past", "metadata.name"),
        ("--node other", "the only node"),
        ("--retention 31d", "retention"),
        ("--duration 2h", "spec.duration"),
    ] {
        machine.trawlctl(&format!("{create} {flags}"), 1, words);
    }
    machine.trawlctl(
        "capture create --tap other",
        1,
        "there is no tap \"other\" on this machine",
    );
    machine.trawlctl("capture legal-hold past --lift", 2, "needs a cluster");

    let keep = |spec| {
        machine.ask(&json!({"request": "patchJob", "name": "past", "patch": {"spec": spec}}).to_string())
    };
    assert!(keep(json!({"filter": "tcp"})).contains("is immutable"));
    keep(json!({"retention": "2d"}));
    machine.trawlctl("capture describe past -o json", 0, r#""retention": "2d""#);

    machine.trawlctl("capture delete past --yes --wait", 0, "removed");
    assert!(!machine.path(NEAR).join("past.pcapng").exists());
    fs::write(machine.path(NEAR).join(format!("{name}.pcapng")), "damaged").unwrap();
    machine.trawlctl(
        &format!("capture download {name} -o damaged.pcapng"),
        1,
        "is not the capture",
    );
    fs::remove_file(machine.path(NEAR).join(format!("{name}.pcapng"))).unwrap();
    machine.trawlctl(&format!("capture describe {name}"), 0, "was removed or damaged");

    running.terminate();
    machine.trawlctl("capture list", 1, "is not running");
    machine.trawlctl(&create, 1, "is not running");
    machine.trawlctl("doctor", 1, "is not running");
}

#[test]
fn mute_hides_alerts_and_survives_a_restart() {
    let machine = Machine::new();
    let running = machine.start(&mut machine.with_own_daemon());
    machine.trawlctl(
        &format!("tap mute {NEAR} 1 --duration 1h --reason scanner"),
        0,
        "mutes",
    );
    machine.trawlctl(
        "tap mute other 1 --duration 1h --reason scanner",
        1,
        "there is no tap",
    );
    running.terminate();
    let _running = machine.start(&mut machine.with_own_daemon());
    let described = machine.trawlctl(&format!("tap describe {NEAR}"), 0, "scanner");
    assert!(described.contains("root"), "{described}");
    machine.raise_alert(1);
    machine.log(&json!({"src_port": 2, "alert": {"signature_id": 2, "severity": 1, "category": ""}}));
    machine.wait_printed("completed");
    let jobs = machine.trawlctl("capture list -o json", 0, r#""ruleID": 2"#);
    assert!(!jobs.contains(r#""ruleID": 1"#), "{jobs}");
    machine.trawlctl(&format!("tap unmute {NEAR} 1"), 0, "no longer mutes");
    machine.raise_alert(3);
    machine.wait_printed(r#""rule_id":1,"#);
}

#[test]
fn bad_requests_are_refused_and_stop_nothing() {
    let machine = Machine::new();
    let _running = machine.start(&mut machine.with_own_daemon());
    let _silent = machine.connect();
    let file = json!({"request": "file", "name": "../.state/source", "part": "capture", "partial": true});
    let mute = json!({"op": "add", "path": "/spec/analyzers/suricata/mutes", "value": [{"ruleID": 1, "network": "any\n"}]});
    for (request, words) in [
        ("not JSON".to_owned(), "cannot read the request"),
        (
            json!({"request": "ofLaterVersion"}).to_string(),
            "trawlctl of its version",
        ),
        (
            json!({"request": "createJob", "job": 7}).to_string(),
            "invalid type",
        ),
        (
            json!({"request": "patchTap", "name": NEAR, "patch": [mute]}).to_string(),
            "mutes[0].network",
        ),
        (file.to_string(), "there is no capture"),
    ] {
        let answer = machine.ask(&request);
        assert!(answer.contains(words), "{answer}");
    }
    machine.trawlctl("tap list", 0, NEAR);
}

#[test]
fn group_of_the_directory_grants_access() {
    let machine = Machine::new();
    let (_daemon, mut command) = machine.service();
    fs::create_dir(machine.path(NEAR)).unwrap();
    chown(machine.path(NEAR), Some(USER), Some(ANALYSTS)).unwrap();
    fs::set_permissions(machine.path(NEAR), PermissionsExt::from_mode(0o2750)).unwrap();
    let running = machine.start(&mut command);
    let program = machine.path("trawlctl");
    let copied = Command::new("cp")
        .arg(Path::new(PROGRAM).with_file_name("trawlctl"))
        .arg(&program)
        .status();
    assert!(copied.unwrap().success());
    let as_member_of = |group, arguments: &str| {
        outcome(
            machine
                .trawlctl_command(&program, arguments)
                .uid(65534)
                .gid(group),
        )
    };

    machine.raise_alert(1);
    let create = format!("capture create --tap {NEAR} --from -1m --duration 1s --download own.pcapng");
    let (code, text) = as_member_of(ANALYSTS, &create);
    assert_eq!(code, 0, "{text}");
    assert_eq!(machine.numbers_in("own.pcapng"), Vec::from_iter(0..10));
    machine.trawlctl("capture list -o wide", 0, "nobody");
    for arguments in ["alerts", "capture list", "ui"] {
        let (code, text) = as_member_of(OTHERS, arguments);
        assert!(code == 1 && text.contains("not in the group nogroup"), "{text}");
    }
    let finds_alert = || as_member_of(ANALYSTS, "alerts").1.contains("10.9.0.1:1 ");
    blocking::until_true("the alert", finds_alert);
    running.terminate();
    assert!(finds_alert());
}

#[test]
fn period_that_no_store_has_is_reported_as_not_recorded() {
    let machine = Machine::new();
    let running = machine.start(&mut machine.with_own_daemon());
    machine.raise_alert(1);
    let create = format!("capture create --tap {NEAR} --from -3h --to -170m old --download old.pcapng");
    for (_, text) in [&create, "capture describe old"].map(|command| machine.run_trawlctl(command)) {
        assert!(text.contains("does not cover any of the"), "{text}");
        assert!(
            !text.contains("a part of") && !text.contains("the first"),
            "{text}"
        );
        println!("{text}");
    }
    running.terminate();
}

#[test]
fn alert_leads_to_a_verified_handover() {
    let machine = Machine::new();
    let policy = fs::read_to_string(machine.path("policy.yaml")).unwrap();
    fs::write(machine.path("policy.yaml"), policy + "  createJobs: false\n").unwrap();
    let running = machine.start(&mut machine.with_own_daemon());
    machine.raise_alert(1);
    let listed = machine.wait_for_trawlctl("alerts", " partial ");
    let row = listed.lines().find(|line| line.contains(" partial ")).unwrap();
    let id = row.split_whitespace().find(|word| word.len() == 32).unwrap();
    machine.trawlctl(&format!("timeline {id}"), 0, id);
    machine.wait_for_trawlctl(&format!("search --id {id}"), "on-severe-alert");
    machine.trawlctl(&format!("capture follow {id}"), 0, "10.9.0.1:1");
    machine.trawlctl(
        &format!("capture create --for {id} --download flow.pcapng"),
        0,
        "signature verified",
    );
    assert_eq!(machine.numbers_in("flow.pcapng"), Vec::from_iter(0..10));
    machine.trawlctl(
        &format!("capture handover {id} -o incident.tar"),
        0,
        "incident.tar: written",
    );
    let key = fs::read_to_string(machine.path(NEAR).join("public-key")).unwrap();
    machine.trawlctl(
        &format!("capture verify incident.tar --manifest-key={key}"),
        0,
        "",
    );

    running.terminate();
    let listed = machine.trawlctl("alerts", 0, id);
    assert!(listed.contains("is not running"), "{listed}");
    machine.trawlctl(
        &format!("capture handover {id} -o again.tar"),
        1,
        "is not running",
    );
    assert!(!machine.path("again.tar").exists());

    // The archive outlasts the records. The log no longer has the alert either.
    fs::remove_dir_all(machine.path(NEAR).join("records")).unwrap();
    fs::write(machine.path("eve.json"), "").unwrap();
    let _running = machine.start(&mut machine.with_own_daemon());
    machine.wait_for_trawlctl("alerts", id);
    machine.trawlctl(
        &format!("capture handover {id} -o again.tar"),
        0,
        "again.tar: written",
    );
}

#[test]
fn handover_of_several_alerts_has_nothing_of_the_excluded_flow() {
    const PRIVATE_PORT: u16 = 44_444;
    let machine = Machine::new();
    let running = machine.start(&mut machine.with_own_daemon());
    blocking::until_true("the ring", || {
        machine.path(NEAR).join(".state/archive/flows").exists()
    });
    std::thread::sleep(std::time::Duration::from_secs(2));
    let sender = machine.namespace.sender(FAR);
    for (port, number) in [(PRIVATE_PORT, 77), (7, 88)] {
        sender.send(&frame_from(port, number, 53)).unwrap();
    }
    machine.raise_alert(1);
    machine.raise_alert(2);
    let rule = r#"alert udp any any -> any 53 (msg:"private"; sid:9;)"#;
    machine
        .log(&json!({"src_port": PRIVATE_PORT, "alert": {"signature_id": 9, "severity": 3, "rule": rule}}));
    machine.wait_printed("completed");
    let listed = machine.wait_for_trawlctl("alerts -o json", "private");
    let records = Vec::from_iter(
        listed
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok()),
    );
    let [first, second, private] = [1, 2, PRIVATE_PORT].map(|port| {
        let record = records
            .iter()
            .find(|record| record["flow"]["source"]["port"] == port);
        &record.unwrap()["id"].as_str().unwrap()[..8]
    });
    // This name looks like the start of an ID.
    let create = format!("capture create --tap {NEAR} --from 1m --duration 1s --wait");
    machine.trawlctl(&format!("{create} deadbeef --filter port~7"), 0, "Completed");
    machine.trawlctl(&format!("{create} everything"), 0, "Completed");
    machine.trawlctl("capture follow deadbeef", 0, "10.9.0.1:7");
    machine.trawlctl(&format!("capture follow {second}"), 0, "10.9.0.1:2");
    machine.trawlctl(&format!("capture create --for {second} --wait"), 0, "Completed");

    fs::write(machine.path("notes.md"), "Call <me>\r\n").unwrap();
    let hand_over = |items: &str, code, words| {
        let flags = format!("--exclude port~{PRIVATE_PORT} --note notes.md -o incident.tar");
        machine.trawlctl(&format!("capture handover {items} {flags}"), code, words)
    };
    hand_over(&format!("{first} {private}"), 2, "itself");
    hand_over(
        &format!("{first} everything"),
        1,
        "a signed capture cannot be changed",
    );
    assert!(!machine.path("incident.tar").exists());
    hand_over(&format!("{first} {second} deadbeef"), 0, "2 packets and 1 record");
    running.terminate();

    let key = fs::read_to_string(machine.path(NEAR).join("public-key")).unwrap();
    let verify = format!("capture verify incident.tar --manifest-key={key}");
    let verified = machine.trawlctl(&verify, 0, "each of the 3 captures");
    assert!(
        verified.contains("leaves out the flows that match \"port 44444\": 1 packet"),
        "{verified}"
    );
    let mut tar = Command::new("tar");
    let unpack = tar.args(["-xf", "incident.tar", "--strip-components=1"]);
    assert!(
        unpack
            .current_dir(machine.root.path())
            .status()
            .unwrap()
            .success()
    );
    for file in ["capture.pcapng", "capture-2.pcapng", "capture-3.pcapng"] {
        let numbers = machine.numbers_in(file);
        assert!(
            numbers.contains(&88) && !numbers.contains(&77),
            "{file}: {numbers:?}"
        );
    }
    let text = |file| fs::read_to_string(machine.path(file)).unwrap();
    for file in [
        "README.txt",
        "report.html",
        "timeline.txt",
        "records.jsonl",
        "alerts.rules",
    ] {
        let text = text(file);
        let has_flow = text.contains(":44444") || text.contains("sid:9") || text.contains(private);
        assert!(!has_flow && text.len() > 9, "{file}: {text}");
    }
    for (file, words) in [
        ("README.txt", "Call <me>\n"),
        ("report.html", "Call &lt;me&gt;"),
        ("report.html", "What matched"),
    ] {
        assert!(
            text(file).contains(words) && text(file).contains("has left out the flows"),
            "{file}"
        );
    }
    // Both contexts and the third capture have this datagram.
    let opened = [
        "search --file incident.tar --port 7 --type connection -o json",
        &format!("capture follow {second} --file incident.tar"),
    ];
    let [found, transcript] = opened.map(|arguments| {
        let mut command = Command::new(Path::new(PROGRAM).with_file_name("trawlctl"));
        command
            .args(arguments.split(' '))
            .env("XDG_CACHE_HOME", machine.path("cache"));
        outcome(command.current_dir(machine.root.path())).1
    });
    assert!(found.contains("\"source_packets\":1,"), "{found}");
    assert!(transcript.contains("10.9.0.1:2,"), "{transcript}");
}

#[test]
fn without_a_kubeconfig_all_services_are_used() {
    let [first, second] = [Machine::new(), Machine::new()];
    let _first = first.start(&mut first.with_own_daemon());
    let mut command = second.namespace.command(PROGRAM);
    command.args([
        "-f",
        "policy.yaml",
        "-i",
        FAR,
        "-o",
        FAR,
        "--eve",
        "eve.json",
        "--history=8Mi",
    ]);
    let running = second.start(&mut command);
    let trawlctl = |arguments: &str| {
        let script = format!(
            "mount -t tmpfs tmpfs /var/lib && mkdir /var/lib/trawl && ln -s {} {} /var/lib/trawl && exec {} {arguments}",
            first.path(NEAR).display(),
            second.path(FAR).display(),
            Path::new(PROGRAM).with_file_name("trawlctl").display()
        );
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", &script])
            .current_dir(first.root.path());
        outcome(command.env_remove("KUBECONFIG").env("HOME", first.root.path())).1
    };
    for (machine, tap) in [(&first, NEAR), (&second, FAR)] {
        machine.raise_alert(1);
        let created = trawlctl(&format!(
            "capture create --tap {tap} --duration 1s of-{tap} --download {tap}.pcapng"
        ));
        assert!(created.contains("signature verified"), "{created}");
    }
    let has_both = |text: &String| [NEAR, FAR].iter().all(|tap| text.contains(&format!(" {tap}/")));
    blocking::until("the alerts of both", || trawlctl("alerts"), has_both);

    running.terminate();
    let listed = trawlctl("capture list");
    assert!(
        listed.contains(&format!("of-{NEAR}")) && listed.contains(&format!("{FAR} is not running")),
        "{listed}"
    );
    fs::create_dir(first.path(".kube")).unwrap();
    fs::write(first.path(".kube/config"), "[").unwrap();
    assert!(trawlctl("capture list").contains("no usable kubeconfig"));
    assert!(trawlctl("--local capture list").contains(&format!("of-{NEAR}")));
}
