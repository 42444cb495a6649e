//! Goes through the blocks of a ring in the order of time, and skips those whose index shows no wanted frame.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;

use trawl_filter::{Filter, IndexKey, Selection};

use super::batch::Batch;
use super::progress::{Progress, RingAndNic};
use super::read_ahead::ReadAhead;
use crate::block::{Contents, IndexEntry, Packet, records};
use crate::bloom;
use crate::envelope::{EnvelopeFile, Kind};
use crate::pages::Pages;
use crate::snapshot::{Piece, Snapshot};

/// The index of a block or segment. An index may have keys that no frame has.
#[derive(Clone, Copy, Debug)]
pub struct Keys<'a>(&'a Contents);

impl Keys<'_> {
    #[must_use]
    pub fn has(self, key: IndexKey) -> bool {
        self.0.keys.contains(bloom::hash(key))
    }

    #[must_use]
    pub fn has_fragments(self) -> bool {
        self.0.keys.has_fragments()
    }

    #[must_use]
    pub fn may_match(self, filter: &Filter) -> bool {
        self.0.keys.may_match(filter)
    }

    /// Like [`Self::may_match`], and also true for the later fragments that the selection waits for.
    #[must_use]
    pub fn may_select(self, selection: &Selection) -> bool {
        self.may_match(selection.filter()) || (selection.follows_fragments() && self.has_fragments())
    }

    /// Whether a flow between these hosts may be among those that gave way in a block of the flow history.
    #[must_use]
    pub fn names_cut_host(self, hosts: [IpAddr; 2]) -> bool {
        let is_named = |host| bloom::gave_way_hashes(host).all(|hash| self.0.keys.contains(hash));
        is_named(None) || hosts.map(Some).into_iter().any(is_named)
    }

    /// Whether the index lacks the keys inside some tunnels, because another release or daemon wrote it.
    #[must_use]
    pub fn hides_tunnels(self) -> bool {
        // Every writer of sections indexes all encapsulations, which saves the search for the markers of each.
        self.0.keys.hides_tunnels(!self.0.extension.has_sections)
    }
}

/// Says whether a block or segment with this period and these keys may have a wanted frame.
type MayMatch<'a> = &'a dyn Fn(&Range<u64>, Keys<'_>) -> bool;

/// A walk never fails: what cannot be read is counted as lost, or is a gap.
#[derive(Default)]
pub struct Walk {
    /// A walk that counts all frames of its window reads the blocks at both ends, and has threads read ahead.
    counts_frames: bool,
    pieces: VecDeque<Piece>,
    planned_until_ns: u64,
    /// Has at least one block left.
    current: Option<OpenPiece>,
    read_ahead: ReadAhead,
    /// For a block that was not read ahead.
    buffer: Pages,
    pub progress: Progress,
}

/// A block that was read, a block or segment that was skipped, or the index of a segment.
pub struct Step<'a> {
    /// The step has every wanted frame that the ring stored of this period. Empty for an index and for a damaged block.
    pub period: Range<u64>,
    /// Whether a cut has left out frames of the period.
    pub is_cut: bool,
    /// Whether the losses of each stage were measured in the period.
    pub measured: RingAndNic<bool>,
    /// Whether the step has used the disk.
    pub has_read: bool,
    /// The block of the step. `None` for a segment.
    entry: Option<Arc<IndexEntry>>,
    has_sections: bool,
    bytes: &'a [u8],
    frames: &'a mut u64,
}

impl<'a> Step<'a> {
    fn new(contents: &Contents, period: Range<u64>, read: Option<&'a [u8]>, frames: &'a mut u64) -> Self {
        Self {
            period,
            is_cut: contents.cut_off > 0 || contents.extension.encrypted > Some(0),
            measured: RingAndNic {
                ring: contents.measures_ring,
                nic: contents.measures_nic,
            },
            has_read: read.is_some(),
            entry: None,
            has_sections: contents.extension.has_sections,
            bytes: read.unwrap_or_default(),
            frames,
        }
    }

    fn of_block(self, entry: &Arc<IndexEntry>) -> Self {
        Self {
            entry: Some(Arc::clone(entry)),
            ..self
        }
    }

    /// The index of the step's block. Each block of the flow history in which flows gave way is a step of its own.
    #[must_use]
    pub fn keys(&self) -> Option<Keys<'_>> {
        Some(Keys(&self.entry.as_ref()?.header.contents))
    }

    /// The records in the order of their stamps, each with whether it only marks bulk.
    pub fn records(self) -> impl Iterator<Item = (Packet<'a>, bool)> {
        records(self.has_sections, self.bytes)
            .filter(move |(packet, _)| self.period.contains(&packet.stamp_ns))
            .inspect(move |_| *self.frames += 1)
    }
}

struct OpenPiece {
    piece: Piece,
    file: Arc<EnvelopeFile>,
    /// The next blocks, each with whether a thread reads it ahead.
    planned: VecDeque<(Arc<IndexEntry>, bool)>,
    /// The blocks behind the planned ones.
    unplanned: VecDeque<Arc<IndexEntry>>,
}

impl OpenPiece {
    fn next_ns(&self) -> Option<u64> {
        let entry = self
            .planned
            .front()
            .map(|(entry, _)| entry)
            .or(self.unplanned.front())?;
        Some(entry.header.contents.from_ns.max(self.piece.period.start))
    }
}

impl Walk {
    /// A walk through the window that begins at this time.
    #[must_use]
    pub fn new(from_ns: u64, counts_frames: bool) -> Self {
        let mut walk = Self {
            counts_frames,
            planned_until_ns: from_ns,
            ..Self::default()
        };
        walk.progress.until_ns = from_ns;
        walk
    }

    /// Extends the window up to a time, with the segments of this snapshot.
    pub fn extend(&mut self, snapshot: &Snapshot, until_ns: u64) {
        let pieces = snapshot.pieces(self.planned_until_ns..until_ns);
        self.planned_until_ns = pieces
            .last()
            .map_or(self.planned_until_ns, |last| last.period.end);
        self.pieces.extend(pieces);
    }

    /// The time at which the next step begins. `None` at the end of the window.
    #[must_use]
    pub fn next_ns(&self) -> Option<u64> {
        let in_current = self.current.as_ref().and_then(OpenPiece::next_ns);
        in_current.or_else(|| Some(self.pieces.front()?.period.start))
    }

    /// `None` at the end of the window. Blocks.
    pub fn step(&mut self, may_match: MayMatch<'_>) -> Option<Step<'_>> {
        let Some(mut open) = self.current.take() else {
            let piece = self.pieces.pop_front()?;
            let (summary, period) = (&piece.segment.summary, piece.period.clone());
            let is_thinned = summary.contents.cut_off > 0 && summary.contents.cut_off_bytes.is_none();
            if !summary.has_gaps && !is_thinned && self.can_skip(&summary.contents, &period, may_match) {
                return Some(self.skip(&summary.contents, period));
            }
            self.current = self.open(&piece).filter(|open| open.next_ns().is_some());
            return Some(Step::new(
                &summary.contents,
                0..0,
                Some(&[]),
                &mut self.progress.frames,
            ));
        };
        self.request_batches(&mut open, may_match);
        let unplanned = || Some((open.unplanned.pop_front()?, false));
        let (entry, is_requested) = open.planned.pop_front().or_else(unplanned)?;
        let (contents, file, piece) = (&entry.header.contents, Arc::clone(&open.file), open.piece.clone());
        self.current = open.next_ns().map(|_| open);
        let mut period = overlap(contents, &piece.period);
        // A block that was not requested may be needed: no thread was spare, or a fragment has matched since.
        if !is_requested && self.can_skip(contents, &period, may_match) {
            return Some(self.skip(contents, period).of_block(&entry));
        }
        let ahead = is_requested.then(|| self.read_ahead.next_block()).flatten();
        // A batch fails as a whole, so each of its blocks gets a read of its own before it counts as lost.
        let bytes = ahead.or_else(|| {
            file.read(Kind::Packets, entry.offset, entry.header.length, &mut self.buffer)
                .ok()?
        });
        let progress = &mut self.progress;
        progress.cover(contents, period.clone());
        progress.read_bytes += file.take_read_bytes();
        if bytes.is_none() {
            progress.unreadable += contents.packets;
            progress.has_met_damage |= piece.segment.path.exists();
            period = 0..0;
        }
        Some(Step::new(contents, period, bytes.or(Some(&[])), &mut progress.frames).of_block(&entry))
    }

    fn open(&mut self, piece: &Piece) -> Option<OpenPiece> {
        let segment = &piece.segment;
        let opened = segment.open(false).and_then(|file| {
            // Keeps the writer from recycling the file. The writer deletes the file instead, which leaves it readable here.
            let _ = file.file.try_lock_shared();
            Ok((segment.read_index(&file)?, file))
        });
        self.progress.has_met_damage |= opened.is_err() && segment.path.exists();
        let (mut blocks, file) = opened.ok()?;
        blocks.retain(|entry| !overlap(&entry.header.contents, &piece.period).is_empty());
        self.progress.read_bytes += file.take_read_bytes();
        Some(OpenPiece {
            piece: piece.clone(),
            file: Arc::new(file),
            planned: VecDeque::new(),
            unplanned: blocks.into(),
        })
    }

    /// Keeps the threads busy with the next blocks that may match.
    fn request_batches(&mut self, open: &mut OpenPiece, may_match: MayMatch<'_>) {
        while self.counts_frames && !open.unplanned.is_empty() && self.read_ahead.find_idle_thread() {
            let mut batch = Batch::new(&open.file);
            while let Some(entry) = open.unplanned.pop_front() {
                let contents = &entry.header.contents;
                let is_requested =
                    !self.can_skip(contents, &overlap(contents, &open.piece.period), may_match);
                if is_requested && !batch.add(&entry) {
                    open.unplanned.push_front(entry);
                    break;
                }
                open.planned.push_back((entry, is_requested));
            }
            self.read_ahead.request(batch);
        }
    }

    /// Whether no frame of a block or segment is wanted in this period, and the frames need not be counted one by one.
    fn can_skip(&self, contents: &Contents, period: &Range<u64>, may_match: MayMatch<'_>) -> bool {
        let is_countable = !self.counts_frames || *period == (contents.from_ns..contents.until_ns);
        contents.packets == 0 || (is_countable && !may_match(period, Keys(contents)))
    }

    fn skip(&mut self, contents: &Contents, period: Range<u64>) -> Step<'_> {
        self.progress.cover(contents, period.clone());
        self.progress.frames += contents.packets;
        Step::new(contents, period, None, &mut self.progress.frames)
    }
}

fn overlap(contents: &Contents, period: &Range<u64>) -> Range<u64> {
    contents.from_ns.max(period.start)..contents.until_ns.min(period.end)
}
