//! Feeds through shared memory, read by real programs through the preloaded library.

mod command;
mod faults;
mod programs;
mod selection;
mod suricata;
mod tzsp;

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;

use rustix::process::{Pid, Signal, kill_process};
use trawl_control::{Client, FeedStatus};
use trawl_fixtures::process::KillOnDrop;

use crate::support::*;

/// `trawl-captured feed` with its program, which has no privileges.
struct Fed<'a> {
    host: &'a TestHost,
    command: KillOnDrop,
}

impl<'a> Fed<'a> {
    /// Returns when the daemon of the host has opened the feed.
    async fn start(host: &'a TestHost, options: &[&str], program: &[&str]) -> Self {
        fs::set_permissions(host.dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
        let mut command = host.command(PROGRAM);
        command.args(["feed", "-i", NEAR, "--socket"]).arg(host.socket());
        command
            .args((!options.contains(&"--node")).then_some("--exclusive"))
            .args(options)
            .arg("--")
            .args(program)
            .current_dir(host.dir.path());
        command.stdout(File::create(host.path("stdout")).unwrap());
        command.stderr(File::create(host.path("stderr")).unwrap());
        let command = KillOnDrop::spawn(&mut command);
        wait_for_feed(&host.client(), "it is open", |_| true).await;
        Self { host, command }
    }

    fn output(&self, name: &str) -> String {
        fs::read_to_string(self.host.path(name)).unwrap_or_default()
    }

    /// Ends the program, and returns what it and the command have written to standard error.
    fn stop(mut self) -> String {
        kill_process(Pid::from_child(&self.command), Signal::TERM).unwrap();
        self.command.wait().unwrap();
        self.output("stderr")
    }
}

async fn wait_for_feed(client: &Client, condition: &str, is_met: impl Fn(&FeedStatus) -> bool) -> FeedStatus {
    let feed = async || {
        let attachments = client.status().await.ok()?.attachments;
        attachments.into_iter().flat_map(|tap| tap.feeds).next()
    };
    let found = wait::until(condition, feed, |feed| feed.as_ref().is_some_and(&is_met));
    found.await.unwrap()
}

async fn wait_until_read(client: &Client, packets: u64) -> FeedStatus {
    let is_read = |feed: &FeedStatus| feed.rings.unwrap().read == packets;
    wait_for_feed(client, &format!("{packets} packets are read"), is_read).await
}

#[test]
fn temporary_directory_that_the_user_cannot_enter_is_named() {
    let private = tempfile::tempdir().unwrap();
    fs::set_permissions(private.path(), fs::Permissions::from_mode(0o700)).unwrap();
    let mut command = std::process::Command::new(PROGRAM);
    command.args(["feed", "-i", "absent0", "--", "true"]);
    let output = command.env("TMPDIR", private.path()).output().unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && message.contains("set TMPDIR"),
        "{message}"
    );
}
