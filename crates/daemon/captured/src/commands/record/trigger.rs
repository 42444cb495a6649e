//! Waits for the trigger of a recording, and for the signals that end it.

use std::io::{BufRead, IsTerminal, stdin};
use std::time::Duration;

use anyhow::bail;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use trawl_dataplane::clock;
use trawl_serve::signals::ShutdownSignals;

use crate::cli::RecordArgs;
use crate::output::message;
use crate::quantity::format_seconds;

const INTERRUPTED: &str = "interrupted before the trigger; nothing was recorded";

/// The signals of a recording. Create it before anything is opened, so that none of them ends the process.
pub(crate) struct Signals {
    shutdown: ShutdownSignals,
    user: Signal,
}

impl Signals {
    pub fn new() -> std::io::Result<Self> {
        Ok(Self {
            shutdown: ShutdownSignals::new()?,
            user: signal(SignalKind::user_defined1())?,
        })
    }

    /// Waits for a signal that ends the recording.
    pub async fn wait_for_stop(&mut self) {
        self.shutdown.recv().await;
    }

    /// Waits for the trigger and returns its time in nanoseconds since the epoch. Without `--wait` the trigger comes after
    /// `history`, the time in which packets are collected from before it.
    pub async fn wait_for_trigger(&mut self, args: &RecordArgs, history: Duration) -> anyhow::Result<u64> {
        if args.wait {
            self.wait_for_user(args).await?;
        } else if !history.is_zero() {
            message!(
                "no history is available: collecting packets now; the recording begins in {}. For what a daemon has kept on disk, use `trawl-captured history export`",
                format_seconds(history.as_nanos() as u64)
            );
            tokio::select! {
                () = tokio::time::sleep(history) => {}
                () = self.wait_for_stop() => bail!(INTERRUPTED),
            }
        }
        Ok(clock::realtime_ns())
    }

    async fn wait_for_user(&mut self, args: &RecordArgs) -> anyhow::Result<()> {
        let key = if stdin().is_terminal() {
            "press Enter or "
        } else {
            ""
        };
        message!(
            "waiting for the trigger: {key}kill -USR1 {}; the file will begin {} before it and end {} after it",
            std::process::id(),
            format_seconds(args.pre.as_nanos() as u64),
            format_seconds(args.duration.as_nanos() as u64)
        );
        let mut lines = stdin_lines();
        tokio::select! {
            Some(()) = lines.recv() => return Ok(()),
            _ = self.user.recv() => return Ok(()),
            () = self.shutdown.recv() => {}
        }
        bail!(INTERRUPTED)
    }
}

/// Sends once when a line is read; the end of the input sends nothing. Uses a thread, because a blocking read cannot be
/// cancelled.
fn stdin_lines() -> mpsc::UnboundedReceiver<()> {
    let (sender, lines) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        let mut text = String::new();
        if stdin().lock().read_line(&mut text).is_ok() && text.ends_with('\n') {
            let _ = sender.send(());
        }
    });
    lines
}
