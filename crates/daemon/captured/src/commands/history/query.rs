//! What `find` and `export` share: the ring, the window, the filter, and progress.

use std::io::{IsTerminal, stderr};
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use trawl_control::OmissionCause;
use trawl_dataplane::{clock, nic};
use trawl_filter::Filter;
use trawl_history::{LOSS_DELAY_NS, Snapshot, StoredRing};

use crate::attachment::interfaces;
use crate::cli::history::QueryArgs;
use crate::output::{self, message, warning};
use crate::quantity::{format_period, format_time};
use crate::{WrongUsage, filter};

/// How long the newest block is waited for. A daemon writes one every second.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Query {
    pub interface: String,
    pub snapshot: Snapshot,
    /// From where the history begins, if that is later than requested.
    pub window: Range<u64>,
    pub filter: Filter,
}

impl Query {
    pub fn new(args: &QueryArgs) -> anyhow::Result<Self> {
        let until_ns = args.to.min(clock::realtime_ns());
        if args.from >= until_ns {
            bail!(WrongUsage("--from must be before --to, and in the past"));
        }
        let compiled = filter::compile(args.filter.as_deref().unwrap_or_default(), !args.no_tunnels);
        let compiled = compiled.context(WrongUsage("--filter"))?;
        for warning in &compiled.warnings {
            warning!("{warning}");
        }
        let rings = super::rings(&args.ring)?;
        let [ring] = &rings[..] else {
            bail!("there are several rings; choose one: {}", super::choices(&rings));
        };
        let (mut snapshot, began) = (
            super::snapshot(ring, &args.ring, &Snapshot::default())?,
            Instant::now(),
        );
        // The NIC reports the last losses of the window so much later.
        let lag = ring
            .owner
            .interface
            .split(interfaces::SEPARATOR)
            .filter_map(|name| name.parse().ok());
        let lag = lag.map(|name| nic::loss_lag(&name)).max().unwrap_or_default();
        let counted_ns = until_ns.saturating_add(lag.as_nanos() as u64);
        while snapshot.until_ns() < Some(counted_ns + LOSS_DELAY_NS)
            && clock::realtime_ns().saturating_sub(counted_ns) < WRITE_TIMEOUT.as_nanos() as u64
            && began.elapsed() < WRITE_TIMEOUT + lag
        {
            std::thread::sleep(POLL_INTERVAL);
            snapshot = super::snapshot(ring, &args.ring, &snapshot)?;
        }
        let interface = ring.owner.interface.clone();
        let Some(from_ns) = snapshot.covered_from_ns(args.from..until_ns) else {
            let wanted = format_period(args.from, until_ns);
            bail!(
                "the history of {interface} does not cover {wanted}; `trawl-captured history list` shows the times that it covers"
            );
        };
        if from_ns > args.from {
            message!(
                "note: the history of {interface} begins only at {}",
                format_time(from_ns)
            );
        }
        warn_of_outages(ring, &(from_ns..until_ns));
        Ok(Self {
            interface,
            snapshot,
            window: from_ns..until_ns,
            filter: compiled.filter,
        })
    }
}

/// The gaps of a window lack short outages, and the ends of longer ones.
fn warn_of_outages(ring: &StoredRing, window: &Range<u64>) {
    let outages = ring.outages(window).unwrap_or_else(|error| {
        warning!("cannot read when the link was down: {error}");
        Vec::new()
    });
    for outage in outages {
        let (interface, period) = (
            outage.interface.unwrap_or_default(),
            format_period(outage.from_ns, outage.until_ns),
        );
        match outage.cause {
            OmissionCause::Shunted => {
                warning!("the overloaded sensor dropped the bulk of fast flows from {period}");
            }
            _ => warning!("{interface} was down or silent from {period}"),
        }
    }
}

/// Shows on a terminal how much of the window was read, when that takes more than a second.
pub(super) struct ProgressLine {
    window: Range<u64>,
    due: Instant,
    is_shown: bool,
}

impl ProgressLine {
    pub fn new(window: Range<u64>) -> Self {
        Self {
            window,
            due: Instant::now() + Duration::from_secs(1),
            is_shown: false,
        }
    }

    pub fn update(&mut self, reached_ns: u64) {
        if Instant::now() >= self.due && stderr().is_terminal() {
            let share = reached_ns.saturating_sub(self.window.start) as f64
                / (self.window.end - self.window.start) as f64;
            output::redraw_line(&format!("{:3.0} %  {}", 100.0 * share, format_time(reached_ns)));
            (self.due, self.is_shown) = (Instant::now() + POLL_INTERVAL, true);
        }
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        if self.is_shown {
            output::redraw_line("");
        }
    }
}
