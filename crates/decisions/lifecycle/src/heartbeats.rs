//! Judges heartbeats by when they changed, so that the clocks of their senders do not matter.

use std::collections::HashMap;
use std::time::Duration;

use k8s_openapi::jiff::{SignedDuration, Timestamp};

/// The last heartbeat of each sender.
#[derive(Debug, Default)]
pub struct Heartbeats(HashMap<String, Heartbeat>);

#[derive(Debug)]
struct Heartbeat {
    time: Timestamp,
    clock_skew: SignedDuration,
    read_at: Timestamp,
    /// Time and skew of the heartbeat before, which a slower reader may still see.
    previous: Option<(Timestamp, SignedDuration)>,
}

impl Heartbeats {
    /// Notes a heartbeat that was read at `now`, and returns how far the clock of its sender is ahead.
    ///
    /// The skew is measured when the heartbeat changes. Of one that was not read within `stale`, that moment is unknown:
    /// it may be old, so its own time counts, unless that is in the future.
    pub fn observe(
        &mut self,
        sender: &str,
        time: Timestamp,
        now: Timestamp,
        stale: Duration,
    ) -> SignedDuration {
        let is_recent = |last: &Heartbeat| now.duration_since(last.read_at).unsigned_abs() < stale;
        let (clock_skew, previous) = match self.0.get(sender).filter(|last| is_recent(last)) {
            Some(last) if last.time == time => (last.clock_skew, last.previous),
            Some(last) => match last.previous {
                Some((earlier, clock_skew)) if earlier == time => return clock_skew,
                _ => (time.duration_since(now), Some((last.time, last.clock_skew))),
            },
            None => {
                self.0.retain(|_, last| is_recent(last));
                (time.duration_since(now).max(SignedDuration::ZERO), None)
            }
        };
        let heartbeat = Heartbeat {
            time,
            clock_skew,
            read_at: now,
            previous,
        };
        self.0.insert(sender.into(), heartbeat);
        clock_skew
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The age of each heartbeat, for pairs of its time and the time of reading, in seconds.
    fn ages(readings: &[(i64, i64)]) -> Vec<i64> {
        let (mut heartbeats, at) = (Heartbeats::default(), |second| {
            Timestamp::from_second(second).unwrap()
        });
        let age = |&(time, now): &(i64, i64)| {
            now + heartbeats
                .observe("a", at(time), at(now), Duration::from_secs(90))
                .as_secs()
                - time
        };
        readings.iter().map(age).collect()
    }

    #[test]
    fn heartbeat_of_a_late_clock_is_fresh_once_it_changes() {
        assert_eq!(
            ages(&[(0, 600), (15, 615), (15, 675), (15, 735)]),
            [600, 0, 60, 120]
        );
    }

    #[test]
    fn heartbeat_from_the_future_ages() {
        assert_eq!(ages(&[(3600, 0), (3600, 60), (3600, 120)]), [0, 60, 120]);
    }

    #[test]
    fn outdated_read_of_a_heartbeat_is_no_new_heartbeat() {
        assert_eq!(ages(&[(0, 0), (30, 30), (0, 31), (30, 60)]), [0, 0, 31, 30]);
    }

    #[test]
    fn change_during_a_long_pause_proves_nothing() {
        assert_eq!(ages(&[(0, 0), (15, 600)]), [0, 585]);
    }
}
