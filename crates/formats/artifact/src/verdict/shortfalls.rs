//! What a file lacks of the flow before its event.
//!
//! An analyzer often raises an alert on a later packet than the one whose bytes matched. The trigger packet alone is
//! therefore no evidence, and the verdict names everything that may keep the rule from firing on the file.

use std::time::Duration;

use jiff::Timestamp;

use super::judge::{Cause, Search, seconds};
use super::{Finding, REMARK_SEPARATOR, Verdict};
use crate::archive::ArchivePart;
use crate::manifest::{DiskPart, Manifest};
use crate::omission::{self, Omission, OmissionCause};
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
        let hole_end = self
            .holes(manifest)
            .map(|hole| hole.until)
            .max()
            .max(self.hole_on_disk(manifest).map(|(_, until)| until));
        let is_unknown =
            (beginning.is_some() || contents.last_payload < hole_end) && contents.ends_without_payload;
        let only_headers = "the trigger packet is in the file, but no payload of its flow precedes it";
        let may_have_had_payload = self.flow_start.is_some_and(|start| start < self.event)
            && (has_losses(manifest)
                || self.lacks_analyzed_packets(manifest)
                || contents.is_reverse_excluded
                || contents.is_partly_excluded);
        let (finding, message) = match beginning.or_else(|| self.hole(manifest)) {
            Some((finding, cause)) if contents.lacks_payload => (finding, format!("{only_headers}; {cause}")),
            Some((_, cause)) => (
                if is_unknown {
                    Finding::NotChecked
                } else {
                    Finding::TriggerPacketFound
                },
                format!("{how}; the rule may not fire on the file, because {cause}"),
            ),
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
            None if self.flow_start.is_none() && contents.lacks_handshake => (
                Finding::TriggerPacketFound,
                format!("{how}; the connection began before the file"),
            ),
            None => (Finding::TriggerPacketFound, how.into()),
        };
        Verdict::new(finding, message + &remarks)
    }

    /// What else the file lacks, as the end of a message.
    pub(super) fn remarks(&self, manifest: &Manifest) -> String {
        let facts = [
            (
                manifest.truncated,
                "the file was salvaged from an interrupted capture",
            ),
            (self.contents.is_cut, "packets of the flow are cut short"),
            (
                self.contents.is_reverse_excluded,
                "the filter leaves out the flow's other direction",
            ),
            (
                self.contents.is_partly_excluded,
                "the filter leaves out some packets of the flow",
            ),
            (has_losses(manifest), "the sensor lost packets in the window"),
        ];
        let facts = facts
            .into_iter()
            .filter(|(holds, _)| *holds)
            .map(|(_, text)| text.to_owned());
        let is_named = |omission: &Omission| {
            omission.cause == OmissionCause::OnlyLoggedPacket
                || self.missing_beginning(manifest).is_none() && self.first_hole(manifest) == Some(omission)
        };
        let omissions = omission::describe(manifest.omissions.iter().filter(|omission| !is_named(omission)));
        let of_archive = manifest.archive.iter().flat_map(ArchivePart::shortfalls);
        facts
            .chain(of_archive)
            .chain(omissions)
            .map(|text| format!("{REMARK_SEPARATOR}{text}"))
            .collect()
    }

    /// Whether the analyzer saw the connection before the first packet of the file. A missing opening alone does not
    /// show that, because a probe has none.
    pub(super) fn lacks_analyzed_packets(&self, manifest: &Manifest) -> bool {
        let start = self
            .flow_start
            .and_then(|start| start.checked_add(START_PRECISION).ok());
        manifest.omissions.iter().any(|omission| {
            omission.cause == OmissionCause::OpeningMissing
                && start.is_some_and(|start| start < omission.until)
        })
    }

    pub(super) fn missing_beginning(&self, manifest: &Manifest) -> Option<Cause> {
        let start = self.flow_start.filter(|start| *start < manifest.covered_from)?;
        let missing = seconds(start, manifest.covered_from);
        let limit = match manifest.covered_from > manifest.requested_from {
            true => "the history reached no further",
            false => "the window does not reach that far",
        };
        Some((
            Finding::HistoryTooShort,
            format!("the flow began {missing:.1} s before the file ({limit})"),
        ))
    }

    /// The time from which packets of the flow matter.
    fn flow_from(&self) -> Timestamp {
        self.flow_start
            .or(self.event.checked_sub(EVENT_DELAY).ok())
            .unwrap_or(self.event)
    }

    fn first_hole<'a>(&self, manifest: &'a Manifest) -> Option<&'a Omission> {
        self.holes(manifest).next()
    }

    fn holes<'a>(&self, manifest: &'a Manifest) -> impl Iterator<Item = &'a Omission> {
        manifest.omissions.iter().filter(|omission| match omission.cause {
            // In an archived flow, such a gap can follow the event by hours.
            OmissionCause::OnlyFlowStarts if manifest.archive.is_some() && omission.from > self.event => {
                false
            }
            OmissionCause::NoRoomForEventFlow
            | OmissionCause::ReadTimedOut
            | OmissionCause::OnlyFlowStarts => omission.until > self.flow_from(),
            OmissionCause::FlowLimit
            | OmissionCause::NotArchived
            | OmissionCause::NotRecorded
            | OmissionCause::Shunted
            | OmissionCause::SequenceGap => omission.from <= self.event && omission.until > self.flow_from(),
            OmissionCause::LinkDown => {
                let surely_until = omission
                    .until
                    .checked_sub(OUTAGE_PRECISION)
                    .unwrap_or(omission.from);
                omission.from < self.event && self.flow_from() <= surely_until.max(omission.from)
            }
            _ => false,
        })
    }

    /// Why packets are missing between the start of the flow and its event.
    pub(super) fn hole(&self, manifest: &Manifest) -> Option<Cause> {
        if let Some(hole) = self.first_hole(manifest) {
            let finding = match hole.cause {
                OmissionCause::NoRoomForEventFlow | OmissionCause::FlowLimit => Finding::SizeLimitReached,
                OmissionCause::LinkDown
                | OmissionCause::NotArchived
                | OmissionCause::NotRecorded
                | OmissionCause::Shunted
                | OmissionCause::SequenceGap => Finding::PacketsLost,
                _ => Finding::HistoryTooShort,
            };
            return Some((finding, omission::describe([hole]).concat()));
        }
        self.hole_on_disk(manifest)
            .map(|(cause, _)| (Finding::HistoryTooShort, cause.into()))
    }

    /// Why the history on disk lacks packets of the flow, and until when.
    fn hole_on_disk(&self, manifest: &Manifest) -> Option<(&'static str, Timestamp)> {
        let disk = manifest
            .disk
            .as_ref()
            .filter(|disk| self.flow_from() < disk.until)?;
        if disk
            .cut_off
            .is_some_and(|cut| cut.packets > 0 && self.contents.wire_bytes >= cut.flow_bytes)
        {
            return Some((
                "the flow may have passed the cut-off of the history on disk",
                disk.until,
            ));
        }
        if disk.encrypted > Some(0) && self.may_have_bulk() {
            return Some((
                "the history on disk may have cut encrypted bulk from the flow",
                disk.until,
            ));
        }
        let gap = disk
            .gaps
            .iter()
            .rfind(|gap| gap.from <= self.event && self.flow_from() < gap.until)?;
        Some(("the history on disk has a gap within the flow", gap.until))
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

    /// The outage of the link at the time of the event.
    pub(super) fn outage_at_event(&self, manifest: &Manifest) -> Option<Cause> {
        let mut outages = manifest.omissions.iter().filter(|omission| omission.is_outage());
        let outage = outages.find(|outage| (outage.from..outage.until).contains(&self.event))?;
        Some((Finding::PacketsLost, omission::describe([outage]).concat()))
    }

    /// Which interface of several has failed since the flow began.
    pub(super) fn failed_interface(&self, manifest: &Manifest) -> Option<String> {
        let outages = manifest
            .omissions
            .iter()
            .filter(|omission| omission.is_of_one_direction() && omission.until > self.flow_from());
        omission::describe(outages).pop()
    }
}

/// Whether packets were lost, apart from those that the disk left out on purpose, of which the flow's size says more.
fn has_losses(manifest: &Manifest) -> bool {
    manifest.lost() > Some(manifest.disk.as_ref().map_or(0, DiskPart::left_out))
}
