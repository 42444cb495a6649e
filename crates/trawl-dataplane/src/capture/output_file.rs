//! Writes a capture file and computes its checksum in one pass.

use std::fs::File;
use std::io::Write;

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
        if self.failure.is_some() {
            return false;
        }
        let length = self.written + bytes.len() as u64;
        self.space.extend(&self.file, length);
        // Before the write, which pushes the bytes out of the CPU's cache. They count only when it succeeds.
        let mut checksum = self.checksum.clone();
        checksum.update(bytes);
        if let Err(e) = self.file.write_all(bytes) {
            self.fail(format!(
                "writing the output failed after {} bytes: {e}",
                self.written
            ));
            let _ = self.file.set_len(self.written);
            return false;
        }
        self.checksum = checksum;
        self.written = length;
        true
    }

    /// Frees unused space. Returns the checksum of the file.
    pub fn finish(self) -> Checksum {
        self.space.release(&self.file, self.written);
        self.checksum.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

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
