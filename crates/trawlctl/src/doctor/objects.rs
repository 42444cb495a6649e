//! Checks taps without reports, armed policies that do not capture, and captures that are stuck or past their retention.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{
    CaptureJob, CapturePolicy, ConditionType, JobPhase, NetworkTap, PolicyPhase, Reason, TapPhase,
};
use trawl_lifecycle::timing::Timing;
use trawl_policy::drill;

use super::CheckContext;
use super::check::Check;
use crate::policy::{current_phase, is_archive_warning, warnings};
use crate::{resource, tap};

const TAPS: &str = "taps";
const POLICIES: &str = "policies";
const CAPTURES: &str = "captures";
const RETENTION: &str = "retention";
/// These captures are blocked, and have no legal hold. The name stays, because scripts select checks by it.
const LEDGER: &str = "held captures";
/// The operator deletes within minutes of the deadline.
const LATE: Duration = Duration::from_secs(15 * 60);
/// Names in one line.
const MAX_NAMES: usize = 5;

/// All taps, policies and captures.
pub async fn check_all(context: &CheckContext) -> Vec<Check> {
    let now = Timestamp::now();
    let mut checks = match resource::all::<NetworkTap>(&context.client, &context.namespace).await {
        Ok(taps) => [
            Some(check_taps(&taps, now)),
            super::history::check(&taps, now),
            super::archive::check(&taps, now),
            super::search::check(&taps, super::search::has_engine(context).await, now),
        ]
        .into_iter()
        .flatten()
        .collect(),
        Err(error) => vec![Check::of_error(TAPS, "the taps", &error)],
    };
    checks.push(
        match resource::all::<CapturePolicy>(&context.client, &context.namespace).await {
            Ok(policies) => check_policies(&policies),
            Err(error) => Check::of_error(POLICIES, "the policies", &error),
        },
    );
    // Keeps only the jobs that a check reports: 10,000 whole ones take 200 MB.
    let (mut suspects, mut total) = (Vec::new(), 0);
    let visit = |job: CaptureJob| {
        total += 1;
        if is_stuck(&job, now) || is_kept_late(&job, LATE, now) || waits_for_ledger(&job) {
            suspects.push(job);
        }
    };
    match resource::for_each(&context.client, &context.namespace, "", visit).await {
        Ok(()) => checks.extend([
            check_stuck(&suspects, total, now),
            check_retention(&suspects, now),
            check_ledger(&suspects),
        ]),
        Err(error) => checks.push(Check::of_error(CAPTURES, "the captures", &error)),
    }
    checks
}

fn check_policies(policies: &[CapturePolicy]) -> Check {
    let armed = || policies.iter().filter(|policy| policy.spec.armed);
    let works = |policy: &CapturePolicy| {
        matches!(
            current_phase(policy),
            Some(PolicyPhase::Armed | PolicyPhase::RateLimited)
        ) && drill::last_result(policy).is_none_or(|result| result.problem.is_none())
    };
    let failing: Vec<_> = armed()
        .filter(|policy| !works(policy))
        .map(ResourceExt::name_any)
        .collect();
    let warned = armed().filter_map(|policy| {
        // A limit is often reached, and must not hide a failing archive.
        let warning = warnings(policy)
            .min_by_key(|warning| !(is_archive_warning(warning) && warning.status == "False"))?;
        let message = trawl_api::clean(&warning.message, 512);
        Some(format!("{}: {message}", policy.name_any()))
    });
    let failed = (!failing.is_empty()).then(|| {
        format!(
            "armed, but not ready or failed in the last drill: {}",
            names(&failing)
        )
    });
    let found = Vec::from_iter(failed.into_iter().chain(warned));
    if found.is_empty() {
        return Check::ok(
            POLICIES,
            format!("{} of {} armed", armed().count(), policies.len()),
        );
    }
    Check::warn(
        POLICIES,
        found.join("; "),
        "see why: trawlctl policy describe NAME",
    )
}

fn check_taps(taps: &[NetworkTap], now: Timestamp) -> Check {
    if taps.is_empty() {
        let advice = "nothing is watched yet: deploy/samples has taps to begin with";
        return Check::warn(TAPS, "there are none", advice);
    }
    let advice = "see what they report: trawlctl tap describe NAME";
    let silent: Vec<String> = taps
        .iter()
        .filter(|tap| !tap::stale_targets(tap, now).is_empty())
        .map(ResourceExt::name_any)
        .collect();
    if !silent.is_empty() {
        let found = format!("no fresh report from a node of {}", names(&silent));
        return Check::fail(TAPS, found, advice);
    }
    let phase = |tap: &NetworkTap| tap.status.as_ref().and_then(|status| status.phase);
    let of = |wanted: &dyn Fn(Option<TapPhase>) -> bool| -> Vec<String> {
        let found = taps.iter().filter(|tap| wanted(phase(tap)));
        found.map(ResourceExt::name_any).collect()
    };
    let broken = of(&|phase| phase == Some(TapPhase::Error));
    if !broken.is_empty() {
        return Check::fail(TAPS, format!("cannot work: {}", names(&broken)), advice);
    }
    let waiting = of(&|phase| phase != Some(TapPhase::Active));
    if !waiting.is_empty() {
        return Check::warn(TAPS, format!("not Active: {}", names(&waiting)), advice);
    }
    for tap in taps {
        let mut analyzers = tap
            .status
            .iter()
            .flat_map(|s| &s.targets)
            .flat_map(|t| &t.analyzers);
        if let Some((analyzer, reason)) = analyzers.find_map(|a| Some((a.name, a.reason.as_ref()?))) {
            let found = format!(
                "{analyzer} of {}: {}",
                tap.name_any(),
                trawl_api::clean(reason, 256)
            );
            return Check::warn(TAPS, found, advice);
        }
    }
    Check::ok(TAPS, format!("all {} are Active, with fresh reports", taps.len()))
}

fn check_stuck(jobs: &[CaptureJob], total: usize, now: Timestamp) -> Check {
    let late: Vec<String> = jobs
        .iter()
        .filter(|job| is_stuck(job, now))
        .map(ResourceExt::name_any)
        .collect();
    if late.is_empty() {
        return Check::ok(CAPTURES, format!("none of {total} is stuck"));
    }
    Check::fail(
        CAPTURES,
        format!("should have ended, or been deleted, long ago: {}", names(&late)),
        "see what they wait for: trawlctl capture describe NAME; is the operator ready?",
    )
}

fn is_stuck(job: &CaptureJob, now: Timestamp) -> bool {
    // The sum of the deadlines of the operator.
    let slack = Timing::default().capture_overhead;
    if let Some(deleted) = &job.metadata.deletion_timestamp {
        return is_past(deleted.0, slack, now);
    }
    let phase = job.status.as_ref().and_then(|status| status.phase);
    let runs = !phase.is_some_and(JobPhase::is_terminal);
    let allowed = job.spec.duration.get() + slack;
    runs && job
        .creation_timestamp()
        .is_some_and(|created| is_past(created.0, allowed, now))
}

/// Whether `then` is more than `by` ago.
fn is_past(then: Timestamp, by: Duration, now: Timestamp) -> bool {
    Duration::try_from(now.duration_since(then)).is_ok_and(|ago| ago > by)
}

/// Whether the artifact is still stored `limit` after its deadline.
fn is_kept_late(job: &CaptureJob, limit: Duration, now: Timestamp) -> bool {
    let Some(status) = &job.status else {
        return false;
    };
    // A failed capture may have a partial artifact; the status names an artifact after its deletion, too.
    let ended = matches!(status.phase, Some(JobPhase::Completed | JobPhase::Failed));
    let gone = status.conditions.iter().any(|c| {
        c.type_ == ConditionType::RetentionEnforced.as_str() && c.reason == Reason::Expired.as_str()
    });
    let deadline = status.retention_deadline.as_ref();
    ended
        && !gone
        && status.artifact.is_some()
        && deadline.is_some_and(|deadline| is_past(deadline.0, limit, now))
}

fn check_retention(jobs: &[CaptureJob], now: Timestamp) -> Check {
    let past = |limit: Duration| -> Vec<String> {
        let late = jobs.iter().filter(|job| is_kept_late(job, limit, now));
        late.map(ResourceExt::name_any).collect()
    };
    let advice = "see the condition RetentionEnforced: trawlctl capture describe NAME; check that the operator may delete objects in the \
                  bucket, and that they have no object lock";
    let overdue = past(Timing::default().retention_overdue);
    let late = past(LATE);
    if !overdue.is_empty() {
        let found = format!("kept a day or more past their deadline: {}", names(&overdue));
        return Check::fail(RETENTION, found, advice);
    }
    if !late.is_empty() {
        return Check::warn(
            RETENTION,
            format!("kept past their deadline: {}", names(&late)),
            advice,
        );
    }
    Check::ok(RETENTION, "no capture is kept past its deadline")
}

fn waits_for_ledger(job: &CaptureJob) -> bool {
    let mut conditions = job.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|c| c.reason == Reason::AuditUnavailable.as_str())
}

/// Finds captures that wait for the audit ledger, which only the operator can reach.
fn check_ledger(jobs: &[CaptureJob]) -> Check {
    let blocked: Vec<String> = jobs
        .iter()
        .filter(|job| waits_for_ledger(job))
        .map(ResourceExt::name_any)
        .collect();
    if blocked.is_empty() {
        return Check::ok(LEDGER, "none waits for the audit ledger");
    }
    Check::fail(
        LEDGER,
        format!(
            "the audit ledger is unavailable, and these wait for it: {}",
            names(&blocked)
        ),
        "see the operator's log; check that the ledger's volume has free space, or that its bucket is reachable with the credential in the \
         Secret trawl-ledger-operator",
    )
}

fn names(all: &[String]) -> String {
    let mut text = all.iter().take(MAX_NAMES).cloned().collect::<Vec<_>>().join(", ");
    if all.len() > MAX_NAMES {
        text.push_str(&format!(" and {} more", all.len() - MAX_NAMES));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::doctor::check::Outcome;

    const NOW: &str = "2026-03-02T12:00:00Z";

    fn job(created: &str, status: Value) -> CaptureJob {
        serde_json::from_value(json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
            "metadata": {"name": "j", "creationTimestamp": created},
            "spec": {"tapRef": {"name": "t"}, "duration": "10m", "maxSize": "1Mi"}, "status": status,
        }))
        .expect("job")
    }

    #[test]
    fn capture_is_stuck_after_its_duration_and_all_deadlines() {
        let now: Timestamp = NOW.parse().expect("time");
        for (created, status, expected) in [
            // Ten minutes of its own, and the 26 that the operator waits beside them.
            ("2026-03-02T11:25:00Z", json!({"phase": "Capturing"}), Outcome::Ok),
            (
                "2026-03-02T11:23:00Z",
                json!({"phase": "Capturing"}),
                Outcome::Fail,
            ),
            ("2026-03-02T11:23:00Z", json!({}), Outcome::Fail),
            ("2026-03-01T00:00:00Z", json!({"phase": "Completed"}), Outcome::Ok),
            ("2026-03-01T00:00:00Z", json!({"phase": "Failed"}), Outcome::Ok),
        ] {
            assert_eq!(
                check_stuck(&[job(created, status.clone())], 1, now).outcome,
                expected,
                "{created} {status}"
            );
        }
        let mut going = job("2026-03-01T00:00:00Z", json!({"phase": "Failed"}));
        going.metadata.deletion_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(
            "2026-03-02T11:00:00Z".parse().expect("time"),
        ));
        assert_eq!(check_stuck(&[going], 1, now).outcome, Outcome::Fail);
    }

    #[test]
    fn retention_warns_after_15_minutes_and_fails_after_a_day() {
        let now: Timestamp = NOW.parse().expect("time");
        for (phase, deadline, expected) in [
            ("Completed", "2026-03-02T11:50:00Z", Outcome::Ok),
            ("Completed", "2026-03-02T11:40:00Z", Outcome::Warn),
            ("Completed", "2026-03-01T11:40:00Z", Outcome::Fail),
            ("Failed", "2026-03-01T11:40:00Z", Outcome::Fail),
            ("Expired", "2026-02-01T00:00:00Z", Outcome::Ok),
        ] {
            let artifact = json!({"profile": "main", "key": "k", "verifiedAt": NOW});
            let status = json!({"phase": phase, "retentionDeadline": deadline, "artifact": artifact});
            assert_eq!(
                check_retention(&[job(NOW, status)], now).outcome,
                expected,
                "{phase} {deadline}"
            );
        }
        // What a failed capture left is gone, and nothing else says so.
        let gone = json!({"phase": "Failed", "retentionDeadline": "2026-03-01T11:40:00Z",
            "artifact": {"profile": "main", "key": "k", "verifiedAt": NOW},
            "conditions": [{"type": "RetentionEnforced", "status": "True", "reason": "Expired", "message": "",
                            "lastTransitionTime": NOW}]});
        assert_eq!(check_retention(&[job(NOW, gone)], now).outcome, Outcome::Ok);
        let nothing = json!({"phase": "Failed", "retentionDeadline": "2026-03-01T11:40:00Z"});
        assert_eq!(check_retention(&[job(NOW, nothing)], now).outcome, Outcome::Ok);
    }

    #[test]
    fn tap_without_reports_fails_and_inactive_tap_warns() {
        let tap = |phase: &str, heartbeat: &str| -> NetworkTap {
            serde_json::from_value(json!({
                "apiVersion": "trawl.cloud/v1alpha1", "kind": "NetworkTap", "metadata": {"name": "t"},
                "spec": {"type": "MirrorInterface", "analyzers": {"suricata": {"enabled": true}}},
                "status": {"phase": phase, "targets": [{"nodeName": "n", "interface": "i", "reporterInstance": "r",
                    "packetsObserved": 0, "heartbeatTime": heartbeat, "duplication": "Unknown", "rejectedRecords": 0}]},
            }))
            .expect("tap")
        };
        let (fresh, old, now) = (
            "2026-03-02T11:59:50Z",
            "2026-03-02T11:58:00Z",
            NOW.parse().expect("time"),
        );
        for (phase, heartbeat, expected) in [
            ("Active", fresh, Outcome::Ok),
            ("Active", old, Outcome::Fail),
            ("Pending", fresh, Outcome::Warn),
            ("Degraded", fresh, Outcome::Warn),
            ("Error", fresh, Outcome::Fail),
        ] {
            assert_eq!(
                check_taps(&[tap(phase, heartbeat)], now).outcome,
                expected,
                "{phase} {heartbeat}"
            );
        }
        assert_eq!(check_taps(&[], now).outcome, Outcome::Warn);
    }

    #[test]
    fn a_capture_that_waits_for_the_ledger_is_seen() {
        let waits = json!({"phase": "Storing", "conditions": [{"type": "Accepted", "status": "False",
            "reason": "AuditUnavailable", "message": "", "lastTransitionTime": NOW}]});
        assert_eq!(check_ledger(&[job(NOW, waits)]).outcome, Outcome::Fail);
        assert_eq!(check_ledger(&[job(NOW, json!({}))]).outcome, Outcome::Ok);
    }

    #[test]
    fn many_names_are_counted_and_not_listed() {
        let all: Vec<String> = (0..8).map(|n| format!("j{n}")).collect();
        assert_eq!(names(&all), "j0, j1, j2, j3, j4 and 3 more");
    }

    #[test]
    fn every_policy_at_a_limit_is_a_warning() {
        let check = check_policies(&crate::policy::tests::limited_policies());
        assert_eq!(check.outcome, Outcome::Warn);
        assert_eq!(check.found.matches("<limit> is reached").count(), 2);
    }
}
