//! The timers of trawl-mirror.

use std::time::Duration;

use trawl_kube::lease::LeaseTiming;

/// Intervals, timeouts and backoffs. The program runs with the default; tests shorten them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The timeouts of the leader election.
    pub lease: LeaseTiming,
    /// Interval between two read-backs of a device, which find and repair drift.
    pub resync: Duration,
    /// How long a device has to answer one command.
    pub device_timeout: Duration,
    /// How long the first reconciliation waits for the watch of the Secret. A watch that starts later causes a second one.
    pub secret_wait: Duration,
    /// Pause after a failed reconciliation; doubled after each failure in a row.
    pub first_backoff: Duration,
    /// Longest backoff where a retry adds nothing to the ledger or to the log of the device.
    pub max_backoff: Duration,
    /// Longest backoff after a conflict at the API server.
    pub conflict_backoff: Duration,
    /// Interval between two samples of the frame counters.
    pub sample_interval: Duration,
    /// Interval between the samples that are published after a capture has begun or ended.
    pub burst_interval: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            lease: LeaseTiming::default(),
            resync: Duration::from_mins(5),
            device_timeout: trawl_routeros::DEFAULT_TIMEOUT,
            secret_wait: Duration::from_secs(1),
            first_backoff: Duration::from_secs(1),
            max_backoff: Duration::from_secs(30),
            conflict_backoff: Duration::from_millis(100),
            sample_interval: Duration::from_secs(5),
            burst_interval: Duration::from_secs(1),
        }
    }
}
