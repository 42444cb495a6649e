//! Runs the user's Suricata on a feed, by `trawl-captured feed`.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, anyhow};
use tokio::process::Child;
use trawl_feed::suricata;

use crate::Args;
use crate::cli::DEFAULT_EVE;
use crate::own_daemon::{captured_program, terminate};
use crate::private_log::LogLocation;

/// Holds nothing when the user runs Suricata.
pub struct Analyzer(Option<Child>);

impl Analyzer {
    pub fn start(args: &Args, socket: &Path, log: &LogLocation) -> anyhow::Result<Self> {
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
        if let Some(log) = log.private() {
            command.arg("--private-log").arg(&log.directory);
            command.args(args.never_record.is_some().then_some("--no-logged-payload"));
        }
        command.arg("--").arg(&feed.program[0]);
        if matches!(log, LogLocation::BySettings(_)) {
            command.args(own_log_arguments(args)?);
        }
        command.args(&feed.program[1..]).stdin(Stdio::null());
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

/// Keeps the feed from replacing the log that `--eve` names with a private log.
fn own_log_arguments(args: &Args) -> anyhow::Result<Vec<String>> {
    let program = &args.feed.program;
    let settings = suricata::settings(&program[0], &program[1..])
        .with_context(|| format!("cannot read the settings of {}", program[0].display()))?;
    let directory = settings
        .get("default-log-dir")
        .map_or(DEFAULT_EVE.trim_end_matches("eve.json"), String::as_str);
    Ok(vec!["-l".into(), directory.into()])
}
