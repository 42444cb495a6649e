//! `trawl-captured feed`: runs a program that uses libpcap on a feed.

mod report;
mod tap;

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;

use anyhow::{Context, anyhow};
use rustix::process::Signal;
use tokio::process::Child;
use tokio::time::{Instant, sleep, timeout};
use trawl_control::{Feed, FeedGuard, FeedSelection};
use trawl_dataplane::clock;
use trawl_feed::{Cuts, DEFAULT_RING_BYTES, Geometry, OpenFeed, Relay};
use trawl_serve::signals::ShutdownSignals;

use crate::cli::feed::FeedArgs;
use crate::commands::local_daemon::LocalDaemon;
use crate::output::{message, warning};
use report::Report;
use tap::Tap;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
const LAST_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const SOCKET: &str = "feed.sock";

pub(crate) async fn run(args: FeedArgs, daemon: LocalDaemon) -> anyhow::Result<ExitCode> {
    let mut signals = ShutdownSignals::new()?;
    let private = || {
        let only_owner = std::fs::Permissions::from_mode(0o700);
        let directory = tempfile::Builder::new()
            .prefix("trawl-")
            .permissions(only_owner)
            .tempdir();
        directory.context("cannot create a temporary directory")
    };
    let (daemon_dir, program_dir) = (private()?, private()?);
    let relay = Relay::bind(&program_dir.path().join(SOCKET), args.threads)
        .context("cannot listen for the program")?;
    let command = command(&args, program_dir.path())?;
    let mut feeder = Feeder {
        tap: Tap::new(&args, daemon, daemon_dir.path()).await?,
        name: trawl_feed::feed_name(std::process::id()),
        args: &args,
        relay,
        report: Report::default(),
    };
    let result = async {
        let mut guard = Some(feeder.open().await?);
        let started = tokio::process::Command::from(command).spawn();
        let mut program = started.with_context(|| format!("cannot start {}", args.program[0].display()))?;
        let failure = tokio::select! {
            _ = program.wait() => None,
            () = signals.recv() => None,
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
    feeder.tap.close().await;
    result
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

fn command(args: &FeedArgs, directory: &Path) -> anyhow::Result<Command> {
    let library = trawl_feed::install_library(directory).context("cannot write the library")?;
    let mut command = Command::new(&args.program[0]);
    if trawl_feed::is_suricata(&args.program) {
        command.args(cut_argument(args, directory)?);
    }
    command.args(&args.program[1..]);
    command.envs(trawl_feed::environment(&library, &directory.join(SOCKET)));
    if let Some(user) = &args.user {
        if let Some(closed) = closed_ancestor(directory, user.uid, user.gid) {
            let closed = closed.display();
            anyhow::bail!(
                "the user of --user may not enter {closed}; set TMPDIR to a directory that it may enter, such as /tmp"
            );
        }
        chown(directory, Some(user.uid), Some(user.gid)).context("--user needs root")?;
        command.uid(user.uid).gid(user.gid).env("HOME", &user.home);
    }
    trawl_feed::end_with_parent(&mut command);
    Ok(command)
}

/// A directory above `path` whose mode does not let this user pass.
fn closed_ancestor(path: &Path, uid: u32, gid: u32) -> Option<&Path> {
    let is_closed = |found: std::fs::Metadata| {
        let search_bit = match (found.uid() == uid, found.gid() == gid) {
            (true, _) => 0o100,
            (false, true) => 0o010,
            (false, false) => 0o001,
        };
        uid != 0 && found.mode() & search_bit == 0
    };
    let mut ancestors = path.ancestors().skip(1);
    ancestors.find(|directory| directory.metadata().is_ok_and(is_closed))
}

/// Writes what Suricata needs for the cuts. The user's own arguments follow, and so take precedence.
fn cut_argument(args: &FeedArgs, directory: &Path) -> anyhow::Result<Option<String>> {
    let cuts = Cuts {
        cut_off_bytes: args.cut_off,
        cut_encrypted: args.cut_encrypted,
    };
    let absolute = std::path::absolute(directory)?.display().to_string();
    for (name, text) in cuts.files(&absolute) {
        // The directory is private, and Suricata may run as another user.
        let file = directory.join(name);
        std::fs::write(&file, text)
            .and_then(|()| std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o644)))
            .context("cannot write the settings for the cut")?;
    }
    if !cuts.is_empty() && !trawl_feed::loads_cut_rules(&args.program) {
        warning!("with -S, Suricata's stream events can alert at the end of each cut flow; use -s instead");
    }
    Ok(cuts.argument(&absolute))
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
