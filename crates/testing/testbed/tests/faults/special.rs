//! Faults that need steps of their own.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde_json::json;
use trawl_fixtures::wait::Wait;
use trawl_testbed::interpose::{Action, Side, Verdict};
use trawl_testbed::objects::{NAMESPACE, wait_until};

use crate::installation::{ActiveRule, Installation};
use crate::invariants;
use crate::points::{Exchange, JOB_MADE, MANIFEST_READ};
use crate::run::{Subject, capturing, ended, kill};
use crate::table::{Component, Fault, Row, Special};

/// The exchange at which the fault is injected, if any.
pub fn exchange(special: Special) -> Option<(Exchange, Action, u64)> {
    match special {
        Special::ForeignJob => Some((JOB_MADE, Action::Stall(Side::Before), 1)),
        Special::Vanished | Special::Tampered => Some((MANIFEST_READ, Action::Stall(Side::Before), 1)),
        Special::RepeatedPod => Some((MANIFEST_READ, Action::Refuse(503), u64::MAX)),
        Special::FullDisk | Special::NodeGone => None,
    }
}

pub async fn inject(
    installation: &Installation,
    special: Special,
    target: &Subject,
    early_rule: Option<ActiveRule>,
) -> Result<String> {
    match special {
        Special::ForeignJob | Special::RepeatedPod | Special::Vanished | Special::Tampered => {
            let rule_in_force = match (early_rule, exchange(special)) {
                (Some(rule_in_force), _) => rule_in_force,
                (None, Some((exchange, action, limit))) => {
                    installation.add_rule(&exchange, &target.name, &target.uid, action, limit)?
                }
                (None, None) => bail!("nothing to stall"),
            };
            let done = match rule_in_force.rule.reached(Duration::from_secs(90)).await {
                Ok(()) => meanwhile(installation, special, target).await,
                Err(error) => Err(error),
            };
            rule_in_force.remove(Verdict::Go);
            done
        }
        Special::FullDisk => full_disk(installation, target).await,
        Special::NodeGone => {
            capturing(installation, target).await?;
            wait_for_running_pod(installation, target).await?;
            let proof = kill(installation, Component::Node, target).await?;
            let dead = installation.pods("trawl-runner", &target.uid).is_empty();
            if !dead {
                bail!("the runner outlived its node");
            }
            installation.forget_socket();
            installation.repair(Component::Node).await?;
            installation.load_images().await?;
            Ok(format!("{proof}, and with it every process of the node"))
        }
    }
}

/// Waits until the kubelet has reported that the pod runs. Before that, a kubelet that loses its containers starts the pod anew.
async fn wait_for_running_pod(installation: &Installation, target: &Subject) -> Result<()> {
    let pods: Api<Pod> = Api::namespaced(installation.cluster.client.clone(), NAMESPACE);
    let running = ListParams::default()
        .labels(&format!("batch.kubernetes.io/job-name={}", job_name(target)))
        .fields("status.phase=Running");
    let count = async || Ok(pods.list(&running).await?.items.len());
    wait_until(
        "the kubelet reports the pod",
        Duration::from_secs(20),
        count,
        |count| *count > 0,
    )
    .await?;
    Ok(())
}

async fn meanwhile(installation: &Installation, special: Special, target: &Subject) -> Result<String> {
    let folder = invariants::folder(installation, &target.uid);
    match special {
        Special::RepeatedPod => repeat_pod(installation, target).await,
        Special::Vanished => {
            for name in ["capture.pcapng", "manifest.json"] {
                std::fs::remove_file(folder.join(name)).with_context(|| format!("{name} was not stored"))?;
            }
            Ok("both files removed from the server's disk".into())
        }
        Special::Tampered => {
            let file = folder.join("capture.pcapng");
            let mut bytes = std::fs::read(&file)?;
            let middle = bytes.len() / 2;
            bytes[middle] ^= 0xff;
            std::fs::write(&file, bytes)?;
            Ok(format!("byte {middle} of the stored file changed"))
        }
        _ => {
            let job: Job = serde_json::from_value(json!({
                "apiVersion": "batch/v1", "kind": "Job",
                "metadata": {"name": job_name(target), "namespace": NAMESPACE},
                "spec": {"suspend": true, "template": {"spec": {"restartPolicy": "Never",
                    "containers": [{"name": "x", "image": "localhost/none"}]}}},
            }))?;
            let made = batch_jobs(installation)
                .create(&PostParams::default(), &job)
                .await?;
            Ok(format!(
                "Job {} created by another client first",
                made.metadata.uid.unwrap_or_default()
            ))
        }
    }
}

/// Runs a copy of the capture's pod to its end. With its `controller-uid` labels, the Job controller would remove it.
async fn repeat_pod(installation: &Installation, target: &Subject) -> Result<String> {
    let job = batch_jobs(installation).get(&job_name(target)).await?;
    let owner = job.owner_ref(&());
    let template = job.spec.context("the Job has no spec")?.template;
    let mut pod = Pod {
        metadata: template.metadata.unwrap_or_default(),
        spec: template.spec,
        status: None,
    };
    let name = format!("{}-again", job_name(target));
    pod.metadata.name = Some(name.clone());
    pod.labels_mut().retain(|key, _| !key.ends_with("controller-uid"));
    pod.owner_references_mut().extend(owner);
    let pods: Api<Pod> = Api::namespaced(installation.cluster.client.clone(), NAMESPACE);
    pods.create(&PostParams::default(), &pod).await?;
    let status = async || Ok(pods.get(&name).await?.status.unwrap_or_default());
    let status = wait_until(
        "the second pod ends",
        Duration::from_secs(120),
        status,
        |status| matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")),
    )
    .await?;
    let mut containers = status.container_statuses.into_iter().flatten();
    let runner = containers.find_map(|container| container.state?.terminated);
    let code = runner.context("the second runner never started")?.exit_code;
    Ok(format!("a second runner exited with {code}"))
}

fn batch_jobs(installation: &Installation) -> Api<Job> {
    Api::namespaced(installation.cluster.client.clone(), NAMESPACE)
}

fn job_name(target: &Subject) -> String {
    format!("trawl-capture-{}", target.uid)
}

/// Mounts a file system of 64 KiB over the work volume of the pod before the runner starts.
async fn full_disk(installation: &Installation, target: &Subject) -> Result<String> {
    let inside = work_volume(installation, target, Duration::from_secs(60)).await?;
    in_node(
        installation,
        &[
            "mount",
            "-t",
            "tmpfs",
            "-o",
            "size=64k,mode=0777",
            "trawl-full",
            &inside,
        ],
    )?;
    // The volume is full only for a moment, until the partial write is cut off. So the kernel's error is the proof.
    let message = ended(installation, target)
        .await?
        .and_then(|job| Some(job.status?.failure?.message))
        .unwrap_or_default();
    if !message.contains("No space left on device") {
        bail!("the volume was never full: {message}");
    }
    Ok(message)
}

/// The volume's path on the node, as soon as the kubelet has made it.
async fn work_volume(installation: &Installation, target: &Subject, within: Duration) -> Result<String> {
    let find = async || {
        let pods = installation.recorder.history(&target.uid).pods.into_iter();
        pods.map(|pod| format!("pods/{pod}/volumes/kubernetes.io~empty-dir/work"))
            .find(|below| installation.state.join("node/kubelet").join(below).exists())
    };
    let wait = Wait::new("the kubelet makes the work volume")
        .within(within)
        .every(Duration::from_millis(2));
    let below = wait.until(find, Option::is_some).await?.unwrap_or_default();
    Ok(format!("/var/lib/kubelet/{below}"))
}

/// Runs a command in the mount namespace of the node.
fn in_node(installation: &Installation, command: &[&str]) -> Result<String> {
    let init = installation.processes(Component::Node, "")?[0].to_string();
    let out = Command::new("nsenter")
        .args(["--target", &init, "--mount"])
        .args(command)
        .output()?;
    if !out.status.success() {
        bail!("{}: {}", command[0], String::from_utf8_lossy(&out.stderr));
    }
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}

/// Removes what the fault has left.
pub async fn clear(installation: &Installation, row: &Row, target: &Subject) -> Result<()> {
    match row.fault {
        Fault::Special(Special::FullDisk) => {
            // The kubelet may have done so itself.
            let _ = match work_volume(installation, target, Duration::ZERO).await {
                Ok(volume) => in_node(installation, &["umount", &volume]),
                Err(_) => Ok(String::new()),
            };
            Ok(())
        }
        Fault::Special(Special::ForeignJob) => {
            let job = batch_jobs(installation)
                .get(&job_name(target))
                .await
                .context("the foreign Job was taken away")?;
            if job.metadata.owner_references.is_some() {
                bail!("the foreign Job was adopted");
            }
            batch_jobs(installation)
                .delete(&job_name(target), &DeleteParams::default())
                .await?;
            Ok(())
        }
        _ => Ok(()),
    }
}
