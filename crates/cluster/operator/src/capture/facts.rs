//! The facts that follow from what was read for one CaptureJob.

use k8s_openapi::api::core::v1::{ContainerState, Pod};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::core::{Selector, SelectorExt};
use trawl_api::names::CAPTURE_JOB_FINALIZER;
use trawl_api::{CaptureJobStatus, FailureReason, LegalHold, RunnerResult, adopted_uid};
use trawl_lifecycle::capture::{
    ArtifactFact, CaptureFacts, CleanupFact, JobFact, NodeFact, ObjectsFact, RunnerFact, TapFact, TapView,
    Transition,
};

use super::gather::ObservedCapture;
use super::job::RUNNER;
use crate::context::Context;
use crate::dependents::is_owned_by;
use crate::pod::{SENSOR_KEY, waiting_reason};

/// Facts that earlier rounds of the same reconciliation have established.
#[derive(Debug, Default)]
pub(super) struct EarlierFacts {
    pub artifact: ArtifactFact,
    /// The runner's result that the artifact was compared with.
    pub compared_with: Option<RunnerResult>,
    pub objects: ObjectsFact,
    /// The last transition in the audit ledger.
    pub recorded: Option<Transition>,
}

impl EarlierFacts {
    /// The artifact must be verified again after the runner has reported another result.
    fn artifact(&self, status: &CaptureJobStatus) -> ArtifactFact {
        if self.compared_with == status.runner_result {
            self.artifact.clone()
        } else {
            ArtifactFact::NotChecked
        }
    }
}

impl ObservedCapture {
    /// The facts for a decision now.
    pub fn facts<'a>(&'a self, ctx: &'a Context, earlier: &EarlierFacts) -> CaptureFacts<'a> {
        let (meta, now) = (&self.job.metadata, (ctx.now)());
        CaptureFacts {
            generation: self.generation(),
            created_at: meta.creation_timestamp.as_ref().map_or(now, |t| t.0),
            namespace_ok: meta.namespace.as_deref() == Some(&ctx.config.namespace),
            deleting: meta.deletion_timestamp.is_some(),
            finalizer: self.job.finalizers().iter().any(|f| f == CAPTURE_JOB_FINALIZER),
            adopts: adopted_uid(meta).is_some(),
            // The stored capture is kept then, and a hold would only block the deletion of everything else.
            legal_hold: LegalHold::of(meta).filter(|_| !self.is_uninstalling),
            spec: &self.job.spec,
            status: &self.status,
            job_name: &self.job_name,
            tap: self.tap(ctx),
            node: self.node(),
            store_node: ctx.store_node.as_deref(),
            job: self.job_fact(ctx, now),
            newest_work: self.newest_work(),
            runner: runner(&self.pods),
            artifact: earlier.artifact(&self.status),
            cleanup: CleanupFact {
                job: self.batch.as_ref().is_some_and(|b| is_owned_by(b, &self.uid)),
                pods: self.pods.iter().any(|pod| !is_lost(ctx, pod, now)),
                objects: earlier.objects,
            },
            recorded: earlier.recorded,
            now,
            timing: ctx.timing,
        }
    }

    fn tap(&self, ctx: &Context) -> TapFact<'_> {
        let Some(tap) = &self.tap else {
            return TapFact::Missing;
        };
        let (uid, node) = (
            tap.metadata.uid.as_deref().unwrap_or_default(),
            self.job.spec.target_node.as_ref(),
        );
        let report = self
            .tap_status
            .targets
            .iter()
            .find(|report| Some(&report.node_name) == node);
        TapFact::Found(TapView {
            uid,
            clock_skew: report
                .map(|report| ctx.sensor_clock_skew(uid, report))
                .unwrap_or_default(),
            generation: tap.metadata.generation.unwrap_or(0),
            deleting: tap.metadata.deletion_timestamp.is_some(),
            type_: tap.spec.type_,
            status: &self.tap_status,
        })
    }

    fn node(&self) -> NodeFact {
        let Some(node) = &self.node else {
            return NodeFact::Absent;
        };
        if !crate::pod::is_node_ready(node) {
            return NodeFact::NotReady;
        }
        // An export waits for no sensor, so only the label keeps its pod and credentials off other nodes.
        if self.job.spec.is_from_archive()
            && node.labels().get(SENSOR_KEY).is_none_or(|value| value != "true")
        {
            return NodeFact::NotSelected;
        }
        let selector = self
            .tap
            .as_ref()
            .and_then(|t| t.spec.source())
            .map(|s| s.node_selector.clone());
        match selector.map(Selector::try_from) {
            Some(Ok(selector)) if !selector.matches(node.labels()) => NodeFact::NotSelected,
            _ => NodeFact::Eligible,
        }
    }

    fn newest_work(&self) -> Option<Timestamp> {
        let job = self.batch.as_ref().filter(|b| is_owned_by(*b, &self.uid));
        let pods = self.pods.iter().filter_map(ResourceExt::creation_timestamp);
        let created = pods.chain(job.and_then(ResourceExt::creation_timestamp));
        created.map(|time| time.0).max()
    }

    /// Whether the runner has stored its capture, as far as its result or exit code shows.
    pub fn upload_expected(&self, ctx: &Context) -> bool {
        match &self.status.runner_result {
            None if adopted_uid(&self.job.metadata).is_some() => true,
            Some(result) => result.sha256.is_some() && result.reason != Some(FailureReason::UploadFailed),
            None => {
                matches!(runner(&self.pods), RunnerFact::Exited { code: 0, .. })
                    || self.job_fact(ctx, (ctx.now)()) == JobFact::Succeeded
            }
        }
    }

    fn job_fact(&self, ctx: &Context, now: Timestamp) -> JobFact {
        let Some(batch) = &self.batch else {
            return JobFact::Absent;
        };
        if !is_owned_by(batch, &self.uid) {
            return JobFact::Foreign;
        }
        let conditions = batch
            .status
            .as_ref()
            .and_then(|s| s.conditions.as_deref())
            .unwrap_or_default();
        let condition = |type_: &str| conditions.iter().find(|c| c.type_ == type_ && c.status == "True");
        // Kubernetes sets `Failed` only after the last pod has terminated, which never happens on a node that is down.
        let failing =
            || condition("FailureTarget").filter(|_| self.pods.iter().all(|p| is_lost(ctx, p, now)));
        if let Some(failed) = condition("Failed").or_else(failing) {
            return JobFact::Failed {
                reason: failed.reason.clone().unwrap_or_default(),
                message: failed.message.clone().unwrap_or_default(),
            };
        }
        if condition("Complete").is_some() {
            JobFact::Succeeded
        } else {
            JobFact::Active
        }
    }
}

/// Whether a pod is still terminating long after its grace period, because its node does not respond.
fn is_lost(ctx: &Context, pod: &Pod, now: Timestamp) -> bool {
    let grace = SignedDuration::try_from(ctx.timing.terminating_pod_grace).unwrap_or(SignedDuration::MAX);
    let deadline = pod.metadata.deletion_timestamp.as_ref();
    deadline.is_some_and(|deadline| now.duration_since(deadline.0) >= grace)
}

/// State of the runner that has succeeded, or else of the newest. Kubernetes can repeat a pod that has succeeded.
fn runner(pods: &[Pod]) -> RunnerFact {
    pods.iter()
        .map(|pod| (runner_of(pod), pod.creation_timestamp()))
        .max_by_key(|(runner, created)| {
            (
                matches!(runner, RunnerFact::Exited { code: 0, .. }),
                created.clone(),
            )
        })
        .map_or(RunnerFact::Unknown, |(runner, _)| runner)
}

fn runner_of(pod: &Pod) -> RunnerFact {
    let Some(status) = &pod.status else {
        return RunnerFact::Unknown;
    };
    let containers = status.container_statuses.as_deref().unwrap_or_default();
    match containers
        .iter()
        .find(|c| c.name == RUNNER)
        .and_then(|c| c.state.as_ref())
    {
        Some(ContainerState {
            terminated: Some(t), ..
        }) => RunnerFact::Exited {
            code: t.exit_code,
            reason: t.reason.clone(),
        },
        Some(ContainerState { running: Some(_), .. }) => RunnerFact::Running,
        _ => RunnerFact::Waiting(waiting_reason(pod)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ended_pod(minute: u8, code: i32) -> Pod {
        let container = json!({"name": RUNNER, "state": {"terminated": {"exitCode": code}}});
        let metadata = json!({"creationTimestamp": format!("2026-01-01T00:0{minute}:00Z")});
        serde_json::from_value(json!({"metadata": metadata, "status": {"containerStatuses": [container]}}))
            .unwrap()
    }

    #[test]
    fn repeated_pod_does_not_hide_the_one_that_succeeded() {
        for (first, second, code) in [(0, 13, 0), (137, 13, 13), (137, 0, 0)] {
            let pods = [ended_pod(2, second), ended_pod(1, first)];
            assert_eq!(runner(&pods), RunnerFact::Exited { code, reason: None });
        }
    }
}
