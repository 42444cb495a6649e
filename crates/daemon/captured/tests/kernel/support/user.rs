//! The program as a user that is not root.

use std::os::unix::fs::{PermissionsExt, chown};
use std::process::Command;

use super::{PROGRAM, TestHost};

/// The number of this user and of its primary group.
pub const USER: u32 = 4242;

/// A host whose directory belongs to [`USER`] and holds the program.
pub fn host_for_users() -> TestHost {
    let host = TestHost::new();
    std::fs::copy(PROGRAM, host.path("trawl-captured")).unwrap();
    chown(host.dir.path(), Some(USER), Some(USER)).unwrap();
    std::fs::set_permissions(host.dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    host
}

/// The program as [`USER`], with these supplementary groups and with these capabilities alone (`net_raw`).
pub fn as_user(host: &TestHost, groups: &[u32], capabilities: &[&str]) -> Command {
    let list: String = capabilities.iter().map(|c| format!(",+{c}")).collect();
    let mut command = host.command("prlimit");
    // Above the usual limit locked memory needs IPC_LOCK.
    command.args(["--memlock=65536", "setpriv"]);
    command.args([format!("--reuid={USER}"), format!("--regid={USER}")]);
    // Changing the user clears the signal that ends the program with its test.
    command.arg("--pdeathsig=keep");
    if groups.is_empty() {
        command.arg("--clear-groups");
    } else {
        let groups: Vec<_> = groups.iter().map(u32::to_string).collect();
        command.arg(format!("--groups={}", groups.join(",")));
    }
    command.arg(format!("--inh-caps=-all{list}"));
    command.arg(format!("--ambient-caps=-all{list}"));
    command.arg(format!("--bounding-set=-all{list}"));
    command.arg(host.path("trawl-captured"));
    command
}
