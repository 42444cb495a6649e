//! The tar file in which an incident is handed over: `docs/reference/formats.md`. No name in it comes from the network.

mod exclusion;
mod index;
#[cfg(test)]
mod tests;

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use jiff::Timestamp;
use tar::{Builder, Header};
use trawl_search::filter::Id;

use crate::Failure;

pub use exclusion::{FlowExclusion, Remains};
pub use index::{CaptureEntries, Entry, IndexError, captures, index};

/// The most captures in one archive.
pub const MAX_CAPTURES: usize = 16;

/// A kind of file in the archive, in the order in which they are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Readme,
    Report,
    Timeline,
    Records,
    Rules,
    PublicKey,
    Annex,
    Manifest,
    Capture,
}

trawl_text::wire_names! {
    Part: Readme = "README.txt", Report = "report.html", Timeline = "timeline.txt", Records = "records.jsonl",
    Rules = "alerts.rules", PublicKey = "public-key.txt", Annex = "capture.pcapng.annex.json",
    Manifest = "capture.pcapng.manifest.json", Capture = "capture.pcapng"
}

impl Part {
    /// This file of the capture with this number, from 0.
    pub fn of(self, capture: usize) -> Member {
        Member { part: self, capture }
    }

    /// Whether the signature of the manifest covers it.
    pub fn is_signed(self) -> bool {
        matches!(self, Self::Manifest | Self::Capture)
    }
}

/// A file of the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    pub part: Part,
    /// Which capture the file belongs to, from 0. It is 0 for the files of the whole archive.
    pub capture: usize,
}

impl Member {
    fn all() -> impl Iterator<Item = Self> {
        Part::ALL.iter().flat_map(|part| {
            let count = if *part >= Part::Annex { MAX_CAPTURES } else { 1 };
            (0..count).map(|capture| part.of(capture))
        })
    }
}

impl From<Part> for Member {
    fn from(part: Part) -> Self {
        part.of(0)
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.part.as_str().split_once('.') {
            Some((stem, end)) if self.capture > 0 => write!(f, "{stem}-{}.{end}", self.capture + 1),
            _ => f.write_str(self.part.as_str()),
        }
    }
}

/// The name of the archive without `.tar`, and of its only directory.
pub fn name(id: Id) -> String {
    format!("trawl-{:.8}", id.to_string())
}

/// Writes the archive that is named after `id`.
pub fn write(
    id: Id,
    documents: &[(Member, Vec<u8>)],
    captures: &[&File],
    now: Timestamp,
    output: impl Write,
) -> io::Result<()> {
    let mut builder = Builder::new(output);
    let mut append = |member: Member, size: u64, content: &mut dyn Read| {
        builder.append(
            &header(&name(id), member, size, now.as_second().unsigned_abs())?,
            content,
        )
    };
    for (member, content) in documents {
        append(*member, content.len() as u64, &mut content.as_slice())?;
    }
    for (number, mut capture) in captures.iter().copied().enumerate() {
        append(Part::Capture.of(number), capture.metadata()?.len(), &mut capture)?;
    }
    builder.into_inner()?.flush()
}

/// The only kind of header that [`index`] accepts, so a change here refuses stored archives.
fn header(directory: &str, member: Member, size: u64, mtime: u64) -> io::Result<Header> {
    let mut header = Header::new_ustar();
    header.set_path(format!("{directory}/{member}"))?;
    header.set_size(size);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(mtime);
    header.set_cksum();
    Ok(header)
}

/// Whether a file begins as a tar file does, and not as a pcapng file.
pub fn is_archive(file: &File) -> bool {
    let mut head = [0; 262];
    file.read_exact_at(&mut head, 0).is_ok()
        && infer::archive::is_tar(&head)
        && !head.starts_with(b"\n\r\r\n")
}

/// For the commands that read a capture file.
pub fn refuse_archive(file: &File, path: &Path) -> Result<(), Failure> {
    match is_archive(file) {
        false => Ok(()),
        true => Err(Failure::usage(format!(
            "{} is a tar archive, and no capture file",
            path.display()
        ))
        .hint(format!(
            "check it with trawlctl capture verify, unpack it with tar -xf, and name its {}",
            Part::Capture
        ))),
    }
}
