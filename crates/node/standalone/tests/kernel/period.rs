//! `export --filter`: the stored packets of a period.

use std::time::Duration;

use super::*;

const EXAMPLE: &str = include_str!("../../../../../deploy/samples/capturepolicy-categories.yaml");
const OTHER_VICTIM: &str = "--filter src~10.9.0.12";

impl Machine {
    /// Starts the command, and waits until the flow history is being written to disk.
    fn start_storing(&self, command: &mut Command) -> Running {
        let running = self.start(command);
        blocking::until_true("the flow history on disk", || {
            self.status_text().contains("flow history on disk: back to")
        });
        running
    }

    fn daemon_without_tap(&self) -> Running {
        let (daemon, _) = self.service();
        blocking::until_true("the daemon", || {
            std::os::unix::net::UnixStream::connect(self.path("captured.sock")).is_ok()
        });
        daemon
    }

    /// Exports a period that reaches before all stores. Checks the file's signature, and returns its frames' numbers.
    fn fetch(&self, arguments: &str) -> Vec<u64> {
        let printed = self.export(arguments, 4, "warning: the history did not reach back further");
        let file = printed.split_whitespace().find(|word| word.ends_with(".pcapng"));
        let file = self.path(file.unwrap());
        let verified = Command::new(Path::new(PROGRAM).with_file_name("trawlctl"))
            .args(["capture", "verify"])
            .arg(&file)
            .env("XDG_STATE_HOME", self.path("state"))
            .env("KUBECONFIG", self.path("none"))
            .output()
            .unwrap();
        assert!(verified.status.success(), "{verified:?}");
        numbers(&file).unwrap().numbers
    }
}

/// Returns a time that lies clearly between the frames before and after the call.
fn time_between_frames() -> Timestamp {
    std::thread::sleep(Duration::from_millis(100));
    let time = Timestamp::now();
    std::thread::sleep(Duration::from_millis(100));
    time
}

#[test]
fn packets_without_an_alert_are_fetched_after_a_restart() {
    let machine = Machine::with_policy(&format!("{EXAMPLE}  createJobs: false\n"));
    let running = machine.start_storing(&mut machine.with_own_daemon());
    machine.send_from(11, 100..110);
    machine.log_alert_on(11, 1);
    machine.send_from(12, 0..5);
    let middle = time_between_frames();
    machine.send_from(12, 5..10);
    let check = || {
        assert_eq!(
            machine.fetch(&format!("{OTHER_VICTIM} --since 30d")),
            Vec::from_iter(0..10)
        );
        let first_half = format!("{OTHER_VICTIM} --since 10m --until {middle}");
        assert_eq!(machine.fetch(&first_half), Vec::from_iter(0..5));
    };
    time_between_frames();
    check();
    running.terminate();
    std::thread::scope(|scope| [scope.spawn(check), scope.spawn(check)].map(drop));
    let _running = machine.start(&mut machine.with_own_daemon());
    check();
    assert_eq!(machine.files("", ".pcapng").len(), 8);

    let source: Value =
        serde_json::from_slice(&fs::read(machine.path(NEAR).join(".state/source.json")).unwrap()).unwrap();
    let recorded = (machine.namespace.command(
        Path::new(PROGRAM)
            .with_file_name("trawl-captured")
            .to_str()
            .unwrap(),
    ))
    .args([
        "record",
        "-i",
        NEAR,
        "--pre=10m",
        "--duration=1s",
        "-f",
        "src 10.9.0.12",
        "--socket",
    ])
    .arg(source["socket"].as_str().unwrap())
    .arg("-o")
    .arg(machine.path("record.pcapng"))
    .output()
    .unwrap();
    assert!(
        String::from_utf8_lossy(&recorded.stdout).contains("ONLY THE STARTS OF FLOWS"),
        "{recorded:?}"
    );
    assert_eq!(
        numbers(&machine.path("record.pcapng")).unwrap().numbers,
        Vec::from_iter(0..10)
    );
}

#[test]
fn archived_bulk_and_flow_starts_are_in_one_file_once() {
    const BULK: u64 = 1000;
    let machine = Machine::with_policy(&format!("{EXAMPLE}  createJobs: false\n"));
    let (daemon, mut service) = machine.service();
    let running = machine.start_storing(&mut service);
    machine.send_from(11, 0..10);
    machine.log_alert_on(11, 1);
    machine.wait_printed(r#""archived":"#);
    for first in (10..BULK).step_by(99) {
        machine.send_from(11, first..first + 99);
        std::thread::sleep(Duration::from_millis(10));
    }
    machine.send_from(12, BULK..BULK + 10);
    time_between_frames();
    running.terminate();
    daemon.terminate();

    let _daemon = machine.daemon_without_tap();
    let printed = machine.export("--filter udp --since 1h", 4, "at most the starts of flows");
    let file = machine.files("", ".pcapng").remove(0);
    assert_eq!(
        numbers(file.as_ref()).unwrap().numbers,
        Vec::from_iter(0..BULK + 10),
        "{printed}"
    );
}

#[test]
fn unreadable_store_does_not_pass_for_an_empty_one() {
    let machine = Machine::with_policy(EXAMPLE);
    let (daemon, mut service) = machine.service();
    machine.start_storing(&mut service).terminate();
    daemon.terminate();
    let flows = machine.path("archive/flows");
    fs::remove_dir_all(&flows).unwrap();
    fs::write(&flows, "").unwrap();

    let _daemon = machine.daemon_without_tap();
    machine.export("--filter udp --since 1h", 1, "a store could not be searched");
}

#[test]
fn period_without_packets_says_why_and_leaves_no_file() {
    let machine = Machine::with_policy(&format!(
        "{EXAMPLE}  archiveFlows: false\n  flowHistoryOnDisk: false\n"
    ));
    let running = machine.start(machine.with_own_daemon().arg("--never-record=host 10.9.0.12"));
    machine.send_from(12, 0..10);
    for (arguments, code, words) in [
        ("--filter udp --since 2999-01-01T00:00:00Z", 2, "a past time"),
        (
            "--filter udp --since 1h --until 2999-01-01T00:00:00Z",
            2,
            "a past time",
        ),
        (
            "--filter udp --since 1h --until 2h",
            2,
            "--until must be later than --since",
        ),
        ("--filter udp --since 31d", 2, "1s to 30d"),
        ("--filter udp~and --since 1h", 2, "--filter"),
        ("--filter udp", 2, "--since"),
        ("--filter udp --since 1h --list", 2, "--list"),
        ("--since 2h --until 1h", 2, "--filter"),
        ("--filter udp --since 90d --until 89d", 1, "no history of"),
        (
            "--filter tcp --since 1h",
            3,
            "that matches 'tcp'; no file was written",
        ),
        ("--filter src~10.9.0.12 --since 1h", 3, "its neverRecord filter"),
    ] {
        machine.export(arguments, code, words);
    }
    running.terminate();
    machine.export("--filter udp --since 1h", 1, "no history of");
    assert_eq!(machine.files("", ".pcapng"), [""; 0]);
}
