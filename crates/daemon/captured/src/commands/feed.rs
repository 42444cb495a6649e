//! `trawl-captured feed`: runs a program that uses libpcap on a feed.

mod launch;
mod log_directory;
mod report;
mod rule_copy;
mod tap;

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use anyhow::{Context, anyhow};
use rustix::process::{Pid, Signal};
use tempfile::TempDir;
use tokio::process::Child;
use tokio::time::{Instant, sleep, timeout};
use trawl_control::{Feed, FeedGuard, FeedSelection};
use trawl_dataplane::clock;
use trawl_feed::{DEFAULT_RING_BYTES, Geometry, OpenFeed, Relay};
use trawl_serve::signals::ShutdownSignals;

use crate::cli::feed::FeedArgs;
use crate::commands::local_daemon::LocalDaemon;
use crate::output::{message, warning};
use launch::Launch;
use report::Report;
use tap::Tap;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
const LAST_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const SOCKET: &str = "feed.sock";

pub(crate) async fn run(args: FeedArgs, daemon: LocalDaemon) -> anyhow::Result<ExitCode> {
    let mut signals = ShutdownSignals::new()?;
    let (daemon_dir, program_dir) = (private_directory()?, private_directory()?);
    let socket = program_dir.path().join(SOCKET);
    let relay = Relay::bind(&socket, args.threads).context("cannot listen for the program")?;
    let mut launch = Launch::prepare(&args, program_dir.path(), &socket)?;
    let mut feeder = Feeder {
        tap: Tap::new(&args, daemon, daemon_dir.path()).await?,
        name: trawl_feed::feed_name(std::process::id(), &args.program),
        args: &args,
        relay,
        report: Report::default(),
    };
    let result = async {
        let mut guard = Some(feeder.open().await?);
        let mut program = launch.start()?;
        let process = program.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        let failure = tokio::select! {
            _ = program.wait() => None,
            () = signals.recv() => None,
            () = launch.maintain(process) => None,
            error = feeder.supervise(&mut guard) => Some(error),
        };
        let status = stop(&mut program).await?;
        if !feeder.update_counts(LAST_ANSWER_TIMEOUT).await && guard.is_some() {
            warning!("the daemon did not report its final counts, so these counts may be too low");
        }
        message!("{}", feeder.report);
        failure.map_or(Ok(()), Err)?;
        let code = status.code().or(status.signal().map(|signal| 128 + signal));
        Ok(ExitCode::from(code.unwrap_or(1) as u8))
    };
    let result = result.await;
    feeder.tap.close(daemon_dir.path()).await;
    result
}

fn private_directory() -> anyhow::Result<TempDir> {
    let only_owner = std::fs::Permissions::from_mode(0o700);
    let directory = tempfile::Builder::new()
        .prefix("trawl-")
        .permissions(only_owner)
        .tempdir();
    directory.context("cannot create a temporary directory")
}

/// Ends the program unless it has ended, also when a signal has stopped it.
async fn stop(program: &mut Child) -> std::io::Result<ExitStatus> {
    tap::signal(program, Signal::TERM);
    tap::signal(program, Signal::CONT);
    if timeout(STOP_TIMEOUT, program.wait()).await.is_err() {
        message!(
            "the program is killed, because it has not ended within {} s",
            STOP_TIMEOUT.as_secs()
        );
        program.kill().await?;
    }
    program.wait().await
}

struct Feeder<'a> {
    args: &'a FeedArgs,
    tap: Tap,
    name: String,
    relay: Relay,
    report: Report,
}

impl Feeder<'_> {
    async fn open(&mut self) -> anyhow::Result<FeedGuard> {
        let request = Feed {
            tap: self.tap.attach().await?,
            interface: self.name.clone(),
            selection: FeedSelection {
                filter: self.args.filter.clone(),
                cut_off_bytes: self.args.cut_off,
                cut_encrypted: self.args.cut_encrypted,
            },
        };
        let geometry = Geometry::new(self.args.threads, DEFAULT_RING_BYTES).context("--threads")?;
        let feed = OpenFeed::request(self.tap.client(), request, geometry).await?;
        self.relay.set_feed(Some(feed.rings));
        self.update_counts(CHECK_INTERVAL).await;
        Ok(feed.guard)
    }

    /// Opens the feed again whenever the daemon closes it, and reports what the program misses. Returns when the daemon
    /// that this command started has ended.
    async fn supervise(&mut self, guard: &mut Option<FeedGuard>) -> anyhow::Error {
        let (mut refusal, mut warned_at) = (String::new(), Instant::now());
        loop {
            match guard {
                Some(open) => {
                    if let Ok(error) = timeout(CHECK_INTERVAL, open.closed()).await {
                        warning!("the program gets no packets: {error}");
                        self.report.end_feed();
                        *guard = None;
                    }
                }
                None if self.tap.own_daemon_has_ended() => {
                    return anyhow!("the daemon that this command started has ended");
                }
                None => match self.open().await {
                    Ok(open) => {
                        message!("the program gets packets again");
                        *guard = Some(open);
                    }
                    Err(error) => {
                        if std::mem::replace(&mut refusal, error.to_string()) != refusal {
                            message!("{refusal}; retrying");
                        }
                        sleep(CHECK_INTERVAL).await;
                    }
                },
            }
            self.update_counts(CHECK_INTERVAL).await;
            if warned_at.elapsed() >= WARNING_INTERVAL {
                warned_at = Instant::now();
                let unread_rings = self.args.threads.saturating_sub(self.relay.readers() as u32);
                for change in self.report.changes(unread_rings, clock::realtime_ns()) {
                    change.print();
                }
            }
        }
    }

    /// Returns whether the daemon has reported on the feed.
    async fn update_counts(&mut self, answer_timeout: Duration) -> bool {
        let client = self.tap.client().clone().with_answer_timeout(answer_timeout);
        let taps = client.status().await.map(|status| status.attachments);
        for tap in taps.unwrap_or_default() {
            if let Some(feed) = tap.feeds.iter().find(|feed| feed.interface == self.name) {
                if let Some(change) = self.report.update(&tap, feed) {
                    change.print();
                }
                return true;
            }
        }
        false
    }
}
