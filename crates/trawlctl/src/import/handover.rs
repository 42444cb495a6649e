//! Finds the captures and the records in a handover archive. Its rules are unsigned, and are not run.

use std::path::Path;

use trawl_client::Failure;
use trawl_client::handover::{self, Entry, IndexError, Part};
use trawl_client::search::describe::visible;
use trawl_client::search::files::Content;
use trawl_decompress::Decompressor;

use super::inputs::Capture;
use crate::source::unreadable;

pub fn open(path: &Path, mut archive: Content) -> Result<(Vec<Capture>, Option<Content>), Failure> {
    let failed = |error| unreadable(path.display(), error);
    let unpacked = Decompressor::new(archive.reader()).map_err(failed)?;
    if unpacked.compression().is_some() {
        archive = Content::of_stream(archive.name, unpacked).map_err(failed)?;
    }
    let refused = |problem: &str| {
        Failure::new(visible(&format!(
            "{} is not a handover as Trawl writes it: {problem}",
            path.display()
        )))
        .hint("ask its sender for it again; or unpack it with tar -xf, and name the directory")
    };
    let entries = handover::index(archive.file().map_err(failed)?).map_err(|error| match error {
        IndexError::Read(error) => failed(error),
        IndexError::Refused(problem) => refused(&problem),
    })?;
    let content = |entry: &Entry| archive.part(entry.member.to_string(), entry.offset, entry.size);
    let captures = handover::captures(&entries).map_err(|problem| refused(&problem))?;
    let captures = captures.iter().map(|entries| Capture {
        content: content(&entries.capture),
        manifest: Some(content(&entries.manifest)),
    });
    let records = entries.iter().find(|entry| entry.member.part == Part::Records);
    Ok((captures.collect(), records.map(content)))
}
