//! The audit record of an admission decision.

use serde_json::Value;
use sha2::{Digest, Sha256};
use trawl_admission::review::AdmissionRequest;
use trawl_admission::{Kind, Operation, Request, Verdict, legal_hold_text};
use trawl_api::names::GROUP;
use trawl_api::validation::summary;
use trawl_api::webhooks::Hooked;
use trawl_api::{FieldProblem, LegalHold};
use trawl_artifact::audit_message::{self, SEPARATOR};
use trawl_audit::{Action, Actor, Admission, Decision, Entry, Resource};
use trawl_filter::Ambiguity;

use super::{denial, silenced_rules};

/// The entry for a verdict.
pub fn entry(
    hooked: &Hooked,
    admission: &AdmissionRequest,
    request: &Request,
    verdict: &Verdict,
    action: Action,
    forbidden: bool,
    peer: &str,
) -> Entry {
    let (decision, reason, message) = if verdict.problems.is_empty() {
        (
            Decision::Allowed,
            "Accepted",
            allowed_message(hooked, admission, request, action),
        )
    } else {
        let reason = denial::reason(&verdict.problems, forbidden);
        // The ledger has no filter text.
        let problems = verdict.problems.iter().map(|problem| FieldProblem {
            field: problem.field.clone(),
            message: Ambiguity::without_suggestion(&problem.message).into(),
        });
        (Decision::Denied, reason, summary(&Vec::from_iter(problems)))
    };
    let known = request.object.as_ref().or(request.old.as_ref());
    let meta = |field: &str| {
        let value = known.and_then(|o| o["metadata"][field].as_str());
        value.unwrap_or_default().to_owned()
    };
    Entry {
        recorded_at: request.now,
        action,
        decision,
        reason: reason.into(),
        message,
        actor: Actor {
            username: admission.user_info.username.clone(),
            uid: admission.user_info.uid.clone(),
            groups: request.caller.groups.clone(),
        },
        resource: Resource {
            group: GROUP.into(),
            kind: hooked.kind.as_str().into(),
            namespace: request.namespace.clone(),
            name: if admission.name.is_empty() {
                meta("name")
            } else {
                admission.name.clone()
            },
            uid: meta("uid"),
        },
        request_id: admission.uid.clone(),
        stable_key: format!("admission/{}", admission.uid),
        initiated_by: trawl_api::names::OPERATOR_FIELD_MANAGER.into(),
        admission: known.map(|object| Admission {
            peer: peer.into(),
            generation: object["metadata"]["generation"].as_i64(),
            spec_sha256: sha256(object["spec"].clone()),
        }),
    }
}

fn sha256(mut value: Value) -> String {
    value.sort_all_objects();
    hex::encode(Sha256::digest(value.to_string()))
}

/// What changes of how long a capture is kept: its retention, its legal hold, or both.
fn retention_change(request: &Request) -> String {
    let [old, new] = [&request.old, &request.object].map(|job| job.as_ref().unwrap_or(&Value::Null));
    let [from, to] = [old, new].map(|job| job["spec"]["retention"].as_str().unwrap_or("none"));
    let retention = (from != to).then(|| audit_message::retention(from, to));
    Vec::from_iter(retention.into_iter().chain(legal_hold_change(request))).join(SEPARATOR)
}

fn legal_hold_change(request: &Request) -> Option<String> {
    let [old, new] = [&request.old, &request.object].map(|job| job.as_ref().and_then(legal_hold_text));
    (old != new).then(|| match new.and_then(|text| LegalHold::parse(text).ok()) {
        Some(LegalHold { until, reason, .. }) => audit_message::hold(until, &reason),
        None => audit_message::LIFT.into(),
    })
}

/// Message of an allowed request. It quotes only validated values: the two retentions, a legal hold, the UID of an
/// adopted capture, and the silenced rules of a tap.
fn allowed_message(
    hooked: &Hooked,
    admission: &AdmissionRequest,
    request: &Request,
    action: Action,
) -> String {
    let kind = hooked.kind;
    if action == Action::RetentionChange {
        return retention_change(request);
    }
    let hold = legal_hold_change(request)
        .filter(|_| kind == Kind::CaptureJob && request.operation == Operation::Create);
    let hold = hold.map(|hold| format!("{SEPARATOR}{hold}")).unwrap_or_default();
    if let Some(uid) = trawl_admission::adopted_uid(request) {
        return audit_message::adoption(uid) + &hold;
    }
    if action == Action::ArtifactExpire {
        return format!("this {kind} may be deleted, and with it what is stored of it");
    }
    let what = match (action, admission.operation.as_str()) {
        (Action::CapturePolicyArm, "CREATE") => "created armed",
        (Action::CapturePolicyArm, _) => "armed",
        (Action::CapturePolicyDisarm, _) => "disarmed",
        (_, "CREATE") => "created",
        (_, "DELETE") => "deleted",
        _ => "changed",
    };
    let archive = request
        .object
        .as_ref()
        .map_or_else(String::new, |object| archive_use(&object["spec"]));
    let rules = match (kind, &request.object) {
        (Kind::NetworkTap, Some(tap)) => {
            let old = request.old.as_ref();
            exclusion_change(old, tap)
                + &silenced_rules::changes(old, tap, &admission.unknown_rules, request.now)
        }
        _ => String::new(),
    };
    format!("this {kind} may be {what}{archive}{hold}{rules}")
}

/// The ledger has no filter text, so the beginning of its hash stands for a filter.
fn exclusion_change(old: Option<&Value>, new: &Value) -> String {
    let [old, new] = [old, Some(new)].map(|tap| {
        let text = tap.and_then(|tap| tap["spec"]["neverRecord"].as_str());
        text.unwrap_or_default().trim()
    });
    match new {
        _ if old == new => String::new(),
        "" => format!("{SEPARATOR}removes neverRecord"),
        _ => format!(
            "{SEPARATOR}sets neverRecord (sha256 {:.16})",
            hex::encode(Sha256::digest(new))
        ),
    }
}

/// Names the fields by which payload enters or leaves the archive of a sensor, and the stores that a policy turns off.
fn archive_use(spec: &Value) -> String {
    let fields = ["fromArchive", "withContext", "archiveFlows", "flowHistoryOnDisk"];
    let set = fields.into_iter().filter(|field| spec[field] == true);
    let stores = ["archiveFlows", "flowHistoryOnDisk"];
    let off = stores.into_iter().filter(|field| spec[field] == false);
    set.map(|field| [", with ", field].concat())
        .chain(off.map(|field| [", without ", field].concat()))
        .collect()
}
