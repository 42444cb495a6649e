//! The ways in which the problems of one instance are shown.

use serde::Serialize;
use trawl_coverage::{Platform, Problem, Severity, worst};

pub const WARNING_EXIT_CODE: u8 = 3;

#[derive(Serialize)]
struct ProblemEntry<'a> {
    #[serde(flatten)]
    problem: &'a Problem,
    severity: Severity,
    effect: &'static str,
    remedy: &'static str,
}

fn state(problems: &[Problem]) -> &'static str {
    worst(problems).map_or("Watching", Severity::as_str)
}

/// The state, and each problem with its start, effect and remedy.
pub fn text(problems: &[Problem]) -> String {
    problems.iter().fold(state(problems).into(), |text, problem| {
        let (effect, remedy) = (
            Platform::Machine.effect(problem.kind),
            Platform::Machine.remedy(problem.kind),
        );
        if problem.accepted {
            return format!("{text}\n  accepted: {problem}");
        }
        format!("{text}\n  {problem}\n    effect: {effect}\n    remedy: {remedy}")
    })
}

pub fn json(problems: &[Problem]) -> serde_json::Value {
    let entries = Vec::from_iter(problems.iter().map(|problem| ProblemEntry {
        problem,
        severity: problem.severity(),
        effect: Platform::Machine.effect(problem.kind),
        remedy: Platform::Machine.remedy(problem.kind),
    }));
    serde_json::json!({"state": state(problems), "problems": entries})
}

/// One line with the state, the first problem, and the kinds of the others.
pub fn systemd_status(problems: &[Problem]) -> String {
    let Some((first, others)) = problems.split_first() else {
        return state(problems).into();
    };
    let mut kinds = Vec::from_iter(others.iter().map(|problem| problem.kind.as_str()));
    kinds.dedup();
    let also = if kinds.is_empty() { "" } else { "; also " };
    format!("{}: {first}{also}{}", state(problems), kinds.join(", "))
}

/// The codes 1 and 2 are for a command that fails, and for wrong usage.
pub fn exit_code(problems: &[Problem]) -> u8 {
    match worst(problems) {
        None | Some(Severity::Accepted) => 0,
        Some(Severity::Warning) => WARNING_EXIT_CODE,
        Some(Severity::Degraded) => 4,
        Some(Severity::Blind) => 5,
    }
}
