//! Faults during retention. `completedAt` is set back in the status, so that the deadline passes at once.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use kube::api::{Patch, PatchParams};
use serde_json::json;
use trawl_api::{CaptureJob, JobPhase};
use trawl_testbed::interpose::{Action, Verdict};
use trawl_testbed::objects;

use crate::installation::Installation;
use crate::points::Point;
use crate::run::{Subject, ended, kill, kill_stalled};
use crate::table::{Component, Expiry, MANY};

const SOON: Duration = Duration::from_secs(90);

pub async fn inject(installation: &Installation, expiry: Expiry, target: &Subject) -> Result<String> {
    let job = ended(installation, target).await?.context("the job is gone")?;
    if objects::phase(&job) != Some(JobPhase::Completed) {
        bail!("it never was complete");
    }
    let proof = match expiry {
        Expiry::Plain => {
            age(installation, target, 61).await?;
            "completed 61 minutes ago, kept for 60".into()
        }
        Expiry::Shortened => {
            retain(installation, target, "3h").await?;
            age(installation, target, 61).await?;
            let later = deadline_moves(installation, target, &job).await?;
            retain(installation, target, "1h").await?;
            later
        }
        Expiry::KilledAt(Point(exchange, side)) => {
            let rule_in_force =
                installation.add_rule(&exchange, &target.name, &target.uid, Action::Stall(side), MANY)?;
            age(installation, target, 61).await?;
            let killed = kill_stalled(installation, Component::Operator, target, &rule_in_force).await?;
            format!("{killed}; {} stalled {side:?}", exchange.method)
        }
        Expiry::Interfered(exchange, action) => {
            let rule_in_force =
                installation.add_rule(&exchange, &target.name, &target.uid, action, u64::MAX)?;
            age(installation, target, 61).await?;
            let reached = rule_in_force.rule.reached(SOON).await;
            let terminated = match reached {
                Ok(()) => wait_for_retention_failure(installation, target).await,
                Err(error) => Err(error),
            };
            rule_in_force.remove(Verdict::Go);
            terminated?;
            // Its next attempt is due in an hour; a new operator does not know of the first.
            kill(installation, Component::Operator, target).await?;
            format!(
                "{} of {} {}: {action:?}",
                rule_in_force.rule.hits(),
                exchange.method,
                exchange.path
            )
        }
    };
    objects::wait_for_job(
        &installation.cluster.client,
        &target.name,
        "expired",
        SOON,
        |job| objects::phase(job) == Some(JobPhase::Expired),
    )
    .await?;
    Ok(proof)
}

/// Sets `completedAt` and the deadline back.
async fn age(installation: &Installation, target: &Subject, minutes: i64) -> Result<()> {
    let api = objects::jobs(&installation.cluster.client);
    let status = api.get(&target.name).await?.status.context("no status")?;
    let back = |time: Option<k8s_openapi::apimachinery::pkg::apis::meta::v1::Time>| {
        time.map(|t| (t.0 - jiff::SignedDuration::from_mins(minutes)).to_string())
    };
    let patch = json!({"status": {
        "completedAt": back(status.completed_at), "retentionDeadline": back(status.retention_deadline),
    }});
    api.patch_status(&target.name, &PatchParams::default(), &Patch::Merge(patch))
        .await?;
    Ok(())
}

async fn retain(installation: &Installation, target: &Subject, retention: &str) -> Result<()> {
    let patch = json!({"spec": {"retention": retention}});
    let api = objects::jobs(&installation.administrator);
    api.patch(&target.name, &PatchParams::default(), &Patch::Merge(patch))
        .await?;
    Ok(())
}

/// Waits until the deadline is later than that of `before`.
async fn deadline_moves(
    installation: &Installation,
    target: &Subject,
    before: &CaptureJob,
) -> Result<String> {
    let deadline = |job: &CaptureJob| Some(job.status.as_ref()?.retention_deadline.as_ref()?.0);
    let was = deadline(before);
    let job = objects::wait_for_job(
        &installation.cluster.client,
        &target.name,
        "a later deadline",
        SOON,
        |job| deadline(job) > was,
    )
    .await?;
    if objects::phase(&job) != Some(JobPhase::Completed) {
        bail!("it expired before its deadline");
    }
    Ok("kept for 3 h, the deadline moved; 61 minutes passed; kept for 1 h".into())
}

/// Waits for the condition RetentionFailed; the artifact must not be downloadable.
async fn wait_for_retention_failure(installation: &Installation, target: &Subject) -> Result<()> {
    objects::wait_for_job(
        &installation.cluster.client,
        &target.name,
        "RetentionFailed",
        SOON,
        |job| {
            objects::condition(job, "RetentionEnforced")
                .is_some_and(|c| c.status == "False" && c.reason == "RetentionFailed")
                && objects::condition(job, "Downloadable").is_some_and(|c| c.status == "False")
                && objects::phase(job) == Some(JobPhase::Completed)
        },
    )
    .await
    .map(drop)
}
