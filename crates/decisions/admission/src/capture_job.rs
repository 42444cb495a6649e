//! CaptureJob.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use trawl_api::{CaptureJobSpec, RequestType};

use crate::findings::Findings;
use crate::{Kind, Request, Rules, adoption, capture_settings, legal_hold, metadata, spec};

const FILTER: &str = "spec.filter";
const EXCLUSION: &str = "spec.excludeFromContext";
const RETENTION: &str = "spec.retention";

/// Validates a job that is created or changed.
pub fn validate(
    rules: &Rules,
    request: &Request,
    object: &Value,
    old: Option<&Value>,
    findings: &mut Findings,
) {
    metadata::no_new_owner(object, old.unwrap_or(&Value::Null), findings);
    let adopted = adoption::adopted_uid(request);
    match (old, adopted) {
        (None, Some(uid)) => {
            adoption::validate(request, uid, findings);
            legal_hold::validate_restored(object, findings);
        }
        (None, None) => {
            metadata::requester_of_new(object, &request.caller.username, findings);
            adoption::refuse_without_uid(object, findings);
            legal_hold::validate(request, object, findings);
        }
        (Some(old), _) => {
            metadata::requester_of_old(object, old, findings);
            adoption::keeps_uid(object, old, findings);
            legal_hold::validate(request, object, findings);
            if object["spec"] == old["spec"] {
                return;
            }
        }
    }
    let Some(new) = spec::read::<CaptureJobSpec>(Kind::CaptureJob, object, findings) else {
        return;
    };
    match old {
        // It was admitted once, under the rules of its time.
        None if adopted.is_some() => new
            .validate()
            .into_iter()
            .for_each(|problem| findings.add(problem)),
        None => creation(rules, request, &new, findings),
        Some(old) => change(rules, request, &new, object, old, findings),
    }
}

fn creation(rules: &Rules, request: &Request, new: &CaptureJobSpec, findings: &mut Findings) {
    if new.request_type == RequestType::Policy && request.caller.username != rules.worker {
        findings.problem(
            "spec.requestType",
            "Policy is reserved for the event worker of Trawl; use Manual, or create a CapturePolicy that asks for \
             captures",
        );
    }
    new.validate()
        .into_iter()
        .for_each(|problem| findings.add(problem));
    filter(new, findings);
    exclusion(new, findings);
    capture_settings::retention(rules, new.effective_retention(), findings);
    capture_settings::tap(request.tap, findings);
    capture_settings::snaplen("spec.snaplen", new.snaplen, findings);
    if let Some(start) = new.effective_start_time() {
        if start.0 > request.now {
            findings.problem(
                "spec.startTime",
                "is in the future; name a past time, or leave the field out to begin now",
            );
        }
    } else if !new.is_from_archive() {
        capture_settings::pre_trigger("spec.preTrigger", new.effective_pre_trigger(), findings);
    }
}

fn filter(new: &CaptureJobSpec, findings: &mut Findings) {
    let text = new.filter.as_deref().unwrap_or_default();
    if text.trim().is_empty() {
        if !new.is_from_archive() {
            capture_settings::empty_filter(FILTER, findings);
        }
        return;
    }
    if findings.has(FILTER) {
        return;
    }
    match trawl_filter::compile_with(text, &trawl_filter::Options::default()) {
        Err(error) => findings.problem(FILTER, error.to_string()),
        Ok(compiled) => {
            for warning in compiled.warnings {
                findings.warn(FILTER, &warning.to_string());
            }
        }
    }
}

fn exclusion(new: &CaptureJobSpec, findings: &mut Findings) {
    let Some(text) = new.effective_exclusion().filter(|_| !findings.has(EXCLUSION)) else {
        return;
    };
    if let Err(error) = trawl_filter::Exclusion::compile(text) {
        findings.problem(EXCLUSION, error.to_string());
    } else if let Some(ambiguity) = trawl_filter::Ambiguity::of(text) {
        findings.problem(EXCLUSION, ambiguity.to_string());
    }
}

/// Only the retention of a CaptureJob can change (`docs/reference/api.md`), even if newer rules would refuse the rest.
fn change(
    rules: &Rules,
    request: &Request,
    new: &CaptureJobSpec,
    object: &Value,
    old: &Value,
    findings: &mut Findings,
) {
    const MESSAGE: &str = "is immutable: create a new CaptureJob for a different capture";
    match spec::read_old::<CaptureJobSpec>(old) {
        Some(before) => {
            for field in changed(new, &before) {
                findings.problem(format!("spec.{field}"), MESSAGE);
            }
            if new.effective_retention() != before.effective_retention() {
                retention(rules, request, new.effective_retention(), old, findings);
            }
        }
        // The stored spec cannot be parsed any more, so it is compared as JSON.
        None => {
            let rest = |object: &Value| {
                let mut spec = object["spec"].as_object().cloned().unwrap_or_default();
                spec.remove("retention");
                spec
            };
            if rest(object) != rest(old) {
                findings.problem("spec", MESSAGE);
            }
            retention(rules, request, new.effective_retention(), old, findings);
        }
    }
}

/// The immutable fields that differ, in presence or in value.
fn changed(new: &CaptureJobSpec, old: &CaptureJobSpec) -> Vec<&'static str> {
    [
        ("requestType", new.request_type != old.request_type),
        ("tapRef", new.tap_ref != old.tap_ref),
        ("targetNode", new.target_node != old.target_node),
        ("filter", new.filter != old.filter),
        ("filterTunnels", new.filter_tunnels != old.filter_tunnels),
        ("duration", new.duration != old.duration),
        ("snaplen", new.snaplen != old.snaplen),
        ("maxSize", new.max_size != old.max_size),
        (
            "preTrigger",
            new.effective_pre_trigger() != old.effective_pre_trigger(),
        ),
        ("startTime", new.start_time != old.start_time),
        ("policyRef", new.policy_ref != old.policy_ref),
        ("trigger", new.trigger != old.trigger),
        ("forEvent", new.for_event != old.for_event),
        ("fromArchive", new.from_archive != old.from_archive),
        ("withContext", new.with_context != old.with_context),
        (
            "excludeFromContext",
            new.exclude_from_context != old.exclude_from_context,
        ),
        (
            "otherFlowsPreTrigger",
            new.other_flows_pre_trigger != old.other_flows_pre_trigger,
        ),
        ("deduplicationKey", new.deduplication_key != old.deduplication_key),
    ]
    .into_iter()
    .filter_map(|(field, differs)| differs.then_some(field))
    .collect()
}

/// Who may change the retention, until when, and to what.
fn retention(rules: &Rules, request: &Request, new: Duration, old: &Value, findings: &mut Findings) {
    capture_settings::retention(rules, new, findings);
    let administrators = &rules.retention_administrators;
    if !request
        .caller
        .groups
        .iter()
        .any(|group| administrators.contains(group))
    {
        let message = if administrators.is_empty() {
            "cannot be changed: the configuration of this installation names no group of retention administrators; \
             add a group to retention.administrators in trawl.yaml"
                .to_owned()
        } else {
            let groups = administrators.join(", ");
            format!("may be changed only by members of the group {groups}; ask one of them")
        };
        findings.problem(RETENTION, message);
    }
    // The API server ignores a status in this request, so the stored one counts.
    let status = RetentionStatus::of(&old["status"]);
    if status.expired {
        findings.problem(
            RETENTION,
            "cannot be changed any more: the capture has expired and its file is deleted",
        );
    } else if status.expiring || status.deadline.is_some_and(|deadline| request.now >= deadline) {
        findings.problem(
            RETENTION,
            "cannot be changed any more: the retention deadline has passed and the file is being deleted",
        );
    } else if status.expires_by(new, request.now) && legal_hold::text(old).is_none() {
        findings.warn(
            RETENTION,
            "with this retention the deadline has passed already: the capture file is deleted at once",
        );
    }
}

/// Retention in the status. Each field is parsed by itself, because a deadline must hold even when another version
/// wrote the rest of the status.
pub struct RetentionStatus {
    expired: bool,
    /// The condition Downloadable has the reason Expired.
    expiring: bool,
    deadline: Option<Timestamp>,
    completed: Option<Timestamp>,
}

impl RetentionStatus {
    pub fn of(status: &Value) -> Self {
        let time = |field: &str| status[field].as_str()?.parse().ok();
        let conditions = status["conditions"].as_array().map_or(&[][..], Vec::as_slice);
        let is_expired = |c: &Value| c["type"] == "Downloadable" && c["reason"] == "Expired";
        Self {
            expired: status["phase"] == "Expired",
            expiring: conditions.iter().any(is_expired),
            deadline: time("retentionDeadline"),
            completed: time("completedAt"),
        }
    }

    /// Whether the operator has begun to delete the artifact.
    pub fn has_deletion_started(&self) -> bool {
        self.expired || self.expiring
    }

    fn expires_by(&self, retention: Duration, now: Timestamp) -> bool {
        self.completed
            .and_then(|completed| completed.checked_add(retention).ok())
            .is_some_and(|deadline| deadline <= now)
    }
}

/// Whether the store holds something of a CaptureJob, by its status.
pub fn has_artifact(job: &Value) -> bool {
    let status = &job["status"];
    (!status["artifact"].is_null() || !status["retentionDeadline"].is_null()) && status["phase"] != "Expired"
}

/// Whether the retention differs, by value where both are readable.
pub fn changes_retention(object: &Value, old: &Value) -> bool {
    let (new, old) = (&object["spec"]["retention"], &old["spec"]["retention"]);
    let read = |value: &Value| {
        value
            .as_str()
            .and_then(|text| trawl_api::GoDuration::parse(text).ok())
    };
    match (read(new), read(old)) {
        (Some(new), Some(old)) => new != old,
        _ => new != old,
    }
}
