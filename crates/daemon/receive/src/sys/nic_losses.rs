//! Frames lost in the NIC or its driver.
//!
//! Drivers count them in different places, which [`drivers`] lists. Reading them can wait for the firmware, so a thread
//! reads those of a NIC, and the receive thread takes its last result.

mod coverage;
mod drivers;
mod increase;
mod reader;
mod tally;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use trawl_control::NicLossKinds;

use super::netlink::NetlinkError;
use crate::cpu;
pub(crate) use coverage::Coverage;
pub(crate) use drivers::counts_xdp_drops;
use reader::Reader;

/// A loss shows in the counters of every driver within this time. Older readings count as not measured.
pub const MAX_LOSS_LAG: Duration = Duration::from_secs(5);

/// What a NIC has lost since its rings were opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NicReading {
    /// Frames of all kinds that the driver counts. Never decreases. `None` while the counters cannot be read.
    pub total: Option<u64>,
    /// Those of them whose cause is known.
    pub kinds: NicLossKinds,
    /// How often a counter has restarted, vanished or appeared. Losses of those times may be missing.
    pub interruptions: u32,
    /// Losses of the last so many nanoseconds may not be in it yet.
    pub age_ns: u64,
}

impl NicReading {
    /// Frames lost since an earlier reading. `None` when some may not have been counted.
    #[must_use]
    pub fn since(self, earlier: Self) -> Option<u64> {
        let lost = self.total?.checked_sub(earlier.total?);
        lost.filter(|_| self.interruptions == earlier.interruptions)
    }

    /// The same without figures.
    #[must_use]
    pub fn unmeasured(self) -> Self {
        Self {
            total: None,
            kinds: NicLossKinds::default(),
            ..self
        }
    }
}

/// Why the losses of an interface are not measured.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotMeasured {
    #[error("Trawl does not know where the driver {driver} counts them")]
    UnknownDriver { driver: String },
    #[error("the driver {driver} does not report {counter} with this kernel and device")]
    NoCounter { driver: String, counter: &'static str },
    #[error("a {kind} interface {}", what_it_lacks(kind))]
    Virtual { kind: String },
    #[error("the counters cannot be read: {0}")]
    Unreadable(#[from] NetlinkError),
}

fn what_it_lacks(kind: &str) -> &'static str {
    match kind {
        "bond" => "adds up only the link statistics of its ports, which lack the losses of many drivers",
        _ => "does not count what the NIC beneath it loses",
    }
}

/// Finds out what [`NicLosses::open`] would measure.
pub(crate) fn coverage(index: u32, is_mirror: bool) -> Result<Coverage, NotMeasured> {
    Ok(Reader::open(index, is_mirror)?.coverage)
}

/// The last result of the thread.
#[derive(Clone, Copy, Debug)]
struct Polled {
    reading: NicReading,
    /// When it began to read.
    at: Instant,
    refresh: Duration,
}

impl Polled {
    fn at(self, now: Instant) -> NicReading {
        let age = now.saturating_duration_since(self.at) + self.refresh;
        let reading = NicReading {
            age_ns: age.as_nanos() as u64,
            ..self.reading
        };
        if age > MAX_LOSS_LAG {
            reading.unmeasured()
        } else {
            reading
        }
    }
}

/// Counts losses since it was opened, also after the thread moved to another network namespace.
#[derive(Debug)]
pub(crate) struct NicLosses(Access);

#[derive(Debug)]
enum Access {
    Direct(Box<Reader>),
    Polled(Arc<Mutex<Polled>>),
}

impl NicLosses {
    /// Starts counting.
    pub fn open(index: u32, is_mirror: bool) -> Result<Self, NotMeasured> {
        let reader = Reader::open(index, is_mirror)?;
        match reader.row().poll {
            Some(interval) => Self::in_thread(reader, interval),
            None => Ok(Self(Access::Direct(Box::new(reader)))),
        }
    }

    fn in_thread(reader: Reader, interval: Duration) -> Result<Self, NotMeasured> {
        let polled = Arc::new(Mutex::new(Polled {
            reading: reader.last(),
            at: reader.read_at,
            refresh: reader.row().refresh,
        }));
        let result = Arc::downgrade(&polled);
        let thread = std::thread::Builder::new().name("trawl-nic".into());
        thread
            .spawn(move || poll(reader, interval, &result))
            .map_err(NetlinkError::from)?;
        Ok(Self(Access::Polled(polled)))
    }

    /// Frames lost since then. Never waits for a NIC.
    pub fn read(&mut self) -> NicReading {
        match &mut self.0 {
            Access::Direct(reader) => reader.read(),
            Access::Polled(polled) => polled.lock().at(Instant::now()),
        }
    }
}

/// Reads the counters until the result has no reader.
fn poll(mut reader: Reader, interval: Duration, result: &Weak<Mutex<Polled>>) {
    cpu::avoid_dedicated_cpus();
    // Reading needs no capability.
    if let Ok(mut sets) = capabilities(None) {
        (sets.effective, sets.permitted) = (CapabilitySet::empty(), CapabilitySet::empty());
        let _ = set_capabilities(None, sets);
    }
    loop {
        std::thread::sleep(interval);
        let Some(result) = result.upgrade() else {
            return;
        };
        let (at, reading) = (Instant::now(), reader.read());
        let mut polled = result.lock();
        (polled.at, polled.reading) = (at, reading);
    }
}
