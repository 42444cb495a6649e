//! A set of periods, in nanoseconds since the epoch.

use std::ops::Range;

/// Periods that neither overlap nor touch, the oldest first.
#[derive(Clone, Debug, Default)]
pub struct Periods(Vec<Range<u64>>);

impl FromIterator<Range<u64>> for Periods {
    fn from_iter<I: IntoIterator<Item = Range<u64>>>(periods: I) -> Self {
        let mut periods = Vec::from_iter(periods.into_iter().filter(|period| !period.is_empty()));
        periods.sort_by_key(|period| period.start);
        periods.dedup_by(|later, earlier| {
            let touches = later.start <= earlier.end;
            if touches {
                earlier.end = earlier.end.max(later.end);
            }
            touches
        });
        Self(periods)
    }
}

impl From<Range<u64>> for Periods {
    fn from(period: Range<u64>) -> Self {
        Self::from_iter(Some(period))
    }
}

impl Extend<Range<u64>> for Periods {
    fn extend<I: IntoIterator<Item = Range<u64>>>(&mut self, periods: I) {
        periods.into_iter().for_each(|period| self.insert(period));
    }
}

impl Periods {
    /// Adds a period, and joins it with the periods that it overlaps or touches.
    pub fn insert(&mut self, mut period: Range<u64>) {
        if period.is_empty() {
            return;
        }
        let first = self.0.partition_point(|known| known.end < period.start);
        let end = self.0.partition_point(|known| known.start <= period.end);
        for known in self.0.drain(first..end) {
            period = known.start.min(period.start)..known.end.max(period.end);
        }
        self.0.insert(first, period);
    }

    /// The parts of a window that lie outside of them.
    pub fn missing_in(&self, window: &Range<u64>) -> Vec<Range<u64>> {
        let (mut missing, mut from_ns) = (Vec::new(), window.start);
        let first = self.0.partition_point(|period| period.end <= window.start);
        for period in self.0[first..]
            .iter()
            .take_while(|period| period.start < window.end)
        {
            missing.push(std::mem::replace(&mut from_ns, period.end)..period.start);
        }
        missing.push(from_ns..window.end);
        missing.retain(|period| !period.is_empty());
        missing
    }

    /// The parts of a window that lie within them.
    pub fn within(&self, window: &Range<u64>) -> Vec<Range<u64>> {
        Self(self.missing_in(window)).missing_in(window)
    }

    /// What is left of other periods without these.
    pub fn cut_from(&self, others: impl IntoIterator<Item = Range<u64>>) -> Vec<Range<u64>> {
        others
            .into_iter()
            .flat_map(|other| self.missing_in(&other))
            .collect()
    }

    /// From the beginning of the first to the end of the last.
    pub fn span(&self) -> Option<Range<u64>> {
        Some(self.0.first()?.start..self.0.last()?.end)
    }

    pub fn contains(&self, ns: u64) -> bool {
        let next = self.0.partition_point(|period| period.end <= ns);
        self.0.get(next).is_some_and(|period| period.start <= ns)
    }

    pub fn iter(&self) -> impl Iterator<Item = Range<u64>> {
        self.0.iter().cloned()
    }

    pub fn overlaps(&self, window: &Range<u64>) -> bool {
        !window.is_empty() && self.missing_in(window).first() != Some(window)
    }
}

#[test]
fn inserting_gives_the_same_periods_as_collecting() {
    let all = [20..30, 5..5, 40..50, 0..10, 10..12, 60..70, 25..40, 62..65];
    let mut inserted = Periods::default();
    inserted.extend(all.clone());
    assert_eq!(inserted.0, [0..12, 20..50, 60..70]);
    assert_eq!(inserted.0, Periods::from_iter(all).0);
}
