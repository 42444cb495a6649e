//! A set of packet numbers, stored as ranges: small as long as few numbers are missing.

use std::collections::BTreeMap;

/// Most ranges that are stored, about 50 MB.
const MAX_RANGES: usize = 1 << 20;

/// The result of adding a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    New,
    Duplicate,
    /// The numbers are too scattered to store them all.
    TooScattered,
}

/// Consecutive numbers, or the bounds of a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub first: u64,
    pub last: u64,
}

/// The holes between the lowest and the highest number of a set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Gaps {
    pub count: u64,
    /// The numbers in all of them.
    pub missing: u64,
}

/// Ranges of numbers, first and last of each. No two are adjacent.
#[derive(Debug, Default)]
pub(crate) struct NumberSet {
    ranges: BTreeMap<u64, u64>,
    /// The highest range, kept apart because almost every number extends it.
    top: Option<Span>,
    count: u64,
}

impl NumberSet {
    pub fn add(&mut self, number: u64) -> Arrival {
        let arrival = self.place(number);
        self.count += u64::from(arrival == Arrival::New);
        arrival
    }

    fn place(&mut self, number: u64) -> Arrival {
        match &mut self.top {
            Some(Span { last, .. }) if last.checked_add(1) == Some(number) => {
                *last = number;
                Arrival::New
            }
            Some(Span { first, last }) if number > *last => {
                if self.ranges.len() >= MAX_RANGES {
                    return Arrival::TooScattered;
                }
                self.ranges.insert(*first, *last);
                self.top = Some(Span {
                    first: number,
                    last: number,
                });
                Arrival::New
            }
            Some(Span { first, .. }) if number >= *first => Arrival::Duplicate,
            Some(_) => self.place_below(number),
            None => {
                self.top = Some(Span {
                    first: number,
                    last: number,
                });
                Arrival::New
            }
        }
    }

    /// A number below the top range.
    fn place_below(&mut self, number: u64) -> Arrival {
        let before = self.ranges.range(..=number).next_back().map(|(f, l)| (*f, *l));
        if before.is_some_and(|(_, last)| last >= number) {
            return Arrival::Duplicate;
        }
        let (mut first, mut last) = (number, number);
        if let Some((f, l)) = before.filter(|(_, l)| l + 1 == number) {
            self.ranges.remove(&f);
            debug_assert_eq!(l + 1, number);
            first = f;
        }
        // Below the top, so there is a number above.
        let above = number + 1;
        if let Some(l) = self.ranges.remove(&above) {
            last = l;
        }
        match &mut self.top {
            Some(Span { first: top, .. }) if last + 1 == *top => *top = first,
            _ if self.ranges.len() >= MAX_RANGES => return Arrival::TooScattered,
            _ => drop(self.ranges.insert(first, last)),
        }
        Arrival::New
    }

    /// Distinct numbers.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Lowest and highest number.
    pub fn bounds(&self) -> Option<Span> {
        let Span { first: top, last } = self.top?;
        let first = self.ranges.first_key_value().map_or(top, |(first, _)| *first);
        Some(Span { first, last })
    }

    pub fn gaps(&self) -> Gaps {
        let Some(Span { first, last }) = self.bounds() else {
            return Gaps::default();
        };
        // Saturates only for 0 to u64::MAX, whose count does not fit a u64.
        let span = (last - first).saturating_add(1);
        Gaps {
            count: self.ranges.len() as u64,
            missing: span.saturating_sub(self.count),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn equals_an_ordinary_set(input in prop::collection::vec(0..60u64, 0..200)) {
            let (mut numbers, mut set) = (NumberSet::default(), BTreeSet::new());
            for number in input {
                let new = set.insert(number);
                prop_assert_eq!(numbers.add(number), if new { Arrival::New } else { Arrival::Duplicate });
            }
            prop_assert_eq!(numbers.count(), set.len() as u64);
            let bounds = set.first().copied().zip(set.last().copied()).map(|(first, last)| Span { first, last });
            prop_assert_eq!(numbers.bounds(), bounds);
            if let Some(Span { first, last }) = bounds {
                let holes = (first..last).filter(|n| set.contains(n) && !set.contains(&(n + 1))).count();
                prop_assert_eq!(numbers.gaps(), Gaps { count: holes as u64, missing: last - first + 1 - set.len() as u64 });
            }
        }
    }

    #[test]
    fn handles_the_smallest_and_largest_number() {
        let mut numbers = NumberSet::default();
        for number in [u64::MAX, 0, u64::MAX - 1, 1] {
            assert_eq!(numbers.add(number), Arrival::New);
        }
        assert_eq!(numbers.add(u64::MAX), Arrival::Duplicate);
        assert_eq!(
            numbers.bounds(),
            Some(Span {
                first: 0,
                last: u64::MAX
            })
        );
        assert_eq!(numbers.gaps().count, 1);
    }
}
