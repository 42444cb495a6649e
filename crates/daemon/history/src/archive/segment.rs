//! A segment of the archive. Its file grows with each block.
//!
//! The period in the header of a block is that of the events for which its parts are kept, and the header counts events
//! where a ring counts packets. In place of a cut-off it has the tap, because no key protects the name of a directory.
//! `cut_off` counts the parts with claims, and `earlier_losses_until_ns` is how far before its period those may reach.

use std::fs::File;
use std::io;
use std::iter::Peekable;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::FlowPart;
use super::group::{Group, TapKey};
use super::losses::EventRange;
use crate::block::{BlockHeader, Contents, IndexEntry};
use crate::bloom::Bloom;
use crate::envelope::{self, EnvelopeFile, Kind};
use crate::file_system::create_private_file;
use crate::pages::{PAGE, Pages};
use crate::segment::{Segment, SegmentName};
use crate::{Directory, EncryptionKey};

/// Bounds the index in memory for a rule whose blocks are small.
const MAX_BLOCKS: u64 = 1024;
/// Replaces the tap in a block with an unauthenticated source. Release 0.4.0 does not trust a block of another tap either.
const NO_TAP: TapKey = TapKey(0);

#[derive(Clone, Debug)]
pub(super) struct FlowSegment {
    pub group: Group,
    pub file: Segment,
    /// False when the file has another key, or could not be read.
    pub is_readable: bool,
    pub memory_bytes: u64,
    /// The index keys of the blocks, while the segment takes more blocks.
    open_keys: Option<Vec<u64>>,
}

/// Parts that are ready to be written.
pub(super) struct Block {
    header: BlockHeader,
    keys: Vec<u64>,
    /// The envelope of the parts, not yet encrypted.
    envelope: Pages,
}

impl Block {
    /// Takes parts, with the seconds at which they expire, until the block is full or the kind of source changes. `None` when
    /// none is left. The block takes the memory of `spare`.
    pub fn fill<'a>(
        parts: &mut Peekable<impl Iterator<Item = (u64, &'a FlowPart)>>,
        tap: TapKey,
        spare: &mut Pages,
    ) -> io::Result<Option<Self>> {
        let Some(is_unauthenticated) = parts.peek().map(|(_, part)| part.has_unauthenticated_source) else {
            return Ok(None);
        };
        let (mut keys, mut payload, mut claimed_from_ns) = (Vec::new(), std::mem::take(spare), None);
        envelope::begin(&mut payload);
        let mut contents = Contents {
            from_ns: u64::MAX,
            cut_off_bytes: Some(if is_unauthenticated { NO_TAP.0 } else { tap.0 }),
            ..Contents::default()
        };
        while payload.len() < envelope::HEADER + FlowPart::FULL_BYTES
            && let Some((expires_at, part)) =
                parts.next_if(|(_, part)| part.has_unauthenticated_source == is_unauthenticated)
        {
            part.encode(expires_at, &mut payload)?;
            keys.extend(part.index_keys());
            contents.packets += part.events.len() as u64;
            contents.cut_off += u64::from(!part.claims.is_empty());
            claimed_from_ns = part.claimed_from_ns.into_iter().chain(claimed_from_ns).min();
            for time_ns in part
                .events
                .iter()
                .map(|event| event.time_ns)
                .chain([part.event_ns])
            {
                contents.from_ns = contents.from_ns.min(time_ns);
                contents.until_ns = contents.until_ns.max(time_ns + 1);
            }
        }
        contents.keys = Bloom::of(&keys);
        contents.earlier_losses_until_ns =
            claimed_from_ns.map_or(0, |ns| contents.from_ns.saturating_sub(ns) + 1);
        let header = BlockHeader {
            contents,
            length: envelope::padded_length(&payload),
        };
        Ok(Some(Self {
            header,
            keys,
            envelope: payload,
        }))
    }

    /// The room that the block takes in a file.
    pub fn bytes(&self) -> io::Result<u64> {
        block_bytes(&self.header)
    }
}

fn block_bytes(header: &BlockHeader) -> io::Result<u64> {
    Ok(envelope::padded_length(&envelope::encode(header, &[])?) + header.length)
}

pub(super) fn events_in(contents: &Contents) -> EventRange {
    EventRange {
        period: contents.from_ns..contents.until_ns,
        count: contents.packets,
    }
}

/// Whether a block or a segment may have claims on earlier parts whose events lie in this period.
pub(super) fn may_claim_earlier(contents: &Contents, period: &Range<u64>) -> bool {
    let reach_ns = contents.earlier_losses_until_ns;
    reach_ns > 0 && contents.from_ns.saturating_sub(reach_ns) < period.end && contents.until_ns > period.start
}

/// The parts of a block that have not expired at this second. `None` when it is damaged or cannot be read.
pub(super) fn read_block(file: &EnvelopeFile, entry: &IndexEntry, now: u64) -> Option<Vec<FlowPart>> {
    let mut buffer = Pages::default();
    FlowPart::decode(
        file.read(Kind::Packets, entry.offset, entry.header.length, &mut buffer)
            .ok()??,
        now,
    )
}

impl FlowSegment {
    fn new(group: Group, mut file: Segment, open_keys: Option<Vec<u64>>) -> Self {
        if !file.is_sealed {
            // Thousands of rules may have an open segment. The filters of its blocks serve until it is sealed.
            file.summary.contents.keys = Bloom::of(&[]);
            let reaches = file
                .index
                .iter()
                .flatten()
                .map(|entry| entry.header.contents.earlier_losses_until_ns);
            file.summary.contents.earlier_losses_until_ns = reaches.max().unwrap_or(0);
        }
        let memory_bytes = file.index_bytes() + open_keys.as_deref().map_or(0, size_of_val) as u64;
        Self {
            group,
            file,
            is_readable: true,
            memory_bytes,
            open_keys,
        }
    }

    /// Creates an empty file.
    pub fn create(archive: &Path, group: Group, name: SegmentName, key: EncryptionKey) -> io::Result<Self> {
        let directory = archive.join(group.to_string());
        Directory::create(&directory)?;
        let file = Segment::empty(&directory, name, 0, &[key]);
        create_private_file(&file.path)?;
        File::open(directory)?.sync_all()?;
        File::open(archive)?.sync_all()?;
        Ok(Self::new(group, file, Some(Vec::new())))
    }

    /// Reads the summary, or all blocks of a segment that is not sealed. Also returns the damage that this shows.
    pub fn load(
        archive: &Path,
        group: Group,
        name: SegmentName,
        keys: &[EncryptionKey],
    ) -> (Self, Vec<EventRange>) {
        let directory = archive.join(group.to_string());
        let read = Segment::load(&directory, name, keys).and_then(|segment| Self::check(group, segment));
        read.unwrap_or_else(|_| {
            let mut unreadable = Self::new(group, Segment::unreadable(&directory, name, keys), None);
            unreadable.is_readable = false;
            (unreadable, Vec::new())
        })
    }

    fn check(group: Group, segment: Segment) -> io::Result<(Self, Vec<EventRange>)> {
        let Some(index) = &segment.index else {
            return Ok((Self::new(group, segment, None), Vec::new()));
        };
        let (file, mut keys, mut damage) = (segment.open(false)?, Vec::new(), Vec::new());
        let between = |one: u64, other: u64| EventRange {
            period: one.min(other)..one.max(other),
            count: 0,
        };
        let changed_ns = segment.clone().dated_by_file().period().end;
        let (mut end, mut until_ns) = (0, changed_ns.saturating_sub(group.span_ns()));
        for entry in index {
            let events = events_in(&entry.header.contents);
            if end + block_bytes(&entry.header)? != entry.offset + entry.header.length {
                damage.push(between(until_ns, events.period.end));
            }
            (end, until_ns) = (entry.offset + entry.header.length, events.period.end);
            match read_block(&file, entry, 0) {
                Some(parts) => keys.extend(parts.iter().flat_map(FlowPart::index_keys)),
                None => damage.push(events),
            }
        }
        if segment.bytes < end
            || segment.bytes > end && file.decode::<Vec<IndexEntry>>(Kind::Index, end)?.is_none()
        {
            damage.push(between(until_ns, changed_ns));
        }
        let takes_more = damage.is_empty() && segment.bytes == end && segment.name.key_id.is_some();
        let open_keys = takes_more.then_some(keys);
        Ok((Self::new(group, segment, open_keys), damage))
    }

    /// Whether reading this block proves that a holder of the key wrote it for this tap. Blocks of 0.3.0 name no tap.
    pub fn authenticates(&self, block: &BlockHeader) -> bool {
        let tap = block.contents.cut_off_bytes.map(TapKey);
        self.file.name.key_id.is_some() && tap.is_none_or(|tap| tap == self.group.tap && tap != NO_TAP)
    }

    pub fn is_open(&self) -> bool {
        self.open_keys.is_some()
    }

    pub fn has_room(&self, block: &Block, max_bytes: u64) -> bool {
        let keys = self.open_keys.as_ref().map(|keys| keys.len() + block.keys.len());
        keys.is_some_and(|keys| keys <= Bloom::SPARSE_KEYS)
            && self.file.summary.blocks < MAX_BLOCKS
            && self.file.bytes < max_bytes
    }

    /// Writes a block, and returns the segment with it. `spare` gets the block's memory.
    pub fn append(&self, file: &EnvelopeFile, block: Block, spare: &mut Pages) -> io::Result<Self> {
        *spare = block.envelope;
        let (mut segment, header) = (self.file.clone(), envelope::encode(&block.header, &[])?);
        let offset = segment.bytes + envelope::padded_length(&header);
        // The rest of a failed write would look like damage.
        file.write_block(segment.bytes, header, spare)
            .inspect_err(|_| drop(file.file.set_len(segment.bytes)))?;
        let entry = Arc::new(IndexEntry {
            offset,
            header: block.header,
        });
        segment.add(Arc::clone(&entry), &entry.header.contents.keys);
        segment.bytes = segment.summary.end;
        Ok(Self::new(
            self.group,
            segment,
            self.open_keys
                .as_ref()
                .map(|keys| [&keys[..], &block.keys].concat()),
        ))
    }

    /// Writes index and summary. If that fails, the segment keeps its index in memory.
    pub fn sealed(&self) -> Self {
        let keys = Bloom::of(self.open_keys.as_deref().unwrap_or_default());
        let sealed = self.file.open(true).and_then(|file| {
            self.file
                .seal_with(&file, keys)
                .inspect_err(|_| drop(file.file.set_len(self.file.bytes)))
        });
        Self::new(
            self.group,
            sealed.map_or_else(|_| self.file.clone(), Segment::without_index),
            None,
        )
    }

    /// The segment as it is, but without room for more.
    pub fn closed(&self) -> Self {
        Self {
            open_keys: None,
            ..self.clone()
        }
    }

    /// Whether a block may fulfil a condition that holds for the summary if it holds for a block.
    pub fn may_have(&self, is_wanted: impl Fn(&Contents) -> bool) -> bool {
        match &self.file.index {
            Some(index) => index.iter().any(|entry| is_wanted(&entry.header.contents)),
            None => is_wanted(&self.file.summary.contents),
        }
    }

    /// Reads the wanted blocks one by one, and skips what is damaged. Each part has the second at which it expires.
    pub fn blocks(
        &self,
        is_wanted: impl Fn(&Contents) -> bool,
    ) -> impl Iterator<Item = (BlockHeader, Vec<(u64, FlowPart)>)> {
        let open = || {
            let file = self.file.open(false).ok()?;
            Some((self.file.read_index(&file).ok()?, file))
        };
        let (index, file) = self.may_have(&is_wanted).then(open).flatten().unzip();
        let (entries, mut buffer) = (index.into_iter().flatten(), Pages::default());
        let wanted = entries.filter(move |entry| is_wanted(&entry.header.contents));
        wanted.filter_map(move |entry| {
            let file = file.as_ref()?;
            let block = file.read(Kind::Packets, entry.offset, entry.header.length, &mut buffer);
            Some((entry.header.clone(), FlowPart::decode_all(block.ok()??)?))
        })
    }

    pub fn events(&self) -> u64 {
        self.file.summary.contents.packets
    }

    /// With a page for its directory.
    pub fn disk_bytes(&self) -> u64 {
        self.file.bytes + PAGE as u64
    }
}
