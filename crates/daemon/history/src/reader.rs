//! Reads the packets of a window that match a filter. Threads read and check the next blocks meanwhile.

mod batch;
mod progress;
mod read_ahead;

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use trawl_filter::{Filter, Selection};

use crate::block::{Contents, IndexEntry, Packet, packets};
use crate::envelope::{EnvelopeFile, Kind};
use crate::pages::Pages;
use crate::snapshot::{Piece, Snapshot};
use batch::Batch;
pub use progress::{Progress, RingAndNic, Totals};
use read_ahead::ReadAhead;

/// Never fails: what cannot be read is counted as lost, or is a gap.
pub struct Reader {
    selection: Selection,
    /// Lets it skip more blocks than its filter does.
    pub interest: Option<Interest>,
    pieces: VecDeque<Piece>,
    planned_until_ns: u64,
    current: Option<OpenPiece>,
    read_ahead: ReadAhead,
    /// For a block that was not read ahead.
    buffer: Pages,
    progress: Progress,
}

/// The times before which the user of a reader discards the packets of one flow, and all others.
pub struct Interest {
    pub flow: Filter,
    pub flow_from_ns: u64,
    pub others_from_ns: u64,
}

impl Interest {
    fn includes(&self, contents: &Contents) -> bool {
        contents.until_ns > self.others_from_ns
            || (contents.until_ns > self.flow_from_ns
                && (contents.keys.may_match(&self.flow) || contents.keys.has_fragments()))
    }
}

struct OpenPiece {
    file: Arc<EnvelopeFile>,
    period: Range<u64>,
    /// The next blocks, for which it is decided whether they are read ahead.
    planned: VecDeque<PlannedBlock>,
    /// Those behind them.
    unplanned: VecDeque<Arc<IndexEntry>>,
}

struct PlannedBlock {
    entry: Arc<IndexEntry>,
    is_requested: bool,
}

impl Reader {
    /// A reader of the window that begins at this time.
    #[must_use]
    pub fn new(filter: Filter, from_ns: u64) -> Self {
        Self {
            selection: filter.into(),
            interest: None,
            pieces: VecDeque::new(),
            planned_until_ns: from_ns,
            current: None,
            read_ahead: ReadAhead::default(),
            buffer: Pages::default(),
            progress: Progress::new(from_ns),
        }
    }

    /// Extends the window up to a time, with the segments of this snapshot.
    pub fn extend(&mut self, snapshot: &Snapshot, until_ns: u64) {
        let pieces = snapshot.pieces(self.planned_until_ns..until_ns);
        self.planned_until_ns = pieces
            .last()
            .map_or(self.planned_until_ns, |last| last.period.end);
        self.pieces.extend(pieces);
    }

    /// What was read so far.
    #[must_use]
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Takes at most one block or index, and passes the matching packets on. Returns false when nothing is left, or when
    /// `each` has ended the window at its packet.
    pub fn step(&mut self, each: &mut impl FnMut(&Packet<'_>) -> ControlFlow<()>) -> bool {
        let Some(mut open) = self.current.take() else {
            return self.pieces.pop_front().map(|piece| self.open(&piece)).is_some();
        };
        self.request_batches(&mut open);
        while let Some(block) = open.pop() {
            // A block that was not requested may be needed: no thread was spare, or a fragment has matched since.
            if !block.is_requested && self.skip(&block.entry.header.contents, &open.period) {
                continue;
            }
            let flow = self.read_block(&open, &block, each);
            self.progress.read_bytes += open.file.take_read_bytes();
            if flow.is_break() {
                self.pieces.clear();
                self.read_ahead = ReadAhead::default();
                return false;
            }
            self.current = Some(open);
            break;
        }
        true
    }

    fn open(&mut self, Piece { segment, period }: &Piece) {
        if !segment.summary.has_gaps && self.skip(&segment.summary.contents, period) {
            return;
        }
        let Ok(file) = segment.open(false) else {
            return;
        };
        // Keeps the writer from recycling the file. It deletes it instead, which leaves it readable here.
        let _ = file.file.try_lock_shared();
        let mut blocks = segment.read_index(&file).unwrap_or_default();
        blocks.retain(|entry| !overlap(&entry.header.contents, period).is_empty());
        self.progress.read_bytes += file.take_read_bytes();
        self.current = Some(OpenPiece {
            file: Arc::new(file),
            period: period.clone(),
            planned: VecDeque::new(),
            unplanned: blocks.into(),
        });
    }

    /// Keeps the threads busy with the next blocks that may match.
    fn request_batches(&mut self, open: &mut OpenPiece) {
        while !open.unplanned.is_empty() && self.read_ahead.find_idle_thread() {
            let mut batch = Batch::new(&open.file);
            while let Some(entry) = open.unplanned.pop_front() {
                let is_requested = !self.can_skip(&entry.header.contents, &open.period);
                if is_requested && !batch.add(&entry) {
                    open.unplanned.push_front(entry);
                    break;
                }
                open.planned.push_back(PlannedBlock { entry, is_requested });
            }
            self.read_ahead.request(batch);
        }
    }

    /// Whether no frame of a block or segment can match, and their number is known without reading them.
    fn can_skip(&self, contents: &Contents, period: &Range<u64>) -> bool {
        let is_whole = overlap(contents, period) == (contents.from_ns..contents.until_ns);
        let may_match = || {
            contents.keys.may_match(self.selection.filter())
                || (self.selection.follows_fragments() && contents.keys.has_fragments())
        };
        let is_wanted = || {
            self.interest
                .as_ref()
                .is_none_or(|interest| interest.includes(contents))
        };
        contents.packets == 0 || (is_whole && !(may_match() && is_wanted()))
    }

    /// Counts the frames of a block or segment without reading them, if it can be skipped.
    fn skip(&mut self, contents: &Contents, period: &Range<u64>) -> bool {
        let is_skipped = self.can_skip(contents, period);
        if is_skipped {
            self.progress.cover(contents, overlap(contents, period));
            self.progress.frames += contents.packets;
        }
        is_skipped
    }

    fn read_block(
        &mut self,
        open: &OpenPiece,
        PlannedBlock { entry, is_requested }: &PlannedBlock,
        each: &mut impl FnMut(&Packet<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let (contents, progress) = (&entry.header.contents, &mut self.progress);
        let covered = overlap(contents, &open.period);
        progress.cover(contents, covered.clone());

        let ahead = is_requested.then(|| self.read_ahead.next_block()).flatten();
        // A batch fails as a whole, so each of its blocks gets a read of its own before it counts as lost.
        let records = ahead.or_else(|| {
            open.file
                .read(Kind::Packets, entry.offset, entry.header.length, &mut self.buffer)
                .ok()?
        });
        let Some(records) = records else {
            progress.unreadable += contents.packets;
            return ControlFlow::Continue(());
        };
        for packet in packets(contents, records).filter(|packet| covered.contains(&packet.stamp_ns)) {
            progress.frames += 1;
            if self.selection.keeps(packet.bytes, packet.wire_length) {
                progress.matched += 1;
                if each(&packet).is_break() {
                    progress.until_ns = packet.stamp_ns;
                    return ControlFlow::Break(());
                }
            }
        }
        ControlFlow::Continue(())
    }
}

impl OpenPiece {
    fn pop(&mut self) -> Option<PlannedBlock> {
        self.planned.pop_front().or_else(|| {
            Some(PlannedBlock {
                entry: self.unplanned.pop_front()?,
                is_requested: false,
            })
        })
    }
}

fn overlap(contents: &Contents, period: &Range<u64>) -> Range<u64> {
    contents.from_ns.max(period.start)..contents.until_ns.min(period.end)
}
