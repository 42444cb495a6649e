//! The driver of `dev/bench list`: stores completed CaptureJobs, and times `trawlctl` and `kubectl` as they list them.

use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PostParams};
use kube::core::Request;
use kube::{Api, Client};
use serde_json::{Value, json};
use trawl_api::CaptureJob;
use trawl_fixtures::wait;
use trawl_testbed::cluster::var;
use trawl_testbed::stored_job::create_stored_job;

const CRD: &str = "capturejobs.trawl.cloud";
const ROUNDS: usize = 3;

#[tokio::main]
async fn main() -> Result<()> {
    let count: usize = std::env::args().nth(1).context("how many captures?")?.parse()?;
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = Client::try_default().await?;
    trawl_testbed::crds::install(&client).await;
    store(&client, count).await?;

    println!("| {count} captures | seconds |\n|---|---|");
    for (name, variable, arguments) in [
        ("trawlctl", "TRAWLCTL", "capture list"),
        ("trawlctl", "TRAWLCTL", "capture list -o wide"),
        ("trawlctl", "TRAWLCTL", "capture list -o json"),
        ("kubectl", "TRAWL_KUBECTL", "get capturejobs -o wide"),
    ] {
        let mut seconds = Vec::new();
        for _ in 0..ROUNDS {
            let (mut command, began) = (Command::new(var(variable)?), Instant::now());
            let output = command
                .args(["-n", "default"])
                .args(arguments.split(' '))
                .output()?;
            seconds.push(began.elapsed().as_secs_f64());
            let listed = String::from_utf8_lossy(&output.stdout).matches("stored-").count();
            let errors = String::from_utf8_lossy(&output.stderr);
            ensure!(
                listed == count,
                "{name} {arguments} listed {listed} captures: {errors}"
            );
        }
        seconds.sort_by(f64::total_cmp);
        println!("| `{name} {arguments}` | {:.2} |", seconds[ROUNDS / 2]);
    }
    Ok(())
}

/// Stores copies of one job. Meanwhile the CRD has no schema and no status subresource, which saves minutes.
async fn store(client: &Client, count: usize) -> Result<()> {
    let jobs = Api::<CaptureJob>::namespaced(client.clone(), "default");
    create_stored_job(&jobs, 0).await?;
    let mut job = jobs.get("stored-0").await?;
    job.metadata.resource_version = None;
    let dry_run = PostParams {
        dry_run: true,
        field_manager: None,
    };
    let mut probe = job.clone();
    probe.metadata.name = Some("probe".into());
    let crds = Api::<CustomResourceDefinition>::all(client.clone());
    let define = async |version: Value, keeps_status: bool| {
        let patch = Patch::Merge(json!({"spec": {"versions": [version]}}));
        crds.patch(CRD, &Default::default(), &patch).await?;
        wait::until_true("the changed CRD is served", async || {
            let created = jobs.create(&dry_run, &probe).await;
            created.is_ok_and(|job| job.status.is_some() == keeps_status)
        })
        .await;
        anyhow::Ok(())
    };

    let real = json!(crds.get(CRD).await?.spec.versions[0]);
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    define(
        json!({"name": real["name"], "served": true, "storage": true, "schema": schema}),
        true,
    )
    .await?;
    let (text, request) = (serde_json::to_string(&job)?, Request::new(jobs.resource_url()));
    let create = async |number: usize| {
        let body = text.replace("stored-0", &format!("stored-{number}"));
        client
            .request_text(request.create(&Default::default(), body.into())?)
            .await?;
        anyhow::Ok(())
    };
    stream::iter(1..count)
        .map(create)
        .buffer_unordered(16)
        .try_collect::<()>()
        .await?;
    define(real, false).await
}
