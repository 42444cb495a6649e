//! Judges a file by the frames that were sent. It reads no header, and takes from the product only its claims.

use std::ops::Range;

use jiff::Timestamp;
use trawl_artifact::archive::Unfollowed;
use trawl_artifact::omission::OmissionCause;
use trawl_control::ArchiveOutcome;

use crate::export::ExportedFile;
use crate::scenario::Disturbance::{Bulk, Churn, FlowFlood, Overload, PowerCut, Restart, RingFull};
use crate::scenario::{
    Alert, BOOT_NS, Conversation, DATAGRAM_TIMEOUT, Disturbance, MS, Naming, Role, SECOND, Scenario,
    SentFrame, TCP_TIMEOUT,
};
use crate::sensor::HISTORY_BYTES;
use crate::wire::TCP;

const MIN_SILENCE_NS: u64 = 5 * SECOND;

pub type Finding = Result<(), &'static str>;

pub fn require(holds: bool, otherwise: &'static str) -> Finding {
    holds.then_some(()).ok_or(otherwise)
}

pub fn ns(time: Timestamp) -> u64 {
    time.as_nanosecond() as u64
}

fn has(file: &ExportedFile, frame: &SentFrame) -> bool {
    file.frames
        .binary_search_by_key(&frame.stamp_ns, |(ns, _)| *ns)
        .is_ok()
}

fn states(file: &ExportedFile, cause: OmissionCause) -> bool {
    file.manifest.omissions.iter().any(|gap| gap.cause == cause)
}

fn longest_pause_ns(file: &ExportedFile) -> u64 {
    let pauses = file.frames.windows(2).map(|pair| pair[1].0 - pair[0].0);
    pauses.max().unwrap_or(0)
}

pub struct Oracle<'a> {
    scenario: &'a Scenario,
    alert: &'a Alert,
    conversation: &'a Conversation,
    trigger: &'a SentFrame,
    flow: Vec<&'a SentFrame>,
    is_tcp: bool,
    outcome: Option<ArchiveOutcome>,
}

impl<'a> Oracle<'a> {
    pub fn new(scenario: &'a Scenario, alert: usize, outcome: Option<ArchiveOutcome>) -> Self {
        let alert = &scenario.alerts[alert];
        Self {
            scenario,
            alert,
            conversation: &scenario.conversations[alert.conversation],
            trigger: scenario.trigger(alert),
            flow: scenario.flow(alert),
            is_tcp: scenario.named(alert).protocol == TCP,
            outcome,
        }
    }

    pub fn judge(&self, file: Option<&ExportedFile>, is_final: bool) -> Result<(), String> {
        let must_be_whole = is_final && self.had_room();
        let Some(file) = file else {
            return require(
                self.outcome.is_none() && !must_be_whole,
                "the alert is not archived",
            )
            .map_err(|what| format!("{what}: {:?}", self.alert));
        };
        self.was_sent(file)
            .and_then(|()| self.has_alert(file))
            .and_then(|()| self.states_its_gaps(file))
            .and_then(|()| self.states_earlier_datagrams(file))
            .and_then(|()| self.states_its_end(file))
            .and_then(|()| require(file.objections.is_empty(), "a reader objects"))
            .and_then(|()| {
                if must_be_whole {
                    self.is_whole(file)
                } else if is_final
                    && self.is_found_on_disk()
                    && self.had_room_apart_from(&[RingFull, PowerCut])
                {
                    self.lost_only_its_restarts(file)
                } else {
                    Ok(())
                }
            })
            .map_err(|what| format!("{what}\n{}", self.describe(file)))
    }

    fn was_sent(&self, file: &ExportedFile) -> Finding {
        let is_sent = |(stamp_ns, bytes): &(u64, Vec<u8>)| {
            let is_logged = states(file, OmissionCause::OnlyLoggedPacket)
                && (*stamp_ns, bytes) == (self.alert.time_ns, &self.trigger.bytes);
            is_logged
                || self
                    .conversation
                    .frames
                    .iter()
                    .any(|frame| (frame.stamp_ns, &frame.bytes) == (*stamp_ns, bytes))
        };
        require(
            file.frames.iter().all(is_sent),
            "a frame was not sent in this conversation",
        )?;
        require(
            file.frames.is_sorted_by(|one, next| one.0 < next.0),
            "a frame is repeated or out of order",
        )
    }

    fn has_alert(&self, file: &ExportedFile) -> Finding {
        let has_trigger = file.frames.iter().any(|(_, bytes)| *bytes == self.trigger.bytes);
        require(
            has_trigger || !self.alert.logs_frame || self.outcome.is_none(),
            "not even the logged frame is in the file",
        )?;
        let is_clean = file.verdict.warning().is_none() && !file.verdict.has_remarks();
        require(
            has(file, self.trigger) || !is_clean,
            "the verdict is clean without the trigger packet",
        )
    }

    fn states_its_gaps(&self, file: &ExportedFile) -> Finding {
        let (manifest, mut lost) = (&file.manifest, 0);
        // An empty file is not signed.
        let Some((last_ns, _)) = file.frames.last() else {
            return require(
                self.outcome != Some(ArchiveOutcome::Whole),
                "an empty flow counts as whole",
            );
        };
        // Nothing in a datagram shows an earlier one, so such a flow is claimed only from a stated time.
        let start_ns = self.alert.flow_start_ns.unwrap_or(self.alert.time_ns);
        let claimed = if self.is_tcp {
            0
        } else {
            start_ns.min(ns(manifest.requested_from))
        }..ns(manifest.archive.unwrap().until);
        for frame in self
            .flow
            .iter()
            .filter(|frame| claimed.contains(&frame.stamp_ns) && !has(file, frame))
        {
            let mut gaps = manifest
                .omissions
                .iter()
                .filter(|gap| {
                    gap.cause != OmissionCause::OnlyLoggedPacket
                        || file.frames.len() == 1
                        || (ns(gap.from)..ns(gap.until)).contains(&frame.stamp_ns)
                })
                .map(|gap| gap.from..gap.until)
                .chain(Some(manifest.requested_from..manifest.covered_from));
            if frame.role == Role::Unanswered && frame.stamp_ns < ns(manifest.requested_from) {
                continue;
            }
            if frame.role == Role::Unmirrored {
                let is_shown = self.is_tcp
                    && self.flow.iter().any(|later| {
                        later.stamp_ns > frame.stamp_ns
                            && later.stamp_ns < *last_ns
                            && later.role == Role::Ordinary
                            && has(file, later)
                    });
                require(
                    !is_shown || gaps.any(|gap| !gap.is_empty()),
                    "data that was not mirrored is not stated",
                )?;
                continue;
            }
            let is_before_alert =
                frame.stamp_ns <= self.trigger.stamp_ns && (self.is_tcp || frame.stamp_ns >= start_ns);
            require(
                !is_before_alert || self.outcome != Some(ArchiveOutcome::Whole),
                "the outcome is Whole, and a frame is missing",
            )?;
            // Only a first fragment names the flow, so its loss takes the other fragments with it.
            let spread_ns = if frame.is_fragment { 10 * MS } else { 0 };
            let is_stated = |gap: Range<Timestamp>| {
                !gap.is_empty()
                    && ns(gap.start) <= frame.stamp_ns + spread_ns
                    && frame.stamp_ns - spread_ns < ns(gap.end)
            };
            if !gaps.any(is_stated) {
                let is_lost = |spread_ns: u64| {
                    self.scenario.has(
                        &[RingFull],
                        frame.stamp_ns - spread_ns..frame.stamp_ns + spread_ns + 1,
                    )
                };
                require(
                    is_lost(spread_ns),
                    "a frame is missing outside of every stated gap",
                )?;
                lost += u64::from(is_lost(0));
            }
        }
        require(
            manifest
                .loss_balance
                .unwrap()
                .lost_ring
                .is_none_or(|counted| counted >= lost),
            "a lost frame is not counted",
        )
    }

    /// A connectionless flow needs a recorded silence before its first datagram, which exceeds the flow's longest pause by
    /// [`MIN_SILENCE_NS`]. So no datagram may be missing in that time without a word.
    fn states_earlier_datagrams(&self, file: &ExportedFile) -> Finding {
        let first_ns = file.frames.first().map_or(0, |(stamp_ns, _)| *stamp_ns);
        let earlier = self
            .flow
            .iter()
            .rfind(|frame| frame.stamp_ns < first_ns && !frame.is_fragment);
        let Some(earlier) = earlier.filter(|_| !self.is_tcp && self.alert.naming == Naming::Exact) else {
            return Ok(());
        };
        let (manifest, distance_ns) = (&file.manifest, first_ns - earlier.stamp_ns);
        require(
            distance_ns > MIN_SILENCE_NS || self.outcome != Some(ArchiveOutcome::Whole),
            "the outcome is Whole, and an earlier datagram is missing",
        )?;
        let states_gap = !manifest.omissions.is_empty()
            || manifest.covered_from > manifest.requested_from
            || manifest.loss_balance.unwrap().lost_ring != Some(0);
        require(
            states_gap || distance_ns > DATAGRAM_TIMEOUT.min(longest_pause_ns(file) + MIN_SILENCE_NS),
            "an earlier datagram is missing, and no gap is stated",
        )
    }

    fn states_its_end(&self, file: &ExportedFile) -> Finding {
        let part = file.manifest.archive.unwrap();
        let is_logged = |frame: &SentFrame| {
            std::ptr::eq(frame, self.trigger) && states(file, OmissionCause::OnlyLoggedPacket)
        };
        let kept = Vec::from_iter(
            self.conversation
                .frames
                .iter()
                .filter(|frame| has(file, frame) || is_logged(frame)),
        );
        // Until the hosts go on, no packet tells a well-forged reset from a true one.
        let is_closed = kept
            .iter()
            .any(|frame| frame.role == Role::Closing && frame.connection >= self.trigger.connection)
            || kept
                .iter()
                .rfind(|frame| frame.connection == self.trigger.connection)
                .into_iter()
                .chain(kept.last())
                .any(|last| last.role == Role::Forged);
        require(
            !part.flow_ended || (self.is_tcp && is_closed),
            "it claims an end without a close",
        )?;
        let is_silent = kept
            .iter()
            .all(|frame| frame.stamp_ns + DATAGRAM_TIMEOUT < ns(part.until));
        require(
            part.unfollowed != Some(Unfollowed::Idle)
                || is_silent
                || self.alert.naming == Naming::Addressless,
            "it is idle before Suricata's timeout",
        )
    }

    /// Whether the sensor got every frame, and had no reason to give one up.
    pub fn had_room(&self) -> bool {
        self.had_room_apart_from(&[RingFull, Restart, PowerCut])
    }

    /// Whether the alert tells where to look on the disk.
    fn is_found_on_disk(&self) -> bool {
        self.scenario.has_disk
            && matches!(self.alert.naming, Naming::Exact | Naming::Outer)
            && self
                .alert
                .flow_start_ns
                .is_some_and(|ns| ns <= self.flow[0].stamp_ns)
    }

    /// A restart takes the frames of its own time. A block that is being filled, and the rest of a fragmented packet, get a second.
    fn lost_only_its_restarts(&self, file: &ExportedFile) -> Finding {
        let is_near = |frame: &SentFrame| {
            self.scenario
                .has(&[Restart], frame.stamp_ns - SECOND..frame.stamp_ns + SECOND)
        };
        let mut recorded = self.flow.iter().copied().filter(|frame| !is_near(frame));
        let timeout = if self.is_tcp {
            TCP_TIMEOUT
        } else {
            DATAGRAM_TIMEOUT
        };
        let mut last_ns = self.alert.time_ns.min(self.trigger.stamp_ns);
        let is_followed = |frame: &&SentFrame| {
            frame.stamp_ns <= self.trigger.stamp_ns
                || frame.stamp_ns - std::mem::replace(&mut last_ns, frame.stamp_ns) <= timeout
        };
        require(
            is_near(self.trigger)
                || recorded
                    .by_ref()
                    .take_while(is_followed)
                    .all(|frame| has(file, frame)),
            "a restart has cost more than its own time",
        )
    }

    fn had_room_apart_from(&self, losses: &[Disturbance]) -> bool {
        let (scenario, own) = (self.scenario, &self.conversation.frames);
        // A later alert shares the file.
        let alerts = scenario
            .alerts
            .iter()
            .filter(|other| other.conversation == self.alert.conversation);
        // Without a stated start, the minute before an alert counts as its flow.
        let lead_ns = self.alert.flow_start_ns.map_or(70, |_| 10) * SECOND;
        let past = own[0].stamp_ns - lead_ns..alerts.map(|alert| alert.arrival_ns).max().unwrap() + SECOND;
        let all = scenario
            .conversations
            .iter()
            .flat_map(|conversation| &conversation.frames);
        let bytes: usize = all
            .filter(|frame| past.contains(&frame.stamp_ns))
            .map(|frame| frame.bytes.len())
            .sum();
        past.start > BOOT_NS
            && self.alert.naming != Naming::Foreign
            && own.iter().all(|frame| frame.role != Role::Unmirrored)
            && own.iter().map(|frame| frame.bytes.len()).sum::<usize>() <= scenario.max_flow_bytes as usize
            && bytes < HISTORY_BYTES / 2
            && !scenario.has(losses, past.start - 60 * SECOND..u64::MAX)
            && !scenario.has(&[FlowFlood], past.clone())
            && !self.has_churn_like_flood(&past)
            && (self.is_found_on_disk() || !scenario.has(&[Churn], past.clone()))
            && !(self.conversation.needs_complete_history
                && (scenario.has(&[Bulk, Churn, Restart, Overload], past) || self.has_overwritten_fragment()))
    }

    /// Whether three churns run at once, which overwrites the flow history between two writes to the disk.
    fn has_churn_like_flood(&self, past: &Range<u64>) -> bool {
        let all = self.scenario.disturbances.iter();
        let churns =
            all.filter(|(kind, period)| *kind == Churn && period.start < past.end && past.start < period.end);
        let running_at = |ns: u64| churns.clone().filter(|(_, period)| period.contains(&ns)).count();
        churns.clone().any(|(_, period)| running_at(period.start) >= 3)
    }

    /// Whether the whole history was overwritten between two fragments. One that overtook its first is gone then.
    fn has_overwritten_fragment(&self) -> bool {
        let bursts = self.scenario.disturbances.iter();
        let mut bursts = bursts.filter(|(kind, _)| [Bulk, FlowFlood].contains(kind));
        bursts.any(|(_, burst)| {
            self.conversation.frames.windows(2).any(|pair| {
                let period = pair[0].stamp_ns..pair[1].stamp_ns.min(pair[0].stamp_ns + 10 * MS);
                pair.iter().all(|frame| frame.is_fragment) && period.contains(&burst.start)
            })
        })
    }

    /// Whether memory may lack the silence that datagrams need before them: their longest pause, and a few seconds.
    fn may_lack_silence(&self, file: &ExportedFile) -> bool {
        let from_ns = file.frames[0].0 - longest_pause_ns(file) - MIN_SILENCE_NS - 2 * SECOND;
        let period = from_ns..self.alert.arrival_ns + SECOND;
        !self.is_tcp
            && (from_ns < BOOT_NS || self.scenario.has(&[Churn, FlowFlood, Restart, PowerCut], period))
    }

    fn is_whole(&self, file: &ExportedFile) -> Finding {
        let (manifest, timeout) = (
            &file.manifest,
            if self.is_tcp {
                TCP_TIMEOUT
            } else {
                DATAGRAM_TIMEOUT
            },
        );
        let goes_on = |one: &&SentFrame, next: &&SentFrame| {
            next.stamp_ns - one.stamp_ns <= timeout || (self.is_tcp && one.stamp_ns < self.trigger.stamp_ns)
        };
        let due = self
            .flow
            .chunk_by(goes_on)
            .find(|frames| frames.last().unwrap().stamp_ns >= self.trigger.stamp_ns)
            .unwrap();
        require(
            due.iter().all(|frame| has(file, frame)),
            "all had room, and a frame is missing",
        )?;
        let mut frames = self.conversation.frames.iter();
        let lacks_syn =
            self.is_tcp && frames.any(|frame| frame.role == Role::AnswerWithoutSyn && has(file, frame));
        if states(file, OmissionCause::OpeningMissing) && (lacks_syn || self.may_lack_silence(file)) {
            return require(manifest.omissions.len() == 1, "all had room, and a gap is stated");
        }
        require(
            manifest.omissions.is_empty() && manifest.covered_from == manifest.requested_from,
            "all had room, and a gap is stated",
        )?;
        require(
            self.outcome == Some(ArchiveOutcome::Whole),
            "all had room, and the outcome is not Whole",
        )?;
        require(
            file.verdict.warning().is_none(),
            "all had room, and the verdict warns",
        )?;
        if self.is_tcp && due.last().unwrap().role == Role::Closing && file.frames.len() == due.len() {
            require(
                manifest.archive.unwrap().flow_ended && !file.verdict.has_remarks(),
                "the connection is whole, and the verdict has a remark",
            )?;
        }
        Ok(())
    }

    /// Times are seconds since the first start of the sensor.
    fn describe(&self, file: &ExportedFile) -> String {
        let (manifest, at) = (&file.manifest, |ns: u64| {
            format!("{:.4}", (ns as i64 - BOOT_NS as i64) as f64 / 1e9)
        });
        let mut lines = vec![
            format!(
                "{:?} in {:?}, {} queues, {:?}",
                self.conversation.tuple, self.conversation.tunnel, self.scenario.queues, self.outcome
            ),
            format!("{} {:?}", file.verdict, file.objections),
            format!(
                "from {}, covered {}, until {}, {:?}",
                at(ns(manifest.requested_from)),
                at(ns(manifest.covered_from)),
                at(ns(manifest.archive.unwrap().until)),
                manifest.archive
            ),
        ];
        for alert in self
            .scenario
            .alerts
            .iter()
            .filter(|other| other.conversation == self.alert.conversation)
        {
            let which = if std::ptr::eq(alert, self.alert) {
                "this"
            } else {
                "other"
            };
            let (naming, start) = (alert.naming, alert.flow_start_ns.map(at));
            lines.push(format!(
                "{which} alert: rule {}, {naming:?}, start {start:?}, at {}, arrives {}",
                alert.rule,
                at(alert.time_ns),
                at(alert.arrival_ns)
            ));
        }
        lines.extend(
            manifest
                .omissions
                .iter()
                .map(|gap| format!("{:?} {}..{}", gap.cause, at(ns(gap.from)), at(ns(gap.until)))),
        );
        lines.extend(
            self.scenario
                .disturbances
                .iter()
                .map(|(kind, period)| format!("{kind:?} {}..{}", at(period.start), at(period.end))),
        );
        let kind = |frame: &SentFrame| {
            (
                if has(file, frame) { "has" } else { "lacks" },
                frame.connection,
                Some(frame.role)
                    .filter(|role| *role != Role::Portless)
                    .unwrap_or_default(),
            )
        };
        for run in self
            .conversation
            .frames
            .chunk_by(|one, next| kind(one) == kind(next) && next.stamp_ns - one.stamp_ns < SECOND)
        {
            lines.push(format!(
                "  {} frames from {}: {:?}",
                run.len(),
                at(run[0].stamp_ns),
                kind(&run[0])
            ));
        }
        lines.join("\n")
    }
}
