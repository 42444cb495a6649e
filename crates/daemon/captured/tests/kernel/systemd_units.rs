//! The systemd units: the daemon and the commands with the users and capabilities that the units give them.

use std::process::Command;

use crate::support::*;

/// Stands for the group `trawl-sensors`.
const SENSORS: u32 = 4343;

const DAEMON: &str = include_str!("../../../../../deploy/systemd/trawl-captured.service");
const ATTACH: &str = include_str!("../../../../../deploy/systemd/trawl-attach@.service");

/// The values of a key in a unit.
fn unit_values(unit: &str, key: &str) -> Vec<String> {
    let values = unit
        .lines()
        .filter_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    values.flat_map(str::split_whitespace).map(Into::into).collect()
}

/// The program as a unit starts it, for the interface `near0`.
fn by_unit(host: &TestHost, unit: &str) -> Command {
    assert_eq!(unit_values(unit, "User"), ["trawl"]);
    let capabilities = unit_values(unit, "AmbientCapabilities");
    assert_eq!(capabilities, unit_values(unit, "CapabilityBoundingSet"));
    let capabilities: Vec<_> = capabilities
        .iter()
        .map(|c| c.strip_prefix("CAP_").unwrap().to_lowercase())
        .collect();
    let groups: Vec<_> = unit_values(unit, "SupplementaryGroups")
        .iter()
        .map(|_| SENSORS)
        .collect();
    let capabilities: Vec<_> = capabilities.iter().map(String::as_str).collect();
    let mut program = as_user(host, &groups, &capabilities);
    let line = unit_values(unit, "ExecStart");
    let arguments = line[1..].iter().filter(|argument| *argument != "$OPTIONS");
    let arguments = arguments.map(|argument| argument.replace("${SOCKET_GROUP}", &SENSORS.to_string()));
    program.args(arguments.map(|argument| argument.replace("%i", NEAR)));
    let environment = unit_values(unit, "Environment");
    program.envs(environment.iter().map(|pair| pair.split_once('=').unwrap()));
    program.env("TRAWL_ARCHIVE_KEY", host.path("archive.key"));
    program.arg("--socket").arg(host.socket());
    program
}

fn documented_daemon(host: &TestHost) -> Daemon {
    host.start_daemon(by_unit(host, DAEMON))
}

#[test]
fn root_records_and_watches_through_the_documented_units() {
    let host = host_for_users();
    let _daemon = documented_daemon(&host);
    let attach = Recording::spawn(&host, by_unit(&host, ATTACH));
    attach.wait_for("near0 is attached");
    let far = host.sender(FAR);
    for i in 0..100 {
        far.send(&frame(i, 53, 200)).unwrap();
    }
    let recording = Recording::start(&host, &["--pre", "1m", "--duration", "1s", "-o", "f"]);
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("the daemon has near0 attached"), "{printed}");
    assert_eq!(packets_of(&host.path("f")).len(), 100, "{printed}");
    let mut watch = host.command(PROGRAM);
    watch.args(["watch", "-i", NEAR, "--for", "1500ms", "--socket"]);
    let watch = watch.arg(host.socket()).output().unwrap();
    let printed = String::from_utf8_lossy(&watch.stderr);
    assert!(printed.contains("is attached by the daemon"), "{printed}");
}

#[test]
fn a_user_without_access_is_told_so_and_no_interface_is_opened() {
    let host = host_for_users();
    let _daemon = documented_daemon(&host);
    // Another user, who has every capability that recording needs.
    let mut permissions = std::fs::metadata(host.socket()).unwrap().permissions();
    std::os::unix::fs::PermissionsExt::set_mode(&mut permissions, 0o060);
    std::fs::set_permissions(host.socket(), permissions).unwrap();
    for command in [&["record", "-o", "f"][..], &["watch", "--for", "1s"]] {
        let mut user = as_user(&host, &[], &["net_raw", "net_admin", "bpf", "ipc_lock"]);
        user.args(command)
            .args(["-i", NEAR, "--socket"])
            .arg(host.socket());
        let (code, printed) = Recording::spawn(&host, user).finish();
        assert_eq!(code, Some(1), "{printed}");
        let advice = ["Permission denied", "run this as root", "--alone"];
        assert!(advice.iter().all(|words| printed.contains(words)), "{printed}");
        assert!(!host.path("f").exists());
    }
}

#[test]
fn a_daemon_that_hangs_is_not_taken_for_none() {
    let host = TestHost::new();
    let daemon = host.daemon();
    daemon.signal(rustix::process::Signal::STOP);
    let (code, printed) = Recording::start(&host, &["--node", "-o", "f"]).finish();
    assert_eq!(code, Some(1), "{printed}");
    assert!(
        printed.contains("did not answer") && printed.contains("--alone"),
        "{printed}"
    );
}
