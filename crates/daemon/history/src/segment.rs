//! A segment: one file of the ring. It has blocks, and once it is sealed their index and, at its end, a summary.

mod name;
mod scan;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::block::{Contents, IndexEntry, optional_sum};
use crate::bloom::Bloom;
use crate::encryption::EncryptionKey;
use crate::envelope::{self, EnvelopeFile, Kind};
use crate::pages::{PAGE, Pages, open_direct};
pub(crate) use name::SegmentName;

/// Room at the end of the file: enough for the largest Bloom filter and all losses.
pub(crate) const SUMMARY_BYTES: u64 = 48 << 10;
/// A sealed file keeps its size unless more than this is unused, so that it can be recycled on a full disk.
const MAX_UNUSED_BYTES: u64 = 2 << 20;

pub(crate) type Index = Vec<Arc<IndexEntry>>;

/// What is known of a segment without reading it.
#[derive(Clone, Debug)]
pub struct Segment {
    pub(crate) name: SegmentName,
    pub(crate) path: PathBuf,
    /// `None` if it is not encrypted, or its key is not known.
    key: Option<EncryptionKey>,
    /// Size of the file.
    pub bytes: u64,
    pub(crate) summary: Summary,
    pub(crate) is_sealed: bool,
    /// The index in memory. Only a sealed segment can lack it.
    pub(crate) index: Option<Index>,
    index_memory_bytes: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub contents: Contents,
    pub blocks: u64,
    /// Whether blocks are missing between the others.
    pub has_gaps: bool,
    /// The offset behind the last block, where the index is.
    pub end: u64,
}

impl Segment {
    /// Takes the one of the keys that its name states.
    pub(crate) fn empty(directory: &Path, name: SegmentName, bytes: u64, keys: &[EncryptionKey]) -> Self {
        Self {
            key: name.key_among(keys).cloned(),
            path: directory.join(name.to_string()),
            name,
            bytes,
            summary: Summary::default(),
            is_sealed: false,
            index: Some(Vec::new()),
            index_memory_bytes: 0,
        }
    }

    /// Stands for a file that cannot be read, so that it takes its room and expires like the others.
    pub(crate) fn unreadable(directory: &Path, name: SegmentName, keys: &[EncryptionKey]) -> Self {
        let mut segment = Self::empty(directory, name, 0, keys).dated_by_file();
        segment.bytes = segment.path.metadata().map_or(0, |found| found.len());
        segment
    }

    /// Whether it is encrypted with a key that is not known.
    pub(crate) fn lacks_key(&self) -> bool {
        self.name.key_id.is_some() && self.key.is_none()
    }

    /// For a file that cannot be read: its packets are not newer than its last change.
    pub(crate) fn dated_by_file(mut self) -> Self {
        let changed = self
            .path
            .metadata()
            .and_then(|found| found.modified())
            .unwrap_or(SystemTime::now());
        self.summary.contents.until_ns =
            changed.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64;
        self
    }

    /// Reads the summary, or else the headers of all blocks.
    pub(crate) fn load(directory: &Path, name: SegmentName, keys: &[EncryptionKey]) -> io::Result<Self> {
        let mut segment = Self::empty(directory, name, 0, keys);
        let file = segment.open(false)?;
        segment.bytes = file.file.metadata()?.len();
        let summary_at = segment.bytes.saturating_sub(SUMMARY_BYTES) / PAGE as u64 * PAGE as u64;
        if let Ok(Some(mut summary)) = file.decode(Kind::Summary, summary_at) {
            segment.summary = summary.value;
            segment.summary.contents.extension = summary.extensions.pop().unwrap_or_default();
            (segment.is_sealed, segment.index) = (true, None);
        } else {
            for entry in scan::scan(&file)? {
                segment.add(Arc::clone(&entry), &entry.header.contents.keys);
            }
        }
        Ok(segment)
    }

    pub(crate) fn open(&self, to_write: bool) -> io::Result<EnvelopeFile> {
        if self.lacks_key() {
            return Err(io::Error::other("it has another key"));
        }
        let file = open_direct(File::options().read(true).write(to_write), &self.path)?;
        Ok(EnvelopeFile::new(file, self.name.salt, self.key.as_ref()))
    }

    /// Decrypts the packets of each block in a file, for tests and measurements. Skips damaged blocks.
    ///
    /// # Errors
    /// The file is no segment, cannot be read, or has none of the keys.
    pub fn read_blocks(path: &Path, keys: &[EncryptionKey]) -> io::Result<Vec<Vec<u8>>> {
        let name = path
            .file_name()
            .and_then(|name| SegmentName::parse(name.to_str()?));
        let (directory, name) = path.parent().zip(name).ok_or(io::ErrorKind::InvalidFilename)?;
        let segment = Self::load(directory, name, keys)?;
        let (file, mut buffer, mut blocks) = (segment.open(false)?, Pages::default(), Vec::new());
        for entry in segment.read_index(&file)? {
            blocks.extend(
                file.read(Kind::Packets, entry.offset, entry.header.length, &mut buffer)?
                    .map(Vec::from),
            );
        }
        Ok(blocks)
    }

    /// Adds the next block. `keys` are its keys, if possible before they were folded.
    pub(crate) fn add(&mut self, entry: Arc<IndexEntry>, keys: &Bloom) {
        let (block, summary) = (&entry.header.contents, &mut self.summary);
        let all = &mut summary.contents;
        if summary.blocks == 0 {
            (all.from_ns, all.until_ns) = (block.from_ns, block.from_ns);
            (all.measures_ring, all.measures_nic) = (block.measures_ring, block.measures_nic);
            all.cut_off_bytes = block.cut_off_bytes;
            all.follows_clock_step = block.follows_clock_step;
            all.earlier_losses_until_ns = block.earlier_losses_until_ns;
        }
        summary.has_gaps |= all.until_ns != block.from_ns;
        summary.blocks += 1;
        summary.end = entry.offset + entry.header.length;
        (all.from_ns, all.until_ns) = (all.from_ns.min(block.from_ns), all.until_ns.max(block.until_ns));
        all.is_final = block.is_final;
        all.packets += block.packets;
        all.cut_off += block.cut_off;
        all.extension.encrypted = optional_sum(all.extension.encrypted, block.extension.encrypted);
        block.losses.iter().for_each(|loss| all.losses.add(*loss));
        all.keys.union_with(keys);
        self.index_memory_bytes += memory_bytes(block);
        self.index.get_or_insert_default().push(entry);
    }

    /// Writes index and summary, and frees the room that is left.
    pub(crate) fn seal(&self, file: &EnvelopeFile) -> io::Result<Self> {
        self.seal_with(file, self.summary.contents.keys.folded())
    }

    /// The same with this filter in the summary.
    pub(crate) fn seal_with(&self, file: &EnvelopeFile, keys: Bloom) -> io::Result<Self> {
        let entries: Vec<&IndexEntry> = self.index.iter().flatten().map(Arc::as_ref).collect();
        let mut sealed = Self {
            is_sealed: true,
            ..self.clone()
        };
        sealed.summary.contents.keys = keys;
        let extensions = Vec::from_iter(entries.iter().map(|entry| entry.header.contents.extension));
        let mut index = envelope::encode(&entries, &extensions)?;
        let needed = self.summary.end + envelope::padded_length(&index) + SUMMARY_BYTES;
        if !(needed..=needed + MAX_UNUSED_BYTES).contains(&self.bytes)
            || !self.bytes.is_multiple_of(PAGE as u64)
        {
            sealed.bytes = needed;
        }
        file.write(Kind::Index, self.summary.end, &mut index)?;
        // A summary must not describe blocks that a power loss has taken.
        file.file.sync_data()?;
        file.file.set_len(sealed.bytes)?;
        let mut summary = envelope::encode(&sealed.summary, &[sealed.summary.contents.extension])?;
        file.write(Kind::Summary, sealed.bytes - SUMMARY_BYTES, &mut summary)?;
        file.file.sync_data()?;
        Ok(sealed)
    }

    /// Frees the index of a sealed segment, which is then read from the file.
    pub(crate) fn without_index(self) -> Self {
        Self {
            index: None,
            index_memory_bytes: 0,
            ..self
        }
    }

    /// The index: from memory, from the file, or rebuilt from the headers of the blocks.
    pub(crate) fn read_index(&self, file: &EnvelopeFile) -> io::Result<Index> {
        if let Some(index) = &self.index {
            return Ok(index.clone());
        }
        let Ok(Some(mut index)) = file.decode::<Vec<IndexEntry>>(Kind::Index, self.summary.end) else {
            return scan::scan(file);
        };
        for (entry, extension) in index.value.iter_mut().zip(index.extensions) {
            entry.header.contents.extension = extension;
        }
        Ok(index.value.into_iter().map(Arc::new).collect())
    }

    /// Its place in the ring. Later segments have higher numbers.
    pub(crate) fn sequence(&self) -> u64 {
        self.name.sequence
    }

    /// The time that it covers.
    #[must_use]
    pub fn period(&self) -> std::ops::Range<u64> {
        self.summary.contents.from_ns..self.summary.contents.until_ns
    }

    /// Frames that it has.
    #[must_use]
    pub fn packets(&self) -> u64 {
        self.summary.contents.packets
    }

    /// Frames beyond the cut-off.
    #[must_use]
    pub fn cut_off(&self) -> u64 {
        self.summary.contents.cut_off
    }

    /// Frames that were left out as encrypted bulk. `None` if the ring did not cut it.
    #[must_use]
    pub fn encrypted(&self) -> Option<u64> {
        self.summary.contents.extension.encrypted
    }

    /// Frames that were received while it was written, and not stored.
    #[must_use]
    pub fn lost(&self) -> u64 {
        let losses = self.summary.contents.losses.iter();
        let on_disk = losses.filter(|loss| loss.stage == crate::Stage::Disk);
        on_disk.filter_map(|loss| loss.packets).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.summary.blocks == 0
    }

    /// Memory that it takes.
    pub(crate) fn index_bytes(&self) -> u64 {
        memory_bytes(&self.summary.contents) + self.index_memory_bytes
    }
}

/// About the memory of a summary, or of an entry of the index.
fn memory_bytes(contents: &Contents) -> u64 {
    let loss_bytes: usize = contents.losses.iter().map(size_of_val).sum();
    (size_of::<Segment>() + contents.keys.bytes() + loss_bytes) as u64
}
