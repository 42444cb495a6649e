//! The problems in the report of one node.
//!
//! A report lists the problems of its link and of pod names, whose facts only the node has. Other problems follow from
//! its fields, so the list has only their starts.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::limits::MAX_PROBLEMS;
use trawl_api::{AnalyzerName, AnalyzerState, AnalyzerStatus, TargetProblem, TargetStatus};

use crate::{Area, Kind, Problem, Tracker, accept, sort, storage};

const MISSING_LOGS_START: &str = "searches find no records of";

/// The note for an analyzer's reason, when its own `outputs` leave out these types of protocol records.
pub fn missing_logs_note(types: &[&str]) -> String {
    format!(
        "{MISSING_LOGS_START} {}: add these types to the outputs of its content",
        types.join(", ")
    )
}

/// Finds the [`missing_logs_note`] in a reason.
pub fn find_missing_logs_note(reason: &str) -> Option<&str> {
    reason[reason.find(MISSING_LOGS_START)?..].split(';').next()
}

/// The gravest problem of an analyzer.
pub fn of_analyzer(analyzer: &AnalyzerStatus) -> Option<Problem> {
    let kind = match analyzer.state {
        _ if analyzer.healthy => analyzer.reason.as_ref().map(|_| Kind::AnalyzerWarning)?,
        Some(AnalyzerState::Failed) | None => Kind::AnalyzerDown,
        Some(AnalyzerState::Starting) => Kind::AnalyzerStarting,
        _ if analyzer.rules_loaded == Some(0) => Kind::NoRules,
        Some(AnalyzerState::ContentStale) => Kind::ContentIncomplete,
        Some(AnalyzerState::Degraded | AnalyzerState::Running) => Kind::AnalyzerDegraded,
    };
    let message = analyzer.reason.as_deref().unwrap_or("unhealthy");
    Some(Problem::new(kind, message).about(analyzer.name.as_str()))
}

/// The problems at the time of a report, the gravest first.
pub fn of_report(report: &TargetStatus) -> Vec<Problem> {
    let mut problems = Vec::from_iter(report.analyzers.iter().filter_map(of_analyzer));
    let of_history = report
        .disk_history
        .as_ref()
        .and_then(|disk| disk.problem.as_deref());
    let flows = report.flow_history.as_ref().and_then(|flows| flows.disk.as_ref());
    problems.extend(storage::of_history(
        of_history.or_else(|| flows?.problem.as_deref()),
        flows.and_then(|disk| disk.gave_way.as_deref()),
    ));
    let of_exclusion = report.exclusion.as_ref().and_then(|own| own.problem.as_deref());
    problems.extend(storage::of_exclusion(of_exclusion));
    problems.extend(report.archive.iter().flat_map(storage::of_archive));
    problems.extend(
        report
            .search
            .iter()
            .flat_map(|search| storage::of_search(search, report.heartbeat_time.0)),
    );
    for entry in report.problems.iter().flatten() {
        let mut listed = Problem::new(
            Kind::from_wire(&entry.kind),
            entry.message.as_ref().unwrap_or(&entry.kind),
        )
        .since(entry.since.0);
        listed.subject = entry.analyzer.map(|name| name.as_str().into());
        listed.accepted = entry.accepted;
        match problems.iter_mut().find(|found| found.is_same(&listed)) {
            Some(found) => (found.since, found.accepted) = (listed.since, listed.accepted),
            None => problems.push(listed),
        }
    }
    sort(&mut problems);
    problems
        .into_iter()
        .map(|problem| problem.on_node(&report.node_name))
        .collect()
}

/// Why a node gets no traffic, or only that of some interfaces.
pub fn outage_of(report: &TargetStatus) -> Option<Problem> {
    of_report(report)
        .into_iter()
        .find(|problem| problem.kind.area() == Area::Link && problem.degrades())
}

/// Fills the field `problems` of a new report. `own` has those that follow from no field, such as the result of the
/// [`crate::LinkMonitor`]. `accepted` has the kinds that the tap accepts.
pub fn list_problems(
    report: &mut TargetStatus,
    own: Vec<Problem>,
    accepted: &[String],
    tracker: &mut Tracker,
) {
    report.problems = None;
    let own = own.into_iter().map(|problem| problem.on_node(&report.node_name));
    let mut all = Vec::from_iter(own.chain(of_report(report)));
    accept(&mut all, accepted);
    let problems = tracker.update(all, report.heartbeat_time.0);
    let entry = |problem: &Problem| {
        Some(TargetProblem {
            kind: problem.kind.as_str().into(),
            analyzer: AnalyzerName::ALL
                .iter()
                .copied()
                .find(|name| problem.is_of_analyzer(*name)),
            message: (problem.kind.area() == Area::Link || problem.kind == Kind::PodNamesMissing)
                .then(|| trawl_api::clean(&problem.message, 256)),
            since: Time(Timestamp::from_second(problem.since?.as_second()).ok()?),
            accepted: problem.accepted,
        })
    };
    report.problems = Some(problems.iter().filter_map(entry).take(MAX_PROBLEMS).collect());
}
