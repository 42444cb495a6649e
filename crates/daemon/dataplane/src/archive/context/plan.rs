//! Decides which period of a context is read next. The nearest comes first, and none is read twice.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use trawl_control::{ArchiveRule, OmissionCause};
use trawl_history::archive::{FlowPart, Gap};
use trawl_proof::Periods;

use super::collector::Excerpt;
use super::{PlanKey, Subject};
use crate::archive::follower::divide;
use crate::gaps;

const MINUTE_NS: u64 = 60_000_000_000;
/// How far a context reaches to each side of its event.
pub(super) const REACH_NS: u64 = 10 * MINUTE_NS;
/// The bytes for each side.
const SIDE_BYTES: usize = 2 << 20;
/// The most flows that a server keeps of one service, in the read next to the event and in all further ones of that side.
const MAX_SERVICE_FLOWS: u64 = 64;
/// A side is full when fewer bytes are left.
const MIN_ROOM: usize = 4 << 10;
/// An export reads this much of a side first, which is enough for a busy host.
const NEAR_NS: u64 = 2 * MINUTE_NS;
/// Events of one subject that are this close share their bytes.
const SHARED_NS: u64 = MINUTE_NS;
/// Maximum number of groups of events for one subject. An old log can bring any number.
const MAX_GROUPS: usize = 64;
/// Maximum number of a subject's alerts for which the requests before their flows are kept.
const MAX_FLOW_STARTS: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Before,
    After,
}

/// A period to read.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub subject: Subject,
    pub period: Range<u64>,
    /// The time of the event, and on which side of it the period lies.
    pub event_ns: u64,
    pub side: Side,
    /// The bytes that the side has left.
    pub room: usize,
    /// Where the side ends, away from the event.
    pub far_end_ns: u64,
    /// When the flows of the subject's alerts began, in ascending order.
    pub flow_starts_ns: Vec<u64>,
    pub snaplen: usize,
    pub is_server: bool,
}

impl Request {
    /// The bytes that this period may take. A period leaves half of the room to those that are further from the event.
    pub fn own_room(&self) -> usize {
        let is_last = (self.period.start..=self.period.end).contains(&self.far_end_ns);
        if is_last { self.room } else { self.room / 2 }
    }

    /// The most flows of one service that a server keeps of this period.
    pub fn max_service_flows(&self) -> usize {
        let length_ns = match self.distance_ns() {
            0 => REACH_NS,
            _ => (self.period.end - self.period.start).min(REACH_NS),
        };
        (MAX_SERVICE_FLOWS * length_ns).div_ceil(REACH_NS) as usize
    }

    fn until(mut self, reached_ns: u64) -> Option<Self> {
        self.period.end = self.period.end.min(reached_ns);
        (!self.period.is_empty()).then_some(self)
    }

    fn distance_ns(&self) -> u64 {
        let distance_ns = |ns: u64| ns.abs_diff(self.event_ns);
        distance_ns(self.period.start).min(distance_ns(self.period.end))
    }
}

/// Events that share their bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct EventGroup {
    first_ns: u64,
    last_ns: u64,
    /// The bytes that are left before, and after.
    room: [usize; 2],
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedEvent {
    /// The middle of its context.
    pub time_ns: u64,
    pub flow_from_ns: u64,
}

#[cfg(test)]
impl PlannedEvent {
    pub fn at(time_ns: u64) -> Self {
        Self {
            time_ns,
            flow_from_ns: time_ns,
        }
    }
}

impl EventGroup {
    fn window(&self, side: Side) -> Range<u64> {
        match side {
            Side::Before => self.first_ns.saturating_sub(REACH_NS)..self.first_ns,
            Side::After => self.first_ns..self.last_ns + REACH_NS,
        }
    }
}

/// The contexts of one subject. Its fields are a stored format.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::archive) struct SubjectPlan {
    subject: Subject,
    retention_seconds: u32,
    snaplen: u32,
    groups: Vec<EventGroup>,
    /// The periods that were read.
    read: Vec<Range<u64>>,
    is_server: bool,
    /// The latest starts of the alerts' flows, in ascending order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    flow_starts_ns: Vec<u64>,
    /// Whether the plan is for alerts that are not severe. Those share no plan with severe ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_minor: bool,
}

impl SubjectPlan {
    pub(super) fn new(subject: Subject, retention_seconds: u32, snaplen: u32) -> Self {
        Self {
            subject,
            retention_seconds,
            snaplen,
            groups: Vec::new(),
            read: Vec::new(),
            is_server: false,
            flow_starts_ns: Vec::new(),
            is_minor: false,
        }
    }

    pub(super) fn of_key((subject, retention_seconds, snaplen, is_minor): PlanKey) -> Self {
        Self {
            is_minor,
            ..Self::new(subject, retention_seconds, snaplen)
        }
    }

    /// The plan for what these stored parts lack of the context of one event.
    pub(super) fn beside(subject: Subject, event: PlannedEvent, parts: &[FlowPart]) -> Self {
        let (mut plan, event_ns) = (Self::new(subject, 0, 0), event.time_ns);
        plan.add_event(event);
        let packets = parts.iter().flat_map(|part| part.records.packets());
        for packet in packets.filter(|packet| packet.stamp_ns.abs_diff(event_ns) <= REACH_NS) {
            let room = &mut plan.groups[0].room[usize::from(packet.stamp_ns >= event_ns)];
            *room = room.saturating_sub(packet.bytes.len());
        }
        plan.read = parts.iter().map(|part| part.period.clone()).collect();
        plan
    }

    pub(super) fn key(&self) -> PlanKey {
        (self.subject, self.retention_seconds, self.snaplen, self.is_minor)
    }

    pub(super) fn is_severe(&self) -> bool {
        !self.is_minor
    }

    /// The rule under which the plan's parts are stored.
    pub(super) fn rule(&self) -> ArchiveRule {
        if self.is_minor {
            ArchiveRule::MINOR_CONTEXT
        } else {
            ArchiveRule::CONTEXT
        }
    }

    pub(super) fn newest_event_ns(&self) -> u64 {
        self.groups.iter().map(|group| group.last_ns).max().unwrap_or(0)
    }

    /// Returns `false` if it has too many events already.
    pub(super) fn add_event(&mut self, event: PlannedEvent) -> bool {
        let (ns, is_full) = (event.time_ns, self.groups.len() >= MAX_GROUPS);
        if let Err(place) = self.flow_starts_ns.binary_search(&event.flow_from_ns) {
            self.flow_starts_ns.insert(place, event.flow_from_ns);
            self.flow_starts_ns
                .drain(..self.flow_starts_ns.len().saturating_sub(MAX_FLOW_STARTS));
        }
        match self
            .groups
            .iter_mut()
            .find(|group| (group.first_ns..group.first_ns + SHARED_NS).contains(&ns))
        {
            Some(group) => group.last_ns = group.last_ns.max(ns),
            None if is_full => return false,
            None => self.groups.push(EventGroup {
                first_ns: ns,
                last_ns: ns,
                room: [SIDE_BYTES; 2],
            }),
        }
        true
    }

    fn read_periods(&self) -> Periods {
        self.read.iter().cloned().collect()
    }

    /// The next period of one side of a group, whether or not its time has come. One that begins within `near_ns` of the
    /// event ends there.
    fn request(&self, group: &EventGroup, side: Side, near_ns: u64) -> Option<Request> {
        let (event_ns, room) = (group.first_ns, group.room[side as usize]);
        let window = group.window(side);
        let missing = self.read_periods().missing_in(&window);
        let (near_from_ns, near_until_ns) = (event_ns.saturating_sub(near_ns), event_ns + near_ns);
        let period = match side {
            Side::Before => missing.last().map(|period| match period.end > near_from_ns {
                true => period.start.max(near_from_ns)..period.end,
                false => period.clone(),
            }),
            Side::After => missing.first().map(|period| match period.start < near_until_ns {
                true => period.start..period.end.min(near_until_ns),
                false => period.clone(),
            }),
        };
        Some(Request {
            subject: self.subject,
            period: period.filter(|_| room >= MIN_ROOM)?,
            event_ns,
            side,
            room,
            far_end_ns: match side {
                Side::Before => window.start,
                Side::After => window.end,
            },
            flow_starts_ns: self.flow_starts_ns.clone(),
            snaplen: if self.snaplen == 0 {
                usize::MAX
            } else {
                self.snaplen as usize
            },
            is_server: self.is_server,
        })
    }

    fn requests(&self, near_ns: u64) -> impl Iterator<Item = Request> {
        let sides = self
            .groups
            .iter()
            .flat_map(|group| [Side::Before, Side::After].map(|side| (group, side)));
        sides.filter_map(move |(group, side)| self.request(group, side, near_ns))
    }

    /// The period nearest to its event, as far as it has passed by this time.
    pub(super) fn nearest(&self, reached_ns: u64) -> Option<Request> {
        let passed = self
            .requests(NEAR_NS)
            .filter_map(|request| request.until(reached_ns));
        passed.min_by_key(Request::distance_ns)
    }

    /// What one pass can read: the periods that have ended by `reached_ns`, and the beginnings of those that begin before
    /// `endangered_ns`. Of periods that overlap, only the one nearest to its event.
    pub(super) fn due(&self, reached_ns: u64, endangered_ns: u64) -> Vec<Request> {
        let due = self
            .requests(0)
            .filter(|Request { period, .. }| period.end <= reached_ns || period.start < endangered_ns);
        let mut due = Vec::from_iter(due.filter_map(|request| request.until(reached_ns)));
        due.sort_by_key(Request::distance_ns);
        let mut apart = Vec::<Request>::new();
        for request in due {
            if apart
                .iter()
                .all(|other| gaps::overlap(&other.period, &request.period).is_none())
            {
                apart.push(request);
            }
        }
        apart
    }

    /// No request begins before this time.
    pub(super) fn earliest_ns(&self) -> u64 {
        let starts = self.groups.iter().map(|group| group.window(Side::Before).start);
        starts.min().unwrap_or(u64::MAX)
    }

    pub(super) fn is_done(&self) -> bool {
        self.requests(0).next().is_none()
    }

    /// Returns whether it has work left, or a later event may share what it has read.
    pub(super) fn forget_old(&mut self, now_ns: u64) -> bool {
        let groups = std::mem::take(&mut self.groups).into_iter();
        // An event far in the future is from before the clock was set back.
        let groups = groups.filter(|group| {
            let has_work = || {
                [Side::Before, Side::After]
                    .iter()
                    .any(|side| self.request(group, *side, 0).is_some())
            };
            (group.first_ns + 2 * REACH_NS > now_ns || has_work()) && group.first_ns <= now_ns + REACH_NS
        });
        self.groups = groups.collect();
        let oldest_ns = self
            .groups
            .iter()
            .map(|group| group.first_ns)
            .fold(now_ns, u64::min);
        self.read
            .retain(|period| period.end + 2 * REACH_NS > oldest_ns && period.start <= now_ns);
        !self.groups.is_empty() || self.read.iter().any(|period| period.end + REACH_NS > now_ns)
    }

    /// Counts what was read, and returns its parts.
    pub(super) fn add_excerpt(&mut self, excerpt: Excerpt, outages: &[Gap]) -> Vec<FlowPart> {
        let Request { event_ns, side, .. } = excerpt.request;
        let (packets, mut period, mut gaps) = (
            excerpt.records.sorted(),
            excerpt.request.period.clone(),
            excerpt.gaps,
        );
        self.is_server |= excerpt.request.is_server;
        let read = Periods::from_iter(self.read.drain(..).chain([period.clone()]));
        self.read = read.iter().collect();
        if let Some(group) = self.groups.iter_mut().find(|group| group.first_ns == event_ns) {
            let (window, room) = (group.window(side), &mut group.room[side as usize]);
            *room = room.saturating_sub(packets.iter().map(|packet| packet.bytes.len()).sum());
            if *room < MIN_ROOM {
                let rest = match side {
                    Side::Before => window.start..period.start,
                    Side::After => period.end..window.end,
                };
                period = period.start.min(rest.start)..period.end.max(rest.end);
                gaps.push(Gap::new(OmissionCause::NoRoomForOtherFlows, rest));
            }
        }
        gaps.extend(gaps::within(outages, &period));
        let empty = FlowPart {
            flow: self.subject.key(),
            event_ns: period.start,
            period,
            has_unauthenticated_source: excerpt.is_unauthenticated,
            ..FlowPart::default()
        };
        divide(&empty, &packets, &gaps)
    }
}
