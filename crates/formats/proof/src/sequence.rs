//! The sequence numbers of one direction of a connection. Offsets count from the first number seen, and do not wrap.

use std::collections::BTreeMap;
use std::ops::Range;

/// Numbers that are further ahead than this are taken for those of another connection.
pub(crate) const WINDOW: i64 = 1 << 24;
/// How far the first number that was seen may be ahead of a SYN that arrives late.
const MAX_EARLY_BYTES: i64 = 1 << 16;
/// The holes that [`SequenceSpace::forget_old_holes`] leaves.
const RECENT_HOLES: usize = 1024;

#[derive(Clone, Debug)]
pub(crate) struct SequenceSpace {
    first: u32,
    /// The offset of the SYN, which is negative if later segments have overtaken the SYN.
    start: Option<i64>,
    /// The lowest offset that was sent before the SYN arrived, or 0.
    lowest: i64,
    /// All numbers before this one are known to be sent.
    next: i64,
    /// When the sender was last seen with its newest number. Any further data was sent after that.
    current_ns: u64,
    /// By their ends: the starts of missing numbers, and when those numbers were sent. Holes before offset 0 only
    /// show whether a late SYN completes the opening.
    holes: BTreeMap<i64, (i64, Range<u64>)>,
    fin: Option<i64>,
    acknowledged: i64,
}

impl SequenceSpace {
    pub fn new(first: u32, stamp_ns: u64) -> Self {
        Self {
            first,
            start: Some(0),
            lowest: 0,
            next: 0,
            current_ns: stamp_ns,
            holes: BTreeMap::new(),
            fin: None,
            acknowledged: 0,
        }
    }

    /// Begins at a number that is not known to be the first of the direction.
    pub fn without_syn(first: u32, stamp_ns: u64) -> Self {
        Self {
            start: None,
            holes: BTreeMap::from([(0, (-MAX_EARLY_BYTES, 0..0))]),
            ..Self::new(first, stamp_ns)
        }
    }

    pub fn starts_at(&self, number: u32) -> bool {
        number == self.first.wrapping_add(self.start.unwrap_or(0) as u32)
    }

    /// Whether a SYN with this number fits before all that was sent.
    pub fn may_start_at(&self, number: u32) -> bool {
        (self.start.unwrap_or(-MAX_EARLY_BYTES)..=self.lowest).contains(&self.offset(number))
    }

    pub fn start_at(&mut self, number: u32) {
        self.start = Some(self.offset(number));
    }

    pub fn precedes_start(&self, number: u32) -> bool {
        self.start.is_some_and(|start| self.offset(number) < start)
    }

    /// Whether numbers are missing between a late SYN and the first number that was seen.
    pub fn lacks_first_numbers(&self) -> bool {
        let last_early_hole = self.holes.range(..=0).next_back();
        self.start
            .zip(last_early_hole)
            .is_some_and(|(start, (end, _))| *end > start)
    }

    /// Whether one byte with this number is a keep-alive probe: the receiver has just acknowledged the number, and an
    /// earlier segment has had it.
    pub fn is_probed_at(&self, number: u32) -> bool {
        let (offset, end) = (self.offset(number), self.acknowledged);
        let fills_hole = self
            .holes
            .range(end..)
            .next()
            .is_some_and(|(_, (start, _))| *start < end);
        offset + 1 == end && !fills_hole && !self.precedes_start(number)
    }

    fn offset(&self, number: u32) -> i64 {
        self.next
            + i64::from(
                number
                    .wrapping_sub(self.first)
                    .wrapping_sub(self.next as u32)
                    .cast_signed(),
            )
    }

    pub fn is_plausible(&self, number: u32) -> bool {
        (self.start.unwrap_or(0)..=self.next + WINDOW).contains(&self.offset(number))
    }

    /// Whether the receiver may accept a reset with this number. Some hosts do not count their FIN.
    pub fn accepts_reset(&self, number: u32) -> bool {
        self.is_plausible(number) && self.offset(number) >= self.acknowledged - i64::from(self.fin.is_some())
    }

    /// Whether no segment has had or acknowledged this number, or a later one.
    pub fn is_ahead(&self, number: u32) -> bool {
        self.offset(number) >= self.next
    }

    /// Whether the newest number is that of a FIN.
    pub fn ends_with_fin(&self) -> bool {
        self.fin == Some(self.next)
    }

    pub fn is_finished(&self) -> bool {
        self.ends_with_fin() && self.acknowledged == self.next
    }

    /// Notes that all numbers before this one were sent by this time.
    pub fn reach(&mut self, number: u32, stamp_ns: u64) {
        let offset = self.offset(number);
        if offset > self.next {
            self.holes.insert(
                offset,
                (
                    self.next,
                    self.current_ns.min(stamp_ns)..stamp_ns.saturating_add(1),
                ),
            );
            self.next = offset;
        }
    }

    pub fn acknowledge(&mut self, number: u32, stamp_ns: u64) {
        self.reach(number, stamp_ns);
        self.acknowledged = self.acknowledged.max(self.offset(number));
    }

    /// Takes a segment of the sender. Returns whether the segment has numbers that were not known to be sent.
    pub fn send(&mut self, sequence: u32, length: u32, is_fin: bool, stamp_ns: u64) -> bool {
        let (start, known) = (self.offset(sequence), self.next);
        let end = start + i64::from(length);
        self.reach(sequence, stamp_ns);
        if length > 0 {
            self.fill(start..end);
            if self.start.is_none() && start >= -MAX_EARLY_BYTES {
                self.lowest = self.lowest.min(start);
            }
        }
        if end > known {
            (self.next, self.current_ns) = (end, stamp_ns);
        }
        if is_fin {
            self.fin = self.fin.max(Some(end));
        }
        end > known
    }

    fn fill(&mut self, sent: Range<i64>) {
        while let Some((&end, (start, period))) = self.holes.range(sent.start + 1..).next()
            && *start < sent.end
        {
            let (rests, period) = ([*start..sent.start, sent.end..end], period.clone());
            self.holes.remove(&end);
            for rest in rests.into_iter().filter(|rest| !rest.is_empty()) {
                self.holes.insert(rest.end, (rest.start, period.clone()));
            }
        }
    }

    pub fn forget_old_holes(&mut self) {
        while self.holes.len() > RECENT_HOLES {
            self.holes.pop_first();
        }
    }

    pub fn take_holes(&mut self, until_ns: u64) -> impl Iterator<Item = Range<u64>> {
        self.holes
            .extract_if(1.., move |_, (_, period)| period.end <= until_ns)
            .map(|(_, (_, period))| period)
    }
}
