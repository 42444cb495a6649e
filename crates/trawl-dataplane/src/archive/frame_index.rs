//! The flow and the length of each frame in the history of a queue, in eight bytes a frame.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasherDefault, Hasher};
use std::ops::Range;

use trawl_filter::flow_table::flow_hash;
use trawl_filter::{Datagram, Flow, Fragment};

const PAGE_FRAMES: usize = 4096;
/// It has an entry for so many bytes of the history, up to [`MAX_FRAMES`].
const BYTES_PER_FRAME: u64 = 128;
const MAX_FRAMES: u64 = 4 << 20;
/// The fragments of a datagram follow each other closely, so few are remembered.
const MAX_FRAGMENTS: usize = 128;

/// The upper 48 bits of a flow's hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FlowTag(u64);

impl FlowTag {
    #[inline]
    pub fn of(hash: u64) -> Self {
        Self(hash & !0xffff)
    }

    pub fn bits(self) -> u64 {
        self.0
    }
}

/// Tags are secret hashes already.
#[derive(Default)]
pub(crate) struct TagHasher(u64);

impl Hasher for TagHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0 = u64::from_ne_bytes(bytes.try_into().unwrap_or_default());
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0 ^ self.0 >> 16
    }
}

pub(crate) type TagMap<V> = HashMap<FlowTag, V, BuildHasherDefault<TagHasher>>;

/// Rejects most hashes that are not among some tags, several times faster than a map.
pub(super) struct TagFilter(Box<[bool; 1 << Self::BITS]>);

impl TagFilter {
    const BITS: u32 = 13;

    pub fn of<V>(map: &TagMap<V>) -> Self {
        let mut places = Box::new([false; 1 << Self::BITS]);
        map.keys()
            .for_each(|tag| places[(tag.0 >> (u64::BITS - Self::BITS)) as usize] = true);
        Self(places)
    }

    #[inline]
    pub fn may_have(&self, hash: u64) -> bool {
        self.0[(hash >> (u64::BITS - Self::BITS)) as usize]
    }
}

#[derive(Debug)]
pub(crate) struct FrameIndex {
    /// An entry is a tag, with the length on the wire in its lower bits. All pages but the last are full.
    pages: VecDeque<Vec<u64>>,
    max_pages: usize,
    /// The numbers of its frames.
    pub frames: Range<u64>,
    /// The hashes of recent first fragments, and the numbers of fragments that came before their first.
    first_fragments: VecDeque<(Datagram, u64)>,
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
    pub fn push(&mut self, number: u64, hash: u64, wire_length: u32) {
        let entry = FlowTag::of(hash).0 | u64::from(wire_length.min(0xffff));
        match self.pages.back_mut() {
            Some(page) if page.len() < PAGE_FRAMES && number == self.frames.end => page.push(entry),
            _ => self.begin_page(number, entry),
        }
        self.frames.end = number + 1;
    }

    #[cold]
    fn begin_page(&mut self, number: u64, entry: u64) {
        if number != self.frames.end {
            (self.pages, self.frames) = (VecDeque::new(), number..number);
        }
        self.forget_before(number.saturating_sub(((self.max_pages - 1) * PAGE_FRAMES) as u64));
        let mut page = Vec::with_capacity(PAGE_FRAMES);
        page.push(entry);
        self.pages.push_back(page);
    }

    pub fn forget_before(&mut self, number: u64) {
        while self.frames.start + PAGE_FRAMES as u64 <= number.min(self.frames.end) {
            self.pages.pop_front();
            self.frames.start += PAGE_FRAMES as u64;
        }
    }

    /// Gives a fragment the hash of its flow, which only the first fragment of its datagram shows. Returns that hash.
    #[cold]
    pub fn add_fragment(&mut self, number: u64, frame: &[u8]) -> Option<u64> {
        let mut hash = Flow::of(frame).map(|(flow, _)| flow_hash(&flow))?;
        let mut fragments = Vec::new();
        Fragment::visit(frame, |fragment| fragments.push(fragment));
        for Fragment { datagram, is_first } in fragments.into_iter().rev() {
            if is_first {
                remember(&mut self.first_fragments, datagram, hash);
                while let Some(place) = self
                    .early_fragments
                    .iter()
                    .position(|(known, _)| *known == datagram)
                    && let Some((_, early)) = self.early_fragments.remove(place)
                {
                    if self.set_tag(early, hash) {
                        self.retagged.push((early, FlowTag::of(hash)));
                    }
                }
            } else if let Some((_, own)) = self.first_fragments.iter().rfind(|(known, _)| *known == datagram)
            {
                hash = *own;
            } else {
                remember(&mut self.early_fragments, datagram, number);
            }
        }
        self.set_tag(number, hash);
        Some(hash)
    }

    /// Returns whether the tag has changed.
    fn set_tag(&mut self, number: u64, hash: u64) -> bool {
        self.frames.contains(&number) && {
            let place = (number - self.frames.start) as usize;
            let entry = &mut self.pages[place / PAGE_FRAMES][place % PAGE_FRAMES];
            let new = FlowTag::of(hash).0 | *entry & 0xffff;
            std::mem::replace(entry, new) != new
        }
    }

    /// Passes the number, the tag and the length of each of these frames that it has.
    #[inline]
    pub fn visit(&self, frames: Range<u64>, mut each: impl FnMut(u64, FlowTag, u16)) {
        let (mut number, end) = (
            frames.start.max(self.frames.start),
            frames.end.min(self.frames.end),
        );
        while number < end {
            let place = (number - self.frames.start) as usize;
            let rest = &self.pages[place / PAGE_FRAMES][place % PAGE_FRAMES..];
            for entry in &rest[..rest.len().min((end - number) as usize)] {
                each(number, FlowTag::of(*entry), *entry as u16);
                number += 1;
            }
        }
    }
}

fn remember(list: &mut VecDeque<(Datagram, u64)>, datagram: Datagram, value: u64) {
    if list.len() == MAX_FRAGMENTS {
        list.pop_front();
    }
    list.push_back((datagram, value));
}
