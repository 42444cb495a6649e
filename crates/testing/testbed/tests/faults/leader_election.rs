//! Two operators, of which the leader is killed or stopped.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use trawl_testbed::node;
use trawl_testbed::objects::{NAMESPACE, wait_until};

use crate::installation::Installation;
use crate::run::{Subject, capturing};
use crate::table::LeaderFault;

const OPERATOR: &str = "trawl-operator";
const SOON: Duration = Duration::from_secs(120);

/// Scales the operator and waits until all replicas are ready.
pub async fn scale(installation: &Installation, replicas: usize) -> Result<()> {
    let api: Api<Deployment> = Api::namespaced(installation.cluster.client.clone(), NAMESPACE);
    let patch = json!({"spec": {"replicas": replicas}});
    api.patch(OPERATOR, &PatchParams::default(), &Patch::Merge(patch))
        .await?;
    wait_until(
        "operators at work",
        SOON,
        async || {
            let ready = api.get(OPERATOR).await?.status.and_then(|s| s.ready_replicas);
            Ok((installation.pods(OPERATOR, "").len(), ready))
        },
        |(running, ready)| *running == replicas && *ready == i32::try_from(replicas).ok(),
    )
    .await
    .map(drop)
}

pub async fn inject(installation: &Installation, fault: LeaderFault, target: &Subject) -> Result<String> {
    capturing(installation, target).await?;
    let before = holder(installation).await?;
    let leader = process_of(installation, &before)?;
    node::signal(
        leader,
        if fault == LeaderFault::Killed {
            "KILL"
        } else {
            "STOP"
        },
    )?;
    if fault == LeaderFault::Killed {
        // The restarted container may lead again under the same name.
        wait_until(
            "the leader is dead",
            SOON,
            async || Ok(node::state(leader)),
            Option::is_none,
        )
        .await?;
        return Ok(format!(
            "leader {before}, pid {leader}, gone; {} leads",
            holder(installation).await?
        ));
    }
    let LeaderFault::Stopped(seconds) = fault else {
        bail!("it is stopped")
    };
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let stopped = node::state(leader);
    let after = holder(installation).await;
    if stopped.is_some() {
        node::signal(leader, "CONT")?;
    }
    let after = after?;
    if after == before {
        bail!("{before} still holds the lease after {seconds} s in state {stopped:?}");
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    let last = holder(installation).await?;
    if last != after {
        bail!("the stopped leader took the lease back: {before}, {after}, {last}");
    }
    Ok(format!(
        "lease went from {before} to {after} while pid {leader} was stopped"
    ))
}

async fn holder(installation: &Installation) -> Result<String> {
    let api: Api<Lease> = Api::namespaced(installation.cluster.client.clone(), NAMESPACE);
    let spec = api.get(OPERATOR).await?.spec.context("a Lease without spec")?;
    spec.holder_identity.context("no holder of the lease")
}

/// The operator whose pod, and so whose host, has this name.
fn process_of(installation: &Installation, host: &str) -> Result<u32> {
    let named = |pid: u32| {
        std::fs::read(format!("/proc/{pid}/environ")).is_ok_and(|all| {
            all.split(|b| *b == 0)
                .any(|v| v == format!("HOSTNAME={host}").as_bytes())
        })
    };
    let all = installation.pods(OPERATOR, "");
    let found = all.iter().find(|p| named(p.pid));
    Ok(found.with_context(|| format!("no operator of pod {host}"))?.pid)
}
