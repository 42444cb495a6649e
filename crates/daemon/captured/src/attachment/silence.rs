//! Detects an interface that receives nothing while the others of its tap do. Behind a network TAP that means half of
//! each conversation is missing, although every link is up: a fibre in the wrong port, or the wrong NIC in the tap.

use std::time::{Duration, Instant};

/// Frames of the other interfaces that go unanswered before silence means anything. One side of an idle link may chatter.
const MIN_UNANSWERED: u64 = 50;
/// How long an answer may then take.
const PATIENCE: Duration = Duration::from_secs(10);

/// Watches one interface.
#[derive(Debug, Default)]
pub(super) struct SilenceDetector {
    own: u64,
    /// What the others had received when `own` last changed.
    others: u64,
    suspected_since: Option<Instant>,
}

impl SilenceDetector {
    /// Takes the frames that this interface and all others have received. Call it once a second.
    pub fn is_silent(&mut self, own: u64, others: u64, now: Instant) -> bool {
        if own != self.own {
            (self.own, self.others, self.suspected_since) = (own, others, None);
        }
        others.saturating_sub(self.others) >= MIN_UNANSWERED
            && now >= *self.suspected_since.get_or_insert(now) + PATIENCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds in which it is silent, given both counts at each second.
    fn silent_seconds(counts: impl Fn(u64) -> (u64, u64)) -> Vec<u64> {
        let (began, mut detector) = (Instant::now(), SilenceDetector::default());
        let is_silent = |second: &u64| {
            let (own, others) = counts(*second);
            detector.is_silent(own, others, began + Duration::from_secs(*second))
        };
        (0..40).filter(is_silent).collect()
    }

    #[test]
    fn idle_or_lopsided_link_is_not_silent() {
        assert!(silent_seconds(|_| (0, 0)).is_empty());
        assert!(silent_seconds(|second| (0, second)).is_empty());
        assert!(silent_seconds(|second| (second / 9, second * 100_000)).is_empty());
        // The answer to the first burst after a long pause comes one check later.
        assert!(silent_seconds(|second| (u64::from(second > 30), 1000 * u64::from(second >= 30))).is_empty());
    }

    #[test]
    fn silence_beside_traffic_lasts_until_the_next_frame() {
        let seconds = silent_seconds(|second| (second.saturating_sub(14), second * 100));
        assert_eq!(seconds, [11, 12, 13, 14]);
    }
}
