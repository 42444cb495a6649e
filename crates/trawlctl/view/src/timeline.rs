//! Packets over time, in one pass over a file of unknown length.

use crate::flows::Count;

/// Slices in memory: twice as many as are shown.
const SLICES: usize = 128;
/// Nanoseconds of the first slices.
const FIRST_WIDTH: u64 = 1_000_000;

/// Counts in slices of equal length, which grows with the file.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    start: Option<u64>,
    width: u64,
    slices: Vec<Count>,
}

/// The slices that have packets, or lie between those that do.
#[derive(Debug, PartialEq, Eq)]
pub struct Slices {
    /// Nanoseconds since the epoch.
    pub start_ns: u64,
    pub width_ns: u64,
    pub counts: Vec<Count>,
}

impl Timeline {
    /// Counts one packet.
    pub fn add(&mut self, time_ns: u64, bytes: u64) {
        let start = *self.start.get_or_insert_with(|| {
            self.width = FIRST_WIDTH;
            self.slices = vec![Count::default(); SLICES];
            time_ns
        });
        let mut start = start;
        while time_ns < start {
            // Packets of several receive queues are not in order.
            self.widen();
            let moved = (start / self.width).min(SLICES as u64 / 2);
            start = match moved {
                0 => 0,
                moved => start - moved * self.width,
            };
            let moved = moved as usize;
            self.slices.truncate(SLICES - moved);
            self.slices.splice(0..0, vec![Count::default(); moved]);
            self.start = Some(start);
        }
        while (time_ns - start) / self.width >= SLICES as u64 {
            self.widen();
        }
        self.slices[((time_ns - start) / self.width) as usize].add(bytes);
    }

    /// Makes slices twice as long: the last half becomes free.
    fn widen(&mut self) {
        let pairs = self.slices.chunks(2).map(|pair| Count {
            packets: pair.iter().map(|count| count.packets).sum(),
            bytes: pair.iter().map(|count| count.bytes).sum(),
        });
        self.slices = pairs.collect();
        self.slices.resize(SLICES, Count::default());
        self.width *= 2;
    }

    /// At most half as many slices as are kept, from the first packet to the last.
    pub fn slices(&self) -> Option<Slices> {
        let (mut line, start) = (self.clone(), self.start?);
        let used = |slices: &[Count]| {
            let first = slices.iter().position(|count| count.packets > 0).unwrap_or(0);
            let last = slices.iter().rposition(|count| count.packets > 0).unwrap_or(0);
            first..last + 1
        };
        if used(&line.slices).len() > SLICES / 2 {
            line.widen();
        }
        let range = used(&line.slices);
        Some(Slices {
            start_ns: start + range.start as u64 * line.width,
            width_ns: line.width,
            counts: line.slices[range].to_vec(),
        })
    }
}

impl Slices {
    /// Which slice a moment lies in; `None` outside of all.
    pub fn slice_of(&self, time_ns: u64) -> Option<usize> {
        let slice = usize::try_from(time_ns.checked_sub(self.start_ns)? / self.width_ns).ok()?;
        (slice < self.counts.len()).then_some(slice)
    }
}

/// One character for each value, by its share of the largest; only zero is a space.
pub fn sparkline(values: &[u64], ascii: bool) -> String {
    let letters: &[char] = match ascii {
        true => &['.', ':', '-', '=', '+', '*', '#', '%', '@'],
        false => &['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'],
    };
    let largest = values.iter().copied().max().unwrap_or(0);
    let letter = |value: u64| match value {
        0 => ' ',
        value => {
            let rank = u128::from(value) * letters.len() as u128;
            let rank = rank.div_ceil(u128::from(largest)) as usize;
            letters[rank.clamp(1, letters.len()) - 1]
        }
    };
    values.iter().map(|value| letter(*value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packets(slices: &Slices) -> u64 {
        slices.counts.iter().map(|count| count.packets).sum()
    }

    #[test]
    fn timeline_fits_any_duration_and_counts_every_packet() {
        let origin = 1_700_000_000_000_000_000;
        for step in [1, 999, 1_000_000, 77_777_777, 36_000_000_000] {
            let mut line = Timeline::default();
            for number in 0..1000 {
                line.add(origin + number * step, 100);
            }
            let slices = line.slices().expect("slices");
            assert_eq!(packets(&slices), 1000, "step {step}");
            assert!(slices.counts.len() <= SLICES / 2, "step {step}");
            assert_eq!(slices.slice_of(origin), Some(0));
            let last = origin + 999 * step;
            assert_eq!(
                slices.slice_of(last),
                Some(slices.counts.len() - 1),
                "step {step}"
            );
            assert_eq!(slices.slice_of(origin - slices.width_ns), None);
        }
    }

    #[test]
    fn packets_out_of_order_are_counted_where_they_belong() {
        let mut line = Timeline::default();
        let origin = 1_700_000_000_000_000_000_u64;
        for second in [50, 10, 90, 0, 30] {
            line.add(origin + second * 1_000_000_000, 1);
        }
        let slices = line.slices().expect("slices");
        assert_eq!(packets(&slices), 5);
        for second in [50, 10, 90, 0, 30] {
            let slice = slices.slice_of(origin + second * 1_000_000_000).expect("slice");
            assert_eq!(slices.counts[slice].packets, 1, "{second}");
        }
        let mut extremes = Timeline::default();
        for time in [u64::MAX / 2, 0, 5] {
            extremes.add(time, 1);
        }
        assert_eq!(packets(&extremes.slices().expect("slices")), 3);
        assert!(Timeline::default().slices().is_none());
    }

    #[test]
    fn the_least_is_seen_and_nothing_is_nothing() {
        assert_eq!(sparkline(&[0, 1, 500, 1000], true), " .+@");
        assert_eq!(sparkline(&[0, 1, 1000], false), " ▁█");
        assert_eq!(sparkline(&[u64::MAX, u64::MAX], true), "@@");
        assert_eq!(sparkline(&[], true), "");
    }
}
