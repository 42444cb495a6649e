//! Sets of numbers.

use std::ops::Range;

const END: u64 = 1 << 32;

/// The numbers from `low` to `low + size`, both included. They may wrap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Span {
    pub low: u32,
    pub size: u32,
}

impl Span {
    #[inline(always)]
    pub fn contains(self, value: u32) -> bool {
        value.wrapping_sub(self.low) <= self.size
    }
}

/// In ascending order. None is empty or touches another.
#[derive(Clone, Debug)]
pub(super) struct Ranges(Vec<Range<u64>>);

impl From<Span> for Ranges {
    fn from(span: Span) -> Self {
        let end = u64::from(span.low) + u64::from(span.size) + 1;
        Self::of(vec![span.low.into()..end.min(END), 0..end.saturating_sub(END)])
    }
}

impl Ranges {
    fn of(mut ranges: Vec<Range<u64>>) -> Self {
        ranges.retain(|range| !range.is_empty());
        ranges.sort_by_key(|range| range.start);
        ranges.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            if touches {
                kept.end = kept.end.max(next.end);
            }
            touches
        });
        Self(ranges)
    }

    pub fn union(&self, other: &Self) -> Self {
        Self::of([self.0.as_slice(), &other.0].concat())
    }

    pub fn complement(&self) -> Self {
        let starts = [0].into_iter().chain(self.0.iter().map(|range| range.end));
        let ends = self.0.iter().map(|range| range.start).chain([END]);
        Self::of(starts.zip(ends).map(|(start, end)| start..end).collect())
    }

    pub fn intersection(&self, other: &Self) -> Self {
        self.complement().union(&other.complement()).complement()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn spans(&self) -> Vec<Span> {
        let span = |range: &Range<u64>| Span {
            low: range.start as u32,
            size: (range.end - range.start - 1) as u32,
        };
        self.0.iter().map(span).collect()
    }
}
