//! The capture that a policy wants for an event, and whether the bounds of an existing job allow it to stand in.

use std::ops::Range;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::limits::PRE_TRIGGER;
use trawl_artifact::trigger_flow::TriggerFlow;
use trawl_artifact::trigger_packet::EVENT_DELAY;
use trawl_events::details::Signature;
use trawl_events::event::{Event, EventKind};
use trawl_events::observation::Flow;

use super::job_record::{FlowKey, JobRecord, RepeatKey};
use super::{Policy, ResolvedTap, Rule, filter, job, window};

/// The stamp of a packet can follow the time of its event by this much.
const STAMP_TOLERANCE: Duration = Duration::from_micros(100);
const TCP: u8 = 6;

pub(super) struct WantedCapture<'a> {
    pub event: &'a Event,
    pub alert: Option<&'a Signature>,
    pub flow: &'a Flow,
    pub policy: &'a Policy,
    pub tap: &'a ResolvedTap,
    pub key: RepeatKey,
    pub fingerprint: String,
    /// The policy's filter for this event, and for an event in the other direction.
    filters: [Option<String>; 2],
}

impl<'a> WantedCapture<'a> {
    pub fn new(event: &'a Event, flow: &'a Flow, policy: &'a Policy, tap: &'a ResolvedTap) -> Self {
        let (alert, rule) = match &event.kind {
            EventKind::Alert { signature, .. } => (Some(signature), Rule::Signature(signature.rule_id)),
            EventKind::Drop(packet) => (None, Rule::DropReason(packet.reason.as_str().into())),
        };
        let vlans = alert.into_iter().flat_map(job::vlan_ids);
        let reversed = Flow::new(flow.destination, flow.source, flow.known_protocol());
        Self {
            key: RepeatKey {
                flow: FlowKey::of(flow, vlans.collect()),
                rule,
            },
            fingerprint: job::fingerprint(&format!("{:032x}", event.id)),
            filters: [flow, &reversed].map(|flow| filter::text(&policy.template, flow, alert)),
            event,
            alert,
            flow,
            policy,
            tap,
        }
    }

    /// The filters of the jobs that may stand in.
    pub fn filters(&self) -> impl Iterator<Item = &str> {
        self.filters.iter().flatten().map(String::as_str).chain([""])
    }

    pub fn is_own(&self, job: &JobRecord) -> bool {
        job.policy_uid == self.policy.reference.uid
    }

    /// Whether the job keeps as much as the policy asks for, and for as long.
    pub fn is_satisfied_by(&self, job: &JobRecord) -> bool {
        let (asked, has) = (&self.policy.spec.capture, &job.bounds);
        let is_as_generous = || {
            has.duration >= asked.duration.get()
                && has.max_size >= asked.max_size.bytes()
                && has.others_pre_trigger >= asked.effective_pre_trigger().get()
                && has.retention >= self.policy.spec.effective_retention()
                && self.filters().any(|filter| filter == has.filter)
                && (job.key.flow != self.key.flow || self.is_within_reach(job))
        };
        let is_on_a_target = || self.tap.nodes.iter().any(|node| node == self.event.node.as_str());
        !job.is_void
            && (job.node.is_some() || !is_on_a_target())
            && job.tap_uid.as_ref().is_none_or(|uid| *uid == self.tap.uid)
            && (has.snaplen == 0 || (1..=has.snaplen).contains(&asked.snaplen))
            && (self.is_own(job) || is_as_generous())
    }

    /// The time of the first packet that the event needs.
    pub fn needed_from(&self) -> Timestamp {
        let bounds = &self.policy.spec.capture;
        let own_start = before(self.event.time, window::pre_trigger(self.event, bounds).get());
        match self.alert.and_then(|alert| alert.flow_start) {
            Some(start) => start.max(own_start).min(self.event.time),
            None if self.is_late() => own_start,
            None => self.event.time,
        }
    }

    /// Whether the event is an alert on a TCP connection, and does not say when that began.
    pub fn has_unknown_start(&self) -> bool {
        self.alert.is_some_and(|alert| alert.flow_start.is_none())
            && self
                .flow
                .known_protocol()
                .is_some_and(|protocol| protocol.number() == TCP)
    }

    fn is_late(&self) -> bool {
        self.alert.is_some_and(|alert| alert.late == Some(true))
    }

    fn is_within_reach(&self, job: &JobRecord) -> bool {
        let reach = if job.key.flow == self.key.flow {
            job.bounds.pre_trigger
        } else {
            job.bounds.others_pre_trigger
        };
        before(job.event_time, reach.max(EVENT_DELAY)) <= self.needed_from()
    }

    /// The period that the job must cover. `None` when its node, bounds or filter exclude the event.
    pub fn period_in(&self, job: &JobRecord) -> Option<Range<Timestamp>> {
        let until = self.event.time.checked_add(STAMP_TOLERANCE).ok()?;
        let tunnel_port = self.alert.and_then(|alert| alert.tunnel_port);
        let may_cover = until <= job.event_time.checked_add(job.bounds.duration).ok()?
            && job.is_sound()
            && job.node.as_deref() == Some(self.event.node.as_str())
            && (tunnel_port.is_none() || tunnel_port == job.bounds.tunnel_port)
            && self.is_within_reach(job)
            && self.is_satisfied_by(job)
            && self.is_selected_by(job);
        // A new capture could have no more of the flow's past than the one that has asked for it already.
        let has_past = job.key.flow == self.key.flow
            && job.flow_start == self.alert.and_then(|alert| alert.flow_start)
            && !self.is_late();
        let from = if has_past {
            self.event.time.min(job.event_time)
        } else {
            self.needed_from()
        };
        may_cover.then_some(from..until)
    }

    /// The times of the events whose jobs may cover this one.
    pub fn neighbourhood(&self) -> Range<Timestamp> {
        let time = self.event.time;
        before(time, trawl_api::limits::CAPTURE_DURATION.max)
            ..time.checked_add(PRE_TRIGGER.max).unwrap_or(Timestamp::MAX)
    }

    /// Whether the job's filter matches the packets of the event.
    pub fn is_selected_by(&self, job: &JobRecord) -> bool {
        // Such a packet was dropped before it reached the interface.
        if matches!(&self.event.kind, EventKind::Drop(packet) if packet.source.is_local || packet.is_egress) {
            return false;
        }
        let Flow {
            source, destination, ..
        } = self.flow;
        let forward = TriggerFlow {
            addresses: [source.ip.get(), destination.ip.get()],
            protocol: self
                .flow
                .known_protocol()
                .map_or(u8::MAX, crate::Protocol::number),
            ports: source
                .port
                .zip(destination.port)
                .map(|(from, to)| [from.get(), to.get()]),
        };
        let selects = |flow: TriggerFlow| {
            flow.frames(&self.key.flow.vlans)
                .is_some_and(|frames| frames.iter().all(|frame| job.matches(frame)))
        };
        selects(forward)
            && (self.filters[0].as_ref() == Some(&job.bounds.filter) || selects(forward.reversed()))
    }

    /// Names the event in the file of another.
    pub fn description(&self) -> String {
        let Event { id, time, .. } = self.event;
        let vlans = String::from_iter(self.key.flow.vlans.iter().map(|id| format!(", VLAN {id}")));
        let alert = self
            .alert
            .map(|alert| format!(", severity {}: {}", alert.severity.get(), alert.message.as_str()));
        format!(
            "{} at {time}, id {id:032x}, {}{vlans}{}",
            self.key.rule,
            self.flow,
            alert.unwrap_or_default()
        )
    }
}

pub(super) fn before(time: Timestamp, by: Duration) -> Timestamp {
    time.checked_sub(by).unwrap_or(Timestamp::MIN)
}
