//! Turns the result of a search, and what the manifest says of window and losses, into a verdict.

use std::time::Duration;

use jiff::Timestamp;

use super::{Finding, REMARK_SEPARATOR, Verdict};
use crate::manifest::Manifest;
use crate::omission::{self, Omission, OmissionCause};
use crate::outcome::Outcome;
use crate::trigger_packet::EVENT_DELAY;

const UNKNOWN_LOSSES: &str = "the file was salvaged, and its losses are not known";

/// How well a packet of the file fits the event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TriggerMatch {
    /// It has the headers that the alert logged.
    Exact,
    /// It belongs to the flow and has the time of the event.
    ByStamp,
    /// It is the last one of the flow before the event.
    ByTime,
    Missing,
    /// The packets cannot be compared with the event, for this reason.
    NotSearched(&'static str),
}

/// What a file has of a flow up to its event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowContents {
    /// Whether the event is an alert, and all packets are TCP segments without data.
    pub lacks_payload: bool,
    /// The same for the last packet in the direction of the event.
    pub ends_without_payload: bool,
    /// Whether the event is an alert on a TCP connection, and no packet has SYN.
    pub lacks_handshake: bool,
    pub last_payload: Option<Timestamp>,
    /// The length of its packets on the wire.
    pub wire_bytes: u64,
    /// Whether a packet is shorter than it was on the wire.
    pub is_cut: bool,
    /// Whether the filter of the capture rejects the other direction.
    pub is_reverse_excluded: bool,
    /// Whether it rejects other packets of the flow, as a test of lengths or flags does.
    pub is_partly_excluded: bool,
}

/// An event, and what a capture file holds of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Search {
    pub event: Timestamp,
    /// Whether the alert was raised at the timeout of its flow, and so has no packet of its own.
    pub is_late: bool,
    pub flow_start: Option<Timestamp>,
    pub trigger: TriggerMatch,
    /// Whether the file has any packet of the flow, in either direction. `None` when that is not known.
    pub has_flow: Option<bool>,
    /// Whether the filter of the capture rejects a packet with the addresses and ports of the event.
    pub is_excluded: bool,
    pub contents: FlowContents,
}

impl Search {
    /// For a file of which only is known that it lacks its trigger packet.
    pub(super) fn without_result(manifest: &Manifest) -> Self {
        let bounds = &manifest.bounds;
        let before = Duration::from_millis(bounds.pre_trigger_ms.saturating_add(bounds.lead_ms));
        Self {
            event: manifest
                .requested_from
                .checked_add(before)
                .unwrap_or(Timestamp::MAX),
            is_late: false,
            flow_start: None,
            trigger: TriggerMatch::Missing,
            has_flow: None,
            is_excluded: false,
            contents: FlowContents::default(),
        }
    }

    /// The verdict on the file that `manifest` describes.
    pub fn judge(&self, manifest: &Manifest) -> Verdict {
        self.judge_content(manifest).with_caveats(manifest, Some(false))
    }

    /// The same without [its caveats](Verdict::with_caveats), for a caller that knows more than the manifest.
    pub fn judge_content(&self, manifest: &Manifest) -> Verdict {
        let verdict = match logged_packet(manifest) {
            Some(_) => self.judge_logged_packet(manifest),
            None => self.judge_packets(manifest),
        };
        match self.failed_interface(manifest) {
            Some(problem) => verdict.with_failed_interface(&problem),
            None => verdict,
        }
    }

    /// No gap or loss can have taken the logged packet. It has exactly the event's time, but may have other addresses.
    fn judge_logged_packet(&self, manifest: &Manifest) -> Verdict {
        let is_found = matches!(self.trigger, TriggerMatch::Exact | TriggerMatch::ByStamp)
            || [manifest.first_packet, manifest.last_packet].contains(&Some(self.event));
        let (finding, message) = if !is_found || self.is_late {
            (
                Finding::NotChecked,
                "it is not known whether the packets that matched are in the file",
            )
        } else if manifest.flow_packets() > 1 {
            let mut verdict = self.found("the trigger packet is in the file", manifest);
            if verdict.finding.is_captured() == Some(false) {
                verdict.finding = Finding::NotChecked;
            }
            return verdict;
        } else if self.contents.lacks_payload && self.flow_start < Some(self.event) {
            (
                Finding::NotChecked,
                "only the trigger packet is in the file, and it has no payload",
            )
        } else {
            (
                Finding::TriggerPacketFound,
                "only the trigger packet is in the file",
            )
        };
        let cause = self.missing_beginning(manifest).or_else(|| self.hole(manifest));
        let cause = cause.map(|(_, cause)| format!("{REMARK_SEPARATOR}{cause}"));
        Verdict::new(
            finding,
            [message, &cause.unwrap_or_default(), &self.remarks(manifest)].concat(),
        )
    }

    fn judge_packets(&self, manifest: &Manifest) -> Verdict {
        let found = |how: &str| self.found(how, manifest);
        match self.trigger {
            TriggerMatch::Exact => found("the trigger packet is in the file"),
            TriggerMatch::NotSearched(why) if manifest.flow_packets() > 0 => Verdict::new(
                Finding::NotChecked,
                format!("it is not known whether the packets of the event are in the file: {why}"),
            ),
            TriggerMatch::ByTime if self.is_late => self.judge_late_alert(manifest),
            TriggerMatch::ByStamp | TriggerMatch::ByTime => {
                match (self.ends_early(manifest), manifest.lost().unwrap_or(0)) {
                    (Some(cause), _) => self.missing(manifest, cause),
                    (None, _) if self.trigger == TriggerMatch::ByTime && manifest.lost().is_none() => {
                        Verdict::new(
                            Finding::NotChecked,
                            format!(
                                "the flow is in the file, but perhaps not its trigger packet: {UNKNOWN_LOSSES}"
                            ),
                        )
                    }
                    (None, 0) => found("the last packet of the flow before the event is in the file"),
                    (None, lost) => Verdict::new(
                        Finding::NotChecked,
                        format!(
                            "the flow is in the file, but its trigger packet may be among the {lost} packets that were lost"
                        ),
                    ),
                }
            }
            _ => self.missing(manifest, self.likely_cause(manifest)),
        }
    }

    /// Any packet of the flow may have raised a late alert, so the file must cover all of them.
    fn judge_late_alert(&self, manifest: &Manifest) -> Verdict {
        let not_checked = |why: &str| {
            let message = format!(
                "the flow is in the file, but perhaps not what raised the alert at its timeout: {why}"
            );
            Verdict::new(Finding::NotChecked, message)
        };
        let cause = self
            .begins_late(manifest)
            .or_else(|| self.ends_early(manifest))
            .or_else(|| self.flow_start.and(self.flow_precedes_window(manifest)))
            .or_else(|| self.hole(manifest));
        match (cause, losses(manifest)) {
            (Some((finding, cause)), _) => Verdict::new(
                finding,
                format!("only a part of the flow is in the file: {cause}"),
            ),
            (None, Some((_, lost))) => not_checked(&lost),
            _ if manifest.lost().is_none() => not_checked(UNKNOWN_LOSSES),
            _ if self.lacks_analyzed_packets(manifest) => {
                not_checked("the file lacks the opening of the connection")
            }
            _ if self.flow_start.is_none() => not_checked("the alert does not say when the flow began"),
            _ => Verdict::new(
                Finding::FlowFound,
                format!(
                    "the flow is in the file, and the alert has no packet of its own because it was raised at a timeout{}",
                    self.remarks(manifest)
                ),
            ),
        }
    }

    fn missing(&self, manifest: &Manifest, (finding, cause): Cause) -> Verdict {
        let what = match self.has_flow {
            _ if manifest.packet_count == 0 => "the file is empty",
            Some(false) => "the file has no packet of the event's flow",
            Some(true) | None => "the trigger packet is not in the file",
        };
        Verdict::new(finding, format!("{what}: {cause}"))
    }

    /// Causes that are certain come before those that are only possible.
    fn likely_cause(&self, manifest: &Manifest) -> Cause {
        // A made-up packet lacks the tags, flags and length of the real ones, so this is no proof.
        let exclusion = (self.is_excluded && self.has_flow != Some(true)).then(|| {
            let cause = "the filter does not match the addresses and ports of the event; correct the policy's filterTemplate";
            (Finding::FilterExcludesFlow, cause.into())
        });
        self.begins_late(manifest)
            .or_else(|| self.ends_early(manifest))
            .or_else(|| self.flow_precedes_window(manifest))
            .or_else(|| self.outage_at_event(manifest))
            .or_else(|| losses(manifest))
            .or_else(|| self.hole(manifest))
            .or(exclusion)
            .unwrap_or_else(|| self.not_seen(manifest))
    }

    fn begins_late(&self, manifest: &Manifest) -> Option<Cause> {
        if self.event < manifest.requested_from {
            let late = seconds(self.event, manifest.requested_from);
            let cause = format!(
                "the capture started late, so its window begins {late:.1} s after the event; request it again"
            );
            return Some((Finding::HistoryTooShort, cause));
        }
        let covered_from = manifest.covered_from;
        let needed_from = match self.flow_start {
            Some(start) if self.is_late => start,
            None if self.is_late => manifest.requested_from,
            _ => self.event.checked_sub(EVENT_DELAY).unwrap_or(self.event),
        };
        if covered_from <= needed_from.max(manifest.requested_from) {
            return None;
        }
        let reach = match seconds(covered_from, self.event) {
            before if before > 0.0 => format!("the history reached back only {before:.1} s before the event"),
            _ => "the history no longer reached back to the event".into(),
        };
        let late = self.flow_start.filter(|_| self.is_late).map(|start| {
            let age = seconds(start, self.event);
            format!("the alert was raised {age:.1} s after its flow began, and ")
        });
        let late = late.unwrap_or_default();
        let remedy = match manifest.archive {
            Some(_) => "raise --history, unless the capture daemon or the tap had only just started",
            None => {
                "raise --history, or keep the history on disk, unless the interface was only just attached"
            }
        };
        let cause = format!("{late}{reach}; {remedy}");
        Some((Finding::HistoryTooShort, cause))
    }

    /// Why the file does not cover the time just before the event, although it begins earlier.
    fn ends_early(&self, manifest: &Manifest) -> Option<Cause> {
        let mut gaps = manifest.disk.iter().flat_map(|disk| &disk.gaps);
        let from = self.flow_start.filter(|_| self.is_late).unwrap_or(self.event);
        if gaps.any(|gap| gap.from <= self.event && from < gap.until) {
            let cause = "the history on disk has a gap at the time of the event's packets";
            return Some((Finding::HistoryTooShort, cause.into()));
        }
        let thin = manifest.omissions.iter().find(|thin| {
            thin.cause == OmissionCause::OnlyFlowStarts && thin.from <= self.event && from < thin.until
        });
        if let Some(thin) = thin.filter(|_| self.trigger != TriggerMatch::ByStamp) {
            let cause = format!("{}; raise --history", omission::describe([thin]).concat());
            return Some((Finding::HistoryTooShort, cause));
        }
        let unarchived = manifest.omissions.iter().find(|gap| match gap.cause {
            OmissionCause::NotArchived => (gap.from..gap.until).contains(&self.event),
            OmissionCause::NotRecorded | OmissionCause::Shunted => gap.from <= self.event && from < gap.until,
            _ => false,
        });
        if let Some(gap) = unarchived.filter(|_| self.trigger != TriggerMatch::ByStamp) {
            return Some((Finding::PacketsLost, omission::describe([gap]).concat()));
        }
        if let Some(full_at) = manifest.full_at().filter(|at| *at < self.event) {
            let cause = format!(
                "maxSize was reached {:.1} s before the event; raise it, narrow the filter, or shorten preTrigger",
                seconds(full_at, self.event)
            );
            return Some((Finding::SizeLimitReached, cause));
        }
        // The end of a salvaged file is known only by its last packet.
        let is_broken_off = manifest.truncated && manifest.last_packet < Some(self.event);
        let has_failed_before =
            is_broken_off || manifest.outcome == Outcome::Failed && manifest.ended_at < self.event;
        // The analyzer stamps the same packet a little later than the file does.
        (has_failed_before && self.trigger != TriggerMatch::ByStamp).then(|| {
            let cause = "the capture failed before it reached the event";
            (Finding::CaptureFailed, cause.into())
        })
    }

    /// The window of a late alert misses its flow when the alert does not say, or no capture can reach, where that began.
    fn flow_precedes_window(&self, manifest: &Manifest) -> Option<Cause> {
        let cause = "the alert was raised at the timeout of its flow, which may have begun before the window; raise preTrigger";
        let may_precede = self
            .flow_start
            .is_none_or(|start| start < manifest.requested_from);
        (self.is_late && may_precede).then(|| (Finding::HistoryTooShort, cause.into()))
    }

    /// The window is whole and nothing was lost.
    fn not_seen(&self, manifest: &Manifest) -> Cause {
        let seen = manifest.loss_balance.map(|balance| balance.seen);
        let (finding, cause) = match seen {
            Some(0) if manifest.archive.is_some() => (
                Finding::FlowNotOnTap,
                "the sensor had no packet with the addresses and ports of the event; for a tunnel on an unusual port, set --tunnel-port".into(),
            ),
            Some(0) => (
                Finding::NoPacketsObserved,
                "the tap saw no packets at all in the window; check the link and the mirror session".into(),
            ),
            None => (
                Finding::CaptureFailed,
                "the capture failed, and its losses are not known".into(),
            ),
            Some(seen) if self.has_flow == Some(false) => (
                Finding::FlowNotOnTap,
                format!(
                    "the tap saw {seen} packets in the window, none of this flow; check that the source of the event \
                     watches the same link, and that nothing rewrites addresses between the two"
                ),
            ),
            Some(_) => (
                Finding::TriggerPacketMissing,
                "nothing was lost, so the filter left it out, the tap does not see it, or the clock of the event's source differs"
                    .into(),
            ),
        };
        (finding, cause)
    }
}

/// A finding, and the part of its message that gives the cause.
pub(super) type Cause = (Finding, String);

/// The omission that marks a packet of the file as the alert's copy.
pub(super) fn logged_packet(manifest: &Manifest) -> Option<&Omission> {
    let mut omissions = manifest.omissions.iter();
    omissions
        .find(|omission| omission.cause == OmissionCause::OnlyLoggedPacket && manifest.flow_packets() > 0)
}

fn losses(manifest: &Manifest) -> Option<Cause> {
    let lost = manifest.lost().filter(|lost| *lost > 0)?;
    let cause = format!("{lost} packets of the interface were lost in the window; the manifest says where");
    Some((Finding::PacketsLost, cause))
}

pub(super) fn seconds(from: Timestamp, until: Timestamp) -> f64 {
    until.duration_since(from).as_secs_f64()
}
