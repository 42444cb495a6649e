//! Monotonic totals. The counters of captured start at zero with every attachment.

use jiff::Timestamp;
use trawl_api::TargetStatus;
use trawl_control::Counters;

/// Reported counters. `None` is "not measured".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    pub packets: u64,
    pub bytes: Option<u64>,
    pub drops: Option<u64>,
}

/// The attachment that a set of counters belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CounterEpoch {
    /// When the daemon started and when it attached the interface, in ns since the epoch.
    pub daemon_started_ns: u64,
    pub attached_ns: u64,
}

/// Sum of the counters of all attachments so far.
#[derive(Clone, Debug, Default)]
pub struct RunningTotals {
    base: Totals,
    current: Option<(CounterEpoch, Totals)>,
    /// The last measured value of each loss counter of the current attachment.
    last_drops: Vec<u64>,
    /// Totals of an earlier sensor, until the first counters show whether they are included.
    earlier: Option<(Timestamp, Totals)>,
}

impl RunningTotals {
    /// Continues the totals in the status of this node.
    pub fn resume(earlier: Option<&TargetStatus>) -> Self {
        let number = |n: i64| u64::try_from(n).unwrap_or(0);
        let earlier = earlier.map(|t| {
            let totals = Totals {
                packets: number(t.packets_observed),
                bytes: t.bytes_observed.map(number),
                drops: t.kernel_drops.map(number),
            };
            (t.heartbeat_time.0, totals)
        });
        Self {
            earlier,
            ..Self::default()
        }
    }

    /// Updates the totals from captured's counters of each interface, and returns them.
    pub fn observe(&mut self, epoch: CounterEpoch, interfaces: &[Counters]) -> Totals {
        let packets = interfaces.iter().map(|c| c.packets).sum();
        let ended = self
            .current
            .filter(|(s, last)| *s != epoch || packets < last.packets);
        if ended.is_some() {
            self.last_drops.clear();
        }
        let now = Totals {
            packets,
            bytes: Some(interfaces.iter().map(|c| c.bytes).sum()),
            drops: self.drops(interfaces),
        };
        if let Some((reported_at, earlier)) = self.earlier.take() {
            self.base = base_after_restart(reported_at, earlier, epoch, now);
        } else if let Some((_, last)) = ended {
            self.base = add(self.base, last);
        }
        self.current = Some((epoch, now));
        self.current()
    }

    /// A counter that cannot be read keeps its last value, or the sum would fall and be counted again when it rises.
    fn drops(&mut self, interfaces: &[Counters]) -> Option<u64> {
        let counters = Vec::from_iter(interfaces.iter().flat_map(|c| [c.dropped_ring, c.dropped_nic]));
        self.last_drops.resize(counters.len(), 0);
        for (last, now) in self.last_drops.iter_mut().zip(&counters) {
            *last = now.unwrap_or(*last);
        }
        // With an unmeasured part the sum is a lower bound, and 0 would claim that nothing was lost.
        let lost = self.last_drops.iter().copied().fold(0, u64::saturating_add);
        (lost > 0 || counters.iter().all(Option::is_some)).then_some(lost)
    }

    /// The current totals.
    pub fn current(&self) -> Totals {
        let now = self.current.map_or(Totals::default(), |(_, totals)| totals);
        Totals {
            packets: self.base.packets.saturating_add(now.packets),
            bytes: now.bytes.map(|b| b.saturating_add(self.base.bytes.unwrap_or(0))),
            // Earlier drops remain a lower bound while the present ones are not measured.
            drops: add(self.base, now)
                .drops
                .filter(|lost| *lost > 0 || now.drops.is_some()),
        }
    }
}

/// The base of the totals after a restart of the sensor. The last report includes an attachment that is older, whose
/// packets must not be counted twice.
fn base_after_restart(reported_at: Timestamp, earlier: Totals, epoch: CounterEpoch, now: Totals) -> Totals {
    let attached = Timestamp::from_nanosecond(i128::from(epoch.attached_ns)).unwrap_or(Timestamp::MAX);
    if attached > reported_at {
        return earlier;
    }
    let rest = |earlier: Option<u64>, now: Option<u64>| earlier.map(|e| e.saturating_sub(now.unwrap_or(0)));
    Totals {
        packets: earlier.packets.saturating_sub(now.packets),
        bytes: rest(earlier.bytes, now.bytes),
        drops: rest(earlier.drops, now.drops),
    }
}

fn add(a: Totals, b: Totals) -> Totals {
    let sum = |a: Option<u64>, b: Option<u64>| match (a, b) {
        (None, None) => None,
        (a, b) => Some(a.unwrap_or(0).saturating_add(b.unwrap_or(0))),
    };
    Totals {
        packets: a.packets.saturating_add(b.packets),
        bytes: sum(a.bytes, b.bytes),
        drops: sum(a.drops, b.drops),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epoch(attached_ns: u64) -> CounterEpoch {
        CounterEpoch {
            daemon_started_ns: 1,
            attached_ns,
        }
    }

    fn counters(packets: u64, dropped_ring: Option<u64>) -> Counters {
        Counters {
            packets,
            bytes: packets * 100,
            dropped_ring,
            dropped_nic: dropped_ring.map(|_| 0),
            ..Counters::default()
        }
    }

    fn report(packets: i64, drops: Option<i64>) -> TargetStatus {
        serde_json::from_value(serde_json::json!({
            "nodeName": "n", "interface": "eth0", "reporterInstance": "p/1", "heartbeatTime": "1970-01-01T00:01:00Z",
            "packetsObserved": packets, "kernelDrops": drops, "duplication": "Unknown", "rejectedRecords": 0,
        }))
        .unwrap()
    }

    #[test]
    fn totals_never_decrease_when_captured_restarts() {
        let mut running = RunningTotals::default();
        running.observe(epoch(1), &[counters(10, Some(1))]);
        running.observe(epoch(1), &[counters(15, Some(2))]);
        let after = running.observe(epoch(2), &[counters(3, Some(0))]);
        assert_eq!(
            after,
            Totals {
                packets: 18,
                bytes: Some(1800),
                drops: Some(2)
            }
        );
        assert_eq!(running.observe(epoch(2), &[counters(4, Some(1))]).drops, Some(3));
    }

    #[test]
    fn an_unmeasured_counter_is_absent_and_not_zero() {
        let mut running = RunningTotals::default();
        assert_eq!(running.observe(epoch(1), &[counters(10, None)]).drops, None);
        assert_eq!(running.observe(epoch(1), &[counters(10, Some(0))]).drops, Some(0));
    }

    #[test]
    fn an_unmeasured_nic_never_gives_zero_drops() {
        for (ring, drops) in [(0, None), (3, Some(3))] {
            let counters = Counters {
                dropped_ring: Some(ring),
                ..Counters::default()
            };
            assert_eq!(
                RunningTotals::default().observe(epoch(1), &[counters]).drops,
                drops
            );
        }
    }

    #[test]
    fn a_restarted_sensor_continues_the_reported_totals() {
        let minute_and_a_half = 90_000_000_000;
        let mut fresh = RunningTotals::resume(Some(&report(100, Some(7))));
        let totals = fresh.observe(epoch(minute_and_a_half), &[counters(5, Some(1))]);
        assert_eq!(
            (totals.packets, totals.drops),
            (105, Some(8)),
            "a new attachment adds to it"
        );

        let mut same = RunningTotals::resume(Some(&report(100, None)));
        assert_eq!(
            same.observe(epoch(1_000), &[counters(40, None)]).packets,
            100,
            "the report included it"
        );
        assert_eq!(same.observe(epoch(1_000), &[counters(45, None)]).packets, 105);

        let mut ahead = RunningTotals::resume(Some(&report(100, None)));
        assert_eq!(
            ahead.observe(epoch(1_000), &[counters(130, None)]).packets,
            130,
            "captured counted more since"
        );
    }

    fn losing(ring: u64, dropped_nic: Option<u64>) -> Counters {
        Counters {
            dropped_nic,
            ..counters(10, Some(ring))
        }
    }

    #[test]
    fn drops_do_not_fall_while_the_nic_cannot_be_read() {
        let mut running = RunningTotals::default();
        let readings = [(1, Some(100)), (2, None), (3, Some(101)), (3, None)];
        let drops = readings.map(|(ring, nic)| running.observe(epoch(1), &[losing(ring, nic)]).drops);
        assert_eq!(drops, [101, 102, 104, 104].map(Some));
        assert_eq!(running.observe(epoch(2), &[losing(1, None)]).drops, Some(105));
    }

    #[test]
    fn an_unmeasured_nic_does_not_hide_the_losses_of_another() {
        let mut running = RunningTotals::default();
        let mut drops = |nic| {
            running
                .observe(epoch(1), &[losing(0, None), losing(0, nic)])
                .drops
        };
        assert_eq!(
            [Some(0), Some(50), None].map(&mut drops),
            [None, Some(50), Some(50)]
        );
    }

    #[test]
    fn earlier_drops_stay_after_a_new_attachment_of_an_unmeasured_nic() {
        let mut running = RunningTotals::default();
        running.observe(epoch(1), &[losing(7, None)]);
        assert_eq!(running.observe(epoch(2), &[losing(0, None)]).drops, Some(7));
        assert_eq!(running.observe(epoch(2), &[losing(1, None)]).drops, Some(8));

        let mut lossless = RunningTotals::default();
        lossless.observe(epoch(1), &[losing(0, Some(0))]);
        assert_eq!(lossless.observe(epoch(1), &[losing(0, None)]).drops, None);
        assert_eq!(lossless.observe(epoch(2), &[losing(0, None)]).drops, None);
    }
}
