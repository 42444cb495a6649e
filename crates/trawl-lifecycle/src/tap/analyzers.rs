//! The condition `AnalyzersHealthy`.

use trawl_api::conditions::ConditionStatus::{False, True, Unknown};
use trawl_api::conditions::{ConditionType, ObservedCondition, Reason};
use trawl_api::{AnalyzerState, AnalyzerStatus, TargetStatus};

use super::facts::TapFacts;

/// Whether every analyzer on every target is healthy, by the `current` reports. The gravest problem comes first.
pub(super) fn condition(
    f: &TapFacts<'_>,
    targets: &[String],
    current: &[&TargetStatus],
) -> ObservedCondition {
    let all = current
        .iter()
        .flat_map(|t| t.analyzers.iter().map(|a| (t.node_name.as_str(), a)));
    let mut problems: Vec<_> = all.filter(|(_, a)| !a.healthy || a.reason.is_some()).collect();
    problems.sort_by_key(|(_, a)| (a.healthy, rank(a).0));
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
        Some((_, worst)) if !worst.healthy => (False, rank(worst).1),
        _ if !unreported.is_empty() => (Unknown, Reason::ProbeUnavailable),
        Some((_, worst)) => (True, rank(worst).1),
        None => (True, Reason::AnalyzersHealthy),
    };
    let parts: Vec<String> = problems
        .iter()
        .map(|(node, a)| describe(f, node, a))
        .chain(unreported)
        .collect();
    ObservedCondition::new(ConditionType::AnalyzersHealthy, status, reason, parts.join("; "))
}

fn rank(analyzer: &AnalyzerStatus) -> (u8, Reason) {
    match analyzer.state {
        Some(AnalyzerState::ContentStale) => (2, Reason::ContentStale),
        _ if analyzer.healthy => (3, Reason::AnalyzersHealthy),
        Some(AnalyzerState::Failed) | None => (0, Reason::AnalyzerFailed),
        Some(_) => (1, Reason::AnalyzerDegraded),
    }
}

fn describe(f: &TapFacts<'_>, node: &str, analyzer: &AnalyzerStatus) -> String {
    // Only the kubelet knows why a container does not run.
    let container = analyzer.name.as_str().to_lowercase();
    let waiting = f
        .pods
        .get(node)
        .and_then(|pod| pod.waiting_analyzers.get(&container));
    let reason = waiting.filter(|_| !analyzer.healthy).or(analyzer.reason.as_ref());
    format!(
        "{node}/{}: {}",
        analyzer.name,
        reason.map_or("unhealthy", String::as_str)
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
