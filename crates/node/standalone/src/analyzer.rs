//! Runs the user's Suricata on a feed, by `trawl-captured feed`.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, anyhow};
use tokio::process::Child;

use crate::Args;
use crate::own_daemon::{captured_program, terminate};

/// Holds nothing when the user runs Suricata.
pub struct Analyzer(Option<Child>);

impl Analyzer {
    pub fn start(args: &Args, socket: &Path) -> anyhow::Result<Self> {
        let feed = &args.feed;
        if feed.program.is_empty() {
            return Ok(Self(None));
        }
        let program = captured_program()?;
        let mut command = Command::new(&program);
        command
            .arg("feed")
            .args(args.interfaces.iter().map(|name| format!("--interface={name}")))
            .arg("--socket")
            .arg(socket);
        command.args(args.mirror.then_some("--exclusive"));
        command.args(feed.cut_encrypted.then_some("--cut-encrypted"));
        for (flag, value) in [
            ("--threads", &feed.threads.map(|count| count.to_string())),
            ("--filter", &feed.feed_filter),
            ("--cut-off", &feed.cut_off.map(|bytes| bytes.to_string())),
            ("--user", &feed.user),
        ] {
            command.args(value.iter().map(|value| format!("{flag}={value}")));
        }
        command.arg("--").args(&feed.program).stdin(Stdio::null());
        trawl_feed::end_with_parent(&mut command);
        let started = tokio::process::Command::from(command).process_group(0).spawn();
        Ok(Self(Some(started.with_context(|| {
            format!("cannot start {}", program.display())
        })?)))
    }

    /// Returns when the program has ended: no alert can come any more.
    pub async fn wait(&mut self) -> anyhow::Error {
        let Some(child) = &mut self.0 else {
            return std::future::pending().await;
        };
        match child.wait().await {
            Ok(status) => anyhow!("Suricata or its feed has ended with {status}"),
            Err(error) => error.into(),
        }
    }

    pub fn process_group(&self) -> Option<u32> {
        self.0.as_ref()?.id()
    }

    pub async fn stop(self) {
        if let Some(child) = self.0 {
            terminate(child).await;
        }
    }
}
