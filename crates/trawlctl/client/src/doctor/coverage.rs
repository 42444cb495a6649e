//! Shows the problems of taps and policies, each in the check of its area.

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{CapturePolicy, NetworkTap};
use trawl_coverage::{Area, Problem, Severity, of_policy, of_tap};

use super::check::Check;
use super::{archive, history, search};
use crate::Platform;

pub const TAPS: &str = "taps";
pub const POLICIES: &str = "policies";
/// Every kind of problem is shown, with this many of its taps or policies.
const MAX_OF_A_KIND: usize = 5;
const MAX_LINE_BYTES: usize = 440;

pub fn check_taps(
    taps: &[NetworkTap],
    platform: Platform,
    has_engine: Option<bool>,
    now: Timestamp,
) -> Vec<Check> {
    let of_one = |tap: &NetworkTap| {
        Vec::from_iter(
            of_tap(tap, now)
                .into_iter()
                .map(|problem| (tap.name_any(), problem)),
        )
    };
    let problems = Vec::from_iter(taps.iter().flat_map(of_one));
    let watching = match taps.len() {
        0 => Check::warn(
            TAPS,
            "there are none",
            "nothing is watched yet: deploy/samples has taps to begin with",
        ),
        count => Check::ok(TAPS, format!("all {count} are Active, with fresh reports")),
    };
    let without_problems = [
        (TAPS, Some(watching)),
        (history::NAME, history::summary(taps, now)),
        (archive::NAME, archive::summary(taps, now)),
        (search::NAME, search::summary(taps, platform, has_engine, now)),
    ];
    let check = |(name, summary)| {
        let own = problems
            .iter()
            .filter(|(_, problem)| check_name(problem.kind.area()) == name);
        let lines = own.map(|(tap, problem)| (format!("{tap}: {problem}"), problem));
        of_problems(name, "tap", lines.collect(), platform).or(summary)
    };
    without_problems.into_iter().filter_map(check).collect()
}

pub fn check_policies(policies: &[CapturePolicy], platform: Platform) -> Check {
    let problems = Vec::from_iter(policies.iter().flat_map(of_policy));
    let lines = problems.iter().map(|problem| (problem.to_string(), problem));
    let armed = policies.iter().filter(|policy| policy.spec.armed).count();
    of_problems(POLICIES, "policy", lines.collect(), platform)
        .unwrap_or_else(|| Check::ok(POLICIES, format!("{armed} of {} armed", policies.len())))
}

fn check_name(area: Area) -> &'static str {
    match area {
        Area::History => history::NAME,
        Area::Archive => archive::NAME,
        Area::Search => search::NAME,
        _ => TAPS,
    }
}

/// `None` without a problem.
fn of_problems(
    name: &'static str,
    noun: &str,
    mut lines: Vec<(String, &Problem)>,
    platform: Platform,
) -> Option<Check> {
    lines.sort_by_key(|(_, problem)| problem.rank());
    let (_, worst) = lines.first()?;
    let mut parts = Vec::new();
    for same in lines.chunk_by(|(_, a), (_, b)| a.kind == b.kind) {
        let (shown, others) = same.split_at(same.len().min(MAX_OF_A_KIND));
        parts.extend(
            shown
                .iter()
                .map(|(line, _)| trawl_text::clean(line, MAX_LINE_BYTES)),
        );
        parts.extend(
            others
                .first()
                .map(|(_, problem)| format!("{} in {} places in all", problem.kind, same.len())),
        );
    }
    let advice = format!("{}; see trawlctl {noun} describe NAME", platform.advice(worst));
    Some(match worst.severity() {
        Severity::Blind => Check::fail(name, parts.join("; "), advice),
        Severity::Degraded | Severity::Warning => Check::warn(name, parts.join("; "), advice),
        Severity::Accepted => Check::ok(name, format!("accepted: {}", parts.join("; "))),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::doctor::Outcome;
    use trawl_testbed::reports::{ago, tap};

    #[test]
    fn warnings_of_many_taps_do_not_hide_a_blind_one() {
        let doubled = json!({"kind": "FramesDoubled", "since": ago(60)});
        let mut taps = vec![tap(json!({"problems": [doubled]})); 20];
        taps.push(tap(json!({"heartbeatTime": ago(91)})));
        let check = &check_taps(&taps, Platform::Cluster, None, ago(0))[0];
        assert_eq!(check.outcome, Outcome::Fail);
        assert!(
            check.found.contains("NoReport since")
                && check.found.ends_with("FramesDoubled in 20 places in all"),
            "{check:?}"
        );
        assert_eq!(
            check_taps(&[], Platform::Cluster, None, ago(0))[0].outcome,
            Outcome::Warn
        );
    }

    #[test]
    fn no_kind_of_problem_is_only_counted() {
        let kinds = ["FramesDoubled", "LinkDown", "PacketLoss"];
        let problems =
            kinds.map(|kind| json!({"kind": kind, "since": ago(60), "message": format!("about {kind}")}));
        let check = &check_taps(
            &[tap(json!({"problems": problems}))],
            Platform::Cluster,
            None,
            ago(0),
        )[0];
        assert!(
            kinds
                .iter()
                .all(|kind| check.found.contains(&format!("about {kind}"))),
            "{check:?}"
        );
    }

    #[test]
    fn every_policy_at_a_limit_is_a_warning() {
        let check = check_policies(&trawl_testbed::reports::limited_policies(), Platform::Cluster);
        assert_eq!(check.outcome, Outcome::Warn);
        assert_eq!(check.found.matches("<limit> is reached").count(), 2);
    }
}
