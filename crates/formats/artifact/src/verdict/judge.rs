//! Turns the result of a search, and what the manifest says of window and losses, into a verdict.

use std::time::Duration;

use jiff::Timestamp;

use super::{Finding, Verdict};
use crate::manifest::Manifest;
use crate::shortfall::{Class, Shape, Shortfalls, time_between};
use crate::trigger_packet::EVENT_DELAY;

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
        let verdict = match logged_packet(manifest).is_empty() {
            true => self.judge_packets(manifest),
            false => self.judge_logged_packet(manifest),
        };
        match self.failed_interface(manifest) {
            Some((_, problem)) => verdict.with_failed_interface(&problem),
            None => verdict,
        }
    }

    /// No gap or loss can have taken the logged packet. That packet has exactly the event's time, but may have other addresses.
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
        let cause = self
            .missing_beginning(manifest)
            .or_else(|| explain(&self.holes(manifest)));
        Verdict::new(finding, message)
            .with_remarks(cause.map(|(_, cause)| cause))
            .with_remarks(self.remarks(manifest))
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
                let unknown = || unknown_losses(manifest).filter(|_| self.trigger == TriggerMatch::ByTime);
                match (self.ends_early(manifest), losses(manifest).or_else(unknown)) {
                    (Some(cause), _) => self.missing(manifest, cause),
                    (None, Some((_, doubt))) => Verdict::new(
                        Finding::NotChecked,
                        format!("the flow is in the file, but perhaps not its trigger packet: {doubt}"),
                    ),
                    (None, None) => found("the last packet of the flow before the event is in the file"),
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
            .or_else(|| explain(&self.holes(manifest)));
        match (cause, losses(manifest).or_else(|| unknown_losses(manifest))) {
            (Some((finding, cause)), _) => Verdict::new(
                finding,
                format!("only a part of the flow is in the file: {cause}"),
            ),
            (None, Some((_, lost))) => not_checked(&lost),
            _ if self.lacks_analyzed_packets(manifest) => {
                not_checked("the file does not show the start of the flow")
            }
            _ if self.flow_start.is_none() => not_checked("the alert does not say when the flow began"),
            _ => Verdict::new(
                Finding::FlowFound,
                "the flow is in the file, and the alert has no packet of its own because it was raised at a timeout",
            )
            .with_remarks(self.remarks(manifest)),
        }
    }

    fn missing(&self, manifest: &Manifest, (finding, cause): Explanation) -> Verdict {
        let what = match self.has_flow {
            _ if manifest.packet_count == 0 => "the file is empty",
            Some(false) => "the file has no packet of the event's flow",
            Some(true) | None => "the trigger packet is not in the file",
        };
        Verdict::new(finding, format!("{what}: {cause}"))
    }

    /// Causes that are certain come before those that are only possible.
    fn likely_cause(&self, manifest: &Manifest) -> Explanation {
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
            .or_else(|| explain(&self.holes(manifest)))
            .or(exclusion)
            .unwrap_or_else(|| self.not_seen(manifest))
    }

    fn begins_late(&self, manifest: &Manifest) -> Option<Explanation> {
        if self.event < manifest.requested_from {
            let late = time_between(self.event, manifest.requested_from);
            let cause = format!(
                "the capture started late, so its window begins {late} after the event; request it again"
            );
            return Some((Finding::HistoryTooShort, cause));
        }
        let needed_from = match self.flow_start {
            Some(start) if self.is_late => start,
            None if self.is_late => manifest.requested_from,
            _ => self.event.checked_sub(EVENT_DELAY).unwrap_or(self.event),
        };
        let needed = manifest.shortfalls().of_flow_during(needed_from..=Timestamp::MAX);
        let start = needed.iter().find(|found| found.shape() == Shape::Start)?;
        let reach = match start.period.as_ref()?.end {
            from if from < self.event => format!(
                "the history reached back only {} before the event",
                time_between(from, self.event)
            ),
            _ => "the history no longer reached back to the event".into(),
        };
        let late = self.flow_start.filter(|_| self.is_late).map(|start| {
            let age = time_between(start, self.event);
            format!("the alert was raised {age} after its flow began, and ")
        });
        let late = late.unwrap_or_default();
        let remedy = match manifest.archive {
            Some(_) => "raise --history, unless the capture daemon or the tap had only just started",
            None => {
                "raise --history, or keep the history on disk, unless the interface was only just attached"
            }
        };
        let cause = format!("{late}{reach}; {remedy}");
        Some((start.class().into(), cause))
    }

    /// Why the file does not cover the time just before the event, although the file begins earlier.
    fn ends_early(&self, manifest: &Manifest) -> Option<Explanation> {
        let shortfalls = manifest.shortfalls().of_flow();
        // A packet with the stamp of the event shows that the sensor was recording then.
        let is_stamped = self.trigger == TriggerMatch::ByStamp;
        // An outage is not certain enough, because its period is longer than the link was down.
        let unrecorded = shortfalls.filter(|found| {
            matches!(found.shape(), Shape::Unrecorded | Shape::Thinned) && found.class() != Class::LinkDown
        });
        let from = self.flow_start.filter(|_| self.is_late).unwrap_or(self.event);
        if let Some(class) = unrecorded
            .of_flow_during(from..=self.event)
            .worst()
            .filter(|_| !is_stamped)
        {
            let (finding, cause) = explain(&unrecorded.filter(|found| found.class() == class))?;
            let remedy = if finding == Finding::HistoryTooShort {
                "; raise --history"
            } else {
                ""
            };
            return Some((finding, cause + remedy));
        }
        let end = shortfalls.iter().find(|found| found.shape() == Shape::End)?;
        let end_time = Some(end.period.as_ref()?.start).filter(|time| *time < self.event)?;
        let cause = match end.class() {
            // The analyzer stamps the same packet a little later than the file does.
            Class::CaptureFailed if is_stamped => return None,
            Class::CaptureFailed => "the capture failed before it reached the event".into(),
            _ => format!(
                "maxSize was reached {} before the event; raise it, narrow the filter, or shorten preTrigger",
                time_between(end_time, self.event)
            ),
        };
        Some((end.class().into(), cause))
    }

    /// The window of a late alert misses its flow when the alert does not say, or no capture can reach, where that began.
    fn flow_precedes_window(&self, manifest: &Manifest) -> Option<Explanation> {
        let cause = "the alert was raised at the timeout of its flow, which may have begun before the window; raise preTrigger";
        let may_precede = self
            .flow_start
            .is_none_or(|start| start < manifest.requested_from);
        (self.is_late && may_precede).then(|| (Finding::HistoryTooShort, cause.into()))
    }

    /// The window is whole and nothing was lost.
    fn not_seen(&self, manifest: &Manifest) -> Explanation {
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
pub(super) type Explanation = (Finding, String);

/// Names all of these shortfalls, with the finding of the worst. `None` if there are none.
pub(super) fn explain(shortfalls: &Shortfalls) -> Option<Explanation> {
    Some((shortfalls.worst()?.into(), shortfalls.sentences().join(", and ")))
}

/// The shortfall that marks a packet of the file as the alert's copy, if there is one.
pub(super) fn logged_packet(manifest: &Manifest) -> Shortfalls {
    manifest
        .shortfalls()
        .filter(|found| found.shape() == Shape::LoggedCopy && manifest.flow_packets() > 0)
}

fn losses(manifest: &Manifest) -> Option<Explanation> {
    explain(
        &manifest
            .shortfalls()
            .filter(|found| found.shape() == Shape::Counted),
    )
}

fn unknown_losses(manifest: &Manifest) -> Option<Explanation> {
    explain(
        &manifest
            .shortfalls()
            .filter(|found| found.class() == Class::LossesUnknown),
    )
}
