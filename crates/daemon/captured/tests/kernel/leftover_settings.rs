//! NIC settings that a killed process has left changed.

use rustix::process::Signal;

use crate::support::*;

/// A host whose near end has settings that captured changes.
fn host() -> TestHost {
    let host = TestHost::new();
    host.shell(
        "ethtool -K near0 gro on rx-gro-list on rxvlan on >/dev/null
         echo 1 > /sys/class/net/near0/napi_defer_hard_irqs",
    );
    host
}

/// All offloads of the near end, and its interrupt settings.
fn settings(host: &TestHost) -> String {
    host.shell(
        "ethtool -k near0; cat /sys/class/net/near0/napi_defer_hard_irqs /sys/class/net/near0/gro_flush_timeout",
    )
}

/// Starts a daemon that sees the `/sys` of the namespace, unlike [`TestHost::daemon`].
async fn daemon(host: &TestHost) -> Daemon {
    let mut command = host.command(PROGRAM);
    command
        .args(["serve", "--busy-poll=50", "--socket-group=0", "--socket"])
        .arg(host.socket());
    let daemon = host.start_daemon(command);
    // It answers after it has restored what was left.
    host.client().status().await.unwrap();
    daemon
}

fn kill(mut daemon: Daemon) {
    daemon.signal(Signal::KILL);
    daemon.0.wait().unwrap();
}

/// The names of files with former settings.
fn files(host: &TestHost) -> Vec<String> {
    let all = std::fs::read_dir(host.dir.path()).unwrap();
    let names = all.map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("nic-")).collect()
}

fn log(host: &TestHost) -> String {
    std::fs::read_to_string(host.path("daemon.log")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_daemon_restores_what_a_killed_one_changed() {
    let host = host();
    let before = settings(&host);
    let first = daemon(&host).await;
    let attachment = attach(&host.client(), mirror(NEAR)).await;
    kill(first);
    drop(attachment);
    let left = settings(&host);
    for changed in [
        "generic-receive-offload: off",
        "rx-gro-list: off",
        "rx-vlan-offload: off",
    ] {
        assert!(left.contains(changed), "{left}");
    }
    assert!(left.ends_with("2\n200000\n"), "{left}");
    assert_eq!(files(&host).len(), 1);

    let _second = daemon(&host).await;
    assert_eq!(settings(&host), before);
    assert!(
        log(&host).contains("restored the NIC settings of near0"),
        "{}",
        log(&host)
    );
    assert_eq!(files(&host).len(), 0);

    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    assert_ne!(settings(&host), before);
    client.detach(tap("t")).await.unwrap();
    assert_eq!(settings(&host), before);
    assert_eq!(files(&host).len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interface_is_restored_by_its_index_and_address() {
    for (change, is_restored) in [
        ("ip link set near0 down; ip link set near0 name lan0", true),
        (
            "i=$(cat /sys/class/net/near0/ifindex); ip link del near0
             ip link add lan0 index $i type veth peer name far0; ethtool -K lan0 gro off",
            false,
        ),
    ] {
        let host = host();
        let first = daemon(&host).await;
        let attachment = attach(&host.client(), mirror(NEAR)).await;
        kill(first);
        drop(attachment);
        host.shell(change);
        std::fs::write(host.path("nic-1-1.json"), "{").unwrap();
        let _second = daemon(&host).await;
        let log = log(&host);
        let features = host.shell("ethtool -k lan0");
        assert_eq!(
            features.contains("generic-receive-offload: on"),
            is_restored,
            "{log}"
        );
        assert_eq!(log.contains("is not here any more"), !is_restored, "{log}");
        assert!(log.contains("nic-1-1.json is ignored"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_that_were_changed_since_stay() {
    let host = host();
    let first = daemon(&host).await;
    let attachment = attach(&host.client(), mirror(NEAR)).await;
    kill(first);
    drop(attachment);
    host.shell("echo 9 > /sys/class/net/near0/napi_defer_hard_irqs");
    let _second = daemon(&host).await;
    assert!(settings(&host).ends_with("\n9\n0\n"));
}

#[test]
fn recordings_restore_what_a_killed_one_changed() {
    let host = host();
    let before = settings(&host);
    let start = |file| {
        Recording::start(
            &host,
            &["--exclusive", "--busy-poll=50", "--duration=1s", "-o", file],
        )
    };
    let first = start("f");
    first.wait_for("recording near0");
    first.signal(Signal::KILL);
    first.finish();
    assert_ne!(settings(&host), before);
    let (code, printed) = start("g").finish();
    assert_eq!(code, Some(0), "{printed}");
    assert!(
        printed.contains("restored the NIC settings of near0"),
        "{printed}"
    );
    assert_eq!(settings(&host), before);
    assert_eq!(files(&host).len(), 0);
}

#[test]
fn records_when_the_former_settings_cannot_be_saved() {
    let host = host();
    let before = settings(&host);
    std::fs::write(host.path("file"), "").unwrap();
    let mut command = host.command(PROGRAM);
    command.args([
        "record",
        "--alone",
        "--exclusive",
        "-i",
        NEAR,
        "--duration=1s",
        "-o",
        "f",
        "--socket",
        "file/captured.sock",
    ]);
    let (code, printed) = Recording::spawn(&host, command).finish();
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("cannot be saved in file"), "{printed}");
    assert_eq!(settings(&host), before);
}
