//! Decides which period of a context is read next. The nearest comes first, and none is read twice.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use trawl_control::OmissionCause;
use trawl_history::archive::{FlowPart, Gap};
use trawl_proof::Periods;

use super::collector::{Excerpt, FlowHash, initiated_flows};
use super::{PlanKey, Subject};
use crate::archive::follower::divide;
use crate::gaps;

const MINUTE_NS: u64 = 60_000_000_000;
/// How far a context reaches to each side of its event.
pub(super) const REACH_NS: u64 = 10 * MINUTE_NS;
/// The bytes for each side.
const SIDE_BYTES: usize = 2 << 20;
/// Maximum number of a server's own flows on each side of an event. A server may begin flows on behalf of others.
pub(super) const MAX_SERVER_FLOWS: usize = 64;
/// An export reads this much of a side first, which is enough for a busy host.
const NEAR_NS: u64 = 2 * MINUTE_NS;
/// Events of one subject that are this close share their bytes.
const SHARED_NS: u64 = MINUTE_NS;
/// Maximum number of groups of events for one subject. An old log can bring any number.
const MAX_GROUPS: usize = 64;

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
    pub room: usize,
    /// The flows that the host has begun nearer to the event.
    pub initiated_flows: Vec<FlowHash>,
    pub snaplen: usize,
    pub is_server: bool,
}

impl Request {
    /// The further flows that it may keep if the host is a server.
    pub fn server_flows_left(&self) -> usize {
        MAX_SERVER_FLOWS.saturating_sub(self.initiated_flows.len())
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
    /// The flows that the host has begun in what was read before, and after. They are dropped when their side is read.
    #[serde(default, skip_serializing_if = "are_empty")]
    initiated_flows: [Vec<FlowHash>; 2],
}

fn are_empty(sides: &[Vec<FlowHash>; 2]) -> bool {
    sides.iter().all(Vec::is_empty)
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
        }
    }

    /// The plan for what these stored parts lack of the context of one event.
    pub(super) fn beside(subject: Subject, event_ns: u64, parts: &[FlowPart]) -> Self {
        let mut plan = Self::new(subject, 0, 0);
        plan.add_event(event_ns);
        let packets = || parts.iter().flat_map(|part| part.records.packets());
        for packet in packets().filter(|packet| packet.stamp_ns.abs_diff(event_ns) <= REACH_NS) {
            let room = &mut plan.groups[0].room[usize::from(packet.stamp_ns >= event_ns)];
            *room = room.saturating_sub(packet.bytes.len());
        }
        plan.read = parts.iter().map(|part| part.period.clone()).collect();
        // Counts only the stored flows between the event and the next period, because nearer flows come first.
        for next in Vec::from_iter(plan.requests(0)) {
            let nearer = match next.side {
                Side::Before => next.period.end..event_ns,
                Side::After => event_ns..next.period.start,
            };
            let stored = packets().filter(|packet| nearer.contains(&packet.stamp_ns));
            plan.groups[0].initiated_flows[next.side as usize] = initiated_flows(subject.host, stored);
        }
        plan
    }

    pub(super) fn key(&self) -> PlanKey {
        (self.subject, self.retention_seconds, self.snaplen)
    }

    /// Returns `false` if it has too many events already.
    pub(super) fn add_event(&mut self, ns: u64) -> bool {
        let is_full = self.groups.len() >= MAX_GROUPS;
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
                initiated_flows: Default::default(),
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
        let missing = self.read_periods().missing_in(&group.window(side));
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
            period: period.filter(|_| room > 0)?,
            event_ns,
            side,
            room,
            initiated_flows: group.initiated_flows[side as usize].clone(),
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
        let read = Periods::from_iter(self.read.drain(..).chain([excerpt.kept.clone()]));
        self.read = read.iter().collect();
        if let Some(group) = self.groups.iter_mut().find(|group| group.first_ns == event_ns) {
            let bytes = packets.iter().map(|packet| packet.bytes.len()).sum();
            let (is_cut, window) = (excerpt.kept != period, group.window(side));
            let known = &mut group.initiated_flows[side as usize];
            if is_cut || read.missing_in(&window).is_empty() {
                *known = Vec::new();
            } else {
                known.extend(excerpt.initiated_flows);
                known.truncate(MAX_SERVER_FLOWS);
            }
            let room = &mut group.room[side as usize];
            *room = if is_cut { 0 } else { room.saturating_sub(bytes) };
            if *room == 0 {
                period = match side {
                    Side::Before => window.start..period.end,
                    Side::After => period.start..window.end,
                };
            }
        }
        let cut = Periods::from_iter([excerpt.kept]).missing_in(&period).into_iter();
        gaps.extend(cut.map(|period| Gap::new(OmissionCause::NoRoomForOtherFlows, period)));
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
