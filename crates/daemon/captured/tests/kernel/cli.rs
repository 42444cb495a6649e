//! The commands for one machine without a cluster: record, watch, check.

use std::io::{BufRead, BufReader};
use std::process::Output;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::*;

fn cli(host: &TestHost, arguments: &[&str]) -> Output {
    let mut command = host.command(PROGRAM);
    command.args(arguments).output().unwrap()
}

fn text_of(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn recording_by_the_daemon_includes_its_history() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let far = host.sender(FAR);
        for i in 0..500 {
            far.send(&frame(i, 53, 200)).unwrap();
        }
        wait_for_frames(&client, 500).await;
        let arguments = ["--pre", "1m", "--duration", "1s", "--filter", "udp", "-o", "f"];
        let recording = Recording::start(&host, &arguments);
        recording.wait_for("records into f");
        wait_for(&client, "it has begun", |s| s.active_captures == 1).await;
        for i in 500..600 {
            far.send(&frame(i, 53, 200)).unwrap();
        }
        let (code, printed) = recording.finish();
        assert_eq!(code, Some(0), "{printed}");
        let numbers: Vec<_> = packets_of(&host.path("f")).iter().map(number_of).collect();
        assert!(
            numbers.iter().copied().eq(0..600),
            "{} packets: {printed}",
            numbers.len()
        );
        assert!(
            printed.contains("before the trigger, not 60.0 s")
                && printed.contains("the daemon attached the interface only then"),
            "{printed}"
        );
        assert!(
            printed.contains("seen 600 = matched 600 + filtered 0"),
            "{printed}"
        );
    }
}

#[test]
fn waiting_recording_includes_packets_before_the_trigger() {
    use std::io::Write;
    for (arguments, key) in [(&[][..], false), (&["--exclusive"], true)] {
        let host = TestHost::new();
        let base = ["--pre", "30s", "--wait", "--duration", "3s", "-o", "f"];
        let mut recording = Recording::start(&host, &[arguments, &base].concat());
        recording.wait_for("waiting for the trigger");
        let far = host.sender(FAR);
        for i in 0..200 {
            far.send(&frame(i, 53, 200)).unwrap();
        }
        std::thread::sleep(Duration::from_millis(500));
        assert_eq!(
            std::fs::metadata(host.path("f")).unwrap().len(),
            0,
            "nothing is written before"
        );
        if key {
            recording.child.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
        } else {
            recording.signal(Signal::USR1);
        }
        recording.wait_for("recording near0");
        for i in 200..250 {
            far.send(&frame(i, 53, 200)).unwrap();
        }
        let (code, printed) = recording.finish();
        assert!(printed.contains("start the recording earlier"), "{printed}");
        assert_eq!(code, Some(0), "{printed}");
        let numbers: Vec<_> = packets_of(&host.path("f")).iter().map(number_of).collect();
        assert!(
            numbers.iter().copied().eq(0..250),
            "{} packets: {printed}",
            numbers.len()
        );
        assert!(printed.contains("before the trigger, not 30.0 s"), "{printed}");
    }
}

#[test]
fn recording_without_wait_fills_its_history_first() {
    let host = TestHost::new();
    let recording = Recording::start(
        &host,
        &["--node", "--pre", "2s", "--duration", "500ms", "-o", "f"],
    );
    recording.wait_for("the recording begins in 2.0 s");
    // The two seconds begin when this has been printed, not before.
    std::thread::sleep(Duration::from_millis(500));
    host.sender(FAR).send(&frame(1, 53, 200)).unwrap();
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(0), "{printed}");
    assert_eq!(packets_of(&host.path("f")).len(), 1, "{printed}");
    assert!(
        printed.contains("begins 2.0 s before the trigger, as requested"),
        "{printed}"
    );
}

#[test]
fn recording_interrupted_before_its_trigger_leaves_no_file() {
    let host = TestHost::new();
    let recording = Recording::start(&host, &["--node", "--wait", "-o", "f"]);
    recording.wait_for("waiting for the trigger");
    recording.signal(Signal::INT);
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("nothing was recorded"), "{printed}");
    assert!(!host.path("f").exists());
}

#[test]
fn ignores_daemon_in_another_network_namespace() {
    let (host, elsewhere) = (TestHost::new(), TestHost::new());
    let _daemon = elsewhere.daemon();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _attachment = runtime.block_on(attach(&elsewhere.client(), node(NEAR)));
    let mut command = host.command(PROGRAM);
    command.args([
        "record",
        "--interface",
        NEAR,
        "--node",
        "--duration",
        "300ms",
        "-o",
        "f",
    ]);
    command.arg("--socket").arg(elsewhere.socket());
    let (code, printed) = Recording::spawn(&host, command).finish();
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("recording near0 (af-packet)"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn watching_shows_what_arrives_line_by_line_and_as_json() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let socket = host.socket();
    let socket = socket.to_str().unwrap();
    let nothing = cli(&host, &["watch", "--for", "1500ms", "--socket", socket]);
    assert!(
        text_of(&nothing).contains("nothing is attached"),
        "{}",
        text_of(&nothing)
    );
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _traffic = Traffic::start(&host, 1000);
    let output = cli(&host, &["watch", "--for", "2500ms", "--socket", socket]);
    assert!(output.status.success(), "{}", text_of(&output));
    let text = text_of(&output);
    assert!(
        text.contains("near0  copy  ") && text.contains("packets/s"),
        "{text}"
    );
    assert!(text.contains("lost: ring 0"), "{text}");
    for arguments in [
        &["--socket", socket][..],
        &["--interface", NEAR, "--socket", socket],
        // The daemon has not attached this one, so the command opens it.
        &["--interface", FAR, "--node", "--socket", socket],
    ] {
        let output = cli(
            &host,
            &[&["watch", "--json", "--for", "3500ms"], arguments].concat(),
        );
        assert!(output.status.success(), "{}", text_of(&output));
        let lines = String::from_utf8(output.stdout).unwrap();
        let rows: Vec<Value> = lines.lines().map(|l| serde_json::from_str(l).unwrap()).collect();
        assert!((2..=4).contains(&rows.len()), "{lines}");
        let row = rows.last().unwrap();
        // Beside other tests, a single second can go without traffic.
        let mut rates = rows.iter().filter_map(|row| row["packetsPerSecond"].as_u64());
        assert!(rates.any(|rate| (300..3000).contains(&rate)), "{lines}");
        assert!(row["historySeconds"].as_f64().unwrap() > 0.5, "{row}");
        assert!(row["counters"]["packets"].as_u64().unwrap() > 500, "{row}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watching_goes_on_when_the_interface_is_created_again() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let mut command = host.command(PROGRAM);
    command
        .args(["watch", "--interface", NEAR, "--socket"])
        .arg(host.socket());
    let mut watch = Recording::spawn(&host, command);
    watch.wait_for("attached by the daemon");
    let mut rows = BufReader::new(watch.child.stdout.take().unwrap()).lines();
    let mut next_row_has_problem = || {
        let row = rows.next().unwrap().unwrap();
        assert!(!row.contains("nothing is attached"), "{row}");
        row.contains("PROBLEM")
    };
    host.ip(&["link", "del", NEAR]);
    blocking::until_true("the problem is shown", &mut next_row_has_problem);
    host.add_link();
    for _ in 0..2 {
        blocking::until("the new interface is shown", &mut next_row_has_problem, |has| {
            !has
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recording_says_what_it_has_when_the_daemon_is_killed() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let _attachment = attach(&host.client(), mirror(NEAR)).await;
    let recording = Recording::start(&host, &["--duration", "60s", "-o", "f"]);
    recording.wait_for("records into f");
    // The header is in the file before the client is told of the start.
    let _traffic = Traffic::start(&host, 1000);
    blocking::until_true("it has packets", || {
        host.path("f").metadata().is_ok_and(|file| file.len() > 20_000)
    });
    drop(daemon);
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("f ends early"), "{printed}");
}

#[test]
fn watching_without_a_daemon_says_what_to_do() {
    let host = TestHost::new();
    let output = cli(&host, &["watch", "--socket", "/nonexistent/s"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        text_of(&output).contains("check that it runs on this node"),
        "{}",
        text_of(&output)
    );
}

#[test]
fn check_reports_problems_by_exit_code_text_and_json() {
    let host = TestHost::new();
    let output = cli(&host, &["check", "nope0"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(
        text_of(&output).contains("not found in this network namespace"),
        "{}",
        text_of(&output)
    );
    host.ip(&["link", "set", NEAR, "down"]);
    let output = cli(&host, &["check", NEAR]);
    assert_eq!(output.status.code(), Some(1), "{}", text_of(&output));
    assert!(
        text_of(&output).contains("ip link set near0 up"),
        "{}",
        text_of(&output)
    );
    host.ip(&["link", "set", NEAR, "up"]);
    host.ip(&["addr", "add", "10.99.0.1/24", "dev", NEAR]);
    let before = host.shell(&format!("ethtool -k {NEAR}"));
    let output = cli(&host, &["check", NEAR, "--json"]);
    assert_eq!(output.status.code(), Some(1), "{}", text_of(&output));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["items"][0]["item"], "mirror", "{report}");
    assert_eq!(report["items"][0]["state"], "wrong");
    let output = cli(&host, &["check", NEAR, "--node", "--json"]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let states: Vec<_> = report["items"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|i| i["item"] != "losses")
        .map(|i| i["state"].as_str().unwrap())
        .collect();
    let wanted = match (states.contains(&"wrong"), states.contains(&"unknown")) {
        (true, _) => 1,
        (false, true) => 3,
        _ => 0,
    };
    assert_eq!(output.status.code(), Some(wanted), "{report}");
    assert_eq!(
        host.shell(&format!("ethtool -k {NEAR}")),
        before,
        "a check changes nothing"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn nic_repairs_are_reported_and_reverted_on_detach_and_shutdown() {
    let host = TestHost::new();
    let features = || host.shell(&format!("ethtool -k {NEAR}"));
    let before = features();
    assert!(
        before.contains("rx-vlan-offload: on"),
        "this test is about a NIC that needs a repair"
    );
    let mut daemon = host.daemon();
    let client = host.client();
    for _ in 0..2 {
        let attached = attach(&client, mirror(NEAR)).await;
        let repaired = |v: &&trawl_control::NicVerdict| v.state == trawl_control::NicState::Repaired;
        assert!(
            attached.status().nic.iter().any(|v| repaired(&v)),
            "{:?}",
            attached.status().nic
        );
        assert!(features().contains("rx-vlan-offload: off"));
        client.detach(tap("t")).await.unwrap();
        assert_eq!(features(), before);
    }
    let _attachment = attach(&client, mirror(NEAR)).await;
    // A setting that another program changed back is reported, and not reverted.
    host.shell(&format!("ethtool -K {NEAR} rxvlan on"));
    wait_for(&client, "the setting is reported", |now| {
        let mut verdicts = now.nic.iter();
        verdicts.any(|v| v.item == "rxVlan" && v.state == trawl_control::NicState::Wrong)
    })
    .await;
    daemon.signal(Signal::TERM);
    assert!(daemon.0.wait().unwrap().success());
    assert_eq!(features(), before);
}

#[test]
fn completion_and_manual_pages_know_every_command() {
    let host = TestHost::new();
    let output = cli(&host, &["completion", "bash"]);
    for command in ["serve", "record", "watch", "check", "status"] {
        assert!(text_of(&output).contains(command), "{command}");
    }
    let pages = host.path("man");
    std::fs::create_dir(&pages).unwrap();
    let output = cli(&host, &["man", "--directory", pages.to_str().unwrap()]);
    assert!(output.status.success(), "{}", text_of(&output));
    let page = std::fs::read_to_string(pages.join("trawl-captured-record.1")).unwrap();
    assert!(page.contains("Exit codes"), "{page}");
    assert!(cli(&host, &["man"]).status.success());
}
