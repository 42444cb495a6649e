//! What a stopped `trawl-standalone` has left for `trawlctl`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use trawl_fixtures::stored::{self, assert_whole};

use crate::trawlctl;

#[test]
fn saved_tap_is_read_whole() {
    let output = stored::path("0.5.0/standalone-state");
    let tap = &trawlctl(&output, "--local=. tap describe mirror0")[0];
    assert_whole(tap, &stored::document("0.5.0/standalone-state/tap.json"));
}

#[test]
fn recorded_key_verifies_a_capture_without_a_flag() {
    let home = tempfile::tempdir().unwrap();
    let keys = home.path().join(".local/state/trawl/public-keys");
    stored::copy("0.5.0/public-keys", &keys);
    // Keys that the group can write are not trusted.
    for path in [keys.join(&stored::files(&keys)[0]), keys] {
        fs::set_permissions(path, Permissions::from_mode(0o700)).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_trawlctl"));
    command.env_clear().env("HOME", home.path());
    command.args(["capture", "verify"]);
    command.arg(stored::path(
        "0.4.0/standalone/auto-832ca2f4750e3453-1799063994.pcapng",
    ));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
