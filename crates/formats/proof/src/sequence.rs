//! The sequence numbers of one direction of a connection. They are counted from its first one, so that they do not wrap.

use std::collections::BTreeMap;
use std::ops::Range;

/// Numbers that are further ahead than this are taken for those of another connection.
const WINDOW: i64 = 1 << 24;

#[derive(Clone, Debug)]
pub(crate) struct SequenceSpace {
    pub first: u32,
    /// All numbers before this one are known to be sent.
    next: i64,
    /// When the sender was last seen with its newest number. Any further data was sent after that.
    current_ns: u64,
    /// By their ends: the starts of missing numbers, and when they were sent.
    holes: BTreeMap<i64, (i64, Range<u64>)>,
    fin: Option<i64>,
    acknowledged: i64,
}

impl SequenceSpace {
    pub fn new(first: u32, stamp_ns: u64) -> Self {
        Self {
            first,
            next: 0,
            current_ns: stamp_ns,
            holes: BTreeMap::new(),
            fin: None,
            acknowledged: 0,
        }
    }

    pub fn offset(&self, number: u32) -> i64 {
        self.next
            + i64::from(
                number
                    .wrapping_sub(self.first)
                    .wrapping_sub(self.next as u32)
                    .cast_signed(),
            )
    }

    pub fn is_plausible(&self, number: u32) -> bool {
        (0..=self.next + WINDOW).contains(&self.offset(number))
    }

    /// Whether the receiver may accept a reset with this number. Some hosts do not count their FIN.
    pub fn accepts_reset(&self, number: u32) -> bool {
        self.is_plausible(number) && self.offset(number) >= self.acknowledged - i64::from(self.fin.is_some())
    }

    pub fn is_finished(&self) -> bool {
        self.fin == Some(self.next) && self.acknowledged == self.next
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

    /// Takes a segment of the sender. Returns whether it has numbers that were not known to be sent.
    pub fn send(&mut self, sequence: u32, length: u32, is_fin: bool, stamp_ns: u64) -> bool {
        let (start, known) = (self.offset(sequence), self.next);
        let end = start + i64::from(length);
        self.reach(sequence, stamp_ns);
        if length > 0 {
            self.fill(start..end);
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

    pub fn take_holes(&mut self, until_ns: u64) -> impl Iterator<Item = Range<u64>> {
        self.holes
            .extract_if(.., move |_, (_, period)| period.end <= until_ns)
            .map(|(_, (_, period))| period)
    }
}
