//! Merges the frames of several stores in the order of time.
//!
//! The source with the oldest frames takes the next step. Where one store has all that is wanted, its frames go straight to the
//! selector, and the other stores skip that time. Elsewhere, copies wait until every source has passed their time. So the
//! memory holds about one step of each source.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::ops::{ControlFlow, Range};

use trawl_history::Packet;

use super::{Limits, Recorded, Selector, distinct};

/// The numbers of the stores, the best first. Each part of the archive has a number of its own, from `ARCHIVE` on.
pub(super) const HISTORY_RING: usize = 0;
pub(super) const MEMORY: usize = 1;
pub(super) const FLOW_RING: usize = 2;
pub(super) const ARCHIVE: usize = 3;

/// A store, or one queue of a store.
pub(super) trait Source {
    /// No frame that is left is older than this. `None` when no frame is left.
    fn next_ns(&mut self) -> Option<u64>;

    /// Gives the next frames to the merge.
    fn step(&mut self, merge: &mut Merge<'_>) -> ControlFlow<()>;
}

/// The copy of a frame that waits for the other sources. Copies are ordered as the selector gets them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WaitingFrame {
    pub stamp_ns: u64,
    store: usize,
    number: u64,
    queue: Option<u16>,
    wire_length: u32,
    marks_bulk: bool,
    pub bytes: Box<[u8]>,
}

impl WaitingFrame {
    fn packet(&self) -> Packet<'_> {
        Packet {
            stamp_ns: self.stamp_ns,
            wire_length: self.wire_length,
            queue: self.queue,
            bytes: &self.bytes,
        }
    }
}

pub(super) struct Merge<'a> {
    pub selector: &'a mut dyn Selector,
    pub limits: Limits,
    pub wants_only_starts: bool,
    pub recorded: Recorded,
    /// The rest of the period that is being read. Its start moves past the times that one store has served alone.
    pub period: Range<u64>,
    /// Whether all sources of the period belong to one store.
    pub has_one_store: bool,
    pub waiting: BinaryHeap<Reverse<WaitingFrame>>,
    pub copies: u64,
}

impl Merge<'_> {
    /// Reads the period. Of sources with equally old frames, the first one goes first.
    pub fn run(&mut self, sources: &mut [&mut dyn Source]) -> ControlFlow<()> {
        let is_ordered = !(self.has_one_store && self.wants_only_starts);
        loop {
            let next = sources
                .iter_mut()
                .filter_map(|source| Some((source.next_ns()?.max(self.period.start), source)))
                .filter(|(ns, _)| *ns < self.period.end)
                .min_by_key(|(ns, _)| is_ordered.then_some(*ns));
            self.offer_waiting(next.as_ref().map_or(self.period.end, |(ns, _)| *ns))?;
            let Some((_, source)) = next else {
                return ControlFlow::Continue(());
            };
            source.step(self)?;
        }
    }

    /// Takes records, each with whether it only marks bulk. Unless `is_direct`, the records wait for the other sources.
    #[inline]
    pub fn take<'a>(
        &mut self,
        store: usize,
        records: impl Iterator<Item = (Packet<'a>, bool)>,
        is_direct: bool,
    ) -> ControlFlow<()> {
        for (packet, marks_bulk) in records {
            // An earlier mark stands for the rest of its second.
            if packet.stamp_ns >= self.period.end || (packet.stamp_ns < self.period.start && !marks_bulk) {
                continue;
            }
            match (is_direct, marks_bulk) {
                (true, true) => self.selector.add_mark(&packet),
                (true, false) => self.offer(store, &packet)?,
                (false, false) if !self.selector.may_want(&packet) => {}
                (false, _) => {
                    let copy = self.copy(store, &packet, marks_bulk);
                    self.waiting.push(Reverse(copy));
                }
            }
        }
        ControlFlow::Continue(())
    }

    pub fn copy(&mut self, store: usize, packet: &Packet<'_>, marks_bulk: bool) -> WaitingFrame {
        self.copies += 1;
        WaitingFrame {
            stamp_ns: packet.stamp_ns,
            store,
            number: self.copies,
            queue: packet.queue,
            wire_length: packet.wire_length,
            marks_bulk,
            bytes: packet.bytes.into(),
        }
    }

    /// Reports to the selector, which may cancel the read.
    pub fn go_on(&mut self) -> ControlFlow<()> {
        self.recorded.until_ns = self.recorded.until_ns.max(self.period.start);
        self.selector.go_on(&self.recorded)
    }

    /// Notes that the deadline has left a part of the period unread.
    pub fn note_timeout(&mut self) {
        self.recorded.unread_until_ns = self.recorded.unread_until_ns.max(self.period.end);
    }

    #[inline]
    fn offer(&mut self, store: usize, packet: &Packet<'_>) -> ControlFlow<()> {
        self.recorded.other_frames += u64::from(store != HISTORY_RING);
        let flow = self.selector.add(packet);
        if flow.is_break() {
            self.recorded.until_ns = packet.stamp_ns;
        }
        flow
    }

    /// Offers the copies from before a time, each frame once.
    fn offer_waiting(&mut self, until_ns: u64) -> ControlFlow<()> {
        let mut simultaneous = Vec::new();
        while let Some(stamp_ns) = self
            .waiting
            .peek()
            .map(|next| next.0.stamp_ns)
            .filter(|ns| *ns < until_ns)
        {
            while let Some(next) = self.waiting.peek_mut().filter(|next| next.0.stamp_ns == stamp_ns) {
                simultaneous.push(PeekMut::pop(next).0);
            }
            let is_new = stamp_ns >= self.period.start;
            let frames = simultaneous.iter().filter(|copy| is_new && !copy.marks_bulk);
            for (store, packet) in distinct(frames.map(|copy| (copy.store, copy.packet()))) {
                self.offer(store, &packet)?;
            }
            for mark in simultaneous.drain(..).filter(|copy| copy.marks_bulk) {
                self.selector.add_mark(&mark.packet());
            }
        }
        self.recorded.until_ns = until_ns;
        ControlFlow::Continue(())
    }
}
