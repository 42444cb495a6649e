//! Samples of the loss counters over time, from which a capture gets the losses within its window.

use std::collections::VecDeque;

use crate::ring::queue::Losses;

/// Maximum number of samples, and minimum nanoseconds from one to the next but one. Together they cover five minutes in
/// which the counters never stand still, however often captures end.
const MOST: usize = 2 * 2048;
const SPACING_NS: u64 = 150_000_000;

/// Loss totals of a queue, each with the time of reading in nanoseconds since the epoch.
#[derive(Debug)]
pub(crate) struct LossSamples(VecDeque<(u64, Losses)>);

impl LossSamples {
    pub fn new(at_ns: u64, losses: Losses) -> Self {
        Self([(at_ns, losses)].into())
    }

    pub fn add(&mut self, at_ns: u64, losses: Losses) {
        let last_but_one = self.0.len().checked_sub(2).and_then(|i| self.0.get(i));
        let is_same = |other: &Losses| (other.ring, other.nic) == (losses.ring, losses.nic);
        let stands_still = |then| is_same(then) && is_same(&self.now());
        if last_but_one.is_some_and(|(at, then)| at_ns.saturating_sub(*at) < SPACING_NS || stands_still(then))
        {
            self.0.pop_back();
        } else if self.0.len() == MOST {
            // The first one stays, so that a window that begins before the others is not taken for one without losses.
            self.0.remove(1);
        }
        self.0.push_back((at_ns, losses));
    }

    /// The latest totals.
    pub fn now(&self) -> Losses {
        self.0.back().map_or_else(Losses::default, |(_, l)| *l)
    }

    /// The totals at this time, or of the last sample before it.
    pub fn before(&self, ns: u64) -> Losses {
        let later = self.0.partition_point(|(at, _)| *at <= ns);
        self.0
            .get(later.saturating_sub(1))
            .map(|(_, l)| *l)
            .unwrap_or_default()
    }

    /// Losses from `start_ns` to `end_ns`, each rounded outwards to the next sample.
    pub fn between(&self, start_ns: u64, end_ns: u64) -> Losses {
        let after = self.0.partition_point(|(at, _)| *at < end_ns);
        let then = self.before(start_ns);
        let until = self.0.get(after).map_or_else(|| self.now(), |(_, l)| *l);
        // A counter that decreased or was missing gives no difference.
        let since = |now: Option<u64>, then: Option<u64>| now?.checked_sub(then?);
        Losses {
            ring: since(until.ring, then.ring),
            nic: since(until.nic, then.nic),
            offered: since(until.offered, then.offered),
            tagged: since(until.tagged, then.tagged),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring(lost: u64) -> Losses {
        Losses {
            ring: Some(lost),
            ..Losses::default()
        }
    }

    const SECOND: u64 = 1_000_000_000;

    fn samples(totals: &[(u64, Losses)]) -> LossSamples {
        let mut samples = LossSamples::new(totals[0].0 * SECOND, totals[0].1);
        totals[1..]
            .iter()
            .for_each(|(at, losses)| samples.add(at * SECOND, *losses));
        samples
    }

    fn lost(samples: &LossSamples, from: u64, to: u64) -> Option<u64> {
        samples.between(from * SECOND, to * SECOND).ring
    }

    #[test]
    fn a_past_window_gets_its_losses_rounded_outwards() {
        let samples = samples(&[(10, ring(5)), (20, ring(7)), (30, ring(17)), (40, ring(37))]);
        assert_eq!(lost(&samples, 20, 30), Some(10));
        assert_eq!(lost(&samples, 25, 26), Some(10));
        assert_eq!(lost(&samples, 25, 31), Some(30));
        assert_eq!(
            lost(&samples, 5, 15),
            Some(2),
            "before the first sample nothing is known to be lost"
        );
        assert_eq!(lost(&samples, 35, 90), Some(20));
        assert_eq!(lost(&samples, 50, 90), Some(0));
        let nic = samples.between(20 * SECOND, 30 * SECOND).nic;
        assert_eq!(nic, None, "not measured is not zero");
    }

    #[test]
    fn a_reset_or_missing_counter_gives_no_difference() {
        let samples = samples(&[
            (10, ring(50)),
            (20, ring(3)),
            (30, Losses::default()),
            (40, ring(9)),
        ]);
        assert_eq!(lost(&samples, 10, 20), None);
        assert_eq!(lost(&samples, 20, 30), None);
        assert_eq!(lost(&samples, 30, 40), None);
        assert_eq!(lost(&samples, 20, 40), Some(6));
    }

    #[test]
    fn losses_of_hours_ago_are_not_forgotten() {
        let (mut rare, mut steady) = (LossSamples::new(0, ring(0)), LossSamples::new(0, ring(0)));
        for second in 1..=20_000 {
            rare.add(second * SECOND, ring(if second < 100 { 0 } else { 5 }));
            steady.add(second * SECOND, ring(second));
        }
        assert_eq!(
            (lost(&rare, 50, 200), lost(&rare, 150, 20_000)),
            (Some(5), Some(0))
        );
        assert!(lost(&steady, 50, 200) >= Some(150));
    }

    #[test]
    fn frequent_samples_keep_five_minutes_of_losses() {
        let mut samples = LossSamples::new(0, ring(0));
        for millisecond in 1..=400_000 {
            samples.add(millisecond * 1_000_000, ring(millisecond));
        }
        let lost = lost(&samples, 101, 400).unwrap();
        assert!((299_000..299_400).contains(&lost), "{lost}");
    }
}
