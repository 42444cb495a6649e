//! Drills: a marked event that proves a policy from its source to a verified file. Request, schedule and result are
//! annotations of the policy.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
pub use trawl_api::drill::{DrillResult, Proof, last_result};
use trawl_api::limits::{DRILL_INTERVAL, MIN_SIZE};
use trawl_api::names::{DRILL_ANNOTATION, DRILL_EVERY_ANNOTATION};
use trawl_api::{ByteSize, CaptureJob, CaptureJobSpec, CapturePolicy, GoDuration, JobPhase};

use super::job::sha256;

/// A drill fails when its capture is not verified by then.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// The name marks the job of a drill, because it cannot be changed.
const JOB_PREFIX: &str = "drill-";

fn annotation<'a>(policy: &'a CapturePolicy, name: &str) -> Option<&'a String> {
    policy.metadata.annotations.as_ref()?.get(name)
}

/// Whether the last drill passed with the current spec and tap.
pub fn is_proved(policy: &CapturePolicy) -> bool {
    let passed = last_result(policy).filter(|result| result.problem.is_none());
    passed
        .and_then(|result| result.last_proof)
        .is_some_and(|proof| proof.is_current(policy))
}

/// The id of the drill that has no result yet.
pub fn pending(policy: &CapturePolicy) -> Option<String> {
    let request = annotation(policy, DRILL_ANNOTATION)?;
    let id = sha256(&format!("{} {request}", policy.metadata.uid.as_ref()?))[..16].to_owned();
    last_result(policy).is_none_or(|last| last.id != id).then_some(id)
}

/// Whether the schedule of an armed policy asks for a drill.
pub fn is_due(policy: &CapturePolicy, now: Timestamp) -> bool {
    let Some(Ok(every)) = annotation(policy, DRILL_EVERY_ANNOTATION).map(|text| GoDuration::parse(text))
    else {
        return false;
    };
    let every = every.get().clamp(DRILL_INTERVAL.min, DRILL_INTERVAL.max);
    policy.spec.armed
        && pending(policy).is_none()
        && last_result(policy).is_none_or(|last| last.finished_at <= now - every)
}

pub fn job_name(id: &str) -> String {
    format!("{JOB_PREFIX}{id}")
}

pub fn is_drill(job: &CaptureJob) -> bool {
    job.spec.policy_ref.is_some()
        && job
            .metadata
            .name
            .as_ref()
            .is_some_and(|name| name.starts_with(JOB_PREFIX))
}

/// The job of a drill: the policy's filter with the smallest bounds.
pub(super) fn job(id: &str, real: CaptureJobSpec) -> CaptureJob {
    let duration = |text| GoDuration::parse(text).expect("a valid literal");
    let spec = CaptureJobSpec {
        duration: duration("1s"),
        pre_trigger: Some(duration("0s")),
        other_flows_pre_trigger: None,
        // Headers prove the path, and the flow has done nothing to have its content stored.
        snaplen: 128,
        max_size: ByteSize::from_bytes(MIN_SIZE),
        retention: Some(duration("1h")),
        deduplication_key: Some(format!("sha256:{}", sha256(id))),
        ..real
    };
    CaptureJob::new(&job_name(id), spec)
}

/// What the job of a drill proves; `None` while it runs.
pub fn result_of_job(job: &CaptureJob) -> Option<Result<Proof, String>> {
    let (status, capture) = (job.status.as_ref()?, job.metadata.name.clone()?);
    let Some(policy) = &job.spec.policy_ref else {
        return Some(Err(format!("a manual CaptureJob has the name {capture}")));
    };
    Some(match (status.phase?, status.packet_count, &status.failure) {
        (JobPhase::Pending | JobPhase::Capturing | JobPhase::Storing, ..) => return None,
        (_, _, Some(failure)) => Err(format!(
            "CaptureJob {capture} failed: {}: {}",
            failure.reason, failure.message
        )),
        (_, Some(packets @ 1..), _) => Ok(Proof {
            at: status.completed_at.as_ref()?.0,
            generation: policy.generation,
            capture,
            packets,
            tap_uid: status.resolved_tap_uid.clone(),
        }),
        _ => Err(format!(
            "CaptureJob {capture} contains no packet; check the length of the tap's history"
        )),
    })
}

/// When the policy was last proved, and why a later drill failed.
pub fn describe(policy: &CapturePolicy) -> String {
    let result = last_result(policy);
    let proved = match result.as_ref().and_then(|result| result.last_proof.as_ref()) {
        Some(proof) if proof.is_current(policy) => {
            format!("last proved by a drill at {:.0}", proof.at)
        }
        Some(proof) => format!(
            "last proved by a drill at {:.0}, before its spec or its tap was changed",
            proof.at
        ),
        None => "never proved by a drill".into(),
    };
    match result {
        Some(DrillResult {
            problem: Some(problem),
            finished_at,
            ..
        }) => format!("{proved}; the drill of {finished_at:.0} failed: {problem}"),
        _ => proved,
    }
}
