//! A capture holds the packets of its alert or its window, or says that it does not.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use trawl_api::TriggerType::SuricataAlert;
use trawl_api::{CaptureJob, JobPhase};
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::objects::{self, JobRequest, wait_until};
use trawl_testbed::policy::{TestPolicy, completed_file};
use trawl_testbed::tap::{TRUE_WITHIN, TestTap};
use trawl_testbed::traffic::Sender;
use trawl_testbed::{capture_files, encapsulations};

use crate::support::{FILTER, PORT, complete, request};

fn has_condition(job: &CaptureJob, type_: &str, status: &str, reason: &str) -> Result<()> {
    let found = objects::condition(job, type_).map(|c| (c.status.as_str(), c.reason.as_str()));
    ensure!(found == Some((status, reason)), "{:?}", job.status);
    Ok(())
}

fn source(job: &CaptureJob) -> Option<IpAddr> {
    let flow = job.spec.trigger.as_ref()?.flow.as_ref()?;
    flow.source_ip.as_ref()?.parse().ok()
}

#[tokio::test]
async fn alert_in_every_encapsulation_gets_its_eight_packets() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "encapsulations").await?;
    let policy = TestPolicy::short(&tap, SuricataAlert, "3s").await?;
    let (conversations, mut sender) = (encapsulations::from_files(), Sender::open(&tap.peer())?);
    for number in 0..8 {
        for conversation in &conversations {
            sender.send(&conversation.frames[number])?;
        }
        // Keeps the order of a conversation whose directions take different queues.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let jobs = policy.wait_jobs(conversations.len()).await?;
    for conversation in &conversations {
        let job = jobs.iter().find(|job| source(job) == Some(conversation.client));
        let job = job.with_context(|| format!("no job for {}", conversation.name))?;
        conversation.check(&completed_file(job)?)?;
        has_condition(job, "EventCaptured", "True", "TriggerPacketFound")?;
    }
    Ok(())
}

#[tokio::test]
async fn capture_without_its_flow_completes_and_says_why() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "lacking-flow").await?;
    let policy = TestPolicy::sample(&tap, SuricataAlert, |spec| {
        spec["tapRef"]["name"] = tap.name.as_str().into();
        spec["capture"]["duration"] = "1s".into();
        // The alert is about a datagram.
        spec["capture"]["filterTemplate"] = "tcp and host {{source.ip}}".into();
    })
    .await?;
    policy.trigger(1, 0).await?;
    let job = policy.wait_jobs(1).await?.remove(0);
    ensure!(
        objects::phase(&job) == Some(JobPhase::Completed),
        "{:?}",
        job.status
    );
    has_condition(&job, "EventCaptured", "False", "FilterExcludesFlow")?;
    let name = job.name_any();
    for command in [
        format!("{KUBECTL} events --types=Warning --for capturejob/{name}"),
        format!("{KUBECTL} get capturejob {name}"),
        format!("capinfos -k {}", completed_file(&job)?.display()),
    ] {
        let read = async || shell(&command).await;
        wait_until(&command, TRUE_WITHIN, read, |text| {
            text.contains("FilterExcludesFlow")
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn manual_capture_is_reserved_while_its_pod_starts() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "holding-manual").await?;
    // A policy is Armed once the sensor asks the worker for orders.
    let _policy = TestPolicy::short(&tap, SuricataAlert, "1s").await?;
    let request = JobRequest {
        tap: &tap.name,
        ..request(&cluster, Some(FILTER), "3s", "1Mi")
    };
    let job = objects::create_job(&cluster.client, &request).await?;
    // The window has begun a second after the request at the latest.
    tokio::time::sleep(Duration::from_secs(1)).await;
    tap.send(0..100, PORT).await?;
    let job = complete(&cluster, &job).await?;
    has_condition(&job, "WindowCovered", "True", "WindowCovered")?;
    ensure!(capture_files::numbers(&completed_file(&job)?)?.numbers == Vec::from_iter(0..100));
    let claimed = async || tap.metric("holds_claimed_total").await;
    wait_until("a claimed reservation", TRUE_WITHIN, claimed, |count| {
        *count == 1.0
    })
    .await?;
    objects::delete_job(&cluster.client, &job).await
}
