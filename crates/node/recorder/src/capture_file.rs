//! Measures the capture file, and cuts it to its whole packets when captured did not finish it.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use trawl_artifact::{Measured, Verifier};
use trawl_control::checksum::Hasher;
use trawl_control::{Checksum, ChecksumAlgorithm};
use trawl_pcapng::CheckError;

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
pub(crate) fn open(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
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

/// Cuts the file after its last whole block that is no filler, and measures the rest. Returns `None` when it has no whole block.
///
/// A daemon that still runs replaces a filler, also while the file is being read, and leaves all before it as it is.
pub(crate) fn salvage(file: &mut File) -> io::Result<Option<MeasuredFile>> {
    const MAX_CUTS: usize = 3;
    let mut found = measure(file)?;
    for _ in 0..MAX_CUTS {
        let length = without_filler(file, before_damage(file, &found.measured)?)?;
        if length == 0 {
            return Ok(None);
        }
        if length == found.measured.size_bytes {
            break;
        }
        file.set_len(length)?;
        file.sync_all()?;
        found = measure(file)?;
    }
    Ok(Some(found))
}

/// The length of the whole blocks. Up to 0.3.0 an interrupted annotation could leave halves of two packets that pass for
/// one block, so the last one does not count if neither a block nor unwritten space follows it.
fn before_damage(file: &File, measured: &Measured) -> io::Result<u64> {
    let (end, mut last) = (measured.salvageable.whole_bytes, [0; 4]);
    if let Err(CheckError::BadLength { length: 1.., .. } | CheckError::TooLarge { .. }) = measured.contents
        && measured.salvageable.packets > 0
    {
        file.read_exact_at(&mut last, end - 4)?;
    }
    Ok(end.saturating_sub(u32::from_le_bytes(last).into()))
}

/// Shortens a length by the filler that ends there, if one does.
fn without_filler(mut file: &File, length: u64) -> io::Result<u64> {
    const MAX_FILLER: u64 = 16 << 10;
    let start = file.seek(SeekFrom::Start(length.saturating_sub(MAX_FILLER)))?;
    let mut end = Vec::new();
    file.take(length - start).read_to_end(&mut end)?;
    Ok(length - trawl_pcapng::write::filler_at_end(&end) as u64)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn salvage_cuts_off_a_filler_and_an_incomplete_packet() {
        use trawl_pcapng::write;
        let mut whole = write::header(&write::FileHeader::default());
        write::packet_head(&mut whole, 1, 4, 4, None);
        whole.extend(b"data");
        write::packet_tail(&mut whole, 4, None);
        let (filler, incomplete) = (write::filler(4000), &whole[whole.len() - 36..whole.len() - 9]);
        for end in [&[][..], &filler, incomplete, &[&filler, incomplete].concat()] {
            let mut file = tempfile::tempfile().unwrap();
            file.write_all(&[&whole, end].concat()).unwrap();
            let found = salvage(&mut file).unwrap().unwrap();
            assert!(found.has_checksum(&Checksum::of(&whole, ChecksumAlgorithm::Crc32)));
            assert_eq!(file.metadata().unwrap().len(), whole.len() as u64);
        }
    }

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
