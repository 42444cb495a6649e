//! Measures the capture file, and cuts it to its whole packets when captured did not finish it.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use trawl_artifact::{Measured, Verifier};
use trawl_control::checksum::Hasher;
use trawl_control::{Checksum, ChecksumAlgorithm};

use crate::Failure;

/// Bytes read at a time.
const CHUNK: usize = 256 * 1024;

/// Creates the file that captured writes. A descriptor that is for writing only lets it use direct I/O.
pub(crate) fn create(path: &Path) -> Result<File, Failure> {
    let created = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path);
    created.map_err(|e| Failure::internal(format!("cannot create the capture file: {}", e.kind())))
}

/// Opens the file again. captured writes through a duplicate of the descriptor of [`create`], and duplicates share one file
/// offset: reading through it would move the place where a daemon that still runs writes.
pub(crate) fn open(path: &Path) -> Result<File, Failure> {
    let opened = File::options().read(true).write(true).open(path);
    opened.map_err(|e| Failure::internal(format!("cannot open the capture file again: {}", e.kind())))
}

/// Measurements of the whole file.
#[derive(Debug)]
pub(crate) struct MeasuredFile {
    pub(crate) measured: Measured,
    crc32: Checksum,
}

impl MeasuredFile {
    /// Whether the file has the checksum that captured reports.
    pub(crate) fn has_checksum(&self, reported: &Checksum) -> bool {
        match reported {
            Checksum::Crc32(_) => *reported == self.crc32,
            Checksum::Sha256(sha256) => *sha256 == self.measured.sha256,
        }
    }
}

/// Hashes and checks the whole file in one pass.
pub(crate) fn measure(file: &mut File) -> io::Result<MeasuredFile> {
    file.seek(SeekFrom::Start(0))?;
    let mut verifier = Verifier::new();
    let mut crc32 = Hasher::new(ChecksumAlgorithm::Crc32);
    let mut chunk = vec![0; CHUNK];
    loop {
        match file.read(&mut chunk) {
            Ok(0) => {
                return Ok(MeasuredFile {
                    measured: verifier.measure(),
                    crc32: crc32.finish(),
                });
            }
            Ok(n) => {
                verifier.push(&chunk[..n]);
                crc32.update(&chunk[..n]);
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// Cuts the file after its last whole block and measures the rest, or returns `None` when it has no whole block.
pub(crate) fn salvage(file: &mut File) -> io::Result<Option<MeasuredFile>> {
    let found = measure(file)?;
    let whole_bytes = found.measured.salvageable.whole_bytes;
    if whole_bytes == 0 {
        return Ok(None);
    }
    if whole_bytes == found.measured.size_bytes {
        return Ok(Some(found));
    }
    file.set_len(whole_bytes)?;
    file.sync_all()?;
    measure(file).map(Some)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn reading_does_not_move_the_offset_of_the_writer() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f");
        let mut writer = File::create_new(&path).unwrap();
        writer.write_all(b"0123456789").unwrap();
        let mut reader = open(&path).unwrap();
        reader.seek(SeekFrom::Start(2)).unwrap();
        writer.write_all(b"ab").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"0123456789ab");
    }
}
