//! Adds up the statistics of an analyzer over its restarts.

use trawl_events::Statistics;

/// More than any link carries between two records. A forged one must not leave the totals no room to grow.
const MAX_INCREASE: u64 = 1 << 34;

/// Totals since the sensor started. `None` is "not measured".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatisticsTotals {
    /// Including `drops`.
    pub packets: Option<u64>,
    pub drops: Option<u64>,
    pub latest: Statistics,
    /// Whether the next totals of Suricata reach back before the start of the sensor.
    needs_baseline: bool,
}

impl StatisticsTotals {
    pub fn new(analyzer_ran_before: bool) -> Self {
        Self {
            needs_baseline: analyzer_ran_before,
            ..Self::default()
        }
    }

    pub fn add(&mut self, new: Statistics) {
        let old = std::mem::replace(&mut self.latest, new);
        let counted = match new.uptime {
            Some(_) if std::mem::take(&mut self.needs_baseline) => new,
            Some(_) if new.uptime >= old.uptime && new.packets >= old.packets => old,
            _ => Statistics::default(),
        };
        let sum = |total: Option<u64>, new: Option<u64>, counted: Option<u64>| {
            Some(
                total
                    .unwrap_or(0)
                    .saturating_add(new?.saturating_sub(counted.unwrap_or(0)).min(MAX_INCREASE)),
            )
        };
        self.packets = sum(self.packets, new.packets, counted.packets).or(self.packets);
        self.drops = sum(self.drops, new.drops, counted.drops).or(self.drops);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_and_differences_add_up_over_restarts() {
        let total = |ran_before, records: &[(Option<u64>, u64)]| {
            let mut totals = StatisticsTotals::new(ran_before);
            for &(uptime, packets) in records {
                totals.add(Statistics {
                    uptime,
                    packets: Some(packets),
                    ..Statistics::default()
                });
            }
            (totals.packets, totals.drops)
        };
        assert_eq!(
            total(false, &[(None, u64::MAX), (None, 1)]).0,
            Some(MAX_INCREASE + 1)
        );
        let suricata = [(Some(2), 10), (Some(4), 15), (Some(2), 20)];
        assert_eq!(total(false, &suricata), (Some(35), None));
        assert_eq!(total(true, &suricata), (Some(25), None));
        assert_eq!(total(true, &[(None, 10), (None, 15)]), (Some(25), None));
    }
}
