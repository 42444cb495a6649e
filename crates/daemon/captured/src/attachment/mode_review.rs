//! Decides when the receive modes of a mirror interface are compared again.
//!
//! A comparison costs the history and half a second of packets, and a sudden rise of traffic is when they are needed most.
//! So only lasting loss causes one.

use std::time::{Duration, Instant};

use trawl_control::Counters;
use trawl_dataplane::ring::mirror::MIN_RATE;
use trawl_util::doubled;

/// Checks in a row, a second apart, that must find new losses.
const LOSING_CHECKS: u32 = 5;
/// The pause after a comparison doubles, because both modes may lose.
const FIRST_PAUSE: Duration = Duration::from_secs(60);
const MAX_PAUSE: Duration = Duration::from_secs(3600);

/// Watches the losses of an interface.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ModeReview {
    compared: Option<Comparison>,
    /// The counters at the last check.
    counters: Counters,
    pauses: u64,
    losing_checks: u32,
}

/// The last comparison of the modes.
#[derive(Clone, Copy, Debug)]
struct Comparison {
    began: Instant,
    /// Until the next one.
    pause: Duration,
}

impl ModeReview {
    /// Whether to compare the modes now. Call it once a second. `pauses` counts the times that the ring was left to overflow
    /// on purpose, which says nothing about the mode.
    pub fn is_due(&mut self, counters: Counters, pauses: u64, now: Instant) -> bool {
        let before = std::mem::replace(&mut self.counters, counters);
        let arrived = counters.received().saturating_sub(before.received());
        let lost = lost(&counters).saturating_sub(lost(&before));
        let was_paused = std::mem::replace(&mut self.pauses, pauses) != pauses;
        let is_losing = !was_paused && arrived >= MIN_RATE && lost * 1000 > arrived;
        self.losing_checks = if is_losing { self.losing_checks + 1 } else { 0 };
        self.losing_checks >= LOSING_CHECKS && self.compared.is_none_or(|last| now >= last.began + last.pause)
    }

    /// Notes that the modes are compared now.
    pub fn begin(&mut self, now: Instant) {
        let pause = self
            .compared
            .map_or(FIRST_PAUSE, |last| doubled(last.pause, MAX_PAUSE));
        self.compared = Some(Comparison { began: now, pause });
    }
}

/// Without the frames that no receive mode would get, and without shunted bulk, for which AF_PACKET would drop frames of
/// any kind.
fn lost(counters: &Counters) -> u64 {
    let invalid = counters.nic_losses.oversize.unwrap_or(0) + counters.nic_losses.crc.unwrap_or(0);
    let ring = counters
        .dropped_ring
        .unwrap_or(0)
        .saturating_sub(counters.shunted.unwrap_or(0));
    ring + counters.dropped_nic.unwrap_or(0).saturating_sub(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds in which the modes are compared, when 100,000 packets arrive in each and so many are lost.
    fn comparisons(lost_in: impl Fn(u64) -> u64) -> Vec<u64> {
        comparisons_with_pauses(lost_in, 0)
    }

    /// The same when the ring is paused in each of the first so many seconds.
    fn comparisons_with_pauses(lost_in: impl Fn(u64) -> u64, paused_seconds: u64) -> Vec<u64> {
        let (began, mut review, mut lost) = (Instant::now(), ModeReview::default(), 0);
        let mut seconds = vec![];
        for second in 1..400 {
            lost += lost_in(second);
            let counters = Counters {
                packets: second * 100_000,
                dropped_ring: Some(lost),
                ..Counters::default()
            };
            let now = began + Duration::from_secs(second);
            if review.is_due(counters, second.min(paused_seconds), now) {
                review.begin(now);
                seconds.push(second);
            }
        }
        seconds
    }

    #[test]
    fn traffic_and_short_or_small_losses_cause_no_comparison() {
        assert!(comparisons(|_| 0).is_empty());
        assert!(comparisons(|_| 100).is_empty());
        assert!(comparisons(|second| if second % 10 < 4 { 50_000 } else { 0 }).is_empty());
    }

    #[test]
    fn drops_during_a_pause_for_writers_cause_no_comparison() {
        // The counters show the last drops a check later.
        assert!(comparisons_with_pauses(|second| if second <= 21 { 50_000 } else { 0 }, 20).is_empty());
        assert_eq!(comparisons_with_pauses(|_| 50_000, 20)[0], 25);
    }

    #[test]
    fn oversize_and_damaged_frames_are_no_reason_to_compare() {
        let mut counters = Counters {
            dropped_nic: Some(30),
            ..Counters::default()
        };
        (counters.nic_losses.oversize, counters.nic_losses.crc) = (Some(20), Some(3));
        assert_eq!(lost(&counters), 7);
    }

    #[test]
    fn shunted_bulk_is_no_reason_to_compare() {
        let counters = Counters {
            dropped_ring: Some(900),
            shunted: Some(898),
            ..Counters::default()
        };
        assert_eq!(lost(&counters), 2);
    }

    #[test]
    fn lasting_loss_causes_comparisons_with_growing_pauses() {
        assert_eq!(comparisons(|_| 101), [5, 65, 185]);
    }
}
