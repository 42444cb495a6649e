//! Opens what is verified: a capture file with the manifest beside it, or each such pair inside a handover archive.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::Path;

use trawl_artifact::manifest::{MAX_MANIFEST_BYTES, Manifest};
use trawl_decompress::Format;
use trawl_text::clean;

use super::unreadable;
use crate::cli::VerifyArgs;
use crate::handover::{self, CaptureEntries, Entry, IndexError};
use crate::{Failure, view};

const ASK_AGAIN: &str = "do not rely on this archive; ask its sender for it again";

pub struct Evidence {
    file: File,
    /// At least one.
    pub captures: Vec<Capture>,
    /// Empty for a capture file.
    pub entries: Vec<Entry>,
}

pub struct Capture {
    /// Its signature is not checked yet.
    pub manifest: Option<Manifest>,
    /// For messages.
    pub manifest_name: String,
    /// `None` for a capture file.
    pub entry: Option<Entry>,
}

impl Evidence {
    pub fn open(args: &VerifyArgs) -> Result<Self, Failure> {
        let file = File::open(&args.file).map_err(|error| unreadable(&args.file, &error))?;
        if is_handover(&file, &args.file)? {
            return Self::of_handover(file, args);
        }
        let path = view::find_manifest(&args.file, args.manifest.as_deref());
        let capture = Capture {
            manifest: path.as_deref().map(view::read_manifest).transpose()?,
            manifest_name: path.unwrap_or_default().display().to_string(),
            entry: None,
        };
        Ok(Self {
            file,
            captures: vec![capture],
            entries: Vec::new(),
        })
    }

    fn of_handover(file: File, args: &VerifyArgs) -> Result<Self, Failure> {
        if args.manifest.is_some() || args.job.is_some() {
            return Err(Failure::usage(
                "--manifest and --job do not apply to an archive, which has its own manifest",
            ));
        }
        let refused = |problem: String| super::failed(&args.file, &clean(&problem, 2048)).hint(ASK_AGAIN);
        let entries = handover::index(&file).map_err(|error| match error {
            IndexError::Read(error) => unreadable(&args.file, &error),
            IndexError::Refused(problem) => refused(problem),
        })?;
        let read = |CaptureEntries { capture, manifest }| {
            let mut json = Vec::new();
            manifest
                .open(&file)
                .and_then(|content| content.take(MAX_MANIFEST_BYTES + 1).read_to_end(&mut json))
                .map_err(|error| unreadable(&args.file, &error))?;
            Ok(Capture {
                manifest: Some(Manifest::from_json(&json).map_err(|error| refused(error.to_string()))?),
                manifest_name: "its manifest".into(),
                entry: Some(capture),
            })
        };
        let captures = handover::captures(&entries).map_err(refused)?;
        let captures = captures.into_iter().map(read).collect::<Result<_, Failure>>()?;
        Ok(Self {
            file,
            captures,
            entries,
        })
    }

    /// The bytes of a capture, and their number if it is known. A pipe can be read only once.
    pub fn read(&self, capture: &Capture) -> io::Result<(io::Take<&File>, Option<u64>)> {
        if let Some(entry) = &capture.entry {
            return Ok((entry.open(&self.file)?, Some(entry.size)));
        }
        let found = self.file.metadata()?;
        if found.is_file() {
            (&self.file).rewind()?;
        }
        Ok((
            (&self.file).take(u64::MAX),
            found.is_file().then_some(found.len()),
        ))
    }

    /// The bytes of the whole handover archive. `None` for a capture file.
    pub fn archive(&self) -> io::Result<Option<&File>> {
        let archive = (self.entries.first()).map(|_| (&self.file).rewind().map(|()| &self.file));
        archive.transpose()
    }

    /// What to do if a capture differs from its manifest.
    pub fn advice(&self) -> &'static str {
        self.entries.first().map_or(view::GET_AGAIN, |_| ASK_AGAIN)
    }
}

/// Refuses a compressed file, because a signature covers the bytes of a file as they were.
fn is_handover(file: &File, path: &Path) -> Result<bool, Failure> {
    let mut magic = [0; 6];
    let length = file.read_at(&mut magic, 0).unwrap_or(0);
    if let Some(format) = Format::of(&magic[..length]) {
        return Err(Failure::new(format!("{} is compressed", path.display()))
            .hint(format!("run {} on it, and verify the result", format.command)));
    }
    // Even if it is too short or too damaged to look like one, because its recipient will give it to `tar`.
    Ok(path.extension().is_some_and(|end| end == "tar") || handover::is_archive(file))
}
