//! The capabilities of the daemon, as the kernel reports them.

use crate::support::*;

/// NET_ADMIN, NET_RAW, IPC_LOCK, BPF.
const FOUR: u64 = 1 << 12 | 1 << 13 | 1 << 14 | 1 << 39;
const NAMES: [&str; 4] = ["net_raw", "net_admin", "bpf", "ipc_lock"];

/// A capability set in every thread of a process, with the name of the thread.
fn named_sets(process: u32, set: &str) -> Vec<(String, u64)> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).unwrap();
    let read = |thread: std::fs::DirEntry| {
        let status = std::fs::read_to_string(thread.path().join("status")).unwrap();
        let field = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
            line.trim_start_matches(':').trim().to_owned()
        };
        (field("Name"), u64::from_str_radix(&field(set), 16).unwrap())
    };
    threads.map(|t| read(t.unwrap())).collect()
}

fn sets(process: u32, set: &str) -> Vec<u64> {
    Vec::from_iter(named_sets(process, set).into_iter().map(|(_, set)| set))
}

#[tokio::test(flavor = "multi_thread")]
async fn daemon_keeps_four_capabilities_and_can_gain_none() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let client = host.client();
    let own = sets(std::process::id(), "CapEff");
    assert!(own[0] & !FOUR != 0, "this test is about a daemon that had more");
    for source in both_sources() {
        let _attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 60_000), host.path("f"))
            .await
            .unwrap();
        let process = daemon.0.id();
        for set in ["CapEff", "CapPrm"] {
            // The threads of a capture's file have none. Every other thread has the four and no more.
            blocking::until_true("the writer and the flusher have given up what they had", || {
                sets(process, set).iter().filter(|s| **s == 0).count() >= 2
            });
            let mut others = named_sets(process, set);
            others.retain(|(_, set)| *set != FOUR);
            others.sort();
            assert_eq!(
                others,
                [("trawl-flusher".into(), 0), ("trawl-writer".into(), 0)],
                "{set}"
            );
        }
        assert!(sets(process, "CapBnd").iter().all(|s| *s == FOUR));
        assert!(sets(process, "CapInh").iter().all(|s| *s == 0));
        assert!(sets(process, "CapAmb").iter().all(|s| *s == 0));
        assert!(sets(process, "NoNewPrivs").iter().all(|s| *s == 1));
        drop(running);
        client.detach(tap("t")).await.unwrap();
        std::fs::remove_file(host.path("f")).unwrap();
    }
}

/// A recording of a second into this file, by a user with these capabilities.
fn record_as_user(host: &TestHost, capabilities: &[&str], file: &str) -> Recording {
    let mut command = as_user(host, &[], capabilities);
    command.args([
        "record",
        "--alone",
        "--exclusive",
        "--interface",
        NEAR,
        "--duration",
        "1s",
        "-o",
        file,
    ]);
    Recording::spawn(host, command)
}

#[test]
fn recording_needs_four_capabilities_and_names_a_missing_one() {
    let host = host_for_users();
    let recording = record_as_user(&host, &NAMES, "f");
    recording.wait_for("recording near0");
    host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(0), "{printed}");
    assert_eq!(packets_of(&host.path("f")).len(), 1);
    for missing in NAMES {
        let rest: Vec<_> = NAMES.into_iter().filter(|n| *n != missing).collect();
        let (code, printed) = record_as_user(&host, &rest, "g").finish();
        let name = format!("this process lacks CAP_{}", missing.to_uppercase());
        assert_eq!(code, Some(1), "{missing}: {printed}");
        assert!(printed.contains(&name), "{missing}: {printed}");
        assert!(!host.path("g").exists());
    }
}
