//! Finds the captures and logs that a path names. Their content decides what they are.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use trawl_client::download::{annex_path, manifest_path};
use trawl_client::search::describe::visible;
use trawl_client::search::files::Content;
use trawl_client::{Failure, text_file, view};
use trawl_decompress::Decompressor;
use trawl_pcapng::{PacketReader, ReadError};
use trawl_text::counted;
use walkdir::WalkDir;

use super::handover;
use crate::analyze::first_lines;
use crate::source::{no_temporary_file, unreadable};

/// A log has a record within these first bytes.
const HEAD_BYTES: u64 = 64 << 10;
/// The name of a single file in the warnings that are cached, which must also fit a copy of that file.
const ONLY_FILE: &str = "the file";
pub const KINDS: &str = "name a pcap or pcapng file, an EVE log of Suricata, a directory of those, or a handover; gzip and zstd are read";

#[derive(Default)]
pub struct Inputs {
    pub captures: Vec<Capture>,
    pub logs: Vec<Content>,
    /// The path, unless the path names a directory.
    pub only_file: Option<PathBuf>,
    pub is_handover: bool,
    /// The files of a directory that are not read, each with the cause.
    skipped: Vec<String>,
}

pub struct Capture {
    pub content: Content,
    pub manifest: Option<Content>,
}

enum Kind {
    Capture,
    Log,
    Archive,
    Other,
}

/// Also true for a file that is empty, damaged or missing, because the page of a capture explains that.
pub fn may_be_capture(path: &Path) -> bool {
    !(path.is_dir() || matches!(kind_of_file(path), Some(Kind::Log | Kind::Archive)))
}

pub fn can_be_shown(path: &Path) -> bool {
    path.is_dir()
        || matches!(
            kind_of_file(path),
            Some(Kind::Capture | Kind::Log | Kind::Archive)
        )
}

/// Whether the path names standard input or a pipe.
pub fn is_stream(path: &Path) -> bool {
    path == Path::new("-") || !(path.is_file() || path.is_dir())
}

/// The failure of an import that has found nothing.
pub fn nothing_found(name: impl Display, cause: &str) -> Failure {
    Failure::new(visible(&format!("{name} has no packets and no records: {cause}")))
}

/// Reads no pipe.
fn kind_of_file(path: &Path) -> Option<Kind> {
    let content = path.is_file().then(|| Content::of_path(String::new(), path))?;
    kind(&content.ok()?).ok()
}

impl Inputs {
    pub fn find(path: &Path) -> Result<Self, Failure> {
        if path.is_dir() {
            return Self::of_directory(path);
        }
        let failed = |error| unreadable(path.display(), error);
        let content = match path {
            _ if path == Path::new("-") => {
                Content::of_stream(ONLY_FILE.into(), io::stdin()).map_err(no_temporary_file)?
            }
            _ if path.is_file() => Content::of_path(ONLY_FILE.into(), path).map_err(failed)?,
            _ => Content::of_stream(ONLY_FILE.into(), File::open(path).map_err(failed)?)
                .map_err(no_temporary_file)?,
        };
        let mut inputs = Self {
            only_file: Some(path.into()),
            ..Self::default()
        };
        match kind(&content).map_err(failed)? {
            Kind::Capture => inputs.add_capture(content).map_err(failed)?,
            Kind::Archive => {
                let (captures, records) = handover::open(path, content)?;
                (inputs.captures, inputs.logs, inputs.is_handover) =
                    (captures, Vec::from_iter(records), true);
            }
            Kind::Other if content.size == 0 => return Err(nothing_found(path.display(), "it is empty")),
            // The first record of a log may come late, and the import of a log names the first line that is wrong.
            Kind::Log | Kind::Other => inputs.logs.push(content),
        }
        Ok(inputs)
    }

    /// Leaves out hidden files, such as the state of a sensor.
    fn of_directory(root: &Path) -> Result<Self, Failure> {
        let (mut inputs, mut others) = (Self::default(), Vec::new());
        let name_of = |path: &Path| path.strip_prefix(root).unwrap_or(path).display().to_string();
        let entries = WalkDir::new(root)
            .follow_links(true)
            .sort_by_file_name()
            .into_iter();
        for entry in entries.filter_entry(|entry| {
            entry.depth() == 0 || !entry.file_name().as_encoded_bytes().starts_with(b".")
        }) {
            let (path, problem) = match entry {
                Ok(entry) if entry.file_type().is_dir() => continue,
                Ok(entry) if !entry.file_type().is_file() => (entry.into_path(), "not a regular file".into()),
                Ok(entry) => match inputs.add_file(name_of(entry.path()), entry.path()) {
                    Ok(()) => continue,
                    Err(error) => (entry.into_path(), error.to_string()),
                },
                Err(error) => {
                    let cause = error
                        .io_error()
                        .map_or("a loop of links".into(), ToString::to_string);
                    if error.depth() == 0 {
                        return Err(unreadable(root.display(), cause));
                    }
                    (error.path().unwrap_or(root).into(), cause)
                }
            };
            others.push((path, problem));
        }
        let paths = inputs
            .captures
            .iter()
            .filter_map(|capture| capture.content.path());
        let companions = paths.flat_map(|path| [manifest_path, annex_path].map(|of| view::beside(path, of)));
        let companions = std::collections::HashSet::<PathBuf>::from_iter(companions.flatten());
        others.retain(|(path, _)| !companions.contains(path));
        inputs.skipped = Vec::from_iter(
            others
                .iter()
                .map(|(path, problem)| format!("{} ({problem})", name_of(path))),
        );
        if inputs.captures.is_empty() && inputs.logs.is_empty() {
            let advice = inputs.skipped().into_iter().chain([KINDS.into()]);
            let failure = Failure::usage(visible(&format!(
                "{} has no capture and no EVE log",
                root.display()
            )));
            return Err(failure.hint(Vec::from_iter(advice.map(|line| visible(&line))).join("\n")));
        }
        Ok(inputs)
    }

    fn add_file(&mut self, name: String, path: &Path) -> io::Result<()> {
        let content = Content::of_path(name, path)?;
        match kind(&content)? {
            Kind::Capture => return self.add_capture(content),
            Kind::Log => self.logs.push(content),
            Kind::Archive => return Err(io::Error::other("a tar archive; name a handover by itself")),
            Kind::Other if content.size == 0 => return Err(io::Error::other("empty")),
            Kind::Other => return Err(io::Error::other("neither a capture nor an EVE log")),
        }
        Ok(())
    }

    fn add_capture(&mut self, content: Content) -> io::Result<()> {
        let manifest = content.path().and_then(|path| view::find_manifest(path, None));
        let manifest =
            manifest.map(|path| Content::of_path(format!("the manifest of {}", content.name), &path));
        let manifest = manifest
            .transpose()
            .map_err(|error| io::Error::other(format!("its manifest: {error}")))?;
        self.captures.push(Capture { content, manifest });
        Ok(())
    }

    /// All that is read.
    pub fn contents(&self) -> impl Iterator<Item = &Content> {
        let captures = self
            .captures
            .iter()
            .flat_map(|capture| [&capture.content].into_iter().chain(&capture.manifest));
        captures.chain(&self.logs)
    }

    pub fn has_changed(&self) -> bool {
        self.contents().any(Content::has_changed)
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let is_mixed = !(self.is_handover || self.captures.is_empty() || self.logs.is_empty());
        let mixed = is_mixed
            .then(|| "the directory has captures and logs, so an event that is in both appears twice".into());
        self.skipped().into_iter().chain(mixed)
    }

    fn skipped(&self) -> Option<String> {
        let (count, names) = (
            self.skipped.len() as u64,
            first_lines(self.skipped.iter().cloned()),
        );
        (count > 0).then(|| format!("skipped {}: {}", counted(count, "file"), names.join(", ")))
    }
}

fn kind(content: &Content) -> io::Result<Kind> {
    let mut head = Vec::new();
    let read = Decompressor::new(content.reader())?
        .take(HEAD_BYTES)
        .read_to_end(&mut head);
    // A damage that follows the first bytes is reported when the file is read.
    if head.is_empty() {
        read?;
    }
    if !matches!(
        PacketReader::open(&head[..]),
        Err(ReadError::UnknownFormat | ReadError::Empty)
    ) {
        return Ok(Kind::Capture);
    }
    if infer::archive::is_tar(&head) {
        return Ok(Kind::Archive);
    }
    let mut text = Vec::new();
    text_file::open(&head[..])?
        .take(HEAD_BYTES)
        .read_to_end(&mut text)?;
    let text = String::from_utf8_lossy(&text);
    // A log that was truncated under its writer begins with a hole.
    let has_hole = head.len() as u64 == HEAD_BYTES && head.iter().all(|byte| *byte == 0);
    let has_record = ["\"event_type\"", "\"trawl.observation/"]
        .iter()
        .any(|mark| text.contains(mark));
    Ok(if has_record || has_hole {
        Kind::Log
    } else {
        Kind::Other
    })
}
