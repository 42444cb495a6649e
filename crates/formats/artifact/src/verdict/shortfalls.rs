//! What a file lacks of the flow before its event.
//!
//! An analyzer often raises an alert on a later packet than the one whose bytes matched. The trigger packet alone is
//! therefore no evidence, and the verdict names everything that may keep the rule from firing on the file.

use std::time::Duration;

use jiff::Timestamp;

use super::judge::{Explanation, Search, explain};
use super::{Finding, Verdict};
use crate::manifest::{DiskPart, Manifest};
use crate::shortfall::{Class, Scope, Shape, Shortfall, Shortfalls};
use crate::trigger_packet::EVENT_DELAY;

/// The link is polled, so an outage may have ended this much earlier than it says.
const OUTAGE_PRECISION: Duration = Duration::from_secs(2);
/// An analyzer's start of a flow precedes the file's stamp of the same packet by less than this.
const START_PRECISION: Duration = Duration::from_millis(1);

impl Search {
    /// The verdict on a file that has the trigger packet.
    pub(super) fn found(&self, how: &str, manifest: &Manifest) -> Verdict {
        let (contents, remarks) = (self.contents, self.remarks(manifest));
        let beginning = self.missing_beginning(manifest);
        // The rule has matched earlier packets then, and nothing says which.
        let holes = self.holes(manifest);
        let hole_end = holes
            .iter()
            .filter_map(|hole| Some(hole.period.as_ref()?.end))
            .max();
        let is_unknown =
            (beginning.is_some() || contents.last_payload < hole_end) && contents.ends_without_payload;
        let only_headers = "the trigger packet is in the file, but no payload of its flow precedes it";
        let may_have_had_payload = self.flow_start.is_some_and(|start| start < self.event)
            && (has_losses(manifest)
                || self.lacks_analyzed_packets(manifest)
                || contents.is_reverse_excluded
                || contents.is_partly_excluded);
        let mut first_remark = None;
        let (finding, statement) = match beginning.or_else(|| explain(&holes)) {
            Some((finding, cause)) if contents.lacks_payload => {
                first_remark = Some(cause);
                (finding, only_headers.into())
            }
            Some((_, cause)) => {
                first_remark = Some(format!("the rule may not fire on the file, because {cause}"));
                let finding = match is_unknown {
                    true => Finding::NotChecked,
                    false => Finding::TriggerPacketFound,
                };
                (finding, how.into())
            }
            None if contents.lacks_payload && self.flow_start.is_none() && contents.lacks_handshake => (
                Finding::NotChecked,
                format!("{only_headers}, and the alert does not say when the flow began"),
            ),
            None if contents.lacks_payload && may_have_had_payload => {
                (Finding::NotChecked, only_headers.into())
            }
            None if contents.ends_without_payload && may_have_had_payload => (
                Finding::NotChecked,
                format!("{how}, but it has no payload, and the packets that matched may be missing"),
            ),
            None => {
                let began_before = self.flow_start.is_none() && contents.lacks_handshake;
                first_remark = began_before.then(|| "the connection began before the file".into());
                (Finding::TriggerPacketFound, how.into())
            }
        };
        Verdict::new(finding, statement)
            .with_remarks(first_remark)
            .with_remarks(remarks)
    }

    /// What the file lacks besides the beginning of the flow or, if it has that, besides the [holes](Self::holes).
    pub(super) fn remarks(&self, manifest: &Manifest) -> Vec<String> {
        let facts = [
            (self.contents.is_cut, "packets of the flow are cut short"),
            (
                self.contents.is_reverse_excluded,
                "the filter leaves out the flow's other direction",
            ),
            (
                self.contents.is_partly_excluded,
                "the filter leaves out some packets of the flow",
            ),
        ];
        let facts = facts
            .into_iter()
            .filter(|(holds, _)| *holds)
            .map(|(_, text)| text.to_owned());
        let has_beginning = self.missing_beginning(manifest).is_none();
        let others = manifest.shortfalls().filter(|found| {
            let is_caveat = found.class() == Class::NotAuthenticated || found.shape() == Shape::LoggedCopy;
            let is_named = is_caveat || found.shape() == Shape::Start || has_beginning && self.is_hole(found);
            // The search knows better than the manifest whether a snaplen or `neverRecord` has touched the flow.
            let concerns_flow = found.class() != Class::Expected && self.may_concern_flow(found.scope);
            !is_named && (concerns_flow || found.scope == Scope::OtherFlows)
        });
        facts.chain(others.sentences()).collect()
    }

    /// Whether the analyzer saw the connection before the first packet of the file. A missing opening alone does not
    /// show that, because a probe has none.
    pub(super) fn lacks_analyzed_packets(&self, manifest: &Manifest) -> bool {
        let start = self
            .flow_start
            .and_then(|start| start.checked_add(START_PRECISION).ok());
        start.is_some_and(|start| {
            let since_start = manifest.shortfalls().of_flow_during(start..=Timestamp::MAX);
            since_start.iter().any(|found| found.shape() == Shape::Opening)
        })
    }

    pub(super) fn missing_beginning(&self, manifest: &Manifest) -> Option<Explanation> {
        let start = self.flow_start?;
        let of_flow = manifest.shortfalls_of_flow(Some(start));
        explain(&of_flow.filter(|found| found.shape() == Shape::Start && found.scope == Scope::EventFlow))
    }

    /// The time from which packets of the flow matter.
    fn flow_from(&self) -> Timestamp {
        self.flow_start
            .or(self.event.checked_sub(EVENT_DELAY).ok())
            .unwrap_or(self.event)
    }

    /// The gaps between the start of the flow and its event.
    pub(super) fn holes(&self, manifest: &Manifest) -> Shortfalls {
        manifest.shortfalls().filter(|found| self.is_hole(found))
    }

    fn is_hole(&self, found: &Shortfall) -> bool {
        let Some(period) = found.period.as_ref().filter(|_| found.is_gap()) else {
            return false;
        };
        let overlaps = match found.class() {
            Class::LinkDown => {
                let surely_until = period.end.checked_sub(OUTAGE_PRECISION).unwrap_or(period.start);
                period.start < self.event && self.flow_from() <= surely_until.max(period.start)
            }
            _ => period.start <= self.event && self.flow_from() < period.end,
        };
        overlaps && found.scope != Scope::OneDirection && self.may_concern_flow(found.scope)
    }

    fn may_concern_flow(&self, scope: Scope) -> bool {
        match scope {
            Scope::AllFlows | Scope::EventFlow | Scope::OneDirection => true,
            Scope::LargeFlows(bytes) => self.contents.wire_bytes >= bytes,
            Scope::EncryptedFlows => self.may_have_bulk(),
            Scope::OtherFlows | Scope::Context => false,
        }
    }

    /// Whether the flow may be large enough to be cut. The file shows its size only with its start and both directions.
    fn may_have_bulk(&self) -> bool {
        let contents = self.contents;
        contents.wire_bytes >= DiskPart::MIN_ENCRYPTED_FLOW_BYTES
            || self.flow_start.is_none()
            || contents.lacks_handshake
            || contents.is_reverse_excluded
            || contents.is_partly_excluded
    }

    /// The outage of a link at the time of the event.
    pub(super) fn outage_at_event(&self, manifest: &Manifest) -> Option<Explanation> {
        let at_event = manifest.shortfalls().of_flow_during(self.event..=self.event);
        explain(&at_event.filter(|found| found.class() == Class::LinkDown))
    }

    /// Which interface of several has failed since the flow began.
    pub(super) fn failed_interface(&self, manifest: &Manifest) -> Option<Explanation> {
        let since_start = manifest
            .shortfalls()
            .of_flow_during(self.flow_from()..=Timestamp::MAX);
        explain(&since_start.filter(|found| found.scope == Scope::OneDirection))
    }
}

/// Whether packets of any flow were lost. What the disk left out on purpose does not count, because the size of the flow
/// says more about that.
fn has_losses(manifest: &Manifest) -> bool {
    let is_loss = |found: &Shortfall| found.shape() == Shape::Counted && found.scope == Scope::AllFlows;
    manifest.shortfalls().iter().any(is_loss)
}
