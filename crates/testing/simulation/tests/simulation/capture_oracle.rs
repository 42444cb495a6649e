//! Judges the file of a capture by the frames that were sent. As `oracle`, this reads no header, and takes from the product only
//! the fields of the manifest.

use std::collections::HashMap;
use std::ops::Range;

use trawl_artifact::omission::OmissionCause::{
    NoRoomForEventFlow, NoRoomForOtherFlows, NotRecorded, OnlyFlowStarts, OnlyOtherFlowStarts,
};
use trawl_artifact::outcome::StopReason;

use crate::export::ExportedFile;
use crate::listing::listing;
use crate::oracle::{Finding, ns, require};
use crate::scenario::Disturbance::{Bulk, FlowFlood, PowerCut, Restart, RingFull};
use crate::scenario::{BOOT_NS, Capture, CaptureKind, MS, Role, SECOND, Scenario, SentFrame};
use crate::sensor::HISTORY_BYTES;

/// A frame is a duplicate if an equal frame came at most this long before.
const DUPLICATE_NS: u64 = 5 * MS;

/// A frame that reached the sensor's link.
struct Offered<'a> {
    frame: &'a SentFrame,
    /// `None` for noise.
    conversation: Option<usize>,
    /// The stamp of the frame that this one duplicates.
    original_ns: Option<u64>,
}

pub struct CaptureOracle<'a> {
    scenario: &'a Scenario,
    capture: &'a Capture,
    /// In the order of their stamps.
    offered: Vec<Offered<'a>>,
    /// The period that was asked for, and the time from which other flows than the event's were asked for.
    window: Range<u64>,
    others_from_ns: u64,
    /// When the sensor began to read its past.
    began_ns: u64,
    /// The sorted frames that the stores had, and that the file must have if they are wanted.
    pub stored: Vec<(u64, Vec<u8>)>,
}

impl<'a> CaptureOracle<'a> {
    pub fn new(scenario: &'a Scenario, noise: &'a [SentFrame], number: usize, has_claimed: bool) -> Self {
        let capture = &scenario.captures[number];
        let numbered = scenario.conversations.iter().enumerate();
        let frames =
            numbered.flat_map(|(number, own)| own.frames.iter().map(move |frame| (frame, Some(number))));
        let mut frames = Vec::from_iter(frames.chain(noise.iter().map(|frame| (frame, None))));
        frames.retain(|(frame, _)| frame.role != Role::Unmirrored);
        frames.sort_by_key(|(frame, _)| frame.stamp_ns);
        let mut latest = HashMap::new();
        let offered = frames.into_iter().map(|(frame, conversation)| Offered {
            frame,
            conversation,
            original_ns: conversation
                .and_then(|_| latest.insert(&frame.bytes, frame.stamp_ns))
                .filter(|earlier_ns| frame.stamp_ns - earlier_ns <= DUPLICATE_NS),
        });
        let (first_ns, last_ns, others_ns) = match capture.kind {
            CaptureKind::Manual => (capture.asked_ns, capture.start_ns, capture.pre_trigger_ns),
            CaptureKind::Period { from_ns } => (from_ns, from_ns, capture.pre_trigger_ns),
            CaptureKind::Event {
                alert,
                others_pre_trigger_ns,
            } => {
                let time_ns = scenario.alerts[alert].time_ns;
                (time_ns, time_ns, others_pre_trigger_ns)
            }
        };
        Self {
            scenario,
            capture,
            offered: offered.collect(),
            window: first_ns - capture.pre_trigger_ns..last_ns + capture.duration_ns,
            others_from_ns: first_ns - others_ns,
            stored: vec![],
            began_ns: if has_claimed {
                capture.asked_ns
            } else {
                capture.start_ns
            },
        }
    }

    fn matches(&self, offered: &Offered<'_>) -> bool {
        match (&self.capture.conversations, offered.conversation) {
            (None, _) => true,
            (Some(_), None) => self.capture.has_noise,
            (Some(wanted), Some(number)) => {
                let has_hosts = offered.frame.connection.is_some()
                    || self.scenario.conversations[number].tunnel.is_some();
                wanted.contains(&number) && has_hosts
            }
        }
    }

    /// Whether the frame has the addresses and the ports of the event.
    fn is_of_event(&self, offered: &Offered<'_>) -> bool {
        let CaptureKind::Event { alert, .. } = self.capture.kind else {
            return false;
        };
        let frame = offered.frame;
        offered.conversation == Some(self.scenario.alerts[alert].conversation)
            && frame.connection.is_some()
            && !frame.is_fragment
            && frame.role != Role::Portless
    }

    fn wanted(&self) -> impl Iterator<Item = &Offered<'a>> {
        self.offered.iter().filter(|offered| {
            let stamp_ns = offered.frame.stamp_ns;
            self.window.contains(&stamp_ns)
                && self.matches(offered)
                && (stamp_ns >= self.others_from_ns || self.is_of_event(offered))
        })
    }

    fn kept(&self, frame: &'a SentFrame) -> &'a [u8] {
        match self.capture.snaplen {
            0 => &frame.bytes,
            snaplen => &frame.bytes[..frame.bytes.len().min(snaplen)],
        }
    }

    fn has(&self, file: &ExportedFile, frame: &'a SentFrame) -> bool {
        let first = file
            .frames
            .partition_point(|(stamp_ns, _)| *stamp_ns < frame.stamp_ns);
        let mut same = file.frames[first..]
            .iter()
            .take_while(|(stamp_ns, _)| *stamp_ns == frame.stamp_ns);
        same.any(|(_, bytes)| bytes == self.kept(frame))
    }

    /// The wanted frames that the file lacks, apart from the duplicates that the capture was asked to drop.
    fn missing(&self, file: &ExportedFile) -> Vec<&Offered<'a>> {
        let is_dropped =
            |offered: &Offered<'_>| self.capture.drops_duplicates && offered.original_ns.is_some();
        Vec::from_iter(
            self.wanted()
                .filter(|offered| !is_dropped(offered) && !self.has(file, offered.frame)),
        )
    }

    pub fn judge(&self, file: Option<&ExportedFile>) -> Result<(), String> {
        let Some(file) = file else {
            let is_stopped = self.scenario.has(&[Restart], self.began_ns..self.ended_ns());
            return require(is_stopped, "the capture has failed")
                .map_err(|what| format!("{what}: {:?}", self.capture));
        };
        self.has_its_window(file)
            .and_then(|()| self.was_sent(file))
            .and_then(|()| self.states_its_gaps(file))
            .and_then(|()| self.has_what_was_stored(file))
            .and_then(|()| self.counts_its_frames(file))
            .and_then(|()| require(file.objections.is_empty(), "a reader objects"))
            .and_then(|()| {
                if self.had_room() {
                    self.is_whole(file)
                } else {
                    Ok(())
                }
            })
            .map_err(|what| format!("{what}\n{}", self.describe(file)))
    }

    /// By this time the file is finished, also if the disk had to catch up.
    fn ended_ns(&self) -> u64 {
        self.window.end.max(self.capture.start_ns) + 3 * SECOND
    }

    fn has_its_window(&self, file: &ExportedFile) -> Finding {
        let (manifest, max_size) = (&file.manifest, self.capture.max_size);
        // The recorder rounds the lead of a manual capture to milliseconds, and adds a lead to a short past.
        let from_ns = ns(manifest.requested_from);
        require(
            (self.window.start - SECOND..self.window.start + MS).contains(&from_ns),
            "the requested start is wrong",
        )?;
        require(manifest.size_bytes <= max_size, "the file exceeds its size limit")?;
        match manifest.stop_reason {
            StopReason::Duration => require(
                ns(manifest.ended_at) == self.window.end.max(ns(manifest.started_at)),
                "the end is wrong",
            ),
            StopReason::Size => require(
                manifest.size_bytes > max_size / 2,
                "a half-empty file counts as full",
            ),
            _ => require(
                self.scenario.has(&[Restart], self.began_ns..self.ended_ns()),
                "the capture has failed",
            ),
        }
    }

    fn was_sent(&self, file: &ExportedFile) -> Finding {
        require(
            file.frames.is_sorted_by_key(|(stamp_ns, _)| *stamp_ns),
            "a frame is out of order",
        )?;
        let mut is_taken = vec![false; self.offered.len()];
        for (stamp_ns, bytes) in &file.frames {
            let first = self
                .offered
                .partition_point(|offered| offered.frame.stamp_ns < *stamp_ns);
            let place = (first..self.offered.len())
                .take_while(|place| self.offered[*place].frame.stamp_ns == *stamp_ns)
                .find(|place| !is_taken[*place] && self.kept(self.offered[*place].frame) == bytes)
                .ok_or("a frame was not sent, is repeated, or is not cut to the snaplen")?;
            is_taken[place] = true;
            let offered = &self.offered[place];
            require(self.matches(offered), "a frame does not match the filter")?;
            require(
                (ns(file.manifest.covered_from)..self.window.end).contains(stamp_ns),
                "a frame is outside of the covered window",
            )?;
            require(
                !self.is_kept_duplicate(file, offered),
                "a duplicate was not dropped",
            )?;
        }
        Ok(())
    }

    /// Whether the file has a frame and the mirror's copy of it, although one store gave both.
    fn is_kept_duplicate(&self, file: &ExportedFile, offered: &Offered<'a>) -> bool {
        let (manifest, frame) = (&file.manifest, offered.frame);
        let Some(original_ns) = offered
            .original_ns
            .filter(|_| self.capture.drops_duplicates && frame.role == Role::Copy)
        else {
            return false;
        };
        let of_flow_history = manifest
            .omissions
            .iter()
            .filter(|gap| [OnlyFlowStarts, OnlyOtherFlowStarts, NotRecorded].contains(&gap.cause));
        let flow_history_until_ns = of_flow_history.map(|gap| ns(gap.until)).max();
        let seams = [
            flow_history_until_ns,
            manifest.disk.as_ref().map(|disk| ns(disk.until)),
        ];
        let is_at_seam = seams
            .iter()
            .flatten()
            .any(|seam_ns| (original_ns + 1..=frame.stamp_ns).contains(seam_ns));
        let has_original = file
            .frames
            .binary_search_by_key(&original_ns, |(stamp_ns, _)| *stamp_ns)
            .is_ok();
        has_original && !is_at_seam
    }

    /// Whether the manifest names a period that explains why the file lacks this frame.
    fn is_stated(&self, file: &ExportedFile, offered: &Offered<'_>) -> bool {
        let (manifest, stamp_ns) = (&file.manifest, offered.frame.stamp_ns);
        let after_end_ns = match manifest.stop_reason {
            StopReason::Duration => u64::MAX,
            StopReason::Size => manifest.last_packet.map_or(0, ns),
            _ => ns(manifest.ended_at),
        };
        let omissions = manifest.omissions.iter().filter(|gap| match gap.cause {
            NoRoomForOtherFlows | OnlyOtherFlowStarts => !self.is_of_event(offered),
            _ => true,
        });
        let disk_gaps = manifest.disk.iter().flat_map(|disk| &disk.gaps);
        omissions
            .map(|gap| ns(gap.from)..ns(gap.until))
            .chain(disk_gaps.map(|gap| ns(gap.from)..ns(gap.until)))
            .chain([0..ns(manifest.covered_from), after_end_ns..u64::MAX])
            .any(|gap| gap.contains(&stamp_ns))
    }

    fn states_its_gaps(&self, file: &ExportedFile) -> Finding {
        let balance = file.manifest.loss_balance.ok_or("the file has no balance")?;
        let mut unstated = self.missing(file);
        unstated.retain(|offered| !self.is_stated(file, offered));
        let is_lost_in_ring = |offered: &&&Offered<'_>| {
            let stamp_ns = offered.frame.stamp_ns;
            offered.conversation.is_some() && self.scenario.has(&[RingFull], stamp_ns..stamp_ns + 1)
        };
        let lost_in_ring = unstated.iter().filter(is_lost_in_ring).count() as u64;
        // Where the disk has gaps, the count is only a lower bound.
        let has_gaps = file
            .manifest
            .disk
            .as_ref()
            .is_some_and(|disk| !disk.gaps.is_empty());
        require(
            balance
                .lost_ring
                .is_none_or(|counted| counted >= lost_in_ring || (has_gaps && counted > 0)),
            "a frame that the ring lost is not counted",
        )?;
        require(
            unstated.len() as u64 - lost_in_ring <= balance.lost_history + balance.lost_writer,
            "a frame is missing outside of every stated gap and counted loss",
        )
    }

    fn has_what_was_stored(&self, file: &ExportedFile) -> Finding {
        let end_ns = match file.manifest.stop_reason {
            StopReason::Duration => u64::MAX,
            StopReason::Size => file.manifest.last_packet.map_or(0, ns),
            _ => 0,
        };
        let is_stored = |offered: &&Offered<'_>| {
            let frame = (offered.frame.stamp_ns, offered.frame.bytes.clone());
            frame.0 < end_ns && self.stored.binary_search(&frame).is_ok()
        };
        require(
            !self.missing(file).iter().any(is_stored),
            "a frame that a store has is missing",
        )
    }

    fn counts_its_frames(&self, file: &ExportedFile) -> Finding {
        let balance = file.manifest.loss_balance.unwrap();
        require(
            balance.seen == balance.matched + balance.filtered + balance.lost_history
                && balance.matched == balance.written + balance.duplicates.unwrap_or(0) + balance.lost_writer
                && balance.written == file.frames.len() as u64,
            "the balance does not add up",
        )?;
        let period = ns(file.manifest.covered_from)..self.window.end;
        let within = self
            .offered
            .iter()
            .filter(|offered| period.contains(&offered.frame.stamp_ns));
        require(
            balance.matched + balance.filtered <= within.clone().count() as u64,
            "more frames are counted than were sent",
        )?;
        let duplicates = within.filter(|offered| offered.original_ns.is_some()).count();
        require(
            balance.duplicates.unwrap_or(0) <= duplicates as u64,
            "more duplicates are counted than were sent",
        )
    }

    /// Whether the sensor got every frame of the window, and had no reason to give one up.
    pub fn had_room(&self) -> bool {
        let (scenario, window) = (self.scenario, &self.window);
        let bytes = |frames: &mut dyn Iterator<Item = &Offered<'_>>| -> usize {
            frames.map(|offered| offered.frame.bytes.len() + 64).sum()
        };
        let past = window.start - SECOND..self.began_ns + SECOND;
        let mut of_past = self
            .offered
            .iter()
            .filter(|offered| past.contains(&offered.frame.stamp_ns));
        let is_in_memory =
            bytes(&mut of_past) < HISTORY_BYTES / 2 && !scenario.has(&[Restart, PowerCut], past);
        let near_window = window.start - 2 * SECOND..window.end + 5 * SECOND;
        // A burst takes no virtual time, and overwrites the small history faster than the disk takes the frames.
        let outruns_disk = scenario.has(&[Bulk, FlowFlood], near_window.clone());
        window.start > BOOT_NS + 2 * SECOND
            && (is_in_memory || (scenario.has_history_on_disk && !outruns_disk))
            && !scenario.has(&[Restart, PowerCut], near_window)
            && !scenario.has(&[Restart, PowerCut], self.began_ns - 2 * SECOND..self.ended_ns())
            // The loss counters are read at the ticks of the clock, which leaps through silence.
            && !scenario.has(&[RingFull], window.start - 31 * SECOND..window.end + 31 * SECOND)
            && bytes(&mut self.wanted()) < self.capture.max_size as usize / 4
    }

    fn is_whole(&self, file: &ExportedFile) -> Finding {
        let (manifest, balance) = (&file.manifest, file.manifest.loss_balance.unwrap());
        require(
            self.missing(file).is_empty(),
            "all had room, and a frame is missing",
        )?;
        require(
            manifest.omissions.is_empty()
                && manifest.covered_from == manifest.requested_from
                && manifest.stop_reason == StopReason::Duration
                && manifest.disk.as_ref().is_none_or(|disk| disk.gaps.is_empty()),
            "all had room, and a gap is stated",
        )?;
        require(
            (balance.lost_ring, balance.lost_history, balance.lost_writer) == (Some(0), 0, 0),
            "all had room, and a loss is counted or unknown",
        )
    }

    /// What the file is an example of. A long run must meet each of [`KINDS`].
    pub fn kinds(&self, file: &ExportedFile) -> Vec<&'static str> {
        let (manifest, kind) = (&file.manifest, self.capture.kind);
        let has_frame_in = |causes: &[_]| {
            let mut gaps = manifest
                .omissions
                .iter()
                .filter(|gap| causes.contains(&gap.cause));
            gaps.any(|gap| {
                file.frames
                    .iter()
                    .any(|(stamp_ns, _)| (ns(gap.from)..ns(gap.until)).contains(stamp_ns))
            })
        };
        let from_disk = manifest.disk.as_ref().map_or(0, |disk| disk.packets);
        let from_flow_history = has_frame_in(&[OnlyFlowStarts, OnlyOtherFlowStarts]);
        let first_ns = manifest.first_packet.map_or(u64::MAX, ns);
        let is_after_restart = self.scenario.has(&[Restart, PowerCut], first_ns..self.began_ns);
        let has_past = first_ns < self.began_ns;
        let holds: [bool; KINDS.len()] = [
            kind == CaptureKind::Manual && has_past,
            matches!(kind, CaptureKind::Period { .. }) && has_past,
            matches!(kind, CaptureKind::Event { .. }) && has_past,
            self.began_ns < self.capture.start_ns,
            manifest.stop_reason == StopReason::Size,
            manifest
                .omissions
                .iter()
                .any(|gap| [NoRoomForOtherFlows, NoRoomForEventFlow].contains(&gap.cause)),
            manifest.truncated_packets > 0,
            manifest
                .loss_balance
                .is_some_and(|balance| balance.duplicates > Some(0)),
            self.had_room(),
            has_past && manifest.disk.is_none() && manifest.omissions.is_empty(),
            from_flow_history && !is_after_restart,
            from_flow_history && is_after_restart,
            from_disk > 0 && !is_after_restart,
            from_disk > 0 && is_after_restart,
            has_frame_in(&[NotRecorded]),
        ];
        Vec::from_iter(
            KINDS
                .into_iter()
                .zip(holds)
                .filter_map(|(kind, holds)| holds.then_some(kind)),
        )
    }

    fn describe(&self, file: &ExportedFile) -> String {
        let at = |ns: u64| {
            jiff::Timestamp::from_nanosecond(ns.into())
                .unwrap()
                .strftime("%T%.f")
                .to_string()
        };
        let period = |period: &Range<u64>| format!("{}..{}", at(period.start), at(period.end));
        let mut lines = vec![
            format!("{}: {:?} {:?}", file.name, self.capture, file.objections),
            format!(
                "window {}, began {}, {} queues",
                period(&self.window),
                at(self.began_ns),
                self.scenario.queues
            ),
        ];
        let near = self
            .scenario
            .disturbances
            .iter()
            .filter(|(_, own)| own.end + 60 * SECOND > self.window.start && own.start < self.ended_ns());
        lines.extend(near.map(|(kind, own)| format!("{kind:?} {}", period(own))));
        lines.extend(
            listing(file)
                .lines()
                .filter(|line| !line.starts_with("frame"))
                .map(String::from),
        );
        let unstated = self
            .missing(file)
            .into_iter()
            .filter(|offered| !self.is_stated(file, offered));
        lines.extend(unstated.take(5).map(
            |Offered {
                 frame, conversation, ..
             }| {
                format!(
                    "lacks {} of {conversation:?}: {:?}, fragment {}",
                    at(frame.stamp_ns),
                    frame.role,
                    frame.is_fragment
                )
            },
        ));
        lines.join("\n")
    }
}

pub const KINDS: [&str; 15] = [
    "manual capture with a past",
    "capture of a past period",
    "capture of an event",
    "claimed reservation",
    "full file",
    "past without room",
    "cut frames",
    "dropped duplicates",
    "capture with room for everything",
    "past from the history in memory",
    "past from the flow history",
    "past from the flow history on disk, after a restart",
    "past from the history on disk",
    "past from the history on disk, after a restart",
    "past from the archive",
];
