//! Finds the tap of an interface: the daemon's, a new one of the daemon, or one of a daemon of our own.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use trawl_control::{Attach, Attachment, Client, DEFAULT_SOCKET, TapIdentity};
use trawl_dataplane::nic;

use crate::attachment::interfaces::Interfaces;
use crate::cli::SharingArgs;
use crate::cli::feed::FeedArgs;
use crate::commands::attach;
use crate::commands::local_daemon::LocalDaemon;
use crate::commands::record::print_notes;
use crate::output::warning;
use crate::privileges;

pub(super) struct Tap {
    daemon: LocalDaemon,
    interfaces: Interfaces,
    request: Attach,
    sharing: SharingArgs,
    attachment: Option<Attachment>,
    /// Whether another client had attached the interface first.
    has_other_owner: bool,
    own_daemon: Option<Child>,
}

impl Tap {
    /// Starts a daemon with a socket in `directory` when none listens at the default socket.
    pub async fn new(args: &FeedArgs, mut daemon: LocalDaemon, directory: &Path) -> anyhow::Result<Self> {
        let interfaces = Interfaces::of_options(&args.interface, args.sharing.exclusive)?;
        let mut own_daemon = None;
        let is_default = args.daemon.socket == Path::new(DEFAULT_SOCKET);
        if is_default
            && daemon
                .client
                .status()
                .await
                .is_err_and(|error| error.is_not_running())
        {
            let socket = directory.join("captured.sock");
            own_daemon = Some(start_daemon(&socket).await?);
            daemon = LocalDaemon::new(&socket);
        }
        Ok(Self {
            daemon,
            request: attach::request_for(&interfaces, args.sharing),
            sharing: args.sharing,
            interfaces,
            attachment: None,
            has_other_owner: false,
            own_daemon,
        })
    }

    pub fn client(&self) -> &Client {
        &self.daemon.client
    }

    /// Attaches the interface, unless the daemon has it already.
    pub async fn attach(&mut self) -> anyhow::Result<TapIdentity> {
        let found = self.daemon.attachment_of(&self.interfaces).await?;
        // An earlier command may have shared it, and its attachment ends without a client.
        let shared = attach::request_for(&self.interfaces.shared(), self.sharing);
        if self.attachment.is_none() && found.as_ref().is_some_and(|found| found.tap == shared.tap) {
            self.request = shared;
        }
        if let Some(other) = found.filter(|found| found.tap != self.request.tap) {
            self.has_other_owner = self.attachment.is_none();
            return Ok(other.tap);
        }
        // After a restart of the daemon, attaching it here would lock out its owner.
        ensure!(
            !self.has_other_owner,
            "the owner of {} has not attached it again",
            self.interfaces
        );
        let attachment = self.client().attach(self.request.clone()).await?;
        print_notes(attachment.status());
        self.attachment = Some(attachment);
        Ok(self.request.tap.clone())
    }

    pub fn own_daemon_has_ended(&mut self) -> bool {
        let daemon = self.own_daemon.as_mut();
        daemon.is_some_and(|daemon| matches!(daemon.try_wait(), Ok(Some(_))))
    }

    /// `directory` is the one of [`Self::new`].
    pub async fn close(self, directory: &Path) {
        if let Some(mut daemon) = self.own_daemon {
            signal(&daemon, Signal::TERM);
            let _ = daemon.wait().await;
            // If it was killed, no later daemon would look in this directory.
            for message in nic::restore_leftovers(directory, None) {
                warning!("{message}");
            }
        }
    }
}

pub(super) fn signal(child: &Child, signal: Signal) {
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
        let _ = kill_process(pid, signal);
    }
}

async fn start_daemon(socket: &Path) -> anyhow::Result<Child> {
    ensure!(
        privileges::missing().is_empty(),
        "no trawl-captured listens at {DEFAULT_SOCKET}; start it, or run this as root"
    );
    let tunnel_ports = trawl_filter::decode::configured_ports();
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(["serve", "--log-level=warn", "--stop-with-parent", "--history=0"])
        .args(tunnel_ports.iter().map(|port| format!("--tunnel-port={port}")))
        .arg(format!("--socket-group={}", rustix::process::getegid().as_raw()))
        .arg("--socket")
        .arg(socket);
    // In a group of its own, so that Ctrl-C ends it only after the program.
    let started = command.stdin(Stdio::null()).process_group(0).spawn();
    let mut daemon = started.context("cannot start a daemon")?;
    while !socket.exists() {
        if let Some(status) = daemon.try_wait()? {
            bail!("the daemon has ended with {status}");
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(daemon)
}
