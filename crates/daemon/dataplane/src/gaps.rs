//! Arithmetic on periods, and on the gaps of flows and captures.

use std::ops::Range;

use trawl_control::{Omission, OmissionCause};
use trawl_history::archive::Gap;
use trawl_proof::Periods;

/// The most omissions of a file. Beyond this, the gaps that are closest to each other become one.
const MAX_OMISSIONS: usize = 32;

pub(crate) fn overlap(one: &Range<u64>, other: &Range<u64>) -> Option<Range<u64>> {
    Some(one.start.max(other.start)..one.end.min(other.end)).filter(|both| !both.is_empty())
}

pub(crate) fn periods<'a>(gaps: impl IntoIterator<Item = &'a Gap>) -> Periods {
    gaps.into_iter().map(|gap| gap.period.clone()).collect()
}

/// Gives each missing time the first of the `causes` whose periods have that time, or the cause `otherwise`.
pub(crate) fn explain(
    mut missing: Vec<Range<u64>>,
    causes: &[(OmissionCause, &Periods)],
    otherwise: OmissionCause,
) -> Vec<Gap> {
    let mut gaps = Vec::new();
    for (cause, periods) in causes {
        let explained = missing.iter().flat_map(|period| periods.within(period));
        gaps.extend(explained.map(|period| Gap::new(*cause, period)));
        missing = periods.cut_from(missing);
    }
    gaps.extend(missing.into_iter().map(|period| Gap::new(otherwise, period)));
    gaps
}

/// Makes a gap include another.
pub(crate) fn widen(gap: &mut Gap, more: &Gap) {
    gap.period = gap.period.start.min(more.period.start)..gap.period.end.max(more.period.end);
    gap.packets = gap.packets.saturating_add(more.packets);
    gap.bytes = gap.bytes.saturating_add(more.bytes);
}

/// Sorts gaps by their kind, and joins those of one kind that are at most `max_distance_ns` apart.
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

/// Joins the gaps that are closest to each other, until `count` are left or each kind has one.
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
pub(crate) fn of_part<'a>(gaps: impl IntoIterator<Item = &'a Gap>, period: &Range<u64>) -> Vec<Gap> {
    let piece = |gap: &Gap| {
        within([gap], period)
            .pop()
            .map(|piece| if piece.packets > 0 { gap.clone() } else { piece })
    };
    gaps.into_iter().filter_map(piece).collect()
}

pub(crate) fn omissions(gaps: Vec<Gap>) -> Vec<Omission> {
    let omission = |gap: Gap| Omission {
        cause: gap.cause,
        from_ns: gap.period.start,
        until_ns: gap.period.end,
        interface: gap.interface,
        packets: Some(gap.packets).filter(|count| *count > 0),
    };
    at_most(gaps, MAX_OMISSIONS).into_iter().map(omission).collect()
}
