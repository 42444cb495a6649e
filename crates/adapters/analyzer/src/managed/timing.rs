//! The timers of an analyzer.

use std::time::Duration;

/// Intervals, timeouts and backoffs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Pause before a feed is requested again.
    pub feed_retry: Duration,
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
            feed_retry: Duration::from_secs(1),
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
