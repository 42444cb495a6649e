//! `trawlctl policy drill`: requests a drill, and follows it to its result.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use trawl_api::names::{DRILL_ANNOTATION, DRILL_EVERY_ANNOTATION};
use trawl_api::{CaptureJob, CapturePolicy, ConditionType, Reason};
use trawl_policy::drill::{self, DrillResult};

use super::FIELD_MANAGER;
use crate::admission::retrying;
use crate::cli::{ClusterArgs, DrillArgs};
use crate::connect::{Connected, api_failure, connect};
use crate::tap::mute;
use crate::{Failure, output, resource};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Time for the worker to begin, and to record the result.
const GRACE: Duration = Duration::from_secs(30);

pub async fn run(cluster_args: &ClusterArgs, args: &DrillArgs) -> Result<(), Failure> {
    let cluster = connect(cluster_args).await?;
    let name = &args.name;
    let policy = request(&cluster, args).await?;
    let Some(id) = drill::pending(&policy).filter(|_| !args.no_schedule) else {
        return output::line(&format!("policy {name} has no scheduled drills"));
    };
    eprintln!(
        "drill requested; waiting for the worker, and for a flow on tap {}",
        policy.spec.tap_ref.name
    );
    let (jobs, job_name) = (
        Api::<CaptureJob>::namespaced(cluster.client.clone(), &cluster.namespace),
        drill::job_name(&id),
    );
    let (began, mut shown) = (Instant::now(), None);
    while began.elapsed() < drill::TIMEOUT + GRACE {
        tokio::time::sleep(POLL_INTERVAL).await;
        // Progress only: a drill needs no right on captures.
        let phase = jobs.get(&job_name).await.ok().and_then(|job| job.status?.phase);
        if let Some(phase) = phase.filter(|phase| shown.replace(*phase) != Some(*phase)) {
            eprintln!("capture {job_name}: {phase}");
        }
        let policy: CapturePolicy = resource::get(&cluster, name).await?;
        if let Some(result) = drill::last_result(&policy).filter(|result| result.id == id) {
            report(args, result)?;
            // The drill passes a category that no rule has, and an hourly limit that is reached.
            let types = [ConditionType::Accepted, ConditionType::WithinRateLimit].map(ConditionType::as_str);
            for caveat in policy
                .conditions()
                .iter()
                .filter(|c| types.contains(&c.type_.as_str()) && !c.message.is_empty())
            {
                eprintln!("warning: {}", caveat.message);
            }
            warn_of_silenced_rules(&cluster, &policy).await;
            return Ok(());
        }
        if let Some(stale) = policy
            .conditions()
            .iter()
            .find(|c| c.reason == Reason::WorkerStale.as_str())
        {
            return Err(Failure::new(&stale.message).hint("the drill runs when the worker is back"));
        }
    }
    Err(
        Failure::new("timed out: the event worker has not finished the drill").hint(format!(
            "see trawlctl policy describe {name}, and trawlctl doctor"
        )),
    )
}

/// The alert of a drill does not come from Suricata, so it also passes for a rule that cannot fire.
async fn warn_of_silenced_rules(cluster: &Connected, policy: &CapturePolicy) {
    if let Some(trigger) = &policy.spec.trigger.suricata_alert
        && let Ok(tap) = resource::get(cluster, &policy.spec.tap_ref.name).await
    {
        output::warn(mute::status::of_rules(&tap, &trigger.rule_ids, Timestamp::now()));
    }
}

/// Sets the annotations by an update. Joins a drill that is under way.
async fn request(cluster: &Connected, args: &DrillArgs) -> Result<CapturePolicy, Failure> {
    let params = PostParams {
        field_manager: Some(FIELD_MANAGER.into()),
        dry_run: false,
    };
    let (
        Connected {
            client, namespace, ..
        },
        name,
    ) = (cluster, &args.name);
    loop {
        let mut policy: CapturePolicy = resource::get(cluster, name).await?;
        if args.no_schedule {
            policy.annotations_mut().remove(DRILL_EVERY_ANNOTATION);
        } else if !policy.spec.armed {
            return Err(Failure::new(format!("policy \"{name}\" is not armed"))
                .hint(format!("trawlctl policy arm {name}")));
        } else if drill::pending(&policy).is_none() {
            policy
                .annotations_mut()
                .insert(DRILL_ANNOTATION.into(), Timestamp::now().to_string());
        }
        policy.annotations_mut().extend(
            args.every
                .iter()
                .map(|every| (DRILL_EVERY_ANNOTATION.into(), every.to_string())),
        );
        let policies = Api::namespaced(client.clone(), namespace);
        match retrying(async || policies.replace(name, &params, &policy).await).await {
            // The worker has written the status meanwhile.
            Err(kube::Error::Api(status)) if status.code == 409 => tokio::time::sleep(POLL_INTERVAL).await,
            result => {
                return result.map_err(|error| {
                    api_failure(&format!("policy \"{name}\" was not updated"), namespace, &error)
                });
            }
        }
    }
}

fn report(args: &DrillArgs, result: DrillResult) -> Result<(), Failure> {
    let name = &args.name;
    let Some(proof) = result.last_proof.filter(|_| result.problem.is_none()) else {
        let problem = result.problem.unwrap_or_default();
        return Err(
            Failure::new(format!("the drill of policy \"{name}\" failed: {problem}"))
                .hint(format!("see trawlctl policy describe {name}")),
        );
    };
    let schedule = args
        .every
        .as_ref()
        .map(|every| format!("; the next drill is in {every}"))
        .unwrap_or_default();
    output::line(&format!(
        "policy {name} passed the drill: capture {} is verified (packets: {}), and expires in 1h{schedule}",
        proof.capture, proof.packets
    ))
}
