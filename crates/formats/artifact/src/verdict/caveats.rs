//! The remarks that a verdict keeps even when its comment is full.

use super::judge::logged_packet;
use super::{COMMENT_BYTES, COMMENT_PREFIX, REMARK_SEPARATOR, Verdict};
use crate::manifest::Manifest;
use crate::shortfall::Class;
use trawl_text::clean;

const OTHER_FLOWS: &str = "the rule or its protocol involves other flows, which the file may lack";
/// No remark, because it would put a note on every file of a Suricata that does not log its rules.
const UNKNOWN_RULE: &str = " (without the rule's text, it is not known whether the rule needs other flows)";

impl Verdict {
    /// Says whether a packet is the alert's copy, the flow is not authenticated, or the rule needs other flows, which
    /// is `None` when not known. Drops other remarks to make room, so this must be the last step.
    #[must_use]
    pub fn with_caveats(mut self, manifest: &Manifest, needs_other_flows: Option<bool>) -> Self {
        let unauthenticated = manifest
            .shortfalls()
            .filter(|found| found.class() == Class::NotAuthenticated);
        let mut caveats = [logged_packet(manifest).sentences(), unauthenticated.sentences()].concat();
        caveats.extend((needs_other_flows == Some(true)).then(|| OTHER_FLOWS.into()));
        let length = |remarks: &[String]| -> usize {
            remarks
                .iter()
                .map(|text| REMARK_SEPARATOR.len() + text.len())
                .sum()
        };
        let room = COMMENT_BYTES
            .saturating_sub(format!("{COMMENT_PREFIX}{}: ", self.finding).len() + length(&caveats));

        let is_one_flow = manifest.archive.is_some() && self.warning().is_none();
        if needs_other_flows.is_none() && is_one_flow && self.message.len() + UNKNOWN_RULE.len() <= room {
            self.statement += UNKNOWN_RULE;
        }
        // Without a caveat, a cut remark is kept, so that the verdict does not look clean.
        while !caveats.is_empty()
            && !self.remarks.is_empty()
            && self.statement.len() + length(&self.remarks) > room
        {
            self.remarks.pop();
        }
        Self::new(self.finding, clean(&self.statement, room))
            .with_remarks(self.remarks)
            .with_remarks(caveats)
    }
}
