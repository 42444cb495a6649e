//! What a reader is told about the packets that a file lacks.

use std::io::Read;

use trawl_artifact::Verifier;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::shortfall::Class;
use trawl_artifact::verdict::{COMMENT_PREFIX, Verdict};
use trawl_decompress::Decompressor;

/// The longest section header.
const HEADER_BYTES: u64 = 64 << 10;

/// Sentences without control characters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caveats {
    pub warnings: Vec<String>,
    /// What the file lacks by design, such as the packets that `neverRecord` matches.
    pub notes: Vec<String>,
}

impl Caveats {
    /// The verdict, unless it is clean, and all shortfalls of the manifest.
    pub fn of(verdict: Option<&Verdict>, manifest: Option<&Manifest>) -> Self {
        let shortfalls = manifest.map(Manifest::shortfalls).unwrap_or_default();
        let sentences = |is_note| {
            let selected = shortfalls.filter(|found| (found.class() == Class::Expected) == is_note);
            selected.sentences()
        };
        let stated =
            verdict.and_then(|verdict| verdict.warning().or_else(|| verdict.remarks_beside(&shortfalls)));
        let excluded =
            manifest.and_then(|manifest| Some(manifest.context.as_ref()?.excluded.as_ref()?.sentence()));
        Self {
            warnings: stated.into_iter().chain(sentences(false)).collect(),
            notes: excluded.into_iter().chain(sentences(true)).collect(),
        }
    }

    /// The caveats of a file with these section comments.
    pub fn of_comments(comments: &[String], manifest: Option<&Manifest>) -> Self {
        // Without a manifest, nothing says that the file is empty.
        let packets = manifest.map_or(1, |manifest| manifest.packet_count);
        // A file of the first releases states no verdict, which is no reason to warn.
        let is_stated = comments.iter().any(|comment| comment.starts_with(COMMENT_PREFIX));
        let verdict = Verdict::of_file(comments, packets, manifest)
            .filter(|verdict| is_stated || verdict.finding.is_captured().is_some());
        Self::of(verdict.as_ref(), manifest)
    }

    /// The lines that a command prints.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let warnings = self.warnings.iter().map(|warning| format!("warning: {warning}"));
        warnings.chain(self.notes.iter().map(|note| format!("note: {note}")))
    }

    /// Prints the lines to standard error.
    pub fn print(&self) {
        self.lines().for_each(|line| eprintln!("{line}"));
    }
}

/// The section comments at the start of `file`, which may be compressed or cut. Empty if the header cannot be read.
pub fn header_comments(file: impl Read) -> Vec<String> {
    let (mut head, mut verifier) = (Vec::new(), Verifier::new());
    // The bytes before an error stay in `head`. The caller meets that error again when it reads the packets.
    let _ = Decompressor::new(file).and_then(|content| content.take(HEADER_BYTES).read_to_end(&mut head));
    verifier.push(&head);
    verifier.measure().salvageable.comments
}
