//! Writes a capture file and computes its checksum in one pass.

use std::fs::File;
use std::io::{self, ErrorKind, IoSlice, Write};

use trawl_control::checksum::Hasher;
use trawl_control::{Checksum, ChecksumAlgorithm};

use super::preallocation::Preallocation;

pub(crate) struct OutputFile {
    file: File,
    space: Preallocation,
    checksum: Hasher,
    /// Bytes that were written successfully.
    written: u64,
    failure: Option<String>,
}

impl OutputFile {
    /// Wraps an empty file that will get at most `max_size` bytes.
    pub fn new(file: File, checksum: ChecksumAlgorithm, max_size: u64) -> Self {
        Self {
            file,
            space: Preallocation::new(max_size),
            checksum: Hasher::new(checksum),
            written: 0,
            failure: None,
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

    /// Appends whole blocks. Writes nothing after a failure: the file never ends inside a block.
    pub fn append(&mut self, bytes: &[u8]) -> bool {
        self.append_parts(std::iter::once(bytes))
    }

    /// Like [`OutputFile::append`], for blocks in several parts.
    pub fn append_parts<'a>(&mut self, parts: impl Iterator<Item = &'a [u8]>) -> bool {
        if self.failure.is_some() {
            return false;
        }
        let mut slices: Vec<_> = parts.map(IoSlice::new).collect();
        // Bytes that cannot be written must not be in the checksum.
        let mut checksum = self.checksum.clone();
        for slice in &slices {
            checksum.update(slice);
        }
        let length: usize = slices.iter().map(|s| s.len()).sum();
        self.space.extend(&self.file, self.written + length as u64);
        if let Err(e) = write_all(&mut self.file, &mut slices) {
            self.fail(format!(
                "writing the output failed after {} bytes: {e}",
                self.written
            ));
            let _ = self.file.set_len(self.written);
            return false;
        }
        self.checksum = checksum;
        self.written += length as u64;
        true
    }

    /// Frees unused space. Returns the checksum of the file.
    pub fn finish(self) -> Checksum {
        self.space.release(&self.file, self.written);
        self.checksum.finish()
    }
}

fn write_all(file: &mut impl Write, mut slices: &mut [IoSlice<'_>]) -> io::Result<()> {
    // With empty slices at the front, a write of 0 bytes would look like an error.
    IoSlice::advance_slices(&mut slices, 0);
    while !slices.is_empty() {
        match file.write_vectored(slices) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => IoSlice::advance_slices(&mut slices, written),
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    /// Accepts 3 bytes per write, and interrupts every other call.
    #[derive(Default)]
    struct SlowWriter {
        taken: Vec<u8>,
        ready: bool,
    }

    impl Write for SlowWriter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.ready = !self.ready;
            if self.ready {
                return Err(ErrorKind::Interrupted.into());
            }
            let some = &bytes[..bytes.len().min(3)];
            self.taken.extend_from_slice(some);
            Ok(some.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn short_and_interrupted_writes_lose_nothing() {
        let parts: [&[u8]; 5] = [b"", b"one", b"", b"twenty-two", b""];
        let mut file = SlowWriter::default();
        write_all(&mut file, &mut parts.map(IoSlice::new)).unwrap();
        assert_eq!(file.taken, parts.concat());
    }

    #[test]
    fn checksum_is_that_of_the_file_however_its_blocks_were_split() {
        let file = tempfile::tempfile().unwrap();
        let mut output = OutputFile::new(file.try_clone().unwrap(), ChecksumAlgorithm::Crc32, u64::MAX);
        assert!(output.append(&[1; 5000]));
        let many: Vec<_> = (0..3000u32)
            .map(|n| n.to_le_bytes().repeat(n as usize % 7))
            .collect();
        assert!(output.append_parts(many.iter().map(Vec::as_slice)));
        let mut bytes = vec![0; file.metadata().unwrap().len() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        assert_eq!(bytes, [vec![1; 5000], many.concat()].concat());
        assert_eq!(output.length(), bytes.len() as u64);
        assert_eq!(output.finish(), Checksum::of(&bytes, ChecksumAlgorithm::Crc32));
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
