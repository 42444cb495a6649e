//! Offers the records of a window to a selector, and says for which periods it has offered all that the ring is to keep.
//!
//! One scan can serve many flows or hosts, because the selector decides by the index which blocks are read.

use std::ops::Range;
use std::time::Instant;

use trawl_filter::{Filter, IndexKey};

use crate::block::{Contents, Packet, records};
use crate::bloom;
use crate::envelope::Kind;
use crate::loss::{Loss, Stage};
use crate::pages::Pages;
use crate::snapshot::{Piece, Snapshot};

/// The index of a block or segment. It may have keys that no frame has.
#[derive(Clone, Copy, Debug)]
pub struct Keys<'a>(&'a Contents);

impl Keys<'_> {
    #[must_use]
    pub fn has(self, key: IndexKey) -> bool {
        self.0.keys.contains(bloom::hash(key))
    }

    #[must_use]
    pub fn may_match(self, filter: &Filter) -> bool {
        self.0.keys.may_match(filter)
    }

    /// Whether it lacks the keys inside some tunnels, because another release or daemon wrote it.
    #[must_use]
    pub fn hides_tunnels(self) -> bool {
        // Every writer of sections indexes all encapsulations, which saves the search for its markers.
        self.0.keys.hides_tunnels(!self.0.extension.has_sections)
    }
}

/// Takes the frames that it wants.
pub trait Selector {
    /// Whether it may want a frame of this period with these keys.
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool;

    /// A mark of bulk has only headers, and says that its flow lacks frames until the end of that second.
    fn add(&mut self, packet: &Packet<'_>, marks_bulk: bool);
}

/// The result of a scan.
#[derive(Clone, Debug, Default)]
pub struct Scan {
    /// The periods that were read or excluded by the index, and of which no cut has left out a frame. The oldest first.
    pub covered: Vec<Range<u64>>,
    /// Those of all stages. A period whose losses were not measured has one without a count.
    pub losses: Vec<Loss>,
    pub read_bytes: u64,
    pub has_timed_out: bool,
    /// Whether a file that still exists could not be read.
    pub has_met_damage: bool,
}

impl Scan {
    fn cover(&mut self, contents: &Contents, period: Range<u64>) {
        for (stage, is_measured) in [
            (Stage::ReceiveRing, contents.measures_ring),
            (Stage::Nic, contents.measures_nic),
        ] {
            let last =
                self.losses.iter_mut().rev().take(2).find(|loss| {
                    (loss.stage, loss.packets, loss.until_ns + 1) == (stage, None, period.start)
                });
            match last {
                _ if is_measured => {}
                Some(last) => last.until_ns = period.end - 1,
                None => self.losses.push(Loss {
                    stage,
                    from_ns: period.start,
                    until_ns: period.end - 1,
                    packets: None,
                }),
            }
        }
        match self.covered.last_mut() {
            _ if is_cut(contents) => {}
            Some(last) if last.end == period.start => last.end = period.end,
            _ => self.covered.push(period),
        }
    }
}

fn is_cut(contents: &Contents) -> bool {
    contents.cut_off > 0 || contents.extension.encrypted > Some(0)
}

impl Snapshot {
    /// The parts of a window that its segments span.
    #[must_use]
    pub fn spans(&self, window: Range<u64>) -> Vec<Range<u64>> {
        self.pieces(window)
            .into_iter()
            .map(|piece| piece.period)
            .collect()
    }

    /// The losses that may concern a window.
    pub fn losses(&self, window: &Range<u64>) -> impl Iterator<Item = &Loss> {
        self.segments()
            .flat_map(|segment| segment.summary.contents.losses.within(window))
    }

    /// Reads in the order of time. What cannot be read, or is not reached by the deadline, is not covered. Blocks.
    pub fn scan(&self, window: Range<u64>, selector: &mut impl Selector, deadline: Instant) -> Scan {
        let mut scan = Scan {
            losses: self.losses(&window).copied().collect(),
            ..Scan::default()
        };
        let mut buffer = Pages::default();
        for piece in self.pieces(window) {
            let summary = &piece.segment.summary;
            if selector.may_match(&piece.period, Keys(&summary.contents)) || summary.has_gaps {
                self.scan_piece(&piece, selector, deadline, &mut buffer, &mut scan);
            } else {
                scan.cover(&summary.contents, piece.period);
            }
            if scan.has_timed_out {
                break;
            }
        }
        scan
    }

    fn scan_piece(
        &self,
        Piece { segment, period }: &Piece,
        selector: &mut impl Selector,
        deadline: Instant,
        buffer: &mut Pages,
        scan: &mut Scan,
    ) {
        let is_kept = || segment.path.exists();
        let Ok(file) = segment.open(false) else {
            scan.has_met_damage |= is_kept();
            return;
        };
        // Keeps the writer from recycling the file.
        let _ = file.file.try_lock_shared();
        let index = segment.read_index(&file);
        scan.has_met_damage |= index.is_err() && is_kept();
        for entry in index.unwrap_or_default() {
            let contents = &entry.header.contents;
            let period = contents.from_ns.max(period.start)..contents.until_ns.min(period.end);
            if period.is_empty() {
                continue;
            }
            if contents.packets > 0 && selector.may_match(&period, Keys(contents)) {
                scan.has_timed_out = Instant::now() >= deadline;
                if scan.has_timed_out {
                    break;
                }
                let Ok(Some(block)) = file.read(Kind::Packets, entry.offset, entry.header.length, buffer)
                else {
                    scan.has_met_damage |= is_kept();
                    continue;
                };
                records(contents, block)
                    .filter(|(packet, _)| period.contains(&packet.stamp_ns))
                    .for_each(|(packet, marks_bulk)| selector.add(&packet, marks_bulk));
            }
            scan.cover(contents, period);
        }
        scan.read_bytes += file.take_read_bytes();
    }
}
