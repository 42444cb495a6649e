//! `trawl-captured feed`: runs a program that uses libpcap on a feed.

mod tap;
pub(crate) mod user;

use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, sleep, timeout};
use trawl_control::{Feed, FeedGuard, FeedSelection, FeedStatus};
use trawl_feed::{DEFAULT_RING_BYTES, Geometry, INTERFACE, OpenFeed, Relay};
use trawl_serve::signals::ShutdownSignals;

use crate::cli::feed::FeedArgs;
use crate::local_daemon::LocalDaemon;
use crate::output::message;
use tap::Tap;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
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
    let (of_daemon, of_program) = (private()?, private()?);
    let relay = Relay::bind(&of_program.path().join(SOCKET), args.threads)
        .context("cannot listen for the program")?;
    let command = command(&args, of_program.path())?;
    let mut feeder = Feeder {
        tap: Tap::new(&args, daemon, of_daemon.path()).await?,
        name: format!("feed-{}", std::process::id()),
        args: &args,
        relay,
        totals: Totals::default(),
    };
    let result = async {
        let mut guard = Some(feeder.open().await?);
        let started = tokio::process::Command::from(command).spawn();
        let mut program = started.with_context(|| format!("cannot start {}", args.program[0].display()))?;
        let status = loop {
            tokio::select! {
                status = program.wait() => break status?,
                () = signals.recv() => tap::terminate(&program),
                () = feeder.keep_open(&mut guard) => {}
            }
        };
        feeder.count().await;
        message!("{}", feeder.totals);
        let code = status.code().or(status.signal().map(|signal| 128 + signal));
        Ok(ExitCode::from(code.unwrap_or(1) as u8))
    };
    let result = result.await;
    feeder.tap.close().await;
    result
}

fn command(args: &FeedArgs, directory: &Path) -> anyhow::Result<Command> {
    let library = trawl_feed::install_library(directory).context("cannot write the library")?;
    let mut command = Command::new(&args.program[0]);
    command.args(&args.program[1..]);
    command.envs(trawl_feed::environment(&library, &directory.join(SOCKET)));
    if let Some(user) = args.user {
        chown(directory, Some(user.uid), Some(user.gid)).context("--user needs root")?;
        command.uid(user.uid).gid(user.gid);
    }
    trawl_feed::end_with_parent(&mut command);
    Ok(command)
}

struct Feeder<'a> {
    args: &'a FeedArgs,
    tap: Tap,
    name: String,
    relay: Relay,
    totals: Totals,
}

impl Feeder<'_> {
    async fn open(&mut self) -> anyhow::Result<FeedGuard> {
        let request = Feed {
            tap: self.tap.attach(self.args).await?,
            interface: self.name.clone(),
            selection: FeedSelection {
                filter: self.args.filter.clone(),
                cut_off_bytes: self.args.cut_off,
            },
        };
        let geometry = Geometry::new(self.args.threads, DEFAULT_RING_BYTES).context("--threads")?;
        let feed = OpenFeed::request(self.tap.client(), request, geometry).await?;
        self.relay.set_feed(Some(feed.rings));
        self.totals.begin_feed();
        Ok(feed.guard)
    }

    /// Opens the feed again whenever the daemon closes it, and reports what the program misses. Never ends.
    async fn keep_open(&mut self, guard: &mut Option<FeedGuard>) {
        let (mut refusal, mut warned_at, mut dropped) = (String::new(), Instant::now(), 0);
        loop {
            match guard {
                Some(open) => {
                    if let Ok(error) = timeout(CHECK_INTERVAL, open.closed()).await {
                        message!("the program gets no packets: {error}");
                        *guard = None;
                    }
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
            self.count().await;
            if warned_at.elapsed() >= WARNING_INTERVAL {
                warned_at = Instant::now();
                self.warn(self.totals.sum().dropped - dropped);
                dropped = self.totals.sum().dropped;
            }
        }
    }

    fn warn(&self, dropped: u64) {
        let (readers, threads) = (self.relay.readers(), self.args.threads);
        if readers < threads as usize {
            message!(
                "warning: only {readers} of {threads} rings are read; the program must use a shared libpcap, and open {INTERFACE} once for each of --threads"
            );
        } else if dropped > 0 {
            message!("warning: the program is too slow, and has lost {dropped} more packets");
        }
    }

    async fn count(&mut self) {
        let client = self.tap.client().clone().with_answer_timeout(CHECK_INTERVAL);
        let attachments = client
            .status()
            .await
            .into_iter()
            .flat_map(|status| status.attachments);
        if let Some(own) = attachments
            .flat_map(|tap| tap.feeds)
            .find(|feed| feed.interface == self.name)
        {
            self.totals.current = Counts::from(own);
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Counts {
    read: u64,
    unread: u64,
    dropped: u64,
    filtered: u64,
    cut_off: u64,
}

impl From<FeedStatus> for Counts {
    fn from(feed: FeedStatus) -> Self {
        let read = feed.rings.map_or(0, |rings| rings.read);
        Self {
            read,
            unread: feed.packets.saturating_sub(read),
            dropped: feed.dropped,
            filtered: feed.filtered.unwrap_or(0),
            cut_off: feed.cut_off.unwrap_or(0),
        }
    }
}

/// The counters of all feeds that the program has had.
#[derive(Default)]
struct Totals {
    feeds: u32,
    earlier: Counts,
    current: Counts,
}

impl Totals {
    fn begin_feed(&mut self) {
        (self.feeds, self.earlier, self.current) = (self.feeds + 1, self.sum(), Counts::default());
    }

    fn sum(&self) -> Counts {
        let (a, b) = (self.earlier, self.current);
        Counts {
            read: a.read + b.read,
            unread: a.unread + b.unread,
            dropped: a.dropped + b.dropped,
            filtered: a.filtered + b.filtered,
            cut_off: a.cut_off + b.cut_off,
        }
    }
}

impl std::fmt::Display for Totals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sum = self.sum();
        write!(
            f,
            "feed: {} packets read, {} unread, {} lost to a full ring, {} filtered, {} cut off",
            sum.read, sum.unread, sum.dropped, sum.filtered, sum.cut_off
        )?;
        match self.feeds {
            0 | 1 => Ok(()),
            _ => f.write_str("; the feed was interrupted, so more packets were lost than are counted"),
        }
    }
}
