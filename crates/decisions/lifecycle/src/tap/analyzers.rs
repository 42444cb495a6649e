//! The condition `AnalyzersHealthy`.

use trawl_api::conditions::ConditionStatus::{False, True, Unknown};
use trawl_api::conditions::{ConditionType, ObservedCondition, Reason};
use trawl_api::{AnalyzerState, AnalyzerStatus, TargetStatus};
use trawl_coverage::{Kind, Problem, of_analyzer};

use super::facts::TapFacts;

/// The gravest comes first.
const REASONS: [Reason; 4] = [
    Reason::AnalyzerFailed,
    Reason::AnalyzerDegraded,
    Reason::ContentStale,
    Reason::AnalyzersHealthy,
];

/// Whether every analyzer on every target is healthy, by the `current` reports. The gravest problem comes first.
pub(super) fn condition(
    f: &TapFacts<'_>,
    targets: &[String],
    current: &[&TargetStatus],
) -> ObservedCondition {
    let all = current
        .iter()
        .flat_map(|t| t.analyzers.iter().map(|a| (t.node_name.as_str(), a)));
    let mut problems = Vec::from_iter(all.filter_map(|(node, analyzer)| {
        let problem = of_analyzer(analyzer)?;
        Some((reason(&problem, analyzer), node, problem))
    }));
    problems.sort_by_key(|(reason, _, problem)| {
        (!problem.degrades(), REASONS.iter().position(|one| one == reason))
    });
    let has_reported = |node: &&String| {
        current
            .iter()
            .any(|t| t.node_name == **node && !t.analyzers.is_empty())
    };
    let unreported: Vec<String> = targets
        .iter()
        .filter(|node| !has_reported(node))
        .map(|node| no_report(f, node))
        .collect();

    let (status, reason) = match problems.first() {
        Some((reason, _, worst)) if worst.degrades() => (False, *reason),
        _ if !unreported.is_empty() => (Unknown, Reason::ProbeUnavailable),
        Some((reason, ..)) => (True, *reason),
        None => (True, Reason::AnalyzersHealthy),
    };
    let parts: Vec<String> = problems
        .iter()
        .map(|(_, node, problem)| describe(f, node, problem))
        .chain(unreported)
        .collect();
    ObservedCondition::new(ConditionType::AnalyzersHealthy, status, reason, parts.join("; "))
}

fn reason(problem: &Problem, analyzer: &AnalyzerStatus) -> Reason {
    match problem.kind {
        _ if analyzer.state == Some(AnalyzerState::ContentStale) => Reason::ContentStale,
        Kind::AnalyzerWarning => Reason::AnalyzersHealthy,
        Kind::AnalyzerDown => Reason::AnalyzerFailed,
        _ => Reason::AnalyzerDegraded,
    }
}

fn describe(f: &TapFacts<'_>, node: &str, problem: &Problem) -> String {
    let name = problem.subject.as_deref().unwrap_or_default();
    // Only the kubelet knows why a container does not run.
    let waiting = f
        .pods
        .get(node)
        .and_then(|pod| pod.waiting_analyzers.get(&name.to_lowercase()));
    format!(
        "{node}/{name}: {}",
        waiting.filter(|_| problem.degrades()).unwrap_or(&problem.message)
    )
}

fn no_report(f: &TapFacts<'_>, node: &str) -> String {
    match f.status.targets.iter().find(|t| t.node_name == node) {
        Some(last) if f.is_ready(node) && f.is_of_current_pod(last) => {
            format!(
                "{node}: no report since {:.0}; check that its sensor reaches the API server",
                last.heartbeat_time.0
            )
        }
        _ if !f.is_ready(node) => {
            format!("{node}: the state of the analyzers is not known while its sensor is not ready")
        }
        _ => format!("{node}: waiting for a report of its sensor"),
    }
}
