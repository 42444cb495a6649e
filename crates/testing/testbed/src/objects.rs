//! Creates taps and CaptureJobs as a user does, and checks what is left of them.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;
use trawl_api::{CaptureJob, JobPhase, NetworkTap};
use trawl_fixtures::wait::Wait;

pub const NAMESPACE: &str = "trawl-system";

/// Fields of a CaptureJob that tests set.
pub struct JobRequest<'a> {
    pub tap: &'a str,
    pub node: &'a str,
    pub filter: Option<&'a str>,
    pub duration: &'a str,
    pub max_size: &'a str,
    pub snaplen: i32,
    pub pre_trigger: Option<&'a str>,
}

pub fn taps(client: &Client) -> Api<NetworkTap> {
    Api::namespaced(client.clone(), NAMESPACE)
}

pub fn jobs(client: &Client) -> Api<CaptureJob> {
    Api::namespaced(client.clone(), NAMESPACE)
}

/// Creates a MirrorInterface tap on `interface` of `node`.
pub async fn create_mirror_tap(
    client: &Client,
    name: &str,
    node: &str,
    interface: &str,
) -> Result<NetworkTap> {
    create_tap(client, name, "MirrorInterface", node, interface).await
}

/// Creates a NodeInterface tap on `interface` of `node`.
pub async fn create_node_tap(client: &Client, name: &str, node: &str, interface: &str) -> Result<NetworkTap> {
    create_tap(client, name, "NodeInterface", node, interface).await
}

async fn create_tap(
    client: &Client,
    name: &str,
    type_: &str,
    node: &str,
    interface: &str,
) -> Result<NetworkTap> {
    let resources = json!({
        "requests": {"cpu": "10m", "memory": "32Mi"},
        "limits": {"cpu": "1", "memory": "512Mi"},
    });
    let branch = if type_ == "NodeInterface" {
        "nodeInterface"
    } else {
        "mirrorInterface"
    };
    let tap = serde_json::from_value(json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "NetworkTap",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {
            "type": type_,
            // Tests share these taps, and leave them idle in between.
            "maxSilence": "24h",
            branch: {
                "interface": interface,
                "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": node}},
            },
            "analyzers": {"suricata": {"enabled": true, "resources": resources}},
        },
    }))?;
    Ok(taps(client).create(&PostParams::default(), &tap).await?)
}

/// Creates a Manual CaptureJob with a generated name.
pub async fn create_job(client: &Client, request: &JobRequest<'_>) -> Result<CaptureJob> {
    create(
        client,
        request,
        json!({"generateName": "test-", "namespace": NAMESPACE}),
    )
    .await
}

/// Creates a Manual CaptureJob whose name is known beforehand.
pub async fn create_named_job(client: &Client, name: &str, request: &JobRequest<'_>) -> Result<CaptureJob> {
    create(client, request, json!({"name": name, "namespace": NAMESPACE})).await
}

/// Creates a CaptureJob as a dry run.
pub async fn would_admit(client: &Client, request: &JobRequest<'_>) -> Result<()> {
    let job = described(request, json!({"name": "not-to-be-made", "namespace": NAMESPACE}))?;
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    jobs(client).create(&params, &job).await?;
    Ok(())
}

async fn create(
    client: &Client,
    request: &JobRequest<'_>,
    metadata: serde_json::Value,
) -> Result<CaptureJob> {
    let job = described(request, metadata)?;
    Ok(jobs(client).create(&PostParams::default(), &job).await?)
}

fn described(request: &JobRequest<'_>, metadata: serde_json::Value) -> Result<CaptureJob> {
    let mut spec = json!({
        "requestType": "Manual", "tapRef": {"name": request.tap}, "targetNode": request.node,
        "duration": request.duration, "snaplen": request.snaplen, "maxSize": request.max_size, "retention": "1h",
    });
    if let Some(filter) = request.filter {
        spec["filter"] = filter.into();
    }
    if let Some(before) = request.pre_trigger {
        spec["preTrigger"] = before.into();
    }
    let job = serde_json::from_value(json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
        "metadata": metadata, "spec": spec,
    }))?;
    Ok(job)
}

/// Polls `read` until `done` or `within` has passed; the last state seen is in the error.
pub async fn wait_until<T: std::fmt::Debug>(
    what: &str,
    within: Duration,
    read: impl AsyncFnMut() -> Result<T>,
    done: impl Fn(&T) -> bool,
) -> Result<T> {
    let wait = Wait::new(what).within(within);
    wait.until(read, |last| last.as_ref().is_ok_and(&done)).await?
}

/// Waits for a job to satisfy `done`.
pub async fn wait_for_job(
    client: &Client,
    name: &str,
    what: &str,
    within: Duration,
    done: impl Fn(&CaptureJob) -> bool,
) -> Result<CaptureJob> {
    let api = jobs(client);
    wait_until(what, within, async || Ok(api.get(name).await?), done).await
}

pub fn phase(job: &CaptureJob) -> Option<JobPhase> {
    job.status.as_ref()?.phase
}

pub fn is_terminal(job: &CaptureJob) -> bool {
    phase(job).is_some_and(JobPhase::is_terminal)
}

/// The condition of this type.
pub fn condition<'a>(job: &'a CaptureJob, type_: &str) -> Option<&'a Condition> {
    job.status.as_ref()?.conditions.iter().find(|c| c.type_ == type_)
}

/// A runner may take 120 s to store what it has, and Kubernetes' own garbage collector, which removes the pods, pauses
/// for a while after CRDs were installed.
const GONE_WITHIN: Duration = Duration::from_secs(300);

/// Deletes a job and waits until it is gone, together with all that was made for it.
pub async fn delete_job(client: &Client, job: &CaptureJob) -> Result<()> {
    let api = jobs(client);
    let uid = job.uid().context("job without UID")?;
    api.delete(&job.name_any(), &DeleteParams::default()).await?;
    wait_until(
        "job gone",
        GONE_WITHIN,
        async || Ok(api.get_opt(&job.name_any()).await?.is_some()),
        |there| !there,
    )
    .await?;
    nothing_left_of(client, "trawl.cloud/capturejob-uid", &uid).await
}

/// Waits until no object labelled `label=value` exists.
pub async fn nothing_left_of(client: &Client, label: &str, value: &str) -> Result<()> {
    let selector = format!("{label}={value}");
    wait_until(
        "nothing left behind",
        GONE_WITHIN,
        async || {
            let mut left = BTreeMap::new();
            left.insert("jobs", count::<Job>(client, &selector).await?);
            left.insert("pods", count::<Pod>(client, &selector).await?);
            left.insert("deployments", count::<Deployment>(client, &selector).await?);
            left.insert(
                "serviceaccounts",
                count::<ServiceAccount>(client, &selector).await?,
            );
            left.insert("roles", count::<Role>(client, &selector).await?);
            left.insert("rolebindings", count::<RoleBinding>(client, &selector).await?);
            left.retain(|_, n| *n > 0);
            Ok(left)
        },
        BTreeMap::is_empty,
    )
    .await
    .map(drop)
}

async fn count<K>(client: &Client, selector: &str) -> Result<usize>
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + std::fmt::Debug
        + serde::de::DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(client.clone(), NAMESPACE);
    Ok(api
        .list(&ListParams::default().labels(selector))
        .await?
        .items
        .len())
}
