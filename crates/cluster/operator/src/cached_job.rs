//! The cached form of a CaptureJob: only the fields that show whether anything is to be done.
//!
//! It bounds the memory and saves the requests for captures that only wait for their deadline. Decisions are based on the
//! object itself, which is read again.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use kube::Resource;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use trawl_api::conditions::{ConditionType, Reason};
use trawl_api::names::{CAPTURE_UID_ANNOTATION, LEGAL_HOLD_ANNOTATION, TEMPORARY_ANNOTATION};
use trawl_api::{CaptureJob, GoDuration, JobPhase, LegalHold, adopted_uid, limits};
use trawl_lifecycle::timing::Timing;

/// A CaptureJob stays in the cache for so long after its end, because its notification may still be due.
const NOTIFIED_WITHIN: Duration = Duration::from_secs(25 * 3600);

/// The cached fields of a CaptureJob.
#[derive(Clone, Debug, Deserialize, Resource)]
#[resource(inherit = CaptureJob)]
pub struct CachedJob {
    #[serde(deserialize_with = "minimal_metadata")]
    pub metadata: ObjectMeta,
    spec: CachedSpec,
    #[serde(default)]
    status: CachedStatus,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CachedSpec {
    tap_ref: TapRef,
    policy_ref: Option<IgnoredAny>,
    retention: Option<GoDuration>,
}

#[derive(Clone, Debug, Deserialize)]
struct TapRef {
    name: Box<str>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CachedStatus {
    phase: Option<JobPhase>,
    observed_generation: Option<i64>,
    retention_deadline: Option<Time>,
    completed_at: Option<Time>,
    artifact: Option<IgnoredAny>,
    /// The reason of `RetentionEnforced`, if that condition is True.
    #[serde(default, rename = "conditions", deserialize_with = "enforced_reason")]
    enforced_reason: Option<Reason>,
}

/// Drops labels, managed fields, and all annotations that no decision needs.
fn minimal_metadata<'de, D: Deserializer<'de>>(from: D) -> Result<ObjectMeta, D::Error> {
    let whole = ObjectMeta::deserialize(from)?;
    let adopts = adopted_uid(&whole).is_some();
    let is_needed = |name: &str| {
        [LEGAL_HOLD_ANNOTATION, TEMPORARY_ANNOTATION].contains(&name)
            || adopts && name == CAPTURE_UID_ANNOTATION
    };
    let annotations = whole
        .annotations
        .into_iter()
        .flatten()
        .filter(|(name, _)| is_needed(name));
    Ok(ObjectMeta {
        annotations: Some(annotations.collect()),
        name: whole.name,
        namespace: whole.namespace,
        uid: whole.uid,
        resource_version: whole.resource_version,
        generation: whole.generation,
        creation_timestamp: whole.creation_timestamp,
        deletion_timestamp: whole.deletion_timestamp,
        ..ObjectMeta::default()
    })
}

fn enforced_reason<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Reason>, D::Error> {
    #[derive(Deserialize)]
    struct Condition {
        #[serde(rename = "type")]
        type_: String,
        status: String,
        reason: String,
    }
    let all = Vec::<Condition>::deserialize(from)?;
    let found = all
        .iter()
        .find(|c| c.type_ == ConditionType::RetentionEnforced.as_str());
    Ok(found
        .filter(|c| c.status == "True")
        .and_then(|c| Reason::from_wire(&c.reason)))
}

impl CachedJob {
    /// Whether this CaptureJob has ended and only its retention remains to be enforced.
    pub fn is_settled(&self) -> bool {
        self.has_ended()
            && self.metadata.deletion_timestamp.is_none()
            && self.status.observed_generation == self.metadata.generation
    }

    /// Whether it is Completed, Failed or Expired.
    pub fn has_ended(&self) -> bool {
        self.status.phase.is_some_and(JobPhase::is_terminal)
    }

    /// Whether it has not ended and depends on this tap.
    pub fn depends_on(&self, tap: &str) -> bool {
        self.tap() == tap && !self.has_ended()
    }

    /// When it has ended.
    pub fn completed_at(&self) -> Option<Timestamp> {
        self.status.completed_at.as_ref().map(|time| time.0)
    }

    /// Whether it belongs to the drill of a policy.
    pub fn is_drill(&self) -> bool {
        let name = self.metadata.name.as_deref().unwrap_or_default();
        self.spec.policy_ref.is_some() && name.starts_with(&trawl_policy::drill::job_name(""))
    }

    /// See [`trawl_api::is_temporary`].
    pub fn is_temporary(&self) -> bool {
        self.spec.policy_ref.is_none()
            && trawl_api::is_temporary(&self.metadata, self.spec.retention.as_ref())
    }

    /// Name of its tap.
    pub fn tap(&self) -> &str {
        &self.spec.tap_ref.name
    }

    /// Whether it adopts the capture of an earlier CaptureJob.
    pub fn adopts(&self) -> bool {
        adopted_uid(&self.metadata).is_some()
    }

    /// The UID that its capture is stored under, if there is one.
    pub fn capture_uid(&self) -> &str {
        trawl_api::capture_uid(&self.metadata)
    }

    /// Whether nothing is left to do until it changes: it ended long ago, and has no stored capture.
    pub fn is_dormant(&self, now: Timestamp, timing: &Timing) -> bool {
        self.is_settled()
            && !self.may_have_objects(now, timing)
            && self
                .completed_at()
                .is_some_and(|ended| ended < now - NOTIFIED_WITHIN)
    }

    /// When its retention and its legal hold are over.
    pub fn expiry(&self) -> Option<Timestamp> {
        let retention = self
            .spec
            .retention
            .as_ref()
            .map_or(limits::RETENTION.max, GoDuration::get);
        let held_until = LegalHold::of(&self.metadata).map(|hold| hold.until);
        trawl_lifecycle::retention::deadline(self.completed_at()?, retention, held_until)
    }

    /// The deadline in the status, unless it is outdated: a legal hold changes it without a new generation.
    fn current_deadline(&self) -> Option<Timestamp> {
        self.expiry()
            .filter(|wanted| self.status.retention_deadline == Some(Time(*wanted)))
    }

    /// See [`trawl_api::CaptureJobStatus::has_stored_file`].
    pub fn has_stored_file(&self) -> bool {
        self.status.artifact.is_some() || self.status.retention_deadline.is_some()
    }

    /// What to do at `now` about the retention of a settled CaptureJob.
    pub fn retention(&self, now: Timestamp, timing: &Timing) -> RetentionStep {
        let over = self.status.phase == Some(JobPhase::Expired)
            || self.status.enforced_reason == Some(Reason::Expired);
        if !self.has_stored_file() || over {
            return RetentionStep::Done;
        }
        let left = self.current_deadline().and_then(|deadline| {
            let left = Duration::try_from(deadline.duration_since(now)).ok()?;
            (!left.is_zero()).then_some(left)
        });
        match (left, self.status.enforced_reason) {
            (Some(left), Some(Reason::RetentionEnforced)) => {
                RetentionStep::Wait(left.min(timing.clock_check))
            }
            _ => RetentionStep::Reconcile,
        }
    }

    /// Whether this CaptureJob may have stored objects at `now`: it runs, keeps an artifact, or ended so recently that an
    /// upload may still be running.
    pub fn may_have_objects(&self, now: Timestamp, timing: &Timing) -> bool {
        if !self.has_ended() || self.metadata.deletion_timestamp.is_some() {
            return true;
        }
        if self.retention(now, timing) != RetentionStep::Done {
            return true;
        }
        let ended = self.status.completed_at.as_ref();
        let age = ended.and_then(|at| Duration::try_from(now.duration_since(at.0)).ok());
        age.is_none_or(|age| age < timing.sweep_grace)
    }
}

/// The next step of the retention of one CaptureJob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetentionStep {
    /// No artifact is stored.
    Done,
    /// Wait for the deadline.
    Wait(Duration),
    /// Read the CaptureJob and decide.
    Reconcile,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn job(status: serde_json::Value) -> CachedJob {
        let object = json!({"apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
            "metadata": {"name": "a", "namespace": "ns", "uid": "u", "resourceVersion": "7", "generation": 2,
                "labels": {"x": "y"}, "managedFields": [{"manager": "m", "fieldsV1": {"f:spec": {}}}]},
            "spec": {"tapRef": {"name": "mirror"}, "filter": "tcp", "duration": "1s", "retention": "100s"}, "status": status});
        serde_json::from_value(object).expect("a cached job")
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn kept(condition: [&str; 2], deadline: i64) -> CachedJob {
        job(
            json!({"phase": "Completed", "observedGeneration": 2, "artifact": {"key": "k"},
            "completedAt": at(0), "retentionDeadline": at(deadline),
            "conditions": [{"type": "RetentionEnforced", "status": condition[0], "reason": condition[1]}]}),
        )
    }

    #[test]
    fn cached_job_has_no_managed_fields_and_no_labels() {
        let cached = job(json!({"phase": "Pending"}));
        assert_eq!(
            (cached.metadata.managed_fields, cached.metadata.labels),
            (None, None)
        );
        assert_eq!(cached.metadata.uid.as_deref(), Some("u"));
    }

    #[test]
    fn job_is_settled_when_it_ended_and_its_spec_was_observed() {
        assert!(!job(json!({"phase": "Capturing", "observedGeneration": 2})).is_settled());
        assert!(!job(json!({"phase": "Completed", "observedGeneration": 1})).is_settled());
        assert!(job(json!({"phase": "Failed", "observedGeneration": 2})).is_settled());
        assert!(job(json!({})).depends_on("mirror") && !job(json!({})).depends_on("other"));
    }

    #[test]
    fn retention_waits_without_requests_until_the_deadline() {
        let timing = Timing::default();
        let waits = |cached: &CachedJob, second| cached.retention(at(second), &timing);
        let good = kept(["True", "RetentionEnforced"], 100);
        assert_eq!(waits(&good, 99), RetentionStep::Wait(Duration::from_secs(1)));
        assert_eq!(waits(&good, 100), RetentionStep::Reconcile);
        assert_eq!(
            waits(&kept(["Unknown", "Pending"], 100), 99),
            RetentionStep::Reconcile
        );
        assert_eq!(waits(&kept(["True", "Expired"], 100), 200), RetentionStep::Done);
        assert_eq!(
            waits(&job(json!({"phase": "Failed", "observedGeneration": 2})), 0),
            RetentionStep::Done
        );
    }

    #[test]
    fn job_leaves_the_cache_a_day_after_its_end_unless_it_has_a_capture() {
        let is_dormant = |cached: &CachedJob| {
            [86_400, 100_000].map(|second| cached.is_dormant(at(second), &Timing::default()))
        };
        assert_eq!(is_dormant(&kept(["True", "Expired"], 100)), [false, true]);
        assert_eq!(
            is_dormant(&kept(["False", "RetentionFailed"], 100)),
            [false, false]
        );
        assert_eq!(
            is_dormant(&job(
                json!({"phase": "Failed", "observedGeneration": 2, "completedAt": at(0)})
            )),
            [false, true]
        );
        assert_eq!(
            is_dormant(&job(json!({"phase": "Pending", "observedGeneration": 2}))),
            [false, false]
        );
    }

    #[test]
    fn only_long_ended_captures_without_artifact_have_no_objects() {
        let timing = Timing::default();
        let grace = i64::try_from(timing.sweep_grace.as_secs()).unwrap();
        let may = |cached: &CachedJob, second| cached.may_have_objects(at(second), &timing);
        let failed = job(json!({"phase": "Failed", "completedAt": at(0)}));
        assert!(may(&failed, grace - 1) && !may(&failed, grace));
        assert!(may(&job(json!({"phase": "Storing"})), 10 * grace));
        assert!(may(&kept(["False", "RetentionFailed"], 100), 10 * grace));
        assert!(!may(&kept(["True", "Expired"], 100), 10 * grace));
    }
}
