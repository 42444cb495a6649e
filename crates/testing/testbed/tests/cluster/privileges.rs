//! Who may do what and who holds what, found out from the running processes and not from what the manifests ask for.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{EvictParams, ListParams};
use kube::{Api, ResourceExt};
use trawl_testbed::cluster::{Cluster, var};
use trawl_testbed::objects::wait_until;
use trawl_testbed::privileges::{Privileges, privileges, readable};
use trawl_testbed::{node, objects};

use crate::support::*;

/// NET_ADMIN, NET_RAW, IPC_LOCK, BPF.
const CAPTURED: u64 = 1 << 12 | 1 << 13 | 1 << 14 | 1 << 39;
const PROGRAMS: [&str; 9] = [
    "captured", "runner", "reporter", "sensor", "operator", "gateway", "worker", "mirror", "search",
];

/// One process of each program, all of this cluster.
fn programs(cluster: &Cluster, job: &str, tap: &str) -> Result<BTreeMap<&'static str, u32>> {
    let group = cluster.node_netns.replace("trawl-node-", "/trawl-");
    PROGRAMS
        .into_iter()
        .map(|program| {
            let needle = match program {
                "runner" | "reporter" => job,
                "sensor" => tap,
                _ => "",
            };
            let name = match program {
                "search" => "victoria-logs".into(),
                _ => format!("trawl-{program}"),
            };
            let found = node::processes(&name, needle);
            let ours = found.into_iter().find(|p| {
                let path = fs::read_to_string(format!("/proc/{}/cgroup", p.pid)).unwrap_or_default();
                path.contains(&group) && !p.cmdline.contains(" status ")
            });
            Ok((program, ours.with_context(|| format!("no {name} runs"))?.pid))
        })
        .collect()
}

pub async fn with_everything_running() -> Result<(Cluster, trawl_api::CaptureJob, BTreeMap<&'static str, u32>)>
{
    let cluster = cluster().await?;
    let tap = objects::taps(&cluster.client)
        .get(TAP)
        .await?
        .uid()
        .context("uid")?;
    let job = start(&cluster, &request(&cluster, Some(FILTER), "30s", "1Mi")).await?;
    let running = programs(&cluster, &job.uid().context("uid")?, &tap)?;
    Ok((cluster, job, running))
}

#[tokio::test]
async fn only_captured_has_capabilities_host_network_or_root() -> Result<()> {
    let (cluster, job, running) = with_everything_running().await?;
    let node_network = {
        use std::os::unix::fs::MetadataExt;
        fs::metadata(Path::new("/run/netns").join(&cluster.node_netns))?.ino()
    };
    let mut networks = Vec::new();
    for (program, pid) in running {
        let found = privileges(pid).with_context(|| program)?;
        let captured = program == "captured";
        let wanted = Privileges {
            uid: if captured { 0 } else { 65532 },
            capabilities: if captured { CAPTURED } else { 0 },
            no_new_privileges: true,
            filtered: true,
            read_only_root: true,
            network: if captured { node_network } else { found.network },
        };
        println!("{program:9} {found:x?}");
        assert_eq!(found, wanted, "{program}");
        assert_eq!(found.network == node_network, captured, "{program}");
        networks.push((program, found.network));
    }
    // Runner and reporter are one pod; every other program has a network of its own.
    let apart: std::collections::BTreeSet<_> = networks.iter().map(|(_, n)| n).collect();
    assert_eq!(apart.len(), PROGRAMS.len() - 1);
    objects::delete_job(&cluster.client, &job).await
}

/// The subject of the ServiceAccount token in a text, if it holds one.
fn token_subject(text: &str) -> Option<String> {
    let token = text.trim();
    let claims = token
        .starts_with("eyJ")
        .then(|| token.split('.').nth(1))
        .flatten()?;
    let output = std::process::Command::new("base64")
        .args(["--decode", "--ignore-garbage"])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::null())
        .spawn()
        .and_then(|mut child| {
            use std::io::Write;
            let padded = claims.replace('-', "+").replace('_', "/") + &"=".repeat((4 - claims.len() % 4) % 4);
            child.stdin.take().map(|mut i| i.write_all(padded.as_bytes()));
            child.wait_with_output()
        })
        .ok()?;
    let claims: serde_json::Value = serde_json::from_slice(&output.stdout).ok()?;
    Some(claims["sub"].as_str()?.rsplit(':').next()?.to_owned())
}

#[tokio::test]
async fn each_credential_is_readable_only_by_its_programs() -> Result<()> {
    let (cluster, job, running) = with_everything_running().await?;
    ensure!(cluster.store == "s3", "the credentials are those of the S3 store");
    // Not names of files but the secrets themselves, wherever they may lie.
    let mut secrets = BTreeMap::new();
    for entry in fs::read_dir(var("S3_CREDENTIALS")?)? {
        let (user, path) = {
            let entry = entry?;
            (entry.file_name().to_string_lossy().into_owned(), entry.path())
        };
        let secret = fs::read_to_string(path.join("secret-access-key"))?;
        secrets.insert(format!("S3 {user}"), secret.trim().to_owned());
    }
    let overlay = Path::new(&var("STATE_DIR")?).join("overlay/deploy/overlays/s3");
    for (name, file) in [("signing key", "private-key.pem"), ("gateway TLS key", "tls.key")] {
        let pem = fs::read_to_string(overlay.join(file)).with_context(|| file)?;
        let body = pem
            .lines()
            .find(|l| !l.starts_with("-----"))
            .context("an empty key")?;
        secrets.insert(name.to_owned(), body.to_owned());
    }
    let api = Api::<Secret>::namespaced(cluster.client.clone(), objects::NAMESPACE);
    let generated = async |name: &str, key: &'static str| {
        let value = api.get(name).await?.data.and_then(|mut data| data.remove(key));
        anyhow::Ok(String::from_utf8(value.context(key)?.0)?)
    };
    let password = generated("trawl-search", "password").await?;
    secrets.insert("search password".to_owned(), password);
    let pem = generated("trawl-audit-client-gateway", "tls.key").await?;
    let body = pem
        .lines()
        .find(|l| !l.starts_with("-----"))
        .context("an empty key")?;
    secrets.insert("audit client key".to_owned(), body.to_owned());
    let mut held = BTreeMap::new();
    for (program, pid) in running {
        for (path, text) in readable(pid)? {
            if let Some(subject) = token_subject(&text) {
                held.entry(format!("token of {subject}"))
                    .or_insert_with(Vec::new)
                    .push(program);
            }
            for (secret, value) in &secrets {
                if text.contains(value) {
                    println!("{program} holds {secret} in {}", path.display());
                    held.entry(secret.clone()).or_insert_with(Vec::new).push(program);
                }
            }
        }
    }
    for holders in held.values_mut() {
        holders.dedup();
    }
    let capture = format!("token of {}", capture_pod(&cluster, &job).await?.1);
    let tap = objects::taps(&cluster.client)
        .get(TAP)
        .await?
        .uid()
        .context("uid")?;
    let wanted: BTreeMap<String, Vec<&str>> = [
        ("S3 runner".to_owned(), vec!["runner"]),
        ("S3 operator".to_owned(), vec!["operator"]),
        ("S3 gateway".to_owned(), vec!["gateway"]),
        ("S3 ledger".to_owned(), vec!["operator"]),
        ("signing key".to_owned(), vec!["runner"]),
        ("audit client key".to_owned(), vec!["gateway"]),
        ("search password".to_owned(), vec!["gateway", "search", "worker"]),
        ("gateway TLS key".to_owned(), vec!["gateway"]),
        ("token of trawl-operator".to_owned(), vec!["operator"]),
        ("token of trawl-gateway".to_owned(), vec!["gateway"]),
        (format!("token of trawl-tap-{tap}"), vec!["sensor"]),
        ("token of trawl-worker".to_owned(), vec!["worker"]),
        ("token of trawl-mirror".to_owned(), vec!["mirror"]),
        (capture, vec!["reporter"]),
    ]
    .into();
    assert_eq!(held, wanted);
    objects::delete_job(&cluster.client, &job).await
}

/// The pod of a capture, and its ServiceAccount.
async fn capture_pod(cluster: &Cluster, job: &trawl_api::CaptureJob) -> Result<(String, String)> {
    let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), objects::NAMESPACE);
    let selector = format!("trawl.cloud/capturejob-uid={}", job.uid().context("uid")?);
    let pod = pods
        .list(&ListParams::default().labels(&selector))
        .await?
        .items
        .pop()
        .context("no pod")?;
    let account = pod.spec.as_ref().and_then(|s| s.service_account_name.clone());
    Ok((pod.name_any(), account.context("no ServiceAccount")?))
}

#[tokio::test]
async fn a_drain_does_not_put_out_a_capture_that_runs() -> Result<()> {
    let cluster = cluster().await?;
    let job = start(&cluster, &request(&cluster, Some(FILTER), "10s", "1Mi")).await?;
    let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), objects::NAMESPACE);
    let name = capture_pod(&cluster, &job).await?.0;
    // Until the kubelet has said that it runs, anybody may put it out: nothing is lost yet.
    let runs = async || Ok(pods.get(&name).await?.status.and_then(|s| s.phase));
    wait_until("pod runs", SOON, runs, |p| p.as_deref() == Some("Running")).await?;
    // The client tries again by itself for as long as the API server says 429, as `kubectl drain` does.
    let params = EvictParams::default();
    let asked = tokio::time::timeout(Duration::from_secs(4), pods.evict(&name, &params));
    if let Ok(answer) = asked.await {
        let refused = matches!(&answer, Err(kube::Error::Api(status)) if status.code == 429);
        ensure!(refused, "the eviction was not refused: {answer:?}");
    }
    let pod = pods.get(&name).await?;
    ensure!(
        pod.metadata.deletion_timestamp.is_none(),
        "the pod is being deleted"
    );
    let job = complete(&cluster, &job).await?;
    objects::delete_job(&cluster.client, &job).await
}

#[tokio::test]
async fn privileged_pod_is_refused_with_the_reason() -> Result<()> {
    use serde_json::json;
    let cluster = cluster().await?;
    let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), objects::NAMESPACE);
    let good = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "guest", "namespace": objects::NAMESPACE},
        "spec": {
            "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "c", "image": "localhost/trawl/pause:1",
                "securityContext": {
                    "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
                },
            }],
            "volumes": [{"name": "socket", "hostPath": {"path": "/run/trawl"}}],
        },
    });
    let params = kube::api::PostParams {
        dry_run: true,
        ..Default::default()
    };
    pods.create(&params, &serde_json::from_value(good.clone())?)
        .await
        .context("a pod of our own kind")?;
    let container = "/spec/containers/0/securityContext";
    for (pointer, value, told) in [
        ("/spec/hostNetwork".to_owned(), json!(true), "hostNetwork"),
        ("/spec/hostPID".to_owned(), json!(true), "hostPID"),
        ("/spec/hostIPC".to_owned(), json!(true), "hostIPC"),
        (
            "/spec/volumes/0/hostPath/path".to_owned(),
            json!("/etc"),
            "hostPath",
        ),
        (
            "/spec/volumes/0/hostPath/path".to_owned(),
            json!("/run/trawl/../../etc"),
            "hostPath",
        ),
        (
            "/spec/volumes/0/hostPath/path".to_owned(),
            json!("/run/trawlers"),
            "hostPath",
        ),
        (
            format!("{container}/readOnlyRootFilesystem"),
            json!(false),
            "readOnlyRootFilesystem",
        ),
        (
            format!("{container}/allowPrivilegeEscalation"),
            json!(true),
            "allowPrivilegeEscalation",
        ),
        (
            format!("{container}/capabilities/drop"),
            json!(["CHOWN"]),
            "drop ALL",
        ),
        (
            format!("{container}/capabilities/add"),
            json!(["NET_RAW"]),
            "drop ALL",
        ),
        (format!("{container}/runAsUser"), json!(0), "runAsNonRoot"),
        (
            "/spec/securityContext/runAsNonRoot".to_owned(),
            json!(false),
            "runAsNonRoot",
        ),
        (
            "/spec/securityContext/seccompProfile/type".to_owned(),
            json!("Unconfined"),
            "seccomp",
        ),
        (
            format!("{container}/seccompProfile"),
            json!({"type": "Unconfined"}),
            "seccomp",
        ),
        (
            "/spec/volumes".to_owned(),
            json!([{"name": "key", "secret": {"secretName": "trawl-archive-key"}}]),
            "archive key",
        ),
        (
            "/spec/volumes".to_owned(),
            json!([{"name": "key", "projected": {"sources": [{"secret": {"name": "trawl-archive-key"}}]}}]),
            "archive key",
        ),
        (
            "/spec/containers/0/env".to_owned(),
            json!([{"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "trawl-archive-key", "key": "key"}}}]),
            "archive key",
        ),
        (
            "/spec/containers/0/envFrom".to_owned(),
            json!([{"secretRef": {"name": "trawl-archive-key"}}]),
            "archive key",
        ),
        // captured's exceptions are captured's, and they are four.
        (
            "/spec/initContainers".to_owned(),
            json!([{"name": "i", "image": "x"}]),
            "every container",
        ),
    ] {
        let mut bad = good.clone();
        let (parent, key) = pointer.rsplit_once('/').context("pointer")?;
        bad.pointer_mut(parent).context("parent")?[key] = value.clone();
        let refused = pods.create(&params, &serde_json::from_value(bad)?).await;
        let Err(kube::Error::Api(status)) = refused else {
            anyhow::bail!("{pointer} = {value} was let in");
        };
        ensure!(
            status.message.contains(told),
            "{pointer}: {:?} does not speak of {told}",
            status.message
        );
    }
    Ok(())
}
