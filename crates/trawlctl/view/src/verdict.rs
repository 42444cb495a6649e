//! Whether the capture of an event holds the packets of that event.

use trawl_artifact::archive::ArchivePart;
use trawl_artifact::context::ContextPart;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::omission;
use trawl_artifact::outcome::Outcome;
use trawl_artifact::verdict::{COMMENT_PREFIX, Finding, Verdict};

use crate::View;

/// What a file lacks according to its verdict and its manifest, without repeating the verdict.
pub fn content_warnings(verdict: Option<&Verdict>, manifest: Option<&Manifest>) -> Vec<String> {
    let stated = verdict
        .filter(|verdict| verdict.warning().is_some() || verdict.has_remarks())
        .map(Verdict::to_string);
    let salvaged = manifest
        .filter(|manifest| manifest.truncated)
        .map(|_| "the file was salvaged from an interrupted capture".to_owned());
    let partial = manifest
        .filter(|manifest| manifest.outcome == Outcome::Failed)
        .map(|manifest| format!("the capture is partial: it failed at {:.0}", manifest.ended_at));
    let omissions = omission::describe(manifest.iter().flat_map(|manifest| &manifest.omissions));
    let archive = manifest.and_then(|manifest| manifest.archive.as_ref());
    let of_archive = archive.into_iter().flat_map(ArchivePart::shortfalls);
    let contexts = manifest.iter().flat_map(|manifest| &manifest.context);
    let is_new = |text: &String| stated.as_ref().is_none_or(|stated| !stated.contains(text));
    stated
        .iter()
        .cloned()
        .chain(
            salvaged
                .into_iter()
                .chain(partial)
                .chain(archive.and_then(ArchivePart::authentication_warning))
                .chain(of_archive)
                .chain(omissions)
                .chain(contexts.flat_map(ContextPart::shortfalls))
                .filter(is_new),
        )
        .collect()
}

impl View {
    /// The verdict that the file states. `None` unless it is the capture of an event.
    pub fn verdict(&self) -> Option<Verdict> {
        let comments = &self.measured.salvageable.comments;
        // An earlier release stated none, but may have marked the packet.
        let is_stated = comments.iter().any(|comment| comment.starts_with(COMMENT_PREFIX));
        if !is_stated && self.trigger_packet_ns().is_some() {
            return Some(Verdict::new(
                Finding::TriggerPacketFound,
                "the trigger packet is in the file",
            ));
        }
        let manifest = self.manifest().filter(|_| self.problems.is_empty());
        Verdict::of_file(comments, self.tally.count.packets, manifest)
    }
}
