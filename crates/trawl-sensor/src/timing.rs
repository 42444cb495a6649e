//! The timers of the sensor.

use std::time::Duration;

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
    /// Pause before a feed is requested again.
    pub feed_retry: Duration,
    /// Pause after a failed request to the worker.
    pub worker_retry: Duration,
    /// How long the sensor of a large tap retries a failing worker before it writes its reports itself.
    pub relay_patience: Duration,
    /// Time for the last alerts when the sensor stops.
    pub drain_timeout: Duration,
    pub search: outbox::Timing,
    /// Interval between two checks of an analyzer.
    pub analyzer_check: Duration,
    /// Time without statistics after which an analyzer is restarted.
    pub max_silence: Duration,
    /// After an analyzer has run for so long, its next failure counts as a first one.
    pub stable_after: Duration,
    /// Pause before an analyzer is restarted; doubles with each failure in a row, up to `max_restart_backoff`.
    pub restart_backoff: Duration,
    pub max_restart_backoff: Duration,
    /// Pause before a failed refresh of rules or scripts is retried; doubles up to `max_content_backoff`.
    pub content_backoff: Duration,
    pub max_content_backoff: Duration,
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
            feed_retry: Duration::from_secs(1),
            worker_retry: Duration::from_secs(2),
            relay_patience: Duration::from_secs(20),
            drain_timeout: Duration::from_secs(3),
            search: outbox::Timing::default(),
            analyzer_check: Duration::from_millis(250),
            max_silence: Duration::from_secs(40),
            stable_after: Duration::from_secs(60),
            restart_backoff: Duration::from_secs(1),
            max_restart_backoff: Duration::from_secs(30),
            content_backoff: Duration::from_secs(2),
            max_content_backoff: Duration::from_secs(600),
        }
    }
}
