//! The archive of alert flows, and `export`.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};

use rustix::process::{Pid, Signal, kill_process};

use super::*;

/// The alerts do not say when their flows began, which may have been before the history.
const ARCHIVED: &str = r#""archived":"Partial""#;

impl Running {
    pub(super) fn terminate(mut self) {
        kill_process(Pid::from_child(&self.0), Signal::TERM).unwrap();
        assert!(self.0.wait().unwrap().success());
    }
}

impl Machine {
    fn archiving_only() -> Self {
        let machine = Self::new();
        let policy = fs::read_to_string(machine.path("policy.yaml")).unwrap();
        fs::write(machine.path("policy.yaml"), policy + "  createJobs: false\n").unwrap();
        machine
    }

    pub(super) fn with_own_daemon(&self) -> Command {
        let mut command = self.standalone();
        command.args(["--eve", "eve.json", "--history=8Mi"]);
        command
    }

    pub(super) fn printed(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap()
    }

    /// Fails unless the command has this exit code and prints these words. Returns all that it printed. A `~` stands
    /// for a space within an argument.
    #[track_caller]
    pub(super) fn export(&self, arguments: &str, code: i32, words: &str) -> String {
        let mut command = self.namespace.command(PROGRAM);
        command
            .env("XDG_STATE_HOME", self.path("state"))
            .args(["export", "-o", NEAR])
            .args(arguments.split_whitespace().map(|word| word.replace('~', " ")));
        let output = command.current_dir(self.root.path()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && text.contains(words),
            "{}: {text}",
            output.status
        );
        text
    }
}

#[test]
fn alert_just_before_shutdown_is_exported_without_a_daemon() {
    let machine = Machine::archiving_only();
    // As under sudo in a private home directory.
    chown(machine.root.path(), Some(USER), Some(USER)).unwrap();
    fs::set_permissions(machine.root.path(), PermissionsExt::from_mode(0o700)).unwrap();
    // Root's key is outside that directory.
    let key = tempfile::NamedTempFile::new().unwrap();
    fs::write(&key, [1; 32]).unwrap();
    let running = machine.start(machine.with_own_daemon().env("TRAWL_ARCHIVE_KEY", key.path()));
    machine.raise_alert(1);
    running.terminate();
    let listed = machine.export("--since 1h --list", 0, "udp 10.9.0.1:1 -> 10.9.0.2:53  rule 1");
    let id = &listed[..32];
    machine.export(&format!("--for {} --list", &id[..8]), 0, id);
    assert!(
        machine
            .printed()
            .contains(&format!(r#""event":"{id}",{ARCHIVED}"#))
    );
    assert_eq!(machine.files("", ".pcapng"), [""; 0]);
    machine.export(&format!("--for {id}"), 0, &format!("alert-{id}.pcapng"));
    machine.check_only_capture();
}

#[test]
fn repeated_export_never_replaces_a_file() {
    let machine = Machine::archiving_only();
    let running = machine.start(&mut machine.with_own_daemon());
    let sender = machine.namespace.sender(FAR);
    let send = |number| sender.send(&frame_from(1, number, 53)).unwrap();
    (0..5).for_each(send);
    machine.log_alert(1);
    machine.wait_printed(ARCHIVED);
    machine.wait_printed("ArchiveOnly");
    machine.export("--since 1h", 0, "the flow had not ended");
    machine.export("--since 1h", 0, "0 written, 1 kept");
    machine.export("--since 1h --to case", 0, "1 written");
    let contents = || {
        let entries = [NEAR, "case"].map(|name| fs::read_dir(machine.path(name)).unwrap());
        let paths = entries.into_iter().flatten().map(|entry| entry.unwrap().path());
        let exports = paths.filter(|path| path.to_string_lossy().contains(".pcapng"));
        Vec::from_iter(exports.map(|path| (fs::read(&path).unwrap(), path)))
    };
    let first = contents();
    let state = machine.path(NEAR).join(".state");
    let in_state = |script| {
        machine
            .namespace
            .shell(&format!("cd {}; {script}", state.display()))
    };
    in_state("cp -a archive shorter");

    (5..10).for_each(send);
    blocking::until_true("the rest of the flow", || {
        machine.export("--since 1h", 0, "").contains("packets 10")
    });
    machine.export("--since 1h --to case", 0, ".2.pcapng");
    machine.export("--since 1h --to case", 0, "0 written, 1 kept");
    let printed = machine.export("--since 1h", 0, "0 written, 1 kept");
    let edited = machine.files("", ".pcapng").into_iter();
    let edited = edited.filter(|path| printed.contains(path.rsplit('/').next().unwrap()));
    let [edited] = &Vec::from_iter(edited)[..] else {
        panic!("{printed}")
    };
    fs::write(edited, "edited").unwrap();
    machine.export("--since 1h", 0, "1 written");
    running.terminate();

    let before = contents();
    assert!(first.iter().all(|file| before.contains(file)));
    assert_eq!(fs::read(edited).unwrap(), b"edited");
    in_state("rm -r archive; mv shorter archive");
    machine.export("--since 1h", 4, "the archive no longer has all of it");
    assert_eq!(contents(), before);
}

#[test]
fn export_by_root_belongs_to_the_service_and_expires() {
    let machine = Machine::archiving_only();
    let (daemon, mut service) = machine.service();
    let running = machine.start(&mut service);
    machine.raise_alert(1);
    machine.wait_printed(ARCHIVED);
    machine.export("--since 1h", 0, "1 written");
    machine.check_only_capture();
    for file in ["", ".state/exports"]
        .map(|name| machine.files(name, ""))
        .concat()
    {
        let found = fs::metadata(&file).unwrap();
        let is_for_group = ["/records", "/tap.json", "/trawlctl.sock"]
            .iter()
            .any(|name| file.ends_with(name));
        let closed = if is_for_group { 0o07 } else { 0o77 };
        assert_eq!((found.uid(), found.mode() & closed), (USER, 0), "{file}");
    }
    let mut stranger = Command::new(service.get_program());
    stranger
        .args(["export", "--since=1h", "-o"])
        .arg(machine.path(NEAR));
    let refused = stranger.uid(USER - 1).output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("belongs to another user"));
    running.terminate();
    machine.export("--since 1h", 0, "packets 10");

    let path = machine.files(".state/exports", ".json").remove(0);
    let mut job: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    job["metadata"]["creationTimestamp"] =
        json!(Timestamp::now() - jiff::SignedDuration::from_hours(31 * 24));
    fs::write(path, job.to_string()).unwrap();
    let _running = machine.start(&mut service);
    machine.wait_printed("deleted after its retention");
    assert_eq!(
        [machine.files("", ".pcapng"), machine.files("", ".manifest.json")].concat(),
        [""; 0]
    );
    assert!(!machine.printed().contains("capturing"));
    drop(daemon);
    machine.export("--since 1h", 1, "the archive is unavailable");
}

#[test]
fn flows_are_archived_while_decisions_wait_for_the_disk() {
    let machine = Machine::new();
    let _running = machine.start(machine.with_own_daemon().env("TMPDIR", machine.root.path()));
    // Writing the position in the log blocks for ever.
    let partial = machine.path(NEAR).join(".state/cursor.partial");
    blocking::until_true("the pipe", || {
        Command::new("mkfifo").arg(&partial).status().unwrap().success()
    });
    machine.raise_alert(1);
    machine.wait_printed(ARCHIVED);
    let sender = machine.namespace.sender(FAR);
    for port in 2..=300 {
        sender.send(&frame_from(port, 0, 53)).unwrap();
        machine.log_alert(port);
    }
    blocking::until(
        "all flows",
        || machine.printed().matches(ARCHIVED).count(),
        |count| *count == 300,
    );
    assert!(machine.printed().matches(r#""decision""#).count() <= 1);
    machine.export("--since 1h", 0, "300 written");
    assert_eq!(machine.files("", ".pcapng").len(), 300);
}

#[test]
fn export_says_why_it_found_nothing() {
    let machine = Machine::archiving_only();
    machine.export("--since 1h", 1, "not an output directory");
    assert!(!machine.path(NEAR).exists());
    machine.export("", 2, "--for <ID>|--since <TIME>");
    machine.export("--for ../x", 2, "32 hex digits");
    machine.export("--since 01/02/2026", 2, "not a time");

    fs::write(machine.path("key"), [1; 32]).unwrap();
    let running = machine.start(machine.with_own_daemon().env("TRAWL_ARCHIVE_KEY", "key"));
    machine.export("--since 1h", 3, "has no alert since");
    machine.raise_alert(1);
    running.terminate();
    machine.export(&format!("--since {}", Timestamp::now()), 3, "has no alert since");
    machine.export(&format!("--for {:032x}", 7), 3, "has no alert 0000");
    machine.export("--since 1h", 0, "1 written");
    fs::write(machine.path("key"), [2; 32]).unwrap();
    machine.export("--since 1h", 1, "damaged or have another key");
    machine.check_only_capture();
}

#[test]
fn export_warns_of_a_flow_from_before_the_key() {
    let machine = Machine::new();
    trawl_fixtures::stored::copy("0.4.0/standalone", &machine.path(NEAR));
    let id = "fc15c8050bf20d7304b8dbb2988c19f4";
    machine.export(
        &format!("--for {id}"),
        4,
        "warning: the flow is not authenticated",
    );
    assert_eq!(machine.files("", &format!("{id}.pcapng")).len(), 1);
}

#[test]
fn export_names_missing_packets_and_damage() {
    let machine = Machine::archiving_only();
    let running = machine.start(&mut machine.with_own_daemon());
    machine.raise_alert(1);
    machine.wait_printed(ARCHIVED);
    machine.log_alert(2);
    machine.wait_printed(r#""archived":"Missing""#);
    running.terminate();
    let listed = machine.export("--since 1h --list", 0, "");
    let lines = Vec::from_iter(listed.lines().take(2));
    assert!(!lines[0].ends_with("(packets missing)") && lines[1].ends_with("(packets missing)"));

    // The first block has two pages.
    let archive = machine.path(NEAR).join(".state/archive");
    machine
        .namespace
        .shell(&format!("truncate -s 8200 {}/*/*.segment", archive.display()));
    machine.export("--since 1h", 4, "in a damaged or deleted file");
    machine.export(
        &format!("--for {}", &lines[1][..32]),
        1,
        "in a damaged or deleted file",
    );
}

#[test]
fn unusable_archive_gives_few_warnings() {
    let machine = Machine::archiving_only();
    let running = machine.start(
        machine
            .with_own_daemon()
            .env("TRAWL_ARCHIVE_DIR", "policy.yaml/archive"),
    );
    (1..=20).for_each(|port| machine.raise_alert(port));
    machine.wait_printed("NotStored");
    machine.wait_printed("ArchiveFailing since");
    running.terminate();
    assert!(machine.printed().matches("ArchiveFailing since").count() <= 3);
}

#[test]
fn export_warns_of_alerts_that_were_not_stored() {
    const MISSED: &str = "were missed";
    let machine = Machine::archiving_only();
    let running = machine.start(
        machine
            .with_own_daemon()
            .env("TRAWL_ARCHIVE_DIR", "policy.yaml/archive"),
    );
    machine.raise_alert(1);
    machine.wait_printed("NotStored");
    running.terminate();
    let (between, running) = (Timestamp::now(), machine.start(&mut machine.with_own_daemon()));
    machine.raise_alert(2);
    machine.wait_printed(ARCHIVED);
    running.terminate();
    machine.export("--since 1h --list", 4, MISSED);
    machine.export("--since 1h", 4, MISSED);
    machine.export(&format!("--for {:032x}", 7), 3, MISSED);
    let listed = machine.export(&format!("--since {between} --list"), 0, "");
    machine.export(&format!("--for {}", &listed[..32]), 0, "1 kept");
}

#[test]
fn restart_continues_a_capture_and_leaves_the_context_of_its_alert() {
    let machine = Machine::new();
    let policy = fs::read_to_string(machine.path("policy.yaml")).unwrap();
    fs::write(
        machine.path("policy.yaml"),
        policy.replace("duration: 2s", "duration: 12s"),
    )
    .unwrap();
    let send = |port| {
        machine
            .namespace
            .sender(FAR)
            .send(&frame_from(port, 99, 53))
            .unwrap();
    };
    let running = machine.start(&mut machine.with_own_daemon());
    blocking::until_true("the ring", || {
        machine.path(NEAR).join(".state/archive/flows").exists()
    });
    std::thread::sleep(std::time::Duration::from_secs(2));
    send(2);
    machine.raise_alert(1);
    machine.wait_printed(ARCHIVED);
    running.terminate();

    let running = machine.start(&mut machine.with_own_daemon());
    machine.wait_printed("-continued: capturing");
    send(3);
    machine.wait_printed("-continued: completed");
    let continued = machine.files("", "-continued.pcapng").remove(0);
    assert_eq!(numbers(continued.as_ref()).unwrap().numbers.last(), Some(&99));
    let printed = machine.export(
        "--since 1h --context",
        4,
        "packets 12, with 2 packets of other flows",
    );
    assert!(
        printed.contains("-context.pcapng") && printed.contains("export it again"),
        "{printed}"
    );
    running.terminate();
}

#[test]
fn alert_on_traffic_that_is_never_recorded_is_explained_and_raises_no_alarm() {
    const FILTER: &str = "udp port 1";
    let machine = Machine::new();
    let mut command = machine.with_own_daemon();
    let running = machine.start(command.args(["--never-record", FILTER]));
    machine.raise_alert(1);
    machine.wait_printed(r#""archived":"NeverRecorded""#);
    machine.wait_printed("NeverRecorded: the tap does not record");
    let manifest = fs::read(machine.files("", ".manifest.json").remove(0)).unwrap();
    let manifest = Manifest::from_json(&manifest).unwrap();
    assert_eq!(
        (manifest.packet_count, &*manifest.never_record[0].filter),
        (0, FILTER)
    );
    machine.raise_alert(2);
    machine.wait_printed(ARCHIVED);
    std::thread::sleep(std::time::Duration::from_secs(2));
    let status = Command::new(PROGRAM)
        .args(["status", "-o"])
        .arg(machine.path(NEAR))
        .output();
    let status = String::from_utf8(status.unwrap().stdout).unwrap();
    assert!(status.contains("flow history on disk: back to"), "{status}");
    assert!(status.contains("not recorded: 50.0% of the packets"), "{status}");
    assert!(
        !status.contains("CapturesIncomplete") && !status.contains("ArchiveFailing"),
        "{status}"
    );
    running.terminate();
    machine.export(
        "--since 1h",
        0,
        "1 written, 0 kept, 0 failed, 0 with a warning, 1 never recorded",
    );
    let listed = machine.export("--since 1h --list", 0, "");
    let excluded = format!("--for {}", &listed[..32]);
    machine.export(&excluded, 1, "its traffic is never recorded");
    machine.export(
        &format!("{excluded} --context"),
        4,
        "packets 10, with 10 packets of other flows",
    );
}

#[test]
fn ambiguous_never_record_is_refused_unless_an_older_release_ran_with_it() {
    let machine = Machine::new();
    let command = |filter| {
        let mut command = machine.with_own_daemon();
        command
            .current_dir(machine.path(""))
            .args(["--never-record", filter]);
        command
    };
    let assert_refused = |filter| {
        let output = command(filter).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && printed.contains("write `port 1`"),
            "{printed}"
        );
    };
    assert_refused("src port 1");
    machine.start(&mut command("vlan 30\nor vlan 40\n")).terminate();
    assert_refused("src port 1");

    fs::remove_file(machine.path(NEAR).join(".state/never-record")).unwrap();
    for _restart in 0..2 {
        let running = machine.start(&mut command("src port 1"));
        blocking::until_true("the status has the problem", || {
            let status = Command::new(PROGRAM)
                .args(["status", "-o"])
                .arg(machine.path(NEAR))
                .output();
            String::from_utf8_lossy(&status.unwrap().stdout).contains("NeverRecordUnclear")
        });
        running.terminate();
    }
    assert_refused("dst port 1");
}

#[test]
fn flow_is_exported_to_another_directory_after_its_interface_was_renamed() {
    let machine = Machine::archiving_only();
    let running = machine.start(&mut machine.with_own_daemon());
    machine.raise_alert(1);
    machine.wait_printed("ArchiveOnly");
    running.terminate();
    machine.namespace.shell(&format!(
        "ip link set {NEAR} down; ip link set {NEAR} name renamed0 up"
    ));
    let mut renamed = machine.namespace.command(PROGRAM);
    renamed.args([
        "-f",
        "policy.yaml",
        "-i",
        "renamed0",
        "--eve",
        "eve.json",
        "-o",
        NEAR,
        "--history=8Mi",
    ]);
    let running = machine.start(&mut renamed);
    blocking::until_true("the status has the archive", || {
        let status = machine
            .namespace
            .command(PROGRAM)
            .current_dir(machine.root.path())
            .args(["status", "-o", NEAR])
            .output();
        String::from_utf8_lossy(&status.unwrap().stdout).contains("archive: back to")
    });
    running.terminate();
    machine.export("--since 1h --to no/parent", 1, "--to no/parent: No such file");
    machine.export("--since 1h --to elsewhere", 0, "1 written");
    assert_eq!(machine.files("", ".pcapng"), [""; 0]);
    let names = fs::read_dir(machine.path("elsewhere"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    assert_eq!(
        names
            .filter(|name| name.to_string_lossy().contains(".pcapng"))
            .count(),
        2
    );
    machine.export(
        &format!("--for {}", "0".repeat(32)),
        3,
        &format!("renamed0 and {NEAR}"),
    );
}
