//! Progress of long work: a bar on a terminal, plain lines elsewhere. Always on standard error.

use std::io::{self, IsTerminal, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use trawl_view::table::bytes;

/// Shorter work gets no plain lines about its progress.
const LONG_BYTES: u64 = 64 << 20;
const SILENT_TIME: Duration = Duration::from_secs(2);

/// Shows how many bytes are done.
pub struct Progress {
    bar: Option<ProgressBar>,
    what: &'static str,
    total: AtomicU64,
    /// Tenths for which a plain line was printed.
    printed_tenths: AtomicU64,
}

impl Progress {
    pub fn bytes(what: &'static str) -> Self {
        let bar = io::stderr().is_terminal().then(ProgressBar::no_length);
        if let Some(bar) = &bar {
            bar.set_message(what);
        }
        Self {
            bar,
            what,
            total: AtomicU64::new(0),
            printed_tenths: AtomicU64::new(0),
        }
    }

    /// Prints nothing; see [`Self::position`].
    pub fn hidden() -> Self {
        Self {
            bar: Some(ProgressBar::hidden()),
            what: "",
            total: AtomicU64::new(0),
            printed_tenths: AtomicU64::new(0),
        }
    }

    /// Bytes that a bar, hidden or not, counts as done.
    pub fn position(&self) -> u64 {
        self.bar.as_ref().map_or(0, ProgressBar::position)
    }

    /// Starts an attempt at byte `at` of `total`, if that is known.
    pub fn start(&self, at: u64, total: Option<u64>) {
        self.total.store(total.unwrap_or(0), Ordering::Relaxed);
        match (&self.bar, total) {
            (Some(bar), Some(total)) => {
                bar.set_style(style(
                    "{msg} {wide_bar} {binary_bytes}/{binary_total_bytes} {binary_bytes_per_sec} {eta}",
                ));
                bar.set_length(total);
                bar.set_position(at);
            }
            (Some(bar), None) => {
                bar.set_style(style("{msg} {spinner} {binary_bytes} {binary_bytes_per_sec}"));
                bar.set_position(at);
            }
            (None, Some(total)) if at > 0 => {
                eprintln!("{}: resuming at {} of {}", self.what, bytes(at), bytes(total));
            }
            (None, Some(total)) => eprintln!("{}: {}", self.what, bytes(total)),
            (None, None) => {}
        }
    }

    pub fn set_position(&self, position: u64) {
        if let Some(bar) = &self.bar {
            bar.set_position(position);
            return;
        }
        let total = self.total.load(Ordering::Relaxed);
        let tenth = if total >= LONG_BYTES {
            position.saturating_mul(10) / total
        } else {
            0
        };
        if tenth > self.printed_tenths.fetch_max(tenth, Ordering::Relaxed) {
            eprintln!("{}: {} of {}", self.what, bytes(position), bytes(total));
        }
    }

    /// Prints a line above the bar.
    pub fn note(&self, text: &str) {
        match &self.bar {
            Some(bar) => bar.println(text),
            None => eprintln!("{text}"),
        }
    }

    /// Removes the bar.
    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        // The failure is printed on a line of its own.
        self.finish();
    }
}

/// The progress of work that reads several streams. Short work is silent, except on a terminal.
#[derive(Clone)]
pub struct Meter {
    progress: Arc<Progress>,
    done: Arc<AtomicU64>,
}

struct Metered<R>(R, Meter);

impl Meter {
    pub fn new(what: &'static str, total: u64) -> Self {
        if total == 0 || total < LONG_BYTES && !io::stderr().is_terminal() {
            return Self::hidden();
        }
        let progress = Progress::bytes(what);
        progress.start(0, Some(total));
        Self {
            progress: progress.into(),
            done: Arc::default(),
        }
    }

    pub fn hidden() -> Self {
        Self {
            progress: Progress::hidden().into(),
            done: Arc::default(),
        }
    }

    /// Counts what is read from `stream`.
    pub fn count<R: Read>(&self, stream: R) -> impl Read + use<R> {
        Metered(stream, self.clone())
    }

    pub fn set_position(&self, position: u64) {
        self.progress.set_position(position);
    }
}

impl<R: Read> Read for Metered<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Self(stream, meter) = self;
        let count = stream.read(buffer)?;
        meter.set_position(meter.done.fetch_add(count as u64, Ordering::Relaxed) + count as u64);
        Ok(count)
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}

/// Shows `percent` until `work` has ended. Short work is silent, and without a terminal each tenth gets a line.
pub async fn with_percent<T>(what: &'static str, percent: &AtomicU8, work: impl Future<Output = T>) -> T {
    let show = async {
        tokio::time::sleep(SILENT_TIME).await;
        let (progress, mut printed) = (Progress::bytes(what), None);
        loop {
            let done = percent.load(Ordering::Relaxed);
            match &progress.bar {
                Some(bar) => {
                    bar.set_style(style("{msg} {wide_bar} {pos} % {elapsed}"));
                    bar.set_length(100);
                    bar.set_position(done.into());
                }
                None if printed.replace(done / 10) != Some(done / 10) => eprintln!("{what}: {done} %"),
                None => {}
            }
            tokio::time::sleep(SILENT_TIME / 4).await;
        }
    };
    tokio::select! {
        result = work => result,
        never = show => never,
    }
}
