//! Writes a capture file and computes its checksum in one pass.

use std::fs::File;
use std::io::{self, Write};
use std::time::Instant;

use trawl_control::checksum::Hasher;
use trawl_control::{Checksum, ChecksumAlgorithm};

use super::cpu_wait;
use super::direct_writer::{self, DirectWriter, LastPage, MAX_FILLER};
use super::flusher::Flusher;
use super::preallocation::Preallocation;
use super::write_choice::{TimedWrite, WriteChoice, WriteMethod};

pub(crate) struct OutputFile {
    file: File,
    max_size: u64,
    space: Preallocation,
    checksum: Hasher,
    /// The same with the gathered blocks, which are hashed while they are in the CPU's cache.
    gathered_checksum: Option<Hasher>,
    /// Bytes that were written successfully.
    written: u64,
    failure: Option<String>,
    last_page: LastPage,
    /// Absent when the file cannot be written directly.
    choice: Option<WriteChoice>,
    /// Whether the history will soon recycle packets that this file needs.
    pub is_lagging: bool,
    /// Present while the file is written directly.
    direct: Option<DirectWriter>,
    flusher: Option<Flusher>,
}

impl OutputFile {
    /// Wraps an empty file that will get at most `max_size` bytes.
    pub fn new(file: File, checksum: ChecksumAlgorithm, max_size: u64) -> Self {
        Self {
            file,
            max_size,
            space: Preallocation::new(max_size),
            checksum: Hasher::new(checksum),
            gathered_checksum: None,
            written: 0,
            failure: None,
            last_page: LastPage::default(),
            choice: Some(WriteChoice::default()),
            is_lagging: false,
            direct: None,
            flusher: None,
        }
    }

    /// Flushes the file to its disk every second from now on.
    pub fn keep_flushed(&mut self) {
        self.flusher = Flusher::start(&self.file);
    }

    /// Ends those flushes. The file fails if one of them has.
    pub fn end_flushes(&mut self) {
        if let Some(Err(error)) = self.flusher.take().map(Flusher::end) {
            self.fail(format!("flushing the output failed: {error}"));
        }
    }

    /// Bytes in the file.
    pub fn length(&self) -> u64 {
        self.written
    }

    /// Why writing stopped.
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Stops writing. The first reason stays.
    pub fn fail(&mut self, message: impl Into<String>) {
        self.failure.get_or_insert_with(|| message.into());
    }

    /// Appends whole blocks through the page cache. Nothing may be gathered. Writes nothing after a failure: the file never ends
    /// inside a block.
    pub fn append(&mut self, bytes: &[u8]) -> bool {
        self.end_direct();
        if self.failure.is_some() {
            return false;
        }
        self.space.extend(&self.file, self.written + bytes.len() as u64);
        // The write pushes the bytes out of the CPU's cache.
        let mut checksum = self.checksum.clone();
        checksum.update(bytes);
        let began = Instant::now();
        let result = self.file.write_all(bytes);
        self.conclude(result, bytes, checksum, WriteMethod::Cached, began)
    }

    /// Whether so many more bytes may join the gathered ones in one write.
    #[inline]
    pub fn may_join(&self, bytes: usize) -> bool {
        let joined = self.gathered_bytes() + bytes;
        self.direct.as_ref().is_some_and(|direct| direct.has_room(bytes))
            && self
                .choice
                .as_ref()
                .is_some_and(|choice| joined <= choice.max_direct_bytes())
    }

    /// Whether the next write, which begins with so many bytes, is a direct one. Nothing may be gathered.
    pub fn choose_direct(&mut self, bytes: usize) -> bool {
        let method = self.choice.as_ref().map(|choice| choice.method(self.is_lagging));
        if method != Some(WriteMethod::Direct) || self.failure.is_some() {
            return false;
        }
        if self.direct.is_none() {
            self.begin_direct();
        }
        self.direct.as_ref().is_some_and(|direct| direct.has_room(bytes))
    }

    /// Keeps blocks for [`Self::flush`]. One of the two functions above must have allowed it.
    #[inline]
    pub fn gather(&mut self, blocks: &[u8]) {
        if let Some(direct) = &mut self.direct {
            direct.gather(blocks);
            let checksum = self
                .gathered_checksum
                .get_or_insert_with(|| self.checksum.clone());
            checksum.update(blocks);
        }
    }

    fn begin_direct(&mut self) {
        if direct_writer::is_possible(&self.file) {
            self.direct = DirectWriter::begin(&self.file, &self.last_page);
        } else {
            self.choice = None;
        }
    }

    pub fn gathered_bytes(&self) -> usize {
        self.direct.as_ref().map_or(0, |direct| direct.gathered().len())
    }

    /// Appends the gathered blocks. Returns false when they are lost.
    pub fn flush(&mut self) -> bool {
        let Some(checksum) = self.gathered_checksum.take() else {
            return true;
        };
        let Some(mut direct) = self.direct.take_if(|direct| !direct.gathered().is_empty()) else {
            return true;
        };
        let has_room = self.written + (direct.gathered().len() + MAX_FILLER) as u64 <= self.max_size;
        if has_room && self.failure.is_none() {
            self.space
                .extend(&self.file, self.written + direct.gathered().len() as u64);
            let (began, waited) = (Instant::now(), cpu_wait::of_this_thread());
            let result = direct.write(&self.file, self.written);
            // The wait for a CPU after the write says nothing about the disk.
            let began = began + cpu_wait::of_this_thread().saturating_sub(waited);
            // A file system can change its mind, as ext4 does when it begins to journal a file's data.
            if result.as_ref().err().and_then(io::Error::raw_os_error) != Some(libc::EINVAL) {
                let is_written =
                    self.conclude(result, direct.gathered(), checksum, WriteMethod::Direct, began);
                direct.restart(&self.last_page);
                self.direct = Some(direct);
                return is_written;
            }
        }
        self.choice = None;
        self.remove_filler(&direct);
        self.append(direct.gathered())
    }

    fn end_direct(&mut self) {
        debug_assert_eq!(self.gathered_bytes(), 0);
        if let Some(direct) = self.direct.take() {
            self.remove_filler(&direct);
        }
    }

    fn remove_filler(&mut self, direct: &DirectWriter) {
        if let Err(e) = direct.end(&self.file, self.written) {
            self.fail_with(&e);
        }
        self.space.forget(self.written);
    }

    /// Counts the bytes of a write if it succeeded, and removes them from the file otherwise.
    fn conclude(
        &mut self,
        result: io::Result<()>,
        bytes: &[u8],
        checksum: Hasher,
        method: WriteMethod,
        began: Instant,
    ) -> bool {
        if let Err(e) = result {
            self.fail_with(&e);
            let _ = self.file.set_len(self.written);
            return false;
        }
        if self.flusher.as_ref().is_some_and(Flusher::has_ended) {
            self.end_flushes();
        }
        self.checksum = checksum;
        self.written += bytes.len() as u64;
        self.last_page.append(bytes);
        if let Some(choice) = &mut self.choice {
            choice.record(TimedWrite {
                method,
                bytes: bytes.len(),
                began,
                ended: Instant::now(),
            });
        }
        true
    }

    fn fail_with(&mut self, error: &io::Error) {
        let written = self.written;
        self.fail(format!(
            "writing the output failed after {written} bytes: {error}"
        ));
    }

    /// Frees unused space. Returns the checksum of the file.
    pub fn finish(mut self) -> Checksum {
        self.end_direct();
        self.space.release(&self.file, self.written);
        self.checksum.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{OFlags, fcntl_getfl};
    use std::os::unix::fs::FileExt;
    use std::path::{Path, PathBuf};
    use trawl_pcapng::check::Checker;
    use trawl_pcapng::write;

    #[test]
    fn checksum_is_that_of_the_file_however_its_blocks_were_split() {
        let file = tempfile::tempfile().unwrap();
        let mut output = OutputFile::new(file.try_clone().unwrap(), ChecksumAlgorithm::Crc32, u64::MAX);
        assert!(output.append(&[1; 5000]));
        let many: Vec<_> = (0..3000u32)
            .map(|n| n.to_le_bytes().repeat(n as usize % 7))
            .collect();
        assert!(many.iter().all(|blocks| output.append(blocks)));
        let mut bytes = vec![0; file.metadata().unwrap().len() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        assert_eq!(bytes, [vec![1; 5000], many.concat()].concat());
        assert_eq!(output.length(), bytes.len() as u64);
        assert_eq!(output.finish(), Checksum::of(&bytes, ChecksumAlgorithm::Crc32));
    }

    fn create(directory: &Path, max_size: u64) -> (OutputFile, tempfile::NamedTempFile) {
        let named = tempfile::NamedTempFile::new_in(directory).unwrap();
        let file = File::options().write(true).open(named.path()).unwrap();
        (OutputFile::new(file, ChecksumAlgorithm::Crc32, max_size), named)
    }

    /// A disk, which as a rule has direct I/O, and memory, which has none.
    fn directories() -> [PathBuf; 2] {
        [direct_writer::test_disk(), "/dev/shm".into()]
    }

    /// Where the file system has no direct I/O, the same pages and fillers go through the page cache.
    fn write_directly(output: &mut OutputFile, blocks: &[u8]) -> bool {
        let is_possible = direct_writer::is_possible(&output.file);
        if output.direct.is_none() && is_possible {
            output.begin_direct();
        } else if output.direct.is_none() {
            output.direct = DirectWriter::new(&output.last_page);
        }
        assert!(output.direct.is_some());
        let flags = fcntl_getfl(&output.file).unwrap();
        assert_eq!(flags.contains(OFlags::DIRECT), is_possible);
        output.gather(blocks);
        output.flush()
    }

    fn packet(length: usize) -> Vec<u8> {
        let mut block = Vec::new();
        write::packet_head(&mut block, 1, length, length as u32, None);
        block.extend((0..length).map(|at| (at % 251) as u8));
        write::packet_tail(&mut block, length, None);
        block
    }

    #[test]
    fn the_file_is_whole_after_every_write_and_has_no_filler_in_the_end() {
        for directory in directories() {
            let (mut output, named) = create(&directory, u64::MAX);
            let mut wanted = write::header(&write::FileHeader::default());
            assert!(output.append(&wanted));
            // Ends at every distance from the end of a page, also those that are too short for a filler.
            let lengths = (0..140).map(|_| 4).chain([9000, 60, 4064, 1500, 20_000, 0, 3]);
            for (number, length) in (1..).zip(lengths) {
                let (block, is_direct) = (packet(length), number % 11 != 0);
                if is_direct {
                    assert!(write_directly(&mut output, &block));
                } else {
                    assert!(output.append(&block));
                }
                wanted.extend(block);
                let (mut checker, bytes) = (Checker::new(), std::fs::read(named.path()).unwrap());
                checker.push(&bytes).unwrap();
                assert_eq!(checker.finish().unwrap().packets, number);
                assert_eq!(output.length(), wanted.len() as u64);
                assert_eq!(bytes.len() > wanted.len(), is_direct, "a filler");
            }
            assert_eq!(output.finish(), Checksum::of(&wanted, ChecksumAlgorithm::Crc32));
            assert_eq!(std::fs::read(named.path()).unwrap(), wanted);
        }
    }

    #[test]
    fn a_filler_never_exceeds_the_size_limit() {
        let block = packet(1000);
        let max_size = 20 * block.len() as u64;
        for directory in directories() {
            let (mut output, named) = create(&directory, max_size);
            let mut fillers = 0;
            for _ in 0..20 {
                assert!(write_directly(&mut output, &block));
                let size = named.path().metadata().unwrap().len();
                assert!(size <= max_size);
                fillers += usize::from(size > output.length());
            }
            assert!(fillers > 10, "{fillers}");
            assert_eq!(std::fs::read(named.path()).unwrap(), block.repeat(20));
        }
    }

    #[test]
    fn a_file_without_direct_io_stays_with_the_page_cache() {
        let (mut output, named) = create(Path::new("/dev/shm"), u64::MAX);
        let block = packet(1000);
        output.begin_direct();
        assert!(output.choice.is_none());
        assert!(!output.choose_direct(block.len()) && !output.may_join(block.len()));
        assert!(output.append(&block));
        assert_eq!(std::fs::read(named.path()).unwrap(), block);
    }

    #[test]
    fn failed_writes_are_not_in_the_checksum() {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let mut output = OutputFile::new(full, ChecksumAlgorithm::Crc32, u64::MAX);
        assert!(!output.append(b"no room for this"));
        assert!(output.failure().unwrap().contains("after 0 bytes"));
        assert!(!output.append(b"nor for more"));
        assert_eq!(output.length(), 0);
        assert_eq!(output.finish(), Checksum::of(b"", ChecksumAlgorithm::Crc32));
    }
}
