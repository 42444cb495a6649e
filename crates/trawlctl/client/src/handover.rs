//! The tar file in which an incident is handed over: `docs/reference/formats.md`. No name in it comes from the network.

#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use jiff::Timestamp;
use tar::{Archive, Builder, EntryType, Header};
use trawl_search::filter::Id;

use crate::Failure;

/// A file of the archive, in the order in which they are written.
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
    /// Whether the signature of the manifest covers it.
    pub fn is_signed(self) -> bool {
        matches!(self, Self::Manifest | Self::Capture)
    }
}

/// The name of the archive without `.tar`, and of its only directory.
pub fn name(id: Id) -> String {
    format!("trawl-{:.8}", id.to_string())
}

/// Writes the archive of the record `id`.
pub fn write(
    id: Id,
    documents: &[(Part, Vec<u8>)],
    capture: &File,
    now: Timestamp,
    output: impl Write,
) -> io::Result<()> {
    let mut builder = Builder::new(output);
    let mut append = |part: Part, size: u64, content: &mut dyn Read| {
        let mut header = Header::new_ustar();
        header.set_size(size);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(now.as_second().unsigned_abs());
        builder.append_data(&mut header, format!("{}/{part}", name(id)), content)
    };
    for (part, content) in documents {
        append(*part, content.len() as u64, &mut content.as_slice())?;
    }
    append(Part::Capture, capture.metadata()?.len(), &mut &*capture)?;
    builder.into_inner()?.flush()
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

/// Lists the parts, and saves those that a verification needs in `directory`.
///
/// Refuses every entry that could make `tar` unpack another capture than the one that is verified.
pub fn unpack(archive: impl Read, directory: &Path) -> io::Result<Vec<Part>> {
    let (mut archive, mut parts, mut own_directory) = (Archive::new(archive), Vec::new(), None);
    archive.set_ignore_zeros(true);
    for entry in archive.entries()?.raw(true) {
        let mut entry =
            entry.map_err(|error| io::Error::other(format!("it is cut off or damaged: {error}")))?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let refusal = |why: &str| io::Error::other(format!("the entry {path:?} {why}"));
        let type_ = entry.header().entry_type();
        if type_.is_pax_local_extensions() || type_.is_pax_global_extensions() || type_.is_gnu_longname() {
            return Err(refusal(
                "is an extended header, so another program has packed the archive again; verify the original",
            ));
        }
        let (parent, name) = path.split_once('/').unwrap_or(("", &path));
        let is_plain = !parent.is_empty()
            && parent
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        if !is_plain || *own_directory.get_or_insert_with(|| parent.to_owned()) != parent {
            return Err(refusal(
                "is outside the archive's directory; if trawlctl capture handover did not write this archive, unpack it and verify its capture file",
            ));
        }
        let part = match (
            type_,
            Part::ALL.iter().copied().find(|part| part.as_str() == name),
        ) {
            (EntryType::Directory, _) if name.is_empty() && entry.size() == 0 => continue,
            (EntryType::Regular, Some(part)) if parts.contains(&part) => {
                return Err(refusal("is there twice"));
            }
            (EntryType::Regular, Some(part)) => part,
            _ => return Err(refusal("is no file that Trawl writes")),
        };
        let copied = match part.is_signed() || part == Part::PublicKey {
            true => io::copy(&mut entry, &mut File::create_new(directory.join(part.as_str()))?)?,
            false => io::copy(&mut entry, &mut io::sink())?,
        };
        if copied != entry.size() {
            return Err(refusal("is cut off"));
        }
        parts.push(part);
    }
    match [Part::Capture, Part::Manifest]
        .into_iter()
        .find(|part| !parts.contains(part))
    {
        Some(part) => Err(io::Error::other(format!("it has no {part}"))),
        None => Ok(parts),
    }
}
