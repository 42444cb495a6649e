//! Runs drills: orders the event from a sensor, follows it to its capture, and records the result on the policy.

use std::collections::HashSet;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use kube::runtime::events::EventType;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use trawl_api::names::{DRILL_ANNOTATION, DRILL_RESULT_ANNOTATION, WORKER_FIELD_MANAGER};
use trawl_api::{CaptureJob, CapturePolicy, ConditionType, HubbleDropTrigger, PolicyPhase, clean};
use trawl_events::drop_reason;
use trawl_events::event::Event;
use trawl_policy::drill::{self, DrillResult, Proof};
use trawl_policy::orders::{DrillReport, FlowSample, Order, for_sensors};
use trawl_policy::{Outcome, status};

use crate::Worker;
use crate::authenticate::SensorIdentity;
use crate::decisions::{Batch, submit};
use crate::leader::{Term, reason};

/// Each drill starts a pod and takes a reservation.
const MAX_RUNNING: usize = 4;

/// The flow that the sensor has found, or why the drill has failed.
type Progress = Result<FlowSample, String>;

pub struct RunningDrill {
    tap_uid: String,
    node: String,
    progress: mpsc::Sender<Progress>,
}

impl Worker {
    /// Passes on the report of the sensor that has the order.
    pub(crate) fn report_drill_sample(&self, sensor: &SensorIdentity, report: DrillReport) {
        if let Some(drill) = self.state.lock().drills.get(&report.id)
            && drill.tap_uid == sensor.tap.uid.as_str()
            && drill.node == sensor.node
        {
            let _ = drill.progress.try_send(report.sample);
        }
    }

    pub(crate) fn report_drill_outcome(&self, id: &str, outcome: Option<&Outcome>) {
        let problem = match outcome {
            Some(Outcome::Created(_) | Outcome::Duplicate { .. }) => return,
            Some(outcome) => format!("its event started no capture: {outcome}"),
            None => "the policy was changed, or another drill was requested".into(),
        };
        if let Some(drill) = self.state.lock().drills.get(id) {
            let _ = drill.progress.try_send(Err(problem));
        }
    }
}

/// Runs one drill at a time for each policy.
pub async fn run(term: &Term, batches: &mpsc::Sender<Batch>) {
    let (mut running, mut busy) = (FuturesUnordered::new(), HashSet::new());
    loop {
        let policies = term.worker.state.lock().policies.clone();
        for policy in policies {
            let pending = drill::pending(&policy);
            if (pending.is_some() || drill::is_due(&policy, Timestamp::now()))
                && busy.len() < MAX_RUNNING
                && busy.insert(policy.uid())
            {
                running.push(async move {
                    match pending {
                        Some(id) => run_and_record(term, batches, &policy, id).await,
                        None => annotate(term, &policy, DRILL_ANNOTATION, Timestamp::now().to_string()).await,
                    }
                    // Until the watch has brought the annotation.
                    sleep(term.worker.timing.drill_poll).await;
                    policy.uid()
                });
            }
        }
        tokio::select! {
            Some(uid) = running.next() => drop(busy.remove(&uid)),
            () = sleep(term.worker.timing.drill_poll) => {}
        }
    }
}

async fn run_and_record(term: &Term, batches: &mpsc::Sender<Batch>, policy: &Arc<CapturePolicy>, id: String) {
    let proof = prove(term, batches, policy, &id)
        .await
        .map_err(|problem| clean(&problem, 300));
    term.worker.state.lock().drills.remove(&id);
    term.worker.metrics.count_drill(proof.is_ok());
    match &proof {
        Ok(proof) => term.publish_event(
            policy.clone(),
            EventType::Normal,
            reason::DRILL_PASSED,
            format!("CaptureJob {} is verified", proof.capture),
        ),
        Err(problem) => term.publish_event(
            policy.clone(),
            EventType::Warning,
            reason::DRILL_FAILED,
            problem.clone(),
        ),
    }
    let result = DrillResult {
        policy_uid: policy.uid().unwrap_or_default(),
        id,
        finished_at: Timestamp::now(),
        problem: proof.clone().err(),
        last_proof: proof.ok().or_else(|| drill::last_result(policy)?.last_proof),
    };
    annotate(term, policy, DRILL_RESULT_ANNOTATION, json!(result).to_string()).await;
}

async fn prove(
    term: &Term,
    batches: &mpsc::Sender<Batch>,
    policy: &CapturePolicy,
    id: &str,
) -> Result<Proof, String> {
    let jobs = term.api::<CaptureJob>();
    let name = drill::job_name(id);
    let timeout = term.worker.timing.drill_timeout;
    let deadline = Instant::now() + timeout;
    let (report, mut progress) = mpsc::channel(4);
    let mut ordered = None;
    let mut step = "the sensor did not answer";
    while Instant::now() < deadline {
        match jobs.get_opt(&name).await {
            Ok(Some(job)) => match drill::result_of_job(&job) {
                Some(proof) => return proof,
                None => step = "its CaptureJob did not end",
            },
            // An earlier leader may have created the job.
            Ok(None) if ordered.is_none() => ordered = Some(order(&term.worker, policy, id, report.clone())?),
            Ok(None) => {}
            Err(error) => tracing::warn!(job = name, %error, "cannot read the job of a drill; retrying"),
        }
        let Ok(Some(sample)) = tokio::time::timeout(term.worker.timing.drill_poll, progress.recv()).await
        else {
            continue;
        };
        let sample = sample?;
        step = "the worker did not evaluate the drill's event";
        if let (Some(trigger), Some(node)) = (&policy.spec.trigger.hubble_drop, &ordered) {
            let event = dropped_flow(trigger, node, &sample)
                .ok_or("Trawl knows none of the policy's drop reasons")?;
            let _ = tokio::time::timeout_at(
                deadline,
                submit(
                    batches,
                    vec![Event {
                        drill: Some(id.into()),
                        ..event
                    }],
                ),
            )
            .await;
        }
    }
    Err(format!("timed out: {step} within {} s", timeout.as_secs()))
}

/// Orders the drill from the sensor that has seen the newest packet. Returns its node.
fn order(
    worker: &Worker,
    policy: &CapturePolicy,
    id: &str,
    progress: mpsc::Sender<Progress>,
) -> Result<String, String> {
    let mut state = worker.state.lock();
    let facts = state.facts(policy, Timestamp::now());
    // The event enters behind Suricata and Relay, so it would prove nothing while they fail.
    let status = status::derive(&facts);
    if !matches!(status.phase, Some(PolicyPhase::Armed | PolicyPhase::RateLimited)) {
        return Err(status
            .conditions
            .into_iter()
            .find(|condition| condition.type_ == ConditionType::Ready.as_str())
            .map(|ready| ready.message)
            .unwrap_or_default());
    }
    let targets = facts
        .tap
        .and_then(|tap| tap.status.as_ref())
        .into_iter()
        .flat_map(|status| &status.targets);
    let node = targets
        .max_by_key(|target| &target.last_packet_time)
        .ok_or("the NetworkTap has no sensor")?
        .node_name
        .clone();
    let tap_uid = status.resolved_tap_uid.unwrap_or_default();
    worker.orders.add(
        &tap_uid,
        &node,
        Order::Drill {
            id: id.into(),
            policy: Box::new(for_sensors(policy)),
        },
    );
    state.drills.insert(
        id.into(),
        RunningDrill {
            tap_uid,
            node: node.clone(),
            progress,
        },
    );
    Ok(node)
}

/// A drop that the trigger selects, through the decoder of Relay's responses.
fn dropped_flow(trigger: &HubbleDropTrigger, node: &str, sample: &FlowSample) -> Option<Event> {
    let reason = trigger
        .reasons
        .iter()
        .find_map(|name| drop_reason::number(name))?;
    let namespace = trigger.source_namespaces.first().map_or("", String::as_str);
    trawl_hubble::flow::decode(
        &trawl_hubble::flow::encode(node, sample.time, &sample.flow, reason, namespace),
        Timestamp::now(),
    )
}

/// Sets an annotation. After a failure the next round retries.
async fn annotate(term: &Term, policy: &CapturePolicy, annotation: &str, value: String) {
    let params = PatchParams {
        field_manager: Some(WORKER_FIELD_MANAGER.into()),
        ..PatchParams::default()
    };
    let patch = Patch::Merge(json!({"metadata": {"uid": policy.uid(), "annotations": {annotation: value}}}));
    if let Err(error) = term
        .api::<CapturePolicy>()
        .patch(&policy.name_any(), &params, &patch)
        .await
    {
        tracing::warn!(policy = policy.name_any(), annotation, %error, "cannot annotate the policy; retrying");
        sleep(term.worker.timing.drill_retry).await;
    }
}
