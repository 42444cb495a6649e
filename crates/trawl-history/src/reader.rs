//! Reads the packets of a window that match a filter, one block at a time.

mod progress;

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use trawl_filter::{Filter, Selection};

use crate::block::{Contents, IndexEntry, Packet, Packets};
use crate::encryption::EncryptionKey;
use crate::envelope::{EnvelopeFile, Kind};
use crate::pages::Pages;
use crate::snapshot::{Piece, Snapshot};
pub use progress::{Progress, Totals};

/// Never fails: what cannot be read is counted as lost, or is a gap.
pub struct Reader {
    selection: Selection,
    key: Option<EncryptionKey>,
    pieces: VecDeque<Piece>,
    planned_until_ns: u64,
    current: Option<OpenPiece>,
    buffer: Pages,
    progress: Progress,
}

struct OpenPiece {
    file: EnvelopeFile,
    period: Range<u64>,
    blocks: VecDeque<Arc<IndexEntry>>,
}

impl Reader {
    /// A reader of the window that begins at this time.
    #[must_use]
    pub fn new(filter: Filter, from_ns: u64) -> Self {
        Self {
            selection: filter.into(),
            key: None,
            pieces: VecDeque::new(),
            planned_until_ns: from_ns,
            current: None,
            buffer: Pages::default(),
            progress: Progress::new(from_ns),
        }
    }

    /// Extends the window up to a time, with the segments of this snapshot.
    pub fn extend(&mut self, snapshot: &Snapshot, until_ns: u64) {
        self.key.clone_from(&snapshot.key);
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

    /// Reads at most one block or index, and passes the matching packets on. Returns false when nothing is left, or when
    /// `each` has ended the window at its packet.
    pub fn step(&mut self, each: &mut impl FnMut(&Packet<'_>) -> ControlFlow<()>) -> bool {
        let Some(mut open) = self.current.take() else {
            return self.pieces.pop_front().map(|piece| self.open(&piece)).is_some();
        };
        while let Some(entry) = open.blocks.pop_front() {
            if self.skip(&entry.header.contents, &open.period) {
                continue;
            }
            let flow = self.read_block(&mut open, &entry, each);
            self.progress.read_bytes += std::mem::take(&mut open.file.read_bytes);
            if flow.is_break() {
                self.pieces.clear();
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
        let Ok(mut file) = segment.open(false, self.key.as_ref()) else {
            return;
        };
        // Keeps the writer from recycling the file. It deletes it instead, which leaves it readable here.
        let _ = file.file.try_lock_shared();
        let mut blocks = segment.read_index(&mut file).unwrap_or_default();
        blocks.retain(|entry| !overlap(&entry.header.contents, period).is_empty());
        self.progress.read_bytes += std::mem::take(&mut file.read_bytes);
        self.current = Some(OpenPiece {
            file,
            period: period.clone(),
            blocks: blocks.into(),
        });
    }

    /// Counts the frames of a block or segment without reading them, if none can match and their number is known.
    fn skip(&mut self, contents: &Contents, period: &Range<u64>) -> bool {
        let covered = overlap(contents, period);
        let is_whole = covered == (contents.from_ns..contents.until_ns);
        let may_match = || {
            contents.keys.may_match(self.selection.filter())
                || (self.selection.follows_fragments() && contents.keys.has_fragments())
        };
        let is_skipped = contents.packets == 0 || (is_whole && !may_match());
        if is_skipped {
            self.progress.cover(contents, covered);
            self.progress.frames += contents.packets;
        }
        is_skipped
    }

    fn read_block(
        &mut self,
        open: &mut OpenPiece,
        entry: &IndexEntry,
        each: &mut impl FnMut(&Packet<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let (contents, progress) = (&entry.header.contents, &mut self.progress);
        let covered = overlap(contents, &open.period);
        progress.cover(contents, covered.clone());
        let place = (entry.offset, entry.header.length);
        let Ok(Some(records)) = open.file.read(Kind::Packets, place, &mut self.buffer) else {
            progress.unreadable += contents.packets;
            return ControlFlow::Continue(());
        };
        for packet in Packets(records).filter(|packet| covered.contains(&packet.stamp_ns)) {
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

fn overlap(contents: &Contents, period: &Range<u64>) -> Range<u64> {
    contents.from_ns.max(period.start)..contents.until_ns.min(period.end)
}
