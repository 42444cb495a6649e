//! The flow, the length and the place of each frame in the history of a queue, in twelve bytes a frame.

mod layers;

use std::collections::VecDeque;
use std::ops::Range;

use trawl_filter::Datagram;

use crate::flow_tag::{FlowTag, TagFilter};
use crate::ring::history::{Position, QueueHistory};
use crate::ring::queue::Frame;

const PAGE_FRAMES: usize = 1024;
/// Bytes of the history for each entry of the index, up to [`MAX_FRAMES`].
const BYTES_PER_FRAME: u64 = 128;
const MAX_FRAMES: u64 = 4 << 20;

#[derive(Debug)]
struct Page {
    /// For each frame its tag, with its length on the wire in the lower bits, and the place of its record.
    entries: Vec<u64>,
    records: Vec<u32>,
    /// The tags of the tunnels of frames, with the place of the frame in the lower bits, in the order of those places.
    outer: Vec<u64>,
    tags: TagFilter,
}

impl Page {
    /// Where the entries of `outer` begin for a place.
    fn outer_from(&self, place: usize) -> usize {
        self.outer
            .partition_point(|entry| usize::from(*entry as u16) < place)
    }
}

#[derive(Debug)]
pub(crate) struct FrameIndex {
    /// All but the last are full.
    pages: VecDeque<Page>,
    max_pages: usize,
    /// The numbers of its frames.
    pub frames: Range<u64>,
    /// The hashes of recent first fragments, and the numbers of fragments that came before their first.
    first_fragments: VecDeque<(Datagram, Vec<u64>)>,
    early_fragments: VecDeque<(Datagram, u64)>,
    /// Frames that got their tag after they had arrived.
    pub retagged: Vec<(u64, FlowTag)>,
}

impl FrameIndex {
    pub fn new(history_bytes: u64) -> Self {
        Self {
            pages: VecDeque::new(),
            max_pages: (history_bytes / BYTES_PER_FRAME).min(MAX_FRAMES) as usize / PAGE_FRAMES + 2,
            frames: 0..0,
            first_fragments: VecDeque::new(),
            early_fragments: VecDeque::new(),
            retagged: Vec::new(),
        }
    }

    /// Adds a frame. After a jump in the numbers, the earlier frames have left the history.
    #[inline]
    pub fn push(&mut self, number: u64, record: u32, hash: u64, wire_length: u32) {
        if number != self.frames.end
            || self
                .pages
                .back()
                .is_none_or(|page| page.entries.len() == PAGE_FRAMES)
        {
            self.begin_page(number);
        }
        if let Some(page) = self.pages.back_mut() {
            page.entries
                .push(FlowTag::of(hash).bits() | u64::from(wire_length.min(0xffff)));
            page.records.push(record);
            page.tags.insert(hash);
        }
        self.frames.end = number + 1;
    }

    #[cold]
    fn begin_page(&mut self, number: u64) {
        if number != self.frames.end {
            (self.pages, self.frames) = (VecDeque::new(), number..number);
        }
        self.forget_before(number.saturating_sub(((self.max_pages - 1) * PAGE_FRAMES) as u64));
        self.pages.push_back(Page {
            entries: Vec::with_capacity(PAGE_FRAMES),
            records: Vec::with_capacity(PAGE_FRAMES),
            outer: Vec::new(),
            tags: TagFilter::EMPTY,
        });
    }

    pub fn forget_before(&mut self, number: u64) {
        while self.frames.start + PAGE_FRAMES as u64 <= number.min(self.frames.end) {
            self.pages.pop_front();
            self.frames.start += PAGE_FRAMES as u64;
        }
    }

    /// Passes a frame to `each`. Returns false when it has left the index or the history.
    pub fn read(&self, history: &mut QueueHistory, number: u64, each: impl FnMut(&Frame<'_>)) -> bool {
        self.locate(number)
            .is_some_and(|(page, place)| history.read(number, self.pages[page].records[place], each))
    }

    /// The page of a frame, and its place there.
    fn locate(&self, number: u64) -> Option<(usize, usize)> {
        let place = self
            .frames
            .contains(&number)
            .then(|| (number - self.frames.start) as usize)?;
        Some((place / PAGE_FRAMES, place % PAGE_FRAMES))
    }

    /// The time from which the index and the history have every frame.
    pub fn complete_from_ns(&self, history: &mut QueueHistory) -> u64 {
        let state = history.state();
        match history.end().number - state.packets < self.frames.start {
            true => history.stamp_at(Position::of(self.frames.start - 1)) + 1,
            false => state.complete_from_ns,
        }
    }

    /// Passes the number, the tag and the length of each of these frames that it has, and that the filter may have.
    /// A frame in a tunnel is passed for each of its flows.
    #[inline]
    pub(super) fn visit(
        &self,
        frames: Range<u64>,
        filter: Option<&TagFilter>,
        mut each: impl FnMut(u64, FlowTag, u16),
    ) {
        let (mut first, end) = (
            frames.start.max(self.frames.start),
            frames.end.min(self.frames.end),
        );
        while first < end {
            let place = (first - self.frames.start) as usize;
            let page = &self.pages[place / PAGE_FRAMES];
            let entries = &page.entries[place % PAGE_FRAMES..];
            let entries = &entries[..entries.len().min((end - first) as usize)];
            let numbered = (first..).zip(entries);
            match filter {
                Some(filter) if !filter.intersects(&page.tags) => {}
                // Most pages have no tunnel, and this loop is much faster than the general one.
                Some(filter) if page.outer.is_empty() => numbered
                    .filter(|(_, entry)| filter.may_have(**entry))
                    .for_each(|(number, entry)| each(number, FlowTag::of(*entry), *entry as u16)),
                _ => {
                    let mut outer = page.outer[page.outer_from(place % PAGE_FRAMES)..]
                        .iter()
                        .peekable();
                    for (number, entry) in numbered {
                        while let Some(tunnel) = outer.next_if(|tunnel| {
                            **tunnel & 0xffff == (number - self.frames.start) % PAGE_FRAMES as u64
                        }) {
                            if filter.is_none_or(|filter| filter.may_have(*tunnel))
                                && FlowTag::of(*tunnel) != FlowTag::of(*entry)
                            {
                                each(number, FlowTag::of(*tunnel), *entry as u16);
                            }
                        }
                        if filter.is_none_or(|filter| filter.may_have(*entry)) {
                            each(number, FlowTag::of(*entry), *entry as u16);
                        }
                    }
                }
            }
            first += entries.len() as u64;
        }
    }
}
