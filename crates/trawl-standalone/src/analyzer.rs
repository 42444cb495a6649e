//! Runs the user's Suricata on a feed, by `trawl-captured feed`.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use tokio::process::Child;
use tokio::time::timeout;

use crate::eve_log::LogPattern;
use crate::own_daemon::{captured_program, terminate};
use crate::{Args, open_files};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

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
        command.args((!args.mirror).then_some("--node"));
        command.args(feed.cut_encrypted.then_some("--cut-encrypted"));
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

    /// Warns while the program does not hold a log of `eve` open. Returns when it has ended: no alert can come any more.
    pub async fn supervise(&mut self, eve: &LogPattern) -> anyhow::Error {
        let Some(child) = &mut self.0 else {
            return std::future::pending().await;
        };
        let (group, mut was_open) = (child.id().unwrap_or_default(), true);
        loop {
            match timeout(CHECK_INTERVAL, child.wait()).await {
                Ok(Ok(status)) => return anyhow!("Suricata or its feed has ended with {status}"),
                Ok(Err(error)) => return error.into(),
                Err(_) => {}
            }
            let is_open = open_files::group_has_open(group, &eve.list().files).unwrap_or(was_open);
            match (std::mem::replace(&mut was_open, is_open), is_open) {
                (true, false) => tracing::warn!(
                    log = %eve.given.display(),
                    "no alert can be read: Suricata has not opened the log of --eve; name the file of its eve-log, and let its user write there"
                ),
                (false, true) => tracing::info!("Suricata has opened the log of --eve"),
                _ => {}
            }
        }
    }

    pub async fn stop(self) {
        if let Some(child) = self.0 {
            terminate(child).await;
        }
    }
}
