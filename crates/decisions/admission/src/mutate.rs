//! Defaults that the mutating webhook sets.

use serde_json::Value;
use trawl_api::names::{
    CAPTURE_UID_ANNOTATION, LEGAL_HOLD_ANNOTATION, MUTED_BY_ANNOTATION, REQUESTER_ANNOTATION,
};
use trawl_api::{GoDuration, limits};

use crate::capture_job::changes_retention;
use crate::decide::is_untouched;
use crate::findings::Findings;
use crate::metadata::{REQUESTER, annotation};
use crate::patch::PatchOperation;
use crate::{Kind, Mutation, Operation, Request, Rules, adoption, capture_policy, legal_hold, mute_authors};

/// Most finalizers that a patch repeats. Any pod can ask for a patch, and building one copies them several times.
const MAX_FINALIZERS: usize = 256;

/// The mutation in the form of the API server.
pub fn mutation(rules: &Rules, request: &Request) -> Mutation {
    let Changes { operations, warnings } = changes(rules, request);
    Mutation {
        patch: operations.iter().map(PatchOperation::to_json).collect(),
        warnings,
    }
}

/// A mutation whose operations can still be applied to an object.
pub struct Changes {
    pub operations: Vec<PatchOperation>,
    pub warnings: Vec<String>,
}

/// What the mutating webhook changes in the object of a request.
pub fn changes(rules: &Rules, request: &Request) -> Changes {
    let mut findings = Findings::default();
    let operations = match (&request.object, request.operation) {
        (Some(object), Operation::Create | Operation::Update) => {
            defaults(rules, request, object, &mut findings)
        }
        _ => Vec::new(),
    };
    Changes {
        operations,
        warnings: findings.warnings,
    }
}

fn defaults(
    rules: &Rules,
    request: &Request,
    object: &Value,
    findings: &mut Findings,
) -> Vec<PatchOperation> {
    let old = request
        .old
        .as_ref()
        .filter(|_| request.operation == Operation::Update);
    let is_unchanged = old.is_some_and(|old| is_untouched(request.kind, object, old));
    match request.kind {
        Kind::CaptureJob => capture_job(rules, request, object, old, findings),
        Kind::NetworkTap => {
            let authors = mute_authors::stamped(object, old, &request.caller.username);
            let mut operations = annotate(object, &[(MUTED_BY_ANNOTATION, authors.as_deref())]);
            operations.extend(if is_unchanged { Vec::new() } else { tap(object) });
            operations
        }
        _ if is_unchanged => Vec::new(),
        Kind::CapturePolicy if old.is_some_and(|old| capture_policy::is_disarming(object, old)) => Vec::new(),
        Kind::CapturePolicy => retention(rules, object, findings).into_iter().collect(),
        Kind::PortMirror => Vec::new(),
    }
}

fn capture_job(
    rules: &Rules,
    request: &Request,
    job: &Value,
    old: Option<&Value>,
    findings: &mut Findings,
) -> Vec<PatchOperation> {
    let caller = request.caller.username.as_str();
    let given_requester = annotation(job, REQUESTER_ANNOTATION);
    let adopted = adoption::adopted_uid(request);
    let (requester, capture_uid) = match (old, adopted) {
        (None, Some(_)) => (given_requester.or(Some(caller)), adopted),
        (None, None) => {
            if given_requester.is_some_and(|given| given != caller) {
                findings.warn(
                    REQUESTER,
                    "is always set to the authenticated user; the given value is ignored",
                );
            }
            (Some(caller), None)
        }
        // `kubectl replace` leaves out what its file does not have.
        (Some(old), _) => {
            let is_marked = adoption::has_finalizer(job) || annotation(old, CAPTURE_UID_ANNOTATION).is_some();
            (
                given_requester.or(annotation(old, REQUESTER_ANNOTATION)),
                annotation(job, CAPTURE_UID_ANNOTATION).or(adoption::capture_uid(old).filter(|_| is_marked)),
            )
        }
    };
    let hold = legal_hold::stamped(request, job);
    let annotations = [
        (REQUESTER_ANNOTATION, requester),
        (CAPTURE_UID_ANNOTATION, capture_uid),
        (LEGAL_HOLD_ANNOTATION, hold.as_deref()),
    ];
    let mut operations = annotate(job, &annotations);
    operations.extend(old.and_then(|old| finalizers_after_replace(job, old)));
    // A stored retention above a ceiling that was lowered since is for its administrators to change.
    if adopted.is_none() && old.is_none_or(|old| changes_retention(job, old)) {
        operations.extend(retention(rules, job, findings));
    }
    operations
}

/// Sets mode to Passive where it is absent, and promiscuous for a mirror interface.
fn tap(object: &Value) -> Vec<PatchOperation> {
    let spec = &object["spec"];
    let mut operations = Vec::new();
    if spec.is_object() && spec["mode"].is_null() {
        operations.push(PatchOperation::set(&["spec", "mode"], "Passive"));
    }
    let source = &spec["mirrorInterface"];
    let not_promiscuous = matches!(source["promiscuous"], Value::Null | Value::Bool(false));
    if spec["type"] == "MirrorInterface" && source.is_object() && not_promiscuous {
        operations.push(PatchOperation::set(
            &["spec", "mirrorInterface", "promiscuous"],
            true,
        ));
    }
    operations
}

/// Keeps the finalizers when a job is replaced by the file that it was created from, which has no requester either.
fn finalizers_after_replace(job: &Value, old: &Value) -> Option<PatchOperation> {
    let is_replaced =
        annotation(job, REQUESTER_ANNOTATION).is_none() && annotation(old, REQUESTER_ANNOTATION).is_some();
    let finalizers = old["metadata"]["finalizers"].as_array()?.iter();
    let finalizers = finalizers.filter_map(Value::as_str).take(MAX_FINALIZERS);
    (is_replaced
        && job["metadata"].is_object()
        && adoption::has_finalizer(old)
        && !adoption::has_finalizer(job))
    .then(|| PatchOperation::set(&["metadata", "finalizers"], finalizers.collect::<Value>()))
}

/// Sets annotations to the given values. Skips those that are `None` or already set.
fn annotate(object: &Value, annotations: &[(&'static str, Option<&str>)]) -> Vec<PatchOperation> {
    let wanted = annotations
        .iter()
        .filter_map(|(name, value)| Some((*name, (*value)?)));
    let changed: Vec<_> = wanted
        .filter(|(name, value)| annotation(object, name) != Some(value))
        .collect();
    let metadata = &object["metadata"];
    if changed.is_empty() || !metadata.is_object() {
        return Vec::new();
    }
    if !metadata["annotations"].is_object() {
        return vec![PatchOperation::set(
            &["metadata", "annotations"],
            Value::from_iter(changed),
        )];
    }
    let set = |(name, value)| PatchOperation::set(&["metadata", "annotations", name], value);
    changed.into_iter().map(set).collect()
}

/// A retention that was not given arrives here as the default of the schema, which cannot be told from the same value
/// written out: either becomes the ceiling where that is lower (ADR 8).
fn retention(rules: &Rules, object: &Value, findings: &mut Findings) -> Option<PatchOperation> {
    let ceiling = rules.retention_ceiling;
    let spec = object["spec"].as_object()?;
    let asked = match spec.get("retention") {
        None | Some(Value::Null) => limits::RETENTION.max,
        Some(value) => GoDuration::parse(value.as_str()?).ok()?.get(),
    };
    if asked != limits::RETENTION.max || ceiling >= asked {
        return None;
    }
    let text = trawl_text::format_duration(ceiling);
    findings.warn(
        "spec.retention",
        &format!(
            "the default of 30d is lowered to {text}, the longest that this installation keeps captures"
        ),
    );
    Some(PatchOperation::set(&["spec", "retention"], text))
}
