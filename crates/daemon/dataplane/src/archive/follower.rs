//! Follows one flow: takes its frames within the limit, and lets further events join.

mod events;
mod parts;
mod past;
mod resume;
mod rules;
mod vlans;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use trawl_control::{ArchiveEvent, ArchiveRule, ArchiveTerms, FlowIdentity, OmissionCause};
use trawl_filter::flow_table::flow_hash;
use trawl_filter::{Endpoint, Flow};
use trawl_history::archive::{FlowKey, Gap, Records};
use trawl_history::{Loss, Packet};
use trawl_proof::{Connection, Decoder, FlowKind};

use super::archiver::DROPS_JOINED_NS;
use super::messages::{FollowerId, WantedPast};
use super::{SAME_STAMP_NS, STAMP_DELAY_NS, limit};
use crate::flow_tag::FlowTag;
use crate::gaps;
use crate::ring::queue::Frame;
pub(super) use parts::TapState;
pub(super) use parts::divide;
use past::PendingPast;
pub(super) use resume::OpenFlow;
use rules::FlowRules;
pub(super) use rules::{EvictedRules, MAX_SHARING_AGE_NS};
use vlans::VlanDirections;

/// How long before its event a flow is taken to begin when nothing shows its start.
const ASSUMED_AGE_NS: u64 = 60_000_000_000;

/// Events renew the room of a flow until it has taken this many times its limit. Each further one gets only a little.
const TOTAL_LIMITS: u64 = 4;
const BEYOND_TOTAL_BYTES: usize = 64 << 10;

/// Both clocks at one moment. Timeouts use the monotonic one, so that a step of the other ends no flow.
#[derive(Clone, Copy, Debug)]
pub(super) struct Now {
    pub wall_ns: u64,
    pub at: Instant,
}

pub(super) fn hash_of(flow: &FlowIdentity) -> u64 {
    flow_hash(&flow_of(flow))
}

fn flow_of(flow: &FlowIdentity) -> Flow {
    let endpoints = [0, 1].map(|side| Endpoint {
        address: flow.addresses[side],
        port: flow.ports.map(|ports| ports[side]),
    });
    Flow {
        protocol: flow.protocol,
        endpoints,
    }
}

pub(super) struct Follower {
    pub tag: FlowTag,
    /// With the rule under which the flow is stored.
    pub terms: ArchiveTerms,
    pub rules: FlowRules,
    /// What this follower and the earlier ones of the flow have deposited.
    total_bytes: u64,
    /// The limit for the flow's past and its first room.
    max_bytes: usize,
    flow: FlowIdentity,
    kind: FlowKind,
    key: FlowKey,
    vlans: VlanDirections,
    /// Present until all frames from before the follower began have arrived.
    past: Option<Box<PendingPast>>,
    /// Where the flow begins, and where its next part does.
    start_ns: u64,
    from_ns: u64,
    /// How long before the next part the losses of the tap concern the flow.
    loss_lead_ns: u64,
    /// For a connectionless flow: the time from which the stores show that the flow had not begun. Taken by the first part.
    silent_since_ns: Option<u64>,
    /// The losses of earlier engines, until the next part has counted those losses.
    earlier_losses: Vec<Loss>,
    /// Whether the flow begins in a part of a history on disk that has no encryption.
    has_unauthenticated_past: bool,
    /// For a flow from before a restart: whether its connection was open then.
    resumed: Option<bool>,
    /// The follower takes no frame from this time on.
    end_ns: u64,
    /// These three are not deposited yet. The time of an event is not in the future.
    records: Records,
    gaps: Vec<Gap>,
    events: Vec<(u64, ArchiveEvent)>,
    /// The bytes that the follower may still take. `None` once a frame had no room.
    room: Option<usize>,
    /// Between these times, around its first event, the limit has cut nothing.
    uncut_from_ns: u64,
    uncut_until_ns: u64,
    /// The stamp of the flow's first frame, and the time from which the flow may lack frames.
    first_ns: u64,
    incomplete_from_ns: u64,
    decoder: Decoder,
    connection: Connection,
    /// Whether its last part says that the flow has ended.
    has_stated_end: bool,
    begun_at: Instant,
    last_event: Now,
    pub last_frame: Now,
    deposited_at: Instant,
    /// Since when the follower has had something to deposit.
    waiting_since_ns: Option<u64>,
    has_failed: Arc<AtomicBool>,
}

impl Follower {
    pub fn new(event: ArchiveEvent, queues: usize, now: Now) -> Self {
        let event_ns = event.time_ns.min(now.wall_ns);
        let key = FlowKey::new(&event.flow, event.time_ns);
        let kind = FlowKind::of_protocol(event.flow.protocol);
        Self {
            tag: FlowTag::of(hash_of(&event.flow)),
            terms: event.terms,
            rules: FlowRules::new(event.terms.rule, event_ns),
            total_bytes: 0,
            max_bytes: event.terms.max_flow_bytes as usize,
            flow: event.flow.clone(),
            kind,
            key: if kind == FlowKind::Tcp {
                key
            } else {
                key.connectionless()
            },
            vlans: VlanDirections::default(),
            past: Some(Box::new(PendingPast::new(queues, event_ns))),
            start_ns: 0,
            from_ns: 0,
            loss_lead_ns: 0,
            silent_since_ns: None,
            earlier_losses: Vec::new(),
            has_unauthenticated_past: false,
            resumed: None,
            end_ns: u64::MAX,
            records: Records::default(),
            gaps: Vec::new(),
            room: Some(event.terms.max_flow_bytes as usize),
            events: vec![(event_ns, event)],
            uncut_from_ns: 0,
            uncut_until_ns: u64::MAX,
            first_ns: u64::MAX,
            incomplete_from_ns: u64::MAX,
            connection: Connection::default(),
            decoder: Decoder::default(),
            has_stated_end: false,
            begun_at: now.at,
            last_event: Now {
                wall_ns: event_ns,
                at: now.at,
            },
            last_frame: now,
            deposited_at: now.at,
            waiting_since_ns: None,
            has_failed: Arc::default(),
        }
    }

    /// Adds what a follower lacks for this one's event, and takes its place if that event is the newer one.
    pub fn succeed(&mut self, earlier: &mut Self, evicted: &EvictedRules, now: Now) {
        if self.flow.start_ns.is_none() && self.last_event.wall_ns < earlier.covered_from_ns() {
            // Nothing says that both events are of one flow.
            return;
        }
        self.key = earlier.key;
        let covered_from_ns = earlier.covered_from_ns();
        let rule = self.terms.rule;
        self.total_bytes = earlier.total_bytes + earlier.records.bytes() as u64;
        self.max_bytes = earlier.room_for(rule);
        self.room = Some(self.max_bytes);
        if self.last_event.wall_ns < covered_from_ns {
            earlier.add_rule(rule, covered_from_ns);
            return self.end_at(covered_from_ns);
        }
        earlier.end_at(now.wall_ns);
        earlier
            .rules
            .all()
            .iter()
            .for_each(|rule| self.add_rule(*rule, u64::MAX));
        let cut_ns = earlier.uncut_until_ns;
        if earlier.is_dependable(now)
            && earlier.may_share_with(rule, evicted, now)
            && (self.likely_from_ns() + 1..=self.last_event.wall_ns).contains(&cut_ns)
        {
            self.rules.continue_from(&earlier.rules);
            self.start_ns = if earlier.past.is_some() {
                self.stated_start_ns().min(cut_ns - 1)
            } else {
                earlier.start_ns
            };
            (self.from_ns, self.incomplete_from_ns, self.connection) =
                (cut_ns, 0, earlier.connection.clone());
        }
    }

    /// From this time on the follower has the packets of an event, wherever a pending past shows the flow to begin.
    fn covered_from_ns(&self) -> u64 {
        let start_ns = match &self.past {
            Some(past) => self.flow.start_ns.unwrap_or(u64::MAX).min(past.event_ns),
            None => self.start_ns,
        };
        self.uncut_from_ns.max(start_ns)
    }

    /// Whether a new event can rely on its parts: all were stored, and none expires much earlier than that event.
    fn is_dependable(&self, now: Now) -> bool {
        !self.has_failed.load(Ordering::Relaxed)
            && (now.at - self.begun_at).as_secs() <= u64::from(self.terms.retention_seconds) / 8
    }

    /// Whether the event of this rule gets as much from its parts as from a copy of its own.
    fn may_share_with(&self, rule: ArchiveRule, evicted: &EvictedRules, now: Now) -> bool {
        let taken = self.total_bytes + self.records.bytes() as u64;
        let is_thin = self.is_beyond_total()
            || (self.uncut_from_ns > 0 && taken < u64::from(self.terms.max_flow_bytes) / 2);
        self.rules.contains(rule) || (!is_thin && self.rules.may_be_claimed(evicted, now.wall_ns))
    }

    fn is_beyond_total(&self) -> bool {
        self.max_bytes < self.terms.max_flow_bytes as usize
    }

    /// The limit for a further event. The first one of each rule gets all of it.
    fn room_for(&self, rule: ArchiveRule) -> usize {
        let limit = self.terms.max_flow_bytes;
        match self.total_bytes >= TOTAL_LIMITS * u64::from(limit) && self.rules.contains(rule) {
            true => BEYOND_TOTAL_BYTES.min(limit as usize),
            false => limit as usize,
        }
    }

    fn add_rule(&mut self, rule: ArchiveRule, event_ns: u64) {
        self.rules.add(rule, event_ns);
        self.terms.rule = self.rules.all()[0];
    }

    /// Keeps events from joining that come after live frames were dropped at this time.
    pub fn note_drop(&mut self, ns: u64) {
        self.uncut_until_ns = self.uncut_until_ns.min(ns);
    }

    /// Takes the periods in which a queue has dropped or shunted its frames.
    pub fn add_gaps(&mut self, missed: &[Gap]) {
        for gap in missed {
            if gap.cause == OmissionCause::NotArchived {
                self.note_drop(gap.period.start);
            }
            let is_near = |last: &&mut Gap| {
                last.cause == gap.cause && last.period.end.abs_diff(gap.period.start) <= DROPS_JOINED_NS
            };
            match self.gaps.last_mut().filter(is_near) {
                Some(last) => gaps::widen(last, gap),
                None => self.gaps.push(gap.clone()),
            }
        }
    }

    /// Where the flow begins if its frames do not show that.
    fn stated_start_ns(&self) -> u64 {
        let event_ns = self.last_event.wall_ns;
        self.flow
            .start_ns
            .map_or(event_ns.saturating_sub(ASSUMED_AGE_NS), |start_ns| {
                start_ns.min(event_ns)
            })
    }

    fn likely_from_ns(&self) -> u64 {
        self.flow
            .start_ns
            .map_or(0, |_| self.stated_start_ns().saturating_sub(STAMP_DELAY_NS))
    }

    pub fn wanted_past(&self, follower: FollowerId) -> WantedPast {
        WantedPast {
            follower,
            hash: hash_of(&self.flow),
            from_ns: self.from_ns,
            likely_from_ns: self.likely_from_ns(),
            event_ns: self.last_event.wall_ns,
            max_bytes: self.max_bytes,
            snaplen: self.snaplen(),
            severity: self.terms.rule.severity,
        }
    }

    fn snaplen(&self) -> usize {
        if self.terms.snaplen == 0 {
            usize::MAX
        } else {
            self.terms.snaplen as usize
        }
    }

    pub fn end_at(&mut self, ns: u64) {
        self.end_ns = self
            .end_ns
            .min(ns.max(self.last_event.wall_ns + SAME_STAMP_NS + 1));
    }

    pub fn is_ending(&self) -> bool {
        self.end_ns < u64::MAX
    }

    /// Whether only a timeout can give the follower anything to do.
    pub fn is_idle(&self) -> bool {
        self.past.is_none()
            && self.records.bytes() == 0
            && self.gaps.is_empty()
            && self.events.is_empty()
            && !self.rules.has_new()
    }

    pub fn is_full(&self) -> bool {
        self.room.is_none()
    }

    pub fn buffered_bytes(&self) -> usize {
        self.records.bytes() + self.past.as_ref().map_or(0, |past| past.buffered_bytes())
    }

    /// Whether this follower has the flow of an event with the same tag, and the same limits. Only TCP shows where a new flow begins.
    pub fn is_for(&self, ArchiveEvent { flow, terms, .. }: &ArchiveEvent) -> bool {
        let is_same_flow = flow.start_ns == self.flow.start_ns
            || (self.kind != FlowKind::Tcp
                && self.flow.start_ns.is_some()
                && flow.start_ns > self.flow.start_ns);
        let has_its_terms = ArchiveTerms {
            rule: self.terms.rule,
            ..*terms
        } == self.terms
            && self.rules.has_room_for(terms.rule);
        !self.is_ending() && has_its_terms && flow.vlans == self.flow.vlans && is_same_flow
    }

    /// Takes a further event, or returns the event if its packets may be missing. An event renews the room for later frames.
    pub fn join(&mut self, event: ArchiveEvent, evicted: &EvictedRules, now: Now) -> Option<ArchiveEvent> {
        if let Some(past) = self.past.as_mut().filter(|past| past.awaits_queues()) {
            past.deferred.push(event);
            return None;
        }
        let event_ns = event.time_ns.min(now.wall_ns);
        let is_covered = self.covered_from_ns() <= event_ns && event_ns + SAME_STAMP_NS < self.uncut_until_ns;
        let rule = event.terms.rule;
        let lacks_sequel = self.is_full()
            && !self.rules.contains(rule)
            && event_ns > self.last_event.wall_ns + SAME_STAMP_NS;
        if !is_covered || lacks_sequel || !self.is_dependable(now) || !self.may_share_with(rule, evicted, now)
        {
            return Some(event);
        }
        self.room = self.room.map(|room| room.max(self.room_for(rule) / 4));
        self.add_rule(rule, event_ns);
        self.last_event = Now {
            wall_ns: self.last_event.wall_ns.max(event_ns),
            at: now.at,
        };
        self.events.push((event_ns, event));
        None
    }

    fn has(&self, packet: &Packet<'_>) -> bool {
        packet.stamp_ns < self.end_ns && self.vlans.belongs(packet.bytes, &self.flow.vlans)
    }

    /// Takes a live frame, or counts it.
    pub fn add(&mut self, frame: &Frame<'_>, now: Instant) {
        let packet = frame.packet(self.snaplen());
        self.vlans.observe(packet.bytes, &self.flow.vlans);
        if !self.has(&packet) {
            return;
        }
        self.last_frame = Now {
            wall_ns: self.last_frame.wall_ns.max(packet.stamp_ns),
            at: now,
        };
        self.room = self.room.and_then(|room| room.checked_sub(packet.bytes.len()));
        if self.room.is_some() {
            return self.records.push(&packet);
        }
        self.uncut_until_ns = self.uncut_until_ns.min(packet.stamp_ns);
        match (self.gaps.last_mut(), limit::gap_of(&[packet])) {
            (Some(last), Some(gap))
                if last.packets > 0 && last.cause == gap.cause && last.period.end > self.uncut_until_ns =>
            {
                gaps::widen(last, &gap);
            }
            (_, gap) => self.gaps.extend(gap),
        }
    }
}
