//! Arithmetic on periods, and on the gaps of a flow.

use std::ops::Range;

use trawl_history::archive::Gap;
use trawl_proof::Periods;

pub(super) fn overlap(one: &Range<u64>, other: &Range<u64>) -> Option<Range<u64>> {
    Some(one.start.max(other.start)..one.end.min(other.end)).filter(|both| !both.is_empty())
}

pub(super) fn periods<'a>(gaps: impl IntoIterator<Item = &'a Gap>) -> Periods {
    gaps.into_iter().map(|gap| gap.period.clone()).collect()
}

/// Makes a gap include another.
pub(super) fn widen(gap: &mut Gap, more: &Gap) {
    gap.period = gap.period.start.min(more.period.start)..gap.period.end.max(more.period.end);
    gap.packets = gap.packets.saturating_add(more.packets);
    gap.bytes = gap.bytes.saturating_add(more.bytes);
}

/// Sorts gaps by their kind, and joins those of one kind that are at most so far apart.
pub(crate) fn join(gaps: &mut Vec<Gap>, max_distance_ns: u64) {
    gaps.retain(|gap| !gap.period.is_empty());
    gaps.sort_by_cached_key(|gap| (gap.cause as u8, gap.interface.clone(), gap.period.start));
    gaps.dedup_by(|later, earlier| {
        let is_near = (later.cause, &later.interface) == (earlier.cause, &earlier.interface)
            && later.period.start.saturating_sub(earlier.period.end) <= max_distance_ns;
        if is_near {
            widen(earlier, later);
        }
        is_near
    });
}

/// Joins the gaps that are closest to each other, until so many are left or each kind has one.
pub(crate) fn at_most(mut gaps: Vec<Gap>, count: usize) -> Vec<Gap> {
    for distance_ns in (0..u64::BITS).map(|bits| (1 << bits) - 1) {
        join(&mut gaps, distance_ns);
        if gaps.len() <= count {
            break;
        }
    }
    gaps
}

/// The parts of gaps within a window. The counts of a gap go with its beginning.
pub(crate) fn within<'a>(gaps: impl IntoIterator<Item = &'a Gap>, window: &Range<u64>) -> Vec<Gap> {
    let part = |gap: &Gap| {
        let period = overlap(&gap.period, window)?;
        let (packets, bytes) = if period.start == gap.period.start {
            (gap.packets, gap.bytes)
        } else {
            (0, 0)
        };
        Some(Gap {
            period,
            packets,
            bytes,
            ..gap.clone()
        })
    };
    gaps.into_iter().filter_map(part).collect()
}

/// The same for the period of a part. A gap with counts keeps its end, because they hold only for all of it.
pub(super) fn of_part<'a>(gaps: impl IntoIterator<Item = &'a Gap>, period: &Range<u64>) -> Vec<Gap> {
    let piece = |gap: &Gap| {
        within([gap], period)
            .pop()
            .map(|piece| if piece.packets > 0 { gap.clone() } else { piece })
    };
    gaps.into_iter().filter_map(piece).collect()
}
