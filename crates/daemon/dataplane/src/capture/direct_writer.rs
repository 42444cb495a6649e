//! Appends to a capture file by direct I/O, so that it ends with a whole block after every write.
//!
//! Direct I/O writes whole pages. Each write therefore ends with a filler block that reaches to the end of its last page, and the
//! next write replaces that page. The kernel sets the file's size when a write is complete, and no signal interrupts one.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::fs::{AtFlags, OFlags, StatxFlags, fcntl_getfl, fcntl_setfl, statx};
use trawl_history::{HugePages, PAGE};
use trawl_pcapng::write::{MIN_FILLER, filler};

/// Most bytes by which a filler makes the file longer.
pub(super) const MAX_FILLER: usize = PAGE + MIN_FILLER;
/// Larger writes would save little more waiting.
type Buffer = HugePages<2>;
/// Files of this process that may be written directly at one time, because each takes 4 MiB.
const MAX_WRITERS: usize = 4;
static WRITERS: AtomicUsize = AtomicUsize::new(0);

/// The client shares the flags of the descriptor, and could not read through it as it is used to, so the descriptor must be for
/// writing only.
fn is_ours(file: &File) -> bool {
    fcntl_getfl(file)
        .is_ok_and(|flags| flags & OFlags::ACCMODE == OFlags::WRONLY && !flags.contains(OFlags::APPEND))
}

/// Whether a file may and can be written directly.
pub(super) fn is_possible(file: &File) -> bool {
    // The file system reports an alignment of 0 when it has no direct I/O, or only pretends to.
    let fits = |alignment: u32| (1..=PAGE).contains(&(alignment as usize));
    is_ours(file)
        && statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN)
            .is_ok_and(|found| fits(found.stx_dio_offset_align) && fits(found.stx_dio_mem_align))
}

/// The bytes of a file from the beginning of its last page on.
#[derive(Debug, Default)]
pub(super) struct LastPage(Vec<u8>);

impl LastPage {
    /// Follows bytes that were appended to the file.
    pub fn append(&mut self, bytes: &[u8]) {
        let length = (self.0.len() + bytes.len()) % PAGE;
        if length <= bytes.len() {
            self.0.clear();
        }
        self.0
            .extend_from_slice(&bytes[bytes.len().saturating_sub(length)..]);
    }
}

/// Gathers blocks, and writes them directly.
#[derive(Debug)]
pub(crate) struct DirectWriter {
    /// The file's last page, and then the gathered blocks.
    buffer: Buffer,
    gathered: Range<usize>,
}

impl DirectWriter {
    /// Switches a file to direct I/O. `None` when too many files have it, or the system refuses.
    pub(super) fn begin(file: &File, last_page: &LastPage) -> Option<Self> {
        Self::new(last_page).filter(|_| set_direct(file, true).is_ok())
    }

    /// A writer for a file with this last page. `None` when there are too many.
    pub(super) fn new(last_page: &LastPage) -> Option<Self> {
        if WRITERS.load(Ordering::Relaxed) >= MAX_WRITERS {
            return None;
        }
        let mut writer = Self {
            buffer: Buffer::new().ok()?,
            gathered: 0..0,
        };
        // From here on, dropping the writer counts it off.
        if WRITERS.fetch_add(1, Ordering::Relaxed) >= MAX_WRITERS {
            return None;
        }
        writer.restart(last_page);
        Some(writer)
    }

    /// Whether so many more bytes can be gathered.
    #[inline]
    pub fn has_room(&self, bytes: usize) -> bool {
        self.gathered.end + bytes + MAX_FILLER <= Buffer::BYTES
    }

    /// Adds whole blocks, for which there must be room.
    #[inline]
    pub fn gather(&mut self, blocks: &[u8]) {
        self.buffer.bytes_mut()[self.gathered.end..][..blocks.len()].copy_from_slice(blocks);
        self.gathered.end += blocks.len();
    }

    /// The blocks that are not written yet.
    #[inline]
    pub fn gathered(&self) -> &[u8] {
        &self.buffer.bytes()[self.gathered.clone()]
    }

    /// Writes the gathered blocks behind the `length` bytes that the file has without its filler. They stay gathered.
    pub fn write(&mut self, file: &File, length: u64) -> io::Result<()> {
        let Range { start, end } = self.gathered;
        let pages = &mut self.buffer.bytes_mut()[..(end + MIN_FILLER).next_multiple_of(PAGE)];
        let rest = &mut pages[end..];
        rest.copy_from_slice(&filler(rest.len()));
        // One write at a time: the file must always end with a whole block, and ext4 waits for every direct write that
        // makes a file longer anyway.
        file.write_all_at(pages, length - start as u64)
    }

    /// Forgets the gathered blocks, after which the file has this last page.
    pub(super) fn restart(&mut self, last_page: &LastPage) {
        self.gathered = 0..0;
        self.gather(&last_page.0);
        self.gathered.start = self.gathered.end;
    }

    /// Removes the filler behind `length` bytes, and lets writes go through the page cache again.
    pub fn end(&self, mut file: &File, length: u64) -> io::Result<()> {
        set_direct(file, false)?;
        file.set_len(length)?;
        file.seek(SeekFrom::Start(length)).map(drop)
    }
}

impl Drop for DirectWriter {
    fn drop(&mut self) {
        WRITERS.fetch_sub(1, Ordering::Relaxed);
    }
}

fn set_direct(file: &File, is_on: bool) -> io::Result<()> {
    let mut flags = fcntl_getfl(file)?;
    flags.set(OFlags::DIRECT, is_on);
    Ok(fcntl_setfl(file, flags)?)
}

/// The directory that is most likely on a disk. A build sandbox has no /var/tmp.
#[cfg(test)]
pub(super) fn test_disk() -> std::path::PathBuf {
    match tempfile::tempfile_in("/var/tmp") {
        Ok(_) => "/var/tmp".into(),
        Err(_) => std::env::temp_dir(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_last_page_follows_any_appends(lengths in prop::collection::vec(0..3 * PAGE, 0..20)) {
            let (mut file, mut last_page) = (Vec::<u8>::new(), LastPage::default());
            for length in lengths {
                let bytes: Vec<u8> = (file.len()..file.len() + length).map(|at| (at % 251) as u8).collect();
                file.extend(&bytes);
                last_page.append(&bytes);
                prop_assert_eq!(&last_page.0[..], &file[file.len() / PAGE * PAGE..]);
            }
        }
    }

    #[test]
    fn only_a_descriptor_that_nobody_reads_and_a_disk_are_written_directly() {
        let open = |directory: &Path, is_read, is_appended| {
            let file = tempfile::NamedTempFile::new_in(directory).unwrap();
            let mut options = File::options();
            let options = options.write(true).read(is_read).append(is_appended);
            options.open(file.path()).unwrap()
        };
        for (is_read, is_appended) in [(true, false), (false, true)] {
            let file = open(&test_disk(), is_read, is_appended);
            assert!(!is_ours(&file) && !is_possible(&file));
        }
        let in_memory = open(Path::new("/dev/shm"), false, false);
        assert!(is_ours(&in_memory) && !is_possible(&in_memory));
    }
}
