//! The segments of a ring at one moment, and which of them have which part of a window.

use std::ops::Range;
use std::sync::Arc;

use trawl_control::Period;

use crate::LOSS_DELAY_NS;
use crate::loss::Loss;
use crate::segment::Segment;

/// Does not keep the segments from being recycled.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// Oldest first, and none of them empty.
    pub(crate) segments: Vec<Arc<Segment>>,
}

/// The part of a window that is read from one segment.
#[derive(Clone, Debug)]
pub(crate) struct Piece {
    pub segment: Arc<Segment>,
    pub period: Range<u64>,
}

impl Snapshot {
    /// Oldest first.
    pub fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.segments.iter().map(Arc::as_ref)
    }

    /// The periods of the segments without encryption, which anyone with access to the disk can have written.
    pub fn unauthenticated(&self) -> impl Iterator<Item = Range<u64>> {
        let plain = self.segments().filter(|segment| segment.name.key_id.is_none());
        plain.map(Segment::period)
    }

    /// The periods of the segments that have left out frames on purpose.
    pub fn thinned(&self) -> impl Iterator<Item = Range<u64>> {
        self.segments()
            .filter(|segment| segment.cut_off() > 0)
            .map(Segment::period)
    }

    /// The end of the block that was written last.
    #[must_use]
    pub fn until_ns(&self) -> Option<u64> {
        self.segments.last().map(|newest| newest.period().end)
    }

    /// The first time of a window that a segment covers.
    #[must_use]
    pub fn covered_from_ns(&self, window: Range<u64>) -> Option<u64> {
        self.pieces(window).first().map(|piece| piece.period.start)
    }

    /// The parts of a window that the segments span.
    pub fn spans(&self, window: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        self.pieces(window).into_iter().map(|piece| piece.period)
    }

    /// The losses that may concern a window.
    pub fn losses(&self, window: &Range<u64>) -> impl Iterator<Item = &Loss> {
        self.segments()
            .flat_map(|segment| segment.summary.contents.losses.within(window))
    }

    /// The time without a gap that ends with the block that was written last.
    #[must_use]
    pub fn recorded(&self) -> Option<Period> {
        let mut periods = self.periods().rev();
        let newest = periods.next()?.1;
        let mut from_ns = newest.start;
        for (segment, period) in periods {
            if period.end != from_ns || segment.summary.has_gaps {
                break;
            }
            from_ns = period.start;
        }
        Some(Period {
            from_ns,
            until_ns: newest.end,
        })
    }

    /// Adds the segments of a later snapshot, in their newer state.
    pub fn update(&mut self, later: &Self) {
        let first = later
            .segments
            .first()
            .map_or(u64::MAX, |oldest| oldest.sequence());
        self.segments.retain(|segment| segment.sequence() < first);
        self.segments.extend_from_slice(&later.segments);
    }

    /// Each segment with its period. After a gap that starts behind the losses that the missing segment has reported.
    fn periods(&self) -> impl DoubleEndedIterator<Item = (&Arc<Segment>, Range<u64>)> {
        self.segments.iter().enumerate().map(|(place, segment)| {
            let (mut period, before) = (segment.period(), place.checked_sub(1));
            if before.is_none_or(|before| self.segments[before].period().end != period.start) {
                let known_from_ns = segment.summary.contents.earlier_losses_until_ns.saturating_add(1);
                period.start = known_from_ns.clamp(period.start, period.end);
            }
            (segment, period)
        })
    }

    /// Whether every loss before this time has been reported.
    pub(crate) fn has_losses_until(&self, ns: u64) -> bool {
        let pieces = self.pieces(ns.saturating_sub(1)..ns + LOSS_DELAY_NS);
        let covered_ns: u64 = pieces
            .iter()
            .map(|piece| piece.period.end - piece.period.start)
            .sum();
        covered_ns > LOSS_DELAY_NS
            || pieces
                .iter()
                .any(|piece| piece.segment.summary.contents.is_final && piece.period.contains(&(ns - 1)))
    }

    /// Divides a window among the segments, in the order of time. Where the clock was set back, a time belongs to its
    /// newest occurrence, also when that was not recorded.
    pub(crate) fn pieces(&self, window: Range<u64>) -> Vec<Piece> {
        let (mut pieces, mut unassigned, mut lasted_until_ns) = (Vec::new(), vec![window], u64::MAX);
        for (segment, covered) in self.periods().rev() {
            let contents = &segment.summary.contents;
            let lasted = contents.from_ns..lasted_until_ns.max(contents.until_ns);
            for part in std::mem::take(&mut unassigned) {
                let rest = [
                    part.start..part.end.min(lasted.start),
                    part.start.max(lasted.end)..part.end,
                ];
                unassigned.extend(rest.into_iter().filter(|rest| !rest.is_empty()));
                let period = part.start.max(covered.start)..part.end.min(covered.end);
                if !period.is_empty() {
                    let segment = Arc::clone(segment);
                    pieces.push(Piece { segment, period });
                }
            }
            lasted_until_ns = if contents.follows_clock_step {
                0
            } else {
                contents.from_ns
            };
        }
        pieces.sort_by_key(|piece| piece.period.start);
        pieces
    }
}
