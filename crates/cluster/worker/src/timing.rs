//! The timers of the worker.

use std::time::Duration;

use trawl_kube::lease::LeaseTiming;
use trawl_policy::{drill, orders};

/// Intervals, timeouts and backoffs. The program runs with the default; tests shorten them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The timeouts of the leader election.
    pub lease: LeaseTiming,
    /// Time for sensors and Relay to connect to a new leader, which would otherwise report them as disconnected.
    pub source_grace: Duration,
    /// Interval at which all changed statuses are written, and the Lease that the operator watches is renewed.
    pub flush_interval: Duration,
    /// Interval at which urgent changes are written, and a failed flush is repeated.
    pub status_check: Duration,
    /// How long a routine report of a sensor waits for those of the other nodes of its tap.
    pub report_delay: Duration,
    /// Least time between two updates of the engine, so that a burst of status writes causes few of them.
    pub debounce: Duration,
    /// Time for one attempt to create a CaptureJob.
    pub create_timeout: Duration,
    /// Pause before the next attempt.
    pub create_retry: Duration,
    /// How long the refusal of a job stands for the further jobs of its policy: each attempt costs an audit record.
    pub refusal_backoff: Duration,
    /// How long a TokenReview is used for further batches, and so how long the token of a deleted pod can still push.
    pub review_lifetime: Duration,
    /// How long a sensor's poll waits for an order before it is answered with none.
    pub poll_time: Duration,
    /// How long an order waits for its sensor.
    pub order_lifetime: Duration,
    /// How long a decision waits for a sensor to say whether a capture covers the event.
    pub join_timeout: Duration,
    /// How long events wait for a running capture that confirms nothing. A sensor repeats its batch after 15 s.
    pub join_wait: Duration,
    /// Pause between two attempts to read Hubble's stored cursor.
    pub cursor_retry: Duration,
    /// Interval between two checks for due drills, and between two reads of the job of a drill.
    pub drill_poll: Duration,
    /// Pause after a failed write of the request or the result of a drill.
    pub drill_retry: Duration,
    /// Time after which a drill has failed.
    pub drill_timeout: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            lease: LeaseTiming::default(),
            source_grace: Duration::from_secs(3),
            flush_interval: Duration::from_secs(15),
            status_check: Duration::from_secs(1),
            report_delay: Duration::from_secs(10),
            debounce: Duration::from_millis(100),
            create_timeout: Duration::from_secs(15),
            create_retry: Duration::from_secs(1),
            refusal_backoff: Duration::from_secs(1),
            review_lifetime: Duration::from_secs(30),
            poll_time: orders::POLL_TIME,
            order_lifetime: Duration::from_secs(10),
            join_timeout: Duration::from_secs(3),
            join_wait: Duration::from_secs(10),
            cursor_retry: Duration::from_secs(2),
            drill_poll: Duration::from_millis(500),
            drill_retry: Duration::from_secs(5),
            drill_timeout: drill::TIMEOUT,
        }
    }
}
