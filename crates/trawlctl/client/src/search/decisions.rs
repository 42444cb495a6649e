//! What the policies have decided on an alert or a drop, as text.

use trawl_events::details::ObservationType;
use trawl_search::answer::{Archived, Context, Decision, PolicyOutcome};

/// One line for each policy.
pub fn lines(context: &Context) -> Vec<String> {
    let archived = context
        .packets
        .get(&context.observation.id)
        .and_then(|stored| stored.archive.as_ref());
    let was_archived = archived.is_some_and(Archived::was_stored);
    let outcome = |outcome: &PolicyOutcome| {
        let capture = outcome
            .capture
            .as_ref()
            .map(|name| format!(", capture {}", name.as_str()));
        let message = outcome_reason(outcome);
        let warning = match outcome.outcome.as_str() {
            "RateLimited" if !was_archived => "; warning: this policy did not capture the event",
            _ => "",
        };
        format!(
            "{}: {}{}{}{warning}",
            outcome.policy.as_str(),
            outcome.outcome.as_str(),
            capture.unwrap_or_default(),
            message.map(|text| format!(" ({text})")).unwrap_or_default()
        )
    };
    match (&context.decision, context.observation.shown_type()) {
        (Some(decision), _) => {
            let lines = decision.outcomes.iter().map(outcome);
            lines.chain(unlisted(decision)).collect()
        }
        (None, ObservationType::Signature | ObservationType::ClusterFlow) => {
            vec!["no decision is stored".into()]
        }
        (None, _) => Vec::new(),
    }
}

/// Accounts for the policies whose reason is not stored. Earlier releases stored only their number.
pub fn unlisted(decision: &Decision) -> Option<String> {
    const WHY: &str = "trawlctl policy test says why";
    match (decision.outcomes.is_empty(), decision.not_matched) {
        (true, 0) => Some("no policy looked at it".into()),
        (true, count) => Some(format!("none of {count} matched; {WHY}")),
        (false, 0) => None,
        (false, 1) => Some(format!("1 other policy did not match; {WHY}")),
        (false, count) => Some(format!("{count} other policies did not match; {WHY}")),
    }
}

/// The message of an outcome, for a place that names its capture anyway. `None` when it says nothing more.
pub fn outcome_reason(outcome: &PolicyOutcome) -> Option<String> {
    match (outcome.message.as_str(), &outcome.capture) {
        ("", _) => None,
        (message, None) => Some(message.into()),
        (message, Some(name)) => {
            (message != name.as_str()).then(|| message.replace(name.as_str(), "that capture"))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::observations::alert;
    use trawl_testbed::reports::{self, ago};

    use super::*;

    #[test]
    fn every_policy_has_its_reason_or_is_counted() {
        let lines = |outcomes: &serde_json::Value, count| {
            let mut subject = reports::context(alert(1, ago(9)), &[]);
            let decision = json!({"decided_at": ago(8), "outcomes": outcomes, "not_matched": count});
            subject.decision = serde_json::from_value(decision).unwrap();
            lines(&subject).join("|")
        };
        let reason = json!([{"policy": "p", "outcome": "NotMatched", "message": "not in severities"}]);
        assert_eq!(lines(&reason, 0), "p: NotMatched (not in severities)");
        assert!(lines(&reason, 3).contains("severities)|3 other policies did not match"));
        assert!(lines(&json!([]), 2).starts_with("none of 2 matched"));
    }

    #[test]
    fn decision_names_its_capture_once() {
        let mut subject = reports::context(alert(1, ago(9)), &[]);
        let outcomes = ["auto-1", "covered by auto-1"]
            .map(|message| json!({"policy": "p", "outcome": "O", "message": message, "capture": "auto-1"}));
        let decision = json!({"decided_at": ago(8), "outcomes": outcomes, "not_matched": 0});
        subject.decision = serde_json::from_value(decision).unwrap();
        assert_eq!(
            lines(&subject),
            [
                "p: O, capture auto-1",
                "p: O, capture auto-1 (covered by that capture)"
            ]
        );
    }
}
