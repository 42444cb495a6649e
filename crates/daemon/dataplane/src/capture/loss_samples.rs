//! Samples of the loss counters over time, from which a capture gets the losses within its window.

mod pending;

use std::collections::VecDeque;

use crate::ring::queue::Losses;
pub(crate) use pending::PendingSummary;

/// Maximum number of samples, and minimum nanoseconds from one to the next but one. Together they cover five minutes in
/// which the counters never stand still, however often captures end.
const MOST: usize = 2 * 2048;
const SPACING_NS: u64 = 150_000_000;

/// The loss totals of a queue at one time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LossSample {
    /// Nanoseconds since the epoch.
    pub at_ns: u64,
    pub losses: Losses,
}

/// The samples of one queue, oldest first.
#[derive(Debug)]
pub(crate) struct LossSamples {
    samples: VecDeque<LossSample>,
    /// Captures that wait for a later sample.
    pending: Vec<PendingSummary>,
}

impl LossSamples {
    pub fn new(at_ns: u64, losses: Losses) -> Self {
        Self {
            samples: [LossSample { at_ns, losses }].into(),
            pending: Vec::new(),
        }
    }

    pub fn add(&mut self, at_ns: u64, losses: Losses) {
        let last_but_one = self
            .samples
            .len()
            .checked_sub(2)
            .and_then(|i| self.samples.get(i));
        let is_same = |other: &Losses| counts(other) == counts(&losses);
        let stands_still = |then| is_same(then) && is_same(&self.now());
        if last_but_one
            .is_some_and(|then| at_ns.saturating_sub(then.at_ns) < SPACING_NS || stands_still(&then.losses))
        {
            self.samples.pop_back();
        } else if self.samples.len() == MOST {
            // The first one stays, so that a window that begins before the others is not taken for one without losses.
            self.samples.remove(1);
        }
        self.samples.push_back(LossSample { at_ns, losses });
    }

    /// The samples, without the captures that wait.
    pub fn copy(&self) -> Self {
        Self {
            samples: self.samples.clone(),
            pending: Vec::new(),
        }
    }

    /// The latest totals.
    pub fn now(&self) -> Losses {
        self.samples
            .back()
            .map_or_else(Losses::default, |sample| sample.losses)
    }

    /// The totals at this time, or of the last sample before it.
    pub fn before(&self, ns: u64) -> Losses {
        let later = self.samples.partition_point(|sample| sample.at_ns <= ns);
        self.samples
            .get(later.saturating_sub(1))
            .map(|sample| sample.losses)
            .unwrap_or_default()
    }

    /// The first sample that has all that the NIC lost until this time.
    fn nic_after(&self, ns: u64) -> Option<Losses> {
        // A window can end with the stamp of a frame, which may be a little ahead of the clock.
        let first = self.samples.partition_point(|sample| sample.at_ns < ns);
        let mut later = self.samples.range(first.min(self.samples.len() - 1)..);
        let found =
            later.find(|sample| sample.losses.nic_counted_until_ns(sample.at_ns) >= ns.min(sample.at_ns));
        found.map(|sample| sample.losses)
    }

    /// Losses from `start_ns` to `end_ns`, each rounded outwards to the next sample. Those of the NIC are not known until
    /// its counters have been refreshed.
    pub fn between(&self, start_ns: u64, end_ns: u64) -> Losses {
        let after = self.samples.partition_point(|sample| sample.at_ns < end_ns);
        let then = self.before(start_ns);
        let until = self
            .samples
            .get(after)
            .map_or_else(|| self.now(), |sample| sample.losses);
        // A counter that decreased or was missing gives no difference.
        let since = |now: Option<u64>, then: Option<u64>| now?.checked_sub(then?);
        Losses {
            ring: since(until.ring, then.ring),
            shunted: since(until.shunted, then.shunted),
            nic: self.nic_after(end_ns).and_then(|until| until.nic_since(&then)),
            nic_reading: until.nic_reading,
            offered: since(until.offered, then.offered),
            tagged: since(until.tagged, then.tagged),
            ..Losses::default()
        }
    }

    /// Those of the shunted frames of a window that followed the first `count` of the queue.
    pub fn shunted_after(&self, count: u64, start_ns: u64, end_ns: u64) -> u64 {
        let earlier = count.saturating_sub(self.before(start_ns).shunted.unwrap_or(0));
        let within = self.between(start_ns, end_ns).shunted;
        within.unwrap_or(0).saturating_sub(earlier)
    }

    /// Keeps a summary for [`Self::send_final`].
    pub fn defer(&mut self, summary: PendingSummary) {
        self.pending.push(summary);
    }

    /// Sends the summaries that need not wait for the NIC any more.
    pub fn send_final(&mut self, now_ns: u64) {
        for summary in std::mem::take(&mut self.pending) {
            if summary.must_wait(self, now_ns) {
                self.pending.push(summary);
            } else {
                summary.send(self);
            }
        }
    }

    /// Sends all summaries, those that still wait without the losses of the NIC.
    pub fn send_all(&mut self) {
        self.send_final(u64::MAX);
    }
}

/// What must differ for a sample to say something new.
fn counts(losses: &Losses) -> impl PartialEq + use<> {
    let interruptions = losses.nic_reading.map(|reading| reading.interruptions);
    (losses.ring, losses.nic, interruptions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::queue::NicReading;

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

    fn nic(lost: u64, age_seconds: u64, interruptions: u32) -> Losses {
        Losses::of_nic(Some(NicReading {
            total: Some(lost),
            age_ns: age_seconds * SECOND,
            interruptions,
            ..NicReading::default()
        }))
    }

    #[test]
    fn a_window_gets_the_nic_losses_that_show_after_its_end() {
        let mut samples = samples(&[(10, nic(5, 2, 0)), (20, nic(6, 2, 0)), (21, nic(7, 2, 0))]);
        assert_eq!(samples.between(10 * SECOND, 20 * SECOND).nic, None);
        samples.add(22 * SECOND, nic(50, 2, 0));
        samples.add(23 * SECOND, nic(90, 2, 0));
        assert_eq!(samples.between(10 * SECOND, 20 * SECOND).nic, Some(45));
    }

    #[test]
    fn a_window_with_a_restarted_nic_counter_is_not_measured() {
        let samples = samples(&[
            (10, nic(5, 0, 0)),
            (20, nic(5, 0, 0)),
            (30, nic(5, 0, 1)),
            (40, nic(5, 0, 1)),
        ]);
        let lost = |from, to| samples.between(from * SECOND, to * SECOND).nic;
        assert_eq!(
            [lost(10, 20), lost(10, 40), lost(30, 40)],
            [Some(0), None, Some(0)]
        );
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

    #[test]
    fn a_summary_names_the_losses_that_the_disk_has_too() {
        use trawl_history::RingAndNic;

        use crate::capture::writer::{FromQueue, QueueSummary};

        let at = |second, ring, lost| {
            (
                second,
                Losses {
                    ring: Some(ring),
                    ..nic(lost, 2, 0)
                },
            )
        };
        let samples = samples(&[at(9, 1, 5), at(11, 3, 6), at(12, 7, 45), at(30, 8, 48)]);
        let (out, sent) = std::sync::mpsc::channel();
        let summary = QueueSummary {
            frames: 0,
            matched: 0,
            lost_history: 0,
            duplicates: None,
            losses: Losses::default(),
            lost_at_start: RingAndNic::default(),
            clock_source: "",
        };
        let window_ns = 10 * SECOND..20 * SECOND;
        PendingSummary {
            summary,
            window_ns,
            queue: 0,
            out,
        }
        .send(&samples);
        let Ok(FromQueue::Summary(summary)) = sent.try_recv().map(|sent| sent.message) else {
            panic!("no summary was sent");
        };
        assert_eq!(
            (summary.losses.nic, summary.lost_at_start),
            (Some(43), RingAndNic { ring: 2, nic: 40 })
        );
    }
}
