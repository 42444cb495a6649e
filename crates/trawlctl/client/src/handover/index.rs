//! Finds the parts of an archive without unpacking it.
//!
//! Programs read unusual tar headers differently: for GNU tar, the size `+0` is 52. A forger can use that to show a
//! verifier one capture, and `tar` another. So each header is built again with the writer's code, and an archive that
//! differs from the writer's output in one byte outside its files is refused.

use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Take};

use tar::Header;

use super::{Member, Part, header};

const BLOCK: u64 = 512;
/// The largest number of a ustar header. `tar` fails on some later times.
const MAX_MTIME: u64 = 0o777_7777_7777;

/// Where the content of a member is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub member: Member,
    pub offset: u64,
    pub size: u64,
}

impl Entry {
    pub fn open<R: Read + Seek>(&self, mut archive: R) -> io::Result<Take<R>> {
        archive.seek(SeekFrom::Start(self.offset))?;
        Ok(archive.take(self.size))
    }
}

#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// Says nothing about the archive.
    #[error(transparent)]
    Read(io::Error),
    #[error("{0}")]
    Refused(String),
}

impl From<io::Error> for IndexError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::UnexpectedEof => Self::Refused("it is cut off".into()),
            _ => Self::Read(error),
        }
    }
}

/// The entries of an archive as [`super::write`] writes it. Each member is there at most once.
pub fn index(mut archive: impl Read + Seek) -> Result<Vec<Entry>, IndexError> {
    let length = archive.seek(SeekFrom::End(0))?;
    archive.rewind()?;
    let (mut entries, mut own_directory) = (Vec::<Entry>::new(), None);
    let mut block = [0; BLOCK as usize];
    loop {
        archive.read_exact(&mut block)?;
        if is_zero(&block) {
            break;
        }
        let found = Header::from_byte_slice(&block);
        let path = String::from_utf8_lossy(&found.path_bytes()).into_owned();
        let refusal = |why: &str| IndexError::Refused(format!("the entry {path:?} {why}"));
        let (directory, name) = path.split_once('/').unwrap_or(("", &path));
        if !is_directory_name(directory)
            || own_directory.get_or_insert_with(|| directory.to_owned()) != directory
        {
            return Err(refusal(
                "is outside the archive's directory; if trawlctl capture handover did not write this archive, unpack it and verify its capture file",
            ));
        }
        let member = Member::all().find(|member| member.to_string() == name);
        let member = member.ok_or_else(|| {
            refusal("is no file that Trawl writes, so the archive was changed or packed again")
        })?;
        if entries.iter().any(|entry| entry.member == member) {
            return Err(refusal("is there twice"));
        }
        let size = size_if_unchanged(found, directory, member).ok_or_else(|| {
            refusal("has a header that Trawl does not write, so the archive was changed or packed again")
        })?;
        let offset = archive.stream_position()?;
        if size > length.saturating_sub(offset) {
            return Err(refusal("is cut off"));
        }
        archive.seek(SeekFrom::Start(offset + size))?;
        let padding = &mut block[..(size.next_multiple_of(BLOCK) - size) as usize];
        archive.read_exact(padding)?;
        if !is_zero(padding) {
            return Err(refusal("has data after its end"));
        }
        entries.push(Entry { member, offset, size });
    }
    // The end marker has two blocks. `tar` stops there, but other programs read on.
    archive.read_exact(&mut block)?;
    for byte in BufReader::new(block.chain(archive)).bytes() {
        if byte? != 0 {
            return Err(IndexError::Refused("it has data after its end marker".into()));
        }
    }
    Ok(entries)
}

/// A capture of the archive, and its manifest.
#[derive(Clone, Copy, Debug)]
pub struct CaptureEntries {
    pub capture: Entry,
    pub manifest: Entry,
}

/// At least one capture. The error says which file is missing.
pub fn captures(entries: &[Entry]) -> Result<Vec<CaptureEntries>, String> {
    let find = |member| {
        let entry = entries.iter().copied().find(|entry| entry.member == member);
        entry.ok_or_else(|| format!("it has no {member}"))
    };
    let last = entries.iter().map(|entry| entry.member.capture).max();
    let pairs = (0..=last.unwrap_or(0)).map(|number| {
        Ok(CaptureEntries {
            capture: find(Part::Capture.of(number))?,
            manifest: find(Part::Manifest.of(number))?,
        })
    });
    pairs.collect()
}

fn size_if_unchanged(found: &Header, directory: &str, member: Member) -> Option<u64> {
    let (size, mtime) = (found.entry_size().ok()?, found.mtime().ok()?);
    let expected = header(directory, member, size, mtime.min(MAX_MTIME)).ok()?;
    (expected.as_bytes() == found.as_bytes()).then_some(size)
}

/// Whether [`super::name`] can return it.
fn is_directory_name(name: &str) -> bool {
    let digits = name.strip_prefix("trawl-");
    digits.is_some_and(|digits| digits.len() == 8 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}
