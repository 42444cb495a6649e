//! CapturePolicy.

use std::time::Duration;

use super::FieldProblem;
use super::checks::Problems;
use crate::GoDuration;
use crate::{
    CaptureBounds, CapturePolicySpec, HubbleDropTrigger, StoreUse, SuricataAlertTrigger, TapType, Trigger,
    TriggerType, limits, messages,
};

impl CapturePolicySpec {
    /// Every rule that this spec breaks; empty when it is sound. Whether the filter that
    /// the template becomes compiles is not looked at.
    pub fn validate(&self) -> Vec<FieldProblem> {
        let mut problems = Problems::default();
        problems.name("spec.tapRef.name", &self.tap_ref.name);
        trigger(&mut problems, &self.trigger);
        bounds(&mut problems, &self.capture);
        template(&mut problems, self);
        problems.optional_duration("spec.retention", self.retention.as_ref(), limits::RETENTION);
        for (field, limit) in [
            (
                "spec.rateLimit.maxCapturesPerHour",
                Some(self.rate_limit.max_captures_per_hour),
            ),
            (
                "spec.rateLimit.maxCapturesPerRule",
                self.rate_limit.max_captures_per_rule,
            ),
            (
                "spec.rateLimit.maxCapturesPerSource",
                self.rate_limit.max_captures_per_source,
            ),
        ] {
            problems.range(field, limit.unwrap_or(1), 1, 100);
        }
        problems.duration(
            "spec.rateLimit.cooldown",
            &self.rate_limit.cooldown,
            limits::COOLDOWN,
        );
        if let Some(size) = &self.max_flow_size {
            let holds = limits::FLOW_SIZE.contains(&size.bytes());
            problems.require_found(holds, "spec.maxFlowSize", size, messages::FLOW_SIZE);
        }
        problems.require(
            self.creates_jobs() || self.archives_flows(),
            "spec.createJobs",
            messages::NEEDS_ARCHIVE,
        );
        problems.into_vec()
    }

    /// Whether the flows of matching events are archived while the policy is armed.
    pub fn archives_flows(&self) -> bool {
        self.archive_use() != StoreUse::Off
    }

    /// How the armed policy uses the archive.
    pub fn archive_use(&self) -> StoreUse {
        match self.archive_flows {
            Some(false) => StoreUse::Off,
            None if self.creates_jobs() => StoreUse::Optional,
            None | Some(true) => StoreUse::Required,
        }
    }

    /// How the armed policy uses the flow history on disk. Every interface of one machine counts as a mirror interface.
    pub fn flow_history_use(&self, tap: TapType) -> StoreUse {
        match (self.flow_history_on_disk, tap) {
            (Some(true), _) => StoreUse::Required,
            (None, TapType::MirrorInterface) => StoreUse::Optional,
            (None, TapType::NodeInterface) | (Some(false), _) => StoreUse::Off,
        }
    }

    /// Whether matching events start CaptureJobs while the policy is armed.
    pub fn creates_jobs(&self) -> bool {
        self.create_jobs != Some(false)
    }

    /// How much of a flow is archived for one event; the default where the spec says nothing.
    pub fn effective_max_flow_bytes(&self) -> u32 {
        let stated = self
            .max_flow_size
            .as_ref()
            .and_then(|size| size.bytes().try_into().ok());
        stated.unwrap_or(limits::DEFAULT_FLOW_SIZE)
    }

    /// How long artifacts are kept; the default where the spec says nothing.
    pub fn effective_retention(&self) -> Duration {
        self.retention
            .as_ref()
            .map_or(limits::RETENTION.max, GoDuration::get)
    }
}

impl CaptureBounds {
    /// How far before the event a capture begins; the default where the spec says nothing.
    pub fn effective_pre_trigger(&self) -> GoDuration {
        let default = || GoDuration::parse(limits::DEFAULT_PRE_TRIGGER).expect("a valid literal");
        self.pre_trigger.clone().unwrap_or_else(default)
    }
}

fn trigger(problems: &mut Problems, trigger: &Trigger) {
    for (type_, present, field) in [
        (
            TriggerType::SuricataAlert,
            trigger.suricata_alert.is_some(),
            "spec.trigger.suricataAlert",
        ),
        (
            TriggerType::HubbleDrop,
            trigger.hubble_drop.is_some(),
            "spec.trigger.hubbleDrop",
        ),
    ] {
        let wanted = trigger.type_ == type_;
        problems.branch(present, wanted, field, "type", type_.as_str());
    }
    if let Some(alert) = &trigger.suricata_alert {
        suricata(problems, alert);
    }
    if let Some(drop) = &trigger.hubble_drop {
        hubble(problems, drop);
    }
}

fn suricata(problems: &mut Problems, alert: &SuricataAlertTrigger) {
    let field = "spec.trigger.suricataAlert";
    problems.set(&format!("{field}.severities"), &alert.severities, 1, 4);
    for (index, severity) in alert.severities.iter().enumerate() {
        problems.range(&format!("{field}.severities[{index}]"), *severity, 1, 4);
    }
    problems.set(
        &format!("{field}.ruleIDs"),
        &alert.rule_ids,
        0,
        limits::MAX_RULE_IDS,
    );
    printable_list(problems, &format!("{field}.categories"), &alert.categories, 0);
}

fn hubble(problems: &mut Problems, drop: &HubbleDropTrigger) {
    let field = "spec.trigger.hubbleDrop";
    printable_list(problems, &format!("{field}.reasons"), &drop.reasons, 1);
    let namespaces = format!("{field}.sourceNamespaces");
    problems.set(&namespaces, &drop.source_namespaces, 0, limits::MAX_LIST);
    for (index, namespace) in drop.source_namespaces.iter().enumerate() {
        problems.namespace(format!("{namespaces}[{index}]"), namespace);
    }
    if let Some(threshold) = &drop.threshold {
        problems.range(&format!("{field}.threshold.count"), threshold.count, 1, 10_000);
        problems.duration(
            &format!("{field}.threshold.window"),
            &threshold.window,
            limits::WINDOW,
        );
    }
}

fn printable_list(problems: &mut Problems, field: &str, list: &[String], min: usize) {
    problems.set(field, list, min, limits::MAX_LIST);
    for (index, word) in list.iter().enumerate() {
        problems.word(format!("{field}[{index}]"), word);
    }
}

fn bounds(problems: &mut Problems, capture: &CaptureBounds) {
    problems.duration(
        "spec.capture.duration",
        &capture.duration,
        limits::CAPTURE_DURATION,
    );
    problems.filter("spec.capture.filterTemplate", capture.filter_template.as_deref());
    problems.snaplen("spec.capture.snaplen", capture.snaplen);
    problems.max_size("spec.capture.maxSize", &capture.max_size);
    problems.optional_duration(
        "spec.capture.preTrigger",
        capture.pre_trigger.as_ref(),
        limits::PRE_TRIGGER,
    );
}

/// Placeholders that have a value for every trigger.
const FLOW_PLACEHOLDERS: [&str; 5] = [
    "source.ip",
    "source.port",
    "destination.ip",
    "destination.port",
    "protocol",
];
const SURICATA_PLACEHOLDERS: [&str; 3] = ["suricata.ruleID", "suricata.severity", "suricata.category"];
const HUBBLE_PLACEHOLDERS: [&str; 3] = [
    "hubble.dropReason",
    "hubble.sourceNamespace",
    "hubble.destinationNamespace",
];

fn template(problems: &mut Problems, spec: &CapturePolicySpec) {
    let field = "spec.capture.filterTemplate";
    let event = spec.trigger.type_.as_str();
    let foreign = match spec.trigger.type_ {
        TriggerType::SuricataAlert => "hubble",
        TriggerType::HubbleDrop => "suricata",
    };
    let mut has_value = true;
    let mut rest = spec.capture.filter_template.as_deref().unwrap_or_default();
    while let Some(start) = rest.find(['{', '}']) {
        let inner = rest[start..]
            .strip_prefix("{{")
            .and_then(|tail| tail.split_once("}}"));
        let known = inner.map(|(name, _)| name.trim_matches(' ')).filter(|name| {
            [
                &FLOW_PLACEHOLDERS[..],
                &SURICATA_PLACEHOLDERS,
                &HUBBLE_PLACEHOLDERS,
            ]
            .iter()
            .any(|list| list.contains(name))
        });
        let (Some(name), Some((_, tail))) = (known, inner) else {
            problems.add(field, messages::TEMPLATE);
            break;
        };
        has_value &= !name.starts_with(foreign);
        rest = tail;
    }
    problems.require(has_value, field, messages::no_value(foreign, event));
}
