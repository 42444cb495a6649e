//! The systemd unit allows every system call that trawl-captured makes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process};
use trawl_control::{Attach, Capture};
use trawl_feed::{Geometry, OpenFeed};

use crate::support::*;

const UNIT: &str = "deploy/systemd/trawl-captured.service";

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// The system calls that the systemd unit allows.
fn allowed_by_unit() -> BTreeSet<String> {
    let text = std::fs::read_to_string(repository().join(UNIT)).unwrap();
    let calls = text
        .lines()
        .filter_map(|line| line.strip_prefix("SystemCallFilter="));
    calls.flat_map(str::split_whitespace).map(Into::into).collect()
}

/// The names of the calls that a process and its threads made.
fn traced(file: &Path) -> BTreeSet<String> {
    // Without `-D` the tracer would be the process that gets the signals; with it, it ends a moment later.
    let read = || std::fs::read_to_string(file).unwrap_or_default();
    blocking::until_true("strace has written what it counted", || read().contains("total"));
    let names = |line: &str| line.split_whitespace().next().unwrap_or_default().to_owned();
    let is_call =
        |name: &String| !name.is_empty() && !name.starts_with('-') && name != "syscall" && name != "total";
    read().lines().map(names).filter(is_call).collect()
}

fn under_strace(host: &TestHost, file: &str, arguments: &[&str]) -> std::process::Command {
    let mut command = host.command("strace");
    command
        .args(["-D", "-f", "-qq", "-c", "-U", "name", "-o"])
        .arg(host.path(file));
    command.arg(PROGRAM).args(arguments).current_dir(host.path("."));
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn every_system_call_is_in_the_documented_list() {
    let (host, analyzer) = (TestHost::new(), TestHost::new());
    let socket = host.socket();
    let socket = socket.to_str().unwrap();
    let memory = Mount::tmpfs(host.path("memory"), "1m");
    let key = format!("--disk-history-key={}/key", memory.0.display());
    let serve = [
        "serve",
        "--socket",
        socket,
        "--socket-group=0",
        "--history=8Mi",
        "--disk-history=64Mi",
        // A relative path needs more system calls than an absolute one.
        "--disk-history-dir=history",
        &key,
    ];
    let mut daemon = host.start_daemon(under_strace(&host, "serve", &serve));
    let client = host.client();
    for source in both_sources() {
        let _attachment = attach(&client, source).await;
        let namespace = analyzer.namespace.open();
        let fed = client.feed(feed("mon0"), namespace).await.unwrap();
        let geometry = Geometry::new(2, 1 << 20).unwrap();
        let shared = OpenFeed::request(&client, feed("rings"), geometry).await.unwrap();
        let running = start(&client, capture("t", "udp", 2_000), host.path("f"))
            .await
            .unwrap();
        let far = host.sender(FAR);
        for i in 0..20_000 {
            far.send(&frame(i, 53, 1000)).unwrap();
        }
        assert!(!running.ended().await.1.is_empty());
        let past = Capture {
            pre_trigger_ms: 60_000,
            ..capture("t", "udp port 99", 1)
        };
        let past = start(&client, past, host.path("past")).await.unwrap();
        assert!(past.ended().await.0.disk.is_some());
        std::fs::remove_file(host.path("past")).unwrap();
        wait_for(&client, "the feed has sent", |s| {
            s.feeds.iter().any(|f| f.packets > 0)
        })
        .await;
        drop((fed, shared));
        client.detach(tap("t")).await.unwrap();
        std::fs::remove_file(host.path("f")).unwrap();
    }
    let gone = Attach::new(tap("t"), mirror("nope0"));
    client.attach(gone).await.unwrap_err();
    kill_process(Pid::from_child(&daemon.0), Signal::TERM).unwrap();
    assert!(daemon.0.wait().unwrap().success());
    let mut made = traced(&host.path("serve"));
    assert!(
        made.contains("bpf") && made.contains("sendmmsg") && made.contains("capset"),
        "strace saw too little: {made:?}"
    );
    let commands: [&[&str]; 4] = [
        &[
            "record",
            "--alone",
            "-i",
            NEAR,
            "--exclusive",
            "--pre",
            "100ms",
            "--duration",
            "500ms",
            "-o",
        ],
        &[
            "record",
            "--alone",
            "-i",
            NEAR,
            "--node",
            "--duration",
            "500ms",
            "-o",
        ],
        &["watch", "--interface", NEAR, "--exclusive", "--for", "1500ms"],
        &["check", NEAR],
    ];
    for (i, arguments) in commands.into_iter().enumerate() {
        let (trace, output) = (format!("trace{i}"), format!("out{i}"));
        let mut command = under_strace(&host, &trace, arguments);
        if arguments[0] == "record" {
            command.arg(host.path(&output));
        }
        if arguments[0] != "check" {
            // They create the directory for the former settings of the NIC.
            command.arg("--socket").arg(host.path("run/captured.sock"));
        }
        let output = command.output().unwrap();
        let code = output.status.code();
        assert!(
            code.is_some_and(|c| c == 0 || arguments[0] == "check"),
            "{output:?}"
        );
        made.extend(traced(&host.path(&trace)));
    }
    let surprising: Vec<_> = made.difference(&allowed_by_unit()).cloned().collect();
    assert!(
        surprising.is_empty(),
        "not in {UNIT} and deploy/captured-seccomp.json: {surprising:?}"
    );
}

#[test]
fn the_seccomp_profile_allows_what_the_unit_allows() {
    let text = std::fs::read(repository().join("deploy/captured-seccomp.json")).unwrap();
    let profile: serde_json::Value = serde_json::from_slice(&text).unwrap();
    let names = profile["syscalls"][0]["names"].as_array().unwrap();
    let names: BTreeSet<_> = names.iter().map(|n| n.as_str().unwrap().to_owned()).collect();
    assert_eq!(names, allowed_by_unit());
    assert_eq!(profile["defaultAction"], "SCMP_ACT_ERRNO");
}
