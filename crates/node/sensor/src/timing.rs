//! The timers of the sensor.

use std::time::Duration;

use trawl_analyzer::managed;
use trawl_search_engine::outbox;

/// Intervals, timeouts and backoffs. The program runs with the default; tests shorten them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Longest pause between two reports to the API server.
    pub heartbeat_interval: Duration,
    /// Interval between two checks whether a report is due.
    pub report_check: Duration,
    /// Shortest pause between two reports that differ only in a reason, which can hold changing numbers.
    pub reason_interval: Duration,
    /// How long the first report of a tap waits for starting analyzers, so that the tap goes from Pending to Active.
    pub start_grace: Duration,
    /// Pause between two attempts to read the report of the previous sensor.
    pub resume_retry: Duration,
    /// Interval between two polls of captured.
    pub interface_poll: Duration,
    /// Pause after a failed request to the worker.
    pub worker_retry: Duration,
    /// How long the sensor of a large tap retries a failing worker before it writes its reports itself.
    pub relay_patience: Duration,
    /// Time for the last alerts when the sensor stops.
    pub drain_timeout: Duration,
    pub search: outbox::Timing,
    pub analyzer: managed::Timing,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_secs(30),
            report_check: Duration::from_millis(500),
            reason_interval: Duration::from_secs(5),
            start_grace: Duration::from_secs(15),
            resume_retry: Duration::from_secs(1),
            interface_poll: Duration::from_secs(1),
            worker_retry: Duration::from_secs(2),
            relay_patience: Duration::from_secs(20),
            drain_timeout: Duration::from_secs(3),
            search: outbox::Timing::default(),
            analyzer: managed::Timing::default(),
        }
    }
}
