//! Whether the capture of an event holds the packets of that event.

use trawl_artifact::verdict::{COMMENT_PREFIX, Finding, Verdict};

use crate::View;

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
