//! Finds events and their flows. Only the blocks whose Bloom filter has the key are read.

use std::cmp::Reverse;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use trawl_control::{ArchiveLossCause, ArchivePage, Authentication, ListArchive, ListedEvent};

use super::flow_part::{EVENT_REACH_NS, day_keys, event_key};
use super::segment::{FlowSegment, events_in, read_block};
use super::{Archive, FlowKey, FlowPart, State, StoredEvent, TapKey};
use crate::block::{Contents, IndexEntry};

/// How long a request waits for the files to be read after a start.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// The most bytes and blocks that are read of one flow. A flow with many events can be of any size.
const MAX_FLOW_BYTES: usize = 64 << 20;
const MAX_FLOW_BLOCKS: usize = 2048;
const MAX_CONTEXT_BYTES: usize = 8 << 20;
/// The most bytes that are read for one page, and the most bytes of the page's events.
const PAGE_READ_BYTES: u64 = 64 << 20;
const PAGE_BYTES: usize = 256 << 10;

/// What the archive has of the flow of an event.
#[derive(Clone, Debug)]
pub struct StoredFlow {
    pub event: StoredEvent,
    /// In no order. They may overlap.
    pub parts: Vec<FlowPart>,
    /// Whether parts far from the event were not read.
    pub is_cut: bool,
    /// Of the event, of all parts, and of the blocks that decided where it is cut.
    pub authentication: Authentication,
}

/// What the archive has of the context of a host.
#[derive(Clone, Debug)]
pub struct StoredContext {
    /// In no order. They may overlap.
    pub parts: Vec<FlowPart>,
    /// False if a part was stored without encryption.
    pub is_authenticated: bool,
    /// The periods in which evicted parts began, of the context of any severe alert of the tap.
    pub evicted: Vec<Range<u64>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LookupError {
    /// With the reason.
    NotOpen(String),
    NotFound,
    /// It may be in a block or file that cannot be read.
    Unreadable,
}

impl fmt::Display for LookupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotOpen(reason) => write!(f, "the archive is unavailable: {reason}"),
            Self::NotFound => f.write_str(
                "the archive does not have this event: no policy archived it, it has expired, or the archive's status names it as lost",
            ),
            Self::Unreadable => f.write_str("this event is not in the readable part of the archive: a file is damaged, or has another key"),
        }
    }
}

/// A block that may have what is searched for.
#[derive(Debug)]
pub struct StoredBlock {
    segment: Arc<FlowSegment>,
    entry: Arc<IndexEntry>,
}

impl StoredBlock {
    /// Whether the key vouches for the parts of this block.
    #[must_use]
    pub fn is_authenticated(&self) -> bool {
        self.segment.authenticates(&self.entry.header)
    }

    /// The block's place among all blocks.
    fn cursor(&self) -> u64 {
        self.segment.file.sequence() << 32 | self.entry.offset
    }
}

/// One search in the segments that a tap had when it began.
struct Search<'a> {
    archive: &'a Archive,
    now: u64,
    unreadable: u64,
}

impl Search<'_> {
    fn candidates(
        &mut self,
        segment: &Arc<FlowSegment>,
        is_wanted: impl Fn(&Contents) -> bool,
    ) -> Vec<StoredBlock> {
        self.unreadable += u64::from(!segment.is_readable);
        if !segment.may_have(&is_wanted) {
            return Vec::new();
        }
        let file = segment.file.open(false);
        let index = file
            .and_then(|file| segment.file.read_index(&file))
            .unwrap_or_default();
        if (index.len() as u64) < segment.file.summary.blocks {
            let (all, left) = (
                &segment.file.summary.contents,
                index.iter().map(|entry| entry.header.contents.packets),
            );
            self.note_damage(
                segment,
                &Contents {
                    packets: all.packets.saturating_sub(left.sum()),
                    ..all.clone()
                },
            );
        }
        let wanted = index
            .into_iter()
            .filter(|entry| is_wanted(&entry.header.contents));
        wanted
            .map(|entry| StoredBlock {
                segment: Arc::clone(segment),
                entry,
            })
            .collect()
    }

    fn with_key(&mut self, segments: &[Arc<FlowSegment>], key: u64) -> Vec<StoredBlock> {
        segments
            .iter()
            .flat_map(|segment| self.candidates(segment, |contents| contents.keys.contains(key)))
            .collect()
    }

    fn read(&mut self, StoredBlock { segment, entry }: &StoredBlock) -> Vec<FlowPart> {
        let file = segment.file.open(false).ok();
        file.and_then(|file| read_block(&file, entry, self.now))
            .unwrap_or_else(|| {
                self.note_damage(segment, &entry.header.contents);
                Vec::new()
            })
    }

    fn note_damage(&mut self, segment: &FlowSegment, contents: &Contents) {
        let mut state = self.archive.state.lock();
        // The writer may have deleted it meanwhile.
        if state.segments.contains_key(&segment.file.name) {
            self.unreadable += 1;
            state
                .saved
                .losses
                .add(segment.group, ArchiveLossCause::Damaged, events_in(contents));
        }
    }
}

impl Archive {
    fn search(
        &self,
        tap: TapKey,
        open_timeout: Duration,
    ) -> Result<(Search<'_>, Vec<Arc<FlowSegment>>), LookupError> {
        let mut state = self.state.lock();
        let is_opening = |state: &mut State| !state.is_open && state.problem.is_none();
        self.changed.wait_while_for(&mut state, is_opening, open_timeout);
        if !state.is_open {
            let reason = state
                .problem
                .as_deref()
                .unwrap_or("its files are still being read");
            return Err(LookupError::NotOpen(reason.into()));
        }
        let search = Search {
            archive: self,
            now: state.saved.clock.now(),
            unreadable: 0,
        };
        Ok((
            search,
            state
                .segments
                .values()
                .filter(|segment| segment.group.tap == tap)
                .cloned()
                .collect(),
        ))
    }

    /// Reads the flow of an event. Blocks.
    ///
    /// # Errors
    /// See [`LookupError`].
    pub fn flow_of(&self, tap: TapKey, fingerprint: &str) -> Result<StoredFlow, LookupError> {
        let (mut search, segments) = self.search(tap, OPEN_TIMEOUT)?;
        let found = search
            .with_key(&segments, event_key(fingerprint))
            .into_iter()
            .find_map(|block| {
                search.read(&block).into_iter().find_map(|part| {
                    let event = part
                        .events
                        .into_iter()
                        .find(|event| event.fingerprint == fingerprint)?;
                    Some((event, part.flow, block.is_authenticated()))
                })
            });
        let error = if search.unreadable > 0 {
            LookupError::Unreadable
        } else {
            LookupError::NotFound
        };
        let (event, flow, mut is_authenticated) = found.ok_or(error)?;
        let mut blocks = search.with_key(&segments, flow.index_key());
        // The first block has the start of the flow.
        blocks.get_mut(1..).unwrap_or_default().sort_by_key(|block| {
            let Contents {
                from_ns, until_ns, ..
            } = block.entry.header.contents;
            from_ns
                .saturating_sub(event.time_ns)
                .max(event.time_ns.saturating_sub(until_ns))
        });
        let (mut unread, mut parts, mut bytes) = (blocks.iter().take(MAX_FLOW_BLOCKS), Vec::new(), 0);
        while bytes < MAX_FLOW_BYTES
            && let Some(block) = unread.next()
        {
            for part in search.read(block) {
                if part.flow.is_same_flow(flow) {
                    is_authenticated &= block.is_authenticated();
                    bytes += part.bytes();
                    parts.push(part);
                }
            }
        }
        let is_cut = blocks.len() > MAX_FLOW_BLOCKS || unread.next().is_some();
        // Blocks without a part of the flow can still crowd out those with one.
        is_authenticated &= !is_cut || blocks.iter().all(StoredBlock::is_authenticated);
        Ok(StoredFlow {
            event,
            parts,
            is_cut,
            authentication: match is_authenticated {
                true => Authentication::Authenticated,
                false => Authentication::NotAuthenticated,
            },
        })
    }

    /// Reads the parts of a context whose [`FlowPart::event_ns`] lies in a period, the nearest to `near_ns` first. Blocks.
    ///
    /// # Errors
    /// The archive is not open.
    pub fn context_of(
        &self,
        tap: TapKey,
        key: FlowKey,
        period: &Range<u64>,
        near_ns: u64,
    ) -> Result<StoredContext, LookupError> {
        let (mut search, mut segments) = self.search(tap, OPEN_TIMEOUT)?;
        segments.retain(|segment| segment.group.rule.is_context());
        let may_have = |contents: &Contents| {
            contents.from_ns < period.end
                && contents.until_ns > period.start
                && contents.keys.contains(key.index_key())
        };
        let mut blocks = Vec::from_iter(
            segments
                .iter()
                .flat_map(|segment| search.candidates(segment, may_have)),
        );
        blocks.sort_by_key(|block| block.entry.header.contents.from_ns.abs_diff(near_ns));
        let (mut parts, mut bytes, mut is_authenticated) = (Vec::new(), 0, true);
        for block in blocks.iter().take(MAX_FLOW_BLOCKS) {
            if bytes >= MAX_CONTEXT_BYTES {
                break;
            }
            for part in search.read(block).into_iter().filter(|part| part.flow == key) {
                is_authenticated &= block.is_authenticated();
                bytes += part.bytes();
                parts.push(part);
            }
        }
        Ok(StoredContext {
            parts,
            is_authenticated,
            evicted: self.state.lock().saved.losses.evicted_contexts(tap),
        })
    }

    /// Whether it is open, and has anything of this tap.
    #[must_use]
    pub fn has_flows(&self, tap: TapKey) -> bool {
        let state = self.state.lock();
        state.is_open && state.segments.values().any(|segment| segment.group.tap == tap)
    }

    /// The blocks that may have frames of a period, those with the nearest and newest events first. Reads indexes while
    /// `is_in_time`, and waits up to `open_timeout` for an archive that is opening. Also returns whether an index is
    /// unreadable. Blocks.
    pub fn blocks_of(
        &self,
        tap: TapKey,
        period: &Range<u64>,
        open_timeout: Duration,
        is_in_time: impl Fn() -> bool,
    ) -> (Vec<StoredBlock>, bool) {
        let Ok((mut search, mut segments)) = self.search(tap, open_timeout) else {
            return (Vec::new(), false);
        };
        let may_have = |contents: &Contents| {
            let is_near = contents.from_ns < period.end.saturating_add(EVENT_REACH_NS)
                && contents.until_ns.saturating_add(EVENT_REACH_NS) > period.start;
            is_near || day_keys(period).any(|key| contents.keys.contains(key))
        };
        let distance_ns = |contents: &Contents| {
            (contents.from_ns.saturating_sub(period.end)).max(period.start.saturating_sub(contents.until_ns))
        };
        segments.sort_by_key(|segment| Reverse(segment.file.period().end));
        let in_time = segments.iter().take_while(|_| is_in_time());
        let mut blocks = Vec::from_iter(in_time.flat_map(|segment| search.candidates(segment, may_have)));
        blocks.sort_by_key(|block| {
            let contents = &block.entry.header.contents;
            (distance_ns(contents), Reverse(contents.until_ns))
        });
        (blocks, search.unreadable > 0)
    }

    /// The parts of a block, without the frames that alerts have logged. `None` if it is unreadable. Blocks.
    #[must_use]
    pub fn parts_of(&self, block: &StoredBlock) -> Option<Vec<FlowPart>> {
        let now = self.state.lock().saved.clock.now();
        let mut search = Search {
            archive: self,
            now,
            unreadable: 0,
        };
        let mut parts = search.read(block);
        parts.retain(|part| part.flow != part.flow.logged());
        (search.unreadable == 0).then_some(parts)
    }

    /// Reads the next page of events. Blocks.
    ///
    /// # Errors
    /// The archive is not open.
    pub fn list(&self, request: &ListArchive) -> Result<ArchivePage, LookupError> {
        let (mut search, segments) = self.search((&request.tap).into(), OPEN_TIMEOUT)?;
        let key = request.fingerprint.as_deref().map(event_key);
        let period = request.since_ns..request.until_ns.unwrap_or(u64::MAX);
        let may_have = |contents: &Contents| {
            contents.packets > 0
                && contents.until_ns > period.start
                && contents.from_ns < period.end
                && key.is_none_or(|key| contents.keys.contains(key))
        };
        let is_wanted = |event: &StoredEvent| {
            period.contains(&event.time_ns)
                && request
                    .fingerprint
                    .as_ref()
                    .is_none_or(|own| *own == event.fingerprint)
        };
        let (mut page, mut read_bytes, mut bytes) = (ArchivePage::default(), 0, 0);
        'page: for segment in segments
            .iter()
            .filter(|segment| segment.file.sequence() >= request.cursor >> 32)
        {
            for block in search
                .candidates(segment, may_have)
                .iter()
                .filter(|block| block.cursor() >= request.cursor)
            {
                if read_bytes >= PAGE_READ_BYTES || bytes >= PAGE_BYTES {
                    page.next = Some(block.cursor());
                    break 'page;
                }
                read_bytes += block.entry.header.length;
                for event in search
                    .read(block)
                    .into_iter()
                    .flat_map(|part| part.events)
                    .filter(is_wanted)
                {
                    bytes += size_of_val(&event) + event.description.len();
                    page.events.push(ListedEvent {
                        fingerprint: event.fingerprint,
                        time_ns: event.time_ns,
                        description: event.description,
                        has_packets: event.has_packets,
                        retention_seconds: segment.group.retention_seconds,
                    });
                }
            }
        }
        Ok(ArchivePage {
            unreadable: search.unreadable,
            status: self.status((&request.tap).into()),
            ..page
        })
    }
}
