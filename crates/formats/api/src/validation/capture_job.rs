//! CaptureJob.

use std::net::IpAddr;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::FieldProblem;
use super::checks::Problems;
use crate::GoDuration;
use crate::{
    CaptureJobSpec, FlowSnapshot, HubbleSnapshot, MAX_MESSAGE_BYTES, RequestType, SuricataSnapshot,
    TriggerSnapshot, TriggerSource, limits, messages,
};

impl CaptureJobSpec {
    /// Every rule that this spec breaks; empty when it is sound. Whether the filter compiles is not looked at.
    pub fn validate(&self) -> Vec<FieldProblem> {
        let mut problems = Problems::default();
        problems.name("spec.tapRef.name", &self.tap_ref.name);
        if let Some(node) = &self.target_node {
            problems.name("spec.targetNode", node);
        }
        problems.filter("spec.filter", self.filter.as_deref());
        problems.filter("spec.excludeFromContext", self.exclude_from_context.as_deref());
        problems.duration("spec.duration", &self.duration, limits::CAPTURE_DURATION);
        problems.snaplen("spec.snaplen", self.snaplen);
        problems.max_size("spec.maxSize", &self.max_size);
        problems.optional_duration(
            "spec.preTrigger",
            self.pre_trigger.as_ref(),
            limits::JOB_PRE_TRIGGER,
        );
        if let Some(start) = &self.start_time {
            let holds = (0..FIRST_SECOND_OF_9999).contains(&start.0.as_second());
            problems.require(holds, "spec.startTime", messages::TIME);
        }
        problems.optional_duration(
            "spec.otherFlowsPreTrigger",
            self.other_flows_pre_trigger.as_ref(),
            limits::PRE_TRIGGER,
        );
        problems.optional_duration("spec.retention", self.retention.as_ref(), limits::RETENTION);
        self.validate_request(&mut problems);
        let mut of_event = Problems::default();
        if let Some(event) = &self.for_event {
            snapshot(&mut of_event, event);
        }
        let renamed = of_event.into_vec().into_iter().map(|mut problem| {
            problem.field = problem.field.replacen("spec.trigger", "spec.forEvent", 1);
            problem
        });
        problems.into_vec().into_iter().chain(renamed).collect()
    }

    fn validate_request(&self, problems: &mut Problems) {
        let policy = self.request_type == RequestType::Policy;
        problems.require(
            policy || self.target_node.is_some(),
            "spec.targetNode",
            messages::required_when("requestType", "Manual"),
        );
        for (present, field) in [
            (self.policy_ref.is_some(), "spec.policyRef"),
            (self.trigger.is_some(), "spec.trigger"),
            (self.deduplication_key.is_some(), "spec.deduplicationKey"),
        ] {
            problems.branch(present, policy, field, "requestType", "Policy");
        }
        let may_be_archived = self.for_event.as_ref().is_some_and(|event| match &event.flow {
            Some(flow) => flow.source_ip.is_some() && flow.destination_ip.is_some(),
            None => event.suricata.is_some(),
        });
        problems.require(
            !self.is_from_archive() || (!policy && may_be_archived),
            "spec.fromArchive",
            messages::NEEDS_EVENT,
        );
        if let Some(policy) = &self.policy_ref {
            problems.name("spec.policyRef.name", &policy.name);
            problems.length("spec.policyRef.uid", &policy.uid, 1, limits::MAX_UID);
            problems.require_found(
                policy.generation >= 1,
                "spec.policyRef.generation",
                policy.generation,
                "must be at least 1",
            );
        }
        if let Some(key) = &self.deduplication_key {
            problems.sha256_form("spec.deduplicationKey", key);
        }
        if let Some(trigger) = &self.trigger {
            snapshot(problems, trigger);
        }
    }

    /// Whether the capture is an archived flow, and not a window of the tap.
    pub fn is_from_archive(&self) -> bool {
        self.from_archive == Some(true)
    }

    /// Whether the archived flow comes with the other flows of its hosts.
    pub fn has_context(&self) -> bool {
        self.is_from_archive() && self.with_context == Some(true)
    }

    /// `excludeFromContext`, unless it has no effect.
    pub fn effective_exclusion(&self) -> Option<&str> {
        let filter = self.exclude_from_context.as_deref()?.trim();
        (self.has_context() && !filter.is_empty()).then_some(filter)
    }

    /// How long the artifact is kept; the default where the spec says nothing.
    pub fn effective_retention(&self) -> Duration {
        self.retention
            .as_ref()
            .map_or(limits::RETENTION.max, GoDuration::get)
    }

    /// How far before the event the capture begins; the default where the spec says nothing.
    pub fn effective_pre_trigger(&self) -> Duration {
        self.pre_trigger.as_ref().map_or(Duration::ZERO, GoDuration::get)
    }

    /// `startTime`, unless it has no effect.
    pub fn effective_start_time(&self) -> Option<&Time> {
        (self.start_time.as_ref()).filter(|_| self.trigger.is_none() && !self.is_from_archive())
    }

    /// Makes the capture begin at `from` and last for `length`, rounded down to milliseconds. `duration` gets as much of the
    /// length as it can hold, because `duration` also bounds the time for reading.
    ///
    /// # Errors
    /// The length is out of bounds.
    pub fn set_period(&mut self, from: Time, length: Duration) -> Result<(), &'static str> {
        const REFUSAL: &str = "the period must be 1s to 30d long";
        if !(limits::CAPTURE_DURATION.min..=limits::JOB_PRE_TRIGGER.max).contains(&length) {
            return Err(REFUSAL);
        }
        let length = Duration::from_millis(length.as_millis() as u64);
        let duration = length.min(limits::CAPTURE_DURATION.max);
        let before = length.saturating_sub(duration);
        let field =
            |time: Duration| GoDuration::from_input(&format!("{}ms", time.as_millis())).map_err(|_| REFUSAL);
        self.start_time = Some(Time(from.0.checked_add(before).map_err(|_| REFUSAL)?));
        (self.duration, self.pre_trigger) = (field(duration)?, Some(field(before)?));
        Ok(())
    }
}

/// 9999-01-01T00:00:00Z, in seconds since 1970.
pub(super) const FIRST_SECOND_OF_9999: i64 = 253_370_764_800;

fn snapshot(problems: &mut Problems, trigger: &TriggerSnapshot) {
    for (source, present, field) in [
        (
            TriggerSource::SuricataAlert,
            trigger.suricata.is_some(),
            "spec.trigger.suricata",
        ),
        (
            TriggerSource::HubbleDrop,
            trigger.hubble.is_some(),
            "spec.trigger.hubble",
        ),
    ] {
        let wanted = trigger.source == source;
        problems.branch(present, wanted, field, "source", source.as_str());
    }
    problems.sha256_form("spec.trigger.fingerprint", &trigger.fingerprint);
    for (time, field) in [
        (&trigger.event_time, "spec.trigger.eventTime"),
        (&trigger.observed_at, "spec.trigger.observedAt"),
    ] {
        let holds = (0..FIRST_SECOND_OF_9999).contains(&time.0.as_second());
        problems.require(holds, field, messages::TIME);
    }
    if let Some(alert) = &trigger.suricata {
        suricata(problems, alert);
    }
    if let Some(drop) = &trigger.hubble {
        hubble(problems, drop);
    }
    if let Some(flow) = &trigger.flow {
        self::flow(problems, flow);
    }
}

fn suricata(problems: &mut Problems, alert: &SuricataSnapshot) {
    problems.range("spec.trigger.suricata.severity", alert.severity, 1, 4);
    if let Some(category) = &alert.category {
        problems.word("spec.trigger.suricata.category", category);
    }
    if let Some(message) = &alert.message {
        problems.length("spec.trigger.suricata.message", message, 0, MAX_MESSAGE_BYTES);
    }
    if let Some(rule) = &alert.rule {
        problems.length("spec.trigger.suricata.rule", rule, 0, limits::MAX_RULE_LENGTH);
    }
    problems.entries(
        "spec.trigger.suricata.vlans",
        alert.vlans.len(),
        0,
        limits::MAX_VLANS,
    );
    for (index, id) in alert.vlans.iter().enumerate() {
        problems.range(&format!("spec.trigger.suricata.vlans[{index}]"), *id, 0, 4095);
    }
    problems.range(
        "spec.trigger.suricata.tunnelPort",
        alert.tunnel_port.unwrap_or_default(),
        0,
        65_535,
    );
    let is_time = |time: &Time| (0..FIRST_SECOND_OF_9999).contains(&time.0.as_second());
    problems.require(
        alert.flow_start.as_ref().is_none_or(is_time),
        "spec.trigger.suricata.flowStart",
        messages::TIME,
    );
    problems.require(
        alert.unverified_ip.as_deref().is_none_or(is_address),
        "spec.trigger.suricata.unverifiedIP",
        messages::ADDRESS,
    );
}

fn hubble(problems: &mut Problems, drop: &HubbleSnapshot) {
    problems.word("spec.trigger.hubble.dropReason", &drop.drop_reason);
    for (field, namespace) in [
        ("sourceNamespace", &drop.source_namespace),
        ("destinationNamespace", &drop.destination_namespace),
    ] {
        if let Some(namespace) = namespace {
            problems.namespace(format!("spec.trigger.hubble.{field}"), namespace);
        }
    }
}

fn flow(problems: &mut Problems, flow: &FlowSnapshot) {
    for (field, address) in [
        ("sourceIP", &flow.source_ip),
        ("destinationIP", &flow.destination_ip),
    ] {
        problems.require(
            address.as_deref().is_none_or(is_address),
            format!("spec.trigger.flow.{field}"),
            messages::ADDRESS,
        );
    }
    for (field, port) in [
        ("sourcePort", flow.source_port),
        ("destinationPort", flow.destination_port),
    ] {
        let field = format!("spec.trigger.flow.{field}");
        problems.range(&field, port.unwrap_or_default(), 0, 65_535);
    }
    let protocol = flow.protocol.as_deref().is_none_or(|p| {
        (1..=16).contains(&p.len()) && p.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    });
    problems.require(protocol, "spec.trigger.flow.protocol", messages::PROTOCOL);
    problems.require(
        flow.community_id.as_deref().is_none_or(is_community_id),
        "spec.trigger.flow.communityID",
        messages::COMMUNITY_ID,
    );
}

/// What the API server calls an address: one that is embedded in IPv6 (`::ffff:10.0.0.1`) is none.
fn is_address(text: &str) -> bool {
    match text.parse() {
        Ok(IpAddr::V6(address)) => address.to_ipv4_mapped().is_none(),
        Ok(IpAddr::V4(_)) => true,
        Err(_) => false,
    }
}

fn is_community_id(text: &str) -> bool {
    text.len() <= 64
        && text.split_once(':').is_some_and(|(version, hash)| {
            let base64 = |b: u8| b.is_ascii_alphanumeric() || b"+/=".contains(&b);
            !version.is_empty()
                && version.bytes().all(|b| b.is_ascii_digit())
                && !hash.is_empty()
                && hash.bytes().all(base64)
        })
}
