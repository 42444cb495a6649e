//! What each network policy lets through and what it stops, tried from inside the pods, with and without it.

use std::fmt;
use std::net::SocketAddrV4;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use trawl_testbed::cluster::{Cluster, var};
use trawl_testbed::objects::{self, NAMESPACE, wait_until};

use crate::support::*;

/// One attempt: from the network of a process to an address, and whether it must succeed.
#[derive(Clone)]
struct Attempt {
    from: &'static str,
    pid: u32,
    to: &'static str,
    address: SocketAddrV4,
    allowed: bool,
}

impl fmt::Debug for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {} ({})", self.from, self.to, self.address)
    }
}

impl Attempt {
    /// Whether a connection is made.
    async fn connects(&self) -> Result<bool> {
        let (ip, port) = (self.address.ip(), self.address.port());
        let mut command = tokio::process::Command::new("nsenter");
        command
            .arg(format!("--net=/proc/{}/ns/net", self.pid))
            .args([
                "timeout",
                "2",
                "bash",
                "-c",
                &format!("exec 3<>/dev/tcp/{ip}/{port}"),
            ])
            .stderr(Stdio::null());
        Ok(command.status().await?.success())
    }
}

/// Attempts whose outcome is not `wanted`.
async fn wrong(attempts: &[Attempt], wanted: impl Fn(&Attempt) -> bool) -> Result<Vec<Attempt>> {
    let outcomes = join_all(attempts.iter().map(Attempt::connects)).await;
    let mut found = Vec::new();
    for (attempt, outcome) in attempts.iter().zip(outcomes) {
        if outcome? != wanted(attempt) {
            found.push(attempt.clone());
        }
    }
    Ok(found)
}

fn pods(cluster: &Cluster, namespace: &str) -> Api<Pod> {
    Api::namespaced(cluster.client.clone(), namespace)
}

/// Address and a process of the pod with a label.
async fn find(cluster: &Cluster, namespace: &str, label: &str) -> Result<(SocketAddrV4, u32)> {
    let api = pods(cluster, namespace);
    let params = ListParams::default().labels(label).fields("status.phase=Running");
    let look = async || {
        let pod = api.list(&params).await?.items.pop();
        Ok(pod.and_then(|p| Some((p.uid()?, p.status?.pod_ip?))))
    };
    let (uid, ip) = wait_until(label, SOON, look, Option::is_some)
        .await?
        .context("a pod")?;
    let pid = Command::new("sh")
        .args([
            "-c",
            "grep -lsF \"pod$1/\" /proc/[0-9]*/cgroup | head -1 | cut -d/ -f3",
            "sh",
            &uid,
        ])
        .output()?;
    let pid = String::from_utf8_lossy(&pid.stdout).trim().parse();
    Ok((
        SocketAddrV4::new(ip.parse()?, 0),
        pid.with_context(|| format!("no process of {label}"))?,
    ))
}

/// A pod that belongs to no component and only sleeps.
async fn stranger(cluster: &Cluster, namespace: &str) -> Result<(SocketAddrV4, u32)> {
    let pod = serde_json::from_value(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "stranger", "labels": {"stranger": "yes"}},
        "spec": {
            "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 0,
            "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "c", "image": "localhost/trawl/pause:1", "imagePullPolicy": "Never",
                "securityContext": {
                    "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
                },
            }],
        },
    }))?;
    pods(cluster, namespace)
        .create(&PostParams::default(), &pod)
        .await?;
    find(cluster, namespace, "stranger=yes").await
}

fn address(url: &str) -> Result<SocketAddrV4> {
    let rest = url.rsplit("//").next().context("no address")?;
    rest.trim_end_matches('/')
        .parse()
        .with_context(|| rest.to_owned())
}

async fn attempts(cluster: &Cluster) -> Result<Vec<Attempt>> {
    let tap = objects::taps(&cluster.client)
        .get(TAP)
        .await?
        .uid()
        .context("uid")?;
    let at = |a: SocketAddrV4, port| SocketAddrV4::new(*a.ip(), port);
    let (operator, operator_pid) = find(cluster, NAMESPACE, "app.kubernetes.io/name=trawl-operator").await?;
    let (gateway, gateway_pid) = find(cluster, NAMESPACE, "app.kubernetes.io/name=trawl-gateway").await?;
    let (sensor, sensor_pid) = find(cluster, NAMESPACE, &format!("trawl.cloud/tap-uid={tap}")).await?;
    let (worker, worker_pid) = find(cluster, NAMESPACE, "app.kubernetes.io/name=trawl-worker").await?;
    let (_, mirror_pid) = find(cluster, NAMESPACE, "app.kubernetes.io/name=trawl-mirror").await?;
    let (search, search_pid) = find(cluster, NAMESPACE, "app.kubernetes.io/name=trawl-search").await?;
    let (_, capture_pid) = find(cluster, NAMESPACE, "app.kubernetes.io/name=trawl-capture").await?;
    let (_, inside) = stranger(cluster, NAMESPACE).await?;
    let (_, outside) = stranger(cluster, "default").await?;
    let kubeconfig = kube::config::Kubeconfig::read_from(&cluster.kubeconfig)?;
    let server = kubeconfig.clusters[0]
        .cluster
        .as_ref()
        .and_then(|c| c.server.clone());
    let api = ("API server", address(&server.context("server")?)?);
    let store = ("store", address(&var("S3_ENDPOINT")?)?);
    let kubelet = ("kubelet", SocketAddrV4::new(var("NODE_IP")?.parse()?, 10250));
    let webhooks = ("webhooks", at(operator, 9443));
    let sink = ("audit sink", at(operator, 9444));
    let measures = ("operator's measurements", at(operator, 8081));
    let downloads = ("gateway", at(gateway, 8443));
    let sensors = ("sensor's measurements", at(sensor, 8081));
    let alerts = ("worker", at(worker, 8443));
    let engine = ("search engine", at(search, 9428));
    let own = std::process::id();
    type Peers<'a> = &'a [(&'static str, SocketAddrV4)];
    let table: [(&str, u32, Peers<'_>, Peers<'_>); 10] = [
        (
            "search engine",
            search_pid,
            &[],
            &[api, store, kubelet, sink, downloads, alerts],
        ),
        (
            "mirror",
            mirror_pid,
            &[api, sink],
            &[store, kubelet, alerts, engine],
        ),
        (
            "worker",
            worker_pid,
            &[api, engine],
            &[store, kubelet, sink, sensors],
        ),
        (
            "operator",
            operator_pid,
            &[api, store],
            &[kubelet, downloads, sensors, engine],
        ),
        (
            "gateway",
            gateway_pid,
            &[api, store, sink, engine, alerts],
            &[kubelet, webhooks, measures, sensors],
        ),
        (
            "capture",
            capture_pid,
            &[api, store],
            &[
                kubelet, webhooks, sink, measures, downloads, sensors, alerts, engine,
            ],
        ),
        (
            "sensor",
            sensor_pid,
            &[api, alerts],
            &[store, kubelet, webhooks, sink, measures, downloads, engine],
        ),
        (
            "stranger inside",
            inside,
            &[],
            &[
                api, store, kubelet, webhooks, sink, measures, downloads, sensors, alerts, engine,
            ],
        ),
        (
            "stranger outside",
            outside,
            &[downloads],
            &[webhooks, sink, measures, sensors, alerts, engine],
        ),
        // The test runs where the API server does.
        (
            "API server's address",
            own,
            &[webhooks, downloads],
            &[sink, measures, sensors, engine],
        ),
    ];
    let rows = table.into_iter().flat_map(|(from, pid, open, shut)| {
        let attempt = move |&(to, address): &(&'static str, SocketAddrV4), allowed| Attempt {
            from,
            pid,
            to,
            address,
            allowed,
        };
        let open: Vec<_> = open.iter().map(|t| attempt(t, true)).collect();
        open.into_iter()
            .chain(shut.iter().map(move |t| attempt(t, false)).collect::<Vec<_>>())
    });
    Ok(rows.collect())
}

/// Takes the policies away, tries again, and puts them back whatever happened.
async fn without_policies(cluster: &Cluster, attempts: &[Attempt]) -> Result<Vec<Attempt>> {
    let api: Api<NetworkPolicy> = Api::namespaced(cluster.client.clone(), NAMESPACE);
    let kept = api.list(&ListParams::default()).await?.items;
    ensure!(!kept.is_empty(), "there are no policies");
    for policy in &kept {
        api.delete(&policy.name_any(), &DeleteParams::default()).await?;
    }
    let tried = wait_until(
        "everything reachable without policies",
        Duration::from_secs(30),
        async || wrong(attempts, |_| true).await,
        Vec::is_empty,
    )
    .await;
    for mut policy in kept {
        policy.metadata.resource_version = None;
        policy.metadata.uid = None;
        api.create(&PostParams::default(), &policy).await?;
    }
    tried
}

#[tokio::test]
async fn network_policies_allow_each_program_only_what_it_needs() -> Result<()> {
    let cluster = cluster().await?;
    let job = start(&cluster, &request(&cluster, Some(FILTER), "2m", "1Mi")).await?;
    let attempts = attempts(&cluster).await?;
    let holds = async || wrong(&attempts, |a| a.allowed).await;
    let patience = Duration::from_secs(30);
    wait_until("policies hold", patience, holds, Vec::is_empty).await?;
    without_policies(&cluster, &attempts).await?;
    wait_until("policies hold again", patience, holds, Vec::is_empty).await?;
    for attempt in &attempts {
        let outcome = if attempt.allowed {
            "reaches"
        } else {
            "is kept from"
        };
        println!("{:20} {outcome:12} {}", attempt.from, attempt.to);
    }
    for namespace in [NAMESPACE, "default"] {
        let now = DeleteParams::default().grace_period(0);
        pods(&cluster, namespace).delete("stranger", &now).await?;
    }
    objects::delete_job(&cluster.client, &job).await
}
