//! Runs the user's Suricata on a feed, by `trawl-captured feed`.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, anyhow};
use tokio::process::Child;

use crate::Args;
use crate::captured::{captured_program, terminate};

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
            .args(["feed", "--interface", &args.interface, "--socket"])
            .arg(socket);
        command.args((!args.mirror).then_some("--node"));
        for (flag, value) in [
            ("--threads", &feed.threads.map(|count| count.to_string())),
            ("--filter", &feed.feed_filter),
            ("--cut-off", &feed.cut_off),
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
    pub async fn ended(&mut self) -> anyhow::Error {
        match &mut self.0 {
            Some(child) => child
                .wait()
                .await
                .map_or_else(Into::into, |status| anyhow!("Suricata has ended with {status}")),
            None => std::future::pending().await,
        }
    }

    pub async fn stop(self) {
        if let Some(child) = self.0 {
            terminate(child).await;
        }
    }
}
