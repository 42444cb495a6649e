//! `trawl-captured watch`: rates, losses and history of interfaces, once a second.

use std::collections::HashMap;
use std::io::{IsTerminal, stdout};
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval};
use trawl_control::{AttachmentStatus, Client, TapIdentity};
use trawl_dataplane::clock;
use trawl_serve::signals::ShutdownSignals;

use crate::attachment::Attachment;
use crate::attachment::interfaces::Interfaces;
use crate::cli::WatchArgs;
use crate::commands::local_daemon::LocalDaemon;
use crate::commands::own_interface;
use crate::commands::view::{self, Rate, Row};
use crate::output;
use crate::output::message;

const INTERVAL: Duration = Duration::from_secs(1);
const NIC_CHECK_EVERY: u64 = 10;

/// Where the numbers come from.
enum StatusSource {
    /// All attachments of the daemon, or the one of this tap.
    Daemon(Client, Option<TapIdentity>),
    /// An interface that this command opened.
    Standalone(Arc<Attachment>),
}

pub(crate) async fn run(args: WatchArgs, daemon: LocalDaemon) -> anyhow::Result<ExitCode> {
    let mut signals = ShutdownSignals::new()?;
    let mut source = StatusSource::open(&args, daemon).await?;
    let redraw = stdout().is_terminal() && !args.json;
    let (began, mut totals) = (Instant::now(), HashMap::new());
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut timeout = pin!(async {
        match args.length {
            Some(length) => tokio::time::sleep(length).await,
            None => std::future::pending().await,
        }
    });
    for round in 0u64.. {
        tokio::select! {
            _ = ticks.tick() => {}
            () = signals.recv() => break,
            () = &mut timeout => break,
        }
        let statuses = source.read(round).await?;
        let rows = rows(&statuses, &mut totals, began.elapsed());
        // Rates need two readings.
        if round == 0 && !redraw {
            continue;
        }
        if !print(&args, redraw, &rows)? {
            break;
        }
    }
    if let StatusSource::Standalone(attachment) = source {
        tokio::task::spawn_blocking(move || attachment.close("watching ended")).await?;
    }
    Ok(ExitCode::SUCCESS)
}

impl StatusSource {
    async fn open(args: &WatchArgs, daemon: LocalDaemon) -> anyhow::Result<Self> {
        let client = daemon.client.clone().with_answer_timeout(Duration::from_secs(5));
        if args.interface.is_empty() {
            client.status().await?;
            return Ok(Self::Daemon(client, None));
        }
        let interfaces = Interfaces::of_options(&args.interface, args.sharing.exclusive)?;
        if !args.alone
            && let Some(found) = daemon.attachment_or_advice(&interfaces).await?
        {
            message!(
                "{interfaces} is attached by the daemon for tap {}; showing its counters",
                found.tap.name
            );
            if let Some(note) = args.ring.ignored_note() {
                message!("{note}");
            }
            return Ok(Self::Daemon(client, Some(found.tap)));
        }
        Ok(Self::Standalone(
            own_interface::open(interfaces, &args.ring, args.sharing).await?,
        ))
    }

    async fn read(&mut self, round: u64) -> anyhow::Result<Vec<AttachmentStatus>> {
        match self {
            Self::Daemon(client, tap) => {
                let mut all = client.status().await?.attachments;
                if let Some(tap) = tap {
                    all.retain(|a| a.tap == *tap);
                }
                Ok(all)
            }
            Self::Standalone(attachment) => {
                if round.is_multiple_of(NIC_CHECK_EVERY) {
                    tokio::task::block_in_place(|| attachment.check_nic());
                }
                own_interface::supervise(attachment).await;
                Ok(vec![attachment.status()])
            }
        }
    }
}

/// The counters of an attachment at one time.
struct Reading {
    at: Duration,
    packets: u64,
    bytes: u64,
}

/// The last reading for each opening of an attachment, by its tap and the time of the opening.
type Totals = HashMap<(TapIdentity, u64), Reading>;

/// One row for each attachment, with its rates since the last reading.
fn rows(statuses: &[AttachmentStatus], totals: &mut Totals, now: Duration) -> Vec<Row> {
    let time_ns = clock::realtime_ns();
    let mut current = Totals::new();
    let rows = statuses.iter().map(|status| {
        let key = (status.tap.clone(), status.attached_at_ns);
        let (packets, bytes) = (status.counters.packets, status.counters.bytes);
        let rate = totals.get(&key).map(|then| {
            let seconds = (now - then.at).as_secs_f64().max(0.001);
            let per_second = |n: u64, last: u64| n.saturating_sub(last) as f64 / seconds;
            Rate {
                packets: per_second(packets, then.packets),
                bits: per_second(bytes, then.bytes) * 8.0,
            }
        });
        current.insert(
            key,
            Reading {
                at: now,
                packets,
                bytes,
            },
        );
        Row::new(time_ns, status, rate)
    });
    let rows = rows.collect();
    *totals = current;
    rows
}

/// Returns false when the reader of the output has closed it.
fn print(args: &WatchArgs, redraw: bool, rows: &[Row]) -> anyhow::Result<bool> {
    let text = if args.json {
        let lines: Result<Vec<_>, _> = rows.iter().map(serde_json::to_string).collect();
        lines?.iter().map(|line| format!("{line}\n")).collect()
    } else if redraw {
        format!("\x1b[H\x1b[J{}", view::screen(rows))
    } else {
        view::lines(rows)
    };
    output::write(text.as_bytes())
}
