//! Recognizes timestamps that were stored while the clock was ahead.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;

/// The largest difference between two clocks that still counts as skew.
pub(crate) const MAX_CLOCK_SKEW: Duration = Duration::from_secs(600);

/// Whether a clock that was ahead has given this time. It must not count as the latest one until that date comes.
pub fn is_from_the_future(time: Timestamp, now: Timestamp) -> bool {
    now.checked_add(MAX_CLOCK_SKEW).is_ok_and(|limit| time > limit)
}
