//! The archive as a source.
//!
//! The archive is ordered by events, and the frames of its blocks overlap in time. So each step collects the oldest frames that
//! fit into memory. The first step reads every block near the period, and later steps only the blocks that had frames left.

use std::cmp::Reverse;
use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

use trawl_history::archive::StoredBlock;
use trawl_proof::Periods;

use super::merge::{ARCHIVE, Merge, Source, WaitingFrame};
use super::{ArchiveTarget, Limits};

const MAX_STEP_BYTES: usize = if cfg!(test) { 64 << 10 } else { 32 << 20 };
/// The archive opens about a second after a start.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct ArchiveSource<'a> {
    pub target: &'a ArchiveTarget,
    /// The times that are still to be read.
    pub periods: Periods,
    /// Each block with the span of its wanted frames, as far as that span is known. `None` before the first step.
    pub blocks: Option<Vec<(StoredBlock, Range<u64>)>>,
}

impl Source for ArchiveSource<'_> {
    fn next_ns(&mut self) -> Option<u64> {
        Some(self.periods.span()?.start)
    }

    fn step(&mut self, merge: &mut Merge<'_>) -> ControlFlow<()> {
        let (archive, periods) = (
            &self.target.archive,
            Periods::from_iter(self.periods.within(&merge.period)),
        );
        let mut wanted = periods.span().unwrap_or(u64::MAX..u64::MAX);
        // The histories keep half of the time, because their later frames wait for this step.
        let time = merge
            .limits
            .deadline
            .map(|deadline| deadline.saturating_duration_since(Instant::now()) / 2);
        let limits = Limits::until(time.map(|time| Instant::now() + time));
        let blocks = self.blocks.get_or_insert_with(|| {
            let open_timeout = time.unwrap_or(OPEN_TIMEOUT);
            let (blocks, is_damaged) =
                archive.blocks_of(self.target.tap, &wanted, open_timeout, || !limits.is_late());
            merge.recorded.archive_is_damaged |= is_damaged;
            blocks.into_iter().map(|block| (block, 0..u64::MAX)).collect()
        });
        blocks.sort_by_key(|(_, span)| span.start);
        let (mut copies, mut bytes, mut store) = (Vec::new(), 0, ARCHIVE);
        for (block, span) in blocks.iter_mut().take_while(|_| !limits.is_late()) {
            if span.end <= wanted.start || span.start >= wanted.end {
                continue;
            }
            let (mut from_ns, mut until_ns) = (u64::MAX, 0);
            let parts = archive.parts_of(block);
            merge.recorded.archive_is_damaged |= parts.is_none();
            for part in parts.into_iter().flatten() {
                store += 1;
                for packet in part
                    .records
                    .packets()
                    .filter(|packet| periods.contains(packet.stamp_ns))
                {
                    if merge.selector.may_want(&packet) {
                        (from_ns, until_ns) =
                            (from_ns.min(packet.stamp_ns), until_ns.max(packet.stamp_ns + 1));
                        let copy = (packet.stamp_ns < wanted.end).then(|| merge.copy(store, &packet, false));
                        bytes += copy.as_ref().map_or(0, memory_of);
                        copies.extend(copy);
                    }
                }
            }
            *span = from_ns..until_ns;
            let recorded = &mut merge.recorded;
            recorded.archived_from_ns = Some(from_ns.min(recorded.archived_from_ns.unwrap_or(u64::MAX)));
            recorded
                .unauthenticated
                .extend((!block.is_authenticated()).then(|| span.clone()));
            if bytes > MAX_STEP_BYTES {
                copies.sort_unstable();
                wanted.end = copies[copies.len() / 2].stamp_ns + 1;
                copies.retain(|copy| copy.stamp_ns < wanted.end);
                bytes = copies.iter().map(memory_of).sum();
            }
            merge.go_on()?;
        }
        if limits.is_late() {
            merge.note_timeout();
        }
        merge.waiting.extend(copies.into_iter().map(Reverse));
        self.periods = periods.within(&(wanted.end..u64::MAX)).into_iter().collect();
        ControlFlow::Continue(())
    }
}

fn memory_of(copy: &WaitingFrame) -> usize {
    size_of_val(copy) + copy.bytes.len()
}
