//! Timeouts and intervals of the state machines. One value of [`Timing`] per installation; tests shorten it.

use std::time::Duration;

/// How long the pod of a capture may take to start.
pub const START_BUDGET: Duration = Duration::from_secs(300);
/// How long its upload may take.
pub const UPLOAD_BUDGET: Duration = Duration::from_secs(900);
/// How long a terminated runner may take to store what it has.
pub const STOP_BUDGET: Duration = Duration::from_secs(120);

/// Timeouts, grace periods and requeue intervals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// How long a CaptureJob waits for its tap and node before it fails.
    pub target_wait: Duration,
    /// Age at which the heartbeat of a sensor is stale.
    pub heartbeat_stale: Duration,
    /// Longest interval between two reconciliations of an unfinished CaptureJob.
    pub job_requeue: Duration,
    /// Longest interval between two reconciliations of a NetworkTap, so that stale heartbeats are noticed.
    pub tap_requeue: Duration,
    /// Interval between two checks whether deleted objects are gone.
    pub cleanup_requeue: Duration,
    /// Interval between two attempts to record something while the audit ledger is unavailable.
    pub audit_retry: Duration,
    /// How long after its deletion deadline a terminating pod still counts although its node does not respond.
    pub terminating_pod_grace: Duration,
    /// All that a capture may take beside its duration, from request to end. Then it has timed out.
    pub capture_overhead: Duration,
    /// Interval between two attempts to delete an artifact that the store refuses to delete.
    pub retention_retry: Duration,
    /// How long after its deadline an artifact that is still stored is overdue.
    pub retention_overdue: Duration,
    /// Longest wait for a deadline without a look at the clock, which may have been set meanwhile.
    pub clock_check: Duration,
    /// Interval between two sweeps for objects that belong to no capture.
    pub sweep_interval: Duration,
    /// Time after the end of a capture in which a sweep ignores its objects: an upload may still be running.
    pub sweep_grace: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            target_wait: Duration::from_secs(180),
            heartbeat_stale: Duration::from_secs(90),
            job_requeue: Duration::from_secs(15),
            tap_requeue: Duration::from_secs(30),
            cleanup_requeue: Duration::from_secs(2),
            audit_retry: Duration::from_secs(5),
            terminating_pod_grace: Duration::from_secs(60),
            capture_overhead: Duration::from_secs(180 + 60) + START_BUDGET + UPLOAD_BUDGET + STOP_BUDGET,
            retention_retry: Duration::from_secs(3600),
            retention_overdue: Duration::from_secs(24 * 3600),
            clock_check: Duration::from_secs(3600),
            sweep_interval: Duration::from_secs(3600),
            sweep_grace: Duration::from_secs(3600) + START_BUDGET + UPLOAD_BUDGET + STOP_BUDGET,
        }
    }
}
