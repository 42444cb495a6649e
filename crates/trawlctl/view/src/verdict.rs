//! Whether the capture of an event holds the packets of that event.

use trawl_artifact::archive::ArchivePart;
use trawl_artifact::context::ContextPart;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::outcome::Outcome;
use trawl_artifact::verdict::{COMMENT_PREFIX, Finding, Verdict};
use trawl_artifact::{loss, omission};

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
    let losses = manifest
        .into_iter()
        .flat_map(|manifest| loss::warnings(manifest.lost().unwrap_or(0), manifest.disk.as_ref()));
    let contexts = manifest.iter().flat_map(|manifest| &manifest.context);
    let is_new = |text: &String| stated.as_ref().is_none_or(|stated| !stated.contains(text));
    stated
        .iter()
        .cloned()
        .chain(
            salvaged
                .into_iter()
                .chain(partial)
                .chain(manifest.and_then(Manifest::authentication_warning))
                .chain(of_archive)
                .chain(omissions)
                .chain(losses)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unauthenticated_past_is_warned_of() {
        let mut manifest = trawl_fixtures::capture::manifest("ns", "x", "uid", &[]);
        manifest.unauthenticated = true;
        let warnings = content_warnings(None, Some(&manifest));
        assert!(
            warnings.concat().contains("past is not authenticated"),
            "{warnings:?}"
        );
    }

    #[test]
    fn lost_packets_and_gaps_of_the_history_are_warned_of() {
        let mut manifest = trawl_fixtures::capture::manifest("ns", "x", "uid", &[]);
        assert_eq!(content_warnings(None, Some(&manifest)), [""; 0]);
        let balance = manifest.loss_balance.as_mut().unwrap();
        (balance.lost_ring, balance.lost_history) = (Some(3), 40);
        let [from, until] = ["2026-03-01T12:00:00Z", "2026-03-01T12:00:02Z"];
        let disk = serde_json::json!({"until": until, "packets": 1, "lost": 0, "encrypted": 40,
            "gaps": [{"from": from, "until": until}]});
        manifest.disk = serde_json::from_value(disk).unwrap();
        assert_eq!(
            content_warnings(None, Some(&manifest)),
            [
                "3 packets of the interface were lost, besides the 40 that the history cut; see the manifest",
                "the history has no record of 2.0 s of the window",
                "the history kept only the start of encrypted flows, and cut 40 packets"
            ]
        );
    }
}
