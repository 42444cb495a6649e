//! The remarks that a verdict keeps even when its comment is full.

use super::judge::logged_packet;
use super::{COMMENT_BYTES, COMMENT_PREFIX, REMARK_SEPARATOR, Verdict};
use crate::manifest::Manifest;
use crate::omission;
use trawl_text::clean;

const OTHER_FLOWS: &str = "the rule or its protocol involves other flows, which the file may lack";
/// No remark, because it would put a note on every file of a Suricata that does not log its rules.
const UNKNOWN_RULE: &str = " (without the rule's text, it is not known whether the rule needs other flows)";

impl Verdict {
    /// Says whether a packet is the alert's copy, the flow is not authenticated, or the rule needs other flows, which
    /// is `None` when not known. It shortens the message to make room for that, so it is the last step.
    #[must_use]
    pub fn with_caveats(mut self, manifest: &Manifest, needs_other_flows: Option<bool>) -> Self {
        let caveats = omission::describe(logged_packet(manifest))
            .into_iter()
            .chain(manifest.authentication_warning())
            .chain((needs_other_flows == Some(true)).then(|| OTHER_FLOWS.into()));
        let caveats = String::from_iter(caveats.map(|text| format!("{REMARK_SEPARATOR}{text}")));
        let room = COMMENT_BYTES.saturating_sub(format!("{COMMENT_PREFIX}{}: {caveats}", self.finding).len());

        let is_one_flow = manifest.archive.is_some() && self.warning().is_none();
        if needs_other_flows.is_none() && is_one_flow && self.message.len() + UNKNOWN_RULE.len() <= room {
            let first_end = self.message.find(REMARK_SEPARATOR).unwrap_or(self.message.len());
            self.message.insert_str(first_end, UNKNOWN_RULE);
        }
        if caveats.is_empty() {
            return self;
        }
        let mut message = clean(&self.message, room);
        if message != self.message {
            message.truncate(message.rfind(REMARK_SEPARATOR).unwrap_or(message.len()));
        }
        Self::new(self.finding, message + &caveats)
    }
}
