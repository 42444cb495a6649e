//! Reads taps, policies and captures, and checks for captures that are stuck or past their retention.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{CaptureJob, CapturePolicy, ConditionType, JobPhase, NetworkTap, Reason};
use trawl_lifecycle::retention::is_postponed;
use trawl_lifecycle::timing::Timing;

use super::CheckContext;
use super::check::{Check, names};
use super::coverage::{POLICIES, TAPS, check_policies, check_taps};
use super::stored_captures::CaptureReach;
use super::versions;
use crate::{Platform, resource};

const CAPTURES: &str = "captures";
const RETENTION: &str = "retention";
/// These captures are blocked, and have no legal hold. The name stays, because scripts select checks by it.
const LEDGER: &str = "held captures";
/// The operator deletes within minutes of the deadline.
const LATE: Duration = Duration::from_secs(15 * 60);

/// All taps, policies and captures.
pub async fn check_all(context: &CheckContext, platform: Platform, has_engine: Option<bool>) -> Vec<Check> {
    let now = Timestamp::now();
    let mut checks = match resource::all::<NetworkTap>(&context.client, &context.namespace).await {
        Ok(taps) => {
            let mut checks = check_taps(&taps, platform, has_engine, now);
            checks.extend(versions::check(&taps, platform, now));
            checks
        }
        Err(error) => vec![Check::of_error(TAPS, "the taps", &error)],
    };
    checks.push(
        match resource::all::<CapturePolicy>(&context.client, &context.namespace).await {
            Ok(policies) => check_policies(&policies, platform),
            Err(error) => Check::of_error(POLICIES, "the policies", &error),
        },
    );
    // Keeps only the jobs that a check reports: 10,000 whole ones take 200 MB.
    let (mut suspects, mut total, mut reach) = (Vec::new(), 0, CaptureReach::default());
    let visit = |job: CaptureJob| {
        total += 1;
        reach.add(&job, now);
        if is_stuck(&job, now) || is_kept_late(&job, LATE, now) || waits_for_ledger(&job) {
            suspects.push(job);
        }
    };
    match resource::for_each(&context.client, &context.namespace, visit).await {
        Ok(()) => {
            checks.push(check_stuck(&suspects, total, reach.describe(now), platform, now));
            checks.push(check_retention(&suspects, platform, now));
            // One machine has no audit ledger.
            checks.extend(platform.is_cluster().then(|| check_ledger(&suspects)));
        }
        Err(error) => checks.push(Check::of_error(CAPTURES, "the captures", &error)),
    }
    checks
}

fn check_stuck(
    jobs: &[CaptureJob],
    total: usize,
    reach: Option<String>,
    platform: Platform,
    now: Timestamp,
) -> Check {
    let late: Vec<String> = jobs
        .iter()
        .filter(|job| is_stuck(job, now))
        .map(ResourceExt::name_any)
        .collect();
    if late.is_empty() {
        let reach = reach.map(|reach| format!("; {reach}")).unwrap_or_default();
        return Check::ok(CAPTURES, format!("none of {total} is stuck{reach}"));
    }
    Check::fail(
        CAPTURES,
        format!("should have ended, or been deleted, long ago: {}", names(&late)),
        match platform {
            Platform::Cluster => {
                "see what they wait for: trawlctl capture describe NAME; is the operator ready?"
            }
            Platform::Machine => {
                "see what they wait for: trawlctl capture describe NAME, and the log of the sensor"
            }
        },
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
        && status.has_stored_file()
        && deadline.is_some_and(|deadline| is_past(deadline.0, limit, now))
}

fn check_retention(jobs: &[CaptureJob], platform: Platform, now: Timestamp) -> Check {
    let (postponed, jobs): (Vec<_>, Vec<_>) = jobs
        .iter()
        .partition(|job| job.status.as_ref().is_some_and(is_postponed));
    let past = |limit: Duration| -> Vec<String> {
        let late = jobs.iter().copied().filter(|job| is_kept_late(job, limit, now));
        late.map(ResourceExt::name_any).collect()
    };
    let advice = match platform {
        Platform::Cluster => {
            "see the condition RetentionEnforced: trawlctl capture describe NAME; check that the operator may delete objects in the \
                  bucket, and that they have no object lock"
        }
        Platform::Machine => {
            "read the log of the sensor, and check the clock and that the sensor may delete files in its output directory"
        }
    };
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
    if !postponed.is_empty() {
        let postponed = names(&Vec::from_iter(postponed.into_iter().map(ResourceExt::name_any)));
        return Check::warn(
            RETENTION,
            format!("deletion is postponed after a clock jump or downtime: {postponed}"),
            match platform {
                Platform::Cluster => {
                    "check the operator's clock; if it is right, wait, or delete the ConfigMap trawl-clock"
                }
                Platform::Machine => "check the clock of this machine; if the clock is right, wait",
            },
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
                check_stuck(&[job(created, status.clone())], 1, None, Platform::Cluster, now).outcome,
                expected,
                "{created} {status}"
            );
        }
        let mut going = job("2026-03-01T00:00:00Z", json!({"phase": "Failed"}));
        going.metadata.deletion_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(
            "2026-03-02T11:00:00Z".parse().expect("time"),
        ));
        assert_eq!(
            check_stuck(&[going], 1, None, Platform::Cluster, now).outcome,
            Outcome::Fail
        );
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
                check_retention(&[job(NOW, status)], Platform::Cluster, now).outcome,
                expected,
                "{phase} {deadline}"
            );
        }
        // What a failed capture left is gone, and nothing else says so.
        let gone = json!({"phase": "Failed", "retentionDeadline": "2026-03-01T11:40:00Z",
            "artifact": {"profile": "main", "key": "k", "verifiedAt": NOW},
            "conditions": [{"type": "RetentionEnforced", "status": "True", "reason": "Expired", "message": "",
                            "lastTransitionTime": NOW}]});
        assert_eq!(
            check_retention(&[job(NOW, gone)], Platform::Cluster, now).outcome,
            Outcome::Ok
        );
        let unverified = json!({"phase": "Failed", "retentionDeadline": "2026-03-01T11:40:00Z"});
        assert_eq!(
            check_retention(&[job(NOW, unverified)], Platform::Cluster, now).outcome,
            Outcome::Fail
        );
        let nothing = json!({"phase": "Failed"});
        assert_eq!(
            check_retention(&[job(NOW, nothing)], Platform::Cluster, now).outcome,
            Outcome::Ok
        );
    }

    #[test]
    fn a_capture_that_waits_for_the_ledger_is_seen() {
        let waits = json!({"phase": "Storing", "conditions": [{"type": "Accepted", "status": "False",
            "reason": "AuditUnavailable", "message": "", "lastTransitionTime": NOW}]});
        assert_eq!(check_ledger(&[job(NOW, waits)]).outcome, Outcome::Fail);
        assert_eq!(check_ledger(&[job(NOW, json!({}))]).outcome, Outcome::Ok);
    }

    #[test]
    fn retention_names_a_clock_jump_and_still_finds_failures() {
        let jobs = [("Unknown", "Pending"), ("False", "RetentionFailed")].map(|(status, reason)| {
            let status = json!({"phase": "Completed", "retentionDeadline": "2026-02-28T00:00:00Z",
                "artifact": {"profile": "main", "key": "k", "verifiedAt": NOW},
                "conditions": [{"type": "RetentionEnforced", "status": status, "reason": reason,
                                "message": "", "lastTransitionTime": NOW}]});
            job(NOW, status)
        });
        let now = NOW.parse().expect("time");
        let check = check_retention(&jobs[..1], Platform::Cluster, now);
        assert_eq!(check.outcome, Outcome::Warn);
        assert!(format!("{check:?}").contains("postponed"));
        assert_eq!(
            check_retention(&jobs, Platform::Cluster, now).outcome,
            Outcome::Fail
        );
    }
}
