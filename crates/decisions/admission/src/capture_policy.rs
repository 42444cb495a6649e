//! CapturePolicy.

use serde_json::Value;
use trawl_api::limits::{DEFAULT_PRE_TRIGGER, DRILL_INTERVAL};
use trawl_api::names::{DRILL_EVERY_ANNOTATION, DRILL_RESULT_ANNOTATION};
use trawl_api::{CapturePolicySpec, GoDuration, HubbleDropTrigger, StoreUse, SuricataAlertTrigger, TapType};
use trawl_events::category::{known_category, nearly_known_category};
use trawl_events::drop_reason::known_drop_reason;

use crate::findings::Findings;
use crate::{Kind, Operation, Request, Rules, capture_settings, spec, template};

/// Whether the policy may start captures.
pub fn is_armed(object: &Value) -> bool {
    object["spec"]["armed"] == true
}

/// Whether an update disarms the policy and changes nothing else: no rule, however new, may keep it armed.
pub fn is_disarming(object: &Value, old: &Value) -> bool {
    let rest = |object: &Value| {
        let mut spec = object["spec"].as_object().cloned().unwrap_or_default();
        spec.remove("armed");
        spec
    };
    is_armed(old) && !is_armed(object) && rest(object) == rest(old)
}

/// Validates a policy that is created or changed.
pub fn validate(rules: &Rules, request: &Request, object: &Value, findings: &mut Findings) {
    let Some(new) = spec::read::<CapturePolicySpec>(Kind::CapturePolicy, object, findings) else {
        return;
    };
    new.validate()
        .into_iter()
        .for_each(|problem| findings.add(problem));
    template::check(&new, findings);
    capture_settings::retention(rules, new.effective_retention(), findings);
    if new.armed && request.operation == Operation::Create {
        let effect = if new.creates_jobs() {
            "starts a capture"
        } else {
            "has its flow archived"
        };
        findings.warn(
            "spec.armed",
            &format!("the policy is created armed: the next event that matches {effect}"),
        );
    }
    archive(&new, findings);
    for (field, share) in [
        (
            "spec.rateLimit.maxCapturesPerRule",
            new.rate_limit.max_captures_per_rule,
        ),
        (
            "spec.rateLimit.maxCapturesPerSource",
            new.rate_limit.max_captures_per_source,
        ),
    ] {
        if share >= Some(new.rate_limit.max_captures_per_hour) {
            findings.warn(field, "has no effect: set it below maxCapturesPerHour");
        }
    }
    capture_settings::tap(request.tap, findings);
    capture_settings::snaplen("spec.capture.snaplen", new.capture.snaplen, findings);
    let before = new.capture.effective_pre_trigger();
    if new.creates_jobs()
        && GoDuration::parse(DEFAULT_PRE_TRIGGER).is_ok_and(|default| before.get() > default.get())
    {
        capture_settings::pre_trigger("spec.capture.preTrigger", before.get(), findings);
    }
    if let Some(alert) = &new.trigger.suricata_alert {
        categories(alert, findings);
    }
    if let Some(drop) = &new.trigger.hubble_drop {
        reasons(drop, findings);
    }
}

/// Validates the annotations of drills that a request sets or changes, and that the worker changes nothing else.
pub fn drills(rules: &Rules, request: &Request, findings: &mut Findings) {
    let changed = |name: &str| {
        let [new, old] = [&request.object, &request.old]
            .map(|object| object.as_ref()?["metadata"]["annotations"][name].as_str());
        new.filter(|_| new != old)
    };
    let range = DRILL_INTERVAL;
    let is_valid =
        |text| GoDuration::parse(text).is_ok_and(|every| (range.min..=range.max).contains(&every.get()));
    if changed(DRILL_EVERY_ANNOTATION).is_some_and(|text| !is_valid(text)) {
        findings.problem(
            format!("metadata.annotations[{DRILL_EVERY_ANNOTATION}]"),
            format!(
                "must be a duration from {} to {}, such as {}",
                range.min_text, range.max_text, range.examples
            ),
        );
    }
    if let (Some(new), Some(old)) = (&request.object, &request.old)
        && request.caller.username == rules.worker
        && new["spec"] != old["spec"]
    {
        findings.problem("spec", "may not be changed by the event worker");
    }
    // A restored policy may have the result of another UID, which counts for nothing.
    let is_by_user = request.operation == Operation::Update && request.caller.username != rules.worker;
    if is_by_user && changed(DRILL_RESULT_ANNOTATION).is_some() {
        findings.problem(
            format!("metadata.annotations[{DRILL_RESULT_ANNOTATION}]"),
            "is reserved for the event worker of Trawl; remove it from the manifest, and run trawlctl policy drill",
        );
    }
}

/// Warns of settings that do not do to archived flows what they seem to.
fn archive(spec: &CapturePolicySpec, findings: &mut Findings) {
    if spec.max_flow_size.is_some() && !spec.archives_flows() {
        findings.warn("spec.maxFlowSize", "has no effect while archiveFlows is false");
    }
    if spec.flow_history_use(TapType::MirrorInterface) != StoreUse::Off && spec.capture.snaplen != 0 {
        findings.warn(
            "spec.capture.snaplen",
            "does not apply to flowHistoryOnDisk, which stores whole packets and is on by default for mirror interfaces",
        );
    }
    let template = spec.capture.filter_template.as_deref().unwrap_or_default();
    if !spec.creates_jobs() && !template.trim().is_empty() {
        findings.warn(
            "spec.capture.filterTemplate",
            "applies only to drills while createJobs is false: the archive keeps the flow of every matching event",
        );
    }
}

/// Warns of categories that no event may ever have.
fn categories(alert: &SuricataAlertTrigger, findings: &mut Findings) {
    for (index, name) in alert.categories.iter().enumerate() {
        let field = format!("spec.trigger.suricataAlert.categories[{index}]");
        match (known_category(name), nearly_known_category(name)) {
            (Some(known), _) if !alert.severities.contains(&known.severity.into()) => findings.warn(
                &field,
                &format!(
                    "alerts of this classification have severity {} unless a rule overrides it, and \
                     spec.trigger.suricataAlert.severities excludes that severity",
                    known.severity
                ),
            ),
            (Some(_), _) => {}
            (None, Some(near)) => findings.warn(
                &field,
                &format!(
                    "upper and lower case matter: Suricata has \"{}\" ({})",
                    near.short_name, near.description
                ),
            ),
            (None, None) => findings.warn(
                &field,
                "is not the short name or description of a classification that Suricata ships with; it matches only \
                 if the rules of the sensor define it",
            ),
        }
    }
}

/// Warns of reasons that no event may ever have, and when only one of the two reasons for denied flows is listed.
fn reasons(drop: &HubbleDropTrigger, findings: &mut Findings) {
    for (index, reason) in drop.reasons.iter().enumerate() {
        if !known_drop_reason(reason) {
            findings.warn(
                &format!("spec.trigger.hubbleDrop.reasons[{index}]"),
                "is not a drop reason of Cilium 1.20, such as POLICY_DENIED; it matches only if your version of \
                 Cilium defines it",
            );
        }
    }
    let lists = |name: &str| drop.reasons.iter().any(|reason| reason == name);
    for (listed, other, what) in [
        (
            "POLICY_DENIED",
            "POLICY_DENY",
            "flows that an explicit deny rule drops",
        ),
        ("POLICY_DENY", "POLICY_DENIED", "flows that no rule allows"),
    ] {
        if lists(listed) && !lists(other) {
            findings.warn(
                "spec.trigger.hubbleDrop.reasons",
                &format!("{listed} leaves out {what}: their reason is {other}"),
            );
        }
    }
}
