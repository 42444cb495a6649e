//! Messages and HTTP status codes of denied requests.

use trawl_admission::review::Denial;
use trawl_admission::{Kind, Operation, Request, Rules};
use trawl_api::validation::summary;
use trawl_api::{FieldProblem, Reason};
use trawl_audit::LedgerError;

/// Fields whose problems are about the user and not about the value.
const IDENTITY: [&str; 3] = [
    "metadata.annotations[trawl.cloud/requester]",
    "metadata.namespace",
    "spec.requestType",
];

/// Status of internal errors. Not 503, because clients retry that for minutes without a message.
const INTERNAL: u16 = 500;

/// Whether the problems are about the user or the namespace, so that no other value would be accepted.
pub fn is_forbidden(rules: &Rules, request: &Request, problems: &[FieldProblem]) -> bool {
    let administrators = &rules.retention_administrators;
    let is_unprivileged = request.operation == Operation::Update
        && !request.caller.groups.iter().any(|g| administrators.contains(g));
    let lacks_permission =
        !request.has_required_permission && trawl_admission::required_permission(request).is_some();
    // Only a legal hold refuses a deletion.
    lacks_permission
        || request.operation == Operation::Delete
        || problems
            .iter()
            .any(|p| IDENTITY.contains(&p.field.as_str()) || (is_unprivileged && is_retention(request, p)))
}

fn is_retention(request: &Request, problem: &FieldProblem) -> bool {
    request.kind == Kind::CaptureJob && problem.field == "spec.retention"
}

/// Reason in the audit record.
pub fn reason(problems: &[FieldProblem], forbidden: bool) -> &'static str {
    if problems.iter().any(|p| p.field == "metadata.namespace") {
        "WrongNamespace"
    } else if forbidden {
        "Forbidden"
    } else {
        "InvalidSpec"
    }
}

/// Denial of an invalid or forbidden request. The message contains all problems, and `details.causes` those of each
/// field.
pub fn from_problems(problems: Vec<FieldProblem>, warnings: Vec<String>, forbidden: bool) -> Denial {
    let (code, reason) = if forbidden {
        (403, "Forbidden")
    } else {
        (422, "Invalid")
    };
    Denial {
        code,
        reason,
        message: summary(&problems),
        causes: problems,
        warnings,
    }
}

/// Denial of a request whose record was not committed.
pub fn not_recorded(error: &LedgerError) -> Denial {
    let why = trawl_api::clean(
        &trawl_api::sanitize(&error.to_string()),
        trawl_api::MAX_MESSAGE_BYTES,
    );
    let reason = Reason::AuditUnavailable;
    plain(
        INTERNAL,
        "InternalError",
        format!(
            "{reason}: {why}. Nothing is changed without an audit record. Check the volume or the bucket of the \
             audit ledger (docs/operate/audit.md), then try again"
        ),
    )
}

/// Denial of a request without a decision.
pub fn not_decided(why: &str) -> Denial {
    plain(
        INTERNAL,
        "InternalError",
        format!("the request was not decided: {why}; try again"),
    )
}

/// Denial of a request to the wrong path.
pub fn wrong_path(why: String) -> Denial {
    plain(400, "BadRequest", why)
}

fn plain(code: u16, reason: &'static str, message: String) -> Denial {
    Denial {
        code,
        reason,
        message,
        causes: Vec::new(),
        warnings: Vec::new(),
    }
}
